//! The cost of a backup does not grow with its age, and merging packs loses nothing.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::{BlobId, GroupId};
use packs::file::HEADER_BYTES;

use super::bucket::Bucket;
use super::moves::flush;
use super::replica::{Operation, Replica, account};
use super::{CLUSTER, block_on, key};
use crate::prune::{CONDEMNED, merge_count};
use crate::references::LOG_REFERENCES;
use crate::{
    Fault, GroupFiles, GroupState, LogArchive, Progress, Pruned, Repository, Result, Retention, Scope,
    Source, names, pack,
};

/// The time from one run to the next: slightly more than the interval.
const DAY: u64 = 24 * 3_600_000 + 10_000;

const DEFAULT_RETENTION: Retention =
    Retention { pitr_window: Duration::from_hours(14 * 24), daily: 30, weekly: 12, monthly: 12 };

/// One group, backed up as the scheduler does it.
struct Group {
    bucket: Bucket,
    replica: Arc<Replica>,
    repository: Repository,
    files: GroupFiles,
    archive: LogArchive,
    retention: Retention,
    bodies: Vec<BlobId>,
}

impl Group {
    async fn new() -> Self {
        let bucket = Bucket::default();
        let repository = Repository::of(Arc::new(bucket.clone()), Some(key()), CLUSTER);
        let (files, replica) = (repository.group(GroupId(1)), Arc::clone(&bucket.replica));
        replica.wait(100 * DAY);
        let archive = LogArchive::open(files.clone(), &*replica).await.expect("opened");
        let mut group = Self {
            bucket,
            replica,
            repository,
            files,
            archive,
            retention: DEFAULT_RETENTION,
            bodies: Vec::new(),
        };
        group.deliver();
        group.save().await;
        group
    }

    /// Returns a group whose next prune deletes the packs of the first day and merges those of the second.
    async fn after_two_days() -> Self {
        let mut group = Self::new().await;
        group.pass_day(5, 5).await;
        group.run().await;
        group.pass_day(5, 5).await;
        group.save().await;
        group
    }

    fn deliver(&mut self) {
        let number = self.bodies.len();
        let parts = (0..32).map(|part| BlobId::of(format!("{number} {part}").as_bytes()).to_string());
        let text: String = parts.collect();
        self.bodies.push(BlobId::of(text.as_bytes()));
        let owner = account(1 + u8::try_from(number % 4).expect("small"));
        self.replica.act(owner, &Operation::Append(text, 1));
    }

    /// Writes a day's log files. The first ones have a new message each, and the others a change of flags.
    async fn pass_day(&mut self, segments: u64, messages: u64) {
        for number in 0..segments {
            if number < messages {
                self.deliver();
            } else {
                self.replica.act(account(1), &Operation::SetSeen(number % 2 == 0));
            }
            flush(&mut self.archive, &self.replica).await;
            self.replica.wait(DAY / segments);
        }
    }

    async fn save(&mut self) {
        let (line, progress) = (self.archive.line(), Progress::default());
        let saved = self.files.save(line, Scope::Group, &*self.replica, &progress).await;
        self.archive.record_run(line, &saved.expect("saved").0);
    }

    async fn prune(&self) -> Result<Pruned> {
        self.files.prune(&self.retention, self.replica.now()).await
    }

    /// Performs a daily run, and returns the number of its requests.
    async fn run(&mut self) -> usize {
        self.bucket.state().requests = 0;
        self.save().await;
        let reconciled = self.files.reconcile_manifest(&self.retention, self.replica.now());
        reconciled.await.expect("reconciled");
        self.prune().await.expect("pruned");
        self.files.bytes().await.expect("listed");
        self.bucket.state().requests
    }

    /// Restores one message, and returns the number of requests.
    async fn restore(&self) -> usize {
        self.bucket.state().requests = 0;
        let address = mailstore::address::Address::parse("user-01@example.org").expect("an address");
        let id = self.repository.account_named(&address, None).await.expect("read");
        assert_eq!(id, Some(account(1)));
        assert_readable(&self.reader().await, &self.bodies[..1]).await;
        self.bucket.state().requests
    }

    async fn reader(&self) -> GroupState {
        self.repository.account_at(account(1), None).await.expect("found").1
    }

    async fn faults(&self) -> Vec<Fault> {
        Vec::from_iter(self.files.verify(None, &Progress::default()).await.expect("read"))
    }

    async fn assert_intact(&self) {
        let faults = self.faults().await;
        assert!(faults.iter().all(|fault| matches!(fault, Fault::Harmless(_))), "{faults:?}");
        assert_readable(&self.reader().await, &self.bodies).await;
    }

