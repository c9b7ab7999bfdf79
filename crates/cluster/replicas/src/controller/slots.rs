//! Drives the slot moves recorded in the topology.

use std::time::Duration;

use async_trait::async_trait;
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::ids::ReplicaId;
use mailstore::slots::MoveId;
use mailstore::{Rejection, StoreError};
use rpc::SlotMove;
use topology::{Command, CommandApplied, MoveOutcome, Topology};

use super::submit::log_rejection;
use crate::replicas::Replicas;
use crate::slots::{RecordedMove, SlotLedger, SlotMover, SlotStage};

/// Delay between rounds while slots are moving.
const PAUSE: Duration = Duration::from_millis(50);

/// Starts the job that moves slots whenever this node leads group 0, and checks for work every `interval`.
pub(super) fn spawn_mover(runner: &mut Runner, replicas: &Replicas, interval: Duration) {
    let job = SlotMoves {
        mover: SlotMover::new(replicas.clone(), TopologyLedger(replicas.clone())),
        replicas: replicas.clone(),
        interval,
    };
    // The source of a failed move may be frozen, so the pause does not grow.
    runner.spawn(Schedule::new(JobName::SlotMoves, PAUSE, PAUSE), job);
}

struct SlotMoves {
    mover: SlotMover<TopologyLedger>,
    replicas: Replicas,
    interval: Duration,
}

#[async_trait]
impl Job for SlotMoves {
    async fn round(&mut self) -> Round {
        // The cached topology suffices to see that there is nothing to do, and wakes no quiesced group.
        let known = self.replicas.topology_cache().get();
        if known.is_none_or(|known| known.moves.is_empty()) {
            return Ok(self.interval);
        }
        if self.replicas.leads_topology() {
            self.mover.round().await?;
        }
        // Poll quickly during a move: a new leader may inherit frozen slots, which block clients.
        Ok(PAUSE)
    }
}

/// The ledger backed by the topology, on the leader of group 0.
struct TopologyLedger(Replicas);

impl TopologyLedger {
    async fn submit(&self, command: Command) -> Result<CommandApplied, StoreError> {
        applied(&command, self.0.change_topology(&command).await?)
    }
}

fn applied(
    command: &Command,
    reply: Result<CommandApplied, topology::Rejection>,
) -> Result<CommandApplied, StoreError> {
    log_rejection(command, reply);
    reply.map_err(|_| StoreError::Rejected(Rejection::SlotStep))
}

#[async_trait]
impl SlotLedger for TopologyLedger {
    async fn moves(&self) -> Result<Vec<RecordedMove>, StoreError> {
        let topology = self.0.read_topology().await?;
        let moves = topology.map(|topology| topology.moves).unwrap_or_default();
        let recorded = moves.into_iter().map(|(moving, moved)| RecordedMove {
            slots: SlotMove { moving, from: moved.from, to: moved.to, slots: moved.slots },
            stage: match moved.outcome {
                MoveOutcome::Open => SlotStage::Open,
                MoveOutcome::Done(epoch) => SlotStage::Decided { epoch: epoch.0 },
                MoveOutcome::Aborted => SlotStage::Aborted,
            },
        });
        Ok(recorded.collect())
    }

    async fn decide(&self, moving: MoveId, holders: &[ReplicaId]) -> Result<u64, StoreError> {
        let still_holds = |topology: &Topology| {
            let target = topology.moves.get(&moving).and_then(|moved| topology.groups.get(&moved.to));
            target
                .is_none_or(|target| holders.iter().all(|holder| target.replicas.contains_key(holder)))
                .then_some(())
                .ok_or(StoreError::unavailable("the target has lost a replica that fetched the bodies"))
        };
        let command = Command::FinishSlotMove(moving);
        Ok(applied(&command, self.0.change_topology_if(&command, &still_holds).await?)?.epoch.0)
    }

    async fn abort(&self, moving: MoveId) -> Result<(), StoreError> {
        self.submit(Command::AbandonSlotMove(moving)).await.map(drop)
    }

    async fn close(&self, moving: MoveId) -> Result<(), StoreError> {
        self.submit(Command::CloseSlotMove(moving)).await.map(drop)
    }
}
