//! Background maintenance of the full-text indexes.
//!
//! Indexing reads and decodes each message, and the index takes more than half as much disk as the text. For all mail
//! of a node that is expensive, and mostly wasted on users who never search. A user who has searched once will do so
//! again, and receives little mail in an hour, so an account is indexed completely once it has been searched. Every
//! replica does this, so that searches stay fast after a leader change and a node failure adds no work for the others.
//! In the background, each worker pauses half of the time, and uses only disk space that mail will not need soon. All workers
//! but the first have a low priority, so they take CPUs that mail leaves free.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use account_store::{AccountStore, ContentReader, GroupContent, Owner, tables};
use async_trait::async_trait;
use bytes::Bytes;
use consensus::CallCost;
use disk::{DiskPath, Space};
use fts::ContentKey;
use futures::future::{BoxFuture, join_all};
use jobs::{Job, JobName, Round, RoundError, Runner, Schedule};
use mailstore::command::Subject;
use mailstore::{AccountId, BlobId, GroupId, ModSeq, Rejection, StoreError};
use mailstore_engine::read;
use replicas::{GroupFailures, ReferencedBlobs};
use router::Router;
use throttle::{DiskJob, DiskPace};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::attachments::{EXTRACT_VERSION, MessageBody};
use crate::candidate::ReadExtract;
use crate::service::SearchService;
use crate::text_indexes::{Batch, IndexPriority, TextIndexes};

/// Delay from startup to the first completion of the indexes, to keep it out of the busy startup phase.
const GROWTH_DELAY: Duration = Duration::from_secs(5 * 60);
/// Interval between completions. Searches scan the mail that arrived since, and each run fsyncs several files per
/// group.
const GROWTH_INTERVAL: Duration = Duration::from_secs(3600);

/// Interval between checks of whether mail needs the indexes' disk space.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// How long a batch waits for the text of attachments. The rest of it is queued again, so that other groups get their turns.
const EXTRACTION_TIME_MAX: Duration = Duration::from_secs(120);

/// The disk space available to indexes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum IndexSpace {
    /// Indexes may grow.
    Ample,
    /// Indexes may stay, but not grow.
    Low,
    /// Indexes have to be discarded.
    Exhausted,
}

impl IndexSpace {
    /// Indexes are discarded before new mail is refused and before leadership moves to other nodes. They grow only with
    /// clearly more free space, so that they are not discarded and rebuilt in a loop.
    fn on(disk: Space) -> Self {
        let above_reserve = |share: u64| disk.reserve_bytes.saturating_add(disk.reserve_bytes / share);
        if disk.free_bytes < above_reserve(4) {
            Self::Exhausted
        } else if disk.free_bytes < above_reserve(2) {
            Self::Low
        } else {
            Self::Ample
        }
    }
}

const COMPLETION: Schedule =
    Schedule::new(JobName::IndexCompletion, GROWTH_DELAY, GROWTH_INTERVAL).starting_after(GROWTH_DELAY);
const SPACE_CHECK: Schedule = Schedule::new(JobName::IndexSpace, SPACE_CHECK_INTERVAL, SPACE_CHECK_INTERVAL);

/// Completes all indexes periodically, and one at once after a request to rebuild it.
struct IndexCompletion {
    service: Arc<SearchService>,
    indexes: Arc<TextIndexes>,
    router: Router,
    /// When all are completed next. It stays in the past while that fails.
    due: Instant,
    rebuild: Option<GroupId>,
}

#[async_trait]
impl Job for IndexCompletion {
    async fn round(&mut self) -> Round {
        let began = Instant::now();
        let rebuild = self.rebuild.take();
        // This round queues again what a failed batch has left. If nothing is left, no other batch would end that failure.
        self.service.store.replication().jobs().record(JobName::Indexing, Ok(()));
        let groups = rebuild.map_or_else(|| self.service.store.replication().groups(), |group| vec![group]);
        let mut failures = GroupFailures::default();
        for group in groups {
            failures.note(group, self.service.complete_index(&self.indexes, &self.router, group).await);
        }
        failures.into_result()?;
        if rebuild.is_none() {
            self.due = began + GROWTH_INTERVAL;
        }
        Ok(self.due.saturating_duration_since(Instant::now()))
    }

