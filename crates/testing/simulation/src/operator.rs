//! An operator who changes the cluster at random moments, without waiting for earlier commands and never by force.
//!
//! They rely on the server to refuse what is unsafe, and wipe a machine as soon as the topology says that its data is
//! no longer needed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use mailstore::{NodeId, StoreError};
use replicas::{Placement, StartError};
use tokio::task::JoinSet;
use tokio::time::Instant;
use topology::{Command, DEFAULT_SITE, FeatureLevel, LayoutStep, NodeState, Topology};

use crate::cluster::ClusterRun;
use crate::moves::{replica_elsewhere, slots_elsewhere};
use crate::nemesis::millis;
use crate::random::Random;
use crate::run::AbortReason;
use crate::topology::VOTERS;

/// Maximum number of groups, including group 0.
const GROUPS_MAX: usize = 4;
/// Interval between the attempts to remove a node that is empty or has lost its disk.
const REMOVAL_INTERVAL: Duration = Duration::from_millis(700);

/// What the operator keeps track of.
#[derive(Default)]
pub(crate) struct Operator {
    /// The spares that are joining, and their results.
    joining: BTreeSet<String>,
    joins: JoinSet<(String, Result<Placement, StartError>)>,
    /// The nodes whose disk is gone, until they are declared lost.
    dead: BTreeSet<NodeId>,
    /// Commands that may still take a node away, or create a group with one copy.
    pending_removals: Arc<AtomicU32>,
    last_removal: Option<Instant>,
    /// The epoch in which a machine was last wiped. Its node may have been the only one that knew it.
    wiped_in: Option<topology::Epoch>,
}

impl ClusterRun {
    /// Issues a random command, or destroys a disk.
    pub(crate) async fn operate(&mut self, random: &mut Random, topology: &Topology) {
        let present = topology.nodes.iter().filter(|(_, node)| node.state != NodeState::Lost);
        let present: Vec<NodeId> = present.map(|(id, _)| *id).collect();
        let Some(node) = random.pick(&present).copied() else {
            return;
        };
        let set = |state| Some(Command::SetNodeState(node, state));
        let command = match random.below(100) {
            0..18 => return self.add_spare(random, None),
            18..24 => return self.lose_disk(topology, node).await,
            24..29 => set(NodeState::Drained),
            29..39 => set(NodeState::Active),
            39..47 => set(NodeState::Leaving),
            47..51 => set(NodeState::Lost),
            51..53 => Some(Command::ReplaceDisk(node)),
            53..75 => replica_elsewhere(random, topology),
            75..82 => Some(Command::SetBalancing(true)),
            82..92 => slots_elsewhere(random, topology),
            92..95 => topology.moves.keys().next().copied().map(Command::AbandonSlotMove),
            95..98 => Some(Command::RaiseFeatureLevel(FeatureLevel::NEWEST)),
            _ => topology
                .next_group()
                .filter(|_| topology.groups.len() < GROUPS_MAX)
                .map(|group| Command::CreateGroup { group, on: node }),
        };
        // Second thoughts come while the first command is under way.
        let regret = match command {
            Some(Command::BeginChange { add_on: Some(to), .. }) if random.chance(25) => {
                Some((to, NodeState::Leaving))
            }
            Some(Command::BeginChange { add_on: Some(to), .. }) if random.chance(10) => {
                Some((to, NodeState::Lost))
            }
            Some(Command::SetNodeState(_, NodeState::Leaving | NodeState::Drained)) => {
                Some((node, NodeState::Active))
            }
            _ => None,
        };
        command.into_iter().for_each(|command| self.submit(Duration::ZERO, command));
        if let Some((node, state)) =
            regret.filter(|(_, state)| *state != NodeState::Active || random.chance(50))
        {
            self.submit(millis(random, 0, 1200), Command::SetNodeState(node, state));
        }
        self.steer_layout(random, topology, node);
    }

    /// Sometimes pins a leader to the node, unpins a group, or pauses the layout for a while.
    fn steer_layout(&mut self, random: &mut Random, topology: &Topology, node: NodeId) {
        let groups = Vec::from_iter(topology.replicas_on(node).map(|(group, _)| group));
        let Some(group) = random.pick(&groups).copied() else {
            return;
        };
        let step = match random.below(100) {
            0..15 => LayoutStep::PinLeader(group, node),
            15..30 => LayoutStep::Unpin(group),
            30..40 => {
                self.submit(millis(random, 100, 5000), Command::Layout(LayoutStep::SetPaused(false)));
                LayoutStep::SetPaused(true)
            }
            _ => return,
        };
        self.submit(Duration::ZERO, Command::Layout(step));
    }

    /// Submits a command after a delay, without waiting for it.
    pub(crate) fn submit(&mut self, delay: Duration, command: Command) {
        let (access, history) = (self.fixture.world.administrator(), self.fixture.history.clone());
        let removes = matches!(
            command,
            Command::SetNodeState(_, NodeState::Leaving | NodeState::Lost)
                | Command::CreateGroup { .. }
                | Command::ReplaceDisk(_)
        );
        let pending = Arc::clone(&self.operator.pending_removals);
        pending.fetch_add(u32::from(removes), Ordering::Relaxed);
        self.jobs.spawn(async move {
            tokio::time::sleep(delay).await;
            let result = access.submit(&command).await;
            let is_settled = result != Err(StoreError::OutcomeUnknown);
            pending.fetch_sub(u32::from(removes && is_settled), Ordering::Relaxed);
            let text = match &command {
                Command::BeginSlotMove { slots, to } => format!("move {} slots to {to:?}", slots.len()),
                command => format!("{command:?}"),
            };
            history.lock().command(&text, &result);
        });
    }

