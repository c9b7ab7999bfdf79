//! The control service, by which the controller and group leaders inspect replicas and change membership.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ids::ReplicaId;
use mailstore::{GroupId, NodeId, StoreError};
use proto_convert::messages;

use crate::call::{Channel, calls};
use crate::generated::node as proto;
use crate::shared_settings::SettingDigest;
use crate::standby::{LogEnd, RecoveryPoint, VoterPoll};
use crate::transport::{Dialer, Services};
use crate::wire::{Required, Seconds, Wire};

/// Timeout for a response. A voter change waits for a quorum of both configurations, and for content.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// One replica's view of its group. Replicas and nodes are identified by their IDs in the topology.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupView {
    /// The responding replica.
    pub replica: u64,
    /// Whether the replica is the leader.
    pub leads: bool,
    /// The replica's current term.
    pub term: u64,
    /// The leader, as far as the replica knows.
    pub leader: Option<u64>,
    /// Voters and learners.
    pub members: Vec<MemberView>,
    /// The log entry that set the members; `None` if not reported.
    pub membership: Option<MembershipId>,
    /// Whether a voter change is in progress.
    pub changing: bool,
    /// Index of the replica's last log entry.
    pub last_index: Option<u64>,
    /// The replica's commit index.
    pub committed_index: Option<u64>,
    /// Index of the replica's last applied entry.
    pub applied_index: Option<u64>,
    /// Number of blobs missing at the last check; `None` if never checked.
    pub missing_blobs: Option<u64>,
    /// Bytes of message content that the replica stores.
    pub content_bytes: Option<u64>,
    /// Whether the node's free disk space is down to the reserve, so that it rejects new mail.
    pub disk_at_reserve: bool,
    /// Whether the node refuses message bodies at this moment. `disk_at_reserve` begins earlier and ends later.
    pub refuses_bodies: bool,
    /// How long a write or sync has waited, while the node's disk counts as hung; otherwise zero.
    pub disk_stall: Duration,
    /// The node's certificate that expires first; `None` if not reported.
    pub certificate: Option<CertificateView>,
    /// The state of the node's backups; `None` if not reported.
    pub backup: Option<crate::BackupHealth>,
    /// A standby's own recovery point. For a voter, the last one that a majority of the standbys has reported to it.
    pub recovery_point: Option<RecoveryPoint>,
    /// What a takeover needs to know of the replica; `None` if not reported.
    pub fitness: Option<crate::TakeoverFitness>,
}

/// The position of a membership entry in a group's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MembershipId {
    /// The entry's term.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}

/// How far a node's data directory has advanced. Only an older copy of it goes back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Generation {
    /// Increases with every start after which the node has taken part in its groups.
    pub run: u64,
    /// The number of durable writes to the node's log.
    pub batch: u64,
}

/// A certificate's expiry, for monitoring renewal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertificateView {
    /// The certificate's purpose, as in the metric's label.
    pub used_for: String,
    /// Remaining validity in whole seconds; zero once expired.
    pub left: Duration,
    /// Whether the certificate's renewal is overdue.
    pub is_overdue: bool,
}

/// One member of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MemberView {
    /// The replica's ID.
    pub replica: u64,
    /// The node that hosts the replica.
    pub node: u64,
    /// Whether the replica is a voter.
    pub votes: bool,
    /// Highest index known to match the leader's log; reported by leaders only.
    pub matched_index: Option<u64>,
    /// Whether the replica is only among the new voters of a change in progress.
    pub is_incoming: bool,
    /// Whether the replica is only among the old voters of a change in progress.
    pub is_outgoing: bool,
}

/// The disk space of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskView {
    /// Free bytes above the reserve.
    pub spare_bytes: u64,
    /// Bytes of message content that the node stores for each group.
    pub groups: Vec<(GroupId, u64)>,
    /// The groups whose replica has stopped because its history differs from its leader's.
    pub diverged: Vec<GroupId>,
    /// The node's standbys that are filled and keep up with their groups.
    pub current_standbys: Vec<ReplicaId>,
    /// The node's part of the planners' input; `None` if not reported.
    pub layout: Option<crate::LayoutReport>,
}

/// How far a replica has caught up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicaProgress {
    /// The responding replica.
    pub replica: u64,
    /// Index of the replica's last applied entry.
    pub applied_index: Option<u64>,
    /// Index up to which the content referenced by rows has been checked.
    pub checked_index: Option<u64>,
    /// Number of blobs that the check found missing.
    pub missing_blobs: u64,
}

