//! The topology's data model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use mailstore::ClusterId;
use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId, Takeover};
use mailstore::slots::MoveId;
use mailstore::time::Timestamp;

use crate::api_tokens::{ApiToken, ApiTokenHash};
use crate::backup_state::BackupState;
use crate::bucket_claim::BucketClaim;
use crate::enrolment::Enrolment;
use crate::feature_level::FeatureLevel;
use crate::layout::LayoutState;
use crate::moves::SlotMove;
use crate::sites::Sites;
use crate::slots::SlotMap;

/// Maximum configurable number of voters per group.
pub const VOTERS_MAX: u32 = 5;

/// Maximum number of mail groups in a cluster.
pub const GROUPS_MAX: usize = 1_024;

/// Identifies a storage node's data directory: 128 random bits generated at its first start. A node that returns with a
/// different id has lost its replicas' votes and logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskId(pub [u8; 16]);

/// The version of the topology. Starts at one and increases with each change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Epoch(pub u64);

/// The nodes, groups and slots of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topology {
    /// The cluster id.
    pub cluster: ClusterId,
    /// Increases by one with every change, and skips ahead in a takeover.
    pub epoch: Epoch,
    /// The active feature level.
    pub feature_level: FeatureLevel,
    /// Target number of voters per group, given enough nodes.
    pub voters: u32,
    /// The next node id to assign.
    pub next_node: NodeId,
    /// The next replica id to assign.
    pub next_replica: ReplicaId,
    /// Every storage node.
    pub nodes: BTreeMap<NodeId, Node>,
    /// Every group, including group 0.
    pub groups: BTreeMap<GroupId, Group>,
    /// Maps slots to groups.
    pub slots: SlotMap,
    /// Whether a rebalance is in progress.
    pub balancing: bool,
    /// Slot moves in progress.
    pub moves: BTreeMap<MoveId, SlotMove>,
    /// Names of removed storage nodes. They cannot join until [`crate::Command::AdmitNode`], because a certificate outlives
    /// its node.
    pub blocked_nodes: BTreeSet<String>,
    /// Whether a node has met a password without a SCRAM verifier, so that proxies do not advertise SCRAM by default.
    pub lacks_scram: bool,
    /// The feature level at which the cluster was bootstrapped; 0 if that was below [`FeatureLevel::TENANTS`]. Upgraded clusters keep
    /// earlier defaults. It is below [`FeatureLevel::LAST_USE`] once the cluster has been raised to that.
    pub founding_level: FeatureLevel,
    /// Whether the accounts from before [`FeatureLevel::TENANTS`] are in the indexes of their domains.
    pub has_domain_index: bool,
    /// Whether the aliases and removed accounts from before [`FeatureLevel::CUSTOMER_BORDERS`] have been indexed by domain.
    pub has_domain_links: bool,
    /// The tokens of the REST API. Shared, because the topology is copied for every change.
    pub api_tokens: Arc<BTreeMap<ApiTokenHash, ApiToken>>,
    /// The claim to the bucket of offloaded mail.
    pub bucket_claim: BucketClaim,
    /// The last recovery, from [`FeatureLevel::TAKEOVERS`] on. Processes with a lower number belong to a superseded history.
    pub takeover: Takeover,
    /// Whether a node has found committed history in the backup that a quorum lacks. All nodes then stop, until a recovery.
    pub is_rolled_back: bool,
    /// Which site has the voters, and which the standbys.
    pub sites: Sites,
    /// What the cluster has yet to get from a backup, and whether it may write to its own.
    pub backup: BackupState,
    /// The recorded leaders, pins and splits.
    pub layout: LayoutState,
    /// When a node first saw [`FeatureLevel::LAST_USE`] after an upgrade; see [`Topology::use_watched_since`].
    pub use_watch: Option<Timestamp>,
    /// The invitations, and whose certificates the cluster renews.
    pub enrolment: Enrolment,
}

impl Topology {
    /// Returns since when every use of an account is recorded, or `None` if that has not begun.
    #[must_use]
    pub fn use_watched_since(&self) -> Option<Timestamp> {
        if self.founding_level >= FeatureLevel::LAST_USE { Some(Timestamp(0)) } else { self.use_watch }
    }
}

/// A storage node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    /// The node's name, as in its certificate. Unique among the nodes that are not lost.
    pub name: String,
    /// `host:port` at which other processes reach it; empty for a standalone process.
    pub address: String,
    /// The node's failure domain, such as a rack or a building. A group's replicas are spread across zones.
    pub zone: String,
    /// The node's data centre.
    pub site: String,
    /// The node's administrative state.
    pub state: NodeState,
    /// The id of the node's data directory, once announced.
    pub disk: Option<DiskId>,
    /// The highest feature level that it supports.
    pub feature_level_max: FeatureLevel,
    /// The node's version, for display.
    pub version: String,
}

