//! Services for the site's MTAs other than delivery: SMTP authentication, recipient lookups and quota checks.
//!
//! An [`MtaService`] serves one of two kinds of requests:
//!
//! - `sasl/` implements Dovecot's authentication protocol, which Postfix and Exim use to authenticate submission. It
//!   runs the same exchange as an IMAP login, and ends the resulting session immediately.
//! - `lookups/` implements Postfix's recipient checks: existence, by socketmap or tcp_table, and quota, by policy
//!   delegation. Two more socketmaps have the hosted domains, and the login that may send as an address.
//!
//! The crate neither receives mail (see `lmtp`) nor sends it. MTAs are not authenticated, so listen only where just the
//! site's own MTAs can connect. A request that cannot be answered closes the connection, which MTAs treat as a
//! transient failure.
//!
//! Start reading at [`MtaService`], then `sasl.rs` and `lookups.rs`.
#![deny(missing_docs)]

mod channel;
mod lookups;
mod options;
mod sasl;
mod service;

pub use options::{RecipientRules, ServiceOptions};
pub use service::{LoginParts, LookupParts, MtaService};
