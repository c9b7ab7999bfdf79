//! Recognises a node that starts from an older copy of its data directory.
//!
//! Such a node has forgotten votes and entries that it acknowledged. Every node therefore tells the others how far its
//! directory has advanced, and they remember it. A starting node exchanges no Raft message until it has asked all that
//! it can reach, and at least one has answered.
//!
//! If none of those knew, the node may have helped to commit entries by the time that another does. It then keeps
//! running, and `consensus` stops the replicas whose history differs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Blocking, GroupsContext, NodeId};
use disk::Disk;
use futures::future::join_all;
use mailstore::GroupId;
use parking_lot::Mutex;
use prost::Message;
use rpc::Generation;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::checksummed_file::ChecksummedFile;
use super::report::within;
use super::{Peers, StartError};

const FILE: ChecksummedFile = ChecksummedFile::new("generations", b"fgener-1");
/// Interval between reports while the log grows, and their timeout. An idle node sends none.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// The peers take turns, because reports to all would grow with the square of the nodes. A starting node asks them all, so one
/// that knows is enough.
const PEERS_PER_REPORT: usize = 6;
/// Delay before a starting node asks again.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Minimum interval between writes of what the other nodes have reported.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// This node's generation, and those of its peers.
pub(super) struct Generations {
    this: NodeId,
    peers: Peers,
    disk: Arc<dyn Disk>,
    blocking: Blocking,
    durable_batches: Box<dyn Fn() -> u64 + Send + Sync>,
    /// The count before this process wrote anything.
    batches_at_start: u64,
    state: Mutex<State>,
    /// The content of the file; locked during a write.
    saved: tokio::sync::Mutex<Saved>,
    report_due: Notify,
    /// Cancelled once this node is known to be outdated.
    pub(super) outdated: CancellationToken,
}

struct State {
    current: Saved,
    /// What each peer has acknowledged of this node.
    reported: BTreeMap<NodeId, Generation>,
    /// The peer after which the next report begins.
    last_told: Option<NodeId>,
    /// The peers whose last start was refused.
    refused: BTreeSet<NodeId>,
    /// The groups whose local replica has diverged.
    diverged: Vec<GroupId>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Saved {
    #[prost(uint64, tag = "1")]
    run: u64,
    /// Keeps this directory from starting while the peer that recognised it is down.
    #[prost(bool, tag = "2")]
    is_outdated: bool,
    #[prost(btree_map = "uint64, message", tag = "3")]
    seen: BTreeMap<u64, SavedGeneration>,
}

#[derive(Clone, PartialEq, Message)]
struct SavedGeneration {
    #[prost(uint64, tag = "1")]
    run: u64,
    #[prost(uint64, tag = "2")]
    batch: u64,
    #[prost(uint32, repeated, tag = "3")]
    diverged: Vec<u32>,
}

impl Saved {
    /// Blocks.
    pub(super) fn read(disk: &dyn Disk) -> Result<Self, StartError> {
        Ok(FILE.read_message(disk)?.unwrap_or_default())
    }
}

impl Generations {
    pub(super) fn new(saved: Saved, context: &GroupsContext, peers: Peers) -> Self {
        let log = Arc::downgrade(&context.log);
        Self {
            this: context.node,
            peers,
            disk: Arc::clone(&context.disk),
            blocking: context.blocking.clone(),
            durable_batches: Box::new(move || log.upgrade().map_or(0, |log| log.durable_batches())),
            batches_at_start: context.log.durable_batches(),
            state: Mutex::new(State {
                current: saved.clone(),
                reported: BTreeMap::new(),
                last_told: None,
                refused: BTreeSet::new(),
                diverged: Vec::new(),
            }),
            saved: tokio::sync::Mutex::new(saved),
            report_due: Notify::new(),
            outdated: CancellationToken::new(),
        }
    }

    /// Asks the peers once whether this node is outdated, and admits it to its groups if one answers and none objects.
    ///
    /// # Errors
    /// [`StartError::Outdated`].
    pub(super) async fn ask_peers(&self) -> Result<(), StartError> {
        let Saved { run, is_outdated, .. } = self.state.lock().current;
        if is_outdated {
            return Err(StartError::Outdated);
        }
        let generation = Generation { run, batch: self.batches_at_start };
        let diverged = &self.state.lock().diverged.clone();
        let asked = self.peers.links().into_iter().map(|(node, link)| async move {
            let report = link.control.report_generation(self.this, generation, true, diverged.clone());
            Some((node, within(report).await.ok()?))
        });
        let answers: Vec<(NodeId, bool)> = join_all(asked).await.into_iter().flatten().collect();
        if let Some((witness, _)) = answers.iter().find(|(_, is_outdated)| *is_outdated) {
            tracing::error!(witness = witness.0, ?generation, "a peer has seen this node with later data");
            self.state.lock().current.is_outdated = true;
            self.outdated.cancel();
            self.save().await;
            return Err(StartError::Outdated);
        }
        if answers.is_empty() {
            return Ok(());
        }
        // The new run outranks what an absent peer remembers of the old one, if that was a different copy.
        self.state.lock().current.run = run + 1;
        if self.save().await {
            tracing::debug!(peers = answers.len(), "no peer has seen this node with later data");
            self.peers.admit();
            self.report_due.notify_one();
        } else {
            self.state.lock().current.run = run;
        }
        Ok(())
    }

