//! Integration tests of `blobstore`, linked as one binary.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

mod cold;
mod crash;
mod disk_index;
mod faults;
mod growth;
mod indexes;
mod missing_files;
mod packed;
mod ranges;
mod replacing;
mod room;
mod slow_syncs;
mod store;
mod support;
