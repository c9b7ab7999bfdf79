//! Commands that change the topology, and their replies.

use mailstore::GroupId;
use mailstore::domain::DomainName;
use mailstore::ids::{NodeId, ReplicaId, Takeover};
use mailstore::slots::{MoveId, SlotSet};
use mailstore::time::Timestamp;

use crate::api_tokens::{ApiToken, ApiTokenHash};
use crate::backup_state::BackupStep;
use crate::bucket_claim::{ClaimToken, RecallStep};
use crate::enrolment::EnrolmentStep;
use crate::feature_level::FeatureLevel;
use crate::layout::LayoutStep;
use crate::model::{ChangeReason, DiskId, Epoch, NodeState, Topology};
use crate::reconciliation::ReconciliationStep;
use crate::sites::SiteChange;
use crate::standbys::StandbyChange;

/// A change to the topology. Commands are idempotent: a repeated one either succeeds or is rejected without effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Bootstraps the cluster with an initial topology. Only the first one succeeds.
    Bootstrap(Box<Topology>),
    /// Registers a storage node or updates its record.
    Announce(Announcement),
    /// Sets a node's state.
    SetNodeState(NodeId, NodeState),
    /// Removes a node that has no replicas.
    ForgetNode(NodeId),
    /// Starts a change of a group's replicas.
    BeginChange {
        /// The group.
        group: GroupId,
        /// The node that gets a new replica, or whose standby is promoted.
        add_on: Option<NodeId>,
        /// The replica to remove.
        remove: Option<ReplicaId>,
        /// The reason for the change.
        reason: ChangeReason,
    },
    /// Completes a change once the group has the target voters, and drops the departing replica.
    FinishChange(GroupId),
    /// Reverses a change, so that the new replica is removed instead. It is then finished like any other.
    AbandonChange(GroupId),
    /// Creates a group with a single voter, which then grows like any under-replicated group. It has no slots until
    /// some are moved to it.
    CreateGroup {
        /// The group's id, which must be the next unused one.
        group: GroupId,
        /// The node of the group's first replica.
        on: NodeId,
    },
    /// Marks a group as initialized, so that it is never bootstrapped again.
    MarkGroupInitialized(GroupId),
    /// Starts or stops rebalancing replicas across the nodes.
    SetBalancing(bool),
    /// Sets the target number of voters per group.
    SetVoters(u32),
    /// Starts moving slots from one group to another.
    BeginSlotMove {
        /// The slots to move.
        slots: SlotSet,
        /// The target group.
        to: GroupId,
    },
    /// Commits a move: the target has all the data and now owns the slots.
    FinishSlotMove(MoveId),
    /// Aborts a move: the source keeps the slots.
    AbandonSlotMove(MoveId),
    /// Removes the record of a committed or aborted move after its cleanup.
    CloseSlotMove(MoveId),
    /// Raises the feature level to one that every node supports. It never decreases.
    RaiseFeatureLevel(FeatureLevel),
    /// Asks a node that is waiting for a cluster to bootstrap one. Rejected if a cluster exists.
    Begin,
    /// Declares all other nodes and their replicas lost. The given node must have a replica of every group.
    ForceSingleNode(NodeId),
    /// Lets a removed node name join again.
    AdmitNode(String),
    /// Sets [`Topology::lacks_scram`].
    SetLacksScram(bool),
    /// Sets [`Topology::has_domain_index`].
    MarkDomainsIndexed,
    /// Sets [`Topology::has_domain_links`].
    MarkDomainsLinked,
    /// Sets [`Topology::use_watch`], unless it is set.
    WatchUse(Timestamp),
    /// Adds a token on behalf of the one with this hash, which must [cover](ApiToken::covers) it.
    IssueApiToken(ApiTokenHash, ApiToken),
    /// Adds a token for the REST API.
    AddApiToken(ApiToken),
    /// Removes the token with this name, and all that descend from it.
    RevokeApiToken(String),
    /// Takes a domain away from all tokens, and removes those that have no other.
    RevokeDomain(DomainName),
    /// Records a token before it is written to the bucket of offloaded mail.
    RenewBucketClaim {
        /// The token that is there now.
        found: Option<ClaimToken>,
        /// The token to replace it.
        new: ClaimToken,
    },
    /// Begins, finishes or cancels the recall of offloaded mail.
    Recall(RecallStep),
    /// Declares an active node lost, at the request of a process with its name and an empty disk, which may then join.
    ReplaceDisk(NodeId),
    /// Raises [`Topology::takeover`], and the epoch to at least the same number, so that every process replaces its cached topology.
    TakeOver(Takeover),
    /// Sets [`Topology::is_rolled_back`].
    MarkRolledBack,
    /// Adds or removes the standby site, or swaps the roles of the sites.
    ChangeSites(SiteChange),
    /// Changes the standbys of a group.
    ChangeStandbys(GroupId, StandbyChange),
    /// Records the progress of a group after a takeover.
    Reconcile(GroupId, ReconciliationStep),
    /// Changes [`Topology::backup`].
    Backup(BackupStep),
    /// Changes [`Topology::layout`].
    Layout(LayoutStep),
    /// Changes [`Topology::enrolment`].
    Enrol(EnrolmentStep),
}

