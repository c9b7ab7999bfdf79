//! The topology on this node: its replica of group 0, if any, and the cached topology.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use consensus::{Error, Group, RecoveryAction, ReplicaId, TopologyMachine};
use futures::StreamExt;
use futures::future::BoxFuture;
use kv::ShardId;
use mailstore::ports::BoxStream;
use mailstore::{GroupId, StoreError};
use router::TopologyCache;
use rpc::{NodeDescription, Submission, TopologyHandler};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use topology::{Command, CommandApplied, Epoch, FeatureLevel, Rejection, Topology, codec};

use super::checksummed_file::ChecksummedFile;
use super::{Replicas, StartError};

/// The topology group.
pub const TOPOLOGY: GroupId = GroupId(0);

/// The file that persists the newest known topology.
const FILE: ChecksummedFile = ChecksummedFile::new("directory", b"fdirec-1");
/// Interval for checking whether a replica of group 0 has been placed here.
const ABSENT_INTERVAL: Duration = Duration::from_secs(1);

impl Replicas {
    /// Returns the topology cache. The local replica of group 0, if any, updates it.
    #[must_use]
    pub fn topology_cache(&self) -> &TopologyCache {
        &self.inner.known
    }

    /// Returns whether this node believes that it leads group 0.
    #[must_use]
    pub fn leads_topology(&self) -> bool {
        let group = self.inner.topology.get(TOPOLOGY);
        group.is_ok_and(|group| group.leads())
    }

    /// Reads the topology linearizably; `None` before bootstrap.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`], and [`StoreError::Unavailable`] without a quorum.
    pub fn read_topology(&self) -> BoxFuture<'_, Result<Option<Topology>, StoreError>> {
        Box::pin(async move {
            let group = self.topology_group()?;
            let barrier = group.read_barrier().await;
            barrier.map_err(|error| self.store_error(&error))?;
            let read = group.directory().await;
            read.map_err(|error| self.store_error(&error))
        })
    }

    /// Proposes a topology command and waits until it is committed.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`], [`StoreError::Unavailable`] if not every node supports the command, and
    /// [`StoreError::OutcomeUnknown`] when it may still be applied.
    pub fn change_topology<'a>(
        &'a self,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Result<CommandApplied, Rejection>, StoreError>> {
        Box::pin(async move {
            let _shared = self.inner.proposing.read().await;
            self.propose_to_topology(&*self.topology_group()?, None, command).await
        })
    }

    /// Like [`change_topology`](Self::change_topology), if the topology passes `check`. No other command comes between
    /// the check and this one.
    ///
    /// # Errors
    /// Also the error of `check`.
    pub(crate) async fn change_topology_if<E: From<StoreError>>(
        &self,
        command: &Command,
        check: &(dyn Fn(&Topology) -> Result<(), E> + Sync),
    ) -> Result<Result<CommandApplied, Rejection>, E> {
        let _exclusive = self.inner.proposing.write().await;
        let group = self.topology_group()?;
        let failed = |error| self.store_error(&error);
        let term = group.write_barrier().await.map_err(failed)?;
        if let Some(topology) = group.directory().await.map_err(failed)? {
            check(&topology)?;
        }
        Ok(self.propose_to_topology(&group, Some(term), command).await?)
    }

    async fn propose_to_topology(
        &self,
        group: &Group<TopologyMachine>,
        term: Option<u64>,
        command: &Command,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        if !self.all_nodes_support(command.properties().level) {
            return Err(StoreError::unavailable("not every storage node supports this change yet"));
        }
        let committed = group.propose_in(term, codec::encode_command(command)).await;
        Ok(committed.map_err(|error| self.store_error(&error))?.reply)
    }

    /// Raises the epoch above `epoch` and changes nothing else, so that every process replaces the topology that it has
    /// cached. Returns the result.
    pub(crate) async fn raise_epoch_above(&self, epoch: Epoch) -> Result<Topology, StoreError> {
        let mut balancing = None;
        loop {
            let topology = self.read_topology().await?;
            let topology =
                topology.ok_or(StoreError::unavailable("the cluster has not been bootstrapped"))?;
            if *balancing.get_or_insert(topology.balancing) == topology.balancing && topology.epoch > epoch {
                return Ok(topology);
            }
            // This command is never rejected, and every version applies it.
            let _ = self.change_topology(&Command::SetBalancing(!topology.balancing)).await?;
        }
    }

    /// Returns the topology in the local replica of group 0, which may be stale. Wakes no quiesced group.
    pub(crate) async fn local_topology(&self) -> Option<Topology> {
        self.topology_group().ok()?.directory().await.ok()?
    }

    fn topology_group(&self) -> Result<Arc<Group<TopologyMachine>>, StoreError> {
        let group = self.inner.topology.get(TOPOLOGY);
        group.map_err(|error| match error {
            Error::NoSuchGroup { .. } => StoreError::NotLeader { hint: self.topology_host() },
            error => self.store_error(&error),
        })
    }

    /// Returns another node with a topology replica, as a redirect hint.
    fn topology_host(&self) -> Option<String> {
        let placement = self.placement();
        let hosts = self.voter_nodes(TOPOLOGY).into_iter();
        hosts.filter(|node| *node != placement.this).find_map(|node| placement.name(node).map(str::to_owned))
    }

    /// Updates the topology cache from the local replica until `stop` is cancelled.
    pub fn follow_topology(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let follow = async {
                loop {
                    if let Ok(group) = self.inner.topology.get(TOPOLOGY) {
                        self.follow_replica(&group).await;
                    }
                    tokio::time::sleep(self.poll_interval(ABSENT_INTERVAL)).await;
                }
            };
            // Reading and caching are cancel-safe.
            let _ = stop.run_until_cancelled(follow).await;
        })
    }

    /// Shortens an interval while the cluster is forming, because no request is served until then.
    pub(crate) fn poll_interval(&self, usual: Duration) -> Duration {
        if self.inner.formats.level() == FeatureLevel::default() { usual / 20 } else { usual }
    }

    /// Returns when the replica has stopped.
    async fn follow_replica(&self, group: &Group<TopologyMachine>) {
        let mut watch = group.watch();
        let mut seen = None;
        loop {
            match group.directory().await {
                Ok(topology) => topology.into_iter().for_each(|topology| self.inner.known.learn(topology)),
                // The repair task logs the cause.
                Err(error) => tracing::debug!(%error, "failed to read the topology"),
            }
            let changed = watch.wait_for(|status| !status.is_running || status.applied != seen).await;
            match changed {
                Ok(status) if status.is_running => seen = status.applied,
                Ok(_) | Err(_) => return,
            }
        }
    }

    /// Persists the topology and activates its feature level. A restart then knows the slots and nodes before it can
    /// reach any peer.
    pub fn persist_topology<'a>(&'a self, topology: &'a Topology) -> BoxFuture<'a, Result<(), StartError>> {
        Box::pin(async move {
            self.write_file(FILE, codec::encode_topology(topology).into()).await?;
            self.inner.formats.raise(topology.feature_level);
            Ok(())
        })
    }

    /// Starts the topology replica. The caller must prevent concurrent shard rebuilds.
    pub(super) async fn start_topology(
        &self,
        replica: ReplicaId,
    ) -> Result<Arc<Group<TopologyMachine>>, Error> {
        let machine = Arc::new(TopologyMachine);
        self.inner.topology.start(TOPOLOGY, replica, machine).await
    }

    /// Repairs the topology replica, together with the mail groups that share its shard.
    pub(super) async fn repair_topology(&self, action: RecoveryAction, error: Error) -> Result<(), Error> {
        match action {
            RecoveryAction::RebuildShard(partition) => self.rebuild_shard(partition).await,
            RecoveryAction::RebuildTables(group) => {
                let _rebuild_guard = self.inner.rebuilding.lock().await;
                self.inner.topology.rebuild(group).await
            }
            RecoveryAction::Quarantine | RecoveryAction::StopProcess => Err(error),
        }
    }

    /// Rebuilds all tables on a lost shard, for both mail and topology groups. Runs only once if several replicas
    /// report the same loss.
    pub(super) async fn rebuild_shard(&self, partition: ShardId) -> Result<(), Error> {
        let _guard = self.inner.rebuilding.lock().await;
        if !self.inner.groups.is_lost(partition)? {
            return Ok(());
        }
        tracing::warn!(partition = partition.get(), "shard is lost; rebuilding its tables");
        let topology = self.inner.topology.get(TOPOLOGY).ok();
        let affected = topology.filter(|group| group.shard() == partition);
        if affected.is_some() {
            // A replica that has failed is already stopped.
            drop(self.inner.topology.stop(TOPOLOGY).await);
        }
        let departed = self.inner.leaving.lock().keys().copied().collect();
        let rebuilt = self.inner.groups.rebuild_shard_without(partition, &departed).await;
        match affected {
            Some(group) => rebuilt.and(self.start_topology(group.replica()).await.map(drop)),
            None => rebuilt,
        }
    }
}