    /// Prunes for several days without a run, which would replace what pruning has lost. Returns the number of packs.
    async fn settle(&self) -> usize {
        for _ in 0..4 {
            self.prune().await.expect("pruned");
            self.replica.wait(DAY);
        }
        self.files.packs().await.expect("listed").len()
    }

    /// Returns the packs that hold a message.
    async fn packs_with(&self, number: usize) -> Vec<String> {
        let packs = self.files.open_packs().await.expect("read");
        Vec::from_iter(packs.items.packs_with(&self.bodies[number]).into_iter().map(names::pack))
    }

    /// Corrupts the first frame of a file.
    async fn corrupt(&self, name: &str) {
        let mut data = self.files.get(name).await.expect("read").to_vec();
        data[HEADER_BYTES + 8] ^= 1;
        self.files.put(name, data.into()).await.expect("written");
    }
}

async fn assert_readable(state: &GroupState, bodies: &[BlobId]) {
    assert!(state.bodies(bodies).await.expect("read").iter().all(Option::is_some));
}

/// The sizing guide gives this number.
#[test]
fn saving_new_mail_takes_six_requests() {
    block_on(async {
        let mut group = Group::after_two_days().await;
        group.bucket.state().requests = 0;
        group.pass_day(10, 10).await;
        assert_eq!(group.bucket.state().requests, 10 * 6);
    });
}

#[test]
fn requests_at_most_double_between_day_7_and_day_60() {
    block_on(async {
        for (segments, messages) in [(24, 24), (24, 2), (24, 0), (1, 1)] {
            let (mut group, mut costs) = (Group::new().await, Vec::new());
            for _ in 0..60 {
                group.pass_day(segments, messages).await;
                costs.push((group.run().await, group.restore().await));
            }
            let written = group.bucket.state().written_pack_bytes;
            let young = costs[6];
            println!(
                "{segments} log files, {messages} messages a day: {young:?}, then {:?}; {written} bytes",
                costs[59]
            );
            let is_cheap = |old: &(usize, usize)| old.0 <= 2 * young.0 && old.1 <= 2 * young.1;
            assert!(costs.iter().all(is_cheap), "{costs:?}");
            group.assert_intact().await;
        }
    });
}

#[test]
fn prune_can_be_interrupted_at_any_request() {
    block_on(async {
        for requests in 0.. {
            let mut group = Group::after_two_days().await;
            group.bucket.state().requests = 0;
            group.bucket.state().requests_max = Some(requests);
            let pruned = group.prune().await;
            group.bucket.state().requests_max = None;
            group.assert_intact().await;
            assert!(group.settle().await <= 4, "{requests}");
            group.assert_intact().await;
            if let Ok(pruned) = pruned {
                assert!(pruned.packs >= 5, "{pruned:?}");
                let written = group.bucket.state().written_pack_bytes;
                group.run().await;
                assert_eq!(
                    group.bucket.state().written_pack_bytes,
                    written,
                    "an idle group rewrites nothing"
                );
                break;
            }
        }
    });
}

#[test]
fn two_leaders_prune_while_a_restore_reads() {
    block_on(async {
        for delay in (0..90).step_by(3) {
            let group = Group::after_two_days().await;
            for _ in 0..3 {
                let reader = group.reader().await;
                let late = async {
                    for _ in 0..delay {
                        tokio::task::yield_now().await;
                    }
                    group.prune().await
                };
                futures::future::try_join(group.prune(), late).await.expect("pruned");
                assert_readable(&reader, &group.bodies).await;
                group.replica.wait(DAY);
            }
            assert!(group.settle().await <= 4, "{delay}");
            group.assert_intact().await;
        }
    });
}

#[test]
fn losing_a_file_that_a_merge_wrote_loses_no_mail() {
    block_on(async {
        for file in [None, Some(CONDEMNED), Some(LOG_REFERENCES)] {
            for is_missing in [true, false] {
                let mut group = Group::new().await;
                // Only the log references these messages.
                group.pass_day(6, 6).await;
                let sources = group.packs_with(1).await;
                group.prune().await.expect("pruned");
                let mut merged = group.packs_with(1).await;
                merged.retain(|pack| !sources.contains(pack));
                let file = file.unwrap_or(&merged[0]);
                if is_missing {
                    group.files.delete(file, "a test").await.expect("deleted");
                } else {
                    group.corrupt(file).await;
                }
                assert_eq!(group.faults().await.is_empty(), is_missing);
                assert!(group.settle().await <= 4, "{file}");
                group.assert_intact().await;
            }
        }
    });
}

