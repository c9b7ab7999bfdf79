//! Benchmarks of the resource use and client latency of a three-node cluster on this machine.
//!
//! Each benchmark starts its own cluster, so it can run alone: [`idle`] measures the cost of idle groups, [`stalls`]
//! the slowest command while a leader is killed or transfers leadership, and [`appends`] the cost of replication.
//! [`import_and_backup`] measures imports, backups and restores on one server, and [`recovery`] its memory after a power cut.
//! [`capacity`] measures how the memory, disk use and start times of one server grow with its data, and
//! [`telemetry`] the cost of exporting over OTLP. [`fairness`] measures how one account's searches delay another account.
//! [`repair`] measures how fast an empty node is refilled, and [`scaling`] how throughput grows with the number of nodes.
//! [`offload`] measures the disk use and the reads of a node whose old mail is in a bucket.
//! [`webhooks`] measures the delay and the cost of webhooks, and [`portal`] how a domain's page depends on the size of the site.

pub mod appends;
pub mod capacity;
mod cgroup;
pub mod fairness;
pub mod idle;
pub mod import_and_backup;
pub mod offload;
pub mod portal;
pub mod recovery;
pub mod repair;
pub mod scaling;
pub mod stalls;
pub mod telemetry;
pub mod webhooks;

use std::fmt;

/// One line of the table.
#[derive(Clone, Debug)]
pub struct BenchmarkResult {
    /// What was measured.
    pub name: String,
    /// The value, with its unit.
    pub value: String,
    /// The target.
    pub aim: &'static str,
}

impl fmt::Display for BenchmarkResult {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:<62} {:>12}   {}", self.name, self.value, self.aim)
    }
}
