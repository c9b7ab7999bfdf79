//! The FILTER command, which runs Sieve scripts on stored messages (draft-bosch-imap-filter-sieve).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::filter::{FilterProgram, FilterSelection, FilteredMessage};
use mailstore::ports::Mail;
use simulation::{Session, SimBucket, World, WorldOptions};

use crate::filtering::{VACATION, activate, filter, put, take_outgoing, world_of};
use crate::offload;
use crate::outgoing::FakeSmarthost;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, inbox, mail, mailbox_id, no_flags, uid, uids, uids_in};

/// Returns a single node, a user with two messages of which the second is seen, and their IMAP client.
async fn setup(site: &[(&str, &str)]) -> (World, Session, ImapClient) {
    let (world, session) = world_of(site).await;
    world.start_proxy(PROXY);
    let mut program = ImapClient::log_in(&world, DEMO).await;
    program.append("INBOX", &["", "\\Seen"]).await;
    program.ok("SELECT INBOX").await;
    (world, session, program)
}

/// §4.2, §4.3.
#[tokio::test(start_paused = true)]
async fn matching_messages_are_filed_and_redirected() {
    let (world, session, mut program) = setup(&[]).await;
    let script = "require \\\"fileinto\\\"; fileinto \\\"Sent\\\"; redirect \\\"eve@example.net\\\";";
    let untagged = program.ok(&format!("UID FILTER SIEVE SCRIPT \"{script}\" SEEN")).await;
    let [changed, filtered] = untagged.as_slice() else { panic!("{untagged:?}") };
    assert!(changed.starts_with("* 2 FETCH (FLAGS (\\Deleted \\Seen"), "{untagged:?}");
    assert!(filtered.starts_with("* 2 FILTERED (TAG ") && filtered.ends_with(") UID 2 OK"), "{untagged:?}");
    assert_eq!(program.flags("1:*").await, ["", "\\Deleted \\Seen"]);
    assert_eq!(uids_in(&session, "Sent").await, [1]);
    let sent = take_outgoing(&world, session.caller.owner).await;
    let [sent] = sent.as_slice() else { panic!("{sent:?}") };
    assert_eq!((sent.sender.as_str(), &*sent.recipients[0].address), (DEMO, "eve@example.net"));
}

#[tokio::test(start_paused = true)]
async fn offloaded_messages_are_filed_and_redirected() {
    let options = WorldOptions { groups: 1, has_topology: true, ..WorldOptions::single(1) };
    let (mut world, bucket, smarthost) = (World::new(&options), SimBucket::new(1), FakeSmarthost::default());
    offload::enable(&mut world.machine_mut("node-1").options, &bucket);
    world.filter_deliveries(&(filter(&[]) as _));
    world.send_through(&(Arc::new(smarthost.clone()) as _));
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    world.start_proxy(PROXY);
    let mut program = ImapClient::log_in(&world, DEMO).await;
    program.append("INBOX", &["", "\\Seen"]).await;
    program.ok("SELECT INBOX").await;
    let original = program.ok("FETCH 2 BODY.PEEK[]").await;
    offload::claimed(&world).await;
    assert!(offload::offload_all(&world).await > 0);
    let script = "require \\\"fileinto\\\"; fileinto \\\"Sent\\\"; redirect \\\"eve@example.net\\\";";
    program.ok(&format!("UID FILTER SIEVE SCRIPT \"{script}\" SEEN")).await;
    until("the message is sent", async || (smarthost.recipients() == ["eve@example.net"]).then_some(()))
        .await;
    program.ok("SELECT Sent").await;
    let filed = program.ok("FETCH 1 BODY.PEEK[]").await;
    assert_eq!(filed.concat(), original.concat().replacen("* 2", "* 1", 1));
}

/// §3.2, §4.10: all delivery scripts run, but no auto-reply is sent again.
#[tokio::test(start_paused = true)]
async fn delivery_scripts_run_without_auto_replies() {
    let site = [("before/flag.sieve", "require \"imap4flags\"; addflag \"\\\\Flagged\";")];
    let (world, mut session, mut program) = setup(&site).await;
    activate(&mut session, VACATION).await;
    let untagged = program.ok("FILTER SIEVE DELIVERY UNSEEN").await;
    let last = untagged.last().expect("a response");
    assert!(last.starts_with("* 1 FILTERED (TAG ") && last.ends_with(") OK"), "{untagged:?}");
    assert_eq!(program.flags("1:*").await, ["\\Flagged", "\\Seen"]);
    assert!(take_outgoing(&world, session.caller.owner).await.is_empty());
}

/// §3.4, §4.9.
#[tokio::test(start_paused = true)]
async fn script_errors_are_reported_and_change_nothing() {
    let global = [("global/keep.sieve", "keep;")];
    let (_world, mut session, mut program) = setup(&global).await;
    put(&mut session, "changes", "require \"imapsieve\"; discard;").await;
    for scripts in [
        "SCRIPT \"discard\"",
        "SCRIPT \"require \\\"imapsieve\\\"; discard;\"",
        "PERSONAL changes",
        "PERSONAL missing",
        "GLOBAL missing",
    ] {
        let (untagged, answer) = program.ask(&format!("FILTER SIEVE {scripts} ALL")).await;
        let [why] = untagged.as_slice() else { panic!("{scripts}: {untagged:?}") };
        assert!(why.starts_with("* FILTER (TAG ") && why.contains(") ERRORS "), "{why}");
        assert!(answer.starts_with("NO [CANNOT] "), "{scripts}: {answer}");
    }
    assert_eq!(program.ok("FILTER SIEVE GLOBAL keep ALL").await.len(), 2);
    // §3.3: a runtime error leaves that message unchanged.
    let script = "require \\\"include\\\"; discard; include \\\"missing\\\";";
    let untagged = program.ok(&format!("FILTER SIEVE SCRIPT \"{script}\" ALL")).await;
    let failed = untagged.iter().filter(|line| line.contains(") ERRORS "));
    assert_eq!((failed.count(), untagged.len()), (2, 2), "{untagged:?}");
    assert_eq!(program.flags("1:*").await, ["", "\\Seen"]);
}

/// A caller that gets no response retries.
#[tokio::test(start_paused = true)]
async fn retried_request_filters_a_message_once() {
    let (_world, mut session) = world_of(&[]).await;
    let (inbox, news) = (inbox(), mail("news", "text"));
    let appended = session.append(&inbox, &news, no_flags());
    appended.await.expect("appended");
    let program = FilterProgram {
        filter: FilterSelection::Script(Bytes::from_static(b"require \"fileinto\"; fileinto \"Sent\";")),
        mailbox: mailbox_id(&session, "INBOX").await,
        uids: uids(&[1, 7]),
        spent: Duration::ZERO,
    };
    let request = session.request();
    for _ in 0..2 {
        let filtered = session.router.filter(&session.caller, request, program.clone());
        let filtered = filtered.await.expect("filtered");
        let first = FilteredMessage { uid: uid(1), fault: None };
        assert_eq!((filtered.diagnostics, filtered.filtered), (None, vec![first]));
    }
    assert_eq!(uids_in(&session, "Sent").await, [1]);
}
