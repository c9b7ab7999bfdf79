//! A node's background maintenance, as individual steps that a driver schedules.

use std::time::Duration;

use account_store::SessionShare;
use accounts::AccountRouter;
use async_trait::async_trait;
use backup_service::BackupService;
use futures::TryStreamExt;
use futures::future::OptionFuture;
use jobs::{EARLY_RETRY, Job, JobHealth, JobName, Round, RoundError, Runner, Schedule};
use mailstore::account::AccountState;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::offload::PackCommand;
use mailstore::ports::NodeAdmin;
use mailstore::query::AccountInfo;
use mailstore::rights::SharingNotice;
use mailstore::transfer::{TransferCommand, TransferNumber};
use mailstore::{AccountId, GroupId, Rejection, StoreError};
use mailstore_engine::read;
use replicas::{BackgroundJob, GroupFailures};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use topology::OffloadPhase;

use crate::addresses::UnsettledAddresses;
use crate::group_schedule::GroupSchedule;
use crate::node::Node;

/// Delay from startup to the first scan of accounts, by which the groups have leaders.
const ACCOUNT_SCAN_DELAY: Duration = Duration::from_secs(5 * 60);
/// Pause between the runs that scan the groups whose turn has come for removed accounts and for addresses left behind by
/// interrupted changes. A run reconciles what the previous one found unsettled.
const ACCOUNT_SCAN_PAUSE: Duration = Duration::from_secs(3600);
/// The time in which every group is scanned once.
const ACCOUNT_SCAN_PERIOD: Duration = Duration::from_secs(24 * 3600);
const ACCOUNT_SCAN: Schedule =
    Schedule::new(JobName::AccountScan, EARLY_RETRY, ACCOUNT_SCAN_PAUSE).starting_after(ACCOUNT_SCAN_DELAY);

impl Node {
    /// Renews the token of every session in a share.
    pub async fn renew_tokens(&self, share: SessionShare) {
        self.authenticator.renew_tokens(share).await;
    }

    /// Purges removed accounts whose retention has ended from those `groups` that this node leads, and returns their
    /// number. The router reaches the groups of their addresses.
    ///
    /// # Errors
    /// If a group cannot be listed. Otherwise the first failure of a purge, after all others have been attempted.
    pub async fn purge_due_accounts(
        &self,
        router: &AccountRouter,
        groups: &[GroupId],
    ) -> Result<u64, StoreError> {
        let now = self.store.environment().expiry_now();
        let mut purged = 0;
        let mut outcome = Ok(());
        for &group in groups {
            if !self.store.replication().leads(group) {
                continue;
            }
            let mut accounts = self.accounts(group).await?;
            while let Some(info) = accounts.try_next().await? {
                let account = &info.account;
                let is_due =
                    matches!(account.state, AccountState::Removed { purge_after } if purge_after <= now);
                // An abandoned history may have brought it back.
                if !is_due || self.backups.awaits_changes_of(account.id) {
                    continue;
                }
                match self.purge(router, &info).await {
                    Ok(()) => purged += 1,
                    Err(StoreError::Rejected(Rejection::AccountState)) => {
                        tracing::info!(account = %account.id, "a removed account is not purged yet: it has queued work, or has been restored");
                    }
                    Err(error) => {
                        tracing::warn!(account = %account.id, %error, "failed to purge a removed account; will retry");
                        outcome = outcome.and(Err(error));
                    }
                }
            }
        }
        outcome.map(|()| purged)
    }

    /// Scans one group, if this node leads it. A failed part does not hold up the others.
    async fn scan_accounts(
        &self,
        router: &AccountRouter,
        unsettled: &mut UnsettledAddresses,
        group: GroupId,
    ) -> Result<(), StoreError> {
        let found = self.note_unsettled(router, unsettled, group).await;
        let purged = self.purge_due_accounts(router, &[group]).await;
        let indexed = self.reconcile_domains(router, &[group]).await;
        found.and(purged).and(indexed).map(drop)
    }

