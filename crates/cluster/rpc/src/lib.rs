//! gRPC between the processes of a cluster.
//!
//! Generated types stay in this crate. [`NodeClient`] and [`serve_node`] carry the node ports of `mailstore`,
//! [`RaftClient`] and [`RaftHandler`] the opaque consensus messages, [`DirectoryClient`] and [`TopologyHandler`] the
//! topology service, and [`ClusterAdminClient`] and [`ClusterAdmin`] cluster administration. [`AdminClient`],
//! [`serve_admin`], [`serve_imports`] and [`serve_exports`] implement the public admin services. `status.rs` maps
//! errors to gRPC statuses and back. Connections use mutual TLS with the role in the certificate; `transport/roles.rs`
//! decides which role may call what.
//!
//! Each call is one row of a `calls!` table, which yields the client's method and the server's route with its access
//! rule. Each conversion is one row of a table of `proto_convert`, or one `Wire` implementation.
//!
//! The crate deliberately neither interprets messages nor locates leaders. Start reading at `control.rs`, a small
//! service, then `call/table.rs` and `wire.rs`.
#![deny(missing_docs)]

mod addresses;
mod admin;
mod backup_health;
mod call;
mod clocks;
mod cluster_admin;
mod content;
mod control;
mod enrolment;
mod generated;
mod layout_report;
mod links;
mod multiplexer;
mod node;
mod process_checks;
mod raft;
mod shared_settings;
mod slots;
mod standby;
mod status;
mod topology;
mod transport;
mod wire;

pub use addresses::AddressesClient;
pub use admin::{AdminClient, serve_admin, serve_backups, serve_exports, serve_imports};
pub use backup_health::BackupHealth;
pub use call::PerActor;
pub use clocks::{ClockStanding, Clocks};
pub use cluster_admin::{ClusterAdmin, ClusterAdminClient, NodeReport, ReplicaReport, TakeoverRequest};
pub use content::{ContentClient, ContentHandler, ContentPiece, ContentRequest, FetchPurpose, Replication};
pub use control::{
    CertificateView, ControlClient, DiskView, Generation, GroupControl, GroupView, MemberView, MembershipId,
    ReplicaProgress,
};
pub use enrolment::{
    EnrolmentClient, EnrolmentError, EnrolmentHandler, InviteRequest, IssuedInvitation, JoinFile, JoinGrant,
    JoinRequest, JoinSetting, RenewRequest, Renewal,
};
pub use layout_report::{LayoutReport, SlotUsage, StuckAccount, UsageReport};
pub use links::{Link, Links, NodeAddresses};
pub use node::{NodeClient, serve_node};
pub use process_checks::{
    Absence, AddressConflict, FailingJob, LastBackup, OffloadReport, ProcessChecks, ProcessChecksClient,
    ProcessReport, ScrubReport, ServiceReport, WaitReport,
};
pub use raft::{RaftCall, RaftClient, RaftFailure, RaftHandler, RaftKind};
pub use shared_settings::{SettingDigest, SettingsMismatch};
pub use slots::{
    ContentProgress, CopyProgress, SlotControl, SlotMove, SlotSubject, SlotsClient, SubjectRows,
};
pub use standby::{LogEnd, RecoveryPoint, TakeoverFitness, VoterPoll};
pub use tls::ClusterFiles;
pub use topology::{DirectoryClient, NodeDescription, Submission, TopologyHandler};
pub use transport::{
    AddressBook, Dialer, Listener, Members, OwnCluster, ReplaceableServices, RpcError, Services, Testimony,
    Transport,
};
