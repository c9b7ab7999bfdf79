//! A cluster without processes: disks, the mail in each slot, and a controller that runs the planners and checks their steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::ids::{NodeId, ReplicaId, SLOT_COUNT};
use mailstore::{GroupId, Slot};
use topology::*;

pub const GB: u64 = 1 << 30;
pub const LIMITS: PlanLimits =
    PlanLimits { gone_after: Duration::from_secs(600), changes_per_node_max: 2, balances: true };

/// The move of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moved {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
}

#[derive(Clone)]
pub struct Model {
    state: Option<Topology>,
    random: u64,
    /// The space of each node above its reserve.
    pub disks: BTreeMap<NodeId, u64>,
    /// The space that compaction has yet to free.
    pub garbage: BTreeMap<NodeId, u64>,
    usage: BTreeMap<GroupId, GroupUsage>,
    bytes: BTreeMap<GroupId, u64>,
    /// The part of the mail that is not offloaded.
    pub local_percent: u64,
    /// The spread of the errors in the reported capacities.
    pub noise_percent: u64,
    pub group_bytes_max: u64,
    pub moves: Vec<Moved>,
    pub split_bytes: u64,
    /// A batch with this slot is always aborted.
    pub immovable: Option<Slot>,
}

impl Model {
    /// Returns a new cluster with its groups in a ring, and these zones and disks.
    pub fn new(seed: u64, level: FeatureLevel, groups: u32, nodes: &[(&str, u64)]) -> Self {
        let count = nodes.len() as u64;
        let ring = |id: u64| Group {
            replicas: (0..3).map(|nth| (ReplicaId(id * 3 + nth), NodeId((id + nth) % count + 1))).collect(),
            ..Group::default()
        };
        let initial = Topology {
            cluster: ClusterId([1; 16]),
            epoch: Epoch(0),
            feature_level: level,
            voters: 3,
            next_node: NodeId(count + 1),
            next_replica: ReplicaId(u64::from(groups) * 3 + 3),
            nodes: (1..).zip(nodes).map(|(number, (zone, _))| (NodeId(number), node(number, zone))).collect(),
            groups: (0..=groups).map(|id| (GroupId(id), ring(id.into()))).collect(),
            slots: SlotMap::even(groups),
            balancing: false,
            moves: BTreeMap::new(),
            blocked_nodes: BTreeSet::new(),
            lacks_scram: false,
            founding_level: level,
            has_domain_index: true,
            has_domain_links: true,
            use_watch: None,
            enrolment: Default::default(),
            api_tokens: Default::default(),
            bucket_claim: Default::default(),
            takeover: Default::default(),
            is_rolled_back: false,
            sites: Default::default(),
            backup: Default::default(),
            layout: Default::default(),
        };
        let empty = |(id, slot_count)| (id, GroupUsage { slot_count, ..GroupUsage::default() });
        let mut model = Self {
            state: None,
            random: seed,
            disks: (1..).map(NodeId).zip(nodes.iter().map(|(_, bytes)| *bytes)).collect(),
            garbage: BTreeMap::new(),
            usage: initial.slots.counts().into_iter().map(empty).collect(),
            bytes: BTreeMap::new(),
            local_percent: 100,
            noise_percent: 0,
            group_bytes_max: 0,
            moves: Vec::new(),
            split_bytes: 0,
            immovable: None,
        };
        model.apply(Command::Bootstrap(Box::new(initial)));
        model
    }

    pub fn topology(&self) -> &Topology {
        self.state.as_ref().expect("founded")
    }

    pub fn try_apply(&mut self, command: Command) -> Result<CommandApplied, Rejection> {
        apply(&mut self.state, command)
    }

    #[track_caller]
    pub fn apply(&mut self, command: Command) -> CommandApplied {
        self.try_apply(command).expect("a valid command")
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % bound
    }

    pub fn add_node(&mut self, zone: &str, bytes: u64) -> NodeId {
        self.add_node_in(DEFAULT_SITE, zone, bytes)
    }

    pub fn add_node_in(&mut self, site: &str, zone: &str, bytes: u64) -> NodeId {
        let id = self.topology().next_node;
        self.apply(Command::Announce(Announcement {
            name: format!("node-{id}"),
            address: String::new(),
            zone: zone.to_owned(),
            site: Some(site.to_owned()),
            disk: DiskId(u128::from(id.0).to_le_bytes()),
            feature_level_max: FeatureLevel::NEWEST,
            version: String::new(),
            returning: None,
        }));
        self.disks.insert(id, bytes);
        id
    }

