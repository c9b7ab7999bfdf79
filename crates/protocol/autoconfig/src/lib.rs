//! Mail client autoconfiguration: documents for Thunderbird, Outlook and Apple Mail, and DNS records for other clients.
//!
//! [`AdvertisedServers`] describes the available servers. [`server()`] serves the documents over HTTP, and [`records()`]
//! generates zone file lines.
//!
//! The crate knows nothing of accounts: the response is the same whether or not the account exists, and the address
//! that the client sends is used as the login name.
//!
//! Start reading at `role.rs`, then `thunderbird.rs`.
#![deny(missing_docs)]

mod advertised;
mod apple;
mod outlook;
mod records;
mod role;
mod thunderbird;
mod xml;

pub use advertised::{AdvertisedServer, AdvertisedServers, Service, SocketType};
pub use records::records;
pub use role::{AutoconfigOptions, server};
