//! Liveness and readiness of the process.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};

use host::listener_status::ListenerStatus;
use mailstore::GroupId;
use mailstore::ports::{GroupStatus, LeaderStatus};
use observability::{GroupHealth, Health, State};
use replicas::{Readiness, Replicas, Replication};
use router::TopologyCache;
use settings::Role;
use tokio::sync::watch;

use super::ProcessContext;

/// The lifecycle phase of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Recovering the log and the tables.
    Starting,
    /// Serving clients.
    Serving,
    /// Draining sessions.
    Stopping,
}

/// The current phase, shared with the health endpoints.
#[derive(Clone, Debug)]
pub struct SharedPhase {
    phase: Arc<AtomicU8>,
    /// What the start is waiting for.
    blocker: watch::Sender<Option<String>>,
}

impl Default for SharedPhase {
    fn default() -> Self {
        Self { phase: Arc::new(AtomicU8::new(Phase::Starting as u8)), blocker: watch::Sender::new(None) }
    }
}

impl SharedPhase {
    /// Sets the current phase.
    pub fn set(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }

    /// Sets or clears the reason why the start cannot proceed.
    pub fn set_blocker(&self, reason: Option<&str>) {
        self.blocker.send_replace(reason.map(str::to_owned));
    }

    fn ready(&self) -> State {
        let phase = self.phase.load(Ordering::Relaxed);
        if phase == Phase::Serving as u8 {
            State::Good
        } else if phase == Phase::Stopping as u8 {
            State::Bad("stopping".to_owned())
        } else if let Some(reason) = &*self.blocker.borrow() {
            State::Bad(format!("starting: {reason}"))
        } else {
            State::Bad("starting".to_owned())
        }
    }
}

/// The replicas of this process, once they are open.
pub type ReplicasCell = Arc<OnceLock<Replicas>>;

/// The process's view of its cluster.
#[derive(Clone, Default)]
pub struct ClusterView {
    /// The topology. A process without the storage role gets it from a storage node.
    pub known: TopologyCache,
    replicas: ReplicasCell,
    own_cluster: rpc::OwnCluster,
    serves_clients: bool,
}

impl ClusterView {
    /// Returns the view of a process that has not reached its cluster yet.
    pub fn new(context: &ProcessContext, replicas: ReplicasCell) -> Self {
        Self {
            known: context.known.clone(),
            replicas,
            own_cluster: context.address_book.cluster().clone(),
            serves_clients: context.has_role(Role::Proxy) || context.has_role(Role::Lmtp),
        }
    }

    fn state(&self) -> State {
        if let Some(reason) = self.known.get().and_then(|known| known.below_floor()) {
            return State::Bad(reason);
        }
        match self.replicas.get() {
            Some(replicas) => match replicas.readiness() {
                // A node with a full disk cannot catch up, and must not block the rolling restart that gives it a
                // larger disk.
                Some(_) if replicas.disk_at_reserve() => State::Good,
                Some(readiness) => quorum_state(&readiness, self.serves_clients),
                None => State::Bad("waiting for the cluster to form".to_owned()),
            },
            None if self.own_cluster.is_refused() => State::Bad(
                "the storage nodes belong to another cluster; if that has replaced this one on purpose, restart this process".to_owned(),
            ),
            // It stays ready if storage fails later: all proxies would leave the load balancer together, and clients would
            // get no temporary error.
            None if self.known.get().is_some() => State::Good,
            None => State::Bad("no storage node reached yet".to_owned()),
        }
    }
}

/// Returns the health checks of this process. It is ready when its listeners are open, it has reached its cluster,
/// every group with a local replica has a leader, and those groups would keep their quorum if another node were
/// stopped.
///
/// A failed replica ends the process, so any process that responds is live.
pub fn health(progress: SharedPhase, listener_status: ListenerStatus, cluster: ClusterView) -> Health {
    let disk = Arc::clone(&cluster.replicas);
    let replicas = Arc::clone(&cluster.replicas);
    let low_space = move || disk.get().and_then(Replicas::low_space_warning);
    let status = move || replicas.get().map(Replication::status).unwrap_or_default();
    of_groups(progress, listener_status, status, move || cluster.state(), low_space)
}