    /// Spreads mail over the slots. Only every fifth has accounts, which keeps the model fast.
    pub fn deliver(&mut self, bytes: u64) {
        let slots = (0..SLOT_COUNT).step_by(5);
        let mean = bytes / slots.len() as u64;
        for slot in slots {
            let bytes = mean * (50 + self.below(101)) / 100;
            self.deliver_to(Slot(slot), bytes);
        }
    }

    pub fn deliver_to(&mut self, slot: Slot, bytes: u64) {
        let group = self.topology().slots.group_of(slot);
        *self.usage.entry(group).or_default().slot_bytes.entry(slot).or_default() += bytes;
        *self.bytes.entry(group).or_default() += bytes;
    }

    pub fn mail(&self) -> u64 {
        self.bytes.values().sum()
    }

    fn local_bytes(&self, group: GroupId) -> u64 {
        self.bytes.get(&group).unwrap_or(&0) / 100 * self.local_percent
    }

    /// Returns the disk space of each node's replicas. Compression saves a ninth, which the tables take.
    pub fn used(&self) -> BTreeMap<NodeId, u64> {
        let mut used = BTreeMap::from_iter(self.disks.keys().map(|node| (*node, 0)));
        for (id, group) in &self.topology().groups {
            for (_, node) in group.members() {
                used.entry(node).and_modify(|used| *used += self.local_bytes(*id));
            }
        }
        used
    }

    pub fn used_percents(&self) -> Vec<u64> {
        self.used().iter().map(|(node, used)| used * 100 / self.disks[node]).collect()
    }

    pub fn mean_percent(&self) -> u64 {
        self.used().values().sum::<u64>() * 100 / self.disks.values().sum::<u64>()
    }

    pub fn has_full_disk(&self) -> bool {
        self.used_percents().iter().any(|percent| *percent >= 100)
    }

    pub fn leaders(&self) -> BTreeMap<GroupId, NodeId> {
        let topology = self.topology();
        let preferred = topology.preferred_leaders().into_iter();
        preferred.map(|(id, replica)| (id, topology.groups[&id].replicas[&replica])).collect()
    }

    /// Returns the reports of the nodes.
    pub fn observe(&mut self) -> NodeLiveness {
        let mut observed = self.observe_disks();
        observed.usage = self.usage.clone();
        observed
    }

    fn observe_disks(&mut self) -> NodeLiveness {
        let mut observed = NodeLiveness::default();
        for (node, used) in self.used() {
            let size = self.disks[&node];
            let capacity_bytes = size + size / 1000 * self.below(self.noise_percent * 10 + 1);
            let disk = DiskSpace {
                spare_bytes: size.saturating_sub(used + self.garbage.get(&node).unwrap_or(&0)),
                groups: Vec::new(),
                usage: Some(DiskUsage { body_bytes: used, live_bytes: used / 9 * 8, capacity_bytes }),
            };
            observed.disks.insert(node, disk);
        }
        for (id, group) in &self.topology().groups {
            observed.current_standbys.extend(group.standbys.keys());
            for (_, node) in group.members() {
                observed.disks.entry(node).and_modify(|disk| disk.groups.push((*id, self.local_bytes(*id))));
            }
        }
        observed
    }

    /// Runs the controller until it rests. Space is freed only when nothing else is left to do.
    pub fn settle(&mut self) {
        let rests = (0..5_000).any(|_| !self.round() && std::mem::take(&mut self.garbage).is_empty());
        assert!(rests, "planning does not end");
    }

    /// Runs one round of the controller, after which some of the running changes end. Returns whether anything happened.
    pub fn round(&mut self) -> bool {
        let epoch = self.topology().epoch;
        if self.below(50) == 0 {
            // Another controller continues from what the topology stores.
            self.state = codec::decode_topology(codec::encode_topology(self.topology())).ok();
        }
        let mut observed = self.observe_disks();
        for change in plan_leaders(self.topology(), &observed) {
            self.apply(change.into());
        }
        observed.usage = std::mem::take(&mut self.usage);
        while let steps = SplitPlanner::new(self.topology(), &observed).plan(self.group_bytes_max)
            && !steps.is_empty()
        {
            for step in steps {
                self.apply(step);
            }
        }
        self.usage = std::mem::take(&mut observed.usage);
        for change in plan(self.topology(), &observed, &LIMITS) {
            self.apply(change.into());
        }
        for (id, change) in plan_standbys(self.topology(), &observed, &LIMITS) {
            let before = self.redundancy(id)[2].min(self.topology().standbys_wanted()[&id]);
            self.apply(Command::ChangeStandbys(id, change));
            assert!(self.redundancy(id)[2] >= before, "{change:?} of {id:?}");
        }
        let has_repairs = self.topology().groups.values().any(|group| group.change.is_some());
        self.finish_changes();
        self.finish_slot_moves(has_repairs);
        self.topology().epoch != epoch || self.topology().changes_in_progress() > 0
    }

