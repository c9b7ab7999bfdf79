//! Frees a disk that is close to its reserve, without waiting for the daily run and the daily sweep.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use jobs::{JobName, Round, Runner, Schedule};
use mailstore::ports::Administration;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::{BlobId, GroupId, StoreError};
use mailstore_engine::read;
use tokio::time::{Instant, sleep};
use topology::OffloadPhase;

use crate::error::OffloadError;
use crate::offloader::Offloader;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SCHEDULE: Schedule =
    Schedule::new(JobName::OffloadRoom, POLL_INTERVAL, POLL_INTERVAL).starting_after(POLL_INTERVAL);
/// An offloaded body stays at least this long after it was stored, for the entry that follows a new upload of it.
const GRACE_MAX: Duration = Duration::from_secs(30);
/// A round that frees nothing is repeated after this time, or after ten times its scans if that is longer.
const PAUSE_MIN: Duration = Duration::from_secs(60);
/// The least pause after a round that fails. It is short, so that a repeated import is not told a cause that has been removed.
const FAILURE_PAUSE_MIN: Duration = Duration::from_secs(3);
/// Less than this is not progress, but the coming and going of log files.
const PROGRESS_BYTES_MIN: u64 = 16 * 1024 * 1024;
/// Older packs have been through a sweep.
const SWEPT_AFTER: Duration = Duration::from_hours(48);
/// Number of blob IDs that are in memory at once.
const BLOBS_MAX: usize = 500_000;

const NOTHING_LEFT: &str = "no more mail can be offloaded: the rest is too new, in Trash or Junk, or less than \
    `offload.pack_bytes_min` in its account";

impl Offloader {
    /// Returns why offloading frees no more of this node's disk, if that is short of space.
    #[must_use]
    pub fn stalled_by(&self) -> Option<String> {
        self.state.lock().stalled_by.clone()
    }

    /// Returns a replica of a group whose disk is close to its reserve.
    pub(crate) async fn short_replica(&self, group: GroupId) -> Result<Option<String>, StoreError> {
        let short = self
            .store
            .router()?
            .bucket_access(Some(group), false)
            .await
            .into_iter()
            .find(|(_, access)| access.as_ref().is_ok_and(|access| !access.has_room));
        Ok(short.map(|(node, _)| node))
    }

    pub(crate) fn spawn_making_room(self: &Arc<Self>, runner: &mut Runner) {
        self.spawn(runner, SCHEDULE, Self::keep_room);
    }

    /// Makes room if this node lacks it.
    async fn keep_room(self: Arc<Self>) -> Round {
        let claim = self.known_claim();
        if self.has_room() || claim.found.is_none() || claim.phase != OffloadPhase::Offloading {
            self.state.lock().stalled_by = None;
            return Ok(POLL_INTERVAL);
        }
        let pause = self.make_room().await;
        self.await_room(pause).await;
        self.stalled_by().map_or(Ok(POLL_INTERVAL), |cause| Err(OffloadError::Stalled(cause).into()))
    }

    /// Offloads and releases what it can, and returns the pause before the next attempt.
    async fn make_room(&self) -> Duration {
        let began = Instant::now();
        let free_bytes = self.store.content_store().space().free_bytes;
        let known_cause = self.stalled_by();
        if known_cause.is_none() {
            tracing::info!("the disk is close to its reserve; offloading old mail now");
        }
        let run = self.run_everywhere().await;
        let (cause, pause_min) = match run.failures.first() {
            Some(failure) => (format!("offloading fails: {failure}"), FAILURE_PAUSE_MIN),
            None => (NOTHING_LEFT.to_owned(), PAUSE_MIN),
        };
        let is_unchanged = run.offloaded == 0 && known_cause.as_ref() == Some(&cause);
        if run.offloaded > 0 || (run.failures.is_empty() && !is_unchanged) {
            self.state.lock().stalled_by = None;
        }
        let grace = self.blob_grace.min(GRACE_MAX);
        let mut released = self.release(grace).await;
        let pause = pause_min.max(began.elapsed() * 10);
        // Blob times are whole seconds.
        if !is_unchanged && !self.await_room(grace + POLL_INTERVAL).await {
            released += self.release(grace).await;
        }
        let is_freeing = self.has_room()
            || self.store.content_store().space().free_bytes > free_bytes + PROGRESS_BYTES_MIN;
        if is_freeing || run.offloaded + released > 0 {
            self.state.lock().stalled_by = None;
            return Duration::ZERO;
        }
        if !is_unchanged {
            tracing::warn!(cause, "failed to free disk space by offloading");
        }
        self.state.lock().stalled_by = Some(cause);
        pause
    }

