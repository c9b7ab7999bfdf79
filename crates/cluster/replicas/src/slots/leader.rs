//! Finds a group's leader, for slot moves and for comparing accounts with a backup.

use std::sync::Arc;
use std::time::Duration;

use consensus::NodeId;
use mailstore::command::Subject;
use mailstore::slots::SlotCommand;
use mailstore::{GroupId, StoreError};
use mailstore_engine::rows::{MemoryRows, Rows};
use rpc::{GroupControl, SlotControl};
use tokio::time::Instant;

use crate::replicas::Replicas;

/// Timeout for finding a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);
/// Delay after a round without a leader.
const PAUSE: Duration = Duration::from_millis(50);

impl Replicas {
    /// Returns the slot-move interface of a node, which may be this one.
    pub(super) fn slots_of(&self, node: NodeId) -> Option<Arc<dyn SlotControl>> {
        if node == self.placement().this {
            return Some(Arc::new(self.clone()));
        }
        Some(self.peer(node)?.slots)
    }

    /// Returns the control interface of a node, which may be this one.
    pub(super) fn groups_of(&self, node: NodeId) -> Option<Arc<dyn GroupControl>> {
        if node == self.placement().this {
            return Some(Arc::new(self.clone()));
        }
        Some(self.peer(node)?.control)
    }

    /// Calls the group's nodes until one responds as leader.
    ///
    /// # Errors
    /// A rejection, or the last error after the timeout.
    pub(super) async fn at_slot_leader<T, C, F>(&self, group: GroupId, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn SlotControl>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            let mut last = StoreError::unavailable("the group has no leader");
            for node in self.likely_leaders(group) {
                let Some(control) = self.slots_of(node) else {
                    continue;
                };
                match call(control).await {
                    Ok(result) => {
                        self.slot_work().leaders.lock().insert(group, node);
                        return Ok(result);
                    }
                    Err(error @ StoreError::Rejected(_)) => return Err(error),
                    // The leader's error is more informative than a follower's redirect.
                    Err(StoreError::NotLeader { .. }) => {}
                    Err(error) => last = error,
                }
            }
            if Instant::now() >= until {
                return Err(last);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Commits a step of a move at a group's leader.
    ///
    /// # Errors
    /// A rejection, or when no leader responds.
    pub(crate) async fn commit_slot_step(
        &self,
        group: GroupId,
        command: &SlotCommand,
    ) -> Result<(), StoreError> {
        self.at_slot_leader(
            group,
            |leader| async move { leader.take_slot_step(group, command.clone()).await },
        )
        .await
    }

    /// Returns a consistent copy of a subject's rows from its group's leader.
    ///
    /// # Errors
    /// When no leader responds.
    pub(crate) async fn copy_at_leader(
        &self,
        group: GroupId,
        subject: Subject,
    ) -> Result<MemoryRows, StoreError> {
        let mut rows = MemoryRows::new();
        let mut index = None;
        let mut after = None;
        loop {
            let subject = &subject;
            let from = &after;
            let chunk = self.at_slot_leader(group, |leader| async move {
                leader.subject_rows(group, subject.clone(), from.clone(), None, None).await
            });
            let chunk = chunk.await?;
            if after.is_some() && chunk.index != index {
                // The subject changed since the first chunk; start over.
                rows = MemoryRows::new();
                after = None;
                continue;
            }
            index = chunk.index;
            after = chunk.rows.last().map(|(key, _)| key.clone());
            for (key, value) in chunk.rows {
                rows.put(key.to_vec(), value);
            }
            if chunk.is_last {
                return Ok(rows);
            }
        }
    }

    /// Returns the group's nodes, the last known leader first.
    pub(super) fn likely_leaders(&self, group: GroupId) -> Vec<NodeId> {
        let mut nodes = self.voter_nodes(group);
        let led_last = self.slot_work().leaders.lock().get(&group).copied();
        nodes.sort_by_key(|node| Some(*node) != led_last);
        nodes
    }
}
