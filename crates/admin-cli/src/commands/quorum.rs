//! The check that precedes every command that takes a voter from a group: a quorum of up-to-date voters must remain.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnosis::{ClusterState, Voter, format_groups, voter};
use mailstore::GroupId;
use mailstore::ids::NodeId;
use tokio::time::Instant;
use topology::{Group, NodeState};

use super::node::POLL_INTERVAL;
use crate::cluster_arguments::ForceArguments;
use crate::cluster_error::ClusterError;
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::snapshot::{ClusterSnapshot, ReplicaChange};

/// How long a command waits for voters that are catching up, as they do after a restart or an election.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// What a command does to the voters.
#[derive(Clone, Copy)]
pub(super) enum Disruption<'a> {
    /// The node is about to be stopped, and returns with its data.
    Drain(NodeId),
    /// The node's data is abandoned. It remains a voter until a quorum of the others replaces it.
    Replace(NodeId),
    /// The node's replicas move to other nodes, or are dropped where no node can take them.
    Decommission(NodeId),
    /// These replicas move.
    Moves(&'a [ReplicaChange]),
}

/// Fails unless the disruption is safe or forced.
pub(super) async fn require(
    disruption: Disruption<'_>,
    force: ForceArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if force.force {
        return Ok(());
    }
    let (deadline, mut announced) = (Instant::now() + CATCH_UP_TIMEOUT, false);
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        let Err(risk) = check(&snapshot, disruption, Counting::UpToDate) else {
            return Ok(());
        };
        check(&snapshot, disruption, Counting::Reachable)?;
        if Instant::now() >= deadline {
            return Err(risk.into());
        }
        if !std::mem::replace(&mut announced, true) {
            writeln!(console.errors, "waiting for voters to catch up")?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Which voters count towards a quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Counting {
    Reachable,
    UpToDate,
}

/// Fails if the disruption is unsafe in this state of the cluster.
pub(super) fn check(
    snapshot: &ClusterState,
    disruption: Disruption<'_>,
    counting: Counting,
) -> Result<(), ClusterError> {
    let (mut at_risk, mut causes) = (Vec::new(), BTreeSet::new());
    let (mut last_copies, mut holder) = (Vec::new(), None);
    for (id, group) in &snapshot.topology.groups {
        let before = voters(snapshot, group);
        let Some((after, stopped)) = outcome(snapshot, disruption, *id, &before) else {
            continue;
        };
        if after.iter().all(|node| Some(*node) == stopped) {
            last_copies.push(*id);
            holder = before.first().copied();
        }
        let obstacle = |node: NodeId, counting: Counting| {
            // A new replica only becomes a voter once it is up to date.
            let replica = group
                .on(node)
                .filter(|_| counting == Counting::UpToDate && before.contains(&node));
            let reason = match replica.map(|replica| voter(snapshot, *id, (replica, node))) {
                _ if state(snapshot, node) == Some(NodeState::Lost) => "is lost",
                _ if !snapshot.is_reachable(node) => "does not respond",
                _ if snapshot
                    .reports
                    .get(&node)
                    .is_some_and(|report| !report.disk_stall.is_zero()) =>
                {
                    "has a hung disk"
                }
                _ if Some(node) == stopped => "is running and needed",
                Some(Voter::Behind) => "is catching up",
                Some(Voter::LacksBodies(_)) => "lacks message bodies",
                Some(Voter::Complete) | None => return None,
            };
            Some(format!("{} {reason}", snapshot.name(node)))
        };
        // A membership change needs a quorum of both the old and the new voters.
        for (nodes, counting) in [(&before, Counting::Reachable), (&after, counting)] {
            let obstacles: Vec<String> = nodes
                .iter()
                .filter_map(|node| obstacle(*node, counting))
                .collect();
            if obstacles.len() * 2 >= nodes.len() {
                at_risk.push(*id);
                causes.extend(obstacles);
                break;
            }
        }
    }
    if let Some((node, groups)) = holder.zip(format_groups(&last_copies)) {
        let node = snapshot.name(node);
        return Err(ClusterError::LastCopy { node, groups });
    }
    if let Some(groups) = format_groups(&at_risk) {
        let causes = Vec::from_iter(causes).join(", ");
        return Err(ClusterError::QuorumAtRisk { groups, causes });
    }
    if let Disruption::Moves(moves) = disruption
        && let Some(mismatch) = moves.iter().find_map(|step| snapshot.settings_mismatch(step.to?))
    {
        return Err(ClusterError::Misconfigured { mismatch });
    }
    Ok(())
}

/// Returns the nodes that vote now, including a new replica that is promoted but not yet recorded as such.
fn voters(snapshot: &ClusterState, group: &Group) -> BTreeSet<NodeId> {
    let recorded = group.current_voters();
    let voting = group.replicas.iter().filter(|(replica, node)| {
        recorded.contains_key(*replica)
            || snapshot
                .replica(**node, **replica)
                .is_some_and(|report| report.votes)
    });
    voting.map(|(_, node)| *node).collect()
}

/// Returns a group's voters after the disruption and the one among them that stops, or `None` if it is not affected.
fn outcome(
    snapshot: &ClusterState,
    disruption: Disruption<'_>,
    group: GroupId,
    before: &BTreeSet<NodeId>,
) -> Option<(BTreeSet<NodeId>, Option<NodeId>)> {
    let mut after = before.clone();
    match disruption {
        // A group with one voter cannot be maintained without downtime, and loses nothing by it.
        Disruption::Drain(_) if before.len() == 1 => return None,
        Disruption::Drain(node) | Disruption::Replace(node) => {
            return before.contains(&node).then_some((after, Some(node)));
        }
        Disruption::Decommission(node) => {
            after.take(&node)?;
            after.extend(snapshot.topology.nodes.keys().find(|spare| {
                let is_active = state(snapshot, **spare) == Some(NodeState::Active);
                is_active && snapshot.is_reachable(**spare) && !before.contains(*spare)
            }));
        }
        Disruption::Moves(moves) => {
            for step in moves.iter().filter(|step| step.group == group) {
                after.retain(|node| Some(*node) != step.from);
                after.extend(step.to);
            }
        }
    }
    (after != *before).then_some((after, None))
}

fn state(snapshot: &ClusterState, node: NodeId) -> Option<NodeState> {
    snapshot.topology.nodes.get(&node).map(|node| node.state)
}

#[cfg(test)]
mod tests {
    use topology::FeatureLevel;

    use super::*;

    fn snapshot(level: FeatureLevel, missing_blobs: Option<u64>) -> ClusterState {
        let (topology, reports) = simulation::three_nodes(level, missing_blobs);
        ClusterState::new(topology, reports)
    }

    fn refusal(snapshot: &ClusterState, disruption: Disruption<'_>) -> String {
        let refused = check(snapshot, disruption, Counting::UpToDate).err();
        refused.map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn voter_is_needed_while_another_is_incomplete_or_lost() {
        let with = |missing| snapshot(FeatureLevel::SAFEGUARDS, missing);
        let mut lost = with(Some(0));
        lost.topology.nodes.get_mut(&NodeId(3)).expect("a node").state = NodeState::Lost;
        let mut hung = with(Some(0));
        hung.reports.get_mut(&NodeId(3)).expect("a node").disk_stall = Duration::from_secs(9);
        for disruption in [Disruption::Drain, Disruption::Replace, Disruption::Decommission] {
            assert_eq!(refusal(&with(Some(0)), disruption(NodeId(1))), "");
            for (cluster, cause) in [
                (&with(Some(4)), "node-3 lacks message bodies"),
                (&with(None), "node-3 is catching up"),
                (&lost, "node-3 is lost"),
                (&hung, "node-3 has a hung disk"),
            ] {
                assert!(refusal(cluster, disruption(NodeId(1))).contains(cause), "{cause}");
                assert_eq!(refusal(cluster, disruption(NodeId(3))), "");
            }
        }
    }

    #[test]
    fn only_voter_can_be_drained_or_moved_but_not_replaced() {
        let (mut cluster, only) = (snapshot(FeatureLevel::SAFEGUARDS, Some(0)), NodeId(1));
        let group = cluster.topology.groups.get_mut(&GroupId(1)).expect("a group");
        group.replicas.retain(|_, node| *node == only);
        assert_eq!(refusal(&cluster, Disruption::Drain(only)), "");
        assert_eq!(refusal(&cluster, Disruption::Decommission(only)), "");
        assert!(
            refusal(&cluster, Disruption::Replace(only)).starts_with("node-1 has the last copy of group 1;")
        );
    }
}
