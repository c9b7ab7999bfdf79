//! The administrative backup API, which any node can serve.

use std::collections::BTreeSet;
use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use backup::{AccountState, Fault, GroupState, Progress, Repository};
use futures::channel::mpsc;
use futures::future::try_join_all;
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use mailstore::ports::backup::{
    BackedUpAccount, BackupFault, BackupList, BackupProgress, BackupQuery, BackupRequest, Backups, Bytes,
    ClusterBackups, ObservedDestination, RestoreProgress, RestoreRequest, SavedAccounts, VerifyStep,
};
use mailstore::ports::{AccountSelector, Administration, BoxStream};
use mailstore::time::Timestamp;
use mailstore::undelete::PointInTime;
use mailstore::{AccountId, ClusterId, GroupId, NodeId, Outage, Rejection, StoreError};
use topology::Epoch;

use crate::error::store_error;
use crate::identity::{Resolution, ambiguous};
use crate::node_backups::NodeBackups;
use crate::on_demand::OnDemand;
use crate::restore::{Outlook, Restorer};
use crate::{restore_points, show};

/// Interval between progress reports.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Capacity of the progress channel.
pub(crate) const STEPS_WAITING: usize = 16;

/// How long a request waits for a node that has just started to learn its cluster. Below the client's timeout.
const STARTUP_WAIT: Duration = Duration::from_secs(30);

/// Serves administrative backup requests. Cheap to clone.
#[derive(Clone)]
pub struct BackupService {
    pub(crate) backups: NodeBackups,
    pub(crate) router: AccountRouter,
}

/// The sending side of a progress channel. Dropping the receiver cancels the operation.
pub(crate) type ProgressSender<T> = mpsc::Sender<T>;

/// Runs an operation and streams its progress. Dropping the stream cancels it.
pub(crate) fn progress_stream<T, W, F>(work: W) -> BoxStream<Result<T, StoreError>>
where
    T: Send + 'static,
    W: FnOnce(ProgressSender<T>) -> F,
    F: Future<Output = Result<(), StoreError>> + Send + 'static,
{
    let (sender, steps) = mpsc::channel(STEPS_WAITING);
    let work = stream::once(work(sender)).filter_map(|ended| std::future::ready(ended.err().map(Err)));
    stream::select(steps.map(Ok), work).boxed()
}

/// Sends a progress report.
pub(crate) async fn send_progress<T>(sender: &mut ProgressSender<T>, step: T) -> Result<(), StoreError> {
    let sent = sender.send(step).await;
    sent.map_err(|_| StoreError::unavailable("the client has disconnected"))
}

impl BackupService {
    /// Creates the service from a node's backups and a router to all accounts.
    #[must_use]
    pub fn new(node: impl AsRef<NodeBackups>, router: AccountRouter) -> Self {
        let backups = node.as_ref().clone();
        Self { backups, router: router.for_restores() }
    }

    /// Includes the groups without slots: until one is saved, a restore finds the accounts that it had in an abandoned history.
    pub(crate) fn mail_groups(&self) -> Vec<GroupId> {
        let known = self.backups.store.replication().known_topology();
        let mut groups: BTreeSet<_> = self.router.groups().into_iter().collect();
        groups.extend(known.iter().flat_map(|known| known.groups.keys()));
        groups.remove(&replicas::TOPOLOGY);
        groups.into_iter().collect()
    }

    /// Asks for a run of every group that begins after a time, and returns whether all have ended.
    pub(crate) async fn has_saved_all(&self, since: Timestamp) -> Result<bool, StoreError> {
        let request = BackupRequest { since, account: None };
        let saving = self.mail_groups().into_iter().map(|group| self.router.save_group(group, request));
        match sum(try_join_all(saving).await?) {
            BackupProgress { is_done: false, failure: Some(cause), .. } => {
                Err(StoreError::Unavailable(format!("failed to back up the merged state: {cause}").into()))
            }
            progress => Ok(progress.is_done),
        }
    }

