//! Removes the new group of a split that has lost its quorum before it had a slot. Its source is then split again, on other nodes.

use mailstore::slots::{SlotCommand, SlotStep};
use mailstore::{GroupId, StoreError};
use topology::{Command, LayoutStep, MoveOutcome, Topology};

use super::Controller;
use super::submit::unchanged;

impl Controller {
    /// Takes the next step: aborts the group's open move, or thaws the source of its aborted ones and removes it.
    pub(super) async fn retire_target(&self, known: &Topology, to: GroupId) -> Result<(), StoreError> {
        for (id, moved) in known.moves.iter().filter(|(_, moved)| moved.to == to) {
            if moved.outcome != MoveOutcome::Aborted {
                self.hurry();
                return self.submit(&Command::AbandonSlotMove(*id)).await;
            }
            // The mover cannot close the move without its target, and nothing would thaw the source once the move is gone.
            let thaw = SlotCommand { move_id: *id, slots: moved.slots.clone(), step: SlotStep::Thaw };
            self.replicas.commit_slot_step(moved.from, &thaw).await?;
            if !self.replicas.standby_barrier(moved.from).await {
                return Err(StoreError::unavailable("the second site has not confirmed the end of a pause"));
            }
        }
        let is_thawed = |now: &Topology| {
            let mut moves = now.moves.iter().filter(|(_, moved)| moved.to == to);
            unchanged(moves.all(|(id, moved)| known.moves.get(id) == Some(moved)))
        };
        let command = Command::Layout(LayoutStep::RetireTarget(to));
        if self.submit_if(&command, &is_thawed).await?.is_committed() {
            tracing::warn!(
                group = to.0,
                "removed the new group of a split, which had lost its quorum and had no mail; the split begins again"
            );
            self.hurry();
        }
        Ok(())
    }
}
