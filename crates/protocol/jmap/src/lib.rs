//! JMAP (RFC 8620), with mail, submission and vacation replies (RFC 8621) and quotas (RFC 9425).
//!
//! A proxy keeps only a short-lived cache of logins. It reads through the `Emails` port, and sends a client's edits to the account's
//! leader, which commits them in one entry.
//!
//! Out of scope: the index of Emails and its log, which the account's leader keeps.
//!
//! Start reading in `server.rs`, then `request.rs` and `methods.rs`.
#![deny(missing_docs)]

mod blobs;
mod call;
mod credentials;
mod dates;
mod error;
mod events;
mod ids;
mod limits;
mod login;
mod memory;
mod message_memory;
mod methods;
mod references;
mod replacement;
mod request;
mod server;
mod session;
mod sharing;
mod transfers;

pub use methods::method_names;
pub use request::check_request;
pub use server::{JmapOptions, JmapParts, server};
