//! Authenticates users on the node that holds their secrets, and provisions accounts from identity sources.
//!
//! [`Authenticator`] runs SASL exchanges, limits failures, admits sessions and renews their tokens. [`Provisioner`]
//! creates the account of a user from LDAP, SQL or a passwd-file at their first login or delivery, and makes it
//! follow the source by the rule in `following.rs`.
//!
//! The crate deliberately knows nothing of the protocols that carry a login, of the mechanisms' messages (crate `sasl`),
//! or of what a session may access, which `account-store` decides. Start reading in `login.rs`, then `login/exchange.rs`.

mod authenticator;
mod conflicts;
mod following;
mod guard;
mod leavers;
mod links;
mod login;
mod login_account;
mod login_name;
mod masters;
mod owners;
mod provisioning;
mod replacement;
mod sessions;
mod shared_addresses;
mod source_login;
mod vacated_address;

pub use authenticator::{Authenticator, LoginOptions};
pub use login::count_failed_login;
pub use provisioning::Provisioner;
