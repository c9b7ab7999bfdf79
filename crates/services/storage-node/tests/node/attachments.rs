//! Search inside attachments, with a fake extractor: when documents are read, who waits for them, and when their text is erased.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use jobs::JobName;
use mailstore::GroupId;
use mailstore::ports::Administration;
use replicas::{Content, Replication};
use simulation::{MachineOptions, SimBucket, World, WorldOptions};
use storage_node::{AttachmentOptions, Extraction, ExtractorError, Omission, TextExtractor};
use testkit::documents;
use tokio::time::sleep;

use crate::offload::{claimed, enable, offload_all};
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, inbox, no_flags};

const NODE: &str = "node-1";
const OTHER: &str = "other@example.org";
const DAY: Duration = Duration::from_hours(24);
const SLOW: Duration = Duration::from_secs(5);

/// Takes a document for its own text. One that says "endless" is unreadable, after some time.
#[derive(Debug, Default)]
struct FakeExtractor {
    documents: AtomicUsize,
    is_broken: AtomicBool,
}

#[async_trait]
impl TextExtractor for FakeExtractor {
    async fn extract(&self, document: Bytes, bytes_max: usize) -> Result<Extraction, ExtractorError> {
        if self.is_broken.load(Ordering::Relaxed) {
            return Err(ExtractorError::Start(std::io::ErrorKind::NotFound.into()));
        }
        self.documents.fetch_add(usize::from(!document.is_empty()), Ordering::Relaxed);
        let text = String::from_utf8_lossy(&document[..document.len().min(bytes_max)]).into_owned();
        if text.contains("endless") {
            sleep(SLOW).await;
            return Ok(Extraction { text: String::new(), omission: Some(Omission::Time), cpu_time: SLOW });
        }
        Ok(Extraction { text, ..Extraction::default() })
    }
}

struct Site {
    world: World,
    extractor: Arc<FakeExtractor>,
}

impl Site {
    async fn new(adjust: impl FnOnce(&mut MachineOptions)) -> Self {
        let mut world =
            World::new(&WorldOptions { groups: 1, has_topology: true, ..WorldOptions::single(1) });
        let extractor = Arc::new(FakeExtractor::default());
        let options = &mut world.machine_mut(NODE).options;
        options.node.attachments = Some(AttachmentOptions {
            extractor: Arc::clone(&extractor) as Arc<dyn TextExtractor>,
            concurrency: 2,
        });
        adjust(options);
        world.boot_all().await.expect("the node boots");
        for user in [DEMO, OTHER] {
            world.add_account(user, PASSWORD).await.expect("an account");
        }
        world.start_proxy(PROXY);
        Self { world, extractor }
    }

    /// Stores a message with one document for each text.
    async fn append(&self, user: &str, texts: &[&str]) {
        let documents: Vec<_> = texts.iter().map(|text| format!("%PDF- {text}").into_bytes()).collect();
        self.append_files(user, "application/octet-stream", &documents).await;
    }

    async fn append_files(&self, user: &str, media_type: &str, files: &[Vec<u8>]) {
        let message = documents::message("Documents", media_type, files);
        let mut session = self.world.session(user, PASSWORD).await.expect("a login");
        session.append(&inbox(), &message, no_flags()).await.expect("appended");
    }

    async fn client(&self, user: &str) -> ImapClient {
        until("a login", async || self.world.session(user, PASSWORD).await.ok()).await;
        let mut client = ImapClient::log_in(&self.world, user).await;
        client.ok("SELECT INBOX").await;
        client
    }

    async fn search(&self, user: &str, key: &str) -> String {
        let lines = self.client(user).await.ok(&format!("SEARCH {key}")).await;
        let found = lines.iter().find_map(|line| line.strip_prefix("* SEARCH"));
        found.expect("a result").trim().to_owned()
    }

    /// Returns how many documents the extractor has been given.
    fn extractions(&self) -> usize {
        self.extractor.documents.load(Ordering::Relaxed)
    }

    /// Sweeps the node, and returns how many extracts remain.
    async fn extracts_after_sweep(&self) -> usize {
        let running = self.world.first_running();
        running.node.reconcile_content().await;
        running.content.extracts(GroupId(1)).list(None, usize::MAX).expect("listed").len()
    }
}