    /// Keeps asking until this node is admitted, and then reports its generation. Returns if the node is outdated.
    pub(super) async fn run(&self) {
        let mut last_save = Instant::now();
        loop {
            let is_waiting = !self.peers.is_admitted() && !self.peers.links().is_empty();
            let pause = if is_waiting { RETRY_DELAY } else { REPORT_INTERVAL };
            // Either is a reason to continue.
            let _ = timeout(pause, self.report_due.notified()).await;
            if self.peers.is_admitted() {
                self.report().await;
            } else if self.ask_peers().await.is_err() {
                return;
            }
            if last_save.elapsed() >= SAVE_INTERVAL {
                self.save().await;
                last_save = Instant::now();
            }
        }
    }

    async fn report(&self) {
        let generation = {
            // The lock keeps the run from changing before its batch is read.
            let state = self.state.lock();
            Generation { run: state.current.run, batch: (self.durable_batches)() }
        };
        let mut links = self.peers.links();
        links.retain(|(node, _)| self.state.lock().reported.get(node) < Some(&generation));
        take_turn(&mut links, &mut self.state.lock().last_told);
        let diverged = &self.state.lock().diverged.clone();
        let reports = links.into_iter().map(|(node, link)| async move {
            let report = link.control.report_generation(self.this, generation, false, diverged.clone());
            if let Ok(Ok(_)) = timeout(REPORT_INTERVAL, report).await {
                let mut state = self.state.lock();
                if state.diverged == *diverged {
                    state.reported.insert(node, generation);
                }
            }
        });
        join_all(reports).await;
    }

    /// See [`rpc::GroupControl::report_generation`].
    pub(super) fn record(
        &self,
        node: NodeId,
        generation: Generation,
        is_starting: bool,
        diverged: &[GroupId],
    ) -> bool {
        let mut state = self.state.lock();
        let seen = state.current.seen.get(&node.0);
        let seen = seen.map(|&SavedGeneration { run, batch, .. }| Generation { run, batch });
        if is_starting && Some(generation) < seen {
            if state.refused.insert(node) {
                tracing::warn!(
                    node = node.0,
                    ?generation,
                    ?seen,
                    "refused a node whose data directory is an older copy"
                );
            }
            return true;
        }
        let Generation { run, batch } = generation;
        let diverged = diverged.iter().map(|group| group.0).collect();
        state.current.seen.insert(node.0, SavedGeneration { run, batch, diverged });
        state.refused.remove(&node);
        if is_starting {
            // It may not have saved the last report.
            state.reported.remove(&node);
            self.report_due.notify_one();
        }
        false
    }

    /// Tells the peers which local replicas have diverged.
    pub(super) fn announce_diverged(&self, groups: Vec<GroupId>) {
        let mut state = self.state.lock();
        state.diverged = groups;
        state.reported.clear();
        self.report_due.notify_one();
    }

    /// Returns the diverged groups that a peer has last reported.
    pub(super) fn diverged_on(&self, node: NodeId) -> Vec<GroupId> {
        let state = self.state.lock();
        let seen = state.current.seen.get(&node.0).into_iter();
        seen.flat_map(|seen| &seen.diverged).copied().map(GroupId).collect()
    }

    /// Returns whether this node has refused the last start of a peer.
    pub(super) fn has_refused(&self, node: NodeId) -> bool {
        self.state.lock().refused.contains(&node)
    }

    /// Declares this directory the current one, with a run of at least `run_min`.
    pub(super) async fn supersede(&self, run_min: u64) -> Result<(), StartError> {
        {
            let current = &mut self.state.lock().current;
            current.run = run_min.max(current.run + 1);
            current.is_outdated = false;
        }
        self.try_save().await
    }

    /// Writes the file if it has changed, and returns whether it is current.
    pub(super) async fn save(&self) -> bool {
        let saved = self.try_save().await;
        saved
            .inspect_err(|error| tracing::warn!(%error, "failed to save the generations of the nodes"))
            .is_ok()
    }

    async fn try_save(&self) -> Result<(), StartError> {
        let mut saved = self.saved.lock().await;
        let current = self.state.lock().current.clone();
        if *saved != current {
            let disk = Arc::clone(&self.disk);
            let encoded = current.encode_to_vec();
            let written = self.blocking.run(move || FILE.write(&*disk, &encoded));
            written.await.map_err(StartError::PersistInterrupted)??;
            *saved = current;
        }
        Ok(())
    }
}

/// Keeps the peers whose turn it is.
fn take_turn<T>(peers: &mut Vec<(NodeId, T)>, last_told: &mut Option<NodeId>) {
    if peers.len() > PEERS_PER_REPORT {
        peers.sort_by_key(|(node, _)| (Some(*node) <= *last_told, *node));
        peers.truncate(PEERS_PER_REPORT);
        *last_told = peers.last().map(|(node, _)| *node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_of_a_large_cluster_take_turns() {
        let mut last_told = None;
        let mut turn = |count| {
            let mut peers = Vec::from_iter((1..=count).map(|node| (NodeId(node), ())));
            take_turn(&mut peers, &mut last_told);
            Vec::from_iter(peers.into_iter().map(|(node, ())| node.0))
        };
        assert_eq!(turn(10), [1, 2, 3, 4, 5, 6]);
        assert_eq!(turn(10), [7, 8, 9, 10, 1, 2]);
        assert_eq!(turn(10), [3, 4, 5, 6, 7, 8]);
        assert_eq!(turn(3), [1, 2, 3]);
    }
}
