//! The slot move protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use consensus::ReplicaId;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, FuturesUnordered};
use jobs::RoundError;
use mailstore::command::Subject;
use mailstore::slots::{MoveId, SlotCommand, SlotState, SlotStep};
use mailstore::{GroupId, StoreError, Takeover};
use mailstore_engine::read;
use mailstore_engine::rows::{MemoryRows, Rows};
use parking_lot::Mutex;
use rpc::{GroupView, SlotMove};
use tokio::time::Instant;
use topology::MoveOutcome;

use crate::replicas::{Replicas, voters_of};
use crate::rounds::{GroupFailures, WaitReasons, awaited_replica};

/// The source is frozen after a pass that copied at most this many subjects.
const LAST_PASS_SUBJECTS: u64 = 32;
/// The source is also frozen after this many complete passes that have copied more: they are not getting any shorter.
const BUSY_PASSES_MAX: u32 = 10;
/// A move is aborted after failing for this long for a cause that is no outage, such as rows that cannot be read.
const FAILURE_TIME_MAX: Duration = Duration::from_mins(1);
/// How long the source may stay frozen before the move is aborted: long enough for a leader election in each group
/// involved, and far below client timeouts.
const FREEZE_TIME_MAX: Duration = Duration::from_secs(10);
/// Interval between checks for missing blobs while the source is frozen.
const FROZEN_PAUSE: Duration = Duration::from_millis(20);
/// Timeout for a node to report whether it leads.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum moves processed concurrently.
const CONCURRENT_MOVES_MAX: usize = 4;

/// A move as recorded in the ledger.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedMove {
    /// The slots, source and target.
    pub slots: SlotMove,
    /// The outcome so far.
    pub stage: SlotStage,
}

/// The outcome of a move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlotStage {
    /// Undecided: the source owns the slots, and the move may be aborted.
    Open,
    /// Committed: the target owns the slots as of this epoch of the slot map.
    Decided {
        /// The epoch.
        epoch: u64,
    },
    /// Aborted: the source keeps the slots.
    Aborted,
}

/// The state of a move's source during a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The source serves the slots, so the copy may take its time.
    Serving,
    /// The slots' writes wait for the copy.
    Frozen,
}

/// Records moves and decides their outcome. The first decision is final.
#[async_trait]
pub trait SlotLedger: Send + Sync {
    /// Returns the moves that are not closed, oldest first.
    async fn moves(&self) -> Result<Vec<RecordedMove>, StoreError>;

    /// Commits a move, unless the target has since lost one of the `holders`, which have fetched its blobs. Returns an
    /// epoch in which the target owns the slots.
    ///
    /// # Errors
    /// When the commit is not confirmed, or the move was aborted.
    async fn decide(&self, moving: MoveId, holders: &[ReplicaId]) -> Result<u64, StoreError>;

    /// Aborts a move.
    ///
    /// # Errors
    /// When the abort is not confirmed, or the move was committed.
    async fn abort(&self, moving: MoveId) -> Result<(), StoreError>;

    /// Removes a move whose cleanup is complete.
    ///
    /// # Errors
    /// When the removal is not confirmed.
    async fn close(&self, moving: MoveId) -> Result<(), StoreError>;
}

/// Executes slot moves. Every step is idempotent and safe against a concurrent mover.
pub struct SlotMover<L> {
    replicas: Replicas,
    ledger: L,
    /// By the source of each move.
    waits: WaitReasons,
    attempts: Mutex<BTreeMap<MoveId, Attempt>>,
}

/// How a move's passes have gone under this mover.
#[derive(Default)]
struct Attempt {
    busy_passes: u32,
    failing_since: Option<Instant>,
}

impl<L: SlotLedger> SlotMover<L> {
    /// Returns a mover that uses the peers of these replicas.
    #[must_use]
    pub fn new(replicas: Replicas, ledger: L) -> Self {
        Self { replicas, ledger, waits: WaitReasons::of("slot move"), attempts: Mutex::default() }
    }

