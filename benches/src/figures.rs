//! Benchmarks of the resource use and client latency of a three-node cluster on this machine.
//!
//! Each benchmark starts its own cluster, so it can run alone: [`idle`] measures the cost of idle groups, [`leader_change`]
//! the slowest command while a leader is killed or transfers leadership, and [`appends`] the cost of replication.
//! [`import_and_backup`] measures imports, backups and restores on one server, and [`recovery`] its memory after a power cut.
//! [`capacity`] measures how the memory, disk use and start times of one server grow with its data, and
//! [`telemetry`] the cost of exporting over OTLP. [`fairness`] measures how one account's searches delay another account.
//! [`repair`] measures how fast an empty node is refilled, and [`scaling`] how throughput grows with the number of nodes.
//! [`offload`] measures the disk use and the reads of a node whose old mail is in a bucket.
//! [`webhooks`] measures the delay and the cost of webhooks, and [`portal`] how a domain's page depends on the size of the site.
//! [`stalls`] measures mail checks beside stalled downloads, and [`overload`] at several times the capacity.
//! [`backlog`] measures them beside busy deliveries, and [`wave`] follows idle sessions through an outage.
//! [`writes`] measures the bytes that a delivery writes, and [`cold`] the disk operations of accounts that are not in memory.
//! [`background`] measures cold reads beside a refill and a first backup.
//! [`large`] takes a cluster of many nodes through the loss of a zone and a rolling restart.
//! [`filling`] measures how full unequal disks get, and [`splits`] follows a cluster that only gains machines.
//! [`jmap`] measures JMAP on a large account.
//! [`sites`] measures the lag of a second site, and APPEND while its link is stalled.

pub mod appends;
pub mod background;
pub mod backlog;
pub mod capacity;
mod cgroup;
mod checks;
pub mod cold;
pub mod fairness;
pub mod filling;
pub mod idle;
pub mod import_and_backup;
pub mod jmap;
pub mod large;
pub mod leader_change;
pub mod offload;
pub mod overload;
pub mod portal;
pub mod recovery;
pub mod repair;
pub mod scaling;
pub mod sites;
pub mod splits;
pub mod stalls;
pub mod support;
pub mod telemetry;
pub mod wave;
pub mod webhooks;
pub mod writes;

use std::fmt;

use cluster_tests::statistics::percentile;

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
