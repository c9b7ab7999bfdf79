//! Shared test support: an in-memory mail store behind the real ports, and transcript-driven sessions.
//!
//! [`MemoryStore`] runs the real `mailstore_engine::apply` on in-memory rows, without log, disk or network. [`transcript`]
//! replays `tests/transcripts/*.imap` against any server that accepts connections; [`dialogue`] does the same for
//! simpler line protocols. [`model`] is the reference model of an account, and [`source_month`] of an identity source.
//! [`RecordedMetrics`] captures metrics. [`FixedEnvironment`],
//! [`TlsPair`] and [`FakeRecipients`] are fakes for a role's dependencies. Production code never depends on this crate.
#![deny(missing_docs)]

pub mod dialogue;
pub mod documents;
mod fixed_environment;
mod memory_store;
pub mod model;
mod overrides;
mod recipients;
mod recorded_metrics;
mod resume;
pub mod source_month;
mod tls_pair;
pub mod transcript;

pub use fixed_environment::FixedEnvironment;
pub use memory_store::MemoryStore;
pub use overrides::settings_of;
pub use recipients::FakeRecipients;
pub use recorded_metrics::RecordedMetrics;
pub use resume::ResumeRule;
pub use tls_pair::TlsPair;

use mailstore::time::Timestamp;

/// The initial time of tests: 2026-01-01T00:00:00Z.
const START_TIME: Timestamp = Timestamp(1_767_225_600_000);
