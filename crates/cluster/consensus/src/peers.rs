//! Node-level failure detection, and the quiescence protocol built on it.
//!
//! In every round, each node pings each node with which it shares a group. A ping replaces the heartbeats of all idle
//! groups that its sender leads. It identifies them by a digest, and includes the full list until the receiver has
//! agreed to it. The receiver quiesces the groups that it agrees to and wakes those no longer listed; the sender
//! quiesces a group once all other members have agreed, and wakes it if one refuses. After any message loss both sides
//! converge within one or two rounds, long before an election timeout.
//!
//! A node that stays silent is considered dead: the followers of groups that it leads campaign as soon as its leases
//! expire, and the groups in which it is a follower wake.
//!
//! As the one place that sees all replicas of a node, the monitor also bounds their shared log.

mod balance;
mod disk_health;
mod idle_round;
mod leadership;
mod liveness;
mod log_bound;
mod messages;
mod monitored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use disk::Disk;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use mailstore::GroupId;
use parking_lot::{Mutex, RwLock};
use prost::Message;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::group::{Observation, SharedContext};
use crate::network::{PeerCall, PeerCallKind, PeerTransport};
use crate::options::GroupOptions;
use crate::{Error, NodeId, ReplicaId, Result, wire};
use balance::LeaderBalancer;
use disk_health::DiskHealth;
use idle_round::{IdleRound, QuiesceList, QuiesceLists};
use liveness::LivenessTable;
use messages::{WirePing, WirePong, WireQuiesced, digest};

pub(crate) use idle_round::Activity;
pub(crate) use monitored::Monitored;

/// Monitors a node's replicas, of any state machine type, and the nodes that host their peers.
pub(crate) struct Peers {
    node: NodeId,
    transport: Arc<dyn PeerTransport>,
    options: GroupOptions,
    activity: Arc<Activity>,
    monitored: RwLock<BTreeMap<GroupId, Arc<dyn Monitored>>>,
    log: Weak<wal::Log>,
    disk: Arc<dyn Disk>,
    disk_health: Mutex<DiskHealth>,
    table: Mutex<LivenessTable>,
    elections_won: AtomicU64,
    declines: AtomicBool,
    ping_loop_started: AtomicBool,
    rounds: TaskTracker,
    stop: CancellationToken,
}

/// A replica and its state at the start of a round.
type ObservedReplica = (Arc<Observation>, Arc<dyn Monitored>);

/// The result of a ping.
struct PingResult {
    node: NodeId,
    listed: Arc<QuiesceList>,
    response: Result<Bytes>,
}

impl Peers {
    /// Creates a monitor without replicas. Its ping loop runs until the last clone of the guard is dropped.
    pub(crate) fn new(parts: &SharedContext) -> (Arc<Self>, Arc<DropGuard>) {
        let stop = CancellationToken::new();
        let peers = Self {
            node: parts.node,
            transport: Arc::clone(&parts.transport),
            options: parts.options.clone(),
            activity: Arc::clone(&parts.activity),
            log: Arc::downgrade(&parts.log),
            disk: Arc::clone(&parts.disk),
            disk_health: Mutex::default(),
            monitored: RwLock::default(),
            table: Mutex::default(),
            elections_won: AtomicU64::new(0),
            declines: AtomicBool::new(false),
            ping_loop_started: AtomicBool::new(false),
            rounds: TaskTracker::new(),
            stop: stop.clone(),
        };
        (Arc::new(peers), Arc::new(stop.drop_guard()))
    }

    /// Starts monitoring a replica.
    pub(crate) fn register(self: &Arc<Self>, replica: Arc<dyn Monitored>) {
        self.monitored.write().insert(replica.group(), replica);
        self.activity.record();
        if !self.ping_loop_started.swap(true, Ordering::Relaxed) {
            self.rounds.spawn(Arc::clone(self).ping_loop());
        }
    }

    /// Stops monitoring a group's replica.
    pub(crate) fn unregister(&self, group: GroupId) {
        self.monitored.write().remove(&group);
        self.activity.record();
    }

    /// Waits for the ping loop to exit, if it has been cancelled.
    pub(crate) async fn ended(&self) {
        if self.stop.is_cancelled() {
            self.rounds.close();
            self.rounds.wait().await;
        }
    }

    fn all(&self) -> Vec<Arc<dyn Monitored>> {
        self.monitored.read().values().cloned().collect()
    }

    /// Returns how many times a local replica has become leader.
    pub(crate) fn elections_won(&self) -> u64 {
        self.elections_won.load(Ordering::Relaxed)
    }

    /// Returns the nodes that are considered dead.
    pub(crate) fn dead(&self) -> BTreeSet<NodeId> {
        self.table.lock().dead().collect()
    }

