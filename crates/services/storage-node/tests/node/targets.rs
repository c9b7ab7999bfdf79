//! Targets follow people, not addresses, and every copy that is queued for them ends as delivered, bounced or kept.

use std::time::Duration;

use futures::TryStreamExt;
use mailstore::account::Restoration;
use mailstore::backend::{BackendChange, BackendServer, DefaultBackends};
use mailstore::border::{Agent, BorderError};
use mailstore::command::{AccountCommand, Command};
use mailstore::forwarding::{Forward, ForwardingCommand, ForwardingError, TargetChange};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{
    Administration, DeliveryOutcome, ForwardingAdministration, MtaDirectory, RecipientRefusal,
    ScriptAdministration, TenantAdministration,
};
use mailstore::target::{Target, TargetList};

use crate::delivery::resolve;
use crate::domains::{configure, domain};
use crate::filtering::{activate, filter};
use crate::forwards::{forward, vacation};
use crate::support::{PASSWORD, address, by_address, messages_at_most, uids_in};
use crate::teams::{ANNA, BEN, HOUR, INFO, OUTSIDE, Office, SALES, targets};

const ANNE: &str = "anne@example.org";
const KIM: &str = "kim@second.example";
const DONE: [DeliveryOutcome; 1] = [DeliveryOutcome::Done];

impl Office {
    async fn join(&self, user: &str) {
        self.world.add_account(user, PASSWORD).await.expect("an account");
    }

    async fn leave(&self, user: &str, retention: Option<Duration>) {
        self.router.account_remove(&by_address(user), retention).await.expect("removed");
    }

    async fn rename(&self, from: &str, to: &str) {
        self.router.account_rename(&by_address(from), address(to), false).await.expect("renamed");
    }

    async fn change(&self, team: &str, added: &[&str], removed: &[&str]) {
        let change = TargetChange { replaces: false, added: targets(added), removed: targets(removed) };
        self.router.team_change(&by_address(team), change).await.expect("changed");
    }

    /// Returns the targets, the pending ones and the inactive ones.
    async fn listed(&self, owner: &str) -> [String; 3] {
        let info = self.router.account_show(&by_address(owner)).await.expect("an account");
        let list = TargetList::from(&info.forwarding.forward.targets);
        [list.targets, list.pending, list.inactive].map(|addresses| addresses.join(" "))
    }

    async fn senders(&self, team: &str) -> Vec<String> {
        let logins = self.served(self.router.sender_logins(&address(team).into())).await;
        logins.expect("logins").iter().map(ToString::to_string).collect()
    }

    async fn fill(&mut self, user: &str) {
        self.send("Filler", &[user]).await;
        self.router.account_set_limits(&by_address(user), messages_at_most(1).into()).await.expect("a quota");
    }
}

#[tokio::test(start_paused = true)]
async fn next_customer_of_a_domain_gets_nothing_of_the_former_one() {
    let mut office = Office::new().await;
    office.join(KIM).await;
    office.team(INFO, &[BEN, KIM]).await.expect("a team");
    forward(&office, ANNA, &[KIM], false).await.expect("a forward");
    office.leave(KIM, None).await;
    office.router.domain_remove(&domain("second.example")).await.expect("removed");
    office.send("A", &[INFO, ANNA]).await;
    office.join(KIM).await;
    office.send("B", &[INFO, ANNA]).await;
    assert_eq!(office.stored(&[KIM, ANNA, BEN]).await, [0, 2, 2]);
    assert_eq!(office.sent(), [""; 0], "neither a copy nor a bounce");
    assert_eq!(office.listed(INFO).await, [BEN, "", KIM]);
}

#[tokio::test(start_paused = true)]
async fn later_holder_of_an_address_joins_only_when_included() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    office.leave(ANNA, Some(Duration::ZERO)).await;
    office.join(ANNA).await;
    office.send("A", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [0, 1]);
    assert_eq!(office.senders(INFO).await, [BEN]);

    office.change(INFO, &[ANNA], &[]).await;
    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA]).await, [1]);
    assert_eq!(office.listed(INFO).await, [&format!("{ANNA} {BEN}"), "", ""]);
}