    /// Releases the addresses, revokes rights in other accounts, then deletes the data. While the data exists, the next
    /// attempt finds the account and repeats all steps, whichever failed. Restoring the account in between either
    /// reclaims its addresses or is refused.
    async fn purge(&self, router: &AccountRouter, info: &AccountInfo) -> Result<(), StoreError> {
        let account = info.account.id;
        router.release_addresses(info).await?;
        self.revoke_grants_to(router, account).await?;
        // The purge is refused until the queue is empty.
        self.delivery.outbox.release_for_purge(account).await?;
        self.forget_recalled_packs(account).await?;
        let purge = Command::Account(AccountCommand::Purge);
        self.store.propose_for(Subject::Account(account), None, purge).await?;
        tracing::info!(%account, "purged an account whose retention period is over, with its queued webhook events");
        Ok(())
    }

    /// Removes the rows of retired packs after the cluster has left its bucket, since they would keep the account's record forever.
    async fn forget_recalled_packs(&self, account: AccountId) -> Result<(), StoreError> {
        let known = self.store.replication().known_topology();
        if self.offloader.is_some()
            || known.is_none_or(|known| known.bucket_claim.phase != OffloadPhase::Recalled)
        {
            return Ok(());
        }
        for pack in self.store.read_account(account, |rows| Ok(read::packs(rows)?)).await? {
            let forget = Command::Account(AccountCommand::Pack(PackCommand::Forget(pack.id)));
            self.store.propose_for(Subject::Account(account), None, forget).await?;
            tracing::info!(%account, pack = %pack.id, "removed the record of a pack, because the cluster has left its bucket");
        }
        Ok(())
    }

    /// Tells the accounts that share mailboxes with this one that it is deleted, so that no grant to it remains.
    async fn revoke_grants_to(&self, router: &AccountRouter, account: AccountId) -> Result<(), StoreError> {
        let sharers = self.store.read_account(account, |rows| read::sharers(rows).map_err(StoreError::from));
        for sharer in sharers.await? {
            router.notify_grantee_deleted(sharer, account).await?;
            let forgotten = SharingNotice {
                account: sharer,
                number: TransferNumber(u64::MAX),
                shares: false,
                member_of: None,
            };
            let record = Command::Transfer(TransferCommand::RecordSharing(forgotten));
            self.store.propose_for(Subject::Account(account), None, record).await?;
        }
        Ok(())
    }

    /// Runs the node's background tasks from the floor of the feature level on, until the token is cancelled. The router reaches
    /// the groups that other nodes lead.
    pub async fn maintain(self, router: AccountRouter, stop: CancellationToken) {
        let _router_guard = self.store.install_router(router.clone());
        if stop.run_until_cancelled(Box::pin(self.wait_for_floor())).await.is_none() {
            return;
        }
        let delivery = &self.delivery;
        let due = &self.queues_due;
        let mut runner = self.runner();
        runner.spawn(ACCOUNT_SCAN, AccountScan::new(&self, &router));
        self.spawn_queue_scan(&mut runner);
        self.spawn_sweep(&mut runner);
        self.spawn_page_fill(&mut runner);
        self.spawn_expiry(&mut runner);
        self.spawn_redating(&mut runner);
        self.spawn_pending_policies(&mut runner, &router);
        self.spawn_last_use(&mut runner, &router);
        self.spawn_old_data_jobs(&mut runner, &router);
        let find_targets = self.spawn_target_check(&mut runner, &router);
        self.search.spawn_jobs(&mut runner, &router);
        BackupService::new(&self, router.clone()).spawn_catch_up(&mut runner);
        if let Some(offloader) = &self.offloader {
            offloader.spawn_jobs(&mut runner);
        }
        // The others wait for events instead of a period.
        tokio::join!(
            runner.run(stop.clone()),
            stop.run_until_cancelled(self.jobs().keep_logging()),
            self.authenticator.maintain_sessions(&stop),
            stop.run_until_cancelled(self.authenticator.watch_masters(&router)),
            stop.run_until_cancelled(self.authenticator.provisioner().watch_sources(&router)),
            stop.run_until_cancelled(find_targets),
            stop.run_until_cancelled(OptionFuture::from(
                self.offloader().map(|_| Box::pin(self.store.read_ahead()))
            )),
            stop.run_until_cancelled(Box::pin(self.examine_losses())),
            self.backups.run(&stop),
            self.report_unfinished_restores(&stop),
            stop.run_until_cancelled(self.report_stranded_mail()),
            stop.run_until_cancelled(delivery.inbound.run()),
            delivery.quota_warner.run(&stop),
            delivery.script_failures.run(&stop),
            delivery.spam_training.run(&stop),
            self.search.index_queued_messages(&stop),
            self.follow_leadership(&stop),
            delivery.transfers.run(due, &router, &stop),
            delivery.imapsieve.run(due, &router, &stop),
            delivery.webhooks.run(due, &stop),
            delivery.outbox.run(due, &router, &stop)
        );
    }

