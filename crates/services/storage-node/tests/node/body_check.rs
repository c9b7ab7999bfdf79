//! The check for missing bodies across restarts.

use std::time::Duration;

use disk::{Disk, DiskPath};
use mailstore::time::Timestamp;
use mailstore::{BlobId, GroupId};
use replicas::{Content, ReferencedBlobs, Replication};
use sim_disk::SimDisk;
use simulation::{World, WorldOptions};
use tokio_util::sync::CancellationToken;

use crate::support::{DEMO, PASSWORD, inbox, mail, no_flags};

const NODE: &str = "node-1";
const OTHER: &str = "other@example.org";
/// Messages of the account that has most mail.
const MESSAGES: u64 = 40;
/// Long enough for a check and for saving its position.
const MINUTE: Duration = Duration::from_secs(60);

/// A node with one group, whose mail fills several segments and has been checked.
struct Fixture {
    world: World,
    group: GroupId,
    appended: u64,
}

impl Fixture {
    async fn new() -> Self {
        let mut world = World::new(&WorldOptions { groups: 1, ..WorldOptions::single(3) });
        // Keeps bodies out of the log, from which a start would restore them.
        world.machine_mut(NODE).options.node.inline_blob_bytes_max = 0;
        world.boot_all().await.expect("the node boots");
        for address in [DEMO, OTHER] {
            world.add_account(address, PASSWORD).await.expect("an account");
        }
        let mut fixture = Self { group: world.first_running().replicas.groups()[0], world, appended: 0 };
        fixture.append(DEMO, MESSAGES).await;
        assert_eq!(fixture.check(MINUTE).await, (MESSAGES, 0));
        fixture
    }

    /// Appends messages that compress poorly, and returns the last one.
    async fn append(&mut self, address: &str, count: u64) -> BlobId {
        let mut session = self.world.session(address, PASSWORD).await.expect("a login");
        let mut last = BlobId::of(b"");
        for number in self.appended..self.appended + count {
            let line = |line| BlobId::of(format!("{number} {line}").as_bytes()).to_string();
            let lines: Vec<_> = (0..400).map(line).collect();
            let message = mail(&number.to_string(), &lines.join("\r\n"));
            let appended = session.append(&inbox(), &message, no_flags()).await;
            appended.expect("appended");
            last = BlobId::of(&message);
        }
        self.appended += count;
        last
    }

    /// Runs the check, and interrupts it as a crash would. Returns the number of lookups and of missing bodies.
    async fn check(&self, time: Duration) -> (u64, u64) {
        let running = self.world.first_running();
        let before = running.content.lookups();
        let check = running.replicas.fill_voters(CancellationToken::new());
        assert!(tokio::time::timeout(time, check).await.is_err());
        let missing = running.replicas.missing_blobs_here();
        (running.content.lookups() - before, missing)
    }

    async fn restart(&mut self, meanwhile: impl FnOnce(&SimDisk)) {
        self.world.cut_power(NODE).await;
        let disk = self.world.first().disk.clone();
        disk.restart();
        meanwhile(&disk);
        self.world.boot(NODE).await.expect("the node boots");
    }

    async fn lose(&self, lost: BlobId) {
        let running = self.world.first_running();
        let named = running.replicas.referenced_blobs(self.group, None, usize::MAX).await.expect("rows");
        let kept: ReferencedBlobs = named.iter().copied().filter(|blob| *blob != lost).collect();
        let removed = running.content.reconcile(self.group, &kept, Timestamp(u64::MAX));
        assert_eq!(removed.expect("the disk works").removed, 1);
    }
}

/// Returns the paths of the blob store's files whose names contain `part`, in order.
fn files(disk: &SimDisk, part: &str) -> Vec<DiskPath> {
    let directory = DiskPath::new("blobs").expect("a path");
    let mut names = disk.list(&directory).expect("a directory");
    names.retain(|name| name.contains(part));
    names.sort();
    names.iter().map(|name| directory.join(name).expect("a path")).collect()
}

#[tokio::test(start_paused = true)]
async fn restart_looks_up_only_the_bodies_added_since_the_last_check() {
    let mut fixture = Fixture::new().await;
    fixture.restart(|_| ()).await;
    assert_eq!(fixture.check(MINUTE).await, (0, 0));
    fixture.append(DEMO, 3).await;
    fixture.restart(|_| ()).await;
    assert_eq!(fixture.check(MINUTE).await, (3, 0));
}