/// Returns whether this node's state allows stopping another node.
fn quorum_state(readiness: &Readiness, serves_clients: bool) -> State {
    let reason = |what: &str, groups: &BTreeSet<GroupId>| {
        let groups: Vec<String> = groups.iter().map(|group| group.0.to_string()).collect();
        (!groups.is_empty()).then(|| format!("{what}: group {}", groups.join(", ")))
    };
    let blocker = reason("no leader", &readiness.leaderless)
        .or_else(|| reason("voter missing", &readiness.joining))
        .or_else(|| reason("catching up", &readiness.catching_up));
    match (blocker, reason("replacing a voter", &readiness.repairing)) {
        (Some(blocker), _) => State::Bad(blocker),
        // A repair may involve all remaining nodes for hours, and must not take them all out of the load balancer.
        (None, Some(repair)) if serves_clients => State::Impaired(repair),
        (None, Some(repair)) => State::Bad(repair),
        (None, None) => State::Good,
    }
}

fn of_groups(
    progress: SharedPhase,
    listener_status: ListenerStatus,
    status: impl Fn() -> Vec<GroupStatus> + Clone + Send + Sync + 'static,
    cluster: impl Fn() -> State + Send + Sync + 'static,
    low_space: impl Fn() -> Option<String> + Clone + Send + Sync + 'static,
) -> Health {
    let groups = status.clone();
    let disk = low_space.clone();
    let health = Health::new(
        || State::Good,
        move || match progress.ready() {
            State::Good => match leader_state(&status()) {
                State::Good => match cluster() {
                    State::Good => with_warning(listener_status.state(), low_space()),
                    State::Impaired(reason) => with_warning(listener_status.state(), Some(reason)),
                    bad @ State::Bad(_) => bad,
                },
                unhealthy @ (State::Impaired(_) | State::Bad(_)) => unhealthy,
            },
            not_yet @ (State::Impaired(_) | State::Bad(_)) => not_yet,
        },
        move || groups().iter().map(group_health).collect(),
    );
    health.with_space_check(move || disk().is_none())
}

/// Adds a warning to the state. A node with a full disk stays ready: it still serves reads, an unready node is cut off
/// from its peers, and a restart frees no space.
fn with_warning(state: State, low_space: Option<String>) -> State {
    match (state, low_space) {
        (State::Good, Some(lack)) => State::Impaired(lack),
        (State::Impaired(reason), Some(lack)) => State::Impaired(format!("{reason}; {lack}")),
        (state, _) => state,
    }
}

/// Returns a bad state unless every group has a leader.
fn leader_state(groups: &[GroupStatus]) -> State {
    let leaderless = groups.iter().filter(|group| group.leader == LeaderStatus::Unknown);
    let named: Vec<String> = leaderless.map(|group| group.group.0.to_string()).collect();
    if named.is_empty() { State::Good } else { State::Bad(format!("no leader: group {}", named.join(", "))) }
}

fn group_health(status: &GroupStatus) -> GroupHealth {
    let (role, leader) = match &status.leader {
        LeaderStatus::Local => ("leader", None),
        LeaderStatus::Remote(name) => ("follower", number(name)),
        LeaderStatus::Unknown => ("follower", None),
    };
    GroupHealth { group: status.group.0, role, leader, writable: status.leader != LeaderStatus::Unknown }
}

