//! Timeouts, limits and policies of a group.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::{Error, Result};

/// Leaves enough disk and network bandwidth for clients on current hardware.
const SNAPSHOT_BYTES_PER_SECOND: NonZeroU64 = NonZeroU64::new(64 * 1024 * 1024).expect("not zero");

/// Options of a group. They must be the same on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOptions {
    /// Interval between an idle leader's heartbeats.
    pub heartbeat_interval: Duration,
    /// Minimum time without leader contact before a follower may campaign.
    pub election_timeout_min: Duration,
    /// Maximum election timeout. Also the length of the leader's lease.
    pub election_timeout_max: Duration,
    /// Interval between liveness pings among nodes that share a group. A node that misses three is considered dead.
    /// Three intervals are shorter than a lease, so detection does not delay failover.
    pub ping_interval: Duration,
    /// Idle time after which a group quiesces: pings replace its heartbeats.
    pub quiesce_after: Duration,
    /// How long a group's preferred replica must be ready before the leader transfers leadership to it.
    pub balance_after: Duration,
    /// Minimum interval between two such transfers from one node.
    pub balance_interval: Duration,
    /// Maximum rate at which a node sends snapshots, in bytes per second.
    pub snapshot_bytes_per_second: NonZeroU64,
    /// How a leader confirms its leadership before it serves a read.
    pub read_policy: ReadPolicy,
    /// Whether a restarted replica withholds its votes until any lease that it granted has expired. Only the simulator
    /// disables this, to demonstrate the resulting stale reads.
    pub remembers_leases: bool,
    /// Whether a leader without quorum contact suspends heartbeats half of the time, so that a voter that it still
    /// reaches can help elect another. Only a test disables this, to demonstrate that no leader is elected.
    pub pauses_heartbeats: bool,
    /// Maximum size of a proposed entry, in bytes. The log and the messages to followers allow 16 MiB.
    pub entry_bytes_max: usize,
    /// Maximum number of entries in one message to a follower. The log limits the message's size in bytes.
    pub message_entries_max: u64,
    /// Bytes of applied entries after which a snapshot is written and the log purged. A group with large snapshots
    /// waits for up to sixteen times as many.
    pub snapshot_log_bytes: u64,
    /// Maximum bytes of log, of all groups of the node together, that snapshots could free. Above it, the groups with
    /// the most are snapshotted, and keep fewer than `kept_entries` if those are large.
    pub log_bytes_max: u64,
    /// Number of snapshotted entries kept in the log, so that a slightly lagging follower needs no snapshot. Must be at
    /// least `message_entries_max`: a follower may have one more message than its leader knows of, and openraft does
    /// not expect a snapshot that ends inside it.
    pub kept_entries: u64,
    /// Deadline for sending one snapshot chunk, and for installing the snapshot.
    pub snapshot_timeout: Duration,
}

/// How a leader confirms its leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadPolicy {
    /// By its lease, contacting a quorum only once the lease has expired. Assumes bounded clock drift over a lease of
    /// one `election_timeout_max`, plus a tenth after a restart.
    Lease,
    /// By contacting a quorum for every read. Does not depend on clocks.
    ReadIndex,
}

impl Default for GroupOptions {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(250),
            election_timeout_min: Duration::from_millis(900),
            election_timeout_max: Duration::from_millis(1200),
            ping_interval: Duration::from_millis(350),
            quiesce_after: Duration::from_secs(5),
            balance_after: Duration::from_secs(5),
            balance_interval: Duration::from_millis(250),
            snapshot_bytes_per_second: SNAPSHOT_BYTES_PER_SECOND,
            read_policy: ReadPolicy::Lease,
            remembers_leases: true,
            pauses_heartbeats: true,
            entry_bytes_max: 12 * 1024 * 1024,
            message_entries_max: 512,
            snapshot_log_bytes: 16 * 1024 * 1024,
            log_bytes_max: 128 * 1024 * 1024,
            kept_entries: 1000,
            snapshot_timeout: Duration::from_secs(40),
        }
    }
}

impl GroupOptions {
    /// Returns how long a replica withholds votes after a restart: until any lease that it granted has expired, plus a
    /// tenth for clock drift.
    pub fn vote_withholding(&self) -> Duration {
        self.election_timeout_max.saturating_mul(11) / 10
    }

    /// Returns the stagger between two replicas' campaigns: long enough for a vote request and its response.
    pub(crate) fn campaign_stagger(&self) -> Duration {
        self.heartbeat_interval / 2
    }

    /// Converts the options to openraft's configuration.
    pub(crate) fn config(&self, campaigns_at_once: bool) -> Result<Arc<Config>> {
        let config = Config {
            cluster_name: "facteur".to_owned(),
            heartbeat_interval: millis(self.heartbeat_interval),
            election_timeout_min: millis(self.election_timeout_min),
            election_timeout_max: millis(self.election_timeout_max),
            install_snapshot_timeout: millis(self.snapshot_timeout),
            max_payload_entries: self.message_entries_max,
            max_append_entries: Some(self.message_entries_max),
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.kept_entries,
            api_channel_size: Some(4096),
            notification_channel_size: Some(4096),
            state_machine_channel_size: Some(256),
            enable_elect: campaigns_at_once,
            enable_pre_vote: Some(true),
            // A leader replicates entries while it is still writing them locally. If it crashed and then resumed the
            // same term, it could write different entries at the same log positions.
            enable_leader_restore: Some(false),
            ..Config::default()
        };
        let valid = config.validate().map_err(|error| Error::Options { detail: error.to_string() })?;
        Ok(Arc::new(valid))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
