//! Mail that cannot be read returns piece by piece from wherever a copy is, and counts as lost only if there is none.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use mailstore::command::MailboxCommand;
use mailstore::mailbox::SpecialUse;
use mailstore::ports::Administration;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::{BlobId, Rejection, StoreError};
use packs::ObjectName;
use replicas::{Content, Replication};
use simulation::{BucketState, Random, SimBucket};
use storage_node::OffloadError;

use super::Site;
use crate::offload::{Imap, empty_caches, noise, offload_all};
use crate::support::{DEMO, inbox, mailbox_id, name, no_flags, uid};

const LOST: StoreError = StoreError::Rejected(Rejection::ContentLost);

/// One node with a bucket and a backup, and the messages of an INBOX.
struct Archive {
    site: Site,
    bucket: SimBucket,
    backups: PathBuf,
    messages: Vec<Vec<u8>>,
}

impl Archive {
    async fn new() -> Self {
        let archive = Self::with(true).await;
        archive.site.back_up().await;
        archive
    }

    async fn with(needs_backup: bool) -> Self {
        let (bucket, directory) = (SimBucket::new(1), Arc::new(tempfile::tempdir().expect("a directory")));
        let backups = directory.path().join("backups");
        let site = Site::boot(1, directory, Some(&bucket), needs_backup).await;
        bucket.set_state(BucketState::Instant);
        site.add(DEMO, &[]).await;
        Self { site, bucket, backups, messages: Vec::new() }
    }

    async fn append(&mut self, count: usize) {
        let mut session = self.site.session(DEMO).await;
        for _ in 0..count {
            let message = noise(self.messages.len() as u64, 3000);
            session.append(&inbox(), &message, no_flags()).await.expect("appended");
            self.messages.push(message);
        }
    }

    /// Adds messages, and returns the files in which the backup has them.
    async fn add(&mut self, count: usize) -> Vec<PathBuf> {
        let before = self.backup_packs();
        self.append(count).await;
        self.site.back_up().await;
        let mut added = self.backup_packs();
        added.retain(|file| !before.contains(file));
        added
    }

    fn backup_packs(&self) -> Vec<PathBuf> {
        let (mut open, mut files) = (vec![self.backups.clone()], Vec::new());
        while let Some(path) = open.pop() {
            match std::fs::read_dir(&path) {
                Ok(entries) => open.extend(entries.map(|entry| entry.expect("an entry").path())),
                Err(_) => files.extend(path.to_string_lossy().contains("/packs/").then_some(path)),
            }
        }
        files
    }

    /// Destroys the bodies in some files of the backup. Their indexes, at the end, still list them.
    fn rot(files: &[PathBuf]) {
        for file in files {
            let mut bytes = std::fs::read(file).expect("a file");
            if let Some(middle) = bytes.get_mut(1500) {
                *middle ^= 1;
            }
            std::fs::write(file, bytes).expect("written");
        }
    }

    async fn offload(&self) -> ObjectName {
        assert!(offload_all(&self.site.world).await > 0);
        self.bucket.writes().pop().expect("a pack")
    }

    async fn run(&self, task: OffloadTask) -> OffloadProgress {
        let steps = self.site.world.router().offload(task).await.expect("started");
        steps.try_collect::<Vec<_>>().await.expect("finished").pop().expect("a step")
    }

    /// Returns the UIDs that cannot be read, and why.
    async fn unreadable(&self) -> Vec<(u32, StoreError)> {
        empty_caches(&self.site.world);
        let (session, mut failed) = (self.site.session(DEMO).await, Vec::new());
        let mailbox = mailbox_id(&session, "INBOX").await;
        for (message, number) in self.messages.iter().zip(1..) {
            match session.content(mailbox, uid(number)).await {
                Ok(read) => assert!(read.as_ref() == Some(message), "{number}"),
                Err(error) => failed.push((number, error)),
            }
        }
        failed
    }

    /// Returns the responses to searches that read bodies and summaries.
    async fn searches(&self) -> [String; 2] {
        let mut client = Imap::connect(&self.site.world, DEMO).await;
        client.run("SELECT INBOX").await;
        let first_line = |text: String| text.lines().next().unwrap_or_default().to_owned();
        [
            client.run("SEARCH HEADER Subject \"\"").await,
            client.run("SORT (SUBJECT) UTF-8 NOT BODY absent-word").await,
        ]
        .map(first_line)
    }

    fn problem(&self) -> Option<OffloadError> {
        self.site.world.first_running().node.offloader().expect("enabled").stats().problem
    }
}

