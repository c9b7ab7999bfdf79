//! Cluster administration other than topology changes: health reports and leadership transfer.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::{GroupId, StoreError};
use proto_convert::messages;

use crate::call::{Channel, calls};
use crate::control::{CertificateView, MemberView};
use crate::generated::node as proto;
use crate::transport::{Dialer, Services};
use crate::wire::{Seconds, Wire, wrappers};

/// Timeout for a response. Includes the wait for unresponsive nodes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a report. One for 1,024 groups on 100 nodes is about 500 KiB.
const REPORT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// An operator's order to take over.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TakeoverRequest {
    /// The site that continues.
    pub site: String,
    /// Whether groups without a filled standby are restored from the backup. Otherwise they prevent the takeover.
    pub uses_backup: bool,
    /// The names of API tokens to revoke.
    pub revoked_tokens: Vec<String>,
    /// Whether to go on although no majority of some group's standbys survives, or their bodies cannot be gathered.
    pub accepts_risk: bool,
    /// Whether mailboxes keep their UIDVALIDITY.
    pub keeps_caches: bool,
}

/// The state of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeReport {
    /// The node's ID in the topology.
    pub node: NodeId,
    /// Whether the node currently responds.
    pub reachable: bool,
    /// Time since the reporting node last heard from this node, in whole seconds; zero while this node responds.
    pub silent: Duration,
    /// The shared settings in which the node differs; `None` if they match or were not compared.
    pub settings_mismatch: Option<crate::SettingsMismatch>,
    /// The replicas that the topology places on the node and that responded.
    pub replicas: Vec<ReplicaReport>,
    /// Whether the node's free disk space is down to the reserve, so that it rejects new mail.
    pub disk_at_reserve: bool,
    /// Free bytes above the reserve; `None` if not reported.
    pub spare_bytes: Option<u64>,
    /// How long a write or sync has waited, while the node's disk counts as hung; otherwise zero.
    pub disk_stall: Duration,
    /// The node's certificate that expires first; `None` if not reported.
    pub certificate: Option<CertificateView>,
    /// The state of the node's backups; `None` if not reported.
    pub backup: Option<crate::BackupHealth>,
    /// The groups whose replica has stopped because its history differs from its leader's.
    pub diverged: Vec<GroupId>,
    /// Whether the node's last start was refused, because its data directory is an older copy.
    pub is_outdated: bool,
    /// The node's part of the planners' input; `None` if not reported.
    pub layout: Option<crate::LayoutReport>,
}

/// The state of a replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaReport {
    /// The replica's group.
    pub group: GroupId,
    /// The replica's ID.
    pub replica: ReplicaId,
    /// Whether the replica is the leader.
    pub leads: bool,
    /// Whether the replica is a voter, according to its own membership.
    pub votes: bool,
    /// The replica's current term.
    pub term: u64,
    /// The leader, as far as the replica knows.
    pub leader: Option<ReplicaId>,
    /// Index of the replica's last log entry.
    pub last_index: Option<u64>,
    /// The replica's commit index.
    pub committed_index: Option<u64>,
    /// Index of the replica's last applied entry.
    pub applied_index: Option<u64>,
    /// Number of blobs missing at the last check; `None` if never checked.
    pub missing_blobs: Option<u64>,
    /// Bytes of message content that the replica stores; `None` if not reported.
    pub content_bytes: Option<u64>,
    /// The voters and learners according to the replica's own log; empty if not reported.
    pub members: Vec<MemberView>,
    /// A standby's own recovery point. For a voter, the last one that a majority of the standbys has reported to it.
    pub recovery_point: Option<crate::RecoveryPoint>,
    /// What a takeover needs to know of the replica; `None` if not reported.
    pub fitness: Option<crate::TakeoverFitness>,
}

/// Handles cluster administration calls on a storage node.
#[async_trait]
pub trait ClusterAdmin: Send + Sync + 'static {
    /// Collects the replica status of every node in the topology, ordered by node ID.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`] if the node is not part of a cluster yet.
    async fn report(&self) -> Result<Vec<NodeReport>, StoreError>;

    /// Transfers a group's leadership to its replica on `node`. Returns once the request has been sent to that replica.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`] if the group has no leader, or no voter on that node.
    async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError>;

    /// Has a site continue without the other. Returns once its nodes have begun to restart.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`] with the reason for a refusal, and [`StoreError::OutcomeUnknown`] if no node has confirmed it.
    async fn take_over(&self, request: TakeoverRequest) -> Result<(), StoreError>;
}

impl Services {
    /// Registers the cluster administration service.
    pub fn add_cluster_admin(&mut self, handler: Arc<dyn ClusterAdmin>) {
        routes(self, handler);
    }
}

/// Cluster administration client for one storage node.
#[derive(Clone)]
pub struct ClusterAdminClient {
    channel: Channel,
}

impl ClusterAdminClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let channel = Channel::new(dialer.channel()).timeout(RESPONSE_TIMEOUT);
        Self { channel: channel.response_bytes_max(REPORT_BYTES_MAX) }
    }
}

calls! {
    impl ClusterAdmin for ClusterAdminClient, served by routes;

    fn report() -> Vec<NodeReport>
        = cluster_admin::REPORT(ReportClusterRequest {}) for Admin via channel;
    fn transfer_leader(group: GroupId, node: NodeId) -> ()
        = cluster_admin::TRANSFER_LEADER(TransferGroupLeaderRequest { group, node }) for AuditedAdmin via channel;
    fn take_over(request: TakeoverRequest) -> ()
        = cluster_admin::TAKE_OVER(request) for AuditedAdmin via channel;
}

