//! Accepted mail has a way out, and what has none is refused or reported.

mod model;

use std::time::Duration;

use futures::StreamExt;
use mailstore::Uid;
use mailstore::forwarding::ForwardingError;
use mailstore::outgoing::QueueFilter;
use mailstore::ports::{
    AccountExtras, AccountSelector, Administration, ForwardingAdministration, Import, ScriptAdministration,
    Scripts, TransferRequest,
};
use mailstore::script::{ScriptCommand, ScriptName};
use mailstore::transfer::TransferKind;
use mailstore::undelete::DeletedQuery;
use tokio::time::sleep;

use crate::customers::Site;
use crate::domains::configure;
use crate::filtering::{VACATION, activate, activate_as, put};
use crate::forwards::forward;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::support::{PASSWORD, by_address, inbox};
use crate::teams::{ANNA, BEN, HOUR, INFO, OUTSIDE, Office};

const MINUTE: Duration = Duration::from_mins(1);
const REDIRECT: &str = "redirect \"cleo@example.net\";";

/// Returns a selector that outlasts the address.
async fn by_id(office: &Office, address: &str) -> AccountSelector {
    AccountSelector::Id(office.router.select(&by_address(address)).await.expect("an account"))
}

async fn purge_due(office: &Office) -> u64 {
    let node = &office.world.first_running().node;
    node.purge_due_accounts(&office.router, &office.router.groups()).await.expect("a scan")
}

#[tokio::test(start_paused = true)]
async fn purge_sends_what_the_team_of_a_suspended_domain_has_accepted() {
    let mut office = Office::new().await;
    office.team(INFO, &[OUTSIDE]).await.expect("a team");
    let team = by_id(&office, INFO).await;
    configure(&office.router, "example.org", |settings| settings.is_suspended = true)
        .await
        .expect("suspended");
    office.send("A", &[INFO]).await;
    office.served(office.router.team_remove(&team)).await.expect("removed");
    office.wait(MINUTE).await;
    assert_eq!(office.smarthost.recipients(), [""; 0]);
    office.router.account_purge(&team).await.expect("its retention ends");
    office.wait(MINUTE).await;
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
    assert_eq!(purge_due(&office).await, 1);
}