#[tokio::test(start_paused = true)]
async fn one_lost_body_is_named_and_the_others_return() {
    let mut archive = Archive::new().await;
    archive.add(2).await;
    let saved = archive.add(1).await;
    archive.add(2).await;
    archive.offload().await;
    Archive::rot(&saved);
    archive.bucket.lose_everything();
    let all = Vec::from_iter((1..=5).map(|number| (number, StoreError::OffloadUnavailable)));
    assert_eq!(archive.unreadable().await, all, "the bucket may be the wrong one");

    assert!(archive.searches().await[1].contains("NO [UNAVAILABLE]"));

    archive.run(OffloadTask::TakeOver).await;
    let failures = archive.run(OffloadTask::Verify).await.failures;
    assert!(failures[0].starts_with(&format!("{DEMO}: UID 3 of INBOX ")), "{failures:?}");
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(archive.unreadable().await, [(3, LOST)]);
    assert_eq!(archive.searches().await[1], "* SORT 1 2 3 4 5");
    let written = archive.bucket.writes().len();
    archive.run(OffloadTask::Verify).await;
    assert_eq!(archive.bucket.writes().len(), written, "nothing is repaired twice");

    let recall = archive.run(OffloadTask::Recall).await;
    assert_eq!((recall.recalled, recall.failures.is_empty()), (4, false));
    archive.bucket.set_state(BucketState::Down);
    assert_eq!(archive.unreadable().await, [(3, StoreError::OffloadUnavailable)]);

    archive.site.world.kill("node-1").await;
    archive.bucket.set_state(BucketState::Instant);
    archive.site.world.boot("node-1").await.expect("restarted");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(matches!(archive.problem(), Some(OffloadError::Damaged(..))), "{:?}", archive.problem());
}

#[tokio::test(start_paused = true)]
async fn a_repaired_pack_is_read_with_as_few_requests_as_before() {
    let mut archive = Archive::new().await;
    archive.add(100).await;
    let (object, mut requests) = (archive.offload().await, Vec::new());
    for _ in 0..2 {
        tokio::time::sleep(Duration::from_secs(61)).await;
        let before = archive.bucket.reads();
        assert_eq!(archive.unreadable().await, []);
        requests.push(archive.bucket.reads() - before);
        archive.bucket.replace(object, None);
        archive.run(OffloadTask::Verify).await;
    }
    assert!(requests.iter().all(|count| (1..50).contains(count)), "{requests:?}");
}

#[tokio::test(start_paused = true)]
async fn a_restore_of_three_disks_waits_for_the_offloader() {
    // A mailbox is restored in batches that are large for a simulated disk.
    let mut archive = Archive::new().await;
    let mailboxes = Vec::from_iter((0..140).map(|number| format!("Old-{number}")));
    let mut session = archive.site.session(DEMO).await;
    for (mailbox, number) in mailboxes.iter().zip(0..) {
        let (name, special_use) = (name(mailbox), SpecialUse::NONE);
        session.mailbox(MailboxCommand::Create { name: name.clone(), special_use }).await.expect("created");
        session.append(&name, &noise(number, 200_000), no_flags()).await.expect("appended");
    }
    archive.site.back_up().await;

    let (directory, bucket) = (Arc::clone(&archive.site.directory), SimBucket::new(2));
    archive.site = Site::boot(2, directory, Some(&bucket), false).await;
    bucket.set_state(BucketState::Instant);
    // The new clock starts before the dates of the messages.
    tokio::time::advance(Duration::from_mins(1)).await;
    crate::space::leave_free(&archive.site.world, 7 << 20);
    assert_eq!(archive.site.stored_by(super::all_accounts()).await, 140);
    assert!(bucket.writes().len() > 3);
    let session = archive.site.session(DEMO).await;
    for (mailbox, number) in mailboxes.iter().zip(0..) {
        let read = session.content(mailbox_id(&session, mailbox).await, uid(1)).await;
        assert!(read == Ok(Some(noise(number, 200_000))), "{mailbox}");
    }
}

#[tokio::test(start_paused = true)]
async fn mail_that_is_uploaded_again_stays() {
    let mut archive = Archive::new().await;
    let saved = archive.add(1).await;
    let object = archive.offload().await;
    Archive::rot(&saved);
    archive.bucket.replace(object, None);
    assert_eq!(archive.unreadable().await, [(1, LOST)]);

    let (mut session, message) = (archive.site.session(DEMO).await, archive.messages[0].clone());
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    archive.messages.push(message);
    tokio::time::sleep(Duration::from_secs(10)).await;
    archive.site.world.first_running().node.reconcile_content().await;
    assert_eq!(archive.unreadable().await, []);

    // The backup's index still lists the rotten copy.
    let object = archive.offload().await;
    archive.bucket.replace(object, None);
    assert_eq!(archive.run(OffloadTask::Verify).await.failures, [""; 0]);
    assert_eq!((archive.unreadable().await, archive.problem()), (vec![], None));
}

