//! The topology with which one site continues after the loss of the other. No group can commit it, so each node is given it directly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::ids::{NodeId, ReplicaId, SLOT_COUNT};
use mailstore::slots::{MoveId, SlotCommand, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Slot, Takeover};

use crate::backup_state::{BackupStep, Fork};
use crate::catch_up::CatchUpStep;
use crate::feature_level::FeatureLevel;
use crate::model::{Epoch, Group, NodeState, Topology};
use crate::moves::{MoveOutcome, SlotMove};
use crate::reconciliation::Reconciliation;
use crate::sites::Sites;

/// How many node and replica IDs the lost site may have assigned.
const LOST_NODES: u64 = 1 << 10;
const LOST_REPLICAS: u64 = 1 << 20;
/// A message bears the time of its proposal, which may be committed this much later.
pub(crate) const COMMIT_TIME_MAX: Duration = Duration::from_secs(300);

/// What survives of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TakeoverPlan {
    /// The site that continues.
    pub site: String,
    /// The site's nodes that respond.
    pub nodes: BTreeSet<NodeId>,
    /// The member that becomes the only voter of each mail group, unless a switchover has already moved the group's quorum.
    pub voters: BTreeMap<GroupId, (ReplicaId, NodeId)>,
    /// The voters of the mail groups whose quorum is in this site.
    pub kept: BTreeMap<GroupId, BTreeMap<ReplicaId, NodeId>>,
    /// The groups of which no majority of this site's copies survives, so that a barrier may have been undone.
    pub minorities: Vec<GroupId>,
    /// The survivors have everything that was acknowledged before this time. `None` if that is unknown.
    pub recovery_point: Option<Timestamp>,
    /// The mail groups without such a member, which are restored from the backup.
    pub lost: BTreeSet<GroupId>,
    /// The names of the API tokens that do not survive.
    pub revoked_tokens: Vec<String>,
    /// Whether the mailboxes of the surviving groups keep their UIDVALIDITY.
    pub keeps_caches: bool,
}

impl Topology {
    /// Returns the surviving nodes with a member of a group that does not become its only voter.
    #[must_use]
    pub fn other_survivors(&self, plan: &TakeoverPlan, id: GroupId) -> Vec<NodeId> {
        let members = self.groups.get(&id).into_iter().flat_map(Group::members);
        let others = members.filter(|member| plan.voters.get(&id) != Some(member));
        others.map(|(_, node)| node).filter(|node| plan.nodes.contains(node)).collect()
    }

    /// Returns the topology after a takeover. Group 0 is bootstrapped again, on the oldest node.
    #[must_use]
    pub fn taken_over(&self, plan: &TakeoverPlan, number: Takeover) -> Self {
        let mut after = self.clone();
        // No name is blocked: an old node must learn the number from its refusal, and the site is expected to return empty.
        for (_, node) in after.nodes.iter_mut().filter(|(id, _)| !plan.nodes.contains(id)) {
            node.state = NodeState::Lost;
        }
        let founder = ReplicaId(self.next_replica.0 + LOST_REPLICAS);
        let topology = plan.nodes.first().map(|node| (GroupId(0), (founder, *node)));
        let hosts =
            (1..).map(|number| ReplicaId(founder.0 + number)).zip(plan.nodes.iter().rev().copied().cycle());
        let empty = plan.lost.iter().copied().zip(hosts);
        for (id, replicas) in plan.kept.clone() {
            after.groups.insert(id, Group { replicas, ..Group::default() });
        }
        for (id, voter) in plan.voters.clone().into_iter().chain(topology).chain(empty) {
            after.groups.insert(id, Group { replicas: [voter].into(), ..Group::default() });
        }
        // The target may lack the last changes, whereas the source keeps its rows until the standby of group 0 has the decision.
        for moved in after.moves.values_mut().filter(|moved| moved.outcome == MoveOutcome::Open) {
            moved.outcome = MoveOutcome::Aborted;
        }
        after.sites = self.sites_after(plan);
        after.open_forks(plan, number);
        for name in &plan.revoked_tokens {
            // It may have descended from an earlier one.
            let _ = after.revoke_api_token(name);
        }
        after.next_node = NodeId(self.next_node.0 + LOST_NODES);
        after.next_replica = ReplicaId(founder.0 + 1 + plan.lost.len() as u64);
        if self.feature_level >= FeatureLevel::STANDBY_SETS {
            let kept =
                (0..SLOT_COUNT).map(Slot).filter(|slot| plan.kept.contains_key(&self.slots.group_of(*slot)));
            after.sites.reconciliation.kept = Some(kept.collect());
            // The other survivors start from empty logs, but keep their bodies, so that they are soon voters.
            for &id in plan.voters.keys() {
                let mut group = after.groups.remove(&id).unwrap_or_default();
                self.other_survivors(plan, id)
                    .into_iter()
                    .for_each(|node| after.add_standby(&mut group, node));
                after.groups.insert(id, group);
            }
        }
        after.takeover = number;
        after.epoch = Epoch(number.0);
        after.is_rolled_back = false;
        after
    }

