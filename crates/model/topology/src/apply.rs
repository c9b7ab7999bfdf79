//! The topology's state machine.

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::command::{Announcement, Command, CommandApplied, Rejection};
use crate::feature_level::FeatureLevel;
use crate::model::{Change, ChangeReason, Epoch, MembershipStatus, Node, NodeState, Topology, VOTERS_MAX};
use crate::sites::Sites;

/// Applies a command to the topology, which is `None` before bootstrap. The result is deterministic across replicas.
/// The epoch increases only if something changed.
///
/// # Errors
/// The reason for the rejection; the topology is unchanged.
pub fn apply(topology: &mut Option<Topology>, command: Command) -> Result<CommandApplied, Rejection> {
    let known = match (topology.as_mut(), command) {
        (None, Command::Bootstrap(bootstrapped)) => {
            validate_initial(&bootstrapped)?;
            let bootstrapped = topology.insert(*bootstrapped);
            bootstrapped.epoch = Epoch(1);
            bootstrapped.begin_recording_leaders();
            return Ok(done(bootstrapped, None));
        }
        (Some(_), Command::Bootstrap(_) | Command::Begin) => return Err(Rejection::Founded),
        (None, _) => return Err(Rejection::NotFounded),
        (Some(known), command) => (known, command),
    };
    let (known, command) = known;
    let before = known.clone();
    let outcome = known.change(command);
    match outcome {
        Ok(node) => {
            if *known != before {
                known.epoch = Epoch(known.epoch.0 + 1);
            }
            if known.moves != before.moves {
                known.note_slot_move();
            }
            Ok(done(known, node))
        }
        Err(rejection) => {
            *known = before;
            Err(rejection)
        }
    }
}

fn done(topology: &Topology, node: Option<NodeId>) -> CommandApplied {
    CommandApplied { epoch: topology.epoch, node }
}

/// Validates an initial topology: the next ids must be unused, and replicas must be on known nodes.
fn validate_initial(bootstrapped: &Topology) -> Result<(), Rejection> {
    let nodes_below = bootstrapped.nodes.keys().all(|node| *node < bootstrapped.next_node);
    let groups = bootstrapped.groups.values();
    let mut replicas = groups.clone().flat_map(|group| group.replicas.iter());
    let placed = replicas
        .all(|(replica, node)| *replica < bootstrapped.next_replica && bootstrapped.nodes.contains_key(node));
    let nonempty = groups.clone().all(|group| !group.replicas.is_empty());
    let mut holders = bootstrapped.slots.groups().into_iter();
    let held = holders.all(|group| bootstrapped.groups.contains_key(&group));
    let valid = nodes_below && placed && nonempty && held && voters_valid(bootstrapped.voters);
    valid.then_some(()).ok_or(Rejection::Invalid)
}

fn voters_valid(voters: u32) -> bool {
    voters % 2 == 1 && voters <= VOTERS_MAX
}

