//! Asks a group's replicas who leads, and whether they are complete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use consensus::{NodeId, ReplicaId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use mailstore::{GroupId, Outage, StoreError};
use rpc::{GroupControl, GroupView};

use super::Replicas;
use super::report::within;

/// Replicas of one group, and their nodes.
pub(crate) type Members = BTreeMap<ReplicaId, NodeId>;

/// A group's leader and the status that it reported.
pub(crate) struct GroupLeader {
    pub(crate) control: Arc<dyn GroupControl>,
    pub(crate) view: GroupView,
}

/// Returns the voters in a view; during a change, both old and new.
pub(crate) fn voters_of(view: &GroupView) -> Members {
    let voting = view.members.iter().filter(|member| member.votes);
    voting.map(|member| (ReplicaId(member.replica), NodeId(member.node))).collect()
}

impl Replicas {
    /// Returns the first replica that claims to lead a group. It asks the nodes of `placed`, and the members that they
    /// name. A partitioned leader may still answer for a moment, but it can commit nothing.
    pub(crate) async fn find_leader(&self, id: GroupId, placed: &Members) -> Result<GroupLeader, StoreError> {
        let ask = |node: NodeId| async move {
            let control = self.control_of(node)?;
            let view = within(control.group_status(id)).await.ok()?;
            Some(GroupLeader { control, view })
        };
        let mut asked: BTreeSet<NodeId> = placed.values().copied().collect();
        let mut answers: FuturesUnordered<_> = asked.iter().copied().map(ask).collect();
        while let Some(answer) = answers.next().await {
            let Some(answer) = answer else { continue };
            if answer.view.leads {
                return Ok(answer);
            }
            let named = voters_of(&answer.view).into_values();
            answers.extend(named.filter(|node| asked.insert(*node)).map(ask));
        }
        Err(StoreError::unavailable("the group has no leader"))
    }

    /// Fails unless a majority of the voters has applied the entries up to `upto`, and has the blobs that they reference.
    pub(crate) async fn check_quorum_complete(
        &self,
        id: GroupId,
        voters: &Members,
        upto: u64,
    ) -> Result<(), StoreError> {
        let checks = voters.iter().map(|(replica, node)| self.check_complete(id, *replica, *node, upto));
        let mut checks: FuturesUnordered<_> = checks.collect();
        let mut complete = 0;
        while let Some(checked) = checks.next().await {
            complete += usize::from(checked.is_ok());
            if complete * 2 > voters.len() {
                return Ok(());
            }
        }
        Err(StoreError::from(Outage::QuorumBehind))
    }

    /// Fails if a replica lacks entries up to `upto`, or blobs that they reference.
    pub(super) async fn check_complete(
        &self,
        id: GroupId,
        replica: ReplicaId,
        node: NodeId,
        upto: u64,
    ) -> Result<(), StoreError> {
        let unreachable = StoreError::unavailable("the new voter's node is unreachable");
        let progress =
            self.control_of(node).ok_or(unreachable)?.replica_progress(id, upto).await.map_err(|error| {
                match error {
                    // The node has not created its replica yet, and reports itself if it cannot.
                    StoreError::NotLeader { .. } => StoreError::from(Outage::NewVoterBehind),
                    error => error,
                }
            })?;
        if progress.replica == replica.0 && progress.is_complete(upto) {
            return Ok(());
        }
        tracing::debug!(
            group = id.0,
            replica = replica.0,
            upto,
            ?progress,
            "replica has not caught up; a change of its group may have to wait"
        );
        Err(StoreError::from(Outage::NewVoterBehind))
    }
}
