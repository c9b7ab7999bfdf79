//! Serves an account's messages as the Emails, threads and mailboxes of JMAP, on the leader of its group.
//!
//! A *view* holds an account in memory, and catches up from the mailboxes' modification sequences like an IMAP session. Before each
//! answer, its differences from the [replicated index](mailstore::emails::index) are committed. That gives every change a state, which
//! any later leader understands.
//!
//! Other users get a view of their scope alone, whose states are derived from its content and commit nothing.
//!
//! Out of scope: JSON and MIME, and changing mail, for which JMAP uses IMAP's commands.
//!
//! Start reading in `service.rs`.

mod content;
mod log;
mod overview;
mod query;
mod service;
mod view;
mod views;

pub use query::TextSearch;
pub use service::EmailService;
pub use views::Viewer;
