//! Old mail in a bucket: clients get the same results, and a bucket that fails affects only reads of that mail.

mod commands;
mod deletion;
mod failures;
mod pop3_sessions;
mod reading;
mod room;
mod second_site;
mod transcripts;

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use mailstore::command::Subject;
use mailstore::offload::Pack;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::ports::{Administration, Mail, TransferRequest};
use mailstore::query::{ContentRange, FetchedMessage, MessageParts, ReadPermit};
use mailstore::transfer::TransferKind;
use mailstore::{AccountId, BlobId, ClusterId, GroupId, StoreError, Uid, UidSet};
use mailstore_engine::read;
use packs::{Location, ObjectBucket, ObjectName};
use replicas::{Content, Replication};
use simulation::{BucketState, MachineOptions, RunningNode, Session, SimBucket, World, WorldOptions};
use storage_node::{OffloadError, Offloader};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, inbox, leader_of, mail, mailbox_id, no_flags, uid, uids};

const OTHER: &str = "other@example.org";
const GROUP: GroupId = GroupId(1);
const GRACE: Duration = Duration::from_secs(2);
const MIB: u64 = 1024 * 1024;

fn nodes(world: &World) -> impl Iterator<Item = &RunningNode> {
    world.names().iter().filter_map(|name| world.running(name))
}

fn offloader(running: &RunningNode) -> &Offloader {
    running.node.offloader().expect("enabled")
}

/// Waits until every node knows that the cluster has claimed its bucket.
pub(crate) async fn claimed(world: &World) {
    let knows = |running: &RunningNode| {
        let topology = running.replicas.known_topology();
        topology.is_some_and(|topology| topology.bucket_claim.found.is_some())
    };
    until("the bucket is claimed", async || nodes(world).all(knows).then_some(())).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
}

/// Offloads everything and, if there was any, frees it on all nodes and empties their caches. Returns the number of new bodies.
pub(crate) async fn offload_all(world: &World) -> u64 {
    let mut packed = 0;
    for running in nodes(world) {
        packed += offloader(running).run(OffloadTask::Run).await.expect("offloaded").offloaded;
    }
    if packed > 0 {
        tokio::time::sleep(GRACE * 2).await;
        for running in nodes(world) {
            assert_eq!(running.node.reconcile_content().await.missing, 0);
        }
    }
    empty_caches(world);
    packed
}

/// Returns a message of about this size that does not compress.
pub(crate) fn noise(number: u64, bytes: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    simulation::Random::new(number).fill(&mut noise);
    let text: String = noise.iter().map(|byte| char::from(b'0' + byte % 64)).collect();
    mail(&format!("old{number}"), &text)
}

pub(crate) fn empty_caches(world: &World) {
    for running in nodes(world).chain(nodes(world)) {
        running.content.age_cache().expect("aged");
    }
}

pub(crate) fn enable(options: &mut MachineOptions, bucket: &SimBucket) {
    options.node.offload = Some(bucket.options(64 * MIB));
    options.node.blob_grace = GRACE;
}

/// Nodes with a bucket and two accounts, of which the first has these messages in INBOX.
struct Site {
    world: World,
    bucket: SimBucket,
    session: Session,
    account: AccountId,
    messages: Vec<Vec<u8>>,
}

impl Site {
    async fn new(machines: usize) -> Self {
        let sizes = [1, 20, 9_000, 3, 30_000].into_iter().enumerate();
        let messages =
            sizes.map(|(number, lines)| mail(&format!("old{number}"), &"Unmistakable\r\n".repeat(lines)));
        Self::with((machines, 1), messages.collect(), |_| {}).await
    }

    async fn with(
        (machines, groups): (usize, u32),
        messages: Vec<Vec<u8>>,
        adjust: impl Fn(&mut MachineOptions),
    ) -> Self {
        let options = WorldOptions { machines, groups, has_topology: true, ..WorldOptions::single(1) };
        Self::in_world(World::new(&options), messages, adjust).await
    }

    async fn in_world(
        mut world: World,
        messages: Vec<Vec<u8>>,
        adjust: impl Fn(&mut MachineOptions),
    ) -> Self {
        let bucket = SimBucket::new(1);
        for name in world.names().to_vec() {
            enable(&mut world.machine_mut(&name).options, &bucket.seen_by(&name));
            adjust(&mut world.machine_mut(&name).options);
        }
        world.boot_all().await.expect("the nodes boot");
        let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
        world.add_account(OTHER, PASSWORD).await.expect("an account");
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        for message in &messages {
            session.append(&inbox(), message, no_flags()).await.expect("appended");
        }
        claimed(&world).await;
        Self { world, bucket, session, account, messages }
    }

