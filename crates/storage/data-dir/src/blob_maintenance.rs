//! Background compaction and scrubbing of the blob store.
//!
//! These jobs have no runner and record their own outcomes, because a poisoned store makes them end the process.

mod scrub_status;

use std::sync::Arc;
use std::time::Duration;

use blobstore::{BlobStore, CompactionStep, Error as BlobError, ScrubStep, SegmentId};
use disk::Space;
use futures::future::BoxFuture;
use host::exit::{Exit, Failure, OrExit};
use jobs::{JobHealth, JobName, RoundError};
use log_lines::with_causes;
use mailstore::time::Timestamp;
use observability::Metrics;
use opentelemetry::metrics::Counter;
use throttle::{DiskJob, DiskPacer};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use scrub_status::{ScrubExtent, ScrubStatus};

/// Interval between blob compaction passes.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks whether the disk is filling.
const FILLING_INTERVAL: Duration = Duration::from_secs(2);
/// Delay before the first scrub, so that it does not compete with startup.
const SCRUB_DELAY: Duration = Duration::from_secs(10 * 60);
/// Bytes read per scrub step.
const SCRUB_STEP_BYTES: u64 = 1024 * 1024;
/// Interval between saves of a running scrub's position.
const SCRUB_SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// Compacts segments that are mostly garbage, until `stop`. Each pass also indexes one segment that an earlier version
/// left without an index. Between the passes, a filling disk is compacted more thoroughly, at a limited rate.
///
/// # Errors
///
/// Fails if the blob store is poisoned; what is durable is then unknown until a restart. Other errors are retried.
pub fn compact_blobs(
    blobs: BlobStore,
    bytes_per_second_max: u64,
    pacer: DiskPacer,
    health: JobHealth,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Failure>> {
    Box::pin(async move {
        let mut ticks = tokio::time::interval(COMPACTION_INTERVAL);
        let mut pause = FILLING_INTERVAL;
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                () = tokio::time::sleep(pause) => {
                    let step = run_step(&blobs, &pacer, BlobStore::filling_step);
                    let step = health.watch(JobName::ThoroughCompaction, step).await?;
                    pause = match step {
                        Ok(CompactionStep::Copied(bytes)) => pause_after(bytes, bytes_per_second_max),
                        Ok(CompactionStep::Removed(_)) => Duration::ZERO,
                        Ok(CompactionStep::Idle) => FILLING_INTERVAL,
                        Err(_) => COMPACTION_INTERVAL / 2,
                    };
                    health.record(JobName::ThoroughCompaction, step.map(drop));
                    continue;
                }
                _ = ticks.tick() => {}
            }
            let pass = health.watch(JobName::Compaction, compaction_pass(&blobs, &pacer, &stop)).await?;
            health.record(JobName::Compaction, pass);
        }
    })
}

/// Compacts until nothing is left, and indexes one segment. The inner error is one that a later pass may not meet.
async fn compaction_pass(
    blobs: &BlobStore,
    pacer: &DiskPacer,
    stop: &CancellationToken,
) -> Result<Result<(), RoundError>, Failure> {
    let compacted = loop {
        match run_step(blobs, pacer, BlobStore::compaction_step).await? {
            Ok(step) if step != CompactionStep::Idle && !stop.is_cancelled() => {}
            last => break last,
        }
    };
    let indexed = blobs.clone();
    let pace = pacer.pace(DiskJob::Compaction);
    let indexed = tokio::task::spawn_blocking(move || pace.step(|| indexed.index_step())).await;
    let indexed = indexed.or_exit(Exit::TemporaryFailure, "blob indexing")?;
    Ok(compacted.and(indexed.map(drop).map_err(RoundError::from)))
}

/// Runs one step. The inner error is one that a later step may not meet.
async fn run_step(
    blobs: &BlobStore,
    pacer: &DiskPacer,
    step: fn(&BlobStore) -> Result<CompactionStep, BlobError>,
) -> Result<Result<CompactionStep, RoundError>, Failure> {
    // Close to the reserve, users need the space more than the disk's time.
    let has_room = blobs.space().is_ok_and(Space::has_room);
    let pace = pacer.pace(has_room.then_some(DiskJob::Compaction));
    pace.ready().await;
    let blobs = blobs.clone();
    let step = tokio::task::spawn_blocking(move || pace.step(|| step(&blobs))).await;
    match step.or_exit(Exit::TemporaryFailure, "compaction")? {
        Ok(step) => Ok(Ok(step)),
        Err(error @ BlobError::Poisoned { .. }) => Err(error).or_exit(Exit::Io, "blobs"),
        Err(error) => Ok(Err(error.into())),
    }
}

