//! What is absent for a while, from the backup or from the replicas, is neither pruned nor taken as saved.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mailstore::GroupId;
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;

use super::damage::{data, names};
use super::replica::{Operation, Replica, account};
use super::{block_on, key, repository};
use crate::{Fault, GroupFiles, LogArchive, Progress, Pruned, Retention, Scope, Source};

const DAY: u64 = 24 * 3_600_000;

struct Site {
    store: Arc<InMemory>,
    files: GroupFiles,
    replica: Replica,
    archive: LogArchive,
    retention: Retention,
}

impl Site {
    /// Returns a site with three days of backups. Only the runs of that day hold each day's mail, or only the log.
    async fn new(pitr_days: u64) -> Self {
        let (repository, store) = repository(Some(key())).await;
        let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(Some(1)));
        // Packs are dated by the system clock, so all are old enough to be deleted.
        replica.wait(200_000 * DAY);
        let archive = LogArchive::open(files.clone(), &replica).await.expect("opened");
        let retention =
            Retention { pitr_window: Duration::from_hours(24 * pitr_days), daily: 30, weekly: 0, monthly: 0 };
        let mut site = Self { store, files, replica, archive, retention };
        for _ in 0..3 {
            assert!(!site.next_day().await.is_suspended);
        }
        site
    }

    async fn write_log(&mut self) {
        self.archive.take(&self.replica).await.expect("taken");
        self.archive.write(&self.replica).await.expect("written");
    }

    async fn run(&self) -> Progress {
        let (line, progress) = (self.archive.line(), Progress::default());
        let saved = self.files.save(line, Scope::GroupFull, &self.replica, &progress).await;
        saved.expect("saved");
        progress
    }

    async fn next_day(&mut self) -> Pruned {
        for _ in 0..2 {
            self.replica.act(account(1), &Operation::SetSeen(true));
            self.replica.act(account(1), &Operation::Expunge);
            self.replica.wait(DAY + 1);
            let text = blake3::hash(&self.replica.now().0.to_le_bytes()).to_string();
            self.replica.act(account(1), &Operation::Append(text, 1));
            self.write_log().await;
        }
        self.run().await;
        self.files.prune(&self.retention, self.replica.now()).await.expect("pruned")
    }

    async fn faults(&self) -> BTreeSet<Fault> {
        self.files.verify(None, &Progress::default()).await.expect("read")
    }

    /// Returns the files and directories of the group; every site has equally many. The subdirectories of `packs`
    /// are left out, because random pack IDs decide how many there are.
    async fn entries(&self) -> Vec<String> {
        let mut entries = BTreeSet::new();
        for name in names(&self.store).await {
            let name = format!("{name}/");
            entries.extend(name.match_indices('/').map(|(end, _)| name[..end].to_owned()));
        }
        let is_below_packs = |entry: &str| Path::new(entry).parent().is_some_and(|up| up.ends_with("packs"));
        entries.into_iter().filter(|entry| entry.contains("groups/") && !is_below_packs(entry)).collect()
    }
}

#[test]
fn backup_is_whole_after_any_file_or_directory_was_away() {
    block_on(async {
        for pitr_days in [0, 30] {
            for number in 0..Site::new(pitr_days).await.entries().await.len() {
                let mut site = Site::new(pitr_days).await;
                let entry = site.entries().await.swap_remove(number);
                let mut away = Vec::new();
                for name in names(&site.store).await {
                    if format!("{name}/").starts_with(&format!("{entry}/")) {
                        away.push((data(&site.store, &name).await, name.clone()));
                        site.store.delete(&name).await.expect("deleted");
                    }
                }
                let first = site.next_day().await;
                assert!(first.is_suspended || !entry.contains("/runs"), "{entry}");
                for _ in 0..2 {
                    site.next_day().await;
                }
                for (data, name) in away {
                    site.store.put(&name, data.into()).await.expect("put");
                }
                let last = site.next_day().await;
                assert_eq!(site.faults().await, [].into(), "{entry}, {pitr_days} days");
                assert!(!last.is_suspended, "{entry}, {pitr_days} days");
                assert_eq!(site.files.catalog().await.expect("listed").runs().len(), 7, "{entry}");
            }
        }
    });
}

#[test]
fn body_that_was_unreadable_is_counted_and_saved_later() {
    block_on(async {
        let mut site = Site::new(30).await;
        let mail = Operation::Append("elsewhere".to_owned(), 1);
        site.replica.act(account(1), &mail);
        site.replica.lose(b"elsewhere");
        site.write_log().await;
        assert_eq!(site.archive.take_lacking_bodies(), 1);
        assert_eq!(site.run().await.lacking_bodies.load(Ordering::Relaxed), 1);
        assert_ne!(site.faults().await, [].into());
        // The body is back, and is not mistaken for one that has been saved.
        site.replica.act(account(2), &mail);
        site.write_log().await;
        assert_eq!(site.archive.take_lacking_bodies(), 0);
        assert_eq!(site.faults().await, [].into());
    });
}

#[test]
fn next_leader_knows_of_unreadable_bodies_until_a_run_saves_them() {
    block_on(async {
        let mut site = Site::new(30).await;
        let known_to_next_leader = async |site: &Site| {
            let archive = crate::LogArchive::open(site.files.clone(), &site.replica).await;
            archive.expect("opened").take_lacking_bodies()
        };
        let mail = Operation::Append("elsewhere".to_owned(), 1);
        site.replica.act(account(1), &mail);
        site.replica.lose(b"elsewhere");
        site.write_log().await;
        assert_eq!(known_to_next_leader(&site).await, 1);
        site.run().await;
        assert_eq!(known_to_next_leader(&site).await, 1);
        site.replica.act(account(2), &mail);
        site.run().await;
        assert_eq!(known_to_next_leader(&site).await, 0);
    });
}

#[test]
fn half_restored_account_is_a_fault_until_its_restore_ends() {
    block_on(async {
        let mut site = Site::new(30).await;
        let is_fault = |faults: BTreeSet<Fault>| match Vec::from_iter(faults).as_slice() {
            [Fault::File(damage)] if damage.detail.starts_with("user-01@example.org") => true,
            [Fault::Harmless(_)] => false,
            other => panic!("{other:?}"),
        };
        site.replica.set_restored(account(1), false);
        site.write_log().await;
        assert!(is_fault(site.faults().await), "in the log");
        site.replica.wait(DAY);
        assert_eq!(site.run().await.half_restored.load(Ordering::Relaxed), 1);
        assert!(is_fault(site.faults().await), "in a run");
        site.replica.set_restored(account(1), true);
        site.write_log().await;
        assert!(!is_fault(site.faults().await));
    });
}