    async fn offloaded(self) -> Self {
        assert_eq!(offload_all(&self.world).await, self.messages.len() as u64);
        for message in self.list().await {
            assert_eq!(self.copies(message.record.blob), 0);
        }
        self
    }

    fn copies(&self, blob: BlobId) -> usize {
        let group = self.world.layout().slots().group_of(self.account.slot());
        nodes(&self.world).filter(|running| running.content.has(group, blob)).count()
    }

    /// Runs offloading on the leader.
    async fn run(&self) -> Result<OffloadProgress, OffloadError> {
        offloader(self.leader()).run(OffloadTask::Run).await
    }

    fn leader(&self) -> &RunningNode {
        self.world.running(&leader_of(&self.world, GROUP).expect("a leader")).expect("running")
    }

    fn objects(&self) -> Vec<ObjectName> {
        let names = self.bucket.objects().into_keys();
        names.filter(|name| matches!(name, ObjectName::Pack(..))).collect()
    }

    fn packs(&self) -> Vec<Pack> {
        let (replicas, mut packs) = (&self.leader().replicas, Vec::new());
        let queried = replicas.query_rows_blocking(GROUP, &Subject::Account(self.account), &mut |rows| {
            packs = read::packs(rows).expect("intact rows");
        });
        queried.map(|()| packs).expect("queried")
    }

    async fn list(&self) -> Vec<FetchedMessage> {
        let (mailbox, all) = (mailbox_id(&self.session, "INBOX").await, UidSet::range(Uid::MIN, Uid::MAX));
        let parts = MessageParts { summary: true, ..MessageParts::default() };
        self.session.messages(mailbox, all, parts).await.expect("listed")
    }

    /// Reads a range as a proxy does: by permit from any replica, if there are several.
    async fn range(&self, number: u32, offset: u32, length: u32) -> Result<Vec<u8>, StoreError> {
        let Session { router, caller, .. } = &self.session;
        let mailbox = mailbox_id(&self.session, "INBOX").await;
        let parts = MessageParts { permit: true, ..MessageParts::default() };
        let found = self.session.messages(mailbox, uids(&[number]), parts).await?;
        let ranges = vec![ContentRange { uid: uid(number), offset, length }];
        let chunks = match ReadPermit::of(&found) {
            Some(permit) => router.content_by_permit(caller, mailbox, permit, ranges),
            None => router.content(caller, mailbox, ranges),
        };
        let chunks: Vec<_> = chunks.await?.try_collect().await?;
        Ok(chunks.iter().flat_map(|chunk| chunk.bytes.to_vec()).collect())
    }

    async fn assert_inbox_of(&self, user: &str) {
        let session = until("a login", async || self.world.session(user, PASSWORD).await.ok()).await;
        let mailbox = mailbox_id(&session, "INBOX").await;
        for (message, number) in self.messages.iter().zip(1..) {
            let read = session.content(mailbox, uid(number)).await;
            assert!(read == Ok(Some(message.clone())), "message {number}: {:?}", read.err());
        }
    }

    async fn imap(&self) -> Imap {
        let mut client = Imap::connect(&self.world, DEMO).await;
        client.run("SELECT INBOX").await;
        client
    }
}

pub(crate) struct Imap(BufReader<DuplexStream>);

impl Imap {
    pub(crate) async fn connect(world: &World, user: &str) -> Self {
        if !world.proxies.is_running("proxy") {
            world.start_proxy("proxy");
        }
        let mut client = Self(BufReader::new(world.proxies.connect("proxy").expect("connected").0));
        client.run(&format!("LOGIN {user} \"{PASSWORD}\"")).await;
        client
    }

