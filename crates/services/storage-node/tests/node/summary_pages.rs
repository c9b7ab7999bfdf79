//! Pages of summaries: what a cold folder costs, and that they never change an answer or keep a header.

mod fields;
mod model;
mod upkeep;

use std::time::Duration;

use mailstore::ports::Administration;
use mailstore::query::MessageParts;
use mailstore::undelete::DeletedQuery;
use mailstore::{BlobId, GroupId, MailboxId, Uid, UidSet};
use replicas::{Content, PageId, Purpose, ReadKind, SummaryForm, SummaryReader};
use serde_json::json;
use simulation::{Session, World, WorldOptions};
use topology::Command;

use crate::jmap::User;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, inbox, mail, mailbox_id, no_flags, uid};

const NODE: &str = "node-1";
const DAY: Duration = Duration::from_hours(24);
const PAGES: u64 = 2;
const MESSAGES: u64 = 320;

/// Returns a node whose account has these messages in INBOX.
async fn world_with(seed: u64, messages: impl IntoIterator<Item = Vec<u8>>) -> World {
    let mut world = World::new(&WorldOptions {
        groups: 1,
        // The proxy then calls the node over the network, and so outlives it.
        has_topology: true,
        ..WorldOptions::single(seed)
    });
    world.machine_mut(NODE).options.node.undelete.retention = Some(DAY);
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    world.start_proxy(PROXY);
    append(&world, messages).await;
    world
}

async fn append(world: &World, messages: impl IntoIterator<Item = Vec<u8>>) {
    let mut session = session(world).await;
    for message in messages {
        session.append(&inbox(), &message, no_flags()).await.expect("appended");
    }
}

fn numbered(count: u64) -> impl Iterator<Item = Vec<u8>> {
    (0..count).map(|number| mail(&format!("number-{number}"), "text"))
}

async fn session(world: &World) -> Session {
    until("a login", async || world.session(DEMO, PASSWORD).await.ok()).await
}

/// Empties all caches, and returns a client in INBOX.
async fn restart(world: &mut World) -> ImapClient {
    stop(world).await;
    world.boot(NODE).await.expect("booted");
    in_inbox(world).await
}

/// Stops the node after a sync of its blob store, which any upload causes.
async fn stop(world: &mut World) {
    let unique = format!("step {}", world.first().disk.step_count());
    session(world).await.upload(&mail("sync", &unique)).await.expect("stored");
    world.cut_power(NODE).await;
}

async fn in_inbox(world: &World) -> ImapClient {
    session(world).await;
    let mut client = ImapClient::log_in(world, DEMO).await;
    client.ok("SELECT INBOX").await;
    client
}

fn reads(world: &World, kind: ReadKind) -> u64 {
    world.first_running().content.read_counts().reads(kind)
}

/// The first page of INBOX, for looking into it.
struct FirstPage {
    reader: SummaryReader,
    id: PageId,
    blobs: Vec<BlobId>,
}

impl FirstPage {
    async fn of(world: &World) -> Self {
        let session = session(world).await;
        let (account, mailbox) = (session.caller.owner, mailbox_id(&session, "INBOX").await);
        let group = world.layout().slots().group_of(account.slot());
        Self {
            reader: world.first_running().content.summaries(group, Purpose::Any).in_form(SummaryForm::Slim),
            id: PageId::of(account, mailbox, Uid::MIN, 0),
            blobs: blobs_of(&session, mailbox, UidSet::range(Uid::MIN, uid(64))).await,
        }
    }

    fn entries(&self) -> usize {
        self.reader.read_page(self.id, &self.blobs).summaries.iter().flatten().count()
    }
}

async fn blobs_of(session: &Session, mailbox: MailboxId, uids: UidSet) -> Vec<BlobId> {
    let messages = session.messages(mailbox, uids, MessageParts::default()).await;
    messages.expect("records").iter().map(|message| message.record.blob).collect()
}