    /// Waits until the node knows its cluster.
    async fn started(&self) -> Result<(), StoreError> {
        let known = self.backups.agent()?.replicas.topology_cache().reached(Epoch(1));
        let waited = tokio::time::timeout(STARTUP_WAIT, known).await;
        waited.map_err(|_| StoreError::unavailable("the node does not know its cluster yet"))
    }

    /// Returns this cluster's highest group if the backup is its own.
    pub(crate) fn last_group(&self, repository: &Repository) -> Option<GroupId> {
        let agent = self.backups.agent().ok()?;
        let is_own = agent.replicas.topology_cache().get()?.cluster == repository.cluster();
        if is_own { agent.last_group() } else { None }
    }

    /// Returns the backups of this cluster, or of another one at the same destination.
    pub(crate) async fn repository(&self, from: Option<ClusterId>) -> Result<Repository, StoreError> {
        self.started().await?;
        let own = self.backups.agent()?.repository().await.map_err(store_error)?;
        let Some(other) = from.filter(|from| *from != own.cluster()) else {
            return Ok(own);
        };
        let found = own
            .clusters()
            .await
            .map_err(store_error)?
            .into_iter()
            .find(|repository| repository.cluster() == other);
        found.ok_or(StoreError::Unavailable(Outage::NoSuchCluster))
    }

    pub(crate) fn as_of(&self, at: Option<PointInTime>) -> Option<Timestamp> {
        at.map(|at| at.as_of(self.backups.store.steady_now()))
    }

    /// Returns an account's state at a point in time.
    pub(crate) async fn find(
        &self,
        repository: &Repository,
        account: &AccountSelector,
        at: Option<Timestamp>,
    ) -> Result<(Resolution, AccountState, GroupState), StoreError> {
        let found = async {
            let resolved = self.resolve_account(repository, account, at).await?;
            let (found, group) = repository.account_at(resolved.id, at).await.map_err(store_error)?;
            Ok((resolved, found, group))
        };
        match (found.await, account) {
            (Err(StoreError::Rejected(Rejection::NoSuchAccount)), AccountSelector::Address(address)) => {
                let candidates = self.other_candidates(repository, address, at).await?;
                Err(candidates.map_or(Rejection::NoSuchAccount.into(), |text| ambiguous(&text)))
            }
            (found, _) => found,
        }
    }
}

#[async_trait]
impl Backups for BackupService {
    async fn back_up(
        &self,
        account: Option<&AccountSelector>,
    ) -> Result<BoxStream<Result<BackupProgress, StoreError>>, StoreError> {
        self.started().await?;
        let account = match account {
            Some(account) => Some(self.router.account_show(account).await?.account.id),
            None => None,
        };
        let backup = OnDemand::new(self.clone(), account)?;
        Ok(progress_stream(|sender| backup.run(sender)))
    }

    async fn backup_list(
        &self,
        from: Option<ClusterId>,
        account: Option<&AccountSelector>,
    ) -> Result<BackupList, StoreError> {
        let repository = self.repository(from).await?;
        let saved = match account {
            Some(account) => {
                let (resolved, found, state) = self.find(&repository, account, None).await?;
                restore_points::of_account(&repository, resolved.id, found, state).await
            }
            None => restore_points::of_cluster(&repository, self.last_group(&repository)).await,
        };
        Ok(BackupList {
            cluster: repository.cluster(),
            groups: saved.map_err(store_error)?,
            others: others(&repository).await.map_err(store_error)?,
        })
    }

    async fn saved_accounts(&self, group: GroupId) -> Result<SavedAccounts, StoreError> {
        self.started().await?;
        self.backups.saved_accounts(group).await
    }

    async fn observe_destination(
        &self,
        nodes: Vec<NodeId>,
        groups: Vec<GroupId>,
    ) -> Result<ObservedDestination, StoreError> {
        self.observe(&nodes, &groups).await
    }

    async fn queue_salvaged(
        &self,
        account: AccountId,
        envelope: Bytes,
        message: Bytes,
    ) -> Result<bool, StoreError> {
        self.requeue(account, envelope, message).await
    }

    async fn backup_show(&self, query: &BackupQuery) -> Result<BackedUpAccount, StoreError> {
        let repository = self.repository(query.from).await?;
        let (_, found, group) = self.find(&repository, &query.account, self.as_of(query.at)).await?;
        show::show_account(&found, &group, query.mailbox.as_ref()).await
    }

