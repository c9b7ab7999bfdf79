//! Multi-Raft: many replicated state machines on one node, sharing one log, one table engine and one transport.
//!
//! A [`Machine`] defines what a committed entry does. [`Groups`] runs the node's replicas: each [`Group`] proposes
//! entries, serves linearizable reads, applies the log to its tables, writes snapshots so that the log can be purged,
//! and rebuilds its tables when they are lost. Log, tables, disk and network are injected through the ports of `wal`,
//! `kv` and `disk` and through [`PeerTransport`], so a simulated node differs from a real one only in those
//! dependencies.
//!
//! The crate does not interpret entries or rows, place replicas or route calls between nodes. No openraft type appears
//! in its API.
//!
//! Start reading at `groups.rs` and `group.rs`; then `state_machine.rs` (applying), `log_store.rs`, `snapshot.rs` and
//! `network.rs`.
#![deny(missing_docs)]

mod blocking;
mod error;
mod fence;
mod force_single_voter;
mod format_version;
mod group;
mod groups;
mod history;
mod ids;
mod log_store;
mod machine;
mod mail;
mod network;
mod options;
mod peers;
mod quiescence;
pub mod rescue;
mod runtime;
mod snapshot;
mod state_machine;
mod tables;
mod task_guard;
mod topology;
mod types;
mod wire;

pub use blocking::{Blocking, CallCost, InlineGate};
pub use error::{Divergence, Error, ErrorKind, LeaderHint, LogGap, Result};
pub use format_version::{CurrentFormatVersion, FormatVersion, Formats};
pub use group::{
    Committed, Follower, GapPolicy, Group, GroupStatus, GroupWatch, LeaderView, MailEntries, Role,
    StableRows, SubjectChunk,
};
pub use groups::{Failure, Groups, GroupsContext, RecoveryAction};
pub use ids::{LogPosition, NodeId, ReplicaId};
pub use machine::{Applied, Machine, MachineError, SUBJECT_BYTES_MAX, Subject};
pub use mail::{
    EventSink, InlineBlobSink, KEY_TEXT_VERSION, MailMachine, NoInlineBlobs, account_of, mail_subject,
    subject_of, text_in_key,
};
pub use network::{PeerCall, PeerCallKind, PeerTransport};
pub use options::{GroupOptions, ReadPolicy};
pub use runtime::seed_elections_of_this_thread;
pub use runtime::uptime::{Uptime, uptime_of_timers};
pub use snapshot::{CheckStep, ReplicaSnapshot, SnapshotCheck, SnapshotError, verify_snapshot};
pub use tables::SubjectRows;
pub use topology::TopologyMachine;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