#[tokio::test(start_paused = true)]
async fn documents_are_read_once_and_only_for_a_search_that_needs_them() {
    let site = Site::new(|_| {}).await;
    site.append(DEMO, &["apple", "endless", "cherry"]).await;
    site.append(DEMO, &["banana"]).await;
    assert_eq!(site.search(DEMO, "SUBJECT documents BODY attachment").await, "1 2");
    assert_eq!(site.extractions(), 0);
    for (key, expected) in [
        ("BODY cherry", "1"),
        ("TEXT banana", "2"),
        ("NOT BODY apple", "2"),
        ("FUZZY BODY bananna", "2"),
        ("BODY endless", ""),
    ] {
        assert_eq!(site.search(DEMO, key).await, expected, "{key}");
        assert_eq!(site.extractions(), 4, "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_message_is_limited_in_documents_and_time() {
    let site = Site::new(|options| options.node.search_budget = DAY).await;
    site.append(DEMO, &[["early"; 10].as_slice(), &["late"]].concat()).await;
    site.append(DEMO, &["early", "endless 1", "endless 2", "late"]).await;
    assert_eq!(site.search(DEMO, "BODY early").await, "1 2");
    assert_eq!(site.search(DEMO, "BODY late").await, "");
}

#[tokio::test(start_paused = true)]
async fn document_gets_one_mebibyte_of_text_and_message_four() {
    let site = Site::new(|options| {
        options.node.search_budget = DAY;
        options.node.message_bytes_max = 8 << 20;
    })
    .await;
    let filler = "x".repeat((1 << 20) - 100);
    let long: Vec<_> =
        (1..=4).map(|number| format!("{filler} inside{number} {} beyond", &filler[..100])).collect();
    site.append(DEMO, &[&long[0], &long[1], &long[2], &long[3], "beyond"]).await;
    assert_eq!(site.search(DEMO, "BODY inside4").await, "1");
    assert_eq!(site.search(DEMO, "BODY beyond").await, "");
    // The extract was stored, although it exceeds the buffer of an upload.
    assert_eq!(site.extractions(), 4);
}

#[tokio::test(start_paused = true)]
async fn text_and_mail_are_searched_under_any_media_type_only_with_the_setting() {
    let saved =
        documents::message("=?utf-8?q?Weiter=67eleitet?=", "application/pdf", &[b"%PDF- quittung".to_vec()]);
    let utf16 = "\u{feff}sum\tlisbon".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files = [
        ("application/xml", b"<?xml version='1.0'?><name>R&amp;D</name>".to_vec()),
        ("application/vnd.ms-excel", b"name;sum\r\nM\xfcller;4711".to_vec()),
        ("application/octet-stream", utf16),
        ("application/octet-stream", saved),
    ];
    for is_enabled in [true, false] {
        let site = Site::new(|options| drop(options.node.attachments.take_if(|_| !is_enabled))).await;
        for (media_type, file) in &files {
            site.append_files(DEMO, media_type, std::slice::from_ref(file)).await;
        }
        for (word, number) in
            [("R&D", "1"), ("ller;4711", "2"), ("lisbon", "3"), ("quittung", "4"), ("weitergeleitet", "4")]
        {
            let expected = if is_enabled { number } else { "" };
            assert_eq!(site.search(DEMO, &format!("BODY \"{word}\"")).await, expected, "{word}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn search_at_its_limit_is_refused_and_the_next_one_goes_on() {
    let site = Site::new(|options| options.node.search_budget = 2 * SLOW).await;
    for text in ["endless 1", "endless 2", "endless 3", "apple"] {
        site.append(DEMO, &[text]).await;
    }
    site.client(DEMO).await.refused("SEARCH BODY apple", "LIMIT").await;
    assert_eq!(site.search(DEMO, "BODY apple").await, "4");
    assert_eq!(site.extractions(), 4);
}

#[tokio::test(start_paused = true)]
async fn slow_documents_of_one_account_do_not_delay_another() {
    let site = Site::new(|_| {}).await;
    site.append(DEMO, &["endless 1"]).await;
    site.append(DEMO, &["endless 2"]).await;
    site.append(OTHER, &["apple"]).await;
    let bystander = async {
        sleep(SLOW / 5).await;
        let began = tokio::time::Instant::now();
        assert_eq!(site.search(OTHER, "BODY apple").await, "1");
        assert!(began.elapsed() < SLOW / 5, "{:?}", began.elapsed());
    };
    let slow = |key| Box::pin(site.search(DEMO, key));
    tokio::join!(slow("1 BODY apple"), slow("2 BODY apple"), Box::pin(bystander));
}

#[tokio::test(start_paused = true)]
async fn single_extractor_delays_another_account_by_only_one_slow_message() {
    let site = Site::new(|options| {
        options.node.search_budget = DAY;
        options.node.attachments.as_mut().expect("enabled").concurrency = 1;
    })
    .await;
    for number in 1..=4 {
        site.append(DEMO, &[&format!("endless {number}")]).await;
        site.append(OTHER, &[&format!("apple {number}")]).await;
    }
    let bystander = async {
        sleep(SLOW / 5).await;
        let began = tokio::time::Instant::now();
        assert_eq!(site.search(OTHER, "BODY apple").await, "1 2 3 4");
        assert!(began.elapsed() < SLOW + SLOW / 2, "{:?}", began.elapsed());
    };
    tokio::join!(Box::pin(site.search(DEMO, "BODY apple")), Box::pin(bystander));
}

#[tokio::test(start_paused = true)]
async fn broken_extractor_fails_searches_and_its_check_until_it_works_again() {
    let site = Site::new(|_| {}).await;
    site.append(DEMO, &["apple"]).await;
    site.extractor.is_broken.store(true, Ordering::Relaxed);
    let is_reported = || {
        let statuses = site.world.first_running().replicas.jobs().statuses();
        statuses.iter().any(|job| job.name == JobName::ExtractorCheck && job.error.is_some())
    };
    let scenario = async {
        site.client(DEMO).await.refused("SEARCH BODY apple", "UNAVAILABLE").await;
        sleep(Duration::from_mins(2)).await;
        assert!(is_reported());
        site.extractor.is_broken.store(false, Ordering::Relaxed);
        assert_eq!(site.search(DEMO, "BODY apple").await, "1");
        sleep(Duration::from_mins(2)).await;
        assert!(!is_reported());
    };
    site.world.with_maintenance(Box::pin(scenario)).await;
}

#[tokio::test(start_paused = true)]
async fn short_disk_stores_no_extract_and_searches_still_answer() {
    let site = Site::new(|_| {}).await;
    site.append(DEMO, &["endless", "apple"]).await;
    let disk = &site.world.first().disk;
    let reserve = site.world.first().options.blobs.reserve_bytes;
    disk.set_capacity_bytes(1 << 40);
    let used = (1 << 40) - disk::Disk::free_bytes(disk, &disk::DiskPath::root()).expect("the disk works");
    disk.set_capacity_bytes(used + reserve + reserve / 4);
    // The unreadable document is remembered.
    for extractions in [2, 3] {
        assert_eq!(site.search(DEMO, "BODY apple").await, "1");
        assert_eq!(site.extractions(), extractions);
    }
    assert_eq!(site.extracts_after_sweep().await, 0);
}

#[tokio::test(start_paused = true)]
async fn extracts_outlast_offloading_but_not_their_mail() {
    let bucket = SimBucket::new(1);
    let site = Site::new(|options| enable(options, &bucket)).await;
    site.append(DEMO, &["apple"]).await;
    site.append(OTHER, &["banana"]).await;
    assert_eq!(site.search(DEMO, "BODY apple").await, "1");
    claimed(&site.world).await;
    assert_eq!(offload_all(&site.world).await, 2);
    assert_eq!(site.extracts_after_sweep().await, 1);
    assert_eq!(site.search(OTHER, "BODY banana").await, "1");
    assert_eq!(site.extracts_after_sweep().await, 2);

    let router = site.world.router();
    router.account_remove(&by_address(DEMO), Some(DAY)).await.expect("removed");
    site.world.skip(2 * DAY);
    let node = &site.world.first_running().node;
    assert_eq!(node.purge_due_accounts(&router, &router.groups()).await, Ok(1));
    assert_eq!(site.extracts_after_sweep().await, 1);
    assert_eq!(site.search(OTHER, "BODY banana").await, "1");
    assert_eq!(site.extractions(), 2);
}

#[tokio::test(start_paused = true)]
async fn expunged_mail_of_an_idle_account_loses_its_body_and_extract() {
    for retention in [None, Some(DAY)] {
        let site = Site::new(|options| options.node.undelete.retention = retention).await;
        site.append(DEMO, &["apple"]).await;
        assert_eq!(site.search(DEMO, "BODY apple").await, "1");
        let mut client = site.client(DEMO).await;
        client.ok("STORE 1 +FLAGS (\\Deleted)").await;
        client.ok("EXPUNGE").await;
        drop(client);
        let node = &site.world.first_running().node;
        // Sessions may still read a message that has just been removed.
        assert_eq!(node.expire_messages().await, Ok(0));
        assert_eq!(site.extracts_after_sweep().await, 1, "{retention:?}");

        site.world.skip(2 * DAY);
        assert_eq!(node.expire_messages().await, Ok(0));
        assert_eq!(node.reconcile_content().await.removed, 1, "{retention:?}");
        assert_eq!(site.extracts_after_sweep().await, 0, "{retention:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn extracts_are_ignored_and_erased_once_the_setting_is_off() {
    let mut site = Site::new(|_| {}).await;
    site.append(DEMO, &["apple"]).await;
    assert_eq!(site.search(DEMO, "BODY apple").await, "1");
    // An upload syncs the blob store.
    let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    session.upload(b"Subject: Sync\r\n\r\n").await.expect("stored");
    site.world.cut_power(NODE).await;
    site.world.machine_mut(NODE).options.node.attachments = None;
    site.world.boot(NODE).await.expect("booted");
    assert_eq!(site.search(DEMO, "BODY apple").await, "");
    let stored = site.world.first_running().content.extracts(GroupId(1)).list(None, 9);
    assert_eq!(stored.expect("listed").len(), 1);
    assert_eq!(site.extracts_after_sweep().await, 0);
}