    /// Runs ping rounds until the node stops.
    async fn ping_loop(self: Arc<Self>) {
        let mut rounds = tokio::time::interval(self.options.ping_interval);
        // A node that was itself stalled must not declare the others dead.
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut pinged = FuturesUnordered::new();
        let mut transfers = FuturesUnordered::new();
        let mut balance = LeaderBalancer::new(Instant::now());
        let mut idle = None;
        let mut log_bound = std::pin::pin!(self.bound_log());
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                () = &mut log_bound => {}
                Some(answered) = pinged.next() => self.on_ping_result(&answered),
                Some(()) = transfers.next() => {}
                _ = rounds.tick() => {
                    let (lists, transfer) = self.round(&mut idle, &mut balance);
                    transfers.extend(transfer);
                    pinged.extend(self.pings(&lists));
                }
            }
        }
    }

    /// Checks every group, unless all have stayed quiesced since the last round. Returns the lists to send to the other
    /// nodes and the leadership transfer that is due.
    fn round(
        &self,
        idle: &mut Option<IdleRound>,
        balance: &mut LeaderBalancer,
    ) -> (Arc<QuiesceLists>, Option<BoxFuture<'static, ()>>) {
        self.check_disk();
        // Read the counter before the scan, so that the next round sees concurrent changes.
        let activity = self.activity.count();
        let cached = idle.take().and_then(|mut idle| idle.can_skip_scan(activity).then_some(idle));
        let seen = cached.is_none().then(|| self.observe_all());
        let nodes = self.table.lock().round();
        if let Some(cached) = cached.filter(|cached| cached.nodes == nodes) {
            let lists = Arc::clone(&cached.lists);
            *idle = Some(cached);
            return (lists, None);
        }
        let groups = seen.unwrap_or_else(|| self.observe_all());
        for (observed, group) in &groups {
            self.monitor(observed, &**group);
        }
        let ready = self.ready(&groups);
        let lists = Arc::new(lists(&groups));
        if ready.is_empty() && groups.iter().all(|(_, group)| group.is_quiesced()) {
            *idle = Some(IdleRound::new(activity, nodes, Arc::clone(&lists)));
        }
        (lists, self.rebalance(balance, &ready))
    }

    /// Observes every group and updates the set of peer nodes.
    fn observe_all(&self) -> Vec<ObservedReplica> {
        let groups = self.all().into_iter().map(|group| (group.observe(), group));
        let groups: Vec<ObservedReplica> = groups.collect();
        let mut shared_group = BTreeMap::new();
        for (observed, group) in &groups {
            for node in &observed.others {
                shared_group.entry(*node).or_insert(group.group());
            }
        }
        self.table.lock().set_nodes(&shared_group);
        groups
    }

    /// Quiesces or wakes a group according to the health of its peers.
    fn monitor(&self, observed: &Observation, group: &dyn Monitored) {
        let table = self.table.lock();
        if group.record_role(observed) {
            self.elections_won.fetch_add(1, Ordering::Relaxed);
        }
        let others_suffice = || observed.is_quorum(|node| table.is_disk_slow(node) == Some(false));
        let is_fenced = self.disk_hang().is_some() && others_suffice();
        group.set_fenced(is_fenced);
        if is_fenced {
            return group.deposed();
        }
        if observed.leads {
            let is_offered = group.offered().is_some();
            // A group that is quiesced, or about to be, tolerates a late ping.
            let is_absent = |node: &NodeId| {
                if is_offered { table.is_dead(*node) } else { !table.is_present(*node) }
            };
            let waits_for_disks =
                observed.is_quorum(|node| node == self.node || table.is_disk_slow(node) == Some(true));
            group.check_leader(observed, &is_absent, waits_for_disks);
            return;
        }
        group.deposed();
        if let Some(node) = observed.leader_node() {
            if table.is_dead(node) {
                group.leader_lost(observed);
            } else if group.followed(node).is_some() && table.is_silent(node) {
                group.wake_follower();
            }
        }
    }

    /// Returns the pings to send.
    fn pings(&self, lists: &QuiesceLists) -> Vec<BoxFuture<'static, PingResult>> {
        let mut table = self.table.lock();
        let pinged = table.pingable().map(|(node, peer)| {
            peer.ping_in_flight = true;
            let listed = lists.get(&node).cloned();
            let listed = listed.unwrap_or_else(|| Arc::new(QuiesceList::new(Vec::new(), true)));
            self.ping(node, peer.shared_group, listed, peer.agreed)
        });
        pinged.collect()
    }

    fn ping(
        &self,
        node: NodeId,
        shared_group: GroupId,
        listed: Arc<QuiesceList>,
        agreed: Option<u64>,
    ) -> BoxFuture<'static, PingResult> {
        let lists = agreed != Some(listed.digest);
        let ping = WirePing {
            node: self.node.0,
            digest: listed.digest,
            lists,
            quiesced: if lists { listed.quiesced.clone() } else { Vec::new() },
            declines: self.declines_leadership(),
            is_disk_slow: self.disk_health.lock().is_slow(),
        };
        let call = PeerCall {
            group: shared_group,
            target: ReplicaId::default(),
            node,
            kind: PeerCallKind::Ping,
            payload: ping.encode_to_vec().into(),
        };
        let transport = Arc::clone(&self.transport);
        // The same as the failure detection time.
        let deadline = self.options.ping_interval * 3;
        Box::pin(async move {
            let response = transport.call(call, deadline).await;
            PingResult { node, listed, response }
        })
    }

    fn on_ping_result(&self, pinged: &PingResult) {
        let response = pinged.response.clone();
        let pong = response
            .and_then(|response| wire::decode::<WirePong>(response, "a ping response").map_err(Error::from));
        let node = pinged.node;
        let digest = pinged.listed.digest;
        let mut table = self.table.lock();
        match &pong {
            Ok(pong) => {
                table.heard(node, pong.declines);
                table.record_disk(node, pong.is_disk_slow);
                table.record_ping_result(node, false, pong.agrees.then_some(digest));
            }
            // The node is alive but does not support pings, so no group shared with it quiesces.
            Err(Error::Refused { .. } | Error::Malformed { .. }) => {
                table.heard(node, true);
                table.record_ping_result(node, false, None);
            }
            Err(Error::Timeout) => table.record_ping_result(node, false, None),
            Err(_) => table.record_ping_result(node, true, None),
        }
        drop(table);
        if let Ok(pong) = pong {
            self.apply_pong(pinged, &pong);
        }
    }

    /// Quiesces the groups that all other members have now accepted, and wakes those that one refused.
    fn apply_pong(&self, pinged: &PingResult, pong: &WirePong) {
        if !pong.agrees && pong.refused.is_empty() {
            // The peer has not seen the list yet.
            return;
        }
        if pong.agrees && pinged.listed.is_settled {
            return;
        }
        for quiesced in &pinged.listed.quiesced {
            let group = self.monitored.read().get(&GroupId(quiesced.group)).cloned();
            let Some(group) = group else {
                continue;
            };
            if pong.refused.contains(&quiesced.group) {
                tracing::debug!(
                    group = quiesced.group,
                    node = pinged.node.0,
                    "peer refused to quiesce the group"
                );
                group.refused(quiesced.quiesce_point());
            } else {
                group.accepted(pinged.node, quiesced.quiesce_point());
            }
        }
    }

    /// Handles a ping from another node.
    ///
    /// # Errors
    /// [`Error::Malformed`].
    pub(crate) fn respond(&self, payload: Bytes) -> Result<Bytes> {
        let ping: WirePing = wire::decode(payload, "a ping")?;
        let node = NodeId(ping.node);
        self.table.lock().record_ping(node, ping.declines);
        self.table.lock().record_disk(node, ping.is_disk_slow);
        let refused = if ping.lists { self.follow(node, &ping.quiesced) } else { Vec::new() };
        let pong = WirePong {
            agrees: refused.is_empty() && self.followed(node) == ping.digest,
            refused,
            declines: self.declines_leadership(),
            is_disk_slow: self.disk_health.lock().is_slow(),
        };
        Ok(pong.encode_to_vec().into())
    }

    /// Quiesces the groups in a node's list, wakes those no longer in it, and returns the groups that cannot be
    /// quiesced.
    fn follow(&self, node: NodeId, quiesced: &[WireQuiesced]) -> Vec<u32> {
        let mut refused = Vec::new();
        let listed: BTreeMap<u32, &WireQuiesced> = quiesced.iter().map(|one| (one.group, one)).collect();
        for group in self.all() {
            let followed = group.followed(node);
            match listed.get(&group.group().0).map(|one| one.quiesce_point()) {
                Some(quiesce_point) if followed == Some(quiesce_point) => {}
                Some(quiesce_point) if group.follow_quiesced(quiesce_point, node) => {}
                Some(_) => refused.push(group.group().0),
                None if followed.is_some() => group.wake_follower(),
                None => {}
            }
        }
        let monitored = self.monitored.read();
        let absent = listed.keys().filter(|group| !monitored.contains_key(&GroupId(**group)));
        refused.extend(absent);
        refused
    }

    /// Returns the digest of the groups quiesced locally under a node.
    fn followed(&self, node: NodeId) -> u64 {
        let activity = self.activity.count();
        let known = self.table.lock().followed(node, activity);
        known.unwrap_or_else(|| {
            let monitored = self.monitored.read();
            let followed = monitored.iter().filter_map(|(id, group)| {
                let quiesce_point = group.followed(node)?;
                Some(WireQuiesced::new(*id, quiesce_point))
            });
            let followed = digest(&followed.collect::<Vec<_>>());
            self.table.lock().cache_digest(node, activity, followed);
            followed
        })
    }
}

/// Returns, for each other node, the groups that it should quiesce.
fn lists(groups: &[ObservedReplica]) -> QuiesceLists {
    let mut lists: BTreeMap<NodeId, (Vec<WireQuiesced>, bool)> = BTreeMap::new();
    for (observed, group) in groups {
        if let Some(quiesce_point) = group.offered() {
            let is_quiesced = group.is_quiesced();
            for node in &observed.others {
                let (quiesced, is_settled) = lists.entry(*node).or_insert_with(|| (Vec::new(), true));
                quiesced.push(WireQuiesced::new(group.group(), quiesce_point));
                *is_settled &= is_quiesced;
            }
        }
    }
    let listed = |(node, (quiesced, is_settled))| (node, Arc::new(QuiesceList::new(quiesced, is_settled)));
    lists.into_iter().map(listed).collect()
}