#[tokio::test(start_paused = true)]
async fn second_visit_of_a_cold_folder_reads_only_its_pages() {
    for command in [
        "FETCH 1:* (ENVELOPE)",
        "FETCH 1:* (BODY.PEEK[HEADER.FIELDS (SUBJECT)])",
        "SORT (REVERSE DATE) UTF-8 ALL",
        "THREAD REFERENCES UTF-8 ALL",
        "SEARCH SUBJECT number-7",
    ] {
        let mut world = world_with(1, numbered(MESSAGES)).await;
        let first = restart(&mut world).await.ok(command).await;
        assert_eq!(reads(&world, ReadKind::Summary), MESSAGES, "{command}");

        let mut client = restart(&mut world).await;
        let before = world.first().disk.read_count();
        assert_eq!(client.ok(command).await, first, "{command}");
        let disk_reads = world.first().disk.read_count() - before;
        assert_eq!(reads(&world, ReadKind::Summary), 0, "{command}");
        assert_eq!(reads(&world, ReadKind::Page), PAGES, "{command}");
        assert!(disk_reads <= 15, "{command}: {disk_reads} reads");
    }
}

#[tokio::test(start_paused = true)]
async fn sort_by_arrival_reads_no_summary() {
    let mut world = world_with(1, numbered(64)).await;
    restart(&mut world).await.ok("SORT (REVERSE ARRIVAL SIZE) UTF-8 ALL").await;
    assert_eq!([ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind)), [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn jmap_uses_the_pages_of_imap() {
    let mut world = world_with(1, numbered(MESSAGES)).await;
    restart(&mut world).await.ok("SORT (DATE) UTF-8 ALL").await;
    restart(&mut world).await;
    let mut user = User::start(&world);
    let query =
        json!({ "sort": [{ "property": "subject" }], "filter": { "from": "ada" }, "calculateTotal": true });
    assert_eq!(user.ok("Email/query", query).await["total"], MESSAGES);
    assert_eq!(reads(&world, ReadKind::Summary), 0);
    // These come in the order of their IDs, so a batch may want too few of a page.
    let all = user.ok("Email/get", json!({ "properties": ["subject"] })).await;
    assert_eq!(all["list"].as_array().map(|list| list.len() as u64), Some(MESSAGES));
    assert!(reads(&world, ReadKind::Summary) < MESSAGES / 4);
}

#[tokio::test(start_paused = true)]
async fn deleted_mail_is_listed_from_pages() {
    let mut world = world_with(1, numbered(MESSAGES)).await;
    let mut client = in_inbox(&world).await;
    client.ok("STORE 1:* +FLAGS.SILENT (\\Deleted)").await;
    client.ok("EXPUNGE").await;
    let mut listings = Vec::new();
    for single_reads in [MESSAGES, 0] {
        restart(&mut world).await;
        let listed = world.router().deleted_list(&by_address(DEMO), &DeletedQuery::default()).await;
        listings.push(listed.expect("a listing"));
        assert_eq!(reads(&world, ReadKind::Summary), single_reads);
    }
    assert_eq!(listings[0], listings[1]);
}

#[tokio::test(start_paused = true)]
async fn reader_rewrites_a_page_when_that_doubles_or_closes_it() {
    let mut world = world_with(1, numbered(20)).await;
    let mut arrivals = numbered(256).skip(20);
    for (added, single_reads) in [(0, 20), (19, 19), (1, 20), (0, 0), (200, 200), (15, 15), (1, 16), (0, 0)] {
        append(&world, arrivals.by_ref().take(added)).await;
        restart(&mut world).await.ok("SORT (DATE) UTF-8 ALL").await;
        assert_eq!(reads(&world, ReadKind::Summary), single_reads, "after {added} more");
    }
}

#[tokio::test(start_paused = true)]
async fn thinned_folder_has_wider_pages() {
    for (gap, pages) in [(12, 2), (100, 1)] {
        let mut world = world_with(1, numbered(1_200)).await;
        let mut client = in_inbox(&world).await;
        let kept = Vec::from_iter((1..=1_200).step_by(gap).map(|uid| uid.to_string())).join(",");
        client.ok("STORE 1:* +FLAGS.SILENT (\\Deleted)").await;
        client.ok(&format!("STORE {kept} -FLAGS.SILENT (\\Deleted)")).await;
        client.ok("EXPUNGE").await;
        let first = restart(&mut world).await.ok("FETCH 1:* (ENVELOPE)").await;
        assert_eq!(restart(&mut world).await.ok("FETCH 1:* (ENVELOPE)").await, first);
        let [singles, read_pages] = [ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind));
        assert!(singles < 8 && read_pages == pages, "every {gap}th: {singles} and {read_pages}");
    }
}

#[tokio::test(start_paused = true)]
async fn summaries_that_are_too_large_for_a_page_do_not_have_it_written_again() {
    let parts = "--b\r\n\r\n\r\n".repeat(600);
    let large = |number| {
        format!("Subject: {number}\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n{parts}--b--\r\n")
    };
    let messages = (0..10).map(|number| large(number).into_bytes()).chain(numbered(10));
    let mut world = world_with(1, messages).await;
    let first = restart(&mut world).await.ok("SORT (SUBJECT) UTF-8 ALL").await;
    assert_eq!(restart(&mut world).await.ok("SORT (SUBJECT) UTF-8 ALL").await, first);
    // A writer would read the page too.
    assert_eq!([ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind)), [10, 1]);
}

