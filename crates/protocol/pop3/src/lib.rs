//! The POP3 role (RFC 1939), through which clients download the mail in INBOX, on top of the storage ports.
//!
//! A session numbers the messages that exist at login and holds only their UIDs, sizes and ids. Content is streamed
//! from the storage. Nothing is locked, and nothing is removed before QUIT, which is acknowledged once the removal is
//! durable.
//!
//! The crate knows no mailbox other than INBOX and does not parse messages. Connections and logins are handled by
//! `conversation`.
//!
//! Start reading at `session.rs`, then `maildrop.rs` for a session's state.
#![deny(missing_docs)]

mod command;
mod inbox;
mod lines;
mod maildrop;
mod options;
mod read_ahead;
mod reply;
mod session;

pub use options::Pop3Options;
pub use session::service;
