//! Replica and slot moves that an administrator requests under load.

use std::time::Duration;

use mailstore::ids::SLOT_COUNT;
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};
use tokio::time::Instant;
use topology::{ChangeReason, Command, LayoutStep, Topology};

use crate::agreement;
use crate::cluster::ClusterRun;
use crate::history::Check;
use crate::random::Random;
use crate::run::AbortReason;

/// Maximum time from the end of all faults until all moves have finished.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);
/// Polling interval for moves in progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What is moved during a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moves {
    /// Replicas and slots stay where they are.
    Nothing,
    /// Replicas of all groups, including the topology group, move between machines.
    Replicas,
    /// Slots, with their accounts, also move between groups.
    ReplicasAndSlots,
    /// An operator also adds, drains, decommissions and replaces machines, and some lose their disks.
    Everything,
}

/// A requested move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveKind {
    /// A replica of a random group moves to a machine that has none.
    Replica,
    /// The upper or lower slots of a random group move to another group, with their accounts.
    Slots,
    /// Any command of an operator.
    Any,
}

impl ClusterRun {
    /// Requests a move without waiting for it to finish.
    pub(crate) async fn request_move(&mut self, kind: MoveKind) {
        let mut random = self.fixture.random.fork();
        let Some(topology) = self.fixture.world.topology() else {
            return;
        };
        let command = match kind {
            MoveKind::Replica => replica_elsewhere(&mut random, &topology),
            MoveKind::Slots => slots_elsewhere(&mut random, &topology),
            MoveKind::Any => return self.operate(&mut random, &topology).await,
        };
        command.into_iter().for_each(|command| self.submit(Duration::ZERO, command));
    }

    /// Waits until all changes have ended, and Raft, the nodes and the topology agree.
    pub(crate) async fn wait_for_moves(&mut self) -> Result<(), AbortReason> {
        let end = Instant::now() + MOVE_TIMEOUT;
        while let Some(topology) = self.fixture.world.topology()
            && let Some(unfinished) = agreement::unfinished(&self.fixture.world, &topology).await
        {
            if Instant::now() > end {
                self.fixture.history.lock().violation(Check::Liveness, unfinished);
                return Ok(());
            }
            if topology.layout.is_paused {
                self.submit(Duration::ZERO, Command::Layout(LayoutStep::SetPaused(false)));
            }
            self.restore_redundancy(&topology);
            self.advance_to(Instant::now() + POLL_INTERVAL).await?;
        }
        Ok(())
    }
}

pub(crate) fn replica_elsewhere(random: &mut Random, topology: &Topology) -> Option<Command> {
    let groups: Vec<_> = topology.groups.iter().collect();
    let (id, group) = random.pick(&groups).copied()?;
    let free: Vec<_> = topology.primary_nodes().filter(|node| group.on(*node).is_none()).collect();
    let replicas: Vec<_> = group.replicas.keys().copied().collect();
    Some(Command::BeginChange {
        group: *id,
        add_on: Some(random.pick(&free).copied()?),
        remove: random.pick(&replicas).copied(),
        reason: ChangeReason::Order,
    })
}

pub(crate) fn slots_elsewhere(random: &mut Random, topology: &Topology) -> Option<Command> {
    let groups = topology.groups.keys().copied().filter(|id| id.0 != 0);
    let groups: Vec<GroupId> = groups.collect();
    let from = random.pick(&groups).copied()?;
    let others: Vec<GroupId> = groups.into_iter().filter(|id| *id != from).collect();
    let to = random.pick(&others).copied()?;
    let middle = Slot(u16::try_from(random.below(u64::from(SLOT_COUNT))).unwrap_or(0));
    let upper = random.chance(50);
    let half = (0..SLOT_COUNT).map(Slot).filter(|slot| (*slot >= middle) == upper);
    let slots: SlotSet = half.filter(|slot| topology.slots.group_of(*slot) == from).collect();
    (!slots.is_empty()).then_some(Command::BeginSlotMove { slots, to })
}