impl ReplicaProgress {
    /// Returns whether the replica has applied all entries up to `index` and has all content that they reference.
    #[must_use]
    pub fn is_complete(&self, index: u64) -> bool {
        self.missing_blobs == 0 && self.checked_index.is_some_and(|checked| checked >= index)
    }
}

/// Controls the replicas of one storage node, local or remote. Every call is idempotent.
#[async_trait]
pub trait GroupControl: Send + Sync + 'static {
    /// Returns the group's status as seen by the node's replica.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`] if the node has no replica of the group.
    async fn group_status(&self, group: GroupId) -> Result<GroupView, StoreError>;

    /// Waits briefly for the replica to apply the entry at `upto`, lets it fetch some missing content, and returns its
    /// progress.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`] if the node has no replica of the group.
    async fn replica_progress(&self, group: GroupId, upto: u64) -> Result<ReplicaProgress, StoreError>;

    /// Adds a learner, provided that the membership is the `expected` one, if given.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or [`StoreError::Unavailable`] while another membership change is in progress.
    async fn add_learner(
        &self,
        group: GroupId,
        replica: u64,
        node: u64,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError>;

    /// Replaces the voters with `voters`, which must be members. Omitted voters leave the group.
    ///
    /// With `expected`, the call fails unless that is still the membership, and commits a new one even if the voters stay
    /// the same. No delayed call that expects an earlier one can succeed after that.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or [`StoreError::Unavailable`] while a new voter is not a member, has not caught
    /// up or lacks content, while that holds for half of `voters`, or while another membership change is in progress.
    async fn change_voters(
        &self,
        group: GroupId,
        voters: Vec<u64>,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError>;

    /// Removes a learner.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or [`StoreError::Unavailable`] while another membership change is in progress.
    async fn remove_learner(&self, group: GroupId, replica: u64) -> Result<(), StoreError>;

    /// Transfers leadership to a voter. Returns once the request has been sent.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or [`StoreError::Unavailable`] if the replica is not a voter.
    async fn transfer_leader(&self, group: GroupId, replica: u64) -> Result<(), StoreError>;

    /// Returns digests of the node's settings that must match on all storage nodes.
    async fn shared_settings(&self) -> Result<Vec<SettingDigest>, StoreError>;

    /// Returns the node's free disk space and the sizes of its groups. If an optional copy `needs_room` there, it also compacts
    /// thoroughly for a while.
    async fn disk_space(&self, needs_room: bool) -> Result<DiskView, StoreError>;

    /// Returns how the terms of a group's log began, once a quorum has confirmed that this node leads it.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`].
    async fn group_history(&self, group: GroupId) -> Result<Bytes, StoreError>;

    /// Records the generation and the diverged groups of the calling node. Returns `true` instead if that node is
    /// starting, and has been seen with a later generation.
    async fn report_generation(
        &self,
        node: NodeId,
        generation: Generation,
        is_starting: bool,
        diverged: Vec<GroupId>,
    ) -> Result<bool, StoreError>;

    /// Records the recovery points of standbys, and returns the ends of the logs of those voters that run here. Wakes no group.
    async fn poll_voters(&self, polls: Vec<VoterPoll>) -> Result<Vec<LogEnd>, StoreError>;

    /// Waits briefly until a standby has everything that the group has committed, including the bodies, and returns whether it does.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or [`StoreError::Unavailable`] without a quorum.
    async fn await_standby(&self, group: GroupId) -> Result<bool, StoreError>;

    /// Stores the encoded topology of a takeover, which was derived from that of an epoch. If this node knows a newer one, it returns
    /// that instead; otherwise nothing.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`] if another takeover has just begun.
    async fn prepare_takeover(&self, directory: Bytes, epoch: u64) -> Result<Bytes, StoreError>;

    /// Has the node restart, and execute the prepared takeover with this number.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`] if the takeover has not been prepared.
    async fn commit_takeover(&self, number: u64) -> Result<(), StoreError>;

    /// Copies the bodies that the local replica lacks from these nodes, for a few seconds. Returns whether they have no further one.
    ///
    /// # Errors
    ///
    /// Fails if one of `nodes` does not respond, or a body cannot be stored.
    async fn gather_bodies(&self, group: GroupId, nodes: Vec<NodeId>) -> Result<bool, StoreError>;
}

impl Services {
    /// Registers the control service for the controller and other storage nodes.
    pub fn add_control(&mut self, control: Arc<dyn GroupControl>) {
        routes(self, control);
    }
}

/// Control client for one peer.
#[derive(Clone)]
pub struct ControlClient {
    channel: Channel,
}

impl ControlClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        Self { channel: Channel::new(dialer.quiet_channel()).timeout(RESPONSE_TIMEOUT) }
    }
}

