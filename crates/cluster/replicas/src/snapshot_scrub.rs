//! The scrub of snapshots: verifies that of each replica in turn, so that a damaged one is rewritten while the tables are intact.

use std::time::Duration;

use async_trait::async_trait;
use consensus::{CheckStep, ReplicaId, SnapshotCheck};
use futures::future::BoxFuture;
use jobs::{Job, JobName, Round, RoundError, Runner, Schedule};
use mailstore::GroupId;
use mailstore::time::Timestamp;
use throttle::DiskJob;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::stored_content::BackgroundJob;
use crate::{Content, Replicas, Replication};

const SCHEDULE: Schedule = Schedule::new(JobName::SnapshotScrub, Duration::from_secs(1), IDLE_PAUSE);
/// A pass does not compete with the start of the process, unless the interval between passes is shorter still.
const START_DELAY: Duration = Duration::from_mins(10);
/// Between passes, the job looks this often for a damaged snapshot that is not being replaced.
const IDLE_PAUSE: Duration = Duration::from_secs(10);
const STEP_BYTES: u64 = 1024 * 1024;

/// The inputs of [`Replicas::scrub_snapshots`].
pub struct SnapshotScrubOptions {
    /// Time from the end of one pass to the start of the next. Without it, the job only reports damage that is not repaired.
    pub interval: Option<Duration>,
    /// Read rate limit.
    pub bytes_per_second_max: u64,
    /// The current time.
    pub now: Timestamp,
    /// The replicas whose snapshots are already known to be damaged.
    pub damaged: Vec<ReplicaId>,
    /// Called for each of those, and for each damaged snapshot that a pass finds.
    pub count_damage: Box<dyn Fn() + Send + Sync>,
}

/// Where the scrub stands. The encodings differ in length.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Position {
    /// A pass has verified the groups before this one.
    Before(GroupId),
    /// The last pass ended at this time.
    Finished(Timestamp),
}

struct SnapshotScrub {
    replicas: Replicas,
    options: SnapshotScrubOptions,
    started: Instant,
    position: Position,
    saved: Position,
    /// The group that is being verified.
    check: Option<(GroupId, SnapshotCheck)>,
}

impl Replicas {
    /// Repeatedly verifies the snapshots, until `stop`. Call it once the replicas have started. A restart continues the pass or the
    /// pause that it interrupted.
    pub fn scrub_snapshots(
        &self,
        options: SnapshotScrubOptions,
        stop: CancellationToken,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for (_, replica, snapshot) in self.snapshots() {
                if options.damaged.contains(&replica) {
                    snapshot.mark_damaged();
                    (options.count_damage)();
                }
            }
            let content = self.content().clone();
            let saved = self.blocking().run(move || content.progress(BackgroundJob::SnapshotScrub));
            let saved = saved.await.ok().flatten().and_then(|saved| Position::decode(&saved));
            let position = saved.unwrap_or(Position::START);
            let job = SnapshotScrub {
                replicas: self.clone(),
                options,
                started: Instant::now(),
                position,
                saved: position,
                check: None,
            };
            let mut runner = Runner::new(self.jobs());
            runner.spawn(SCHEDULE, job);
            runner.run(stop).await;
        })
    }
}

#[async_trait]
impl Job for SnapshotScrub {
    async fn round(&mut self) -> Round {
        if let Some((group, check)) = self.check.take() {
            return self.step(group, check).await;
        }
        let snapshots = self.replicas.snapshots();
        // Only this process knows of the damage, so the position is not saved. A pass that went on would count as a success.
        if let Some((group, ..)) = snapshots.iter().find(|(.., snapshot)| snapshot.is_damaged()) {
            return Err(RoundError::of(
                format_args!("group {}", group.0),
                "its snapshot is damaged, and has not been written again yet",
            ));
        }
        self.save().await?;
        let Some(first) = self.due_group() else {
            let interval = self.options.interval;
            return Ok(interval.map_or(IDLE_PAUSE, |interval| interval.min(IDLE_PAUSE)));
        };
        match snapshots.iter().find(|(group, ..)| *group >= first) {
            Some((group, _, snapshot)) => self.check = Some((*group, snapshot.check())),
            None => {
                tracing::info!("the scrub has verified all snapshots");
                self.position = Position::Finished(self.now());
            }
        }
        Ok(Duration::ZERO)
    }
}

impl SnapshotScrub {
    fn now(&self) -> Timestamp {
        self.options.now.after(self.started.elapsed())
    }

    /// Returns the group at which a pass continues, if one is due.
    fn due_group(&self) -> Option<GroupId> {
        let interval = self.options.interval?;
        if self.started.elapsed() < START_DELAY.min(interval) {
            return None;
        }
        match self.position {
            Position::Before(group) => Some(group),
            Position::Finished(time) => (time.after(interval) <= self.now()).then_some(GroupId(0)),
        }
    }

    async fn step(&mut self, group: GroupId, mut check: SnapshotCheck) -> Round {
        let pace = self.replicas.content().pacer().pace(DiskJob::Scrub);
        pace.ready().await;
        let step = move || (pace.step(|| check.step(STEP_BYTES)), check);
        let (step, check) = self.replicas.blocking().run(step).await?;
        let next = Position::Before(GroupId(group.0 + 1));
        let bytes = match step? {
            CheckStep::Read(bytes) => {
                self.check = Some((group, check));
                bytes
            }
            CheckStep::Finished(bytes) => {
                self.position = next;
                bytes
            }
            CheckStep::Damaged => {
                (self.options.count_damage)();
                self.position = next;
                STEP_BYTES
            }
        };
        let micros = bytes.saturating_mul(1_000_000) / self.options.bytes_per_second_max.max(1);
        Ok(Duration::from_micros(micros))
    }

    async fn save(&mut self) -> Result<(), RoundError> {
        if self.saved != self.position {
            let content = self.replicas.content().clone();
            let encoded = self.position.encode();
            let save = move || content.save_progress(BackgroundJob::SnapshotScrub, &encoded);
            self.replicas.blocking().run(save).await?;
            self.saved = self.position;
        }
        Ok(())
    }
}

impl Position {
    const START: Self = Self::Before(GroupId(0));

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Before(group) => group.0.to_le_bytes().to_vec(),
            Self::Finished(time) => time.0.to_le_bytes().to_vec(),
        }
    }

    fn decode(saved: &[u8]) -> Option<Self> {
        match saved.try_into() {
            Ok(group) => Some(Self::Before(GroupId(u32::from_le_bytes(group)))),
            Err(_) => Some(Self::Finished(Timestamp(u64::from_le_bytes(saved.try_into().ok()?)))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_round_trips() {
        for position in [Position::Before(GroupId(7)), Position::Finished(Timestamp(7))] {
            assert_eq!(Position::decode(&position.encode()), Some(position));
        }
        assert_eq!(Position::decode(&[]), None);
    }
}
