//! Pipelined STOREs share a log entry, and cause the events that they would cause one at a time.
//!
//! Maintenance does not run during the STOREs, so their events stay queued and all new entries are theirs.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use consensus::CallCost;
use mailstore::AccountId;
use mailstore::command::{Command, Entry, Subject};
use mailstore::imapsieve_event::{ImapSieveCommand, ImapSieveEvent, ImapSieveEventNumber};
use mailstore::time::Timestamp;
use mailstore::webhook::{EventKind, EventNumber, WebhookEvent};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;
use replicas::Replication;
use simulation::{World, WorldOptions};
use storage_node::WebhookOptions;
use tokio::sync::oneshot;
use webhook::{Notice, Receiver, WebhookError};

use crate::filtering::{put, world_of};
use crate::imapsieve::set_script;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::support::{DEMO, PASSWORD};
use crate::webhooks::entries;

/// Each depends on those before it, and the third changes nothing. The last restores the first state, so that they can be repeated.
const STORES: [&str; 5] = [
    "STORE 1:2 +FLAGS (\\Seen)",
    "STORE 2:3 +FLAGS (\\Seen \\Flagged)",
    "STORE 2 +FLAGS (\\Flagged)",
    "STORE 1 FLAGS (\\Deleted known)",
    "STORE 1:3 FLAGS ()",
];

/// Creates and selects a mailbox for [`STORES`]. Its last message has their keyword, because a new one would end the batch.
async fn select_new(client: &mut ImapClient, mailbox: &str) {
    client.ok(&format!("CREATE {mailbox}")).await;
    let (_, appended) = client.append(mailbox, &["", "", "", "known"]).await;
    assert!(appended.starts_with("OK "), "{appended}");
    client.ok(&format!("SELECT {mailbox}")).await;
}

async fn store_one_at_a_time(world: &World, client: &mut ImapClient) {
    let before = entries(world).await;
    for store in STORES {
        client.ok(store).await;
    }
    assert!(entries(world).await - before > 1, "single STOREs share no entry");
}

async fn store_in_one_batch(world: &World, client: &mut ImapClient) {
    let before = entries(world).await;
    let lines = STORES.map(|store| format!("p {store}\r\n"));
    client.send(&lines.concat()).await;
    for _ in STORES {
        client.wait_for_line("p OK ", "").await;
    }
    assert_eq!(entries(world).await - before, 1, "pipelined STOREs share one entry");
}

/// Keeps the events of changed flags, without their numbers and times.
#[derive(Default)]
struct FlagEvents(Mutex<Vec<WebhookEvent>>);

#[async_trait]
impl Receiver for FlagEvents {
    async fn send(&self, notice: &Notice, _: Timestamp) -> Result<(), WebhookError> {
        if let Notice::Event(_, event, _) = notice
            && !event.uids.is_empty()
            && event.kind != EventKind::MessageAppend
        {
            let event = WebhookEvent::clone(event);
            self.0.lock().push(WebhookEvent { number: EventNumber(0), time: Timestamp(0), ..event });
        }
        Ok(())
    }
}

/// Drains an account's queue of IMAPSIEVE events, and returns them without their numbers.
async fn take_imapsieve_events(world: &World, account: AccountId) -> Vec<ImapSieveEvent> {
    let group = world.layout().slots().group_of(account.slot());
    let replicas = &world.first_running().replicas;
    let subject = Subject::Account(account);
    let mut taken = Vec::new();
    loop {
        replicas.read_barrier(group).await.expect("it leads");
        let (answer, answered) = oneshot::channel();
        let query = Box::new(move |rows: &dyn ReadRows| {
            answer.send(read::next_imapsieve_event(rows)).expect("the receiver is waiting");
        });
        replicas.query_rows(group, &subject, CallCost::Short, query).await.expect("asked");
        let Some(next) = answered.await.expect("a response").expect("valid rows") else {
            return taken;
        };
        let settle = ImapSieveCommand::Settle { number: next.number, uids: next.uids.clone() };
        let entry = Entry {
            subject: subject.clone(),
            request: None,
            time: Timestamp(0),
            command: Command::ImapSieveEvent(settle),
            inline_blobs: Vec::new(),
            policy: None,
        };
        replicas.propose(group, entry).await.expect("settled");
        taken.push(ImapSieveEvent { number: ImapSieveEventNumber(0), ..next });
    }
}

#[tokio::test(start_paused = true)]
async fn batch_causes_the_webhook_events_of_single_stores() {
    let mut world = World::new(&WorldOptions::single(1));
    let receiver = Arc::new(FlagEvents::default());
    world.notify(WebhookOptions { receiver: Arc::clone(&receiver) as _, includes_headers: false });
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&world, DEMO).await;
    select_new(&mut client, "Work").await;
    store_one_at_a_time(&world, &mut client).await;
    store_in_one_batch(&world, &mut client).await;
    world.with_maintenance(tokio::time::sleep(Duration::from_secs(60))).await;

    let expected = [
        "MessageRead 1:2",
        "MessageRead 3",
        "FlagsSet 2:3",
        "MessageTrash 1",
        "FlagsSet 1",
        "FlagsClear 1",
        "FlagsClear 1:3",
    ];
    let events = receiver.0.lock().clone();
    let outlines: Vec<_> = events.iter().map(|event| format!("{:?} {}", event.kind, event.uids)).collect();
    assert_eq!(outlines, expected.repeat(2));
    let (single, batched) = events.split_at(expected.len());
    assert_eq!(batched, single);
}

/// RFC 6785 §2.2.3. A script of the site comes with the entry, and a script of the user is found in the account's rows.
#[tokio::test(start_paused = true)]
async fn batch_causes_the_imapsieve_events_of_single_stores() {
    let (world, mut session) = world_of(&[("imap/Lists/rust.sieve", "keep;")]).await;
    let account = session.caller.owner;
    put(&mut session, "own", "keep;").await;
    world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&world, DEMO).await;
    for (mailbox, own_script) in [("Lists/rust", None), ("Work", Some("own"))] {
        select_new(&mut client, mailbox).await;
        if let Some(script) = own_script {
            set_script(&mut client, mailbox, script).await;
        }
        // The site's script has an event for the APPEND.
        take_imapsieve_events(&world, account).await;

        store_one_at_a_time(&world, &mut client).await;
        let single = take_imapsieve_events(&world, account).await;
        // A STORE has one event for each set of changed flags.
        let uids: Vec<_> = single.iter().map(|event| event.uids.to_string()).collect();
        assert_eq!(uids, ["1:2", "2", "3", "1", "2:3", "1"], "{mailbox}");

        store_in_one_batch(&world, &mut client).await;
        assert_eq!(take_imapsieve_events(&world, account).await, single, "{mailbox}");
    }
}
