//! Passthrough to the legacy backends that still serve some accounts during a migration.
//!
//! [`TcpBackendConnector`] implements the port `logins::BackendConnector`: it logs users in at their backend, with their own password or
//! as a master user, and hands over the connection. [`BackendMailRelay`] implements `mailstore::ports::BackendDelivery`: it
//! relays mail to the backends. Both connect only to servers listed in the settings, whatever an account's record says.
//!
//! This crate does not know which account is on which backend, stores no passwords, and does not read a session's
//! traffic after login.
//!
//! Start reading at `servers.rs`, then `imap.rs`.
#![deny(missing_docs)]

mod breaker;
mod connection;
mod credentials;
mod error;
mod imap;
mod mail;
mod managesieve;
mod metrics;
mod options;
mod pop3;
mod servers;
#[cfg(test)]
mod tests;

pub use mail::BackendMailRelay;
pub use options::{BackendMailOptions, BackendMasterUser, BackendOptions, BackendTlsMode, Ports};
pub use servers::TcpBackendConnector;
