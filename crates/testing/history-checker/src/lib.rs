//! A history checker: verifies that what IMAP clients observed is consistent with a correct server, including under
//! faults.
//!
//! A run is recorded as one [`Record`] per command or fault. A [`Checker`] reads the records and looks for violations
//! of numbered invariants on UIDs, durability, MOVE, flags, mod-sequences, session views, mailbox names, quota and
//! liveness. A [`Violation`] names the invariant, the records and the reason.
//!
//! The crate is pure: it uses no clock, socket or file. It sees only the wire protocol and knows nothing about the
//! server under test. The system tests generate the workload and record it.
//!
//! Start reading at `record.rs`, then `check.rs` for how a round is checked, `replay.rs` for the facts derived from
//! each record, and `invariants/` for the rules by family.
//!
//! Not checked: invariant 34 (other users' rights), because the workload shares no mailbox.
#![deny(missing_docs)]

mod carry;
mod check;
mod facts;
mod invariants;
mod linearizability;
mod names;
mod numbers;
mod record;
mod replay;
mod report;
mod response;
#[cfg(test)]
mod samples;

pub use check::Checker;
pub use numbers::{Numbers, index_of_uid};
pub use record::{
    Command, DUMP, FaultKind, FlagChange, JournalError, Messages, NEMESIS, Outcome, Record, Resync,
    UntaggedResponse, read, write,
};
pub use report::{Bounds, Report, Violation};
pub use response::{Content, Fetched, Response};
