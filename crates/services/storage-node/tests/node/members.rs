//! Accounts with members, and the conversion of team addresses into such accounts.

use std::time::Duration;

use accounts::AccountRouter;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::backend::{BackendServer, DefaultBackends};
use mailstore::border::Agent;
use mailstore::domain::DomainError;
use mailstore::forwarding::TargetChange;
use mailstore::login::{AppPasswordName, ProtocolSwitch, Protocols};
use mailstore::members::{MembersError, SentMail};
use mailstore::ports::{
    Administration, DeliveryOutcome, ForwardingAdministration, Mail, MtaDirectory, SecretChange,
    SharedAccountAdd, SupportAdministration, TenantAdministration,
};
use mailstore::sharing::SharingPolicy;
use mailstore::support::{HistoryKind, HistoryQuery, InventoryKind};
use mailstore::{Refusal, StoreError};
use simulation::log_in;

use crate::customers::Site;
use crate::domains::{configure, domain};
use crate::filtering::{activate, deliver_to};
use crate::sharing_fixture::{ADA, ImapClient, PROXY, TwoUsers, adas};
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address, leader_of, mail, messages_at_most};
use crate::teams::{ANNA, BEN, HOUR, INFO, OUTSIDE, Office, SALES, targets};

pub(crate) const SUPPORT: &str = "support@example.org";

pub(crate) fn addresses(all: &[&str]) -> Vec<Address> {
    all.iter().copied().map(address).collect()
}

pub(crate) fn shared_account(own: &str, members: &[&str]) -> SharedAccountAdd {
    SharedAccountAdd {
        address: address(own),
        members: addresses(members),
        limits: None,
        idempotency_key: None,
    }
}

pub(crate) async fn change_members(router: &AccountRouter, account: &str, added: &[&str], removed: &[&str]) {
    let account = by_address(account);
    let changed = router.member_change(&account, addresses(added), addresses(removed));
    changed.await.expect("changed");
}

/// Returns the address of each member, and their state.
pub(crate) async fn members_of(router: &AccountRouter, account: &str) -> Vec<String> {
    let entries = router.member_list(&by_address(account)).await.expect("a list");
    let lines = entries.iter().map(|entry| format!("{} {}", entry.address, entry.state.as_str()));
    lines.collect()
}

async fn senders(router: &AccountRouter, sender: &str) -> Vec<Address> {
    router.sender_logins(&address(sender).into()).await.expect("logins")
}

/// Runs a test while the node's tasks run, with an account that has Anna and Ben as members.
async fn with_support(test: impl AsyncFnOnce(&Office)) {
    let office = Office::new().await;
    let run = async {
        let added = office.router.shared_account_add(shared_account(SUPPORT, &[ANNA, BEN]));
        added.await.expect("an account");
        test(&office).await;
    };
    office.served(Box::pin(run)).await;
}

#[tokio::test(start_paused = true)]
async fn member_works_in_every_folder_until_they_are_removed() {
    let mut users = TwoUsers::new(1).await;
    let router = users.world.router();
    let bob = users.user.clone();
    change_members(&router, ADA, &[&bob], &[]).await;
    users.listed(true).await;
    let rights = users.bob.ok(&format!("MYRIGHTS {}", adas("Work"))).await.concat();
    assert!(rights.ends_with(" lrswipkxtecd"), "{rights}");
    users.bob.ok(&format!("CREATE {}", adas("Done"))).await;
    users.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    users.bob.ok(&format!("MOVE 1 {}", adas("Done"))).await;
    assert_eq!(users.ada.count("Done").await, "1");
    users.bob.refused(&format!("SETACL {} anyone lr", adas("Done")), "NOPERM").await;
    for mailbox in [adas("Done"), format!("\"Other Users/{ADA}\"")] {
        users.bob.refused(&format!("DELETEACL {mailbox} {bob}"), "NOPERM").await;
    }
    assert_eq!(senders(&router, ADA).await, addresses(&[ADA, &bob]));

    users.bob.ok("UNSELECT").await;
    change_members(&router, ADA, &[], &[&bob]).await;
    users.bob.refused(&format!("SELECT {}", adas("Done")), "NONEXISTENT").await;
    assert_eq!(senders(&router, ADA).await, addresses(&[ADA]));
    users.listed(false).await;
}

