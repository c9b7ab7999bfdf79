//! An SMTP (RFC 5321) and LMTP (RFC 2033) client that sends mail to one server: the site's smarthost, which relays all
//! outgoing mail, or the backend that still hosts an account.
//!
//! Callers use the [`Smarthost`] port, which [`SmtpClient`] implements. A message is streamed unmodified in chunks, so
//! its size does not matter. Each recipient gets their own result.
//!
//! This crate deliberately has no queue, retries nothing, looks up no MX records, and generates no DSNs.
//!
//! Start reading at `port.rs`, then `transaction.rs`, where a message is sent.
#![deny(missing_docs)]

mod client;
mod dot_stuffing;
mod envelope;
mod error;
mod port;
mod reply;
mod session;
#[cfg(test)]
mod tests;
mod transaction;

pub use client::{Credentials, Protocol, Security, SmtpClient};
pub use error::{ErrorKind, SmarthostError};
pub use port::{Connection, Message, RecipientResult, Refusal, RefusalStage, Smarthost};
pub use reply::Reply;