    async fn woken(&mut self) {
        self.rebuild = Some(self.indexes.next_rebuild().await);
    }
}

impl SearchService {
    /// Indexes queued messages until the token is cancelled.
    pub fn index_queued_messages<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(indexes) = self.text_indexes() else {
                return;
            };
            let workers = (0..self.indexers).map(|number| self.run_indexer(&indexes, number > 0, stop));
            // A cancelled batch keeps running until it checks the token, and then commits nothing.
            stop.run_until_cancelled(join_all(workers)).await;
        })
    }

    async fn run_indexer(&self, indexes: &Arc<TextIndexes>, is_spare: bool, stop: &CancellationToken) {
        let jobs = self.store.replication().jobs();
        let mut is_failing = false;
        while !stop.is_cancelled() {
            let (batch, priority) = indexes.next().await;
            let group = batch.group;
            let began = Instant::now();
            // Skipped messages are queued again later.
            if self.index_space() == IndexSpace::Ample {
                let added = self.index_with_attachments(indexes, batch, is_spare, stop);
                let added = jobs.watch(JobName::Indexing, added).await;
                // The first failure is retried at once. A lasting one waits for the next search or completion.
                if added.is_err() && !is_failing {
                    indexes.request_completion(group);
                }
                is_failing = added.is_err();
                jobs.record(JobName::Indexing, added);
            }
            indexes.finish(group);
            if priority == IndexPriority::None {
                // A search ends this pause immediately.
                let _ = tokio::time::timeout(began.elapsed(), indexes.wait_for_searched()).await;
            }
        }
    }

    fn index_space(&self) -> IndexSpace {
        let directory = DiskPath::new(TextIndexes::DIRECTORY).expect("invariant: a valid name");
        IndexSpace::on(self.store.content_store().space_of(&directory))
    }

    /// Starts the jobs that check the text extractor, complete the indexes, and discard them while mail needs the disk space. The router
    /// reaches the other replicas.
    pub fn spawn_jobs(self: &Arc<Self>, runner: &mut Runner, router: &Router) {
        if let Some(attachments) = &self.attachments {
            attachments.spawn_check(runner);
        }
        let Some(indexes) = self.text_indexes() else {
            return;
        };
        let completion = IndexCompletion {
            service: Arc::clone(self),
            indexes: Arc::clone(&indexes),
            router: router.clone(),
            due: Instant::now() + GROWTH_DELAY,
            rebuild: None,
        };
        runner.spawn(COMPLETION, completion);
        let service = Arc::clone(self);
        runner.spawn(SPACE_CHECK, move || Arc::clone(&service).reclaim_index_space(Arc::clone(&indexes)));
    }

    /// Discards one index if mail needs the disk space.
    async fn reclaim_index_space(self: Arc<Self>, indexes: Arc<TextIndexes>) -> Round {
        if self.index_space() == IndexSpace::Exhausted {
            // Not on the indexing thread, which may be busy for a long time.
            self.store.content_pool().run(move || indexes.discard_largest()).await?;
        }
        Ok(SPACE_CHECK_INTERVAL)
    }

    /// Indexes a batch, and then those of its messages whose extracts had to be made first.
    async fn index_with_attachments(
        &self,
        indexes: &Arc<TextIndexes>,
        batch: Batch,
        is_spare: bool,
        stop: &CancellationToken,
    ) -> Result<(), RoundError> {
        let skipped = self.index_batch(Arc::clone(indexes), batch, is_spare, stop.clone()).await?;
        let Some(attachments) = &self.attachments else {
            return Ok(());
        };
        let deadline = Instant::now() + EXTRACTION_TIME_MAX;
        let mut extracted = Vec::new();
        for message in skipped {
            if Instant::now() >= deadline {
                indexes.postpone(message);
                continue;
            }
            match tokio::time::timeout_at(deadline, attachments.extract_for_index(message)).await {
                Ok(Ok(_)) => extracted.push(message),
                Ok(Err(error)) => {
                    tracing::debug!(blob = %message.blob, %error, "failed to extract attachments; the next search or completion retries");
                }
                Err(_) => indexes.postpone(message),
            }
        }
        if let Some(batch) = Batch::of(&extracted) {
            self.index_batch(Arc::clone(indexes), batch, is_spare, stop.clone()).await?;
        }
        Ok(())
    }

    /// Returns the messages that it has skipped for lack of an extract.
    async fn index_batch(
        &self,
        indexes: Arc<TextIndexes>,
        batch: Batch,
        is_spare: bool,
        stop: CancellationToken,
    ) -> Result<Vec<MessageBody>, RoundError> {
        let store = self.store.clone();
        let group = batch.group;
        let extracts = self.attachments.as_ref().map(|_| store.content_store().extracts(group));
        let add = move || {
            let reader_of = |account| PacedReader {
                content: GroupContent::for_scan(&store, Owner { group: batch.group, account }),
                pace: store.content_store().pacer().pace(DiskJob::Indexing),
            };
            let stored = |blob: BlobId| extracts.as_ref()?.read(blob, EXTRACT_VERSION);
            let read_extract = extracts.is_some().then_some::<ReadExtract<'_>>(&stored);
            indexes.add(&batch, reader_of, read_extract, &stop)
        };
        let _turn = self.index_turns.read().await;
        let added = self.text_pool.run(move || if is_spare { at_low_priority(add) } else { add() });
        let added = added.await.map_err(RoundError::from).and_then(|added| Ok(added?));
        let added = added.map_err(|error| RoundError::of(format_args!("group {}", group.0), error));
        if let Err(error) = &added {
            tracing::warn!(%error, "failed to index messages; will retry");
        }
        added
    }

    /// Queues all messages that are missing from a group's index.
    async fn complete_index(
        &self,
        indexes: &Arc<TextIndexes>,
        router: &Router,
        group: GroupId,
    ) -> Result<(), StoreError> {
        if self.index_space() != IndexSpace::Ample {
            return Ok(());
        }
        // This is how a new replica learns which accounts the others have indexed.
        let remote_accounts = router.searched_accounts(group).await;
        let here = Arc::clone(indexes);
        let accounts = self.store.content_pool().run(move || here.accounts(group)).await?;
        let mut accounts = accounts.map_err(failed)?;
        accounts.extend(remote_accounts);
        let mut present = BTreeSet::new();
        let pace = self.store.content_store().pacer().pace(DiskJob::Indexing);
        for account in accounts {
            match pace.query(self.messages_here(group, account, Arc::clone(indexes))).await {
                Ok(messages) => {
                    present.insert(account);
                    let Some((modseq, messages)) = messages else {
                        continue;
                    };
                    let store = self.store.clone();
                    let here = Arc::clone(indexes);
                    let complete = move || {
                        let is_here = |blob| store.content_store().has(group, blob);
                        here.complete(group, account, modseq, messages, is_here)
                    };
                    pace.query(self.store.content_pool().run(complete)).await?.map_err(failed)?;
                }
                // The account has left the group.
                Err(StoreError::Rejected(Rejection::NoSuchAccount) | StoreError::WrongGroup { .. }) => {}
                Err(error) => {
                    tracing::debug!(
                        group = group.0, %account, %error,
                        "failed to list an account's messages for indexing; will retry"
                    );
                    present.insert(account);
                }
            }
        }
        let here = Arc::clone(indexes);
        let list = move || here.persist_accounts(group, &present);
        self.store.content_pool().run(list).await
    }

    /// Returns an account's modification sequence and message blobs on this replica, or `None` if the index cannot be
    /// missing any.
    async fn messages_here(
        &self,
        group: GroupId,
        account: AccountId,
        indexes: Arc<TextIndexes>,
    ) -> Result<Option<(ModSeq, Vec<BlobId>)>, StoreError> {
        self.store
            .query_local(CallCost::Long, group, Subject::Account(account), move |rows| {
                let modseq = tables::account(rows)?.modseq;
                if !indexes.may_be_incomplete(group, account, modseq) {
                    return Ok(None);
                }
                let mut messages = Vec::new();
                read::live_blobs(rows, &mut |blob| messages.push(blob))?;
                Ok(Some((modseq, messages)))
            })
            .await
    }

    /// Removes the indexes of groups that have left.
    pub fn retain_indexes<'a>(&'a self, groups: &'a [GroupId]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(indexes) = self.text_indexes() else {
                return;
            };
            let groups = groups.to_vec();
            let _turn = self.index_turns.write().await;
            if let Err(error) = self.text_pool.run(move || indexes.retain(&groups)).await {
                tracing::debug!(%error, "failed to remove the full-text indexes of departed groups; will retry");
            }
        })
    }

    /// Compacts a group's index, dropping accounts that have left the group or whose messages are mostly deleted.
    pub fn compact_index(&self, group: GroupId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let Some(indexes) = self.text_indexes().filter(|indexes| indexes.has(group)) else {
                return Ok(());
            };
            let store = self.store.clone();
            let compact = move || {
                indexes.compact(group, |account, indexed| count_live(&store, group, account, indexed))
            };
            let _turn = self.index_turns.write().await;
            if let Err(error) = self.text_pool.run(compact).await? {
                tracing::warn!(group = group.0, %error, "failed to compact a full-text index; will retry");
            }
            Ok(())
        })
    }
}

