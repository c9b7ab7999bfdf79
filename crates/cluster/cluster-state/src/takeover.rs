//! Whether one site may continue without the other, and with which replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::{ReplicaReport, TakeoverRequest};
use topology::{Group, NodeState, TakeoverPlan};

use crate::refusal::{Refusal, format_groups};
use crate::state::ClusterState;

/// A standby with a newer recovery point still hears its voters, even if the node that reports does not.
const SILENCE_MIN: Duration = Duration::from_secs(3);

impl ClusterState {
    /// Plans the takeover by a site.
    ///
    /// # Errors
    /// If it is not one of two sites, the other still answers, or it lacks a group that is not to be restored.
    pub fn plan_takeover(&self, request: &TakeoverRequest) -> Result<TakeoverPlan, Refusal> {
        let (topology, site) = (&self.topology, request.site.as_str());
        // The primary site takes over only to complete a switchover.
        if !topology.sites.is_standby(site)
            && (topology.sites.primary != site || topology.switching_groups().is_empty())
        {
            return Err(self.no_such_site(site));
        }
        let nodes = self.survivors(site)?;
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
        self.check_restorable(request, &lacking)?;
        Ok(TakeoverPlan {
            site: site.to_owned(),
            nodes,
            voters,
            recovery_point: points.into_iter().min().flatten(),
            lost: lacking.into_iter().collect(),
            revoked_tokens: request.revoked_tokens.clone(),
        })
    }

    /// Returns the members of a site that respond, unless one of the other site does.
    fn survivors(&self, site: &str) -> Result<BTreeSet<NodeId>, Refusal> {
        let topology = &self.topology;
        let answering = topology.nodes.iter().filter(|(id, _)| self.is_reachable(**id));
        let (own, others): (Vec<_>, Vec<_>) = answering.partition(|(_, node)| node.site == site);
        if let Some((_, node)) = others
            .iter()
            .find(|(_, node)| topology.sites.contains(&node.site))
        {
            return Err(Refusal::SiteAnswers {
                sign: format!("{} still answers", node.name),
            });
        }
        let members = own.into_iter().filter(|(_, node)| node.state != NodeState::Lost);
        Ok(members.map(|(id, _)| *id).collect())
    }

    /// The backup has no topology, and its states of the two groups of a slot move may not fit the surviving decision.
    fn check_restorable(&self, request: &TakeoverRequest, lacking: &[GroupId]) -> Result<(), Refusal> {
        let Some(groups) = format_groups(lacking) else {
            return Ok(());
        };
        let moving = self
            .topology
            .moves
            .values()
            .flat_map(|moved| [moved.from, moved.to]);
        let remedy = match moving.chain([GroupId(0)]).any(|group| lacking.contains(&group)) {
            true => "Start its nodes. If they are lost, only a restore into a new cluster is left",
            false if request.uses_backup => return Ok(()),
            false => {
                "Start its nodes. If they are lost, add --from-backup, which restores those accounts while the others are served"
            }
        };
        Err(Refusal::NoSurvivor {
            site: request.site.clone(),
            groups,
            remedy,
        })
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