#[tokio::test(start_paused = true)]
async fn a_body_that_no_replica_has_returns_from_the_backup_or_is_lost() {
    let mut archive = Archive::new().await;
    archive.add(1).await;
    Archive::rot(&archive.add(1).await);
    crate::content::lose_content(archive.site.world.first_running());
    assert_eq!(archive.unreadable().await, [(2, LOST)]);
    assert_eq!(archive.searches().await, ["* SEARCH 1", "* SORT 2 1"]);
    let running = archive.site.world.first_running();
    let has = |group| running.content.has(group, BlobId::of(&archive.messages[0]));
    assert!(running.replicas.groups().into_iter().any(has));
}

#[tokio::test(start_paused = true)]
async fn a_backup_saves_all_but_the_mail_of_a_missing_object() {
    // As with a new destination, the first run finds mail that is only in the bucket.
    let mut archive = Archive::with(false).await;
    let mut objects = Vec::new();
    for count in [1, 2] {
        archive.append(count).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        objects.push(archive.offload().await);
    }
    archive.bucket.fail_reads_of(objects[0]);
    let restored = archive.site.replace().await.restore(super::all_accounts()).await.expect("a report");
    let counts: Vec<_> =
        restored.iter().filter(|step| step.is_done).map(|step| (step.messages, step.lost)).collect();
    assert_eq!(counts, [(2, 1)]);
}

#[tokio::test(start_paused = true)]
async fn after_random_faults_all_that_has_a_copy_is_readable() {
    for seed in 0..8 {
        let (mut archive, mut random) = (Archive::new().await, Random::new(seed));
        let mut packs = Vec::new();
        for _ in 0..4 {
            let saved = archive.add(1).await;
            let number = u32::try_from(archive.messages.len()).expect("few");
            archive.add(2).await;
            packs.push((archive.offload().await, saved, number));
        }
        let (is_bucket_lost, mut lost) = (random.chance(30), Vec::new());
        for (object, saved, number) in packs {
            let fault = random.below(4);
            match fault {
                0 => archive.bucket.fail_reads_of(object),
                1 => archive.bucket.replace(object, None),
                2 => archive
                    .bucket
                    .replace(object, archive.bucket.object(object).map(|bytes| bytes.slice(..100))),
                _ => {}
            }
            if random.chance(40) {
                Archive::rot(&saved);
                lost.extend((is_bucket_lost || [1, 2].contains(&fault)).then_some((number, LOST)));
            }
        }
        if is_bucket_lost {
            archive.bucket.lose_everything();
            archive.run(OffloadTask::TakeOver).await;
        }
        archive.run(OffloadTask::Verify).await;
        archive.bucket.set_state(BucketState::Instant);
        assert_eq!(archive.unreadable().await, lost, "seed {seed}");
        let failures = archive.run(OffloadTask::Verify).await.failures;
        assert_eq!(
            (failures.is_empty(), archive.problem().is_none()),
            (lost.is_empty(), lost.is_empty()),
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn refilling_a_bucket_reads_the_backup_in_proportion_to_its_size() {
    // The runner gives each test a process, and only the backup is in real files.
    let read_calls = || -> u64 {
        let counters = std::fs::read_to_string("/proc/self/io").expect("counters");
        counters.lines().find_map(|line| line.strip_prefix("syscr: ")?.parse().ok()).expect("a count")
    };
    let mut calls = Vec::new();
    for objects in [6, 24] {
        let mut archive = Archive::new().await;
        for _ in 0..objects {
            archive.add(1).await;
            archive.offload().await;
        }
        archive.bucket.lose_everything();
        let before = read_calls();
        archive.run(OffloadTask::TakeOver).await;
        archive.run(OffloadTask::Verify).await;
        calls.push(read_calls() - before);
        assert_eq!(archive.unreadable().await, []);
    }
    assert!(calls[0] >= 6 && calls[1] <= 6 * calls[0], "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn a_script_on_unreadable_mail_lets_later_events_and_transfers_pass() {
    let mut archive = Archive::new().await;
    archive.site.add("other@example.org", &[]).await;
    archive.add(1).await;
    archive.offload().await;
    archive.append(1).await;
    archive.bucket.set_state(BucketState::Down);
    let (world, target) = (&archive.site.world, "Other Users/other@example.org/INBOX");
    let script = format!("require [\"imapsieve\", \"fileinto\", \"copy\"]; fileinto :copy \"{target}\";");
    crate::filtering::put(&mut archive.site.session(DEMO).await, "copies", &script).await;
    let mut other = Imap::connect(world, "other@example.org").await;
    other.run(&format!("SETACL INBOX {DEMO} lrip")).await;
    let mut client = Imap::connect(world, DEMO).await;
    let entry = mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
    client.run(&format!("SETMETADATA INBOX ({entry} \"copies\")")).await;
    for command in ["SELECT INBOX", "STORE 1 +FLAGS (\\Flagged)", "STORE 2 +FLAGS (\\Flagged)"] {
        client.run(command).await;
    }
    tokio::time::sleep(Duration::from_secs(40)).await;
    assert_eq!(archive.site.places("other@example.org").await, ["INBOX"]);
}
