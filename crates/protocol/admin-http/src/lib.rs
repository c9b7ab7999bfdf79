//! The REST API: provisioning for administrators with tokens, and self-service for users.
//!
//! A handler parses its request, calls an administration port through `admin_access::Guard`, and formats the result. The
//! OpenAPI document is generated from the handlers.
//!
//! Not here: who may do what, and the audit log, which are both in `admin-access`. Start reading at `routes.rs`.
#![deny(missing_docs)]

mod account_lists;
mod accounts;
mod addresses;
mod archive;
mod callers;
mod console;
mod credentials;
mod domains;
mod forwarding;
mod input;
mod locks;
mod members;
pub mod overview;
mod problem;
mod protocols;
mod recency;
mod removals;
mod role;
mod routes;
mod self_service;
mod sessions;
mod support;
mod teams;
mod throttle;
mod tickets;
mod tokens;
mod undelete;
mod unused_input;
mod views;
mod whoami;

pub use console::{ConsoleOptions, DEMO_TOKEN, Logo, MailServer};
pub use role::{ApiOptions, ApiParts, server};
pub use tickets::TicketSigner;
