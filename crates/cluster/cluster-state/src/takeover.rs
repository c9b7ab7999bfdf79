//! Whether one site may continue without the other, and with which replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::ReplicaReport;
use topology::{Group, TakeoverPlan};

use crate::refusal::{Refusal, format_groups};
use crate::state::ClusterState;

/// A standby with a newer recovery point still hears its voters, even if the node that reports does not.
const SILENCE_MIN: Duration = Duration::from_secs(3);

impl ClusterState {
    /// Plans the takeover by a site.
    ///
    /// # Errors
    /// If it is not one of two sites, the other still answers, or it lacks a group.
    pub fn plan_takeover(&self, site: &str) -> Result<TakeoverPlan, Refusal> {
        let topology = &self.topology;
        // The primary site takes over only to complete a switchover.
        if !topology.sites.is_standby(site)
            && (topology.sites.primary != site || topology.switching_groups().is_empty())
        {
            return Err(self.no_such_site(site));
        }
        let answering = topology
            .nodes
            .keys()
            .copied()
            .filter(|node| self.is_reachable(*node));
        let (mut nodes, others): (BTreeSet<NodeId>, _) =
            answering.partition(|node| topology.site_of(*node) == Some(site));
        if let Some(node) = others.iter().find(|node| {
            topology
                .site_of(**node)
                .is_some_and(|site| topology.sites.contains(site))
        }) {
            return Err(Refusal::SiteAnswers {
                sign: format!("{} still answers", self.name(*node)),
            });
        }
        nodes.retain(|node| {
            topology
                .nodes
                .get(node)
                .is_some_and(|node| node.state != topology::NodeState::Lost)
        });
        let (mut voters, mut lacking, mut points) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (id, group) in topology
            .groups
            .iter()
            .filter(|(_, group)| !has_quorum_on(group, &nodes))
        {
            let Some((node, report)) = self.best_member(*id, group, &nodes) else {
                lacking.push(*id);
                continue;
            };
            if report
                .recovery_point
                .is_some_and(|point| point.age() < SILENCE_MIN)
            {
                return Err(Refusal::SiteAnswers {
                    sign: format!("{} has heard from it in the last seconds", self.name(node)),
                });
            }
            let is_standby = group.standbys.contains_key(&report.replica);
            points.push(
                report
                    .recovery_point
                    .filter(|_| is_standby)
                    .map(|point| point.time),
            );
            voters.extend((id.0 != 0).then_some((*id, (report.replica, node))));
        }
        let site = site.to_owned();
        match format_groups(&lacking) {
            Some(groups) => Err(Refusal::NoSurvivor { site, groups }),
            None => Ok(TakeoverPlan {
                site,
                nodes,
                voters,
                recovery_point: points.into_iter().min().flatten(),
            }),
        }
    }

    /// Returns the most advanced member on these nodes that has been filled.
    fn best_member(
        &self,
        id: GroupId,
        group: &Group,
        nodes: &BTreeSet<NodeId>,
    ) -> Option<(NodeId, &ReplicaReport)> {
        let members = group
            .members()
            .filter(|(_, node)| nodes.contains(node) && !self.has_diverged(id, *node));
        let reports = members.filter_map(|(replica, node)| Some((node, self.replica(node, replica)?)));
        let is_filled = |report: &ReplicaReport| match group.standbys.contains_key(&report.replica) {
            true => report.recovery_point.is_some(),
            // A switchover promotes a standby without waiting for its bodies again.
            false => {
                report.votes
                    || (report.applied_index.is_some()
                        && report.missing_blobs.map_or(id.0 == 0, |count| count == 0))
            }
        };
        reports
            .filter(|(_, report)| is_filled(report))
            .max_by_key(|(_, report)| (report.votes, report.term, report.last_index))
    }

    /// Returns whether no node of the primary site responds, although there is another.
    #[must_use]
    pub fn is_primary_silent(&self) -> bool {
        self.topology.sites.standby.is_some()
            && !self.topology.primary_nodes().any(|node| self.is_reachable(node))
    }
}

/// Returns whether these nodes have a majority of a group's voters, before and after its change.
fn has_quorum_on(group: &Group, nodes: &BTreeSet<NodeId>) -> bool {
    let has_majority = |voters: BTreeMap<ReplicaId, NodeId>| {
        2 * voters.values().filter(|node| nodes.contains(node)).count() > voters.len()
    };
    has_majority(group.voters()) && has_majority(group.current_voters())
}
