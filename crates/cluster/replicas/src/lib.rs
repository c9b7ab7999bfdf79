//! Manages the replicas of one storage node: their lifecycle, missing blobs, leadership and slot moves.
//!
//! [`Replicas`] runs the replicas named by a [`Placement`] on top of `consensus`, and reconciles them with each new
//! topology. [`StoredContent`] keeps message bodies on a quorum of each group's replicas. [`Controller`] executes the
//! topology's plans, and [`SlotMover`] moves slots between groups. The mail service uses all of this through two ports,
//! [`Replication`] and [`Content`].
//!
//! The crate deliberately knows nothing of sessions, clients or the meaning of commands. Start reading at
//! `replicas.rs`, then `stored_content.rs`.
//!
//! Entry points return boxed futures so that they are compiled here, not in each crate that awaits them.

mod content;
mod controller;
mod environment;
mod joining;
mod pool;
mod pool_waits;
mod replicas;
mod replication;
mod rounds;
mod slots;
mod snapshot_scrub;
mod stored_content;

pub use blobstore::Summary as VersionedSummary;
pub use content::{Content, Reconciled, ReferencedBlobs};
pub use controller::{Controller, ControllerOptions};
pub use environment::{BlockingWork, Environment, random};
pub use joining::{JoinDecision, JoiningNode};
pub use pool::{Pool, independently};
pub use pool_waits::{PoolWaits, WaitCause};
pub use replicas::{
    Contradiction, FixedLayout, ForcedLosses, GroupReplicas, GrpcLinks, LeaderStats, NodeAddress, PeerLink,
    PeerLinks, Peers, Placement, PlacementEpoch, RaftService, Readiness, ReplicaPlacement, Replicas,
    ReplicasContext, Reporter, StartError, StoredContentHandler, TOPOLOGY, check_membership,
    is_announcement_of, overrule_rollback, persisted_placement, persisted_topology, recorded_contradiction,
    remove_damaged_files,
};
pub use replication::{AccountPredicate, Leadership, Replication, RowQuery};
pub use rounds::GroupFailures;
pub use slots::{Departures, RecordedMove, SlotLedger, SlotMover, SlotStage, is_not_here, refusal};
pub use snapshot_scrub::SnapshotScrubOptions;
pub use stored_content::{
    BackgroundJob, ContentPeer, ContentPlacement, ContentPush, ExtractId, Extracts, Followers, GroupPages,
    PAGE_FANOUT, PAGE_LEVELS, PAGE_MESSAGES, PageHits, PageId, Purpose, ReadCounts, ReadKind, StoredContent,
    StoredContentParts, SummaryForm, SummaryReader, body_blob_ids, decrypt_body,
};
