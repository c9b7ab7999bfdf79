//! Brings the groups in step after a takeover: restores the lost ones, and then the records that lead to each account.

use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use mailstore::command::{AccountCommand, Command as Change, Subject};
use mailstore::numbering::NumberingCommand;
use mailstore::ports::NodeAdmin;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::Replication;
use tokio::time::sleep;
use topology::{Command, ReconciliationStep, Topology};

use crate::membership::Membership;

/// Pause between searches for work, and after a failed restore.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RESTORE_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Number of accounts that are checked concurrently.
const CONCURRENT_ACCOUNTS: usize = 32;

impl Membership {
    /// Does this node's share of each reconciliation. Never returns.
    pub(crate) async fn reconcile_takeovers(&self) {
        // A long restore must not delay the checks, without which unknown addresses are deferred.
        let restores = async {
            while let Some(topology) = self.unreconciled().await {
                let here = topology.sites.reconciliation.lost.iter().copied();
                let here = here.filter(|group| self.replicas.placement().replica_here(*group).is_some());
                join_all(here.map(|group| self.restore_group(group, &topology))).await;
            }
        };
        let checks = async {
            while let Some(topology) = self.unreconciled().await {
                let led = topology.sites.reconciliation.unchecked.iter().copied();
                for group in Vec::from_iter(led.filter(|group| self.replicas.leads(*group))) {
                    if let Err(error) = self.check_group(group, &topology).await {
                        tracing::info!(group = group.0, %error, "failed to check the addresses after the takeover; will retry");
                    }
                }
            }
        };
        tokio::join!(Box::pin(restores), Box::pin(checks));
        std::future::pending().await
    }

    async fn unreconciled(&self) -> Option<std::sync::Arc<Topology>> {
        let mut known = self.replicas.topology_cache().follow();
        let is_due = known.wait_for(|known| {
            known
                .as_ref()
                .is_some_and(|known| !known.sites.reconciliation.is_done())
        });
        drop(is_due.await.ok()?);
        sleep(POLL_INTERVAL).await;
        self.replicas.topology_cache().get()
    }

    async fn restore_group(&self, group: GroupId, topology: &Topology) {
        // `site finish` gives up whatever the backup lacks.
        let may_be_empty = topology.sites.salvage_since.is_none();
        let restored = async {
            let as_of = self
                .node
                .backups
                .refill(&self.replicas, group, may_be_empty)
                .await?;
            self.record(group, ReconciliationStep::Restored(as_of)).await
        };
        match restored.await {
            Ok(()) => tracing::warn!(group = group.0, "restored a lost group from the backup"),
            Err(error) => {
                tracing::warn!(group = group.0, %error, "failed to restore a lost group from the backup; will retry");
                sleep(RESTORE_RETRY_DELAY).await;
            }
        }
    }

    async fn check_group(&self, group: GroupId, topology: &Topology) -> Result<(), StoreError> {
        let (router, left) = (&self.node.store.router()?, &topology.sites.reconciliation);
        let accounts = self.node.accounts(group).await?;
        let checks = accounts.map_ok(|info| async move {
            router.restore_records(&info, &left.lost).await?;
            self.renumber_if_shared(info.account.id).await
        });
        checks
            .try_buffer_unordered(CONCURRENT_ACCOUNTS)
            .boxed()
            .try_collect::<()>()
            .await?;
        self.record(group, left.check()).await
    }

    /// Others read a shared account, whose owner may never log in.
    async fn renumber_if_shared(&self, account: AccountId) -> Result<(), StoreError> {
        let store = &self.node.store;
        let is_due = store.read_account(account, |rows| {
            Ok(read::needs_renumbering(rows)? && !read::all_grants(rows)?.is_empty())
        });
        if is_due.await? {
            let renumber = Change::Account(AccountCommand::Numbering(NumberingCommand::Renumber));
            match store.propose_for(Subject::Account(account), None, renumber).await {
                Ok(_) => {}
                // Waiting for a transfer could defer everybody's mail.
                Err(StoreError::Rejected(rejection)) => {
                    tracing::warn!(%account, %rejection, "a shared account is renumbered only when its owner logs in");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn record(&self, group: GroupId, step: ReconciliationStep) -> Result<(), StoreError> {
        let applied = self.access.submit(&Command::Reconcile(group, step)).await?;
        let applied = applied.map_err(|rejection| StoreError::Internal(rejection.to_string()))?;
        self.replicas.topology_cache().reached(applied.epoch).await;
        Ok(())
    }
}
