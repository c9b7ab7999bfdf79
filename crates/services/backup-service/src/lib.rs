//! Backs up the groups that a node leads, and restores accounts.
//!
//! [`NodeBackups`] runs two tasks (`scheduler.rs`): one archives committed entries continuously, the other snapshots all
//! accounts periodically. The next leader resumes from what the repository has. `health.rs` monitors the destination, and
//! `flush.rs` archives the last entries at a handover or shutdown. Administrators can contact the [`BackupService`] of any
//! node, which asks the leaders to back up their groups and reads the repository itself.
//!
//! The crate deliberately knows nothing of the repository's format (crate `backup`) or of the other services of a node.
//! Start reading in `scheduler.rs`, or in `restore.rs`.

mod agent;
mod awaited;
mod bodies;
mod error;
mod flush;
mod fork_records;
mod forks;
mod health;
mod identity;
mod lost_group;
mod lost_site;
mod node_backups;
mod on_demand;
mod predecessor;
mod requests;
mod restore;
mod restore_points;
mod scheduler;
mod service;
mod show;
mod source;
mod witness;
mod writer;

pub use agent::{BackupAge, BackupOptions, BackupStats};
pub use health::visit_interval_max;
pub use node_backups::NodeBackups;
pub use predecessor::find_predecessor;
pub use service::BackupService;

/// For the tests in `crates/services/storage-node/tests/node/internals`. With tests of its own, this crate would be compiled twice.
#[doc(hidden)]
pub mod internals {
    pub use crate::requests::{BackupRequests, RequestedScope};
    pub use crate::restore::outlook::Outlook;
}