messages! {
    TakeoverRequest => TakeOverRequest {
        site, uses_backup => from_backup, revoked_tokens, accepts_risk => accept_risk, keeps_caches => keep_caches,
    };
    NodeReport => NodeReport {
        node, reachable, silent => silent_seconds as Seconds, replicas, disk_at_reserve => lacks_room, certificate, backup,
        disk_stall => disk_stall_seconds as Seconds,
        settings_mismatch, spare_bytes, diverged, is_outdated, layout,
    };
    ReplicaReport => ReplicaReport {
        group, replica, leads, votes, term, leader, last_index, committed_index, applied_index, missing_blobs,
        content_bytes, members, recovery_point, fitness,
    };
    () [()] => TransferGroupLeaderResponse {};
    () [()] => TakeOverResponse {};
}

wrappers! {
    ReportClusterResponse { nodes: Vec<proto::NodeReport> };
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use tokio::net::UnixListener;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::transport::Listener;

    struct FakeAdmin;

    fn reports() -> Vec<NodeReport> {
        let replica = ReplicaReport {
            recovery_point: None,
            fitness: None,
            group: GroupId(7),
            replica: ReplicaId(1 << 40),
            leads: true,
            votes: true,
            term: 3,
            leader: Some(ReplicaId(1 << 40)),
            last_index: Some(12),
            committed_index: Some(11),
            applied_index: Some(0),
            missing_blobs: Some(2),
            content_bytes: Some(1 << 33),
            members: vec![MemberView { replica: 5, is_incoming: true, ..MemberView::default() }],
        };
        let unreported = ReplicaReport {
            leads: false,
            votes: false,
            leader: None,
            last_index: None,
            committed_index: None,
            applied_index: None,
            missing_blobs: None,
            content_bytes: None,
            ..replica.clone()
        };
        let node = |node, reachable, silent, replicas| NodeReport {
            node: NodeId(node),
            reachable,
            settings_mismatch: reachable.then(|| crate::SettingsMismatch {
                reference: NodeId(2),
                names: vec!["identity.sources".to_owned()],
            }),
            silent: Duration::from_secs(silent),
            disk_at_reserve: reachable,
            diverged: vec![GroupId(2)],
            is_outdated: !reachable,
            layout: reachable.then(layout),
            spare_bytes: reachable.then_some(1 << 40),
            disk_stall: Duration::from_secs(9),
            replicas,
            backup: reachable.then(|| crate::BackupHealth {
                is_configured: true,
                marker: Some("1-ab".to_owned()),
                problem: Some("not shared".to_owned()),
                is_split: true,
                is_restoring: true,
                is_unconfirmed: true,
            }),
            certificate: reachable.then(|| CertificateView {
                used_for: "storage".to_owned(),
                left: Duration::from_secs(86_400),
                is_overdue: true,
            }),
        };
        vec![node(1, true, 0, vec![replica, unreported]), node(9, false, 77, Vec::new())]
    }

    fn takeover() -> TakeoverRequest {
        TakeoverRequest {
            site: "south".to_owned(),
            uses_backup: true,
            accepts_risk: true,
            keeps_caches: true,
            revoked_tokens: vec!["portal".to_owned()],
        }
    }

    #[async_trait]
    impl ClusterAdmin for FakeAdmin {
        async fn take_over(&self, request: TakeoverRequest) -> Result<(), StoreError> {
            (request == takeover()).ok_or(StoreError::OutcomeUnknown)
        }

        async fn report(&self) -> Result<Vec<NodeReport>, StoreError> {
            Ok(reports())
        }

        async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError> {
            match (group, node) {
                (GroupId(3), NodeId(4)) => Ok(()),
                _ => Err(StoreError::unavailable("no replica there")),
            }
        }
    }

    fn layout() -> crate::LayoutReport {
        let usage = crate::UsageReport {
            group: GroupId(2),
            slot_count: 4,
            slots: vec![crate::SlotUsage { slot: 5, bytes: 6 }],
            awaits_backup: true,
            grown_bytes: 8,
            stuck_accounts: vec![crate::StuckAccount { slot: 5, account: "anna@example.org".to_owned() }],
        };
        crate::LayoutReport {
            capacity_bytes: 7,
            departed: vec![(GroupId(2), 3)],
            usage: vec![usage],
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn every_call_round_trips() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("admin.sock");
        let listener = Listener::Unix(UnixListener::bind(&path).expect("a socket"));
        let mut services = Services::default();
        services.add_cluster_admin(Arc::new(FakeAdmin));
        let client = ClusterAdminClient::new(&Dialer::unix(path));
        let calls = async {
            assert_eq!(client.report().await, Ok(reports()));
            assert_eq!(client.transfer_leader(GroupId(3), NodeId(4)).await, Ok(()));
            assert_eq!(client.take_over(takeover()).await, Ok(()));
            let refused = client.transfer_leader(GroupId(3), NodeId(5)).await;
            assert_matches!(refused, Err(StoreError::Unavailable(_)));
        };
        tokio::select! {
            () = calls => {}
            ended = listener.serve(services, CancellationToken::new()) => panic!("{ended:?}"),
        }
    }
}