/// Reads the persisted topology, if any. Blocks.
pub(super) fn read_persisted(disk: &dyn disk::Disk) -> Result<Option<Topology>, StartError> {
    let Some(content) = FILE.read(disk)? else {
        return Ok(None);
    };
    let decoded = codec::decode_topology(content.into());
    decoded.map(Some).map_err(|error| FILE.corrupt(&error.to_string()))
}

/// Returns whether a topology command is only an announcement by the named node.
#[must_use]
pub fn is_announcement_of(name: &str, command: &Bytes) -> bool {
    let command = codec::decode_command(command.clone());
    matches!(command, Ok(Command::Announce(announced)) if announced.name == name)
}

#[async_trait]
impl TopologyHandler for Replicas {
    fn describe(&self) -> NodeDescription {
        let placement = self.placement();
        let known = self.inner.known.get();
        NodeDescription {
            name: placement.name(placement.this).unwrap_or_default().to_owned(),
            blank: false,
            directory: known.map(|known| codec::encode_topology(&known)),
            members: placement.nodes.values().map(|node| node.name.clone()).collect(),
            clocks: None,
            excluded_at: None,
            has_heard_of_cluster: false,
        }
    }

    async fn submit(&self, Submission { command, force }: Submission) -> Result<Bytes, StoreError> {
        // A command that this version cannot apply must not enter the log.
        let command = codec::decode_command(command).map_err(|error| {
            tracing::warn!(%error, "failed to decode a topology command, probably from a newer version; rejecting it");
            StoreError::unavailable("this version does not support the change")
        })?;
        let reply = self.change_topology_if_safe(&command, force).await?;
        Ok(codec::encode_reply(&reply))
    }

    async fn announce(&self, name: &str, command: Bytes) -> Result<Bytes, StoreError> {
        if is_announcement_of(name, &command) {
            self.submit(Submission { command, force: false }).await
        } else {
            Err(StoreError::Unauthorized)
        }
    }

    fn watch(&self, epoch: u64) -> BoxStream<Bytes> {
        let updates = WatchStream::new(self.inner.known.follow());
        let newer = updates.filter_map(move |known| async move {
            let newer = known.filter(|known| known.epoch.0 > epoch)?;
            Some(codec::encode_topology(&newer))
        });
        newer.boxed()
    }
}
