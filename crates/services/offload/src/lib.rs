//! Moves old bodies into packs in a bucket, rewrites packs with deleted mail, and deletes retired ones.
//!
//! An [`Offloader`] works on the groups that its node leads. `schedule.rs` and `tasks.rs` start that, and
//! `accounts.rs` takes the steps: `plan.rs` decides what to pack, `write.rs` makes a
//! pack, `rewrite.rs` replaces some, and `delete.rs` is the only code that deletes one. `scrub.rs` finds and repairs damaged objects, and `recall.rs` brings mail
//! back. `room.rs` frees a full disk. `claim.rs` establishes that the bucket belongs to this cluster alone. `docs/internals/offloading.md` has the safety rules.
//!
//! The crate deliberately serves no reads: `account-store` does. Start reading at `accounts.rs`.

mod accounts;
mod cache;
mod claim;
mod delete;
mod error;
mod offloader;
mod options;
mod plan;
mod probe;
mod recall;
mod rewrite;
mod room;
mod schedule;
mod scrub;
mod survey;
mod tally;
mod tasks;
mod write;

pub use error::OffloadError;
pub use offloader::Offloader;
pub use options::{OffloadOptions, OffloadTimes};
pub use probe::probe;
pub use scrub::SavedBodies;
pub use survey::OffloadStats;

/// For the tests in `crates/services/storage-node/tests/node/internals`. With tests of its own, this crate would be compiled twice.
#[doc(hidden)]
pub mod internals {
    pub use crate::plan::{OldPack, Rules};
    pub use crate::scrub::is_due;
}
