//! Account backups in a directory or S3, with point-in-time recovery.
//!
//! A [`Repository`] holds the files of each group of one cluster. [`LogArchive`] continuously archives committed
//! entries, and [`GroupFiles::save`] periodically snapshots all accounts (a backup run); both read from a replica, the
//! [`Source`]. [`Repository::account_at`] combines the two into an account's `mailstore` rows at a point in time.
//! [`GroupFiles::prune`] deletes expired data, and [`Repository::verify`] detects damage. `docs/internals/backups.md` specifies
//! the format, which every later version can read.
//!
//! The crate deliberately knows nothing of Raft or replica placement, and does not write accounts back: the caller
//! restores them as an import. Start reading at `repository.rs`, then `save.rs`.
#![deny(missing_docs)]

mod abandoned;
mod archive;
mod bodies;
mod branches;
mod catalog;
mod compute;
mod coverage;
mod error;
mod handover;
mod header;
mod inference;
mod items;
mod log;
mod lookup;
mod manifest;
mod names;
mod overview;
mod pack;
mod prune;
mod reader;
mod redate;
mod references;
mod repack;
mod repository;
mod retention;
mod rival;
mod rows;
mod run;
mod save;
mod source;
mod sources;
mod state;
#[cfg(test)]
mod tests;
mod verify;

pub use abandoned::EMPTY_GROUP_INDEX;
pub use archive::LogArchive;
pub use bodies::GroupBodies;
pub use coverage::Coverage;
pub use error::{Damage, Error, Result};
pub use handover::Handover;
pub use names::{Position, RunName, SegmentName, Timeline};
pub use overview::Overview;
pub use packs::{Location as BackupLocation, S3Credentials, S3Identity, S3Location, SealKey as BackupKey};
pub use prune::Pruned;
pub use repository::{Destination, GroupFiles, RecordedForks, ReportName, Repository, Takeovers, Writer};
pub use retention::Retention;
pub use run::{Run, SavedAccount};
pub use save::{Progress, Scope};
pub use source::{Committed, Source, SubjectState};
pub use state::{AccountState, GroupState};
pub use verify::Fault;