    fn has_room(&self) -> bool {
        self.store.content_store().space().has_room()
    }

    /// Waits at most so long for room, and returns whether there is.
    async fn await_room(&self, limit: Duration) -> bool {
        let end = Instant::now() + limit;
        while !self.has_room() && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
        self.has_room()
    }

    /// Lets all leaders do their daily work, since most of this node's groups have another.
    async fn run_everywhere(&self) -> OffloadProgress {
        let mut last = OffloadProgress::default();
        let run = async {
            let mut steps = self.store.router()?.offload(OffloadTask::Run).await?;
            while let Some(step) = steps.try_next().await? {
                last = step;
            }
            Ok::<_, StoreError>(())
        };
        if let Err(error) = run.await {
            last.fail(error.to_string());
        }
        last
    }

    /// Removes this node's copies of offloaded bodies, compacts, and returns how many.
    async fn release(&self, grace: Duration) -> u64 {
        let mut released = 0;
        for group in self.store.replication().groups() {
            match self.release_in(group, grace).await {
                Ok(count) => released += count,
                Err(error) => {
                    tracing::warn!(group = group.0, %error, "failed to remove the local copies of offloaded mail; will retry")
                }
            }
        }
        if released > 0 {
            tracing::info!(released, "removed local copies of offloaded mail");
        }
        loop {
            let store = self.store.clone();
            match self.store.content_pool().run(move || store.content_store().reclaim()).await.flatten() {
                Ok(true) => {}
                Ok(false) => return released,
                Err(error) => {
                    tracing::warn!(%error, "failed to compact blobs; will retry");
                    return released;
                }
            }
        }
    }

    async fn release_in(&self, group: GroupId, grace: Duration) -> Result<u64, StoreError> {
        let since = self.store.steady_now().before(self.blob_grace + SWEPT_AFTER);
        let mut offloaded = BTreeSet::new();
        let mut released = 0;
        // Mail waits for the space, so the walk is not paced.
        let mut walk = self.store.walk(group, None).on_any_replica();
        let visit = |owner| self.query(owner, move |rows| read::offloaded_since(rows, since));
        while let Some(blobs) = walk.next(visit).await {
            offloaded.extend(blobs);
            if offloaded.len() >= BLOBS_MAX {
                released += self.remove(group, std::mem::take(&mut offloaded), grace).await?;
            }
        }
        if !offloaded.is_empty() {
            released += self.remove(group, offloaded, grace).await?;
        }
        walk.finish()?;
        Ok(released)
    }

    /// Removes those of some bodies that no account of the group needs here. Another may have the same one, outside a pack.
    async fn remove(
        &self,
        group: GroupId,
        mut offloaded: BTreeSet<BlobId>,
        grace: Duration,
    ) -> Result<u64, StoreError> {
        let mut after = None;
        let mut released = 0;
        loop {
            // Taken before the rows are read: they do not reference content stored after this time.
            let unused_since = self.store.steady_now().before(grace);
            let named = self.store.replication().referenced_blobs(group, after, BLOBS_MAX).await?;
            after = named.range_end();
            let store = self.store.clone();
            let release =
                move || (store.content_store().release(group, &named, &offloaded, unused_since), offloaded);
            let count;
            (count, offloaded) = self.store.content_pool().run(release).await?;
            released += count?;
            if after.is_none() {
                return Ok(released);
            }
        }
    }
}
