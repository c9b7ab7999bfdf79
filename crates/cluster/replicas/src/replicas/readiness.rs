//! Readiness: whether the cluster can rely on this node while another one is stopped.
//!
//! A rolling restart or a drain proceeds when this node is ready. So it is not ready while one of its voters lacks
//! entries or bodies, nor while groups are still waiting for it to supply a missing voter. Nothing here depends on
//! another node's readiness, so a cluster whose nodes all start together becomes ready.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use mailstore::GroupId;
use mailstore::ids::NodeId;
use tokio::time::Instant;
use topology::{NodeState, Topology};

use super::any_group::AnyGroup;
use super::{Replicas, TOPOLOGY};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval while the node is not ready.
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A poll that is this late means that the process was paused, and may have missed entries.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// A replica that took longer to reach the end of the leader's log is compared with the leader again.
const LAG_MAX: Duration = Duration::from_secs(10);
/// Maximum leaders queried concurrently.
const QUERIES_MAX: usize = 16;

/// The groups that keep this node from being ready.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Readiness {
    /// Groups, including group 0, whose local voter is not running yet or has no leader.
    pub leaderless: BTreeSet<GroupId>,
    /// Groups whose local voter has not caught up with the leader, in entries and bodies, since the process started,
    /// was paused or last had no leader.
    pub catching_up: BTreeSet<GroupId>,
    /// Groups that are missing a voter, while this node is new or replaces a lost one and does not vote in them.
    pub joining: BTreeSet<GroupId>,
    /// Groups that are missing a voter, for which a replica on this node is being backfilled.
    pub repairing: BTreeSet<GroupId>,
}

/// A voter's catch-up state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Progress {
    Leaderless,
    Unknown,
    /// The voter must reach this index, which was the end of the leader's log at that instant.
    Behind(u64, Instant),
    CaughtUp,
}

impl Replicas {
    /// Returns the latest result of [`watch_readiness`](Self::watch_readiness); `None` until the node knows the
    /// topology.
    #[must_use]
    pub fn readiness(&self) -> Option<Readiness> {
        self.inner.readiness.lock().clone()
    }

    pub(super) fn is_catching_up(&self, group: GroupId) -> bool {
        let readiness = self.inner.readiness.lock();
        readiness.as_ref().is_none_or(|found| found.catching_up.contains(&group))
    }

    /// Keeps [`readiness`](Self::readiness) current. Relies on [`fill_voters`](Self::fill_voters). Never returns;
    /// cancel-safe.
    pub fn watch_readiness(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut voters = BTreeMap::new();
            let mut is_new = false;
            loop {
                let mut interval = CATCH_UP_POLL_INTERVAL;
                if let Some(topology) = self.inner.known.get() {
                    voters = self.follow_voters(&topology, &voters).await;
                    let behind = voters.iter().filter(|(_, progress)| **progress != Progress::CaughtUp);
                    let leaderless =
                        behind.clone().filter(|(_, progress)| **progress == Progress::Leaderless);
                    let readiness = Readiness {
                        leaderless: leaderless.map(|(group, _)| *group).collect(),
                        catching_up: behind.map(|(group, _)| *group).collect(),
                        ..awaited(&topology, self.placement().this, is_new)
                    };
                    is_new = !readiness.joining.is_empty();
                    if readiness.catching_up.is_empty() {
                        interval = POLL_INTERVAL;
                    }
                    *self.inner.readiness.lock() = Some(readiness);
                }
                let due = Instant::now() + interval;
                tokio::time::sleep_until(due).await;
                if due.elapsed() >= PAUSE_MIN {
                    voters.clear();
                }
            }
        })
    }

    async fn follow_voters(
        &self,
        topology: &Topology,
        before: &BTreeMap<GroupId, Progress>,
    ) -> BTreeMap<GroupId, Progress> {
        let this = self.placement().this;
        let mut voters = BTreeMap::new();
        let mut pending = Vec::new();
        for (id, placed) in &topology.groups {
            let Some(replica) = placed.on(this) else { continue };
            let (added, removed) = placed.change.map_or((None, None), |change| (change.add, change.remove));
            let group = self.any_group(*id).ok().filter(AnyGroup::has_leader);
            let progress = before.get(id).copied().unwrap_or(Progress::Unknown);
            let is_current = placed.replicas.len() == 1 || progress == Progress::CaughtUp;
            match group {
                // The leader only promotes a new replica once it has caught up.
                _ if added == Some(replica) => {
                    voters.insert(*id, Progress::CaughtUp);
                }
                // A departing replica stops hearing from the leader before the topology records its removal.
                None if removed == Some(replica) => {}
                None => {
                    voters.insert(*id, Progress::Leaderless);
                }
                Some(_) if is_current => {
                    voters.insert(*id, Progress::CaughtUp);
                }
                Some(group) => pending.push((*id, group, progress)),
            }
        }
        let advanced = stream::iter(pending)
            .map(|(id, group, progress)| async move { (id, self.advance(id, &group, progress).await) });
        voters.extend(advanced.buffer_unordered(QUERIES_MAX).collect::<Vec<_>>().await);
        voters
    }

    async fn advance(&self, id: GroupId, group: &AnyGroup, progress: Progress) -> Progress {
        let has_reached = |index: u64| {
            let complete = if id == TOPOLOGY {
                group.status().applied.map(|applied| applied.index)
            } else {
                self.inner.fills.complete_index(id, group.replica())
            };
            complete >= Some(index)
        };
        match progress {
            Progress::Behind(index, _) if !has_reached(index) => progress,
            Progress::Behind(_, since) if since.elapsed() <= LAG_MAX => Progress::CaughtUp,
            Progress::Behind(..) | Progress::Leaderless | Progress::Unknown | Progress::CaughtUp => {
                match self.leader_log_end(id, group).await {
                    Some(index) if has_reached(index) => Progress::CaughtUp,
                    Some(index) => Progress::Behind(index, Instant::now()),
                    None => Progress::Unknown,
                }
            }
        }
    }

    /// Asks the leader, since a follower that is far behind knows only its own part of the log to be committed.
    async fn leader_log_end(&self, id: GroupId, group: &AnyGroup) -> Option<u64> {
        let leader = self.control_of(group.status().leader?.node?)?;
        let view = super::report::within(leader.group_status(id)).await.ok()?;
        if view.leads { view.committed_index } else { None }
    }
}

/// Returns the groups that are waiting for a voter on this node. `is_new` carries over from the last poll that this is
/// a new node.
fn awaited(topology: &Topology, this: NodeId, is_new: bool) -> Readiness {
    let node = topology.nodes.get(&this);
    let Some(node) = node.filter(|node| node.state == NodeState::Active && !topology.is_remote(this)) else {
        return Readiness::default();
    };
    let votes_in = |group: &topology::Group| group.current_voters().values().any(|host| *host == this);
    let mut missing = topology.groups_missing_voters();
    missing.retain(|id| !topology.groups.get(id).is_some_and(votes_in));
    if missing.is_empty() {
        return Readiness::default();
    }
    let mut others = topology.nodes.values();
    let is_successor = others.any(|other| other.state == NodeState::Lost && other.name == node.name);
    let is_new = is_new || is_successor || !topology.groups.values().any(votes_in);
    let is_filled_here = |id: &GroupId| topology.groups.get(id).is_some_and(|group| group.on(this).is_some());
    Readiness {
        joining: if is_new { missing.iter().copied().collect() } else { BTreeSet::new() },
        repairing: missing.into_iter().filter(is_filled_here).collect(),
        ..Readiness::default()
    }
}