    /// Waits for the floor, and meanwhile logs the failures of the jobs that run below it.
    async fn wait_for_floor(&self) {
        // Both branches are cancel-safe.
        tokio::select! {
            biased;
            () = self.store.replication().reach_floor() => {}
            () = self.jobs().keep_logging() => {}
        }
    }

    /// Returns the outcomes of the node's periodic jobs.
    #[must_use]
    pub fn jobs(&self) -> &JobHealth {
        self.store.replication().jobs()
    }

    pub(crate) fn runner(&self) -> Runner {
        Runner::new(self.jobs())
    }

    /// Returns the groups that this node leads now.
    pub(crate) fn led_groups(&self) -> Vec<GroupId> {
        let mut groups = self.store.replication().groups();
        groups.retain(|group| self.store.replication().leads(*group));
        groups
    }
}

/// Scans the groups in turns. An interrupted run is repeated after the next start.
struct AccountScan {
    node: Node,
    router: AccountRouter,
    /// Loaded by the first run.
    turns: Option<GroupSchedule>,
    /// The addresses that recent scans have found unsettled, and the end of the last scan. Their change may still be in progress.
    unsettled: UnsettledAddresses,
    last_scan: Instant,
    /// The addresses that were found a whole pause ago, and are reconciled if they are still unsettled.
    interrupted: UnsettledAddresses,
    /// The groups whose last scan has failed, in the order of their retries.
    failed: Vec<GroupId>,
}

impl AccountScan {
    fn new(node: &Node, router: &AccountRouter) -> Self {
        Self {
            node: node.clone(),
            router: router.clone(),
            turns: None,
            unsettled: UnsettledAddresses::default(),
            last_scan: Instant::now(),
            interrupted: UnsettledAddresses::default(),
            failed: Vec::new(),
        }
    }
}

#[async_trait]
impl Job for AccountScan {
    async fn round(&mut self) -> Round {
        let node = &self.node;
        let router = &self.router;
        let turns = match &mut self.turns {
            Some(turns) => turns,
            none => none.insert(
                GroupSchedule::load(&node.store, BackgroundJob::AccountScan, ACCOUNT_SCAN_PERIOD).await,
            ),
        };
        // An early retry must not take a change that is still in progress for an interrupted one.
        if self.last_scan.elapsed() >= ACCOUNT_SCAN_PAUSE {
            self.interrupted.append(&mut self.unsettled);
        }
        let mut failures = GroupFailures::default();
        // Without groups, this only reconciles what earlier runs have found.
        if let Err(error) = node.settle_addresses(router, &mut self.interrupted, &[]).await {
            failures.add_other(RoundError::of("an interrupted address change", error));
        }
        let due: Vec<_> = std::iter::from_fn(|| turns.take_due()).collect();
        let has_due = !due.is_empty();
        let has_scans = has_due || !self.failed.is_empty();
        let mut retries = std::mem::take(&mut self.failed);
        retries.retain(|group| !due.contains(group));
        let mut retries = retries.into_iter();
        let mut failed = Vec::new();
        // The retries end at the first failure, so that a lasting one does not make every run read every group.
        for group in retries.by_ref() {
            if let Err(error) = node.scan_accounts(router, &mut self.unsettled, group).await {
                failures.add(group, error);
                failed.push(group);
                break;
            }
        }
        for group in due {
            if let Err(error) = node.scan_accounts(router, &mut self.unsettled, group).await {
                tracing::warn!(group = group.0, %error, "failed to scan for removed accounts and interrupted changes; will retry");
                failures.add(group, error);
                failed.push(group);
            }
        }
        self.failed = retries.chain(failed).collect();
        if has_scans {
            self.last_scan = Instant::now();
        }
        if has_due {
            turns.save().await;
        }
        failures.into_round(ACCOUNT_SCAN_PAUSE)
    }
}