impl Topology {
    fn change(&mut self, command: Command) -> Result<Option<NodeId>, Rejection> {
        match command {
            Command::Bootstrap(_) | Command::Begin => return Err(Rejection::Founded),
            Command::Announce(announcement) => return self.announce(announcement).map(Some),
            Command::SetNodeState(node, state) => self.set_node_state(node, state)?,
            Command::ForgetNode(node) => self.forget_node(node)?,
            Command::BeginChange { group, add_on, remove, reason } => {
                self.begin_change(group, add_on, remove, reason)?
            }
            Command::FinishChange(group) => self.finish_change(group)?,
            Command::AbandonChange(group) => self.abandon_change(group)?,
            Command::CreateGroup { group, on } => self.create_group(group, on)?,
            Command::MarkGroupInitialized(group) => self.group_mut(group)?.founder = None,
            Command::SetBalancing(balancing) => self.balancing = balancing,
            Command::SetVoters(voters) if voters_valid(voters) => self.voters = voters,
            Command::SetVoters(_) => return Err(Rejection::Invalid),
            // An account could move past the check of its group.
            Command::BeginSlotMove { .. } if !self.sites.reconciliation.is_done() => {
                return Err(Rejection::Busy);
            }
            Command::BeginSlotMove { slots, to } => self.begin_move(slots, to)?,
            Command::FinishSlotMove(moving) => self.finish_move(moving)?,
            Command::AbandonSlotMove(moving) => self.abandon_move(moving)?,
            Command::CloseSlotMove(moving) => self.close_move(moving)?,
            Command::RaiseFeatureLevel(level) => {
                // The operator has dealt with earlier takeovers by other means.
                if self.feature_level < FeatureLevel::BACKUP_FORKS && level >= FeatureLevel::BACKUP_FORKS {
                    self.backup.settled = self.takeover;
                }
                // Its accounts are older than its records of their use, whichever version has bootstrapped it.
                if self.feature_level < FeatureLevel::LAST_USE && level >= FeatureLevel::LAST_USE {
                    self.founding_level = self.founding_level.min(FeatureLevel::VERSION_0_5);
                }
                self.raise(level)?;
            }
            Command::ForceSingleNode(last) => self.force_single_node(last)?,
            Command::SetLacksScram(lacks_scram) => self.lacks_scram = lacks_scram,
            Command::MarkDomainsIndexed => self.has_domain_index = true,
            Command::TakeOver(number) if number > self.takeover => {
                self.takeover = number;
                self.is_rolled_back = false;
                self.epoch = self.epoch.max(Epoch(number.0));
                self.backup.take_over();
            }
            Command::TakeOver(_) => {}
            Command::MarkRolledBack => self.is_rolled_back = true,
            Command::ChangeSites(change) => self.change_sites(change)?,
            Command::ChangeStandbys(group, change) => self.change_standbys(group, change)?,
            Command::Reconcile(group, step) => self.reconcile(group, step),
            Command::Backup(step) => {
                let claim = self.backup.claim;
                self.backup.step(step, self.takeover);
                // A claim declares that the backup's later changes are those of a copy.
                self.is_rolled_back &= self.backup.claim == claim;
            }
            Command::Layout(step) => self.step_layout(step)?,
            Command::Enrol(step) => self.enrol(step)?,
            Command::MarkDomainsLinked => self.has_domain_links = true,
            Command::WatchUse(since) => self.use_watch = self.use_watch.or(Some(since)),
            Command::IssueApiToken(issuer, token) => self.issue_api_token(issuer, token)?,
            Command::AddApiToken(token) => self.add_api_token(token)?,
            Command::RenewBucketClaim { found, new } => self.bucket_claim.renew(found, new),
            Command::Recall(step) => self.step_recall(step)?,
            Command::ReplaceDisk(node) => self.replace_disk(node)?,
            Command::RevokeDomain(name) => self.revoke_domain(&name),
            Command::RevokeApiToken(name) => self.revoke_api_token(&name)?,
            Command::AdmitNode(name) => {
                self.blocked_nodes.remove(&name);
            }
        }
        Ok(None)
    }

    fn announce(&mut self, announcement: Announcement) -> Result<NodeId, Rejection> {
        if announcement.feature_level_max < self.feature_level {
            return Err(Rejection::FeatureLevel);
        }
        if let Some(number) = announcement.returning
            && self.membership_status(number, &announcement.name, announcement.disk)
                != MembershipStatus::Member
        {
            return Err(Rejection::NoSuchNode);
        }
        let known = self.node_named(&announcement.name);
        let (id, state) = match known {
            Some((_, node)) if node.disk.is_some_and(|disk| disk != announcement.disk) => {
                return Err(Rejection::OtherDisk);
            }
            Some((id, node)) => (id, node.state),
            // A disk declared lost must not rejoin under a new node id: its replicas are being replaced.
            None if self.is_lost_disk(&announcement) => return Err(Rejection::NodeState),
            None if self.blocked_nodes.contains(&announcement.name) => return Err(Rejection::KeptOut),
            None => {
                let id = self.next_node;
                self.next_node = NodeId(id.0 + 1);
                (id, NodeState::Active)
            }
        };
        let node = Node {
            site: self.settle_site(id, announcement.site)?,
            name: announcement.name,
            address: announcement.address,
            zone: announcement.zone,
            state,
            disk: Some(announcement.disk),
            feature_level_max: announcement.feature_level_max,
            version: announcement.version,
        };
        self.enrolment.invitations.remove(&node.name);
        self.nodes.insert(id, node);
        Ok(id)
    }

