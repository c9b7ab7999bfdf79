//! A fake cluster of three nodes and four groups, which a fourth node has just joined. Its controller takes one step
//! each time the topology is read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use cluster_state::{ClusterState, Counting};
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::{GroupId, StoreError};
use rpc::{CertificateView, NodeReport, ProcessReport, ReplicaReport, ServiceReport};
use topology::{
    Announcement, ClusterId, Command, CommandApplied, DiskId, Epoch, FeatureLevel, Group, MoveOutcome, Node,
    NodeLiveness, NodeState, PlanLimits, Rejection, SlotMap, Topology, apply, plan,
};

use crate::cluster_service::ClusterService;

/// Size of a complete replica in bytes.
const CONTENT_BYTES: u64 = 10 * 1024 * 1024;
/// The node whose certificate renewal is overdue.
const LATE: NodeId = NodeId(2);
/// The unreachable node.
const SILENT: NodeId = NodeId(3);
/// The node whose disk has reached its free-space reserve.
const FULL: NodeId = NodeId(2);

pub(super) struct FakeCluster {
    topology: Mutex<Option<Topology>>,
    leaders: Mutex<BTreeMap<GroupId, NodeId>>,
    /// What happens to the fourth node once a replica is being added to it.
    pub(super) fault: Option<Fault>,
    /// Whether the replies to changes of a node are lost.
    pub(super) loses_replies: bool,
    /// Whether leadership stays where it is after a transfer.
    pub(super) ignores_transfers: bool,
    /// For how many reports the second node lacks bodies, from the first submission on.
    pub(super) backlog_after_check: Mutex<u32>,
    backlog: Mutex<u32>,
    observed: Mutex<NodeLiveness>,
}

#[derive(Clone, Copy)]
pub(super) enum Fault {
    Crash,
    Decommission,
}

fn node(number: u64) -> (NodeId, Node) {
    let node = Node {
        name: format!("node-{number}"),
        address: format!("node-{number}:7700"),
        zone: "rack-a".into(),
        site: topology::DEFAULT_SITE.to_owned(),
        state: NodeState::Active,
        disk: Some(topology::DiskId([1; 16])),
        feature_level_max: FeatureLevel::NEWEST,
        version: "0.1.0".into(),
    };
    (NodeId(number), node)
}

fn group(id: u32) -> (GroupId, Group) {
    let replica = |node: u64| (ReplicaId(u64::from(id) * 3 + node), NodeId(node));
    let group = Group { replicas: (1..=3).map(replica).collect(), ..Group::default() };
    (GroupId(id), group)
}

