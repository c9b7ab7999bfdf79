//! The option declarations, one file per group of related sections.

mod access;
mod autoconfig;
mod backup;
mod identity;
mod jmap;
mod limits;
mod network;
mod offload;
mod passthrough;
mod process;
mod protocols;
mod sieve;
mod storage;
mod webhook;

pub use access::{Account, Auth, Console, History, OAuth, Quota, Sharing, Undelete};
pub use autoconfig::Autoconfig;
pub use backup::Backup;
pub use identity::{Identity, Ldap, Sql};
pub use jmap::Jmap;
pub use limits::Limits;
pub use network::{Listen, Tls};
pub use offload::Offload;
pub use passthrough::Passthrough;
pub use process::{Log, Server, Telemetry};
pub use protocols::{Imap, Lmtp, Pop3, Rspamd, Submission};
pub use sieve::Sieve;
pub use storage::{Cluster, Encryption, Storage};
pub use webhook::Webhook;