    fn is_lost_disk(&self, announcement: &Announcement) -> bool {
        let mut nodes = self.nodes.values();
        nodes.any(|node| node.state == NodeState::Lost && node.disk == Some(announcement.disk))
    }

    fn set_node_state(&mut self, id: NodeId, state: NodeState) -> Result<(), Rejection> {
        let node = self.nodes.get_mut(&id).ok_or(Rejection::NoSuchNode)?;
        if node.state == NodeState::Lost && state != NodeState::Lost {
            return Err(Rejection::NodeState);
        }
        let before = std::mem::replace(&mut node.state, state);
        if state == NodeState::Lost && before != state {
            let name = node.name.clone();
            self.block_node(name);
        }
        Ok(())
    }

    /// A node that an operator has drained, cordoned or is removing is left to them.
    fn replace_disk(&mut self, id: NodeId) -> Result<(), Rejection> {
        let node = self.nodes.get_mut(&id).ok_or(Rejection::NoSuchNode)?;
        if !matches!(node.state, NodeState::Active | NodeState::Lost) {
            return Err(Rejection::OtherDisk);
        }
        node.state = NodeState::Lost;
        Ok(())
    }

    fn forget_node(&mut self, id: NodeId) -> Result<(), Rejection> {
        if self.replicas_on(id).next().is_some() {
            return Err(Rejection::NodeInUse);
        }
        let node = self.nodes.remove(&id).ok_or(Rejection::NoSuchNode)?;
        // A lost node was blocked when it was declared lost, and may have been admitted since.
        if node.state != NodeState::Lost {
            self.block_node(node.name);
        }
        Ok(())
    }

    /// Blocks this node name from joining until an operator admits it.
    fn block_node(&mut self, name: String) {
        // Earlier versions do not block nodes, and all replicas must compute the same result.
        if self.feature_level >= FeatureLevel::NODE_BLOCKING {
            self.blocked_nodes.insert(name);
        }
    }

    fn group_mut(&mut self, id: GroupId) -> Result<&mut crate::Group, Rejection> {
        self.groups.get_mut(&id).ok_or(Rejection::NoSuchGroup)
    }

    fn create_group(&mut self, id: GroupId, on: NodeId) -> Result<(), Rejection> {
        if self.groups.contains_key(&id) {
            return Ok(());
        }
        if self.next_group() != Some(id) {
            return Err(Rejection::Invalid);
        }
        self.check_takes_voters(on)?;
        let founder = self.next_replica;
        self.next_replica = ReplicaId(founder.0 + 1);
        let group = crate::Group {
            replicas: [(founder, on)].into(),
            founder: Some(founder),
            ..crate::Group::default()
        };
        self.groups.insert(id, group);
        Ok(())
    }

    pub(crate) fn check_takes_voters(&self, node: NodeId) -> Result<(), Rejection> {
        let host = self.nodes.get(&node).ok_or(Rejection::NoSuchNode)?;
        if host.state != NodeState::Active {
            return Err(Rejection::Occupied);
        }
        if self.is_remote(node) {
            return Err(Rejection::RemoteNode);
        }
        Ok(())
    }

