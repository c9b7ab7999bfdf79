//! Brings the groups in step after a takeover: restores the lost ones, and then the records that lead to each account.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use jobs::{JobName, Round, RoundError, Runner, Schedule};
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, Command as Change, Subject};
use mailstore::domain::DomainName;
use mailstore::numbering::NumberingCommand;
use mailstore::ports::NodeAdmin;
use mailstore::{AccountId, GroupId, NodeId, StoreError};
use mailstore_engine::read;
use replicas::GroupFailures;
use replicas::Replication;
use tokio::time::timeout;
use topology::{Command, Duplicate, NodeState, ReconciliationStep, Topology};

use crate::membership::Membership;

/// Pause between searches for work, and after a failed restore.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RESTORE_RETRY_DELAY: Duration = Duration::from_secs(10);
/// How long a group that has kept its voters waits for the backup, before it discards mail without bodies.
const BACKUP_WAIT_MAX: Duration = Duration::from_secs(10);
/// Interval between checks of the addresses that two accounts have.
const DUPLICATES_INTERVAL: Duration = Duration::from_secs(5);
/// Number of accounts that are checked concurrently.
const CONCURRENT_ACCOUNTS: usize = 32;
const RESTORES: Schedule = Schedule::new(JobName::TakeoverRestores, RESTORE_RETRY_DELAY, RESTORE_RETRY_DELAY);
const CHECKS: Schedule = Schedule::new(JobName::TakeoverChecks, POLL_INTERVAL, POLL_INTERVAL);
const DUPLICATES: Schedule =
    Schedule::new(JobName::TakeoverDuplicates, DUPLICATES_INTERVAL, DUPLICATES_INTERVAL);

impl Membership {
    /// Starts this node's share of each reconciliation. A long restore does not delay the checks, without which unknown addresses are
    /// deferred.
    pub(crate) fn spawn_reconciliation(&self, runner: &mut Runner) {
        let this = Arc::new(self.clone());
        let restoring = Arc::clone(&this);
        runner.spawn(RESTORES, move || Arc::clone(&restoring).restore_lost_groups());
        let checking = Arc::clone(&this);
        runner.spawn(CHECKS, move || Arc::clone(&checking).check_led_groups());
        runner.spawn(DUPLICATES, move || Arc::clone(&this).follow_duplicates());
    }

    async fn restore_lost_groups(self: Arc<Self>) -> Round {
        let mut failures = GroupFailures::default();
        if let Some(topology) = self.unreconciled() {
            let mut here: Vec<_> = topology.sites.reconciliation.lost.iter().copied().collect();
            here.retain(|group| self.replicas.placement().replica_here(*group).is_some());
            let restores: Vec<_> = here.iter().map(|group| self.restore_group(*group, &topology)).collect();
            for (group, restored) in here.into_iter().zip(join_all(restores).await) {
                if let Err(error) = restored {
                    tracing::warn!(group = group.0, %error, "failed to restore a lost group from the backup; will retry");
                    failures.add(group, error);
                }
            }
        }
        failures.into_round(POLL_INTERVAL)
    }

    async fn check_led_groups(self: Arc<Self>) -> Round {
        let mut failures = GroupFailures::default();
        if let Some(topology) = self.unreconciled() {
            let led = topology.sites.reconciliation.unchecked.iter().copied();
            for group in led.filter(|group| self.replicas.leads(*group)).collect::<Vec<_>>() {
                failures.note(group, self.check_group(group, &topology).await);
            }
        }
        failures.into_round(POLL_INTERVAL)
    }

    fn unreconciled(&self) -> Option<Arc<Topology>> {
        let known = self.replicas.topology_cache().get();
        known.filter(|known| !known.sites.reconciliation.is_done())
    }

    async fn restore_group(&self, group: GroupId, topology: &Topology) -> Result<(), StoreError> {
        // `site finish` gives up whatever the backup lacks.
        let may_be_empty = topology.sites.salvage_since.is_none() || topology.awaits_first_batch(group);
        let as_of = self.node.backups.refill(&self.replicas, group, may_be_empty).await?;
        self.record(group, ReconciliationStep::Restored(as_of)).await?;
        tracing::warn!(group = group.0, "restored a lost group from the backup");
        Ok(())
    }

    async fn check_group(&self, group: GroupId, topology: &Topology) -> Result<(), StoreError> {
        let router = &self.node.store.router()?;
        let left = &topology.sites.reconciliation;
        if topology.was_kept(group) {
            self.discard_stranded(group, topology).await?;
        }
        let accounts = self.node.accounts(group).await?;
        let checks = accounts.map_ok(|info| async move {
            let taken = router.restore_records(&info, &left.lost).await?;
            self.record_duplicate(info.account.id, taken, topology).await?;
            self.renumber_if_shared(info.account.id).await?;
            let domain = DomainName::of(&info.account.address);
            Ok::<_, StoreError>(
                domain.filter(|name| left.lost.contains(&topology.slots.group_of(name.id().slot()))),
            )
        });
        let domains: BTreeSet<_> =
            checks.try_buffer_unordered(CONCURRENT_ACCOUNTS).boxed().try_collect().await?;
        let domains: BTreeSet<_> =
            domains.into_iter().flatten().take(topology::Reconciliation::NAMES_MAX).collect();
        if !domains.is_empty() {
            self.record(group, ReconciliationStep::LostDomains(domains)).await?;
        }
        self.record(group, left.check()).await
    }

