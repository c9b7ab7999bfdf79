//! Whether one site may continue without the other, and with which replicas.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::time::Timestamp;
use rpc::{RecoveryPoint, ReplicaReport, TakeoverRequest};
use topology::{FeatureLevel, Group, NodeState, TakeoverPlan};

use crate::refusal::{Refusal, format_groups};
use crate::state::ClusterState;
use crate::voters::{VoterSet, voter_sets_of};

/// A standby of an earlier version with a newer recovery point still hears its voters.
const SILENCE_MIN: Duration = Duration::from_secs(3);

impl ClusterState {
    /// Plans the takeover by a site.
    ///
    /// # Errors
    /// If it is not one of two sites, the other still answers, it lacks a group that is not to be restored, or it cannot keep the
    /// clients' caches as requested.
    pub fn plan_takeover(&self, request: &TakeoverRequest) -> Result<TakeoverPlan, Refusal> {
        let topology = &self.topology;
        let site = request.site.as_str();
        if topology.sites.standby.is_none() || !topology.sites.contains(site) {
            return Err(self.no_such_site(site));
        }
        if topology.sites.primary == site && topology.switching_groups().is_empty() {
            return Err(Refusal::HasAllVoters { site: site.to_owned() });
        }
        let mut plan = TakeoverPlan {
            site: site.to_owned(),
            nodes: self.survivors(site)?,
            revoked_tokens: request.revoked_tokens.clone(),
            keeps_caches: request.keeps_caches,
            ..TakeoverPlan::default()
        };
        let mut points = Vec::new();
        for (&id, group) in &topology.groups {
            points.extend(self.plan_group(id, group, &mut plan)?);
        }
        let lacking = plan.lost.iter().copied().filter(|id| !topology.awaits_first_batch(*id));
        self.check_restorable(request, &lacking.into_iter().collect::<Vec<_>>())?;
        if !request.accepts_risk
            && let Some(groups) = format_groups(&plan.minorities)
        {
            return Err(Refusal::NoMajority { groups });
        }
        // Group 0 is bootstrapped again.
        plan.voters.remove(&GroupId(0));
        plan.kept.remove(&GroupId(0));
        plan.recovery_point = points.into_iter().min().flatten();
        if request.keeps_caches {
            self.check_keeps_caches(request, &plan)?;
        }
        Ok(plan)
    }

    /// Without a new UIDVALIDITY, only a skip keeps UIDs unique, so the loss must have a known bound.
    fn check_keeps_caches(&self, request: &TakeoverRequest, plan: &TakeoverPlan) -> Result<(), Refusal> {
        let cause = if self.topology.feature_level < FeatureLevel::FLOOR {
            "below feature level 16"
        } else if request.accepts_risk {
            "with --accept-risk, which can lose changes from before the recovery point"
        } else if plan.recovery_point.is_none() {
            "while some group has no recovery point"
        } else {
            return Ok(());
        };
        Err(Refusal::CachesNotKept { cause })
    }

    /// Adds a group to a plan. Returns its recovery point, which may be unknown, unless the group has no bearing on the plan's.
    fn plan_group(
        &self,
        id: GroupId,
        group: &Group,
        plan: &mut TakeoverPlan,
    ) -> Result<Option<Option<Timestamp>>, Refusal> {
        let mut copies = self.copies(id, group, &plan.nodes);
        if let Some(copy) = copies.iter().find(|copy| copy.hears_other_site) {
            return Err(Refusal::SiteAnswers {
                remedy: self.remedy_for_live_site(),
                sign: format!("{} has heard from it in the last seconds", self.name(copy.node)),
            });
        }
        let running: BTreeSet<_> = copies.iter().map(|copy| copy.report.replica).collect();
        copies.retain(|copy| copy.is_filled);
        let load = |node| plan.voters.values().filter(|(_, host)| *host == node).count();
        let Some(best) = copies
            .iter()
            .max_by_key(|copy| (copy.last_term, copy.report.last_index, Reverse(load(copy.node))))
        else {
            plan.lost.insert(id);
            return Ok(None);
        };
        // The best copy has the entries of all others, and gets their bodies.
        let point = copies.iter().filter_map(|copy| copy.point).max();
        // The topology may be behind Raft, or ahead of it.
        let sets = voter_sets_of(best.report);
        if sets.iter().all(|set| set.keys().filter(|voter| running.contains(voter)).count() * 2 > set.len()) {
            let mut voters: VoterSet = sets.into_iter().flatten().collect();
            // New voters may still lack the last bodies.
            let is_settled = voters == group.current_voters();
            voters.retain(|_, node| self.topology.nodes.contains_key(node));
            plan.kept.insert(id, voters);
            return Ok(if is_settled {
                point.map(|point| Some(point.now))
            } else {
                Some(point.map(|point| point.time))
            });
        }
        let counted: Vec<_> = group
            .members()
            .filter(|(replica, node)| {
                !group.filling.contains(replica) && self.topology.site_of(*node) == Some(&plan.site)
            })
            .collect();
        let surviving = copies.iter().filter(|copy| counted.contains(&(copy.report.replica, copy.node)));
        if self.topology.feature_level >= FeatureLevel::STANDBY_SETS
            && !counted.is_empty()
            && surviving.count() * 2 <= counted.len()
        {
            plan.minorities.push(id);
        }
        plan.voters.insert(id, (best.report.replica, best.node));
        Ok(Some(point.map(|point| point.time)))
    }

