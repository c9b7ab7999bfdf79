//! Monitoring of the backup destination: that it is reachable, still the same one, and shared by all nodes.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use backup::{BackupLocation, Repository, Writer};
use mailstore::ports::backup::KEY_REQUIRED;
use mailstore::{ClusterId, StoreError};
use rpc::BackupHealth;

use crate::agent::BackupAgent;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The interval for a bucket that works: requests cost money, and a bucket cannot be unmounted.
const S3_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// A check that takes longer is reported as a failure.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the time within which a running node visits a destination.
#[must_use]
pub fn visit_interval_max(location: &BackupLocation) -> Duration {
    let pause = match location {
        BackupLocation::Directory(_) | BackupLocation::Memory(_) => CHECK_INTERVAL,
        BackupLocation::S3(_) => S3_CHECK_INTERVAL,
    };
    // A check may wait for a silent peer.
    pause + CHECK_INTERVAL
}

/// The result of the last check.
#[derive(Clone, Default)]
pub(crate) enum DestinationState {
    #[default]
    Unchecked,
    /// The node waits whether a copy of it answers there.
    Asking,
    Working,
    Failed(String),
    /// These nodes write elsewhere or nowhere.
    Split {
        nodes: Vec<String>,
        /// Whether any of these nodes has a voter. Standbys save nothing.
        has_voters: bool,
    },
}

impl DestinationState {
    /// Returns the problem, if it keeps mail from being saved.
    pub(crate) fn outage(&self) -> Option<String> {
        match self {
            Self::Split { has_voters: false, .. } => None,
            _ => self.problem(),
        }
    }

    pub(crate) fn problem(&self) -> Option<String> {
        match self {
            Self::Working => None,
            Self::Unchecked => Some("the backup destination has not been checked yet".to_owned()),
            Self::Asking => Some(
                "backups begin within about a minute, unless a copy of this node answers at the destination"
                    .to_owned(),
            ),
            Self::Failed(cause) => Some(format!("the backup destination is unusable: {cause}")),
            Self::Split { nodes, .. } => Some(format!(
                "the backup destination is not shared with {}; check `backup.destination` and the mount \
                 on every storage node",
                nodes.join(", ")
            )),
        }
    }
}

/// Why the last attempt of each kind failed for a group. A success of the same kind clears it.
#[derive(Default)]
pub(crate) struct Failures {
    pub(crate) entries: Option<String>,
    pub(crate) accounts: Option<String>,
    /// Bodies are missing from the backup, until a run of all accounts finds them.
    pub(crate) bodies: Option<String>,
    /// How many runs in a row have lacked bodies.
    pub(crate) incomplete_runs: u32,
    pub(crate) pruning: Option<&'static str>,
}

impl Failures {
    pub(crate) fn end_run(&mut self, lacking_bodies: u64) {
        self.bodies = crate::requests::lacking_bodies(lacking_bodies);
        self.incomplete_runs = if lacking_bodies > 0 { self.incomplete_runs + 1 } else { 0 };
    }
}

impl BackupAgent {
    pub(crate) fn cluster(&self) -> Result<ClusterId, StoreError> {
        let known = self.replicas.topology_cache().get();
        let cluster = known.map(|known| known.cluster);
        cluster.ok_or(StoreError::unavailable("the cluster has not been bootstrapped yet"))
    }

    /// Returns whether the last check has found the destination empty, and this node may not begin it.
    pub(crate) fn awaits_key(&self) -> bool {
        matches!(&*self.destination_state.lock(), DestinationState::Failed(cause) if cause == KEY_REQUIRED)
    }

    /// Returns the repository for reading. The destination may be read-only.
    pub(crate) async fn repository(&self) -> backup::Result<Repository> {
        let attached = self.attached.lock().clone();
        match attached {
            Some(repository) if repository.check_mounted().await.is_ok() => Ok(repository),
            _ => self.options.destination.open(self.cluster()?).await,
        }
    }

    /// Returns the repository for writing.
    pub(crate) async fn writable_repository(&self) -> backup::Result<Repository> {
        let _attaching = self.attaching.lock().await;
        self.replicas.check_unfenced()?;
        let writer = self.follow_rank();
        let attached = self.attached.lock().clone();
        if let Some(repository) = attached {
            return Ok(repository);
        }
        let repository = self.attach(writer).await.inspect_err(|error| self.heed(error, writer))?;
        *self.attached.lock() = Some(repository.clone());
        self.owes_yield.store(true, Ordering::Relaxed);
        self.publish_health();
        Ok(repository)
    }

    async fn attach(&self, writer: Writer) -> backup::Result<Repository> {
        self.check_may_write().await?;
        let destination = &self.options.destination;
        let repository = destination.open(self.cluster()?).await?;
        // A recovery also stops a cluster that has yielded.
        repository.takeovers().await?.check_current(writer)?;
        if self.has_yielded() {
            return Err(backup::Error::Rival);
        }
        if self.replicas.is_rollback_overruled() {
            return Err(StoreError::unavailable("the cluster has yet to claim it").into());
        }
        self.check_is_original(&repository, writer).await?;
        destination.attach(self.cluster()?, self.replicas.placement().this, writer).await
    }

