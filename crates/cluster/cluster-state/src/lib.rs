//! What follows from the topology together with the reports of the storage nodes.
//!
//! [`ClusterState`] combines the two. It tells who votes according to Raft, which changes are planned, and whether a
//! change is safe. The server, the admin commands and the doctor all ask it, so they cannot disagree.
//!
//! The crate deliberately does no I/O: its callers collect the reports. Start reading at `state.rs`, then `quorum.rs`.
#![deny(missing_docs)]

mod layout;
mod obstacles;
mod plans;
mod quorum;
mod refusal;
mod sites;
mod state;
mod takeover;
mod voters;

pub use layout::{SplitState, observe_node};
pub use obstacles::Obstacle;
pub use plans::{RebalancePlan, ReplicaChange};
pub use quorum::{Counting, Disruption};
pub use refusal::{Refusal, format_groups};
pub use sites::Standby;
pub use state::{ClusterState, name_of};
pub use voters::{Disagreement, Voter};
