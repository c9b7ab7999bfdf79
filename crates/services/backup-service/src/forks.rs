//! Finds out whether the backup has changes that a recovery or takeover has lost, and keeps the topology's [`BackupState`] current.
//!
//! [`BackupState`]: topology::BackupState

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup::Position;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use jobs::{JobName, Round, Runner, Schedule};
use mailstore::log_tail::LogTail;
use mailstore::{AccountId, ErrorKind, GroupId, NodeId, StoreError, Takeover};
use replicas::Replicas;
use router::TopologyAccess;
use tokio::time::Instant;
use topology::{
    Awaited, BackupStep, CatchUpStep, Command, FeatureLevel, Fork, ForkPoint, Forks, NodeState, Topology,
};

use crate::agent::BackupAgent;
use crate::awaited::{new_domains, released_addresses};
use crate::error::store_error;
use crate::node_backups::NodeBackups;
use crate::restore::catch_up::position;
use crate::scheduler::CONCURRENT_GROUPS_MAX;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const COMPARISON: Schedule = Schedule::new(JobName::BackupComparison, RETRY_DELAY, RETRY_DELAY);
/// How long a step waits for group 0, which may be electing a leader or have just been bootstrapped.
const RECORD_TIME_MAX: Duration = Duration::from_secs(20);
/// For how long after a takeover each destination that a node opens is compared again.
const RECHECK_TIME: Duration = Duration::from_hours(30 * 24);

impl NodeBackups {
    /// Lets the backups change the topology. Only the first call has an effect.
    pub fn connect(&self, access: &TopologyAccess) {
        self.access.get_or_init(|| access.clone());
    }

    /// Returns whether an abandoned history may have changes of an account that are yet to be merged.
    #[must_use]
    pub fn awaits_changes_of(&self, account: AccountId) -> bool {
        let known = self.store.replication().known_topology();
        known.is_some_and(|known| known.backup.awaits_changes_of(account))
    }