/// What the leader of the topology must know about a command before it proposes that.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Properties {
    /// The feature level from which it may be proposed. Below the floor, that is only what removes a dead node or site, takes over
    /// from one, or fences outdated data.
    pub level: FeatureLevel,
    /// How the command is treated if another process submits it.
    pub admission: Admission,
}

/// How the leader of the topology treats a command that another process submits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// The command is committed at once.
    Direct,
    /// The command withdraws access, so the reply also waits for the second site.
    Revoking,
    /// The command can endanger a quorum, so it is first checked against the nodes' reports.
    Checked,
    /// The command is refused: only the controller or a recovery proposes it.
    Internal,
}

impl Command {
    /// Returns the command's row. A new command does not compile until it has one.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn properties(&self) -> Properties {
        use Admission::{Checked, Direct, Internal, Revoking};
        const ANY: FeatureLevel = FeatureLevel(0);
        const FLOOR: FeatureLevel = FeatureLevel::FLOOR;
        let (level, admission) = match self {
            Self::Bootstrap(_)
            | Self::Begin
            | Self::Announce(_)
            | Self::RaiseFeatureLevel(_)
            | Self::SetVoters(_)
            | Self::SetBalancing(false)
            | Self::AbandonSlotMove(_)
            | Self::SetNodeState(_, NodeState::Active | NodeState::Cordoned) => (ANY, Direct),
            Self::SetNodeState(_, NodeState::Drained | NodeState::Leaving | NodeState::Lost)
            | Self::ForgetNode(_)
            | Self::BeginChange { .. }
            | Self::SetBalancing(true) => (ANY, Checked),
            Self::FinishChange(_)
            | Self::AbandonChange(_)
            | Self::MarkGroupInitialized(_)
            | Self::ForceSingleNode(_) => (ANY, Internal),
            Self::Enrol(EnrolmentStep::Refuse(_)) => (FeatureLevel::INVITATIONS, Revoking),
            Self::Enrol(
                EnrolmentStep::Invite { .. }
                | EnrolmentStep::Redeem { .. }
                | EnrolmentStep::AddMailHost(_)
                | EnrolmentStep::Allow(_),
            ) => (FeatureLevel::INVITATIONS, Direct),
            Self::MarkRolledBack => (FeatureLevel::TAKEOVERS, Direct),
            Self::TakeOver(_) => (FeatureLevel::TAKEOVERS, Internal),
            Self::ChangeSites(SiteChange::Remove(_) | SiteChange::Finish(_)) => {
                (FeatureLevel::SECOND_SITE, Checked)
            }
            Self::ChangeStandbys(_, StandbyChange::Add(_) | StandbyChange::Drop(_)) => {
                (FeatureLevel::SECOND_SITE, Internal)
            }
            Self::AdmitNode(_)
            | Self::SetLacksScram(_)
            | Self::MarkDomainsIndexed
            | Self::MarkDomainsLinked
            | Self::WatchUse(_)
            | Self::AddApiToken(_)
            | Self::IssueApiToken(..)
            | Self::Recall(RecallStep::Begin | RecallStep::Finish(_) | RecallStep::Cancel)
            | Self::Reconcile(..)
            | Self::Backup(_)
            | Self::Layout(LayoutStep::Unpin(_) | LayoutStep::SetPaused(_)) => (FLOOR, Direct),
            Self::RevokeDomain(_) | Self::RevokeApiToken(_) => (FLOOR, Revoking),
            Self::ReplaceDisk(_)
            | Self::CreateGroup { .. }
            | Self::BeginSlotMove { .. }
            | Self::ChangeSites(SiteChange::Add(_) | SiteChange::AddWith(..) | SiteChange::SwitchOver(_))
            | Self::Layout(LayoutStep::PinLeader(..)) => (FLOOR, Checked),
            Self::FinishSlotMove(_)
            | Self::CloseSlotMove(_)
            | Self::RenewBucketClaim { .. }
            | Self::ChangeStandbys(_, StandbyChange::MarkFilled(_) | StandbyChange::Promote)
            | Self::Layout(
                LayoutStep::PreferLeader(..)
                | LayoutStep::BeginSplit(_)
                | LayoutStep::EndSplit(_)
                | LayoutStep::RetireTarget(_),
            ) => (FLOOR, Internal),
        };
        Properties { level, admission }
    }
}

