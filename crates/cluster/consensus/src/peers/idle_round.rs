//! Skips the group scan in rounds where every group is quiesced and nothing has changed.
//!
//! A node may have hundreds of idle groups. Scanning each three times a second would dominate its idle CPU use.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::liveness::PeerHealth;
use super::messages::{WireQuiesced, digest};
use crate::NodeId;

/// Maximum number of consecutive skipped scans. It bounds the delay in noticing uncounted changes to a quiesced
/// replica, such as a table error.
const ROUNDS_MAX: u32 = 8;

/// Counts the changes that require a scan: a group quiesces, wakes, starts, stops or gets another preferred leader.
#[derive(Debug, Default)]
pub(crate) struct Activity(AtomicU64);

impl Activity {
    /// Records a change.
    pub(crate) fn record(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns a counter that advances with every change.
    pub(super) fn count(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}

/// The groups that a node is asked to quiesce.
#[derive(Debug)]
pub(super) struct QuiesceList {
    pub(super) quiesced: Vec<WireQuiesced>,
    pub(super) digest: u64,
    /// Whether all of them are already quiesced locally, so that no acceptance is pending.
    pub(super) is_settled: bool,
}

/// The list for each other node; absent if there is nothing to quiesce.
pub(super) type QuiesceLists = BTreeMap<NodeId, Arc<QuiesceList>>;

impl QuiesceList {
    pub(super) fn new(quiesced: Vec<WireQuiesced>, is_settled: bool) -> Self {
        Self { digest: digest(&quiesced), quiesced, is_settled }
    }
}

/// The cached result of a round in which every group was quiesced. Valid until something changes.
#[derive(Debug)]
pub(super) struct IdleRound {
    pub(super) activity: u64,
    pub(super) nodes: Vec<(NodeId, PeerHealth)>,
    pub(super) lists: Arc<QuiesceLists>,
    rounds: u32,
}

impl IdleRound {
    /// Caches a round's result at the given activity count.
    pub(super) fn new(activity: u64, nodes: Vec<(NodeId, PeerHealth)>, lists: Arc<QuiesceLists>) -> Self {
        Self { activity, nodes, lists, rounds: 0 }
    }

    /// Starts another round and returns whether it may skip the scan.
    pub(super) fn can_skip_scan(&mut self, activity: u64) -> bool {
        self.rounds += 1;
        self.activity == activity && self.rounds <= ROUNDS_MAX
    }
}