    /// Advances every runnable move for a bounded time. A failure of one does not stop the others.
    ///
    /// # Errors
    /// When the ledger is unavailable, or a step has failed.
    pub fn round(&self) -> BoxFuture<'_, Result<(), RoundError>> {
        Box::pin(async move {
            let moves = runnable_moves(self.ledger.moves().await?);
            self.waits.retain(|from| moves.iter().any(|recorded| recorded.slots.from == from));
            self.attempts
                .lock()
                .retain(|moving, _| moves.iter().any(|recorded| recorded.slots.moving == *moving));
            let steps = stream::iter(moves).map(|recorded| async move {
                let error = self.step(&recorded).await.err()?;
                self.waits.set(recorded.slots.from, &error.to_string());
                Some((recorded.slots.from, error))
            });
            let failed: Vec<_> = steps.buffer_unordered(CONCURRENT_MOVES_MAX).collect().await;
            let mut failures = GroupFailures::default();
            for (from, error) in failed.into_iter().flatten() {
                if awaited_replica(&error).is_none() {
                    failures.add(from, error);
                }
            }
            failures.into_result()
        })
    }

    /// Advances a move for a bounded time.
    ///
    /// # Errors
    /// Errors of the nodes involved or of the ledger. The caller retries the step.
    pub fn step<'a>(&'a self, recorded: &'a RecordedMove) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let slots = &recorded.slots;
            match recorded.stage {
                SlotStage::Open => self.copy(slots).await,
                SlotStage::Decided { epoch } => {
                    self.hand_off_slots(slots, epoch).await?;
                    self.close(slots, slots.from).await
                }
                SlotStage::Aborted => {
                    self.undo(slots).await?;
                    self.close(slots, slots.to).await
                }
            }
        })
    }

    /// Runs a copy pass, and cuts over when little is left.
    async fn copy(&self, slots: &SlotMove) -> Result<(), StoreError> {
        // If a previous mover left the source frozen, clients are blocked, so go straight to the cutover.
        if !self.is_frozen(slots).await? {
            let is_ready = self.copy_ahead(slots).await;
            match (self.is_hopeless(slots, is_ready.as_ref().err()), is_ready) {
                (true, Err(error)) => return self.abort(slots, &error).await,
                (_, Err(error)) => return Err(error),
                (_, Ok(false)) => return Ok(()),
                (_, Ok(true)) => {}
            }
        }
        let frozen = Instant::now();
        let cut_over = tokio::time::timeout(FREEZE_TIME_MAX, self.cut_over(slots));
        let outcome =
            cut_over.await.unwrap_or(Err(StoreError::unavailable("timed out copying the final changes")));
        match outcome {
            Ok(epoch) => {
                self.hand_off_slots(slots, epoch).await?;
                tracing::info!(
                    moving = slots.moving.0,
                    slots = slots.slots.len(),
                    from = slots.from.0,
                    to = slots.to.0,
                    frozen = ?frozen.elapsed(),
                    "slot move completed"
                );
                self.close(slots, slots.from).await
            }
            Err(error) => self.abort(slots, &error).await,
        }
    }

    /// The ledger decides between commit and abort. If a commit won the race, this fails, and the next round follows that decision.
    async fn abort(&self, slots: &SlotMove, error: &StoreError) -> Result<(), StoreError> {
        self.ledger.abort(slots.moving).await?;
        tracing::warn!(moving = slots.moving.0, %error, "slot move aborted");
        self.undo(slots).await
    }

    /// Records the error of a pass, if any, and returns whether the move has failed in that way for too long.
    fn is_hopeless(&self, slots: &SlotMove, error: Option<&StoreError>) -> bool {
        let is_lasting = matches!(error, Some(StoreError::Rejected(_) | StoreError::Internal(_)));
        let mut attempts = self.attempts.lock();
        let since = &mut attempts.entry(slots.moving).or_default().failing_since;
        *since = is_lasting.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since| since.elapsed() >= FAILURE_TIME_MAX)
    }

    /// Records a complete pass that has copied much, and returns whether another may be shorter.
    fn may_settle(&self, slots: &SlotMove) -> bool {
        let mut attempts = self.attempts.lock();
        let passes = &mut attempts.entry(slots.moving).or_default().busy_passes;
        *passes = passes.saturating_add(1);
        *passes < BUSY_PASSES_MAX
    }

    /// Returns whether this move has frozen the source.
    async fn is_frozen(&self, slots: &SlotMove) -> Result<bool, StoreError> {
        let header = self.replicas.at_slot_leader(slots.from, |source| async move {
            source.subject_rows(slots.from, Subject::Header, None, None, None).await
        });
        let mut rows = MemoryRows::new();
        for (key, value) in header.await?.rows {
            rows.put(key.to_vec(), value);
        }
        let states = read::slot_states(&rows).map_err(StoreError::from)?;
        let frozen =
            |state| matches!(state, SlotState::Frozen { move_id: moving, .. } if moving == slots.moving);
        Ok(states.into_iter().any(|(_, state)| frozen(state)))
    }

    /// Copies while the source keeps serving, and returns whether little is left.
    async fn copy_ahead(&self, slots: &SlotMove) -> Result<bool, StoreError> {
        if !self.may_step(slots).await {
            return Ok(false);
        }
        self.propose_step(slots, slots.to, SlotStep::Accept { from: slots.from }).await?;
        let copied = self.copy_once(slots, Source::Serving).await?;
        let complete = self.quorum_with_blobs(slots, copied.upto, Source::Serving).await?.is_some();
        // A pass that has not reached every subject makes progress, and does not wait.
        if copied.remaining > 0 {
            return Ok(false);
        }
        let reason = if !complete {
            "no quorum of the target has all bodies yet"
        } else if copied.copied > LAST_PASS_SUBJECTS && self.may_settle(slots) {
            "too many of its accounts have changed during the last pass"
        } else if !self.replicas.standbys_have_copy(slots, copied.upto, Source::Serving).await {
            "the second site does not have all bodies yet"
        } else {
            return Ok(true);
        };
        self.waits.set(slots.from, reason);
        Ok(false)
    }

    /// Returns whether the second site has all steps so far.
    async fn may_step(&self, slots: &SlotMove) -> bool {
        let may_step = self.replicas.may_step(slots).await;
        if !may_step {
            self.waits.set(slots.from, "the second site has not confirmed its last step");
        }
        may_step
    }

    /// Freezes the source, copies the final changes and commits. From here on the source may only be thawed by aborting
    /// the move, since another mover may be about to commit.
    async fn cut_over(&self, slots: &SlotMove) -> Result<u64, StoreError> {
        self.propose_step(slots, slots.from, SlotStep::Freeze { to: slots.to }).await?;
        let upto = loop {
            let copied = self.copy_once(slots, Source::Frozen).await?;
            if copied.remaining == 0 {
                break copied.upto;
            }
        };
        let holders = loop {
            match self.quorum_with_blobs(slots, upto, Source::Frozen).await? {
                Some(holders) => break holders,
                None => tokio::time::sleep(FROZEN_PAUSE).await,
            }
        };
        if self.replicas.standbys_have_copy(slots, upto, Source::Frozen).await {
            self.ledger.decide(slots.moving, &holders).await
        } else {
            Err(StoreError::unavailable("the second site has not confirmed the final changes"))
        }
    }

    /// Applies a commit to both groups. The source releases the slots first, so that they never have two owners.
    async fn hand_off_slots(&self, slots: &SlotMove, epoch: u64) -> Result<(), StoreError> {
        let release = SlotStep::Release { epoch, to: slots.to };
        self.propose_step(slots, slots.from, release).await?;
        self.propose_step(slots, slots.to, SlotStep::Own).await
    }

    async fn undo(&self, slots: &SlotMove) -> Result<(), StoreError> {
        let takeover = self.replicas.takeover();
        if slots.moving.0 < takeover.0 {
            return self.take_back(slots, takeover).await;
        }
        self.propose_step(slots, slots.from, SlotStep::Thaw).await?;
        self.propose_step(slots, slots.to, SlotStep::Refuse).await
    }

    /// Undoes a move from before a takeover, whose groups may have acted on a decision that was lost.
    async fn take_back(&self, slots: &SlotMove, takeover: Takeover) -> Result<(), StoreError> {
        let aborted = topology::SlotMove {
            slots: slots.slots.clone(),
            from: slots.from,
            to: slots.to,
            outcome: MoveOutcome::Aborted,
        };
        let renumbered = |moving| SlotMove { moving, ..slots.clone() };
        for (group, command) in aborted.settling_steps(slots.moving, takeover) {
            match self.propose_step(&renumbered(command.move_id), group, command.step).await {
                Ok(()) | Err(StoreError::Rejected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        // These are rejected unless the source owns the slots, and the target does not.
        let back = renumbered(MoveId(takeover.0));
        self.propose_step(&back, slots.from, SlotStep::Thaw).await?;
        self.propose_step(&back, slots.to, SlotStep::Refuse).await
    }

    /// Deletes the leftover rows in the group that does not own the slots, then closes the move.
    async fn close(&self, slots: &SlotMove, left: GroupId) -> Result<(), StoreError> {
        if !self.may_step(slots).await {
            return Ok(());
        }
        let cleared = self.replicas.at_slot_leader(left, |leader| async move {
            leader.clear_slots(left, slots.slots.clone()).await
        });
        if cleared.await? && self.may_step(slots).await {
            self.ledger.close(slots.moving).await?;
            self.waits.retain(|from| from != slots.from);
        }
        Ok(())
    }

    async fn propose_step(&self, slots: &SlotMove, group: GroupId, step: SlotStep) -> Result<(), StoreError> {
        let command = SlotCommand { move_id: slots.moving, slots: slots.slots.clone(), step };
        self.replicas.commit_slot_step(group, &command).await
    }

    async fn copy_once(&self, slots: &SlotMove, source: Source) -> Result<rpc::CopyProgress, StoreError> {
        self.replicas
            .at_slot_leader(slots.to, |leader| async move {
                leader.copy_slots(slots.clone(), source == Source::Frozen).await
            })
            .await
    }

    /// Returns a majority of the target's voters that has all blobs that the arrived rows reference, up to a log index.
    async fn quorum_with_blobs(
        &self,
        slots: &SlotMove,
        upto: u64,
        source: Source,
    ) -> Result<Option<Vec<ReplicaId>>, StoreError> {
        let Some(view) = self.view_of(slots.to).await else {
            return Err(StoreError::unavailable("the target group has no leader"));
        };
        if view.changing {
            return Ok(None);
        }
        let voters = voters_of(&view);
        let asked = voters.iter().map(|(replica, node)| async move {
            let control = self.replicas.slots_of(*node)?;
            let progress = control.fetch_slot_content(slots.clone(), upto, source == Source::Serving).await;
            let complete = progress
                .inspect_err(|error| tracing::debug!(node = node.0, %error, "failed to query a replica's blob progress"))
                .is_ok_and(|progress| progress.is_complete());
            complete.then_some(*replica)
        });
        // There is no need to wait for slow or unreachable replicas.
        let mut asked: FuturesUnordered<_> = asked.collect();
        let mut holders = Vec::new();
        while let Some(holder) = asked.next().await {
            holders.extend(holder);
            if holders.len() > voters.len() / 2 {
                return Ok(Some(holders));
            }
        }
        Ok(None)
    }

    /// Returns a group's status as reported by its leader.
    async fn view_of(&self, group: GroupId) -> Option<GroupView> {
        for node in self.replicas.likely_leaders(group) {
            let Some(control) = self.replicas.groups_of(node) else {
                continue;
            };
            let asked = tokio::time::timeout(STATUS_TIMEOUT, control.group_status(group)).await;
            if let Ok(Ok(view)) = asked
                && view.leads
            {
                return Some(view);
            }
        }
        None
    }
}

/// Picks the moves that share no group with an older one. So a group takes part in one move at a time, and a started
/// move runs until it is closed; its source is never left frozen for another move.
fn runnable_moves(mut moves: Vec<RecordedMove>) -> Vec<RecordedMove> {
    let mut taken = BTreeSet::new();
    moves.retain(|recorded| {
        let groups = [recorded.slots.from, recorded.slots.to];
        let free = groups.iter().all(|group| !taken.contains(group));
        taken.extend(groups);
        free
    });
    moves
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(moves: &[(u32, u32)], expected: &[u64]) {
        let recorded = moves.iter().zip(1..).map(|((from, to), number)| RecordedMove {
            slots: SlotMove {
                moving: MoveId(number),
                from: GroupId(*from),
                to: GroupId(*to),
                slots: Default::default(),
            },
            stage: SlotStage::Open,
        });
        let picked = runnable_moves(recorded.collect()).into_iter();
        let picked: Vec<u64> = picked.map(|recorded| recorded.slots.moving.0).collect();
        assert_eq!(picked, expected, "{moves:?}");
    }

    #[test]
    fn group_is_in_one_move_at_a_time() {
        check(&[], &[]);
        check(&[(1, 2), (1, 2), (2, 1), (3, 4)], &[1, 4]);
        // The second waits for the first, and the third must not be interrupted when the second starts.
        check(&[(1, 2), (2, 3), (3, 4)], &[1]);
    }
}
