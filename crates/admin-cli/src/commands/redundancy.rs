//! Detects reduced redundancy, for `facteur cluster status`.

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use topology::{FeatureLevel, NodeState, Topology};

use super::cluster::format_groups;
use crate::snapshot::ClusterSnapshot;

/// Returns one line for each finding.
pub(super) fn problems(snapshot: &ClusterSnapshot) -> Vec<String> {
    let nodes = snapshot.topology.nodes.keys();
    let voters = nodes.flat_map(|node| incomplete_voters(snapshot, *node));
    let zones = format_groups(&snapshot.topology.zone_violations()).map(|groups| {
        format!("{groups}: voters share a zone although another zone has a node (layout apply)")
    });
    voters.chain(zones).collect()
}

/// A voter's self-reported state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Voter {
    Complete,
    LacksBodies(u64),
    /// It is unreachable, starting or behind its leader.
    Behind,
}

pub(super) fn voter(
    snapshot: &ClusterSnapshot,
    group: GroupId,
    (replica, node): (ReplicaId, NodeId),
) -> Voter {
    // Earlier versions count missing bodies only on new replicas, and group 0 has none.
    let level = snapshot
        .topology
        .nodes
        .get(&node)
        .map(|node| node.feature_level_max);
    let counts_bodies = level >= Some(FeatureLevel::SAFEGUARDS) && group != GroupId(0);
    match snapshot.replica(node, replica).map(|report| report.missing_blobs) {
        Some(Some(0)) => Voter::Complete,
        Some(Some(missing)) => Voter::LacksBodies(missing),
        Some(None) if !counts_bodies => Voter::Complete,
        Some(None) | None => Voter::Behind,
    }
}

/// Describes the voters on a reachable node that lack bodies or are behind.
fn incomplete_voters(snapshot: &ClusterSnapshot, id: NodeId) -> Vec<String> {
    let topology = &snapshot.topology;
    let is_reachable = snapshot.reports.get(&id).is_some_and(|report| report.reachable);
    let node = topology.nodes.get(&id);
    let Some(node) = node.filter(|node| is_reachable && node.state != NodeState::Lost) else {
        return Vec::new();
    };
    let (mut bodies, mut lacking, mut behind) = (0, Vec::new(), Vec::new());
    for (group, placed) in &topology.groups {
        let is_moving = |replica| {
            placed
                .change
                .is_some_and(|change| [change.add, change.remove].contains(&Some(replica)))
        };
        let Some(replica) = placed.on(id).filter(|replica| !is_moving(*replica)) else {
            continue;
        };
        match voter(snapshot, *group, (replica, id)) {
            Voter::Complete => {}
            Voter::LacksBodies(missing) => {
                bodies += missing;
                lacking.push(*group);
            }
            // A group without a leader is a finding of its own.
            Voter::Behind => behind.extend(snapshot.leader(*group).map(|_| *group)),
        }
    }
    let (name, noun) = (&node.name, if bodies == 1 { "body" } else { "bodies" });
    let lacking =
        format_groups(&lacking).map(|groups| format!("{name} lacks {bodies} message {noun} in {groups}"));
    let behind = format_groups(&behind).map(|groups| format!("{name} is still catching up in {groups}"));
    lacking.into_iter().chain(behind).collect()
}

/// Lists the zones, and warns if there are too few for every voter to have its own.
pub(super) fn zone_summary(topology: &Topology) -> String {
    let zones: Vec<String> = topology.zones().into_iter().map(super::cell).collect();
    match zones.len() {
        0 => "none set".to_owned(),
        count if count < topology.voters_among(topology.nodes.len()) => {
            format!(
                "{}; fewer than the voters of a group, so some share one",
                zones.join(", ")
            )
        }
        _ => zones.join(", "),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rpc::{NodeReport, ReplicaReport};
    use topology::{ClusterId, Epoch, Group, Node, SlotMap};

    use super::*;

    /// Returns a cluster with one mail group on three nodes, of which the last reports this count of missing bodies.
    pub(crate) fn snapshot(level: FeatureLevel, missing_blobs: Option<u64>) -> ClusterSnapshot {
        let node = |number: u64| Node {
            name: format!("node-{number}"),
            address: String::new(),
            zone: String::new(),
            state: NodeState::Active,
            disk: None,
            feature_level_max: level,
            version: String::new(),
        };
        let group = Group {
            replicas: (1..=3)
                .map(|number| (ReplicaId(number), NodeId(number)))
                .collect(),
            ..Group::default()
        };
        let report = |number: u64| NodeReport {
            backup: None,
            node: NodeId(number),
            reachable: true,
            settings_mismatch: None,
            silent: std::time::Duration::ZERO,
            replicas: vec![ReplicaReport {
                group: GroupId(1),
                replica: ReplicaId(number),
                leads: number == 1,
                votes: true,
                term: 1,
                leader: Some(ReplicaId(1)),
                last_index: None,
                committed_index: None,
                applied_index: None,
                missing_blobs: if number == 3 { missing_blobs } else { Some(0) },
                content_bytes: None,
            }],
            disk_at_reserve: false,
            disk_stall: std::time::Duration::ZERO,
            certificate: None,
        };
        let topology = Topology {
            cluster: ClusterId([1; 16]),
            epoch: Epoch(1),
            feature_level: level,
            voters: 3,
            next_node: NodeId(4),
            next_replica: ReplicaId(4),
            nodes: (1..=3).map(|number| (NodeId(number), node(number))).collect(),
            groups: [(GroupId(1), group)].into(),
            slots: SlotMap::even(1),
            balancing: false,
            moves: Default::default(),
            blocked_nodes: Default::default(),
            lacks_scram: false,
            founding_level: FeatureLevel::NEWEST,
            has_domain_index: false,
        };
        let reports = (1..=3).map(|number| (NodeId(number), report(number))).collect();
        ClusterSnapshot { topology, reports }
    }

    #[test]
    fn voter_that_lacks_bodies_or_has_not_checked_is_a_problem() {
        let check =
            |level, missing, expected: &[&str]| assert_eq!(problems(&snapshot(level, missing)), expected);
        let new = FeatureLevel::SAFEGUARDS;
        check(new, Some(0), &[]);
        check(new, Some(10), &["node-3 lacks 10 message bodies in group 1"]);
        check(new, None, &["node-3 is still catching up in group 1"]);
        check(FeatureLevel::SCRIPTS, None, &[]);
    }
}
