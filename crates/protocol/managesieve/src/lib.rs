//! The ManageSieve role (RFC 5804), through which clients manage their users' Sieve scripts, on top of the storage
//! ports.
//!
//! A session validates scripts and reports errors in human-readable form. The storage then keeps them byte for byte.
//!
//! The crate runs no scripts and knows nothing about mail. Connections and logins are handled by `conversation`.
//!
//! Start reading at `session.rs`, then `wire/` for the grammar.
#![deny(missing_docs)]

mod check;
mod commands;
mod options;
mod reply;
mod scripts;
mod session;
mod wire;

pub use check::ScriptChecker;
pub use options::ManageSieveOptions;
pub use scripts::AccountScripts;
pub use session::service;
