//! The IMAP role: serves client sessions on top of any storage that implements the ports.
//!
//! A [`Proxy`] terminates TLS, parses commands, keeps each session's view of its mailbox, and calls the traits of
//! [`mailstore::ports`] for everything else. Only caches, which can be rebuilt at any time, outlive a connection, and
//! it never learns which node serves an account.
//!
//! It deliberately contains no grammar (see `imap-wire`), no MIME (`mail-message`) and no password verification
//! (`auth`, in the storage node). The only mailbox state it holds is what was reported to a client or is revalidated
//! before each use.
//!
//! Start reading at [`Proxy`], then `commands.rs` for command dispatch, `session/selected.rs` for session state,
//! and `connection/driver.rs` for the connection lifecycle.

mod account_handle;
mod cache;
mod capability;
mod commands;
mod completion;
mod connection;
mod convert;
mod language;
mod metrics;
mod options;
mod proxy;
mod services;
mod session;
mod status;

pub use capability::can_be_hidden;
pub use options::{BeforeLoginLimits, CommandLimits, ProxyOptions, Timeouts};
pub use proxy::Proxy;