/// The schedule and rate of scrubbing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubPace {
    /// Time from the end of one pass to the start of the next.
    pub interval: Duration,
    /// Read rate limit.
    pub bytes_per_second_max: u64,
}

impl ScrubPace {
    fn pause_after(self, bytes: u64) -> Duration {
        pause_after(bytes, self.bytes_per_second_max)
    }
}

/// Durably replaces the saved state of the scrub. Blocks.
pub type SaveScrubState = Arc<dyn Fn(&[u8]) + Send + Sync>;

/// Carries the scrub across restarts.
pub struct ScrubProgress {
    /// The state that was saved last; empty if there is none.
    pub saved: Vec<u8>,
    /// Saves the state.
    pub save: SaveScrubState,
    /// The current time.
    pub now: Timestamp,
}

/// Where the scrub stands. The encodings differ in length, also from that of a position up to 0.4.0, whose pass begins again.
#[derive(Clone, Copy)]
enum ScrubState {
    /// A pass has verified the blobs up to the one at this offset.
    After(SegmentId, u64),
    /// The last pass ended at this time.
    Finished(Timestamp),
}

impl ScrubState {
    fn encode(self) -> Vec<u8> {
        match self {
            Self::After(segment, offset) => [segment.0, offset].map(u64::to_le_bytes).concat(),
            Self::Finished(time) => time.0.to_le_bytes().to_vec(),
        }
    }

    fn decode(saved: &[u8]) -> Option<Self> {
        let (number, rest) = saved.split_first_chunk()?;
        let number = u64::from_le_bytes(*number);
        match rest {
            [] => Some(Self::Finished(Timestamp(number))),
            offset => Some(Self::After(SegmentId(number), u64::from_le_bytes(offset.try_into().ok()?))),
        }
    }
}

/// Returns how long to sleep after `bytes` to stay within a rate limit.
pub(crate) fn pause_after(bytes: u64, bytes_per_second_max: u64) -> Duration {
    let micros = bytes.saturating_mul(1_000_000) / bytes_per_second_max.max(1);
    Duration::from_micros(micros)
}

/// Returns the counter of corrupt blobs, initialized to zero so that the first increase is visible.
pub fn damage_counter(metrics: Option<&Metrics>) -> Option<Counter<u64>> {
    let counter = metrics?.meter("server").u64_counter("facteur_blobs_damaged").build();
    counter.add(0, &[]);
    Some(counter)
}

/// The recipients of the scrub's reports of corrupt blobs.
pub struct DamageReports<F> {
    /// Counts the corrupt blobs.
    pub damaged: Option<Counter<u64>>,
    /// Is called with the group and the ID of each.
    pub report: F,
}

/// Repeatedly verifies every blob against its hash, until `stop`. A corrupt blob is no longer served and is passed to
/// `report`, so that the node fetches it from another replica if there is one. A restart continues the pass or the pause
/// that it interrupted.
///
/// # Errors
///
/// Corruption is not an error: it is logged, and all other blobs are still served.
pub async fn scrub_blobs(
    blobs: BlobStore,
    pace: ScrubPace,
    pacer: DiskPacer,
    progress: ScrubProgress,
    reports: DamageReports<impl Fn(mailstore::GroupId, mailstore::BlobId)>,
    health: JobHealth,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let DamageReports { damaged, report } = reports;
    let (mut pause, position) = match ScrubState::decode(&progress.saved) {
        None => (SCRUB_DELAY, None),
        Some(ScrubState::After(segment, offset)) => (SCRUB_DELAY, Some((segment, offset))),
        Some(ScrubState::Finished(time)) => {
            let elapsed = Duration::from_millis(progress.now.0.saturating_sub(time.0));
            (pace.interval.saturating_sub(elapsed).max(SCRUB_DELAY), None)
        }
    };
    let mut scrub = blobs.scrub(position);
    let started = Instant::now();
    let mut saved_at = started;
    loop {
        let disk = pacer.pace(DiskJob::Scrub);
        let turn = futures::future::join(tokio::time::sleep(pause), disk.ready());
        if stop.run_until_cancelled(turn).await.is_none() {
            return Ok(());
        }
        let step = move || (disk.step(|| scrub.step(SCRUB_STEP_BYTES)), scrub);
        let step = health.watch(JobName::Scrub, tokio::task::spawn_blocking(step)).await;
        let (step, read_so_far) = step.or_exit(Exit::TemporaryFailure, "blob scrub")?;
        if let Err(error) = &step {
            tracing::warn!(error = with_causes(error), "failed to scrub blobs; will retry");
        }
        health.record(JobName::Scrub, step.as_ref().map(drop).map_err(RoundError::from));
        let step = step.unwrap_or(ScrubStep { bytes: SCRUB_STEP_BYTES, ..ScrubStep::default() });
        log_corruption(&step, damaged.as_ref());
        for (group, blob) in &step.corrupt {
            if let Ok(group) = u32::try_from(group.0) {
                report(mailstore::GroupId(group), mailstore::BlobId(blob.0));
            }
        }
        let state = match read_so_far.position() {
            _ if step.done => Some(ScrubState::Finished(progress.now.after(started.elapsed()))),
            Some((segment, offset)) if saved_at.elapsed() >= SCRUB_SAVE_INTERVAL => {
                Some(ScrubState::After(segment, offset))
            }
            Some(_) | None => None,
        };
        if let Some(state) = state {
            let save = Arc::clone(&progress.save);
            let saved = tokio::task::spawn_blocking(move || save(&state.encode()));
            let saved = health.watch(JobName::Scrub, saved).await;
            saved.or_exit(Exit::TemporaryFailure, "blob scrub")?;
            saved_at = Instant::now();
        }
        (pause, scrub) = if step.done {
            (pace.interval, blobs.scrub(None))
        } else {
            (pace.pause_after(step.bytes), read_so_far)
        };
    }
}