impl Default for FakeCluster {
    fn default() -> Self {
        let founded = Topology {
            cluster: ClusterId([0xab; 16]),
            epoch: Epoch(0),
            feature_level: FeatureLevel::FLOOR,
            voters: 3,
            next_node: NodeId(4),
            next_replica: ReplicaId(100),
            nodes: (1..=3).map(node).collect(),
            groups: (0..=3).map(group).collect(),
            slots: SlotMap::even(3),
            balancing: false,
            moves: BTreeMap::new(),
            blocked_nodes: BTreeSet::new(),
            lacks_scram: false,
            founding_level: FeatureLevel::NEWEST,
            has_domain_index: false,
            has_domain_links: false,
            use_watch: None,
            enrolment: Default::default(),
            layout: Default::default(),
            api_tokens: Default::default(),
            bucket_claim: Default::default(),
            takeover: Default::default(),
            is_rolled_back: false,
            backup: Default::default(),
            sites: Default::default(),
        };
        let mut topology = None;
        apply(&mut topology, Command::Bootstrap(Box::new(founded))).expect("founded");
        let new_node = Announcement {
            name: "node-4".into(),
            address: "node-4:7700".into(),
            zone: "rack-b".into(),
            site: None,
            disk: DiskId([4; 16]),
            feature_level_max: FeatureLevel::NEWEST,
            version: "0.1.1".into(),
            returning: None,
        };
        apply(&mut topology, Command::Announce(new_node)).expect("announced");
        Self {
            topology: Mutex::new(topology),
            leaders: Mutex::new((0..=3).map(|id| (GroupId(id), NodeId(1))).collect()),
            fault: None,
            loses_replies: false,
            backlog_after_check: Mutex::default(),
            backlog: Mutex::default(),
            ignores_transfers: false,
            observed: Mutex::default(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("lock is not poisoned")
}

impl FakeCluster {
    /// Returns a cluster below the floor, whose unreachable node has not been upgraded.
    pub(super) fn held_back() -> Self {
        let cluster = Self::default();
        if let Some(topology) = lock(&cluster.topology).as_mut() {
            let old = FeatureLevel(FeatureLevel::FLOOR.0 - 1);
            topology.feature_level = old;
            topology.nodes.get_mut(&SILENT).expect("a member").feature_level_max = old;
        }
        cluster
    }

    /// Starts moving group 1 from the second node to the fourth.
    pub(super) fn begin_move(&self) {
        let command = Command::BeginChange {
            group: GroupId(1),
            add_on: Some(NodeId(4)),
            remove: Some(ReplicaId(5)),
            reason: topology::ChangeReason::Order,
        };
        apply(&mut lock(&self.topology), command).expect("a valid change");
    }

    /// Makes the fourth node unreachable.
    pub(super) fn stop_new_node(&self) {
        lock(&self.observed).unreachable.insert(NodeId(4), Duration::ZERO);
    }

    /// Leaves the fourth node without disk space.
    pub(super) fn fill_new_node(&self) {
        lock(&self.observed).disks.insert(NodeId(4), topology::DiskSpace::default());
    }

    /// Leaves a group without a leader that responds.
    pub(super) fn lose_leader(&self, group: GroupId) {
        lock(&self.leaders).insert(group, SILENT);
    }

    /// Finishes the changes in progress, or starts the planned ones.
    fn step(&self) {
        let mut topology = lock(&self.topology);
        let known = topology.as_ref().expect("founded").clone();
        let begun = known.groups.iter().filter(|(_, group)| group.change.is_some());
        let mut commands = Vec::new();
        for (id, group) in begun {
            let is_abandoned = group.change.is_some_and(|change| change.abandoned);
            let Some(fault) = self.fault.filter(|_| !is_abandoned) else {
                commands.push(Command::FinishChange(*id));
                continue;
            };
            commands.push(Command::AbandonChange(*id));
            match fault {
                Fault::Crash => drop(lock(&self.observed).unreachable.insert(NodeId(4), Duration::ZERO)),
                Fault::Decommission => commands.push(Command::SetNodeState(NodeId(4), NodeState::Leaving)),
            }
        }
        if commands.is_empty() {
            let limits =
                PlanLimits { gone_after: Duration::from_secs(600), changes_per_node_max: 1, balances: false };
            let planned = plan(&known, &lock(&self.observed), &limits);
            commands.extend(planned.into_iter().map(Command::from));
        }
        let begins = known.groups.iter().filter(|(_, group)| group.founder.is_some());
        commands.extend(begins.map(|(id, _)| Command::MarkGroupInitialized(*id)));
        commands.extend(known.moves.iter().next().map(|(moving, moved)| match moved.outcome {
            MoveOutcome::Open => Command::FinishSlotMove(*moving),
            MoveOutcome::Done(_) | MoveOutcome::Aborted => Command::CloseSlotMove(*moving),
        }));
        for command in commands {
            apply(&mut topology, command).expect("a valid controller step");
        }
        let preferred = topology.as_ref().expect("founded").preferred_leaders();
        let groups = &topology.as_ref().expect("founded").groups;
        let mut leaders = lock(&self.leaders);
        for (id, group) in groups {
            leaders.entry(*id).or_insert_with(|| *group.replicas.values().next().expect("a replica"));
        }
        for (id, leader) in leaders.iter_mut() {
            let state = known.nodes.get(leader).map(|node| node.state);
            if !matches!(state, Some(NodeState::Active | NodeState::Cordoned)) {
                *leader = groups[id].replicas[&preferred[id]];
            } else if groups[id].on(*leader).is_none() {
                *leader = *groups[id].replicas.values().find(|node| **node != SILENT).expect("a voter");
            }
        }
    }
}

#[async_trait]
impl ClusterService for FakeCluster {
    async fn take_over(&self, _: rpc::TakeoverRequest) -> Result<(), StoreError> {
        Err(StoreError::unavailable("this cluster has one site"))
    }

    async fn topology(&self) -> Result<Option<Topology>, StoreError> {
        let known = lock(&self.topology).clone();
        self.step();
        Ok(known)
    }

    async fn submit_with(
        &self,
        command: Command,
        force: bool,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        *lock(&self.backlog) += std::mem::take(&mut *lock(&self.backlog_after_check));
        let topology = lock(&self.topology).clone().expect("founded");
        let state = ClusterState::new(topology, self.report().await?);
        let checked = state.check_command(&command, (!force).then_some(Counting::UpToDate));
        checked.map_err(|refusal| StoreError::Unavailable(refusal.to_string().into()))?;
        let is_lost = self.loses_replies && matches!(command, Command::SetNodeState(..));
        let reply = apply(&mut lock(&self.topology), command);
        if is_lost { Err(StoreError::OutcomeUnknown) } else { Ok(reply) }
    }

    async fn report(&self) -> Result<Vec<NodeReport>, StoreError> {
        let topology = lock(&self.topology).clone().expect("founded");
        let leaders = lock(&self.leaders);
        let mut backlog = lock(&self.backlog);
        let behind = (*backlog > 0).then_some(NodeId(2));
        *backlog = backlog.saturating_sub(1);
        let reports = topology.nodes.keys().map(|node| {
            let silent = *node == SILENT || lock(&self.observed).unreachable.contains_key(node);
            let replicas = topology.replicas_on(*node).map(|(group, replica)| {
                let added = topology.groups[&group].change.and_then(|change| change.add) == Some(replica);
                ReplicaReport {
                    recovery_point: None,
                    fitness: None,
                    group,
                    replica,
                    leads: leaders.get(&group) == Some(node),
                    votes: !added,
                    term: 7,
                    members: Vec::new(),
                    leader: None,
                    last_index: Some(42),
                    committed_index: Some(41),
                    applied_index: Some(41),
                    missing_blobs: if added || behind == Some(*node) {
                        Some(5)
                    } else {
                        (group != GroupId(0)).then_some(0)
                    },
                    content_bytes: Some(if added { CONTENT_BYTES / 2 } else { CONTENT_BYTES }),
                }
            });
            NodeReport {
                node: *node,
                reachable: !silent,
                settings_mismatch: None,
                silent: Duration::from_secs(if silent { 95 } else { 0 }),
                disk_at_reserve: *node == FULL,
                spare_bytes: Some(if lock(&self.observed).disks.contains_key(node) { 0 } else { u64::MAX }),
                disk_stall: Duration::ZERO,
                replicas: if silent { Vec::new() } else { replicas.collect() },
                backup: None,
                diverged: Vec::new(),
                is_outdated: false,
                layout: None,
                certificate: (!silent).then(|| CertificateView {
                    used_for: "storage".to_owned(),
                    left: Duration::from_secs(86_400 * if *node == LATE { 12 } else { 300 }),
                    is_overdue: *node == LATE,
                }),
            }
        });
        Ok(reports.collect())
    }

    async fn processes(&self, _: bool) -> Result<Vec<ProcessReport>, StoreError> {
        let node = |name: &str| ProcessReport {
            name: name.to_owned(),
            roles: vec!["storage".to_owned(), "proxy".to_owned()],
            services: vec![ServiceReport {
                check: "smarthost".to_owned(),
                problem: Some("smarthost relay.example.org:587: no response within 5s".to_owned()),
            }],
            ..ProcessReport::default()
        };
        Ok(vec![node("node-1"), node("node-2"), ProcessReport { services: Vec::new(), ..node("node-4") }])
    }

    async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError> {
        if !self.ignores_transfers {
            lock(&self.leaders).insert(group, node);
        }
        Ok(())
    }
}
