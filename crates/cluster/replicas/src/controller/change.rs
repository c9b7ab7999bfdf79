//! Advances a group's replica change by one step.

use std::collections::BTreeSet;
use std::sync::Arc;

use mailstore::ids::ReplicaId;
use mailstore::{GroupId, StoreError};
use rpc::{GroupControl, GroupView};
use topology::{Group, Topology};

use super::Controller;

/// A group's leader and the status that it reported.
pub(super) struct GroupLeader {
    control: Arc<dyn GroupControl>,
    view: GroupView,
}

impl Controller {
    /// Returns a group's leader, or `None` if no reachable replica leads.
    pub(super) async fn leader_of(&self, topology: &Topology, id: GroupId) -> Option<GroupLeader> {
        let group = topology.groups.get(&id)?;
        for node in group.replicas.values() {
            let Some(control) = self.replicas.control_of(*node) else {
                continue;
            };
            // A partitioned node may still believe that it leads; it cannot commit the change.
            if let Ok(view) = control.group_status(id).await
                && view.leads
            {
                return Some(GroupLeader { control, view });
            }
        }
        None
    }

    /// Takes the next step toward the target voters, and returns whether the change is complete. The steps are: add the
    /// learner, then swap it for the old replica. A departing leader first promotes the learner and transfers leadership.
    pub(super) async fn step(&self, topology: &Topology, id: GroupId) -> Result<bool, StoreError> {
        let group = topology
            .groups
            .get(&id)
            .ok_or(StoreError::unavailable("no such group"))?;
        let leader = self.leader_of(topology, id).await;
        let GroupLeader { control, view } =
            leader.ok_or(StoreError::unavailable("the group has no leader"))?;
        let wanted: BTreeSet<u64> = group.voters().keys().map(|replica| replica.0).collect();
        let voters = voters_of(&view);
        if voters == wanted && !view.changing {
            return self.remove_stale_learners(group, id, &*control, &view).await;
        }
        for (replica, node) in group.voters() {
            if !view.members.iter().any(|member| member.replica == replica.0) {
                control.add_learner(id, replica.0, node.0).await?;
            }
        }
        if wanted.contains(&view.replica) {
            // One joint change, which two survivors of three can finish alone. Promoting first would make four voters,
            // and with the old replica dead, their quorum would depend on the new one.
            control.change_voters(id, wanted.into_iter().collect()).await?;
            return Ok(false);
        }
        let together: BTreeSet<u64> = voters.union(&wanted).copied().collect();
        if voters != together {
            control.change_voters(id, together.into_iter().collect()).await?;
            return Ok(false);
        }
        let preferred = topology.preferred_leaders().get(&id).copied();
        let successor = successor(&view, &wanted, preferred);
        let successor = successor.ok_or(StoreError::unavailable("no replica can take over leadership"))?;
        control.transfer_leader(id, successor).await?;
        Ok(false)
    }

    /// An abandoned change may have left its replica behind as a learner.
    async fn remove_stale_learners(
        &self,
        group: &Group,
        id: GroupId,
        control: &dyn GroupControl,
        view: &GroupView,
    ) -> Result<bool, StoreError> {
        let staying = group.voters();
        let mut left = view
            .members
            .iter()
            .filter(|member| !staying.contains_key(&ReplicaId(member.replica)));
        let Some(left) = left.next() else {
            return Ok(true);
        };
        control.remove_learner(id, left.replica).await?;
        Ok(false)
    }
}

fn voters_of(view: &GroupView) -> BTreeSet<u64> {
    let voting = view.members.iter().filter(|member| member.votes);
    voting.map(|member| member.replica).collect()
}

/// Picks the successor of a departing leader: the preferred replica if it has all committed entries, otherwise the one
/// with the longest log. A dead replica falls behind at the latest after one transfer attempt.
fn successor(view: &GroupView, wanted: &BTreeSet<u64>, preferred: Option<ReplicaId>) -> Option<u64> {
    let staying = view
        .members
        .iter()
        .filter(|member| wanted.contains(&member.replica));
    let best = staying.max_by_key(|member| {
        let is_caught_up = member.matched_index >= view.committed_index;
        let preferred = preferred == Some(ReplicaId(member.replica));
        (is_caught_up && preferred, member.matched_index)
    });
    best.map(|member| member.replica)
}

#[cfg(test)]
mod tests {
    use rpc::MemberView;

    use super::*;

    /// Checks the successor of the first replica, given each replica's match index and a commit index of ten.
    fn check(matched: &[Option<u64>], preferred: u64, expected: Option<u64>) {
        let members = (1..).zip(matched).map(|(replica, matched)| MemberView {
            replica,
            node: replica,
            votes: true,
            matched_index: *matched,
        });
        let view = GroupView {
            replica: 1,
            leads: true,
            members: members.collect(),
            committed_index: Some(10),
            ..GroupView::default()
        };
        let wanted = view.members.iter().map(|member| member.replica).skip(1).collect();
        let found = successor(&view, &wanted, Some(ReplicaId(preferred)));
        assert_eq!(found, expected, "{matched:?}, {preferred} is preferred");
    }

    #[test]
    fn departing_leader_picks_caught_up_successor() {
        check(&[Some(12), Some(10), Some(12)], 2, Some(2));
        check(&[Some(12), Some(9), Some(12)], 2, Some(3));
        check(&[Some(12), None, Some(10)], 2, Some(3));
        check(&[Some(12), Some(12), Some(10)], 1, Some(2));
        check(&[Some(12)], 1, None);
    }
}