/// Logs and counts corrupt blobs.
fn log_corruption(step: &ScrubStep, damaged: Option<&Counter<u64>>) {
    for (group, blob) in &step.corrupt {
        tracing::error!(
            group = group.0,
            %blob,
            "scrub found a corrupt blob; it is no longer served"
        );
    }
    if let Some(damaged) = damaged {
        damaged.add(u64::try_from(step.corrupt.len()).unwrap_or(u64::MAX), &[]);
    }
}

#[cfg(test)]
mod tests {
    use blobstore::{BlobStoreOptions, Engine, GroupId, UnixSeconds};
    use sim_disk::SimDisk;

    use super::*;
    use crate::disk_path;

    /// Eight groups share the segments, so each stays seven eighths live when one leaves.
    #[tokio::test(start_paused = true)]
    async fn departed_group_frees_its_space_only_on_a_filling_disk() {
        for (count, size) in [(4_000, 300), (160, 20_000), (24, 300_000)] {
            let disk = SimDisk::new(7);
            let options = BlobStoreOptions {
                segment_bytes: 1 << 20,
                reserve_bytes: 4 << 20,
                ..BlobStoreOptions::default()
            };
            let opened = Engine::open(Arc::new(disk.clone()), disk_path("blobs"), options);
            let blobs = BlobStore::inline(opened.expect("opened").0);
            let compact = async || {
                let compaction = compact_blobs(
                    blobs.clone(),
                    1 << 20,
                    DiskPacer::default(),
                    JobHealth::default(),
                    CancellationToken::new(),
                );
                assert!(tokio::time::timeout(COMPACTION_INTERVAL * 2, compaction).await.is_err());
                blobs.usage()
            };
            let mut noise = blake3::Hasher::new().finalize_xof();
            let mut body = vec![0; size];
            for number in 0..count {
                noise.fill(&mut body);
                blobs.put(GroupId(number % 8), &body, UnixSeconds(1)).expect("stored");
            }
            blobs.sweep(GroupId(0), &|_| false, UnixSeconds(2)).expect("swept");
            blobs.seal().expect("sealed");
            let roomy = compact().await;
            // The disk stays below its reserve, so compaction has to end by itself.
            disk.set_capacity_bytes(roomy.bytes + (3 << 20));
            let filling = compact().await;
            assert!(filling.live_bytes * 100 >= filling.bytes * 94, "{size}: {filling:?}");
            assert!(size < 4096 || filling.bytes * 100 < roomy.bytes * 92, "{size}: {roomy:?}, {filling:?}");
            assert_eq!(blobs.filling_step().expect("a step"), CompactionStep::Idle);
        }
    }

    #[test]
    fn pauses_enforce_the_rate_limit() {
        let pace = ScrubPace { interval: Duration::ZERO, bytes_per_second_max: 4 * SCRUB_STEP_BYTES };
        assert_eq!(pace.pause_after(SCRUB_STEP_BYTES), Duration::from_millis(250));
        assert_eq!(pace.pause_after(0), Duration::ZERO);
    }