#[tokio::test(start_paused = true)]
async fn no_page_outlives_the_bodies_of_a_purged_account() {
    let world = world_with(1, numbered(64)).await;
    in_inbox(&world).await.ok("SORT (DATE) UTF-8 ALL").await;
    let (page, node) = (FirstPage::of(&world).await, &world.first_running().node);
    let late =
        Vec::from_iter(page.blobs.iter().map(|blob| (*blob, page.reader.read(*blob).expect("stored"))));
    assert_eq!((node.reconcile_content().await.removed, page.entries()), (0, 64));

    let router = world.router();
    router.account_remove(&by_address(DEMO), Some(DAY)).await.expect("removed");
    world.skip(2 * DAY);
    assert_eq!(node.purge_due_accounts(&router, &router.groups()).await, Ok(1));
    assert_eq!((node.reconcile_content().await.removed, page.entries()), (64, 0));
    // A reader that began before the purge.
    page.reader.offer_page(page.id, late, true);
    assert_eq!(page.entries(), 0);
}

/// Returns three nodes, of which the last is down, and messages of several sizes in an account with or without keys.
async fn cluster_with_a_node_behind(has_keys: bool) -> (World, Session, Vec<BlobId>) {
    let mut world = World::new(&WorldOptions {
        machines: 3,
        groups: 2,
        has_topology: true,
        has_slot_blocks: true,
        ..WorldOptions::single(7)
    });
    for name in world.names().to_vec() {
        world.machine_mut(&name).options.node.body_key_lifetime = has_keys.then_some(DAY);
    }
    world.boot_all().await.expect("the nodes boot");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    until("a topology", async || world.topology()).await;
    world.stop("node-3").await.expect("stopped");
    let mut session = session(&world).await;
    // A follower can summarise a body only after it has applied the key, which the first message creates.
    session.append(&inbox(), &mail("first", "text"), no_flags()).await.expect("appended");
    tokio::time::sleep(Duration::from_secs(5)).await;
    for lines in [1, 10, 15_000, 60_000] {
        let message = mail(&format!("lines-{lines}"), &"text\r\n".repeat(lines));
        session.append(&inbox(), &message, no_flags()).await.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    let blobs = blobs_of(&session, mailbox, UidSet::range(uid(2), Uid::MAX)).await;
    (world, session, blobs)
}

/// Waits until every node has the bodies, and checks that none reads one for its summary.
async fn assert_summarised(world: &World, group: GroupId, blobs: &[BlobId]) {
    for name in world.names() {
        let content = &world.running(name).expect("running").content;
        until("the bodies", async || blobs.iter().all(|blob| content.has(group, *blob)).then_some(())).await;
        let before = content.read_counts().reads(ReadKind::Body);
        for blob in blobs {
            assert_eq!(content.summary(group, *blob).err(), None, "{name} in {group:?}");
        }
        assert_eq!(content.read_counts().reads(ReadKind::Body), before, "{name} in {group:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn summaries_survive_refills_and_moves() {
    for has_keys in [false, true] {
        let (mut world, session, blobs) = cluster_with_a_node_behind(has_keys).await;
        let slot = session.caller.owner.slot();
        let from = world.topology().expect("a topology").slots.group_of(slot);
        world.boot("node-3").await.expect("booted");
        assert_summarised(&world, from, &blobs).await;

        let to = GroupId(3 - from.0);
        let begin = Command::BeginSlotMove { slots: [slot].into_iter().collect(), to };
        until("the move begins", async || world.administrator().submit(&begin).await.ok()?.ok()).await;
        until("the move ends", async || {
            let topology = world.topology()?;
            (topology.moves.is_empty() && topology.slots.group_of(slot) == to).then_some(())
        })
        .await;
        assert_summarised(&world, to, &blobs).await;
    }
}
