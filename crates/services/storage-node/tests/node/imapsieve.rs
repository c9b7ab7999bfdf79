//! IMAPSIEVE: Sieve scripts triggered by IMAP events (RFC 6785).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::annotation::{Annotate, AnnotationChange, EntryName};
use mailstore::command::MailboxCommand;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use simulation::{World, WorldOptions};
use storage_node::DeliveryFilter;

use crate::delivery::world_with;
use crate::filtering::{filter, put, world_of};
use crate::outgoing::FakeSmarthost;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, everything, inbox, leader_of, mail, no_flags, uids_in};

/// A user with whom a mailbox is shared.
const EVE: &str = "eve@example.org";
/// Longer than any script takes to run.
const LONG: Duration = Duration::from_secs(60);

/// Returns a single node with site and user scripts, and the user's IMAP client.
async fn setup(site: &[(&str, &str)], own: &[(&str, &str)]) -> (World, ImapClient) {
    let (world, mut session) = world_of(site).await;
    for (name, text) in own {
        put(&mut session, name, text).await;
    }
    world.start_proxy(PROXY);
    let client = ImapClient::log_in(&world, DEMO).await;
    (world, client)
}

/// Waits until the messages in the selected mailbox have these flags, and checks that they then stay unchanged.
async fn flags_become(client: &mut ImapClient, expected: &[&str]) {
    until("scripts have run", async || (client.flags("1:*").await == expected).then_some(())).await;
    tokio::time::sleep(LONG).await;
    client.ok("NOOP").await;
    assert_eq!(client.flags("1:*").await, expected);
}

/// Sets the script for a mailbox, or the default for mailboxes without their own.
pub(crate) async fn set_script(client: &mut ImapClient, mailbox: &str, script: &str) {
    let set_script = format!("SETMETADATA \"{mailbox}\" ({IMAPSIEVE_SCRIPT_ENTRY} \"{script}\")");
    client.ok(&set_script).await;
}

/// RFC 6785 §2.2, §4.3. Flags that a script sets on a new message trigger a FLAG event; flags set during that event do
/// not (§2.2.3).
#[tokio::test(start_paused = true)]
async fn scripts_see_the_event_cause() {
    let script = "require [\"imapsieve\", \"environment\", \"variables\", \"imap4flags\"];\n\
        if environment :matches \"imap.cause\" \"*\" { addflag \"${1}\"; }";
    let (world, mut client) = setup(&[], &[("causes", script)]).await;
    let work = async {
        client.ok("CREATE Work").await;
        set_script(&mut client, "Work", "causes").await;
        client.append("Work", &[""]).await;
        client.ok("SELECT Work").await;
        flags_become(&mut client, &["APPEND FLAG"]).await;
        client.append("INBOX", &["\\Seen"]).await;
        client.ok("SELECT INBOX").await;
        client.ok("COPY 1 Work").await;
        client.ok("SELECT Work").await;
        flags_become(&mut client, &["APPEND FLAG", "\\Seen FLAG COPY"]).await;
        client.ok("SELECT INBOX").await;
        assert_eq!(client.flags("1").await, ["\\Seen"], "no script runs there");
    };
    world.with_maintenance(work).await;
}

/// RFC 6785 §4.1, §4.5.
#[tokio::test(start_paused = true)]
async fn scripts_see_changed_flags_and_user() {
    let script = "require [\"imapsieve\", \"environment\", \"variables\", \"imap4flags\"];\n\
        if allof (environment :is \"imap.changedflags\" \"\\\\Flagged\", environment :matches \"imap.user\" \"*\") {\n\
        addflag \"${1}\"; }";
    let (world, mut client) = setup(&[], &[("who", script)]).await;
    world.add_account(EVE, PASSWORD).await.expect("an account");
    let work = async {
        client.ok("CREATE Work").await;
        client.append("Work", &["", ""]).await;
        set_script(&mut client, "Work", "who").await;
        client.ok(&format!("SETACL Work {EVE} lrsw")).await;
        let mut other = ImapClient::log_in(&world, EVE).await;
        other.ok(&format!("SELECT \"Other Users/{DEMO}/Work\"")).await;
        other.ok("STORE 1 +FLAGS (\\Flagged)").await;
        client.ok("SELECT Work").await;
        client.ok("STORE 2 +FLAGS (\\Answered)").await;
        flags_become(&mut client, &[&format!("\\Flagged {EVE}"), "\\Answered"]).await;
        client.ok("STORE 2 +FLAGS (\\Flagged)").await;
        let second = format!("\\Answered \\Flagged {DEMO}");
        flags_become(&mut client, &[&format!("\\Flagged {EVE}"), &second]).await;
    };
    world.with_maintenance(work).await;
}

/// RFC 6785 §2.2.4, §3.3: what is filed elsewhere gets `\Deleted`, and its copy does not.
#[tokio::test(start_paused = true)]
async fn fileinto_copies_and_marks_original_deleted() {
    let script = "require [\"imapsieve\", \"fileinto\"]; fileinto \"Sent\";";
    let (world, mut client) = setup(&[], &[("file", script)]).await;
    let work = async {
        set_script(&mut client, "INBOX", "file").await;
        client.append("INBOX", &["\\Seen"]).await;
        client.ok("SELECT INBOX").await;
        flags_become(&mut client, &["\\Deleted \\Seen"]).await;
        client.ok("SELECT Sent").await;
        assert_eq!(client.flags("1:*").await, ["\\Seen"]);
    };
    world.with_maintenance(work).await;
}