calls! {
    impl GroupControl for ControlClient, served by routes;

    fn group_status(group: GroupId) -> GroupView
        = control::GROUP_STATUS(GroupStatusRequest { group }) for Replication via channel;
    fn replica_progress(group: GroupId, upto: u64) -> ReplicaProgress
        = control::REPLICA_PROGRESS(ReplicaProgressRequest { group, upto => upto_index }) for Replication via channel;
    fn shared_settings() -> Vec<SettingDigest>
        = control::SHARED_SETTINGS(SharedSettingsRequest {}) for Replication via channel;
    fn disk_space(needs_room: bool) -> DiskView
        = control::DISK_SPACE(DiskSpaceRequest { needs_room }) for Replication via channel;
    fn group_history(group: GroupId) -> Bytes
        = control::GROUP_HISTORY(GroupHistoryRequest { group }) for Replication via channel;
    fn report_generation(node: NodeId, generation: Generation, is_starting: bool, diverged: Vec<GroupId>) -> bool
        = control::REPORT_GENERATION(ReportGenerationRequest { node, generation as Required, is_starting, diverged })
        for Replication via channel;
    fn poll_voters(polls: Vec<VoterPoll>) -> Vec<LogEnd>
        = control::POLL_VOTERS(PollVotersRequest { polls }) for Replication via channel;
    fn await_standby(group: GroupId) -> bool
        = control::AWAIT_STANDBY(AwaitStandbyRequest { group }) for Replication via channel;
    fn prepare_takeover(directory: Bytes, epoch: u64) -> Bytes
        = control::PREPARE_TAKEOVER(PrepareTakeoverRequest { directory, epoch }) for Replication via channel;
    fn commit_takeover(number: u64) -> ()
        = control::COMMIT_TAKEOVER(CommitTakeoverRequest { number }) for Replication via channel;
    fn gather_bodies(group: GroupId, nodes: Vec<NodeId>) -> bool
        = control::GATHER_BODIES(GatherBodiesRequest { group, nodes }) for Replication via channel;
    fn add_learner(group: GroupId, replica: u64, node: u64, expected: Option<MembershipId>) -> ()
        = control::ADD_LEARNER(AddLearnerRequest { group, replica, node, expected }) for Replication via channel;
    fn change_voters(group: GroupId, voters: Vec<u64>, expected: Option<MembershipId>) -> ()
        = control::CHANGE_VOTERS(ChangeVotersRequest { group, voters, expected }) for Replication via channel;
    fn remove_learner(group: GroupId, replica: u64) -> ()
        = control::REMOVE_LEARNER(RemoveLearnerRequest { group, replica }) for Replication via channel;
    fn transfer_leader(group: GroupId, replica: u64) -> ()
        = control::TRANSFER_LEADER(TransferLeaderRequest { group, replica }) for Replication via channel;
}

messages! {
    GroupView => GroupStatusResponse {
        replica, leads, term, leader, members, changing, last_index, committed_index, applied_index, missing_blobs,
        content_bytes, disk_at_reserve => lacks_room, certificate, backup, membership, recovery_point, fitness,
        disk_stall => disk_stall_seconds as Seconds, refuses_bodies,
    };
    CertificateView => CertificateEnd { used_for, left => seconds_left as Seconds, is_overdue };
    MemberView => Member { replica, node, votes, matched_index, is_incoming, is_outgoing };
    MembershipId => MembershipId { term, index };
    Generation => Generation { run, batch };
    Bytes [history] => GroupHistoryResponse { history };
    bool [is_outdated] => ReportGenerationResponse { is_outdated };
    ReplicaProgress => ReplicaProgressResponse { replica, applied_index, checked_index, missing_blobs };
    DiskView => DiskSpaceResponse { spare_bytes, groups, diverged, current_standbys, layout };
    (GroupId, u64) [(group, content_bytes)] => GroupSize { group, content_bytes };
    () [()] => AddLearnerResponse {};
    () [()] => ChangeVotersResponse {};
    () [()] => RemoveLearnerResponse {};
    () [()] => TransferLeaderResponse {};
}