    fn begin_change(
        &mut self,
        id: GroupId,
        add_on: Option<NodeId>,
        remove: Option<ReplicaId>,
        reason: ChangeReason,
    ) -> Result<(), Rejection> {
        let group = self.groups.get(&id).ok_or(Rejection::NoSuchGroup)?;
        if group.change.is_some() || group.founder.is_some() {
            return Err(Rejection::Busy);
        }
        if remove.is_some_and(|replica| !group.replicas.contains_key(&replica)) {
            return Err(Rejection::NoSuchReplica);
        }
        match add_on {
            Some(node) if group.on(node).is_some() => return Err(Rejection::Occupied),
            Some(node) => self.check_takes_voters(node)?,
            None if remove.is_none() => return Err(Rejection::Invalid),
            None if group.replicas.len() == 1 => return Err(Rejection::LastReplica),
            None => {}
        }
        let promoted = add_on.and_then(|node| group.standby_on(node));
        let add = promoted.or(add_on.map(|_| self.next_replica));
        self.next_replica = ReplicaId(self.next_replica.0 + u64::from(add != promoted));
        // A takeover leaves standbys without a standby site.
        let is_switchover = promoted.is_some() && self.sites.standby.is_some();
        let reason = if is_switchover { ChangeReason::Switchover } else { reason };
        if reason == ChangeReason::Order && self.records_layout() {
            self.layout.pinned.insert(id);
        }
        let group = self.group_mut(id)?;
        group.standbys.retain(|replica, _| Some(*replica) != promoted);
        group.filling.retain(|replica| Some(*replica) != promoted);
        group.replicas.extend(add.zip(add_on));
        group.change = Some(Change { add, remove, reason, abandoned: false });
        Ok(())
    }

    fn finish_change(&mut self, id: GroupId) -> Result<(), Rejection> {
        let group = self.group_mut(id)?;
        if group.is_swapping() {
            group.finish_swap();
            return Ok(());
        }
        let change = group.change.take().ok_or(Rejection::NoChange)?;
        let left = change.leaving().and_then(|leaving| group.replicas.remove_entry(&leaving));
        let lacks_standby = group.standbys.is_empty();
        let demoted = left.filter(|(_, node)| lacks_standby && self.may_demote(*node, change.reason));
        self.group_mut(id)?.standbys.extend(demoted);
        Ok(())
    }

    fn abandon_change(&mut self, id: GroupId) -> Result<(), Rejection> {
        let change = self.group_mut(id)?.change.as_mut();
        change.ok_or(Rejection::NoChange)?.abandoned = true;
        Ok(())
    }

    fn force_single_node(&mut self, last: NodeId) -> Result<(), Rejection> {
        self.sites = Sites {
            primary: self.site_of(last).ok_or(Rejection::NoSuchNode)?.to_owned(),
            standby: None,
            is_preparing: false,
            ..self.sites.clone()
        };
        self.sites.reconciliation.kept =
            (self.feature_level >= FeatureLevel::STANDBY_SETS).then(Default::default);
        for group in self.groups.values_mut() {
            group.replicas.append(&mut group.standbys);
            group.replicas.retain(|_, host| *host == last);
            if group.replicas.is_empty() {
                return Err(Rejection::LastReplica);
            }
            group.founder = None;
            group.change = None;
            group.filling.clear();
            group.incoming.clear();
        }
        // No name is blocked: the cluster is expected to grow again on the same machines.
        for (_, node) in self.nodes.iter_mut().filter(|(id, _)| **id != last) {
            node.state = NodeState::Lost;
        }
        Ok(())
    }

    fn raise(&mut self, level: FeatureLevel) -> Result<(), Rejection> {
        if level < self.feature_level || level > self.feature_level_possible() {
            return Err(Rejection::FeatureLevel);
        }
        self.feature_level = level;
        self.begin_recording_leaders();
        Ok(())
    }
}

#[cfg(test)]
mod tests;