/// What a storage node reports about itself at each start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Announcement {
    /// The node's name, as in its certificate.
    pub name: String,
    /// `host:port` at which other processes reach it.
    pub address: String,
    /// The node's failure domain.
    pub zone: String,
    /// The node's data centre, if it names one. Ignored below [`FeatureLevel::SECOND_SITE`].
    pub site: Option<String>,
    /// The id of the node's data directory.
    pub disk: DiskId,
    /// The highest feature level that it supports.
    pub feature_level_max: FeatureLevel,
    /// The node's version.
    pub version: String,
    /// The node's previous node id, or `None` for a new node. Sent from [`FeatureLevel::FLOOR`] on, so that a node
    /// that was removed in the meantime is rejected instead of treated as new.
    pub returning: Option<NodeId>,
}

/// Why a command was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Rejection {
    /// There is no cluster yet.
    #[error("the cluster has not been bootstrapped")]
    NotFounded,
    /// The cluster already exists.
    #[error("the cluster is already bootstrapped")]
    Founded,
    /// The command is inconsistent.
    #[error("the command is not valid")]
    Invalid,
    /// There is no such node.
    #[error("no such node")]
    NoSuchNode,
    /// A node with this name is registered with a different data directory.
    #[error(
        "a node with this name is registered with a different data directory; give this node another \
         `cluster.node_id`, or run `facteur node replace NAME` if the old disk is lost"
    )]
    OtherDisk,
    /// A node that is lost stays lost.
    #[error("the node was declared lost and cannot rejoin")]
    NodeState,
    /// The node has replicas.
    #[error("the node still has replicas")]
    NodeInUse,
    /// There is no such group.
    #[error("no such group")]
    NoSuchGroup,
    /// The replica does not belong to the group.
    #[error("no such replica of this group")]
    NoSuchReplica,
    /// The group's replicas or the slots are already being changed.
    #[error("a conflicting change is in progress; retry once `facteur cluster status` shows none under way")]
    Busy,
    /// The node already has a replica of the group, or accepts no new replicas.
    #[error("the node already has a replica of this group, or accepts no new replicas")]
    Occupied,
    /// A group must keep at least one replica.
    #[error("it is the last replica of the group")]
    LastReplica,
    /// The group has no change in progress.
    #[error("the group has no replica change in progress")]
    NoChange,
    /// A node does not support the level, or it is below the current one.
    #[error("not every node supports this feature level")]
    FeatureLevel,
    /// The node was removed and has not been admitted again.
    #[error(
        "a node with this name was removed from the cluster; run `facteur node uncordon NAME` to let it rejoin"
    )]
    KeptOut,
    /// There is no such slot move.
    #[error("no such slot move")]
    NoSuchMove,
    /// The move already has the opposite outcome.
    #[error("the slot move was already committed or aborted")]
    MoveDecided,
    /// A token that has not expired has the name.
    #[error("a token with this name already exists; choose another name, or run `facteur token revoke NAME`")]
    TokenExists,
    /// There is no such token.
    #[error("no such token; `facteur token list` shows the names")]
    NoSuchToken,
    /// The limit of [`crate::API_TOKENS_MAX`] is reached.
    #[error("too many tokens; revoke those that have expired or are unused")]
    TooManyTokens,
    /// A token would have a right, a domain or a lifetime that its issuer lacks.
    #[error("a token cannot have more rights, other domains or a longer life than its issuer")]
    BeyondIssuer,
    /// A customer's tokens have reached their limit, or the chain of issuers its maximum length.
    #[error("too many issued tokens: a customer can have 20 for each domain, and a chain of issuers 4")]
    TooManyIssued,
    /// A node announces a site that it cannot have.
    #[error(
        "its `cluster.site` does not fit: a node with replicas keeps its site, and a cluster with two sites takes no third; \
         `facteur site status` shows their names"
    )]
    OtherSite,
    /// The name is not that of the standby site, or of nodes that could become it.
    #[error("no such standby site; `facteur site status` shows the sites")]
    NoSuchSite,
    /// The site is the primary one, or there is another standby site.
    #[error("a cluster has one primary site and at most one other; `facteur site status` shows them")]
    SiteExists,
    /// A voter was to be placed outside the primary site.
    #[error("the node is not in the primary site, so it takes no voter")]
    RemoteNode,
    /// The invitation has expired or was replaced.
    #[error("the invitation has expired, or a newer one has replaced it; run `facteur node invite` again")]
    NoSuchInvitation,
    /// Another machine has redeemed the invitation.
    #[error("the invitation has already been used; run `facteur node invite` again")]
    InvitationUsed,
    /// A member or another machine's invitation has the name.
    #[error(
        "a storage node or an invitation has this node ID; run `facteur node replace NAME` first if its disk is lost"
    )]
    NameTaken,
    /// The operator has refused the name.
    #[error("the name is refused certificates; `facteur node refuse NAME --undo` allows it again")]
    NameRefused,
}

/// The reply to a successful command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CommandApplied {
    /// The epoch after the change.
    pub epoch: Epoch,
    /// The node's id, for an announcement.
    pub node: Option<NodeId>,
}