    /// Returns all responses to a command.
    pub(crate) async fn run(&mut self, command: &str) -> String {
        self.0.write_all(format!("tag {command}\r\n").as_bytes()).await.expect("sent");
        let mut responses = String::new();
        loop {
            let start = responses.len();
            assert!(self.0.read_line(&mut responses).await.expect("read") > 0, "{responses}");
            if ["tag ", "* BYE"].iter().any(|end| responses[start..].starts_with(end)) {
                return responses;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn listing_makes_no_request_and_a_message_takes_one() {
    let site = Site::new(3).await;
    let listed = site.list().await;
    let mut site = site.offloaded().await;
    for name in site.world.names().to_vec() {
        site.world.cut_power(&name).await;
        site.world.boot(&name).await.expect("started");
    }
    site.session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    let before = site.bucket.reads();
    assert_eq!((site.list().await, site.bucket.reads()), (listed, before));
    for (offset, length) in [(70_000, 100), (0, u32::MAX), (65_530, 10)] {
        let expected = site.messages[2].iter().skip(offset as usize).take(length as usize);
        assert!(site.range(3, offset, length).await == Ok(expected.copied().collect()));
    }
    assert_eq!(site.bucket.reads(), before + 1);
    let object = site.bucket.object(site.bucket.writes()[0]).expect("an object");
    assert!(object.len() < 5_000 && !object.windows(12).any(|part| part == b"Unmistakable"));
}

#[tokio::test(start_paused = true)]
async fn only_old_mail_is_offloaded_and_only_enough_of_it() {
    let adjustments: [fn(&mut MachineOptions); 2] = [
        |options| options.node.offload.as_mut().expect("enabled").after = Duration::from_secs(60),
        |options| options.node.offload.as_mut().expect("enabled").pack_bytes_min = 1000,
    ];
    for (adjust, later) in adjustments.into_iter().zip([1, 0]) {
        let site = Site::with((1, 1), vec![mail("one", "text")], adjust).await;
        assert_eq!(offload_all(&site.world).await, 0);
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(offload_all(&site.world).await, later);
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_search_reads_ahead_and_works_with_any_cache() {
    let messages: Vec<_> = (1..=512).map(|number| mail("old", &format!("text {number} end"))).collect();
    for (cache_bytes, requests) in [(64 * MIB, 1..50), (8 * 1024, 100..513)] {
        let adjust = |options: &mut MachineOptions| {
            options.node.offload.as_mut().expect("enabled").tier.cache_bytes = cache_bytes;
        };
        let site = Site::with((1, 1), messages.clone(), adjust).await.offloaded().await;
        let (mut client, before) = (site.imap().await, site.bucket.reads());
        let found = client.run("SEARCH BODY \"00 end\"").await;
        assert!(found.starts_with("* SEARCH 100 200 300 400 500\r\ntag OK"), "{found}");
        assert!(requests.contains(&(site.bucket.reads() - before)), "{}", site.bucket.reads());
        let content = &site.world.first_running().content;
        let cached = messages.iter().filter(|message| content.is_cached(BlobId::of(message)));
        assert!(cached.map(|message| message.len() as u64).sum::<u64>() <= cache_bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_puts_offloaded_bodies_on_a_majority_again() {
    for (groups, lifetime) in [(1, None), (1, Some(Duration::from_hours(1))), (16, None)] {
        let messages = vec![mail("small", "text"), mail("large", &"line\r\n".repeat(50_000))];
        let adjust = |options: &mut MachineOptions| options.node.body_key_lifetime = lifetime;
        let mut site = Site::with((3, groups), messages, adjust).await;
        // Only the leader has not swept yet.
        let leader = leader_of(&site.world, site.world.layout().slots().group_of(site.account.slot()))
            .expect("a leader");
        let leading = site.world.running(&leader).expect("running");
        assert_eq!(offloader(leading).run(OffloadTask::Run).await.expect("offloaded").offloaded, 2);
        tokio::time::sleep(GRACE * 2).await;
        for name in
            site.world.names().iter().filter(|name| **name != leader || groups > 1 || lifetime.is_some())
        {
            assert!(site.world.running(name).expect("running").node.reconcile_content().await.removed >= 2);
        }
        let order = TransferRequest {
            kind: TransferKind::Copy,
            mailbox: inbox(),
            first: Uid::MIN,
            last: Uid::MAX,
            to: by_address(OTHER),
            target: inbox(),
        };
        let (router, account) = (site.world.router(), by_address(DEMO));
        let number = router.transfer_begin(&account, order).await.expect("started").number;
        let has_arrived =
            async || (router.transfer_arrived(&account, number).await == Ok(true)).then_some(());
        until("the messages arrive", has_arrived).await;
        site.world.cut_power(&leader).await;
        site.assert_inbox_of(DEMO).await;
        site.bucket.set_state(BucketState::Down);
        empty_caches(&site.world);
        site.assert_inbox_of(OTHER).await;
    }
}

/// Directory requests run on real threads, during which the paused clock stands still.
#[tokio::test(start_paused = true)]
async fn a_directory_serves_as_the_bucket() {
    let directory = tempfile::tempdir().expect("a directory");
    let (location, cluster) = (Location::Directory(directory.path().to_owned()), ClusterId([1; 16]));
    let bucket = Arc::new(ObjectBucket::new(location, move || Some(cluster)));
    let adjust = |options: &mut MachineOptions| {
        options.node.offload.as_mut().expect("enabled").tier.bucket = Arc::clone(&bucket) as _;
    };
    let site =
        Site::with((1, 1), vec![mail("one", "text"), mail("two", "more")], adjust).await.offloaded().await;
    site.assert_inbox_of(DEMO).await;
    let name = format!("clusters/{cluster}/mail/{}/{}", site.account, site.packs()[0].id);
    std::fs::remove_file(directory.path().join(name)).expect("the object has this name");
    empty_caches(&site.world);
    assert_eq!(site.range(1, 0, 10).await, Err(mailstore::Rejection::ContentLost.into()));
}