    /// Checks the destination periodically.
    pub(crate) async fn monitor_destination(&self) {
        let is_s3 = matches!(self.options.destination.location, BackupLocation::S3(_));
        loop {
            let mut check = pin!(self.check_destination());
            let mut checked = tokio::time::timeout(CHECK_TIMEOUT, &mut check).await;
            if checked.is_err() && matches!(*self.destination_state.lock(), DestinationState::Asking) {
                checked =
                    tokio::time::timeout(visit_interval_max(&self.options.destination.location), &mut check)
                        .await;
            }
            let state = match checked {
                Ok(state) => state,
                Err(_) => {
                    self.set_state(DestinationState::Failed(format!("no response within {CHECK_TIMEOUT:?}")));
                    // Starting another check would leave one more thread blocked on a share that hangs.
                    check.await
                }
            };
            let interval = match state {
                DestinationState::Working if is_s3 => S3_CHECK_INTERVAL,
                _ => CHECK_INTERVAL,
            };
            // The other site may be about to take over, and first asks at the destination.
            let paused = tokio::time::Instant::now();
            tokio::time::sleep(CHECK_INTERVAL).await;
            while paused.elapsed() < interval && !self.replicas.is_other_site_silent() {
                tokio::time::sleep(CHECK_INTERVAL / 5).await;
            }
        }
    }

    /// Checks the destination now, and publishes the result.
    pub(crate) async fn check_destination(&self) -> DestinationState {
        let writer = self.follow_rank();
        let state = match self.nodes_elsewhere().await {
            Ok(nodes) if nodes.is_empty() => DestinationState::Working,
            Ok(nodes) => DestinationState::Split {
                has_voters: !nodes.iter().all(|name| self.has_only_standbys(name)),
                nodes,
            },
            Err(error) => {
                self.heed(&error, writer);
                DestinationState::Failed(error.to_string())
            }
        };
        self.set_state(state.clone());
        state
    }

    fn has_only_standbys(&self, name: &str) -> bool {
        self.replicas.topology_cache().get().is_some_and(|known| {
            known
                .node_named(name)
                .is_some_and(|(node, _)| known.groups.values().all(|group| group.on(node).is_none()))
        })
    }

    /// Returns the nodes whose marker is not at this node's destination.
    async fn nodes_elsewhere(&self) -> backup::Result<Vec<String>> {
        // This node publishes its marker before it asks for those of others, so of two nodes at least one sees the other's.
        self.writable_repository().await?;
        let mut peers = self.replicas.backup_health_of_peers().await;
        let markers = self.markers().await?;
        let is_absent = |marker: &String| !markers.contains(marker);
        peers.retain(|_, peer| !peer.is_configured || peer.marker.as_ref().is_some_and(is_absent));
        if !peers.is_empty() {
            // A peer may have replaced its marker since it was asked.
            let again = self.replicas.backup_health_of_peers().await;
            peers.retain(|name, peer| again.get(name).is_some_and(|again| again.marker == peer.marker));
        }
        Ok(peers.into_keys().collect())
    }

    /// Lists the node markers. If this node's own is gone, opens the destination again.
    async fn markers(&self) -> backup::Result<BTreeSet<String>> {
        let repository = self.writable_repository().await?;
        let own = repository.node_marker();
        let markers = repository.node_markers().await?;
        if own.is_some_and(|own| markers.contains(own)) {
            repository.renew_takeover().await?;
            return Ok(markers);
        }
        let detached = self.attached.lock().take_if(|attached| attached.node_marker() == own);
        if detached.is_some() {
            tracing::warn!("the backup destination was unmounted, emptied or replaced; opening it again");
            // Each group must find out what the destination holds now.
            self.groups.lock().clear();
        }
        self.writable_repository().await?.node_markers().await
    }

    pub(crate) fn set_state(&self, state: DestinationState) {
        let before = std::mem::replace(&mut *self.destination_state.lock(), state.clone());
        self.state_changed.notify_waiters();
        if discriminant(&before) != discriminant(&state) {
            let destination = &self.options.destination.location;
            if matches!(state, DestinationState::Asking) {
                tracing::info!(%destination, "asking whether a copy of this node uses the backup");
            } else if let Some(problem) = state.problem() {
                tracing::error!(%destination, problem, "backups do not work");
            } else {
                tracing::info!(%destination, "the backup destination works");
            }
        }
        self.publish_health();
    }

    /// Returns why backups do not work on this node.
    pub(crate) fn problem(&self) -> Option<String> {
        self.first_failure(true)
    }

    /// Returns why mail is not being saved, except for unreadable bodies and misconfigured standbys: all other mail is saved nevertheless.
    pub(crate) fn outage(&self) -> Option<String> {
        self.first_failure(false)
    }

    fn first_failure(&self, counts_all: bool) -> Option<String> {
        if self.has_yielded() {
            return Some(backup::Error::Rival.to_string());
        }
        let state = self.destination_state.lock().clone();
        let of_destination = if counts_all { state.problem() } else { state.outage() };
        of_destination.or_else(|| {
            self.groups.lock().iter().find_map(|(id, group)| {
                let failures = group.failures.lock();
                let causes = [&failures.entries, &failures.accounts];
                let of_bodies = if counts_all { failures.bodies.as_deref() } else { None };
                let cause =
                    causes.into_iter().find_map(Option::as_deref).or(of_bodies).or(failures.pruning)?;
                Some(format!("the backup of group {} failed: {cause}", id.0))
            })
        })
    }

    /// Makes the current state visible to peers and to `cluster status`.
    pub(crate) fn publish_health(&self) {
        // The lock orders concurrent calls, so that an older marker never overwrites a newer one.
        let attached = self.attached.lock();
        let is_split = matches!(*self.destination_state.lock(), DestinationState::Split { .. });
        let of_backups = self.problem();
        let of_restores = self.restore_problem.lock().clone();
        let is_restoring = of_backups.is_none() && of_restores.is_some();
        let problems = of_backups.into_iter().chain(of_restores);
        self.replicas.publish_backup_health(BackupHealth {
            is_configured: true,
            marker: attached.as_ref().and_then(Repository::node_marker).map(str::to_owned),
            problem: problems.reduce(|first, second| format!("{first}; {second}")),
            is_split,
            is_restoring,
            is_unconfirmed: self.is_unconfirmed(),
        });
    }
}