/// The administrative state of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum NodeState {
    /// Accepts replicas and leads groups.
    Active,
    /// Keeps its replicas but accepts no new ones.
    Cordoned,
    /// Like cordoned, and only leads a group if no other node can.
    Drained,
    /// The node's replicas are being moved away. It is removed once it has none.
    Leaving,
    /// The node's disk is gone. Its replicas are recreated elsewhere.
    Lost,
}

/// The membership status of a node with an existing data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MembershipStatus {
    /// The node is a member.
    Member,
    /// The node was removed or declared lost, and its name is unused.
    Removed,
    /// The node was removed or declared lost, and another node now has its name.
    Replaced,
}

/// A group and its replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Group {
    /// Every voter and future voter, and its node. A node has at most one replica or standby of a group.
    pub replicas: BTreeMap<ReplicaId, NodeId>,
    /// The permanent learners in the site that has no voter of the group.
    pub standbys: BTreeMap<ReplicaId, NodeId>,
    /// The standbys that have never been complete, and count towards no majority. From [`FeatureLevel::STANDBY_SETS`] on.
    pub filling: BTreeSet<ReplicaId>,
    /// If the change is a *swap*, the former standbys, which replace all other replicas.
    pub incoming: BTreeSet<ReplicaId>,
    /// The replica that bootstraps the group, with all of `replicas` as voters; `None` once the group is initialized.
    pub founder: Option<ReplicaId>,
    /// The replica change in progress.
    pub change: Option<Change>,
}

/// A replica change in progress. Until it finishes, the group lists both the new and the old replica. Every step is
/// idempotent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    /// The replica to add as a voter.
    pub add: Option<ReplicaId>,
    /// The replica to remove.
    pub remove: Option<ReplicaId>,
    /// The reason for the change.
    pub reason: ChangeReason,
    /// Whether the change is being rolled back: `add` is removed instead, and `remove` stays.
    pub abandoned: bool,
}

/// Why a group's replicas change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeReason {
    /// The group has too few voters.
    Grow,
    /// A node is lost or has been unreachable for too long.
    Repair,
    /// A node is leaving.
    Leave,
    /// Replicas are being rebalanced.
    Balance,
    /// An operator requested it.
    Order,
    /// The group has too many voters.
    Shrink,
    /// A voter moves to the new primary site.
    Switchover,
}

impl Change {
    /// Returns the replica that is removed when the change finishes.
    #[must_use]
    pub fn leaving(&self) -> Option<ReplicaId> {
        if self.abandoned { self.add } else { self.remove }
    }
}

impl Group {
    /// Returns the replica on a node, unless it is a standby.
    #[must_use]
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        let mut replicas = self.replicas.iter();
        replicas.find(|(_, host)| **host == node).map(|(replica, _)| *replica)
    }

    /// Returns the voters after the current change has finished.
    #[must_use]
    pub fn voters(&self) -> BTreeMap<ReplicaId, NodeId> {
        let mut voters = self.replicas.clone();
        voters.retain(|replica, _| match self.change {
            Some(change) if self.is_swapping() => self.incoming.contains(replica) != change.abandoned,
            Some(change) => change.leaving() != Some(*replica),
            None => true,
        });
        voters
    }
}

impl Topology {
    /// Returns the node of this name that is not lost.
    #[must_use]
    pub fn node_named(&self, name: &str) -> Option<(NodeId, &Node)> {
        let mut nodes = self.nodes.iter();
        let found = nodes.find(|(_, node)| node.name == name && node.state != NodeState::Lost);
        found.map(|(id, node)| (*id, node))
    }

    /// Returns the membership status of a node that last ran with this id, name and data directory. Ids are never
    /// reused and lost nodes never return, so a non-member stays one.
    #[must_use]
    pub fn membership_status(&self, number: NodeId, name: &str, disk: DiskId) -> MembershipStatus {
        let is_same = |node: &Node| node.name == name && node.disk.is_none_or(|known| known == disk);
        let known = self.nodes.get(&number);
        if known.is_some_and(|node| is_same(node) && node.state != NodeState::Lost) {
            return MembershipStatus::Member;
        }
        match self.node_named(name) {
            Some((_, other)) if other.disk != Some(disk) => MembershipStatus::Replaced,
            Some(_) | None => MembershipStatus::Removed,
        }
    }