    /// Starts the machines that have joined, and wipes or removes those that are on their way out.
    pub(crate) async fn tend_machines(&mut self, topology: &Topology) -> Result<(), AbortReason> {
        while let Some(Ok((name, placement))) = self.operator.joins.try_join_next() {
            let placement = placement.map_err(|error| format!("{name} failed to join: {error}"))?;
            self.fixture.history.lock().log(format!("{name} joins as node {}", placement.this));
            self.operator.joining.remove(&name);
            // A founder that lost its disk before it announced itself gets its old ID, and its peers refuse its start.
            if self.operator.dead.contains(&placement.this) {
                continue;
            }
            self.fixture.world.machine_mut(&name).initial_placement = Some(placement);
            self.boot(&name).await?;
        }
        let is_out = |id: &NodeId| match topology.nodes.get(id) {
            Some(node) => node.state == NodeState::Lost,
            None => *id < topology.next_node,
        };
        for name in self.fixture.world.names().to_vec() {
            if self.fixture.world.node_id(&name).as_ref().is_some_and(is_out) {
                self.fixture.history.lock().log(format!("{name} is wiped"));
                self.operator.wiped_in = Some(topology.epoch);
                self.fixture.world.wipe(&name).await;
            }
        }
        self.operator.dead.retain(|id| !is_out(id));
        if self.operator.last_removal.is_none_or(|last| last.elapsed() >= REMOVAL_INTERVAL) {
            for (id, node) in &topology.nodes {
                let command = match node.state {
                    // Some are pods, which ask by themselves.
                    NodeState::Active if self.operator.dead.contains(id) && id.0 % 2 == 0 => {
                        Command::ReplaceDisk(*id)
                    }
                    _ if self.operator.dead.contains(id) => Command::SetNodeState(*id, NodeState::Lost),
                    NodeState::Leaving if topology.replicas_on(*id).count() == 0 => Command::ForgetNode(*id),
                    _ => continue,
                };
                self.operator.last_removal = Some(Instant::now());
                self.submit(Duration::ZERO, command);
            }
        }
        Ok(())
    }

    /// Gives each site the active nodes that it needs for all voters.
    pub(crate) fn restore_redundancy(&mut self, topology: &Topology) {
        for site in [&topology.sites.primary].into_iter().chain(&topology.sites.standby) {
            self.restore_nodes_of(topology, site);
        }
    }

    pub(crate) fn restore_nodes_of(&mut self, topology: &Topology, site: &str) {
        let nodes = topology.nodes.iter();
        let mut alive = nodes.filter(|(id, node)| node.site == site && !self.operator.dead.contains(id));
        let active = alive.clone().filter(|(_, node)| node.state == NodeState::Active);
        let joining = self.operator.joining.iter().filter(|name| self.site_of(name) == site);
        if active.count() + joining.count() >= VOTERS as usize {
            return;
        }
        match alive.find(|(_, node)| matches!(node.state, NodeState::Drained | NodeState::Leaving)) {
            Some((id, _)) => self.submit(Duration::ZERO, Command::SetNodeState(*id, NodeState::Active)),
            None => {
                let mut random = self.fixture.random.fork();
                self.add_spare(&mut random, Some(site));
            }
        }
    }

    fn site_of(&self, machine: &str) -> &str {
        self.fixture.world.machine(machine).options.site.as_deref().unwrap_or(DEFAULT_SITE)
    }

    fn add_spare(&mut self, random: &mut Random, site: Option<&str>) {
        let world = &self.fixture.world;
        let spares = world
            .names()
            .iter()
            .filter(|name| world.is_spare(name) && !self.operator.joining.contains(*name))
            .filter(|name| site.is_none_or(|site| self.site_of(name) == site));
        let Some(name) = random.pick(&spares.collect::<Vec<_>>()).map(|name| (*name).clone()) else {
            return;
        };
        let (access, mut join) = (world.administrator(), Box::pin(world.join(&name)));
        self.operator.joining.insert(name.clone());
        self.operator.joins.spawn(async move {
            // The name is blocked again if its previous holder is removed only later.
            loop {
                let _ = access.submit(&Command::AdmitNode(name.clone())).await;
                if let Ok(joined) = tokio::time::timeout(REMOVAL_INTERVAL * 3, &mut join).await {
                    return (name, joined);
                }
            }
        });
    }

    /// Destroys a node's disk, if that is the only loss that the cluster has to tolerate.
    async fn lose_disk(&mut self, topology: &Topology, id: NodeId) {
        let count = |state| topology.nodes.values().filter(|node| node.state == state).count();
        let is_full = |group: &topology::Group| {
            group.voters().len().min(group.current_voters().len()) >= VOTERS as usize
        };
        let is_redundant = topology.groups.values().all(is_full)
            && topology.primary_nodes().count() >= VOTERS as usize + count(NodeState::Leaving)
            && count(NodeState::Lost) == 0
            && self.operator.dead.is_empty()
            && self.operator.wiped_in <= Some(topology.epoch)
            && self.operator.pending_removals.load(Ordering::Relaxed) == 0;
        let mut names = self.fixture.world.names().iter();
        let name = names.find(|name| self.fixture.world.node_id(name) == Some(id));
        if let Some(name) = name.filter(|_| is_redundant).cloned() {
            self.fixture.history.lock().fault(&format!("{name} loses its disk"));
            self.fixture.world.wipe(&name).await;
            self.operator.dead.insert(id);
            // The operator needs a moment to notice.
            self.operator.last_removal = Some(Instant::now());
        }
    }
}
