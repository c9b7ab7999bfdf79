//! Two copies of a cluster extend one timeline, each unaware of the other.

use std::sync::Arc;

use futures::TryStreamExt;
use mailstore::GroupId;
use mailstore_engine::read;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt};

use super::replica::{Operation, Replica, account};
use super::{CLUSTER, block_on, repository};
use crate::archive::LogArchive;
use crate::repository::{GroupFiles, Repository, WriterId};
use crate::save::{Progress, Scope};
use crate::verify::Fault;

struct Writer {
    files: GroupFiles,
    replica: Replica,
    archive: LogArchive,
}

impl Writer {
    /// Each begins with the same mail.
    async fn open(store: &Arc<InMemory>, id: Option<u64>) -> Self {
        let mut repository = Repository::of(Arc::clone(store) as _, None, CLUSTER);
        repository.writer_id = id.map(WriterId);
        let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(Some(1)));
        replica.act(account(1), &Operation::Append("common".to_owned(), 1));
        let archive = LogArchive::open(files.clone(), &replica).await.expect("opened");
        Self { files, replica, archive }
    }

    /// Writes one log file for each number of messages.
    async fn accept(&mut self, text: &str, files: &[usize]) {
        for count in files {
            (0..*count).for_each(|_| self.replica.act(account(1), &Operation::Append(text.to_owned(), 1)));
            self.archive.take(&self.replica).await.expect("taken");
            self.archive.write(&self.replica).await.expect("written");
        }
    }

    async fn run(&self) {
        let progress = Progress::default();
        self.files.save(self.archive.line(), Scope::Group, &self.replica, &progress).await.expect("saved");
    }
}

/// Adds the files that `to` lacks.
async fn merge(from: &InMemory, to: &InMemory) {
    for file in from.list(None).try_collect::<Vec<_>>().await.expect("listed") {
        if to.head(&file.location).await.is_err() {
            let bytes = from.get(&file.location).await.expect("found").bytes().await;
            to.put(&file.location, bytes.expect("read").into()).await.expect("copied");
        }
    }
}

/// Returns a backup with both branches, and the first writer. Its messages have 4 bytes, and the other's 100.
async fn forked(ids: [Option<u64>; 2], files: [&[usize]; 2], has_run: bool) -> (Repository, Writer) {
    let ((repository, store), apart) = (repository(None).await, Arc::new(InMemory::new()));
    let mut one = Writer::open(&store, ids[0]).await;
    one.run().await;
    merge(&store, &apart).await;
    let mut other = Writer::open(&apart, ids[1]).await;
    assert_eq!(one.archive.line(), other.archive.line());
    one.accept("real", files[0]).await;
    other.accept(&"x".repeat(100), files[1]).await;
    if has_run {
        other.run().await;
    }
    merge(&apart, &store).await;
    (repository, one)
}

/// Returns the bytes of mail after the common message, and whether the restore reports damage.
async fn restored(repository: &Repository) -> (u64, bool) {
    let (state, _) = repository.account_at(account(1), None).await.expect("found");
    let usage = read::account(&state.rows).expect("valid rows").expect("an account").usage;
    (usage.storage_bytes - "common".len() as u64, !state.damage.is_empty())
}

async fn faults(repository: &Repository) -> Vec<Fault> {
    Vec::from_iter(repository.verify(Some(GroupId(1)), &Progress::default()).await.expect("read"))
}

#[test]
fn readers_follow_the_writer_that_has_not_yielded() {
    let shapes: [[&[usize]; 2]; 4] =
        [[&[1, 2, 3], &[2]], [&[2], &[1, 2, 3]], [&[1, 2, 1], &[3, 1, 1]], [&[3, 1], &[1, 2, 4]]];
    for (files, has_run) in shapes.into_iter().flat_map(|files| [(files, false), (files, true)]) {
        block_on(async {
            let (repository, _) = forked([Some(1), Some(2)], files, has_run).await;
            repository.record_yield(WriterId(2)).await.expect("recorded");
            let real = 4 * files[0].iter().sum::<usize>() as u64;
            assert_eq!(restored(&repository).await, (real, false), "{files:?} {has_run}");
            assert_eq!(faults(&repository).await, [], "{files:?} {has_run}");
        });
    }
}

#[test]
fn an_undecided_fork_is_damage_until_the_next_run() {
    for (ids, yielded) in [([Some(1), Some(2)], &[][..]), ([Some(1), Some(2)], &[1, 2]), ([None; 2], &[])] {
        block_on(async {
            let (repository, mut one) = forked(ids, [&[1, 2, 3], &[2]], false).await;
            for id in yielded {
                repository.record_yield(WriterId(*id)).await.expect("recorded");
            }
            assert_eq!(restored(&repository).await, (0, true), "{ids:?}");
            let names_fork =
                |fault: &Fault| matches!(fault, Fault::File(damage) if damage.detail.contains("two copies"));
            assert!(faults(&repository).await.iter().any(names_fork));
            one.run().await;
            one.accept("real", &[1]).await;
            assert_eq!(restored(&repository).await, (4 * 7, false), "{ids:?}");
        });
    }
}

#[test]
fn two_leaders_that_save_the_same_entries_are_no_fork() {
    block_on(async {
        let ((repository, store), apart) = (repository(None).await, Arc::new(InMemory::new()));
        let mut old = Writer::open(&store, Some(1)).await;
        old.run().await;
        merge(&store, &apart).await;
        let mut new = Writer::open(&apart, None).await;
        old.accept("real", &[1, 2]).await;
        new.accept("real", &[2, 2]).await;
        merge(&apart, &store).await;
        assert_eq!(restored(&repository).await, (16, false));
        assert_eq!(faults(&repository).await, []);
    });
}
