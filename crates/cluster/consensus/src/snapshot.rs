//! Incremental snapshots: a manifest over checksummed pack files, rewritten subject by subject.
//!
//! A manifest records its log position and the location of each subject's rows. The group's header is exactly as of
//! that position. Every other subject was captured at or after it and records its last-modified index, so that replay
//! skips entries already applied. Only subjects that changed since the last snapshot are read, and only those of their
//! parts that differ are written; the rest stays in older packs.
//!
//! A manifest grows with its group, so it stays on disk and is only read and written sequentially.
//!
//! The write order is the invariant: fsync the packs, write and fsync the new manifest, rename it over the old one,
//! fsync the directory. Only then may the log be purged.

mod build;
mod cutter;
mod error;
mod handle;
mod incoming;
mod load;
mod manifest;
mod outgoing;
mod pack;
mod reader;
mod store;
mod verify;
mod writer;

pub(crate) use build::SnapshotBuild;
pub use error::SnapshotError;
pub(crate) use handle::SnapshotHandle;
pub(crate) use incoming::IncomingSnapshot;
pub(crate) use load::{load, load_readable};
pub(crate) use outgoing::OutgoingSnapshot;
pub(crate) use store::{SnapshotStore, StoredSnapshot};
pub use verify::{CheckStep, ReplicaSnapshot, SnapshotCheck, verify_snapshot};

/// The bytes of rows at which a part ends at the latest.
pub(crate) const PART_BYTES: usize = 48 * 1024;

#[cfg(test)]
mod tests;