/// RFC 6785 §5, the first example.
#[tokio::test(start_paused = true)]
async fn new_messages_are_redirected() {
    let script = "require [\"copy\", \"environment\", \"imapsieve\"];\n\
        if anyof (environment :is \"imap.cause\" \"APPEND\", environment :is \"imap.cause\" \"COPY\") {\n\
        if environment :is \"imap.mailbox\" \"ActionItems\" { redirect :copy \"actionitems@example.com\"; } }";
    let smarthost = FakeSmarthost::default();
    let (world, mut session) = world_with(filter(&[]), Some(smarthost.clone())).await;
    put(&mut session, "items", script).await;
    world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&world, DEMO).await;
    let work = async {
        client.ok("CREATE ActionItems").await;
        set_script(&mut client, "", "items").await;
        for mailbox in ["ActionItems", "INBOX"] {
            client.append(mailbox, &[""]).await;
        }
        client.ok("SELECT INBOX").await;
        client.ok("COPY 1 ActionItems").await;
        until("both are sent", async || (smarthost.recipients().len() == 2).then_some(())).await;
        client.ok("SELECT ActionItems").await;
        flags_become(&mut client, &["", ""]).await;
    };
    world.with_maintenance(work).await;
    assert_eq!(smarthost.recipients(), ["actionitems@example.com"; 2]);
}

/// RFC 6785 §2.3.1.
#[tokio::test(start_paused = true)]
async fn mailbox_script_overrides_server_script() {
    let script = |flag: &str| format!("require [\"imapsieve\", \"imap4flags\"]; addflag \"{flag}\";");
    let (all, own) = (script("All"), script("Own"));
    let (world, mut client) = setup(&[], &[("all", &all), ("own", &own)]).await;
    let work = async {
        client.ok("CREATE Work").await;
        set_script(&mut client, "", "all").await;
        set_script(&mut client, "Work", "own").await;
        for (mailbox, flag) in [("Work", "Own"), ("INBOX", "All")] {
            client.append(mailbox, &[""]).await;
            client.ok(&format!("SELECT {mailbox}")).await;
            flags_become(&mut client, &[flag]).await;
        }
    };
    world.with_maintenance(work).await;
}

#[tokio::test(start_paused = true)]
async fn site_scripts_apply_to_every_account() {
    let script = |flag: &str| format!("require \"imap4flags\"; addflag \"{flag}\";");
    let (junk, lists) = (script("$Junk"), script("Listed"));
    let site = [("imap/Junk.sieve", junk.as_str()), ("imap/Lists/rust.sieve", lists.as_str())];
    let (world, mut client) = setup(&site, &[]).await;
    let work = async {
        client.ok("CREATE Spam (USE (\\Junk))").await;
        client.ok("CREATE Lists/rust").await;
        for (mailbox, flags) in [("Spam", "$Junk"), ("Lists/rust", "Listed"), ("Trash", "")] {
            client.append("INBOX", &[""]).await;
            client.ok("SELECT INBOX").await;
            client.ok(&format!("MOVE 1 {mailbox}")).await;
            client.ok(&format!("SELECT {mailbox}")).await;
            flags_become(&mut client, &[flags]).await;
        }
    };
    world.with_maintenance(work).await;
}

/// Whenever the leader crashes, the next one completes the event exactly once.
#[tokio::test(start_paused = true)]
async fn leader_crash_leaves_one_copy() {
    for delay in [0, 1, 2, 3, 4, 6, 8, 16, 1000] {
        let filter: Arc<dyn DeliveryFilter> = filter(&[]);
        let mut world = World::new(&WorldOptions { machines: 3, groups: 1, ..WorldOptions::single(delay) });
        world.filter_deliveries(&filter);
        world.boot_all().await.expect("the nodes boot");
        let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        put(&mut session, "file", "require \"fileinto\"; fileinto \"Sent\";").await;
        let annotate = MailboxCommand::Annotate(Annotate {
            mailbox: Some(inbox()),
            user: account,
            changes: vec![AnnotationChange {
                entry: EntryName::parse(IMAPSIEVE_SCRIPT_ENTRY).expect("an entry"),
                value: Some(Bytes::from_static(b"file")),
            }],
            special_use: None,
            search: None,
        });
        session.mailbox(annotate).await.expect("chosen");
        let (inbox, news) = (inbox(), mail("news", "text"));
        let appended = session.append(&inbox, &news, no_flags());
        appended.await.expect("appended");
        let at_work = world.with_maintenance(std::future::pending::<()>());
        let _ = tokio::time::timeout(Duration::from_millis(delay), at_work).await;
        let group = world.layout().slots().group_of(account.slot());
        let leader = until("a leader", async || leader_of(&world, group)).await;
        world.cut_power(&leader).await;
        let filed = async {
            until("a copy", async || (!uids_in(&session, "Sent").await.is_empty()).then_some(())).await;
            tokio::time::sleep(LONG).await;
            uids_in(&session, "Sent").await
        };
        assert_eq!(world.with_maintenance(filed).await, [1], "after {delay} ms");
        let left = everything(&session, "INBOX").await;
        let flags: Vec<FlagBits> = left.changed.iter().map(|state| state.flags).collect();
        assert_eq!(flags, [FlagBits::system(SystemFlag::Deleted)], "after {delay} ms");
    }
}