/// The hold and the outage both last longer than the lifetime of queued mail.
#[tokio::test(start_paused = true)]
async fn purge_sends_or_bounces_forwarded_mail_and_discards_replies() {
    for (target, recipient) in [(OUTSIDE, OUTSIDE), ("nobody@example.net", "ada@example.com")] {
        let mut office = Office::impatient().await;
        let anna = by_id(&office, ANNA).await;
        let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
        activate(&mut session, &format!("{VACATION} redirect \"{target}\";")).await;
        office.smarthost.set_down(true);
        office.send("A", &[ANNA]).await;
        office.router.account_remove(&anna, None).await.expect("removed");
        office.wait(HOUR).await;
        let own = async || -> Vec<bool> {
            let queue = office.router.queue_list(Some(&anna), QueueFilter::default()).await.expect("a list");
            let mut own: Vec<bool> = queue.map(|queued| queued.expect("an entry").is_own).collect().await;
            own.sort_unstable();
            own
        };
        assert_eq!(own().await, [false, true]);
        office.router.account_purge(&anna).await.expect("its retention ends");
        office.wait(HOUR).await;
        assert_eq!((own().await, purge_due(&office).await), (vec![false], 0));
        office.smarthost.set_down(false);
        office.wait(MINUTE).await;
        assert_eq!(office.smarthost.recipients(), [recipient]);
        assert_eq!(purge_due(&office).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn mail_that_a_team_keeps_is_reported_until_it_is_moved() {
    let mut office = Office::with(|machine| machine.smarthost = None).await;
    office.team(INFO, &[ANNA]).await.expect("a team");
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    activate(&mut session, "require \"reject\"; reject \"No.\";").await;
    office.send("A", &[INFO]).await;
    let node = &office.world.first_running().node;
    assert_eq!(node.teams_with_mail(), [INFO]);
    let request = TransferRequest {
        kind: TransferKind::Move,
        mailbox: inbox(),
        first: Uid::MIN,
        last: Uid::MAX,
        to: by_address(BEN),
        target: inbox(),
    };
    let work = async {
        sleep(MINUTE).await;
        assert_eq!(node.teams_with_mail(), [INFO]);
        office.router.transfer_begin(&by_address(INFO), request).await.expect("started");
        sleep(MINUTE).await;
    };
    office.world.with_maintenance(work).await;
    assert_eq!(node.teams_with_mail(), [""; 0]);
    assert_eq!(office.stored(&[INFO, BEN]).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn script_that_sends_is_not_activated_without_a_smarthost() {
    let office = Office::with(|machine| machine.smarthost = None).await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let (anna, name) = (by_address(ANNA), ScriptName::parse("main"));
    put(&mut session, "away", VACATION).await;
    for script in [
        VACATION,
        REDIRECT,
        "require \"enotify\"; if size :over 1M { notify \"mailto:cleo@example.net\"; }",
        "require \"include\"; include \"away\";",
    ] {
        put(&mut session, "main", script).await;
        let request = session.request();
        let by_owner =
            session.router.change_scripts(&session.caller, request, ScriptCommand::Activate(name.clone()));
        assert_eq!(by_owner.await, Err(ForwardingError::NoSmarthost.into()), "{script}");
        let by_administrator = office.router.script_activate(&anna, name.clone());
        assert_eq!(by_administrator.await, Err(ForwardingError::NoSmarthost.into()), "{script}");
    }
    assert_eq!(office.router.script_list(&anna).await.expect("a list").active, None);
    // Roundcube disables a rule like this.
    activate(&mut session, &format!("if false # true\r\n{{ {REDIRECT} }}")).await;
}

#[tokio::test(start_paused = true)]
async fn imapsieve_script_that_sends_is_refused_or_reported_without_a_smarthost() {
    let mut office = Office::with(|machine| machine.smarthost = None).await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let choose = "SETMETADATA INBOX (/shared/imapsieve/script \"out\")";
    office.world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&office.world, ANNA).await;
    put(&mut session, "out", REDIRECT).await;
    let (_, answer) = client.ask(choose).await;
    assert!(answer.starts_with("NO [CANNOT] This server is not set up to send mail"), "{answer}");
    put(&mut session, "out", "keep;").await;
    client.ok(choose).await;
    put(&mut session, "out", REDIRECT).await;
    for _start in 0..2 {
        office.wait(MINUTE).await;
        assert_eq!(office.world.first_running().node.blocked_senders(), [ANNA]);
        office.world.kill("node-1").await;
        office.world.boot("node-1").await.expect("the node restarts");
    }
}

#[tokio::test(start_paused = true)]
async fn edited_and_imported_scripts_that_cannot_send_are_reported() {
    let office = Office::with(|machine| machine.smarthost = None).await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let node = &office.world.first_running().node;
    let blocked = async || {
        sleep(MINUTE).await;
        let mut names = node.blocked_senders();
        names.sort();
        names
    };
    let name = ScriptName::parse("main").expect("a name");
    let extras = AccountExtras {
        scripts: vec![(name.clone(), REDIRECT.into())],
        active_script: Some(name),
        ..AccountExtras::default()
    };
    let work = async {
        activate(&mut session, "keep;").await;
        assert_eq!(blocked().await, [""; 0]);
        activate(&mut session, VACATION).await;
        office.router.import_extras(&by_address(BEN), extras).await.expect("imported");
        assert_eq!(blocked().await, [ANNA, BEN]);
        activate_as(&mut session, "other", "keep;").await;
        assert_eq!(blocked().await, [BEN]);
    };
    office.world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn redirected_message_is_a_use_and_a_received_one_is_not() {
    let mut office = Office::new().await;
    forward(&office, ANNA, &[OUTSIDE], true).await.expect("a forward");
    office.send("A", &[ANNA, BEN]).await;
    office.wait(5 * MINUTE).await;
    for (user, is_used) in [(ANNA, true), (BEN, false)] {
        let info = office.router.account_show(&by_address(user)).await.expect("an account");
        assert_eq!(info.last_use.is_some(), is_used, "{user}");
    }
}

/// A mail client deletes in a shared folder by moving to its own user's Trash.
#[tokio::test(start_paused = true)]
async fn mail_that_a_colleague_moves_out_stays_in_the_undelete_of_its_owner() {
    let site = Site::new(1, 1).await;
    for user in [ANNA, BEN] {
        site.world.add_account(user, PASSWORD).await.expect("an account");
    }
    site.world.start_proxy(PROXY);
    let deleted = async |user: &str| {
        site.router.deleted_list(&by_address(user), &DeletedQuery::default()).await.expect("a list").messages
    };
    let work = async {
        let mut anna = ImapClient::log_in(&site.world, ANNA).await;
        anna.append("INBOX", &[""]).await;
        anna.ok(&format!("SETACL INBOX {BEN} lrswite")).await;
        let shared = format!("\"Other Users/{ANNA}/INBOX\"");
        let mut ben = ImapClient::log_in(&site.world, BEN).await;
        ben.ok(&format!("SELECT {shared}")).await;
        ben.ok("MOVE 1 Trash").await;
        assert_eq!((anna.count("INBOX").await.as_str(), deleted(ANNA).await), ("0", 1));
        ben.ok("SELECT Trash").await;
        ben.ok(&format!("MOVE 1 {shared}")).await;
        assert_eq!(
            (ben.count("Trash").await.as_str(), deleted(BEN).await),
            ("0", 0),
            "its owner has moved it"
        );
    };
    site.world.with_maintenance(Box::pin(work)).await;
}
