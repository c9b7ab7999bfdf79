//! A common interface for status and membership changes of mail and topology replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use consensus::{
    Blocking, Error, Group, GroupStatus, GroupWatch, LogPosition, MailMachine, NodeId, ReplicaId,
    ReplicaSnapshot, TopologyMachine,
};
use mailstore::{GroupId, StoreError};

use super::{Replicas, TOPOLOGY};

/// A replica of a mail group or of the topology group.
#[derive(Clone)]
pub(super) enum AnyGroup {
    Mail(Arc<Group<MailMachine>>),
    Topology(Arc<Group<TopologyMachine>>),
}

/// Dispatches a method call to either variant.
macro_rules! of_either {
    ($group:expr, $method:ident($($argument:expr),*)) => {
        match $group {
            AnyGroup::Mail(group) => group.$method($($argument),*),
            AnyGroup::Topology(group) => group.$method($($argument),*),
        }
    };
    ($group:expr, async $method:ident($($argument:expr),*)) => {
        match $group {
            AnyGroup::Mail(group) => group.$method($($argument),*).await,
            AnyGroup::Topology(group) => group.$method($($argument),*).await,
        }
    };
}

impl AnyGroup {
    pub(super) fn replica(&self) -> ReplicaId {
        of_either!(self, replica())
    }

    pub(super) fn status(&self) -> GroupStatus {
        of_either!(self, status())
    }

    pub(super) fn leads(&self) -> bool {
        of_either!(self, leads())
    }

    pub(super) async fn read_barrier(&self) -> Result<(), Error> {
        of_either!(self, async read_barrier())
    }

    /// Lowers an applied index to what would survive a power failure of this node.
    pub(super) fn synced_up_to(&self, applied: Option<u64>) -> Option<u64> {
        let unsynced = of_either!(self, first_unsynced());
        unsynced.map_or(applied, |first| applied.min(first.checked_sub(1)))
    }

    pub(super) fn has_quorum_contact(&self) -> bool {
        of_either!(self, has_quorum_contact())
    }

    /// Returns whether this replica leads with a quorum, or is in contact with a leader.
    pub(super) fn has_leader(&self) -> bool {
        if of_either!(self, leads()) {
            self.has_quorum_contact()
        } else {
            of_either!(self, has_leader_contact())
        }
    }

    pub(super) async fn begin(&self, voters: BTreeMap<ReplicaId, NodeId>) -> Result<bool, Error> {
        of_either!(self, async initialize_if_needed(voters))
    }

    pub(super) async fn confirmed_history(&self) -> Result<Bytes, Error> {
        of_either!(self, async confirmed_history())
    }

    pub(super) fn check_history(&self, history: Bytes) -> Result<(), Error> {
        of_either!(self, check_history(history))
    }

    pub(super) fn watch(&self) -> GroupWatch {
        of_either!(self, watch())
    }

    pub(super) fn replicated_to(&self, replica: ReplicaId) -> Option<LogPosition> {
        of_either!(self, replicated_to(replica))
    }

    pub(super) async fn admit(
        &self,
        replica: ReplicaId,
        node: NodeId,
        expected: Option<LogPosition>,
    ) -> Result<(), Error> {
        of_either!(self, async add_learner_no_wait(replica, node, expected))
    }

    pub(super) async fn expel(&self, learner: ReplicaId) -> Result<(), Error> {
        of_either!(self, async remove_learner(learner))
    }

    pub(super) async fn change_voters(
        &self,
        voters: BTreeSet<ReplicaId>,
        expected: Option<LogPosition>,
    ) -> Result<(), Error> {
        of_either!(self, async change_voters(voters, expected))
    }

    pub(super) async fn transfer_leader(&self, to: ReplicaId) -> Result<(), Error> {
        of_either!(self, async transfer_leader(to))
    }
}

impl Replicas {
    /// Returns the snapshots of the running replicas, ordered by group.
    pub(crate) fn snapshots(&self) -> Vec<(GroupId, ReplicaId, ReplicaSnapshot)> {
        let topology = self.inner.topology.all().into_iter().map(AnyGroup::Topology);
        let mail = self.inner.groups.all().into_iter().map(AnyGroup::Mail);
        let snapshots = topology.chain(mail).map(|group| match group {
            AnyGroup::Mail(group) => (group.id(), group.replica(), group.snapshot()),
            AnyGroup::Topology(group) => (group.id(), group.replica(), group.snapshot()),
        });
        snapshots.collect()
    }

    /// Returns the pool for calls that read the replicas' files.
    pub(crate) fn blocking(&self) -> &Blocking {
        &self.inner.blocking
    }

    /// Returns the local replica of a group.
    pub(super) fn any_group(&self, id: GroupId) -> Result<AnyGroup, StoreError> {
        if id != TOPOLOGY {
            return Ok(AnyGroup::Mail(self.group(id)?));
        }
        let topology = self.inner.topology.get(id);
        let topology = topology.map_err(|error| self.store_error(&error))?;
        Ok(AnyGroup::Topology(topology))
    }
}