    fn remedy_for_live_site(&self) -> &'static str {
        if self.topology.groups.keys().all(|group| self.leader(*group).is_some()) {
            "Use `facteur site switchover`, which loses nothing, or stop all its storage nodes first"
        } else {
            "Some group has no quorum: start the nodes that are down, or stop all storage nodes of that site and repeat the command"
        }
    }

    /// Returns the members of a site that respond, unless one of the other site does.
    fn survivors(&self, site: &str) -> Result<BTreeSet<NodeId>, Refusal> {
        let topology = &self.topology;
        let answering = topology.nodes.iter().filter(|(id, _)| self.is_reachable(**id));
        let (own, others): (Vec<_>, Vec<_>) = answering.partition(|(_, node)| node.site == site);
        if let Some((_, node)) = others.iter().find(|(_, node)| topology.sites.contains(&node.site)) {
            return Err(Refusal::SiteAnswers {
                remedy: self.remedy_for_live_site(),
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
        let moving = self.topology.moves.values().flat_map(|moved| [moved.from, moved.to]);
        let remedy = if moving.chain([GroupId(0)]).any(|group| lacking.contains(&group)) {
            "Start its nodes. If they are lost, only a restore into a new cluster is left"
        } else if request.uses_backup {
            return Ok(());
        } else {
            "Start its nodes. If they are lost, add --from-backup, which restores those accounts while the others are served"
        };
        Err(Refusal::NoSurvivor { site: request.site.clone(), groups, remedy })
    }

    /// Returns the members of a group that run on these nodes.
    fn copies(&self, id: GroupId, group: &Group, nodes: &BTreeSet<NodeId>) -> Vec<Survivor<'_>> {
        let members =
            group.members().filter(|(_, node)| nodes.contains(node) && !self.has_diverged(id, *node));
        let copies = members.filter_map(|(replica, node)| {
            let report = self.replica(node, replica)?;
            let is_standby = group.standbys.contains_key(&replica);
            let point = match report.fitness {
                Some(fitness) => fitness.own_point,
                None if is_standby => report.recovery_point,
                None => None,
            };
            // A standby of an earlier version forgets its recovery point when its promotion begins.
            let is_promoted = report.fitness.is_none()
                && !is_standby
                && report.applied_index.is_some()
                && report.missing_blobs.map_or(id.0 == 0, |count| count == 0);
            Some(Survivor {
                node,
                report,
                point,
                last_term: report.fitness.map_or(report.term, |fitness| fitness.last_term),
                is_filled: point.is_some() || report.votes || is_promoted,
                hears_other_site: match report.fitness {
                    Some(fitness) => fitness.hears_other_site,
                    None => point.is_some_and(|point| point.age() < SILENCE_MIN),
                },
            })
        });
        copies.collect()
    }

    /// Returns a site with voters of which no node responds, and the other site.
    #[must_use]
    pub fn silent_site(&self) -> Option<(&str, &str)> {
        let sites = &self.topology.sites;
        let standby = sites.standby.as_deref()?;
        let is_silent = |site| !self.topology.nodes_in(site).any(|node| self.is_reachable(node));
        if is_silent(&sites.primary) {
            return Some((&sites.primary, standby));
        }
        let has_voters = self.topology.groups.values().any(|group| self.topology.is_switching(group));
        (has_voters && is_silent(standby)).then_some((standby, &sites.primary))
    }
}

/// A replica or standby in the site that continues.
struct Survivor<'a> {
    node: NodeId,
    report: &'a ReplicaReport,
    point: Option<RecoveryPoint>,
    last_term: u64,
    is_filled: bool,
    hears_other_site: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeping_caches_needs_a_recovery_point() {
        let (topology, reports) = simulation::three_nodes(FeatureLevel::FLOOR, Some(0));
        let cluster = ClusterState::new(topology, reports);
        let check = |recovery_point| {
            let plan = TakeoverPlan { recovery_point, ..TakeoverPlan::default() };
            cluster.check_keeps_caches(&TakeoverRequest::default(), &plan)
        };
        assert!(check(Some(Timestamp(1))).is_ok());
        let refusal = check(None).expect_err("refused").to_string();
        assert!(refusal.contains("no recovery point"), "{refusal}");
    }
}