    /// Records that the backup may have changes that a takeover loses.
    fn open_forks(&mut self, plan: &TakeoverPlan, number: Takeover) {
        self.backup.take_over();
        if self.feature_level >= FeatureLevel::BACKUP_FORKS {
            let forks = plan.voters.iter().map(|(group, (_, node))| (*group, Fork::Uncompared(*node)));
            self.backup.step(BackupStep::Abandon(number, forks.collect()), number);
        }
        if self.feature_level >= FeatureLevel::AUTOMATIC_CATCH_UP {
            self.backup.step(BackupStep::CatchUp(CatchUpStep::Enable), number);
        }
    }

    fn sites_after(&self, plan: &TakeoverPlan) -> Sites {
        let mut roles = [&self.sites.primary].into_iter().chain(&self.sites.standby);
        let since = plan.recovery_point.map_or(Timestamp(0), |point| point.before(COMMIT_TIME_MAX));
        let survivors = self.groups.keys().filter(|id| id.0 != 0 && !plan.lost.contains(id));
        let survivors: BTreeSet<GroupId> = survivors.copied().collect();
        let earlier = self.sites.reconciliation.earlier_salvage_since.or(self.sites.salvage_since);
        Sites {
            primary: plan.site.clone(),
            former: roles.find(|site| **site != plan.site).cloned(),
            salvage_since: Some(since),
            reconciliation: Reconciliation {
                lost: plan.lost.clone(),
                incomplete: survivors.clone(),
                unchecked: survivors,
                earlier_salvage_since: if self.feature_level >= FeatureLevel::STANDBY_SETS {
                    earlier
                } else {
                    None
                },
                keeps_caches: plan.keeps_caches,
                ..Reconciliation::default()
            },
            ..Sites::default()
        }
    }
}

impl SlotMove {
    /// Returns the steps that bring both groups to the outcome of a move from before a takeover, wherever each of them has stopped. A
    /// group rejects those that do not apply to it.
    #[must_use]
    pub fn settling_steps(&self, moving: MoveId, takeover: Takeover) -> Vec<(GroupId, SlotCommand)> {
        // The groups may have acted on a decision that was lost. A later move, which copies nothing, takes the slots back.
        let from = self.from;
        let to = self.to;
        let back = MoveId(takeover.0);
        let steps = match self.outcome {
            MoveOutcome::Open => Vec::new(),
            MoveOutcome::Done(Epoch(epoch)) => {
                vec![(from, moving, SlotStep::Release { epoch, to }), (to, moving, SlotStep::Own)]
            }
            MoveOutcome::Aborted => vec![
                (to, moving, SlotStep::Refuse),
                (to, back, SlotStep::Freeze { to: from }),
                (to, back, SlotStep::Release { epoch: takeover.0, to: from }),
                (from, moving, SlotStep::Thaw),
                (from, back, SlotStep::Accept { from: to }),
                (from, back, SlotStep::Own),
            ],
        };
        let command =
            |(group, move_id, step)| (group, SlotCommand { move_id, slots: self.slots.clone(), step });
        steps.into_iter().map(command).collect()
    }
}