    async fn backup_verify(
        &self,
        from: Option<ClusterId>,
        groups: Option<u32>,
    ) -> Result<BoxStream<Result<VerifyStep, StoreError>>, StoreError> {
        let repository = self.repository(from).await?.with_groups(groups);
        let last_group = self.last_group(&repository);
        Ok(progress_stream(|mut sender| async move {
            let progress = Progress::default();
            let read = || VerifyStep::Read(progress.bytes.load(std::sync::atomic::Ordering::Relaxed));
            let mut verified = Box::pin(repository.verify(last_group, &progress));
            let faults = loop {
                match tokio::time::timeout(PROGRESS_INTERVAL, &mut verified).await {
                    Ok(faults) => break faults.map_err(store_error)?,
                    Err(_) => send_progress(&mut sender, read()).await?,
                }
            };
            for fault in faults {
                send_progress(&mut sender, VerifyStep::Fault(reported(fault))).await?;
            }
            send_progress(&mut sender, read()).await
        }))
    }

    async fn restore(
        &self,
        request: RestoreRequest,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        let repository = self.repository(request.from).await?.with_groups(request.groups);
        let service = self.clone();
        let outlook = Outlook::default();
        let measured = outlook.clone();
        let steps = progress_stream(|sender| async move {
            let restorer = Restorer::new(service, repository, request, sender);
            restorer.run(&measured).await
        });
        let reported = move |mut step: RestoreProgress| {
            // A restore that merges an open history has conflicts, and its clients show only failures.
            step.failures.extend(step.conflicts.drain(..).map(|conflict| format!("conflict: {conflict}")));
            outlook.add_to(step)
        };
        Ok(steps.map_ok(reported).boxed())
    }

    async fn backup_catch_up(
        &self,
        is_dry_run: bool,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        let repository = self.repository(None).await?;
        self.backups.check_can_record()?;
        let service = self.clone();
        Ok(progress_stream(move |sender| service.catch_up(repository, is_dry_run, sender)))
    }

    async fn backup_give_up(&self) -> Result<(), StoreError> {
        self.backups.give_up().await?;
        tracing::warn!(
            "gave up what is still missing from the backup, on request; mail for unknown addresses bounces again"
        );
        Ok(())
    }

    async fn backup_claim(&self) -> Result<(), StoreError> {
        self.started().await?;
        self.backups.claim().await
    }
}

/// Returns the other clusters with backups at the same destination, most recently backed up first.
async fn others(repository: &Repository) -> backup::Result<Vec<ClusterBackups>> {
    let mut others = Vec::new();
    for other in repository.clusters().await? {
        let cluster = other.cluster();
        if cluster != repository.cluster() {
            others.extend(other.last_saved().await?.map(|saved| ClusterBackups { cluster, saved }));
        }
    }
    others.sort_by_key(|other| std::cmp::Reverse(other.saved));
    Ok(others)
}

/// Aggregates the progress of several groups. What a finished group lacks is reported once all have finished.
pub(crate) fn sum(mut groups: Vec<BackupProgress>) -> BackupProgress {
    if groups.iter().any(|group| !group.is_done) {
        groups.iter_mut().filter(|group| group.is_done).for_each(|group| group.failure = None);
    }
    let whole = BackupProgress { is_done: true, ..BackupProgress::default() };
    groups.into_iter().fold(whole, |whole, group| BackupProgress {
        is_done: whole.is_done && group.is_done,
        accounts: whole.accounts + group.accounts,
        bytes: whole.bytes + group.bytes,
        failure: whole.failure.or(group.failure),
    })
}

fn reported(fault: Fault) -> BackupFault {
    let is_harmless = matches!(fault, Fault::Harmless(_));
    match fault {
        Fault::File(damage) | Fault::Harmless(damage) => {
            BackupFault::File { name: damage.file, detail: damage.detail, is_harmless }
        }
        Fault::Account { address, messages, at } => BackupFault::Account { address, messages, at },
    }
}