/// This is also what a version without positions leaves behind after a rollback.
#[tokio::test(start_paused = true)]
async fn position_before_the_log_scans_only_the_changed_accounts() {
    let mut fixture = Fixture::new().await;
    let replicas = fixture.world.first_running().replicas.clone();
    let checked = replicas.applied(fixture.group).expect("entries");
    let lost = fixture.append(OTHER, 1).await;
    let mut session = fixture.world.session(OTHER, PASSWORD).await.expect("a login");
    while replicas.applied_after(fixture.group, checked, 1).await.expect("a log").is_some() {
        let again = mail("the same body", "text");
        session.append(&inbox(), &again, no_flags()).await.expect("appended");
    }
    fixture.lose(lost).await;
    fixture.restart(|_| ()).await;
    let (lookups, missing) = fixture.check(Duration::from_millis(1500)).await;
    assert_eq!(missing, 1);
    assert!((2..MESSAGES).contains(&lookups), "{lookups}");
}

#[tokio::test(start_paused = true)]
async fn missing_segment_invalidates_the_position_even_if_new_mail_outweighs_it() {
    let mut fixture = Fixture::new().await;
    fixture.append(OTHER, MESSAGES).await;
    fixture.restart(|disk| disk.remove(&files(disk, ".blobs")[0]).expect("removed")).await;
    // The evidence must also outlive a crash before the first check.
    fixture.restart(|_| ()).await;
    let (lookups, missing) = fixture.check(MINUTE).await;
    assert!(lookups >= 2 * MESSAGES && missing > 0, "{lookups}, {missing}");
}

#[tokio::test(start_paused = true)]
async fn damaged_segment_invalidates_the_position() {
    let mut fixture = Fixture::new().await;
    fixture.append(OTHER, MESSAGES).await;
    let damage = |disk: &SimDisk| {
        let oldest = disk.open(&files(disk, ".blobs")[0]).expect("a segment");
        oldest.write_all_at(&[0x55; 40_000], 4096).expect("overwritten");
        // Without its indexes, the store reads the segments.
        let segments = files(disk, ".blobs");
        for path in files(disk, "").iter().filter(|path| !segments.contains(path)) {
            disk.remove(path).expect("removed");
        }
    };
    fixture.restart(damage).await;
    let (lookups, missing) = fixture.check(MINUTE).await;
    assert!(lookups >= 2 * MESSAGES && missing > 0, "{lookups}, {missing}");
}

#[tokio::test(start_paused = true)]
async fn restored_blob_directory_brings_its_own_position() {
    let mut fixture = Fixture::new().await;
    let mut copy = Vec::new();
    let read = |disk: &SimDisk, path: DiskPath| {
        let file = disk.open(&path).expect("a file");
        let mut bytes = vec![0; file.len().expect("a length").try_into().expect("small")];
        file.read_exact_at(&mut bytes, 0).expect("read");
        (path, bytes)
    };
    fixture.restart(|disk| copy.extend(files(disk, "").into_iter().map(|path| read(disk, path)))).await;
    fixture.append(OTHER, 2).await;
    assert_eq!(fixture.check(MINUTE).await, (2, 0));
    let restore = |disk: &SimDisk| {
        files(disk, "").iter().for_each(|path| disk.remove(path).expect("removed"));
        for (path, bytes) in &copy {
            let file = disk.create_new(path).expect("created");
            file.write_all_at(bytes, 0).expect("written");
        }
    };
    fixture.restart(restore).await;
    assert_eq!(fixture.check(MINUTE).await.1, 2);
}

#[tokio::test(start_paused = true)]
async fn lost_body_causes_one_full_scan() {
    let mut fixture = Fixture::new().await;
    let lost = fixture.append(OTHER, 1).await;
    fixture.check(MINUTE).await;
    fixture.lose(lost).await;
    let report = |fixture: &Fixture| {
        let content = &fixture.world.first_running().content;
        content.report_missing(fixture.group, lost);
    };
    report(&fixture);
    let (lookups, missing) = fixture.check(60 * MINUTE).await;
    assert!((MESSAGES..2 * MESSAGES).contains(&lookups), "{lookups}");
    assert_eq!(missing, 1);
    fixture.restart(|_| ()).await;
    report(&fixture);
    let (lookups, missing) = fixture.check(60 * MINUTE).await;
    assert!(lookups < MESSAGES, "{lookups}");
    assert_eq!(missing, 1, "it is still counted");
}

/// A reader reports a body whose message was expunged or offloaded, and then swept, after it read the rows.
#[tokio::test(start_paused = true)]
async fn reports_of_unneeded_bodies_are_soon_dismissed() {
    let fixture = Fixture::new().await;
    fixture.check(MINUTE).await;
    for number in 0..3 {
        let content = &fixture.world.first_running().content;
        content.report_missing(fixture.group, BlobId::of(&[number]));
        assert_eq!(fixture.check(MINUTE).await.1, 0, "report {number}");
    }
}