#[tokio::test(start_paused = true)]
async fn change_of_a_forward_leaves_a_former_target_inactive() {
    let mut office = Office::new().await;
    office.join(KIM).await;
    forward(&office, ANNA, &[KIM], true).await.expect("a forward");
    office.leave(KIM, Some(Duration::ZERO)).await;
    office.join(KIM).await;
    let change = async |office: &Office, added: &[&str], removed: &[&str]| {
        let change = TargetChange { replaces: false, added: targets(added), removed: targets(removed) };
        office.router.forward_change(&by_address(ANNA), change, None).await.expect("changed");
    };
    change(&office, &[BEN], &[]).await;
    office.send("A", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, BEN, KIM]).await, [1, 1, 0]);
    change(&office, &[], &[KIM]).await;
    assert_eq!(office.listed(ANNA).await, [BEN, "", ""]);
}

#[tokio::test(start_paused = true)]
async fn member_is_followed_through_a_rename_with_their_detail() {
    let mut office = Office::new().await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let script = r#"require ["envelope", "subaddress", "fileinto", "mailbox"]; if envelope :detail "to" "hr" { fileinto :create "HR"; }"#;
    activate(&mut session, script).await;
    office.team(INFO, &["anna+hr@example.org", BEN]).await.expect("a team");
    office.rename(ANNA, ANNE).await;
    office.join(ANNA).await;
    office.send("A", &[INFO]).await;
    assert_eq!(office.stored(&[ANNE, ANNA]).await, [1, 0]);
    assert_eq!(uids_in(&session, "HR").await, [1]);
    assert_eq!(office.listed(INFO).await[0], format!("anne+hr@example.org {BEN}"));
    assert_eq!(office.senders(INFO).await, [ANNE, BEN]);

    office.router.alias_add(&by_address(BEN), address("bj@example.org")).await.expect("an alias");
    office.change(INFO, &[ANNA], &["anna+hr@example.org", "bj@example.org"]).await;
    assert_eq!(office.listed(INFO).await[0], format!("{ANNA} anne+hr@example.org"));
}

#[tokio::test(start_paused = true)]
async fn team_refuses_mail_only_while_no_target_is_live() {
    let mut office = Office::new().await;
    office.team(SALES, &[ANNA]).await.expect("a team");
    office.team(INFO, &[SALES, BEN]).await.expect("a team");
    office.leave(ANNA, None).await;
    office.send("A", &[INFO]).await;
    assert_eq!((office.stored(&[BEN]).await, office.sent().len()), (vec![1], 0));

    let is_accepted = async |office: &Office| office.served(resolve(&office.router, INFO)).await.map(drop);
    office.router.account_suspend(&by_address(BEN), true).await.expect("suspended");
    office.router.account_set_limits(&by_address(BEN), messages_at_most(1).into()).await.expect("a quota");
    assert_eq!(is_accepted(&office).await, Ok(()));
    office.leave(BEN, None).await;
    assert_eq!(is_accepted(&office).await, Err(RecipientRefusal::Unknown));
    office.router.account_restore(&by_address(ANNA)).await.expect("restored");
    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA]).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn pending_target_binds_only_in_the_domain_of_its_owner() {
    const OTHER: &str = "new@second.example";
    let mut office = Office::new().await;
    office.join(KIM).await;
    office.team(INFO, &[ANNE, BEN, OTHER]).await.expect("a team");
    assert_eq!(office.listed(INFO).await[1], format!("{ANNE} {OTHER}"));
    office.router.alias_add(&by_address(ANNA), address("*@example.org")).await.expect("a catch-all");
    office.send("A", &[INFO]).await;
    assert_eq!(office.senders(INFO).await, [BEN]);
    for user in [ANNE, OTHER] {
        office.join(user).await;
    }
    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA, ANNE, OTHER]).await, [1, 1, 0]);
    assert_eq!(office.listed(INFO).await[1], OTHER);
}