    /// Returns whether the cluster has yet to catch up with an abandoned history.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.store.replication().known_topology().is_some_and(|known| !known.backup.forks.is_empty())
    }

    /// Returns whether the cluster can record its relation to the backup.
    pub(crate) fn can_record(&self) -> bool {
        self.check_can_record().is_ok()
    }

    pub(crate) fn check_can_record(&self) -> Result<&TopologyAccess, StoreError> {
        let known = self.store.replication().known_topology();
        match self.access.get() {
            Some(access) if known.is_some_and(|known| known.feature_level >= FeatureLevel::FLOOR) => {
                Ok(access)
            }
            Some(_) | None => {
                Err(StoreError::unavailable("the cluster serves no mail yet; see `facteur cluster status`"))
            }
        }
    }

    pub(crate) async fn record(&self, step: BackupStep) -> Result<(), StoreError> {
        self.submit_to_topology(Command::Backup(step)).await
    }

    pub(crate) async fn submit_to_topology(&self, command: Command) -> Result<(), StoreError> {
        let access = self.check_can_record()?;
        let deadline = Instant::now() + RECORD_TIME_MAX;
        loop {
            match access.submit_and_learn(&command).await {
                Err(error) if error.kind() == ErrorKind::Transient && Instant::now() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL).await
                }
                applied => return applied?.map_err(|rejection| StoreError::Internal(rejection.to_string())),
            }
        }
    }

    /// Ends all deferral. Histories are discarded only if the backup is at hand; otherwise they open again when it returns.
    pub(crate) async fn give_up(&self) -> Result<(), StoreError> {
        self.forget_predecessor("an operator has given them up").await?;
        if let Ok(agent) = self.agent() {
            agent.confirm("an operator");
        }
        let state =
            self.store.replication().known_topology().map(|known| known.backup.clone()).unwrap_or_default();
        let is_at_hand = self.is_writer()
            && self.agent().is_ok_and(|agent| agent.destination_state.lock().outage().is_none());
        if !state.job.is_enabled() || (is_at_hand && state.is_compared() && !state.forks.is_empty()) {
            self.record(BackupStep::GiveUp).await?;
            return self.settle_histories().await.map(drop);
        }
        for (takeover, forks) in state.forks {
            tracing::warn!(
                takeover = takeover.0,
                "serving without an abandoned history; it is merged if the backup returns"
            );
            self.record(BackupStep::Close(takeover, forks.into_keys().collect())).await?;
        }
        for cluster in state.restores {
            self.record(BackupStep::FinishRestore(cluster)).await?;
        }
        Ok(())
    }

    /// Starts the job that records what this node finds out about the backup.
    pub fn spawn_comparison(&self, runner: &mut Runner, replicas: &Replicas) {
        let backups = self.clone();
        let replicas = replicas.clone();
        runner.spawn(COMPARISON, move || backups.clone().record_findings(replicas.clone()));
    }

    async fn record_findings(self, replicas: Replicas) -> Round {
        if let Ok(agent) = self.agent() {
            agent.seek_confirmation().await;
        }
        if self.can_record() {
            self.update_state(&replicas).await?;
        }
        Ok(POLL_INTERVAL)
    }

    async fn update_state(&self, replicas: &Replicas) -> Result<(), StoreError> {
        if replicas.is_rollback_overruled() {
            self.claim().await?;
        }
        if let Some(step) = self.agent().ok().and_then(|agent| agent.unrecorded_yield()) {
            self.record(step).await?;
        }
        if let Ok(agent) = self.agent() {
            agent.publish_yield().await?;
        }
        self.review_predecessor().await?;
        for step in self.compare_forks(replicas).await? {
            self.record(step).await?;
        }
        // An operator may give a backup up during its outage.
        if let Some(agent) =
            self.agent().ok().filter(|agent| agent.destination_state.lock().outage().is_some())
        {
            *agent.compared_marker.lock() = None;
        } else if let Ok(agent) = self.agent()
            && let marker @ Some(_) = agent.uncompared_marker()
        {
            self.compare_again().await?;
            tracing::info!("compared the last recovery or takeover with the backup destination");
            *agent.compared_marker.lock() = marker;
        }
        Ok(())
    }

    /// Opens the groups that are behind the backup after all.
    pub(crate) async fn compare_again(&self) -> Result<(), StoreError> {
        for (takeover, forks) in self.overlooked_forks().await? {
            let awaited = self.await_changes(takeover, &forks).await?;
            for step in [BackupStep::Abandon(takeover, forks)].into_iter().chain(awaited) {
                self.record(step).await?;
            }
        }
        Ok(())
    }

    /// Returns the closed groups that are behind the backup. The first comparison may have seen an empty or older destination.
    pub(crate) async fn overlooked_forks(&self) -> Result<BTreeMap<Takeover, Forks>, StoreError> {
        let agent = self.agent()?;
        let state = agent.state(Clone::clone);
        let mut reopened = BTreeMap::<Takeover, Forks>::new();
        for ((takeover, group), tail) in log_tails(&agent.replicas).await? {
            let is_open = state.forks.get(&takeover).is_some_and(|forks| forks.contains_key(&group));
            if takeover > state.settled
                && !is_open
                && let Some(behind) = self.compare(takeover, group, Some(&tail)).await?
            {
                reopened.entry(takeover).or_default().extend([behind]);
            }
        }
        Ok(reopened)
    }

    /// Compares this node's share of the forks with the backup, and returns the steps that record the result.
    pub fn compare_forks<'a>(
        &'a self,
        replicas: &'a Replicas,
    ) -> BoxFuture<'a, Result<Vec<BackupStep>, StoreError>> {
        Box::pin(async move {
            let mut steps = Vec::new();
            let Some(known) = replicas.topology_cache().get() else {
                return Ok(steps);
            };
            for (&takeover, forks) in &known.backup.forks {
                let groups = uncompared(forks, &known, replicas.placement().this);
                if groups.is_empty() {
                    continue;
                }
                let tails = &log_tails(replicas).await?;
                let compared = stream::iter(groups.clone())
                    .map(|group| self.compare(takeover, group, tails.get(&(takeover, group))));
                let compared: Vec<_> =
                    compared.buffer_unordered(CONCURRENT_GROUPS_MAX).boxed().try_collect().await?;
                let behind: Forks = compared.into_iter().flatten().collect();
                let complete = groups.into_iter().filter(|group| !behind.contains_key(group)).collect();
                steps.extend(self.await_changes(takeover, &behind).await?);
                steps.extend([BackupStep::Advance(takeover, behind), BackupStep::Close(takeover, complete)]);
            }
            Ok(steps)
        })
    }

    /// Returns the step that defers the mail of the domains that these forks lack, and of the addresses that have changed hands.
    async fn await_changes(
        &self,
        takeover: Takeover,
        forks: &Forks,
    ) -> Result<Option<BackupStep>, StoreError> {
        let Some(agent) = self
            .agent()
            .ok()
            .filter(|agent| !forks.is_empty() && agent.state(|state| state.job.is_enabled()))
        else {
            return Ok(None);
        };
        let repository = agent.repository().await.map_err(store_error)?;
        let forks = forks.iter().map(|(group, fork)| (*group, position(*fork))).collect();
        let released = released_addresses(&repository, takeover, &forks).await?;
        let domains = new_domains(&repository, takeover, forks).await?;
        tracing::info!(
            domains = domains.len(),
            released_addresses = released.len(),
            "deferring the mail of the abandoned history's new domains, and of the addresses that it has taken from their holders"
        );
        Ok(Some(BackupStep::CatchUp(CatchUpStep::Await(Awaited::bounded(domains, released)))))
    }

    async fn compare(
        &self,
        takeover: Takeover,
        group: GroupId,
        tail: Option<&LogTail>,
    ) -> Result<Option<(GroupId, Fork)>, StoreError> {
        let Ok(agent) = self.agent() else { return Ok(None) };
        let files = agent.repository().await.map_err(store_error)?.group(group);
        let Some(Position { term, index }) = files.fork(takeover, tail).await.map_err(store_error)? else {
            return Ok(None);
        };
        tracing::warn!(
            group = group.0,
            term,
            index,
            "the backup has changes that this cluster lacks; see `facteur doctor`"
        );
        Ok(Some((group, Fork::Behind(ForkPoint { term, index }))))
    }
}

impl BackupAgent {
    /// Returns the marker of the open destination, if a recent takeover has yet to be compared with it.
    pub(crate) fn uncompared_marker(&self) -> Option<String> {
        let marker = self.attached.lock().as_ref()?.node_marker()?.to_owned();
        let is_recent = self.replicas.takeover().0 > self.store.steady_now().before(RECHECK_TIME).seconds();
        (is_recent && self.compared_marker.lock().as_ref() != Some(&marker)).then_some(marker)
    }
}

async fn log_tails(replicas: &Replicas) -> Result<BTreeMap<(Takeover, GroupId), LogTail>, StoreError> {
    replicas.log_tails().await.map_err(|error| StoreError::Internal(error.to_string()))
}

/// Returns the groups that a node has to compare: its own, and those of nodes that are gone.
fn uncompared(forks: &Forks, topology: &Topology, this: NodeId) -> BTreeSet<GroupId> {
    let is_gone = |node| topology.nodes.get(node).is_none_or(|node| node.state == NodeState::Lost);
    let due = forks
        .iter()
        .filter(|(_, fork)| matches!(fork, Fork::Uncompared(node) if *node == this || is_gone(node)));
    due.map(|(group, _)| *group).collect()
}
