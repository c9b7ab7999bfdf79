//! Decides whether a cluster is healthy, and what to do if it is not.
//!
//! [`Diagnosis::of`] turns the topology and the reports of all processes into one verdict. `facteur doctor`,
//! `facteur cluster status` and the [status page](status_page) all present it, so they cannot disagree.
//!
//! The crate deliberately does no I/O: its callers collect the reports. Start reading at `verdict.rs`; each module
//! below `checks/` holds the rules of one subject.
#![deny(missing_docs)]

mod checks;
mod fix;
mod kubernetes;
mod page;
mod problem;
mod recovery;
#[cfg(test)]
mod tests;
mod tiers;
mod upkeep;
mod verdict;
mod wording;

pub use checks::backups::reported as backup_problems;
pub use checks::load::Resource;
pub use checks::redundancy::zone_summary;
pub use checks::sites::{describe_lost_domains, describe_salvage};
pub use cluster_state::{ClusterState, format_groups};
pub use fix::Fix;
pub use page::status_page;
pub use problem::{Check, Problem};
pub use recovery::remedy;
pub use upkeep::{FirstBackups, Upkeep};
pub use verdict::{CheckState, Diagnosis, HEARTBEAT_INTERVAL};
pub use wording::{describe_expiry, size_cell};