#[test]
fn source_outlives_two_damaged_copies_which_are_then_removed() {
    block_on(async {
        let mut group = Group::new().await;
        group.pass_day(6, 6).await;
        let mut known = group.packs_with(0).await;
        for _ in 0..2 {
            group.prune().await.expect("pruned");
            for pack in group.packs_with(0).await {
                if !known.contains(&pack) {
                    group.corrupt(&pack).await;
                    known.push(pack);
                }
            }
            group.replica.wait(DAY);
        }
        assert!(known.len() >= 3, "{known:?}");
        group.settle().await;
        assert_eq!(group.faults().await, []);
        group.assert_intact().await;
    });
}

#[test]
fn unused_packs_are_deleted_although_merges_fail() {
    block_on(async {
        let group = Group::after_two_days().await;
        let (index, data) = pack::build(Some(&key()), &[(BlobId::of(b"unused"), Bytes::from("unused"))]);
        group.files.put(&names::pack(index.id), data).await.expect("written");
        group.bucket.state().refuses_packs = true;
        for _ in 0..2 {
            group.replica.wait(DAY);
            group.prune().await.expect_err("refused");
        }
        let packs = group.files.packs().await.expect("listed");
        assert!(packs.iter().all(|pack| pack.id != index.id));
        group.assert_intact().await;
    });
}

#[test]
fn damaged_pack_stays_until_a_run_replaces_its_item() {
    block_on(async {
        let mut group = Group::after_two_days().await;
        let pack = group.packs_with(8).await.remove(0);
        group.corrupt(&pack).await;
        group.settle().await;
        let faults = group.faults().await;
        assert!(matches!(&faults[0], Fault::File(damage) if damage.file.ends_with(&pack)), "{faults:?}");
        group.pass_day(1, 0).await;
        group.run().await;
        assert_eq!(group.faults().await, []);
    });
}

#[test]
fn refused_deletes_cause_no_further_copies() {
    block_on(async {
        let group = Group::after_two_days().await;
        group.bucket.state().refuses_deletes = true;
        group.bucket.state().written_pack_bytes = 0;
        for _ in 0..3 {
            group.prune().await.expect_err("refused");
            group.replica.wait(DAY);
        }
        assert_eq!(group.bucket.state().written_pack_bytes, 0);
        group.assert_intact().await;
    });
}

#[test]
fn body_that_recurs_after_it_was_pruned_is_archived_again() {
    block_on(async {
        let mut group = Group::new().await;
        group.retention = Retention { pitr_window: Duration::ZERO, daily: 0, weekly: 0, monthly: 0 };
        // The second message gets a pack of its own.
        group.pass_day(1, 0).await;
        group.pass_day(1, 1).await;
        group.replica.act(account(2), &Operation::SetSeen(true));
        group.replica.act(account(2), &Operation::Expunge);
        for day in 0..6 {
            group.replica.act(account(2), &Operation::File(day.to_string()));
            group.pass_day(1, 0).await;
            group.save().await;
        }
        group.settle().await;
        assert_eq!(group.packs_with(1).await, [""; 0]);
        group.bodies.pop();
        group.pass_day(1, 1).await;
        group.assert_intact().await;
    });
}

#[test]
fn repacking_fills_packs_by_stored_size() {
    block_on(async {
        let files = super::repository(None).await.0.group(GroupId(1));
        let mut live = std::collections::HashSet::new();
        for number in 0..9 {
            // A quarter of each item compresses.
            let mut item = vec![0; pack::PACK_BYTES / 4];
            let mut random = blake3::Hasher::new().update(&[number]).finalize_xof();
            random.fill(&mut item[pack::PACK_BYTES / 16..]);
            let name = BlobId::of(&item);
            live.insert(pack::short(&name));
            let (index, data) = pack::build(None, &[(name, Bytes::from(item))]);
            files.put(&names::pack(index.id), data).await.expect("written");
        }
        let packs = async || files.readable_packs(files.packs().await.expect("listed")).await.expect("read");
        assert!(files.repack(&packs().await, &[], &live).await.expect("repacked").lost.is_empty());
        let counts = Vec::from_iter(packs().await.iter().map(|pack| pack.index.names().count()));
        assert_eq!(counts[..3], [6, 3, 1]);
    });
}

#[test]
fn merges_double_the_size_and_spread_a_backlog() {
    let check = |sizes: &[u64], expected| assert_eq!(merge_count(sizes.iter().copied()), expected);
    check(&[1, 1, 1], 0);
    check(&[1, 2, 4, 8, 16], 0);
    check(&[1, 1, 1, 1, 5], 4);
    check(&[1, 1, 1, 1, 5, 9], 6);
    check(&vec![1; 20_000], 10_000);
    check(&vec![1; 160_000], 20_000);
}