    /// Waits for a full scrub pass on a paused clock, which does not advance while blocking threads run.
    #[tokio::test(start_paused = true)]
    async fn scrub_reports_and_counts_corrupt_blobs() {
        let disk = SimDisk::new(7);
        let opened = Engine::open(Arc::new(disk.clone()), disk_path("blobs"), BlobStoreOptions::default());
        let blobs = BlobStore::inline(opened.expect("opened").0);
        let mut body = vec![0; 65_537];
        let mut noise = blake3::Hasher::new().finalize_xof();
        noise.fill(&mut body);
        let blob = blobs.put(GroupId(1), &body, UnixSeconds(1)).expect("stored");
        let segment = disk_path("blobs").join("0000000000000001.blobs").expect("a name");
        assert!(disk.flip_bits(&segment, 20_000, 1));
        let metrics = Metrics::new().expect("made");
        let damaged = damage_counter(Some(&metrics));
        let stop = CancellationToken::new();
        let pace = ScrubPace { interval: Duration::from_secs(3600), bytes_per_second_max: 1 };
        let reported = parking_lot::Mutex::new(Vec::new());
        let report =
            |group: mailstore::GroupId, blob: mailstore::BlobId| reported.lock().push((group.0, blob.0));
        let progress = ScrubProgress { saved: Vec::new(), save: Arc::new(|_| ()), now: Timestamp(0) };
        let rounds = scrub_blobs(
            blobs.clone(),
            pace,
            DiskPacer::default(),
            progress,
            DamageReports { damaged, report },
            JobHealth::default(),
            stop.clone(),
        );
        let over = async {
            tokio::time::sleep(SCRUB_DELAY + Duration::from_secs(1800)).await;
            stop.cancel();
        };
        let (ended, ()) = tokio::join!(rounds, over);
        ended.expect("a graceful stop");
        assert!(!blobs.contains(GroupId(1), &blob).expect("a lookup"));
        assert_eq!(*reported.lock(), [(1, blob.0)]);
        let text = metrics.text().expect("written");
        assert!(text.contains("facteur_blobs_damaged_total 1\n"), "{text}");
    }

    /// The scrub reports a damaged blob when it reads it, which shows what it has read.
    #[tokio::test(start_paused = true)]
    async fn scrub_continues_its_pass_and_its_pause_after_a_restart() {
        const BLOB_BYTES: u64 = SCRUB_STEP_BYTES * 3 / 4;
        let hours = |count: u64| Duration::from_secs(count * 3600);
        let disk = SimDisk::new(7);
        let opened = Engine::open(Arc::new(disk.clone()), disk_path("blobs"), BlobStoreOptions::default());
        let blobs = BlobStore::inline(opened.expect("opened").0);
        let mut body = vec![0; BLOB_BYTES.try_into().expect("small")];
        blake3::Hasher::new().finalize_xof().fill(&mut body);
        for group in 0..4 {
            blobs.put(GroupId(group), &body, UnixSeconds(1)).expect("stored");
        }
        let saved = Arc::new(parking_lot::Mutex::new(Vec::new()));
        // Runs a process from this hour on, and returns the groups in which it found damage.
        let run = async |start: u64, time: Duration| {
            let (stop, target) = (CancellationToken::new(), Arc::clone(&saved));
            let progress = ScrubProgress {
                saved: saved.lock().clone(),
                save: Arc::new(move |state| *target.lock() = state.to_vec()),
                now: Timestamp(0).after(hours(start)),
            };
            let pace = ScrubPace { interval: hours(100), bytes_per_second_max: 1024 };
            let found = parking_lot::Mutex::new(Vec::new());
            let report = |group: mailstore::GroupId, _| found.lock().push(group.0);
            let scrub = scrub_blobs(
                blobs.clone(),
                pace,
                DiskPacer::default(),
                progress,
                DamageReports { damaged: None, report },
                JobHealth::default(),
                stop,
            );
            assert!(tokio::time::timeout(time, scrub).await.is_err());
            found.into_inner()
        };
        assert_eq!(run(0, SCRUB_DELAY + Duration::from_secs(1)).await, [0; 0]);
        let segment = disk_path("blobs").join("0000000000000001.blobs").expect("a name");
        for group in [0, 3] {
            assert!(disk.flip_bits(&segment, group * BLOB_BYTES + BLOB_BYTES / 2, 1));
        }
        assert_eq!(run(1, hours(2)).await, [3], "the first blob is not read again");
        assert_eq!(run(50, hours(50)).await, [0; 0], "the pause continues");
        assert_eq!(run(100, hours(4)).await, [0, 3], "and ends on time");
    }
}
