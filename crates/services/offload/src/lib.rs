//! Moves old bodies into packs in a bucket, rewrites packs with deleted mail, and deletes retired ones.
//!
//! An [`Offloader`] works on the accounts that its node leads. `plan.rs` decides what to pack, `write.rs` makes a pack, and `delete.rs`
//! is the only code that deletes an object. `scrub.rs` finds and repairs damaged ones.
//! `claim.rs` establishes that the bucket belongs to this cluster alone.
//! `docs/internals/offloading.md` has the safety rules.
//!
//! The crate deliberately serves no reads: `account-store` does. Start reading at `offloader.rs`.

mod claim;
mod delete;
mod error;
mod offloader;
mod options;
mod plan;
mod scrub;
mod write;

pub use error::OffloadError;
pub use offloader::{OffloadReport, Offloader};
pub use options::{OffloadOptions, OffloadTimes};
pub use scrub::SavedBodies;
