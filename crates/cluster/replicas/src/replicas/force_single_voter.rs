//! Disaster recovery for the last node of a cluster whose other nodes are permanently lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use consensus::{Error, GapPolicy, LogGap, NodeId, ReplicaId, TopologyMachine};
use mailstore::GroupId;
use topology::{Command, Topology};

use super::{Placement, Replicas, StartError};

impl Replicas {
    /// Makes every local replica the only voter of its group, and returns the entries that were skipped; see
    /// [`consensus::Groups::force_single_voter`]. The replicas must be stopped. Idempotent. Call
    /// [`force_single_voter`](Self::force_single_voter) once they are running.
    ///
    /// # Errors
    /// Log errors. If a replica cannot be recovered, no group's voters are changed.
    pub async fn drop_other_voters(
        &self,
        policy: GapPolicy,
    ) -> Result<BTreeMap<GroupId, LogGap>, StartError> {
        let (placement, mut gaps) = (self.placement(), BTreeMap::new());
        for (group, replica) in placement.here() {
            let failed = |source| StartError::Replica { group, source };
            let mut recovered = self.recover((group, replica), policy).await;
            if self.rebuild_lost(&recovered).await.map_err(failed)? {
                recovered = self.recover((group, replica), policy).await;
            }
            gaps.extend(recovered.map_err(failed)?.map(|gap| (group, gap)));
        }
        for (group, replica) in placement.here() {
            let forced = self.inner.groups.force_single_voter(replica).await;
            forced.map_err(|source| StartError::Replica { group, source })?;
        }
        Ok(gaps)
    }

    async fn recover(
        &self,
        replica: (GroupId, ReplicaId),
        policy: GapPolicy,
    ) -> Result<Option<LogGap>, Error> {
        let inner = &self.inner;
        match replica.0 == super::TOPOLOGY {
            true => {
                inner
                    .topology
                    .recover(replica, Arc::new(TopologyMachine), policy)
                    .await
            }
            false => {
                inner
                    .groups
                    .recover(replica, Arc::clone(&inner.machine), policy)
                    .await
            }
        }
    }

    /// Marks every other node as lost in the topology, and persists the result.
    ///
    /// # Errors
    /// When a local replica is not the leader, or the disk fails.
    pub async fn force_single_voter(&self) -> Result<(), StartError> {
        let this = self.placement().this;
        let topology = self.without_others(this).await?;
        self.persist_topology(&topology).await?;
        self.adopt(Placement::of(&topology, this)).await.map(drop)
    }

    async fn without_others(&self, this: NodeId) -> Result<Topology, StartError> {
        let failed = |detail: String| StartError::Replica {
            group: super::TOPOLOGY,
            source: Error::Failed { detail },
        };
        let changed = self.change_topology(&Command::ForceSingleNode(this)).await;
        changed
            .map_err(|error| failed(error.to_string()))?
            .map_err(StartError::Refused)?;
        let topology = self
            .read_topology()
            .await
            .map_err(|error| failed(error.to_string()))?;
        topology.ok_or_else(|| failed("the cluster has not been bootstrapped".to_owned()))
    }
}