#[tokio::test(start_paused = true)]
async fn stored_addresses_are_bound_without_any_mail_and_orphans_are_reported() {
    let mut office = Office::new().await;
    let team = office.router.team_add(address(INFO), targets(&[ANNA])).await.expect("a team");
    let stored = ForwardingCommand::MakeTeam {
        creates: None,
        targets: targets(&[ANNA, ANNE, BEN]).into_iter().map(Target::from).collect(),
        is_from_source: false,
    };
    office
        .router
        .restore_part(team, Command::Account(AccountCommand::Forwarding(stored)))
        .await
        .expect("stored");
    office.wait(Duration::from_secs(5)).await;
    let orphans = |office: &Office| office.world.first_running().node.orphaned_targets();
    assert_eq!(orphans(&office), [format!("{INFO}: {ANNE}")]);

    office.leave(BEN, Some(Duration::ZERO)).await;
    for user in [BEN, ANNE] {
        office.join(user).await;
    }
    office.send("A", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA, ANNE, BEN]).await, [1, 0, 0]);
    office.change(INFO, &[], &[ANNE]).await;
    office.wait(Duration::from_secs(5)).await;
    assert_eq!(orphans(&office), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn forward_whose_target_is_created_later_is_inactive_but_no_orphan() {
    let mut office = Office::new().await;
    forward(&office, ANNA, &[ANNE], true).await.expect("a forward");
    office.join(ANNE).await;
    assert_eq!(office.listed(ANNA).await, ["", "", ANNE]);
    office.wait(Duration::from_mins(6)).await;
    assert_eq!(office.world.first_running().node.orphaned_targets(), [""; 0]);
    office.send("A", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, ANNE]).await, [1, 0]);

    forward(&office, ANNA, &[ANNE], true).await.expect("set again");
    office.send("B", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, ANNE]).await, [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn forward_does_not_cross_a_border_or_evade_a_switch() {
    let office = Office::new().await;
    forward(&office, ANNA, &[BEN], true).await.expect("a forward");
    let moved = office.router.account_rename(&by_address(ANNA), address(KIM), false).await;
    assert_eq!(moved, Err(BorderError::Crosses.into()));

    let off = Protocols::named([Protocols::SUBMISSION]).expect("a protocol");
    let switch = ProtocolSwitch { on: Protocols::NONE, off };
    office.router.account_switch_protocols(&by_address(ANNA), switch).await.expect("switched");
    let (owner, anna) = (office.router.acting_for(Agent::Owner), by_address(ANNA));
    let new = Forward { targets: targets(&[OUTSIDE]), keeps_copy: true };
    assert_eq!(owner.forward_set(&anna, new).await, Err(ForwardingError::SendingOff.into()));
    assert_eq!(owner.forward_set(&anna, Forward::default()).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn account_gets_a_message_once_by_all_ways_and_each_message() {
    let mut office = Office::with(|machine| machine.smarthost = None).await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    forward(&office, ANNA, &[BEN], true).await.expect("a forward");
    let message = |id| format!("Received: by mta id {id}\r\nMessage-ID: <same@example.com>\r\n\r\nText\r\n");
    for to in [BEN, INFO, ANNA, BEN, INFO] {
        assert_eq!(office.receive(&message("A"), &[to]).await, DONE);
    }
    assert_eq!(office.stored(&[ANNA, BEN]).await, [1, 1]);
    office.receive(&message("B"), &[ANNA, BEN]).await;
    for _ in 0..2 {
        office.receive("Subject: No trace\r\n\r\n", &[INFO, BEN]).await;
    }
    assert_eq!(office.stored(&[ANNA, BEN]).await, [4, 4]);
}

#[tokio::test(start_paused = true)]
async fn full_mailbox_still_forwards_without_a_copy() {
    let mut office = Office::new().await;
    office.fill(ANNA).await;
    forward(&office, ANNA, &[BEN, OUTSIDE], false).await.expect("a forward");
    assert_eq!(office.send("A", &[ANNA]).await, DONE);
    assert_eq!(office.stored(&[ANNA, BEN]).await, [1, 1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn forward_keeps_what_a_local_target_refuses_from_the_null_sender() {
    let mut office = Office::new().await;
    let mut session = office.world.session(BEN, PASSWORD).await.expect("a login");
    activate(&mut session, r#"require "reject"; reject "No.";"#).await;
    forward(&office, ANNA, &[BEN], false).await.expect("a forward");
    office.sender = "";
    office.send("A", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [2, 0], "the message and the report");
}

#[tokio::test(start_paused = true)]
async fn message_that_enters_a_circle_twice_is_kept() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNE]).await.expect("a team");
    forward(&office, ANNA, &[INFO], false).await.expect("a forward");
    forward(&office, BEN, &[ANNA], false).await.expect("a forward");
    office.router.alias_add(&by_address(BEN), address(ANNE)).await.expect("an alias");
    assert_eq!(office.listed(INFO).await, [ANNE, "", ""]);
    office.send("A", &[ANNA, BEN]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn spam_for_a_team_stays_inside() {
    let script =
        r#"require ["fileinto", "mailbox"]; if header :is "X-Spam" "yes" { fileinto :create "Junk"; stop; }"#;
    let mut office = Office::with(|machine| machine.filter = filter(&[("before/spam.sieve", script)])).await;
    office.team(INFO, &[ANNA, OUTSIDE]).await.expect("a team");
    office.team(SALES, &[OUTSIDE]).await.expect("a team");
    for _ in 0..2 {
        office.receive("Received: by mta id A\r\nX-Spam: yes\r\n\r\n", &[INFO, SALES]).await;
    }
    let session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&session, "Junk").await, [1]);
    assert_eq!((office.stored(&[INFO, SALES]).await, office.sent().len()), (vec![0, 1], 0));

    office.send("B", &[INFO]).await;
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn time_on_hold_does_not_count() {
    let mut office = Office::impatient().await;
    office.team(INFO, &[OUTSIDE]).await.expect("a team");
    for (id, is_down) in [("A", false), ("B", true)] {
        let suspend = async |office: &Office, is_suspended| {
            let changed =
                configure(&office.router, "example.org", |settings| settings.is_suspended = is_suspended);
            changed.await.expect("changed");
        };
        suspend(&office, true).await;
        office.send(id, &[INFO]).await;
        office.wait(HOUR).await;
        office.smarthost.set_down(is_down);
        suspend(&office, false).await;
        let outage = async {
            tokio::time::sleep(HOUR / 60).await;
            office.smarthost.set_down(false);
            tokio::time::sleep(HOUR / 6).await;
        };
        office.world.with_maintenance(outage).await;
    }
    assert_eq!(office.smarthost.recipients(), [OUTSIDE; 2]);
}

#[tokio::test(start_paused = true)]
async fn retry_sends_what_a_lost_leader_had_claimed() {
    let mut office = Office::new().await;
    office.team(INFO, &[OUTSIDE]).await.expect("a team");
    office.smarthost.drop_next();
    office.send("A", &[INFO]).await;
    let node = office.world.names()[0].clone();
    office.world.cut_power(&node).await;
    office.world.boot(&node).await.expect("the node restarts");
    office.router = office.world.router();
    office.wait(HOUR / 60).await;
    let queued = office.router.queue_list(None, Default::default()).await.expect("a list");
    let queued: Vec<_> = queued.try_collect().await.expect("a list");
    assert_eq!((queued[0].attempts, &queued[0].last_result), (1, &None));
    office.router.queue_retry(&by_address(INFO), queued[0].number).await.expect("retried");
    office.wait(Duration::from_secs(5)).await;
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn vacation_reply_has_a_labels_and_spares_rewritten_robots() {
    const USER: &str = "eva@bücher.example";
    let mut office = Office::new().await;
    office.join(USER).await;
    office.router.vacation_set(&by_address(USER), Some(vacation("Away", "Away."))).await.expect("set");
    let senders = [
        "SRS0=ab12=XY=shop.example=noreply@example.com",
        "SRS1=cd34=example.com==ab12=XY=shop.example=noreply@example.net",
    ];
    for sender in senders.into_iter().chain(["SRS0=ab12=XY=shop.example=ada@example.com"]) {
        office.sender = sender;
        office.send(sender, &["eva@xn--bcher-kva.example"]).await;
    }
    assert!(
        matches!(&office.sent()[..], [reply] if reply.is_ascii() && reply.contains("eva@xn--bcher-kva.example")),
        "{:?}",
        office.sent()
    );
}

#[tokio::test(start_paused = true)]
async fn external_target_whose_domain_moves_here_is_pending_until_it_exists() {
    let mut office = Office::new().await;
    office.team(INFO, &[KIM]).await.expect("a team");
    office.router.domain_add(&domain("second.example"), Default::default()).await.expect("added");
    assert_eq!(office.listed(INFO).await, [KIM, KIM, ""]);
    office.join(KIM).await;
    office.send("A", &[INFO]).await;
    assert_eq!(office.stored(&[KIM]).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn user_moved_by_their_source_keeps_only_private_targets() {
    let mut office = Office::new().await;
    forward(&office, ANNA, &[BEN, OUTSIDE], true).await.expect("a forward");
    let anna = office.router.account_show(&by_address(ANNA)).await;
    let anna = anna.expect("an account").account.id;
    let follow = async |office: &Office| {
        let (old, new) = (address(ANNA), address(KIM));
        office.router.follow_address(anna, &old, &new, &[]).await
    };
    office.join(KIM).await;
    assert_eq!(follow(&office).await, Ok(address(ANNA)), "the address is taken");
    assert_eq!(office.listed(ANNA).await, [&format!("{BEN} {OUTSIDE}"), "", ""]);

    office.leave(KIM, Some(Duration::ZERO)).await;
    assert_eq!(follow(&office).await, Ok(address(KIM)));
    office.send("A", &[KIM]).await;
    assert_eq!(office.stored(&[KIM, BEN]).await, [1, 0]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
    assert_eq!(office.listed(KIM).await, [OUTSIDE, "", BEN]);
}

#[tokio::test(start_paused = true)]
async fn users_of_a_backend_get_their_copies_through_the_smarthost() {
    let mut office = Office::new().await;
    let backend = BackendServer::parse("imap.old.example.org").expect("a name");
    let change = async |office: &Office, user, change| {
        let user = by_address(user);
        let changed = office.router.account_change_backend(&user, change);
        changed.await.expect("a valid transition");
    };
    change(&office, ANNA, BackendChange::Proxy(backend.clone())).await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    change(&office, BEN, BackendChange::Proxy(backend.clone())).await;
    office.send("A", &[INFO]).await;
    assert_eq!(office.smarthost.recipients(), [ANNA, BEN]);

    change(&office, ANNA, BackendChange::Freeze(HOUR / 60)).await;
    change(&office, ANNA, BackendChange::CutOver).await;
    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [1, 0]);
    assert_eq!(office.smarthost.recipients(), [ANNA, BEN, BEN]);

    // Only the default backend of the domain knows this user.
    let defaults = DefaultBackends::new([("*".to_owned(), backend)]);
    office.router = office.world.router().map_router(|router| router.with_default_backends(defaults));
    office.team(SALES, &[ANNE]).await.expect("a team");
    assert_eq!(office.listed(SALES).await, [ANNE, "", ""]);
    assert_eq!(office.router.resolve_copy(ANNE, None).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn target_that_is_being_restored_is_live() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA]).await.expect("a team");
    let anna = office.router.account_show(&by_address(ANNA)).await;
    let anna = anna.expect("an account").account.id;
    let restore = async |office: &Office, is_complete| {
        let restoration = Restoration { of: None, is_complete, partial_at: None };
        let command = Command::Account(AccountCommand::SetRestoration(restoration));
        office.router.restore_part(anna, command).await.expect("recorded");
    };
    restore(&office, false).await;
    assert_eq!(office.send("A", &[INFO]).await, DONE);
    assert_eq!(office.stored(&[ANNA]).await, [0]);
    restore(&office, true).await;
    office.wait(HOUR).await;
    assert_eq!((office.stored(&[ANNA]).await, office.sent().len()), (vec![1], 0));
}

#[tokio::test(start_paused = true)]
async fn unreachable_target_is_live() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA]).await.expect("a team");
    let team = office.router.account_show(&by_address(INFO)).await.expect("a team");
    let (team, members) = (&team.account, &team.forwarding.forward.targets);
    let node = office.world.names()[0].clone();
    office.world.kill(&node).await;
    assert!(office.router.has_live_target(team, members).await);
    let found = office.router.look_up_targets(team, members).await;
    let bound = members.first().and_then(Target::account);
    assert!(bound.is_some() && found[0].reach.account() == bound, "{found:?}");
}

/// The address of a forward's target may be a typing error, so whoever gets it later must not get the mail.
#[tokio::test(start_paused = true)]
async fn forward_never_goes_to_a_later_customer() {
    let mut office = Office::new().await;
    let (owner, anna) = (office.router.acting_for(Agent::Owner), by_address(ANNA));
    let to = |addresses| Forward { targets: targets(addresses), keeps_copy: false };
    let refusal = owner.forward_set(&anna, to(&[BEN, ANNE])).await.expect_err("refused");
    assert!(refusal.to_string().contains("does not exist"), "{refusal}");
    let change = TargetChange { added: targets(&[ANNE]), ..TargetChange::default() };
    assert_eq!(owner.forward_change(&anna, change, None).await, Err(refusal));

    forward(&office, ANNA, &[ANNE], false).await.expect("staff may");
    assert_eq!(owner.forward_set(&anna, to(&[ANNE])).await, Ok(()), "it is not new");
    office.router.alias_add(&by_address(BEN), address("*@example.org")).await.expect("a catch-all");
    office.send("A", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [0, 1]);
    office.join(ANNE).await;
    office.send("B", &[ANNA]).await;
    assert_eq!(office.stored(&[ANNA, BEN, ANNE]).await, [1, 1, 0]);
    assert_eq!(office.listed(ANNA).await, ["", "", ANNE]);
}