/// Parses the id from a storage node's name.
fn number(name: &str) -> Option<u64> {
    name.strip_prefix("node-")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the view of a proxy that knows the topology.
    fn connected() -> ClusterView {
        let topology = crate::compose::static_topology::StaticTopology::of(&settings::Settings::default())
            .expect("valid");
        let placement = topology.placement().expect("valid").expect("a storage node");
        let mut directory =
            placement.initial_topology(topology::ClusterId([1; 16]), topology::SlotMap::even(1), 3);
        directory.epoch = topology::Epoch(1);
        let view = ClusterView::default();
        view.known.learn(directory);
        view
    }

    #[test]
    fn proxy_is_not_ready_before_it_has_reached_storage() {
        let progress = SharedPhase::default();
        progress.set(Phase::Serving);
        let ready = |view| health(progress.clone(), ListenerStatus::default(), view).ready();
        let unreached = State::Bad("no storage node reached yet".to_owned());
        assert_eq!(ready(ClusterView::default()), unreached);
        assert_eq!(ready(connected()), State::Good);
    }

    #[test]
    fn repair_keeps_only_established_nodes_with_clients_ready() {
        let groups = BTreeSet::from([GroupId(2), GroupId(5)]);
        let mut readiness = Readiness { repairing: groups.clone(), ..Readiness::default() };
        let repair = "replacing a voter: group 2, 5".to_owned();
        assert_eq!(quorum_state(&readiness, true), State::Impaired(repair.clone()));
        assert_eq!(quorum_state(&readiness, false), State::Bad(repair));
        readiness.joining = groups;
        let joining = State::Bad("voter missing: group 2, 5".to_owned());
        assert_eq!(quorum_state(&readiness, true), joining);
    }

    #[test]
    fn ready_only_while_serving() {
        let progress = SharedPhase::default();
        let health = health(progress.clone(), ListenerStatus::default(), connected());
        progress.set_blocker(Some("cannot join"));
        assert_eq!(health.ready(), State::Bad("starting: cannot join".to_owned()));
        progress.set_blocker(None);
        assert_eq!(health.ready(), State::Bad("starting".to_owned()));
        progress.set(Phase::Serving);
        assert_eq!(health.ready(), State::Good);
        progress.set(Phase::Stopping);
        assert_eq!(health.ready(), State::Bad("stopping".to_owned()));
        assert_eq!(health.live(), State::Good, "a graceful shutdown must not trigger a restart");
    }

    #[test]
    fn missing_address_shows_in_readiness() {
        let (progress, listener_status) = (SharedPhase::default(), ListenerStatus::default());
        let health = health(progress.clone(), listener_status.clone(), connected());
        listener_status.refused("imap", "192.0.2.1:143", "no such address");
        assert_eq!(health.ready(), State::Bad("starting".to_owned()));
        progress.set(Phase::Serving);
        assert_eq!(health.ready(), listener_status.state());
        assert_ne!(health.ready(), State::Good);
    }

    fn group(number: u32, leader: LeaderStatus) -> GroupStatus {
        GroupStatus {
            group: GroupId(number),
            leader,
            term: 1,
            last_log_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            voters: Vec::new(),
        }
    }

    #[test]
    fn leaderless_group_makes_node_unready() {
        let progress = SharedPhase::default();
        progress.set(Phase::Serving);
        let check = |leaders: [LeaderStatus; 3], expected: State| {
            let groups: Vec<_> = (1..).zip(leaders).map(|(number, leader)| group(number, leader)).collect();
            let health = of_groups(
                progress.clone(),
                ListenerStatus::default(),
                move || groups.clone(),
                || State::Good,
                || None,
            );
            assert_eq!(health.ready(), expected);
            assert_eq!(health.live(), State::Good, "quorum loss is not this process's fault");
        };
        let remote = || LeaderStatus::Remote("node-2".to_owned());
        check([LeaderStatus::Local, remote(), LeaderStatus::Local], State::Good);
        check(
            [LeaderStatus::Unknown, remote(), LeaderStatus::Unknown],
            State::Bad("no leader: group 1, 3".to_owned()),
        );
    }

    #[test]
    fn full_disk_is_ready_with_a_warning() {
        let progress = SharedPhase::default();
        progress.set(Phase::Serving);
        let lack = || Some("the disk is full".to_owned());
        let listener_status = ListenerStatus::default();
        let health = of_groups(progress, listener_status.clone(), Vec::new, || State::Good, lack);
        assert_eq!(health.ready(), State::Impaired("the disk is full".to_owned()));
        assert!(!health.has_free_space());
        listener_status.open("imap", "127.0.0.1:143");
        listener_status.refused("imap", "192.0.2.1:143", "no such address");
        let State::Impaired(both) = health.ready() else {
            panic!("neither is fatal");
        };
        assert!(both.contains("192.0.2.1") && both.ends_with("; the disk is full"), "{both}");
    }

    #[test]
    fn leaderless_group_is_not_writable() {
        let check = |leader, role, number, writable| {
            let health = group_health(&group(3, leader));
            assert_eq!((health.role, health.leader, health.writable), (role, number, writable));
        };
        check(LeaderStatus::Local, "leader", None, true);
        check(LeaderStatus::Remote("node-2".to_owned()), "follower", Some(2), true);
        check(LeaderStatus::Unknown, "follower", None, false);
    }
}