/// Reads for an indexer, and yields the disk to users.
struct PacedReader {
    content: GroupContent,
    pace: DiskPace,
}

impl ContentReader for PacedReader {
    fn summary(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        self.pace.step_when_ready(|| self.content.summary(blob))
    }

    fn read(&self, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        self.pace.step_when_ready(|| self.content.read(blob, offset, length))
    }
}

/// Runs work on a new thread, because a thread cannot take its priority back. The threads that the work starts inherit it.
fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    const NICE: i32 = 10;
    let lowered = || {
        // Only Linux has a priority for each thread. It fails if that is lower already.
        if cfg!(target_os = "linux") {
            let _ = rustix::process::setpriority_process(None, NICE);
        }
        work()
    };
    std::thread::scope(|scope| scope.spawn(lowered).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns how many of an account's indexed messages it still has in this group; all if that is unknown. Blocks.
fn count_live(store: &AccountStore, group: GroupId, account: AccountId, indexed: &[ContentKey]) -> usize {
    let mut blobs = Vec::new();
    let mut listed = Ok(());
    let queried = store.replication().query_rows_blocking(group, &Subject::Account(account), &mut |rows| {
        listed = read::live_blobs(rows, &mut |blob| blobs.push(blob));
    });
    match queried.and(listed.map_err(StoreError::from)) {
        Ok(()) => {
            let named: ReferencedBlobs = blobs.into_iter().collect();
            let is_named = |message: &&ContentKey| named.contains_prefix(message.0.to_be_bytes());
            indexed.iter().filter(is_named).count()
        }
        Err(StoreError::Rejected(Rejection::NoSuchAccount) | StoreError::WrongGroup { .. }) => 0,
        Err(error) => {
            tracing::debug!(group = group.0, %account, %error, "failed to list an account's messages; keeping its index");
            indexed.len()
        }
    }
}

/// Converts an index error, which has already been logged.
fn failed(error: fts::Error) -> StoreError {
    StoreError::Internal(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_are_discarded_before_mail_is_refused() {
        let check = |reserve_bytes, free_bytes, expected| {
            let disk = Space { free_bytes, reserve_bytes };
            assert_eq!(IndexSpace::on(disk), expected, "{disk:?}");
        };
        check(1000, 1000, IndexSpace::Exhausted);
        check(1000, 1249, IndexSpace::Exhausted);
        check(1000, 1250, IndexSpace::Low);
        check(1000, 1499, IndexSpace::Low);
        check(1000, 1500, IndexSpace::Ample);
        check(0, 0, IndexSpace::Ample);
    }
}
