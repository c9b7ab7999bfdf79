//! Fills a group that has not survived a takeover. Its rows arrive as in a slot move, and it serves nothing meanwhile.

use mailstore::command::{Command, Subject};
use mailstore::ids::SLOT_COUNT;
use mailstore::slots::{InstallRows, MoveId, RowsCommand, SlotCommand, SlotStep};
use mailstore::{GroupId, Rejection, Slot, StoreError};
use mailstore_engine::rows::{MemoryRows, into_chunks};
use rpc::SlotControl;

use crate::replicas::Replicas;

impl Replicas {
    /// Returns whether a group awaits its restore.
    pub(crate) fn is_lost(&self, group: GroupId) -> bool {
        let known = self.inner.known.get();
        known.is_some_and(|known| known.sites.reconciliation.lost.contains(&group))
    }

    /// Fails unless a group may serve. An empty one would deny that its accounts exist.
    pub(crate) async fn check_serves(&self, group: GroupId) -> Result<(), StoreError> {
        self.check_floor()?;
        self.confirm_history(group).await?;
        if self.is_lost(group) {
            Err(StoreError::unavailable("the group is being restored from the backup"))
        } else {
            Ok(())
        }
    }

    /// Lets a lost group accept rows. Returns `false` if it has all of them.
    ///
    /// # Errors
    /// Unless this node leads the group.
    pub async fn begin_refill(&self, group: GroupId) -> Result<bool, StoreError> {
        match self.step_all_slots(group, SlotStep::Accept { from: group }).await {
            Err(StoreError::Rejected(Rejection::SlotStep)) => Ok(false),
            accepted => accepted.map(|()| true),
        }
    }

    /// Replaces the rows of a subject in a lost group, which must have their bodies.
    ///
    /// # Errors
    /// As [`begin_refill`](Self::begin_refill).
    pub async fn refill(
        &self,
        group: GroupId,
        subject: Subject,
        rows: &MemoryRows,
    ) -> Result<(), StoreError> {
        let group = self.group(group)?;
        let copy = self.slot_work().new_copy(group.status().term);
        let pieces = into_chunks(rows.iter().map(|(key, value)| (key.to_vec().into(), value.clone())));
        let count = pieces.len();
        for (rows, piece) in pieces.into_iter().zip(0..) {
            let install = InstallRows {
                move_id: MoveId(self.takeover().0),
                copy,
                source_index: 0,
                amends: None,
                is_ordered: false,
                piece,
                last: piece as usize + 1 == count,
                rows,
            };
            self.commit(&group, subject.clone(), Command::Rows(RowsCommand::Install(install))).await?;
        }
        Ok(())
    }

    /// Declares that a lost group has all its rows. It serves once the topology knows that.
    ///
    /// # Errors
    /// As [`begin_refill`](Self::begin_refill).
    pub async fn finish_refill(&self, group: GroupId) -> Result<(), StoreError> {
        self.step_all_slots(group, SlotStep::Own).await
    }

    async fn step_all_slots(&self, group: GroupId, step: SlotStep) -> Result<(), StoreError> {
        let known = self.inner.known.get();
        let known = known.ok_or(StoreError::unavailable("the cluster has not been bootstrapped"))?;
        let slots = (0..SLOT_COUNT).map(Slot).filter(|slot| known.slots.group_of(*slot) == group);
        let command = SlotCommand { move_id: MoveId(known.takeover.0), slots: slots.collect(), step };
        self.take_slot_step(group, command).await
    }
}