#[tokio::test(start_paused = true)]
async fn new_account_keeps_the_only_copy_and_has_no_login() {
    let mut office = Office::new().await;
    let router = office.router.clone();
    let added = router.shared_account_add(shared_account(SUPPORT, &[ANNA, BEN]));
    office.served(added).await.expect("an account");
    let alias = office.served(router.alias_add(&by_address(SUPPORT), address(INFO))).await;
    alias.expect("an alias");
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[SUPPORT, ANNA, BEN]).await, [1, 0, 0]);
    assert_eq!(office.served(senders(&router, INFO)).await, addresses(&[SUPPORT, ANNA, BEN]));
    for password in [PASSWORD, "x"] {
        assert!(log_in(&router, SUPPORT, password).await.expect("a response").is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn only_other_accounts_of_the_domain_can_be_members() {
    with_support(async |office| {
        let router = &office.router;
        office.world.add_account("eve@other.example", PASSWORD).await.expect("an account");
        router.team_add(address(SALES), targets(&[ANNA])).await.expect("a team");
        for refused in [SUPPORT, SALES, OUTSIDE, "eve@other.example", "nobody@example.org"] {
            let added = router.member_change(&by_address(SUPPORT), addresses(&[refused]), Vec::new()).await;
            assert!(matches!(added, Err(StoreError::Refused(_))), "{refused}: {added:?}");
        }
        let policy =
            |settings: &mut mailstore::domain::DomainSettings| settings.sharing = Some(SharingPolicy::Off);
        configure(router, "example.org", policy).await.expect("changed");
        assert_eq!(members_of(router, SUPPORT).await, [ANNA, BEN].map(|user| format!("{user} blocked")));
        assert_eq!(senders(router, SUPPORT).await, addresses(&[SUPPORT]));
        let added = router.shared_account_add(shared_account(INFO, &[ANNA])).await;
        assert_eq!(added, Err(MembersError::SharingOff.into()));
        assert_eq!(router.address_holder(&address(INFO)).await, Ok(None));
        change_members(router, SUPPORT, &[], &[ANNA, BEN]).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn membership_follows_a_rename_and_never_passes_to_the_next_holder() {
    with_support(async |office| {
        let router = &office.router;
        let berg = "berg@example.org";
        router.account_rename(&by_address(ANNA), address(berg), false).await.expect("renamed");
        tokio::time::sleep(Duration::from_secs(5)).await;
        router.account_remove(&by_address(BEN), Some(Duration::ZERO)).await.expect("removed");
        for user in [ANNA, BEN] {
            office.world.add_account(user, PASSWORD).await.expect("an account");
        }
        assert_eq!(senders(router, SUPPORT).await, addresses(&[SUPPORT, berg]));
        assert_eq!(members_of(router, SUPPORT).await, [format!("{berg} active")], "before the scan");
        let node = &office.world.first_running().node;
        node.purge_due_accounts(router, &router.groups()).await.expect("purged");
        assert_eq!(members_of(router, SUPPORT).await, [format!("{berg} active")]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn members_outlast_securing_and_cannot_send_as_a_suspended_account() {
    with_support(async |office| {
        let router = &office.router;
        let support = by_address(SUPPORT);
        change_members(router, SUPPORT, &[], &[BEN]).await;
        let disabled = router.account_secure(&support, None).await.expect("secured");
        assert_eq!(disabled.items, []);
        let secret = SecretChange::password("another long password");
        router.account_secure(&by_address(ANNA), Some(secret)).await.expect("secured");
        assert_eq!(senders(router, SUPPORT).await, addresses(&[SUPPORT, ANNA]));
        let inventory = router.account_inventory(&support).await.expect("an inventory");
        let items: Vec<_> = inventory.items.iter().map(|item| (item.kind(), item.targets.concat())).collect();
        assert_eq!(items, [(InventoryKind::Member, ANNA.to_owned())]);
        let history = router.account_history(&support, &HistoryQuery::default()).await.expect("a history");
        for detail in [format!("member {ANNA} added"), format!("member {BEN} removed")] {
            assert!(history.items.iter().any(|item| item.detail == detail), "{history:?}");
        }
        router.account_suspend(&support, true).await.expect("suspended");
        assert_eq!(senders(router, SUPPORT).await, addresses(&[SUPPORT]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn converted_team_keeps_its_mail_and_forwards_to_the_other_targets() {
    let mut office = Office::new().await;
    let router = office.router.clone();
    let info = by_address(INFO);
    office.team(SALES, &[BEN]).await.expect("a team");
    office.team(INFO, &[ANNA, SALES, OUTSIDE]).await.expect("a team");
    let limits = QuotaLimits { storage_bytes: Some(1 << 20), ..QuotaLimits::default() };
    let convert = async {
        configure(&router, "example.org", |settings| settings.default_limits = limits).await?;
        router.alias_add(&info, address(SUPPORT)).await?;
        let id = router.account_show(&info).await?.account.id;
        router.team_convert(&info).await?;
        let account = router.account_show(&info).await?.account;
        assert_eq!((account.id, account.is_team(), account.limits), (id, false, limits));
        assert_eq!(members_of(&router, INFO).await, [format!("{ANNA} active")]);
        router.domain_show(&domain("example.org")).await
    };
    let counted = office.served(Box::pin(convert)).await.expect("converted");
    assert_eq!((counted.accounts, counted.teams), (3, 1));
    assert_eq!(office.send("A", &[SUPPORT]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[INFO, ANNA, BEN]).await, [1, 0, 1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn refused_conversion_leaves_the_team_address() {
    let mut office = Office::new().await;
    let router = office.router.clone();
    let info = by_address(INFO);
    let pending = "new@example.org";
    office.team(INFO, &[ANNA, pending]).await.expect("a team");
    office.team(SALES, &[OUTSIDE]).await.expect("a team");
    let refusals = async {
        for team in [INFO, SALES] {
            let refused = router.team_convert(&by_address(team)).await;
            assert!(matches!(refused, Err(StoreError::Refused(_))), "{team}: {refused:?}");
        }
        let change = TargetChange { removed: targets(&[pending]), ..TargetChange::default() };
        router.team_change(&info, change).await?;
        configure(&router, "example.org", |settings| settings.accounts_max = Some(2)).await?;
        assert_eq!(router.team_convert(&info).await, Err(DomainError::TooManyAccounts.into()));
        configure(&router, "example.org", |settings| settings.accounts_max = None).await?;
        router.account_set_limits(&by_address(ANNA), messages_at_most(1).into()).await
    };
    office.served(Box::pin(refusals)).await.expect("prepared");
    for id in ["A", "B"] {
        office.send(id, &[INFO]).await;
    }
    assert_eq!(office.served(router.team_convert(&info)).await, Err(MembersError::QueuedMail.into()));
    let counted = router.domain_show(&domain("example.org")).await.expect("a domain");
    assert_eq!((counted.accounts, counted.teams), (2, 2));
    let raised = router.account_set_limits(&by_address(ANNA), messages_at_most(9).into()).await;
    raised.expect("raised");
    office.wait(2 * HOUR).await;
    assert_eq!(office.served(router.team_convert(&info)).await, Ok(()));
    assert_eq!(office.stored(&[INFO, ANNA]).await, [0, 2]);
}

#[tokio::test(start_paused = true)]
async fn next_holder_of_an_address_replaces_its_removed_member_in_the_list() {
    with_support(async |office| {
        let router = &office.router;
        let removed = router.account_remove(&by_address(BEN), Some(Duration::ZERO)).await;
        removed.expect("removed");
        office.world.add_account(BEN, PASSWORD).await.expect("an account");
        change_members(router, SUPPORT, &[BEN], &[]).await;
        assert_eq!(members_of(router, SUPPORT).await, [format!("{ANNA} active"), format!("{BEN} active")]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn new_account_is_served_here_during_a_migration() {
    let office = Office::new().await;
    let old = BackendServer::parse("old.example").expect("a server");
    let backends = DefaultBackends::new([("*".to_owned(), old)]);
    let router = office.router.clone().map_router(|router| router.with_default_backends(backends));
    let added = router.shared_account_add(shared_account(SUPPORT, &[ANNA]));
    office.served(added).await.expect("an account");
    let recipient = office.served(crate::delivery::resolve(&router, SUPPORT)).await;
    assert_eq!(recipient.map(|recipient| recipient.backend), Ok(None));
}

#[tokio::test(start_paused = true)]
async fn removal_of_somebody_else_is_refused_and_changes_nothing() {
    with_support(async |office| {
        let router = &office.router;
        let support = by_address(SUPPORT);
        let removed = router.member_change(&support, Vec::new(), addresses(&[ANNA, "bne@example.org"]));
        let refusal = removed.await.expect_err("a refusal").to_string();
        assert!(refusal.contains("bne@example.org is not a member"), "{refusal}");
        assert_eq!(members_of(router, SUPPORT).await.len(), 2);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn help_desk_gives_the_account_no_password() {
    with_support(async |office| {
        let desk = office.router.acting_for(Agent::HelpDesk);
        let support = by_address(SUPPORT);
        let secret = || SecretChange::password(PASSWORD);
        let refused = Err(MembersError::NoLogin.into());
        desk.account_secure(&support, None).await.expect("secured");
        assert_eq!(desk.account_set_secret(&support, secret()).await, refused);
        assert_eq!(desk.account_secure(&support, Some(secret())).await.map(drop), refused);
        let administrator = office.router.acting_for(Agent::Customer);
        assert_eq!(administrator.account_set_secret(&support, secret()).await, Ok(()));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn message_that_a_member_moves_to_their_own_account_can_be_restored() {
    let site = Site::new(1, 1).await;
    site.world.add_account(ANNA, PASSWORD).await.expect("an account");
    site.world.start_proxy(PROXY);
    let work = async {
        let added = site.router.shared_account_add(shared_account(SUPPORT, &[ANNA]));
        added.await.expect("an account");
        deliver_to(&site.world, SUPPORT, 1, &mail("Order", "of a customer")).await;
        let mut anna = ImapClient::log_in(&site.world, ANNA).await;
        anna.ok(&format!("SELECT \"Other Users/{SUPPORT}/INBOX\"")).await;
        anna.ok("MOVE 1 INBOX").await;
        assert_eq!(anna.count("INBOX").await, "1");
        let restored = site.router.deleted_restore(&by_address(SUPPORT), &Default::default()).await;
        restored.expect("restored");
        anna.ok("UNSELECT").await;
        assert_eq!(anna.count(&format!("\"Other Users/{SUPPORT}/INBOX\"")).await, "1");
    };
    site.world.with_maintenance(Box::pin(work)).await;
}

/// Returns the names below `Other Users` that LSUB has, after checking that LIST agrees.
async fn subscriptions(client: &mut ImapClient) -> Vec<String> {
    let names = |lines: Vec<String>| -> Vec<String> {
        let names = lines.iter().filter_map(|line| line.split_once("Other Users/"));
        names.map(|(_, name)| name.trim_end_matches('"').to_owned()).collect()
    };
    let subscribed = names(client.ok("LSUB \"\" *").await);
    assert_eq!(names(client.ok("LIST (SUBSCRIBED) \"\" *").await), subscribed);
    subscribed
}

#[tokio::test(start_paused = true)]
async fn member_is_subscribed_through_renames_until_they_unsubscribe() {
    let mut users = TwoUsers::new(1).await;
    let router = users.world.router();
    let below =
        |owner: &str, names: &[&str]| Vec::from_iter(names.iter().map(|name| format!("{owner}/{name}")));
    // A subscription by name, as the previous release stored it.
    users.bob.ok(&format!("SUBSCRIBE {}", adas("Work"))).await;
    change_members(&router, ADA, &[&users.user], &[]).await;
    let bob = &mut users.bob;
    let both = below(ADA, &["INBOX", "Work"]);
    until("the notice arrives", async || {
        let listed = bob.ok("LSUB \"\" *").await.concat();
        both.iter().all(|name| listed.contains(name)).then_some(())
    })
    .await;
    for name in subscriptions(bob).await.iter().filter(|name| !both.contains(name)) {
        bob.ok(&format!("UNSUBSCRIBE \"Other Users/{name}\"")).await;
    }

    users.ada.ok("CREATE Old").await;
    assert_eq!(subscriptions(bob).await, below(ADA, &["INBOX", "Old", "Work"]));
    bob.ok(&format!("UNSUBSCRIBE {}", adas("Old"))).await;
    users.ada.ok("RENAME Old Older").await;
    users.ada.ok("RENAME Work Job").await;
    assert_eq!(subscriptions(bob).await, below(ADA, &["INBOX", "Job"]));

    let help = "help@example.org";
    router.account_rename(&by_address(ADA), address(help), false).await.expect("renamed");
    router.alias_add(&by_address(help), address(ADA)).await.expect("an alias");
    assert_eq!(subscriptions(bob).await, below(help, &["INBOX", "Job"]));
    assert!(!bob.ok("LIST \"\" *").await.concat().contains(ADA));
    assert_eq!(bob.count(&adas("Job")).await, "1");
    bob.ok(&format!("SUBSCRIBE {}", adas("Older"))).await;
    assert_eq!(subscriptions(bob).await, below(help, &["INBOX", "Job", "Older"]));

    bob.ok("NOTIFY SET (subscribed (MessageNew MessageExpunge))").await;
    users.ada.append("Job", &[""]).await;
    bob.wait_for_line(&format!("* STATUS \"Other Users/{help}/Job\""), ")").await;
}

#[tokio::test(start_paused = true)]
async fn outage_never_hides_the_folders_of_a_member_in_silence() {
    let mut seed = 0;
    let (mut users, leader) = loop {
        seed += 1;
        assert!(seed < 20, "one node always leads both groups");
        let users = TwoUsers::new(seed).await;
        let mut leaders = Vec::new();
        for user in [ADA, &users.user] {
            let account = users.world.router().select(&by_address(user)).await.expect("an account");
            let group = users.world.layout().slots().group_of(account.slot());
            leaders.push(leader_of(&users.world, group).expect("a leader"));
        }
        if leaders[0] != leaders[1] {
            break (users, leaders.remove(0));
        }
    };
    change_members(&users.world.router(), ADA, &[&users.user], &[]).await;
    let session = users.world.session(&users.user, PASSWORD).await.expect("a login");
    until("the notice arrives", async || {
        session.router.mailbox_tree(&session.caller, None).await.ok()?.memberships.first().copied()
    })
    .await;

    users.world.network.cut(PROXY, &leader);
    let (own, answer) = users.bob.ask("LSUB \"\" *").await;
    assert!(answer.starts_with("NO [UNAVAILABLE]") && own.concat().contains("INBOX"), "{own:?} {answer}");
    users.world.network.heal();
    until("the account answers", async || {
        (users.bob.ask("LSUB \"\" *").await.1 == "OK Listed").then_some(())
    })
    .await;
    users.bob.ok(&format!("UNSUBSCRIBE {}", adas("INBOX"))).await;
    let before = [users.bob.ok("LSUB \"\" *").await, users.bob.ok("LIST \"\" *").await];
    users.world.network.cut(PROXY, &leader);
    for (command, before) in ["LSUB", "LIST"].into_iter().zip(before) {
        let (listed, answer) = users.bob.ask(&format!("{command} \"\" *")).await;
        assert!(answer.starts_with("OK Listed; some"), "{answer}");
        assert_eq!(listed, before);
    }
}

#[tokio::test(start_paused = true)]
async fn conversion_cuts_off_nobody_behind_a_target() {
    let mut office = Office::new().await;
    let router = office.router.clone();
    let prepare = async {
        router.shared_account_add(shared_account(SUPPORT, &[ANNA])).await?;
        let outside = TargetChange { added: targets(&[OUTSIDE]), ..TargetChange::default() };
        router.forward_change(&by_address(BEN), outside, Some(true)).await
    };
    office.served(Box::pin(prepare)).await.expect("prepared");
    office.team(INFO, &[ANNA, BEN, SUPPORT]).await.expect("a team");
    office.served(router.team_convert(&by_address(INFO))).await.expect("converted");
    let members = office.served(members_of(&router, INFO)).await;
    assert_eq!(members, [format!("{ANNA} active"), format!("{BEN} active")]);
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[INFO, ANNA, BEN, SUPPORT]).await, [1, 0, 1, 1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn conversion_keeps_the_copy_that_a_script_redirects() {
    let mut office = Office::new().await;
    let router = office.router.clone();
    for (user, script) in [(ANNA, "keep;".to_owned()), (BEN, format!("redirect \"{OUTSIDE}\"; keep;"))] {
        let mut session = office.world.session(user, PASSWORD).await.expect("a login");
        activate(&mut session, &script).await;
    }
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    office.served(router.team_convert(&by_address(INFO))).await.expect("converted");
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[INFO, ANNA, BEN]).await, [1, 0, 1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}

#[tokio::test(start_paused = true)]
async fn history_names_only_a_member_who_has_sent_as_the_account() {
    with_support(async |office| {
        let router = &office.router;
        change_members(router, SUPPORT, &[], &[BEN]).await;
        router.alias_add(&by_address(SUPPORT), address(INFO)).await.expect("an alias");
        for (user, sender) in [(ANNA, INFO), (ANNA, ANNA), (ANNA, OUTSIDE), (BEN, SUPPORT)] {
            let mail = SentMail { senders: vec![sender.to_owned()], recipients: 2, ..SentMail::default() };
            router.record_sending(&address(user), &mail).await;
        }
        let query = HistoryQuery { kinds: vec![HistoryKind::Sent.into()], ..HistoryQuery::default() };
        let history = router.account_history(&by_address(SUPPORT), &query).await.expect("a history");
        let sent = history.items.into_iter().map(|item| (item.actor.expect("an actor").name, item.count));
        assert_eq!(Vec::from_iter(sent), [(ANNA.to_owned(), 2)]);
        let item = until("the notice arrives", async || {
            router.account_inventory(&by_address(ANNA)).await.ok()?.items.pop()
        })
        .await;
        assert_eq!((item.kind(), item.targets), (InventoryKind::Membership, vec![SUPPORT.to_owned()]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn leaver_keeps_no_way_into_their_converted_account() {
    with_support(async |office| {
        let router = &office.router;
        let ben = by_address(BEN);
        let phone = || AppPasswordName::parse("phone").expect("a name");
        let app_password = router.app_password_add(&ben, phone(), Protocols::ALL).await.expect("added");
        let outside = TargetChange { added: targets(&[OUTSIDE]), ..TargetChange::default() };
        router.forward_change(&ben, outside, Some(true)).await.expect("a forward");
        let session = office.world.session(BEN, PASSWORD).await.expect("a login");
        assert_eq!(router.account_convert(&ben, Vec::new()).await, Err(Refusal::MemberNeeded.into()));

        let ended = router.account_convert(&ben, addresses(&[ANNA])).await.expect("converted");
        let kinds = Vec::from_iter(ended.items.iter().map(mailstore::support::InventoryItem::kind));
        assert_eq!(kinds, [InventoryKind::AppPassword, InventoryKind::Forward]);
        assert!(router.account_show(&ben).await.expect("an account").account.is_shared());
        assert_eq!(senders(router, BEN).await, addresses(&[BEN, ANNA]));
        assert!(session.router.mailbox_tree(&session.caller, None).await.is_err());
        for password in [PASSWORD, app_password.as_str()] {
            assert!(log_in(router, BEN, password).await.expect("a response").is_err());
        }

        let refused = Err(Refusal::SharedAccount.into());
        let off = ProtocolSwitch { on: Protocols::NONE, off: Protocols::ALL };
        assert_eq!(router.app_password_add(&ben, phone(), Protocols::ALL).await.map(drop), refused);
        assert_eq!(router.account_switch_protocols(&ben, off).await, refused);
        assert_eq!(router.account_set_sending_limit(&ben, Some(5)).await, refused);
        assert_eq!(router.account_set_sending_limit(&ben, None).await, Ok(()));
    })
    .await;
}
