//! Decides who may make which administrative call, and writes the audit log of those calls.
//!
//! A [`Guard`] implements every administration port for one caller. The gRPC API and the REST API reach the storage only
//! through it. `calls.rs` lists what each call needs, and `policy.rs` decides; whatever it does not allow is denied.
//!
//! Not here: transports, and the storage of tokens, which is the topology. Start reading at `policy.rs`.
#![deny(missing_docs)]

mod calls;
mod cluster_changes;
mod details;
mod download;
mod guard;
mod hosting;
mod issued_tokens;
mod owners;
mod policy;
pub mod reports;
#[cfg(test)]
mod tests;
pub mod tokens;

pub use cluster_changes::audit_cluster_change;
pub use download::{Download, DownloadPermit, DownloadRefusal};
pub use guard::{Guard, Ports};
pub use hosting::UnhostedDomains;
pub use issued_tokens::{TokenError, TokenStore, visible_tokens};
pub use owners::{TicketRefusal, TicketUse};
pub use policy::Authority;
