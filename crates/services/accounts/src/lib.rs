//! The rules of accounts, addresses, domains and team addresses.
//!
//! These live in different groups, so no entry changes two of them. [`AccountRouter`] makes each such change as a sequence of
//! idempotent steps, and decides whom a recipient address belongs to. It implements the administration ports and delivery on top
//! of a [`router::Router`].
//!
//! Not here: finding leaders and retrying, what one entry does, and who may make a call. Start reading in `addresses.rs`.

mod account_lists;
mod account_router;
mod addresses;
mod administration;
mod aliases;
mod attribution;
mod borders;
mod creation;
mod delivery;
mod domain_index;
mod domain_links;
mod empty_cluster;
mod export;
mod forwarding_administration;
mod hosting;
mod import;
mod kicks;
mod logins;
mod lost_records;
mod members;
mod migration;
mod mta_directory;
mod placeholders;
mod provisioning;
mod quota;
mod recipients;
mod removal;
mod rename;
mod restoration;
mod scan;
mod script_administration;
mod source_aliases;
mod source_keys;
mod support;
mod targets;
mod team_copies;
mod teams;
mod tenant_administration;
mod vacated_addresses;

pub use account_router::{AccountDefaults, AccountRouter};
pub use delivery::refusal;
pub use import::MessageIdentity;
pub use provisioning::AccountToProvision;
pub use targets::{FoundTarget, Reach};

/// For the tests in `crates/services/storage-node/tests/node/internals`. With tests of its own, this crate would be compiled twice.
#[doc(hidden)]
pub mod internals {
    pub use crate::domain_index::CONCURRENT_CALLS_MAX;
    pub use crate::scan::Scan;
}