    /// Discards the messages whose bodies were still in the other site when the group's voters arrived in this one.
    async fn discard_stranded(&self, group: GroupId, topology: &Topology) -> Result<(), StoreError> {
        let Some(since) = topology.sites.salvage_since.filter(|since| since.0 > 0) else {
            return Ok(());
        };
        let is_there =
            |node: &NodeId| topology.nodes.get(node).is_some_and(|node| node.state != NodeState::Lost);
        let members = topology.groups.get(&group).into_iter().flat_map(topology::Group::members);
        let nodes: Vec<_> = members.map(|(_, node)| node).filter(is_there).collect();
        self.replicas.read_barrier(group).await?;
        let absent = &self.replicas.gather(group, &nodes).await?;
        if !absent.is_empty() {
            let recovery = self.node.backups.recover_bodies(group, absent.iter().copied().collect());
            if let Err(error) =
                timeout(BACKUP_WAIT_MAX, recovery).await.unwrap_or(Err(StoreError::unavailable("timed out")))
            {
                tracing::warn!(group = group.0, %error, "failed to get missing bodies from the backup; `facteur restore --at` or a salvage gets those messages back");
            }
            let commands = |account| async move {
                let discard =
                    self.node.incomplete_mail(group, account, since, |blob| absent.contains(blob)).await?;
                Ok(discard.map(AccountCommand::Numbering).into_iter().collect::<Vec<_>>())
            };
            self.node.change_accounts(group, commands).await?;
        }
        Ok(())
    }

    /// Gives an account its address once the other holder has given it up, and forgets the conflicts that have ended.
    async fn follow_duplicates(self: Arc<Self>) -> Round {
        if !self.replicas.leads_topology() {
            return Ok(DUPLICATES_INTERVAL);
        }
        let Some(topology) = self.replicas.known_topology() else {
            return Ok(DUPLICATES_INTERVAL);
        };
        let left = &topology.sites.reconciliation;
        let mut round = Ok(DUPLICATES_INTERVAL);
        for &account in left.duplicates.keys() {
            let checked = async {
                let taken = self.node.store.router()?.restore_records_of(account, &left.lost).await?;
                self.record_duplicate(account, taken, &topology).await
            };
            if let Err(error) = checked.await {
                round = round.and(Err(RoundError::of(format_args!("account {account}"), error)));
            }
        }
        round
    }

    async fn record_duplicate(
        &self,
        account: AccountId,
        taken: Option<(Address, AccountId)>,
        topology: &Topology,
    ) -> Result<(), StoreError> {
        let duplicate =
            taken.map(|(address, holder)| Duplicate { address: address.as_str().to_owned(), holder });
        if duplicate.as_ref() == topology.sites.reconciliation.duplicates.get(&account) {
            return Ok(());
        }
        if let Some(Duplicate { holder, .. }) = &duplicate {
            tracing::warn!(%account, %holder, "two accounts have the same address since the takeover; its record stays with the holder");
        }
        let group = topology.slots.group_of(account.slot());
        self.record(group, ReconciliationStep::Duplicate(account, duplicate)).await
    }

    /// Others read a shared account, whose owner may never log in.
    async fn renumber_if_shared(&self, account: AccountId) -> Result<(), StoreError> {
        let store = &self.node.store;
        let marks = store.read_account(account, |rows| {
            let is_shared = !(read::all_grants(rows)?.is_empty() && read::members(rows)?.is_empty());
            Ok(match read::account(rows)? {
                Some(account) if is_shared => account.marks,
                Some(_) | None => Default::default(),
            })
        });
        let marks = marks.await?;
        let outcome = if marks.has(AccountMarks::NEEDS_RENUMBERING) {
            let renumber = Change::Account(AccountCommand::Numbering(NumberingCommand::Renumber));
            let proposed = store.propose_for(Subject::Account(account), None, renumber);
            proposed.await.map(drop)
        } else if marks.has(AccountMarks::NEEDS_NEW_MODSEQS) {
            store.raise_modseqs(account).await
        } else {
            Ok(())
        };
        match outcome {
            // Waiting for a transfer could defer everybody's mail.
            Err(StoreError::Rejected(rejection)) => {
                tracing::warn!(%account, %rejection, "a shared account is renumbered only when its owner logs in");
                Ok(())
            }
            outcome => outcome,
        }
    }

    async fn record(&self, group: GroupId, step: ReconciliationStep) -> Result<(), StoreError> {
        let applied = self.access.submit(&Command::Reconcile(group, step)).await?;
        let applied = applied.map_err(|rejection| StoreError::Internal(rejection.to_string()))?;
        self.replicas.topology_cache().reached(applied.epoch).await;
        Ok(())
    }
}