    /// Returns the nodes that the cluster was bootstrapped with, but that have never joined it. One may hold the mail of an
    /// earlier cluster, whose other nodes have lost their disks and bootstrapped this one.
    pub fn awaited_nodes(&self) -> impl Iterator<Item = &Node> {
        // Earlier versions served such a cluster like any other.
        let applies = self.founding_level >= FeatureLevel::DISK_REPLACEMENT && self.nodes.len() > 1;
        self.nodes.values().filter(move |node| applies && node.disk.is_none())
    }

    /// Returns the next group id, or `None` at the limit.
    #[must_use]
    pub fn next_group(&self) -> Option<GroupId> {
        let (last, _) = self.groups.last_key_value()?;
        let last = self.layout.retired.last().map_or(last, |retired| last.max(retired));
        ((last.0 as usize) < GROUPS_MAX).then_some(GroupId(last.0 + 1))
    }

    /// Returns the groups with a replica or a standby on a node, and that replica.
    pub fn replicas_on(&self, node: NodeId) -> impl Iterator<Item = (GroupId, ReplicaId)> {
        let groups = self.groups.iter();
        groups.filter_map(move |(id, group)| Some((*id, group.on(node).or(group.standby_on(node))?)))
    }

    /// Returns the target number of voters for a cluster of `nodes` nodes. It is odd, since an even count adds load
    /// without adding fault tolerance.
    #[must_use]
    pub fn voters_among(&self, nodes: usize) -> usize {
        let wanted = usize::try_from(self.voters).unwrap_or(usize::MAX);
        let odd = nodes.saturating_sub(usize::from(nodes.is_multiple_of(2)));
        wanted.min(odd).max(1)
    }

    /// Returns the number of replica changes and slot moves in progress.
    #[must_use]
    pub fn changes_in_progress(&self) -> usize {
        let groups = self.groups.values();
        groups.filter(|group| group.change.is_some()).count() + self.moves.len()
    }

    /// Returns the highest feature level supported by all nodes that are not lost.
    #[must_use]
    pub fn feature_level_possible(&self) -> FeatureLevel {
        let nodes = self.nodes.values();
        let present = nodes.filter(|node| node.state != NodeState::Lost);
        let lowest = present.map(|node| node.feature_level_max).min();
        lowest.unwrap_or(self.feature_level)
    }

    /// Says why no mail is served, if the feature level is below [`FeatureLevel::FLOOR`], and names the nodes that hold it back.
    #[must_use]
    pub fn below_floor(&self) -> Option<String> {
        let floor = FeatureLevel::FLOOR;
        if self.feature_level >= floor {
            return None;
        }
        let behind: Vec<_> = self
            .nodes
            .values()
            .filter(|node| node.state != NodeState::Lost && node.feature_level_max < floor)
            .map(|node| node.name.as_str())
            .collect();
        let cause = if behind.is_empty() {
            "which is being raised".to_owned()
        } else {
            format!("held back by {}", behind.join(", "))
        };
        Some(format!(
            "this version serves no mail below feature level {}, and the cluster is at level {}, {cause}",
            floor.0, self.feature_level.0
        ))
    }
}

impl NodeState {
    /// Every state.
    pub const ALL: [Self; 5] = [Self::Active, Self::Cordoned, Self::Drained, Self::Leaving, Self::Lost];

    /// Returns the name used in commands and output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Cordoned => "cordoned",
            Self::Drained => "drained",
            Self::Leaving => "leaving",
            Self::Lost => "lost",
        }
    }
}

impl ChangeReason {
    /// Returns the name used in output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Grow => "grow",
            Self::Repair => "repair",
            Self::Leave => "leave",
            Self::Balance => "balance",
            Self::Order => "order",
            Self::Shrink => "shrink",
            Self::Switchover => "switchover",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use crate::testing::{announcement, apply_ok, bootstrapped};

    #[test]
    fn voter_count_is_odd_and_capped_by_target() {
        let topology = bootstrapped(1).expect("founded");
        assert_eq!(topology.voters, 3);
        let among = [0, 1, 2, 3, 4, 5].map(|nodes| topology.voters_among(nodes));
        assert_eq!(among, [1, 1, 1, 3, 3, 3]);
    }

    #[test]
    fn changes_are_in_progress_until_finished() {
        let mut topology = bootstrapped(2);
        let changes = |topology: &Option<Topology>| topology.as_ref().map(Topology::changes_in_progress);
        apply_ok(&mut topology, Command::Announce(announcement(2, "")));
        assert_eq!(changes(&topology), Some(0));
        let begin = Command::BeginChange {
            group: GroupId(1),
            add_on: Some(NodeId(2)),
            remove: None,
            reason: ChangeReason::Grow,
        };
        apply_ok(&mut topology, begin);
        assert_eq!(changes(&topology), Some(1));
        apply_ok(&mut topology, Command::FinishChange(GroupId(1)));
        assert_eq!(changes(&topology), Some(0));
    }
}