    fn finish_changes(&mut self) {
        let groups = self.topology().groups.iter();
        let busy = groups.filter(|(_, group)| group.change.is_some() || group.founder.is_some());
        for (id, group) in Vec::from_iter(busy.map(|(id, group)| (*id, group.clone()))) {
            let Some(change) = group.change else {
                self.apply(Command::MarkGroupInitialized(id));
                self.usage.insert(id, GroupUsage::default());
                continue;
            };
            if self.below(8) == 0 {
                continue;
            }
            let before = self.redundancy(id);
            self.apply(Command::FinishChange(id));
            let [from, to] =
                [change.remove, change.add].map(|replica| group.replicas[&replica.expect("a move")]);
            *self.garbage.entry(from).or_default() += self.local_bytes(id);
            if change.reason == ChangeReason::Balance {
                self.assert_redundancy(id, before);
                self.moves.push(Moved { group: id, from, to });
            }
        }
    }

    /// Returns the part of a disk that neither mail nor garbage takes.
    pub fn free_percent(&self, node: NodeId) -> u64 {
        let Some(size) = self.disks.get(&node) else {
            return 100;
        };
        size.saturating_sub(self.used()[&node] + self.garbage.get(&node).unwrap_or(&0)) * 100 / size
    }

    fn finish_slot_moves(&mut self, has_repairs: bool) {
        for (id, moved) in self.topology().moves.clone() {
            self.assert_redundancy(moved.to, self.redundancy(moved.from));
            let source = &self.usage[&moved.from].slot_bytes;
            let mail =
                Vec::from_iter(moved.slots.iter().filter_map(|slot| Some((slot, *source.get(&slot)?))));
            let bytes: u64 = mail.iter().map(|(_, bytes)| bytes).sum();
            self.split_bytes += bytes;
            if self.below(20) == 0 || self.immovable.is_some_and(|slot| moved.slots.contains(slot)) {
                self.apply(Command::AbandonSlotMove(id));
            } else {
                self.apply(Command::FinishSlotMove(id));
                let source = self.usage.entry(moved.from).or_default();
                source.slot_count -= moved.slots.len();
                source.slot_bytes.retain(|slot, _| !moved.slots.contains(*slot));
                *self.bytes.entry(moved.from).or_default() -= bytes;
                self.usage.entry(moved.to).or_default().slot_count += moved.slots.len();
                for (slot, bytes) in mail {
                    self.deliver_to(slot, bytes);
                }
                for (_, node) in self.topology().groups[&moved.from].clone().members() {
                    *self.garbage.entry(node).or_default() += bytes / 100 * self.local_percent;
                }
                for (_, node) in self.topology().groups[&moved.to].clone().members() {
                    // The planner estimates sizes, and a repair may have taken the room since.
                    let free = self.free_percent(node);
                    assert!(free >= 10 || has_repairs, "a batch has left {free} % of {node:?}");
                }
            }
            self.apply(Command::CloseSlotMove(id));
        }
    }

    /// Returns a group's numbers of voters, zones and filled standbys.
    fn redundancy(&self, id: GroupId) -> [usize; 3] {
        let topology = self.topology();
        let group = &topology.groups[&id];
        let voters = group.current_voters();
        let zones = BTreeSet::from_iter(voters.values().map(|node| &topology.nodes[node].zone));
        [voters.len(), zones.len(), group.filled_standbys().len()]
    }

    fn assert_redundancy(&self, id: GroupId, needed: [usize; 3]) {
        let has = self.redundancy(id);
        assert!(
            has.iter().zip(needed).all(|(has, needed)| *has >= needed),
            "{id:?} has {has:?} of {needed:?}"
        );
    }

    /// Drains a node and returns it to service. Returns how many leaders of other nodes have moved.
    pub fn bystanders_of_drain(&mut self, node: NodeId) -> usize {
        let before = self.leaders();
        self.apply(Command::SetNodeState(node, NodeState::Drained));
        for change in plan_leaders(self.topology(), &NodeLiveness::default()) {
            self.apply(change.into());
        }
        let during = self.leaders();
        assert!(during.values().all(|leader| *leader != node));
        self.apply(Command::SetNodeState(node, NodeState::Active));
        assert_eq!(self.leaders(), before);
        before.iter().filter(|(id, leader)| **leader != node && during[id] != **leader).count()
    }
}

fn node(number: u64, zone: &str) -> Node {
    Node {
        name: format!("node-{number}"),
        address: String::new(),
        zone: zone.to_owned(),
        site: DEFAULT_SITE.to_owned(),
        state: NodeState::Active,
        disk: None,
        feature_level_max: FeatureLevel::NEWEST,
        version: String::new(),
    }
}
