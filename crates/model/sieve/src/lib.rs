//! Sieve (RFC 5228) compiler and interpreter.
//!
//! [`Script::compile`] validates a script and reports diagnostics for its author. [`evaluate`] runs scripts on a
//! message and returns an [`Outcome`]: where to file the message, what to send and what to track. It has no side
//! effects, and reads external state only through [`ScriptContext`].
//!
//! Every script terminates: the only loop is over MIME parts, and [`RunOptions`] bounds the cost.
//!
//! Out of scope: mailboxes, sending mail, clocks and script storage.
//!
//! Start reading in `syntax.rs` (parsing), then `compile.rs` (semantic checks), `program/` (the compiled form)
//! and `run.rs`.

#![deny(missing_docs)]

mod compile;
mod compose;
mod context;
mod error;
mod extension;
mod mail;
mod matching;
mod migrate;
mod options;
mod outcome;
mod program;
mod run;
mod srs;
mod syntax;
mod targets;
mod tracking;

pub use compile::Script;
pub use compose::plain_text;
pub use context::{
    DeliverBy, Envelope, EnvelopeParameters, ImapCause, ImapEvent, Location, ScriptContext, VerdictKind,
    WhichMailbox,
};
pub use error::{CompileError, CompileErrors, ErrorKind, RunError, Unavailable};
pub use extension::{Extension, Extensions};
pub use mail::{Edited, Piece};
pub use migrate::{ConvertedCommand, MailboxReference, Migrated, migrate};
pub use options::{Options, RunOptions, VacationSender};
pub use outcome::{
    Action, MailboxChoice, Origin, Outcome, Outgoing, OutgoingKind, Redirect, Reject, Store, Target,
    TraceStep,
};
pub use run::evaluate;
pub use tracking::{TrackingEntry, TrackingKey};
