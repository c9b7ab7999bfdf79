//! One attempt to merge all abandoned histories, the newest first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup::Repository;
use futures::future::BoxFuture;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::ports::backup::{RestoreDestination, RestoreProgress, RestoreRequest, RestoreSelection};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError, Takeover, UidSet};
use parking_lot::Mutex;
use topology::{Awaited, BackupStep, CatchUpStep, Fork, ForkPoint, Forks};

use super::journal::Journal;
use super::{CatchUp, position};
use crate::error::store_error;
use crate::restore::Restorer;
use crate::restore::target::Target;
use crate::service::{BackupService, ProgressSender};

/// How long a pass waits for the nodes to compare their logs with the backup.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(20);
const INCOMPLETE: &str = "mail for the missing addresses stays deferred until the catch-up succeeds, or until `facteur backup catch-up --give-up`";

/// What the histories of one pass share.
pub(super) struct Pass<'a> {
    /// Keeps the conflicts if no command is connected.
    journal: Option<&'a Journal>,
    /// Whether the histories are those of a lost cluster, whose accounts this one has restored.
    pub(super) is_adopted: bool,
    /// The addresses of the accounts that have failed; `None` if they are unknown or too many.
    missing: Mutex<Option<BTreeSet<Address>>>,
    /// The accounts whose catch-up has failed. The set is complete whenever `missing` is.
    failed: Mutex<BTreeSet<AccountId>>,
}

impl<'a> Pass<'a> {
    pub(super) fn new(journal: Option<&'a Journal>, is_adopted: bool) -> Self {
        Self { journal, is_adopted, missing: Mutex::new(Some(BTreeSet::new())), failed: Mutex::default() }
    }

    /// Records that these addresses, or else any, may still be missing afterwards.
    pub(super) fn lacks(&self, addresses: Option<BTreeSet<Address>>) {
        let mut missing = self.missing.lock();
        let all = missing.take().zip(addresses).map(|(earlier, more)| &earlier | &more);
        *missing = all.filter(|all| all.len() <= Awaited::ADDRESSES_MAX);
    }

    /// Records that an account, which has these addresses in the backup, has failed.
    pub(super) fn fails(&self, account: AccountId, addresses: Option<BTreeSet<Address>>) {
        self.lacks(addresses);
        self.failed.lock().insert(account);
    }

    /// Moves a report's conflicts to the journal, if there is one.
    pub(super) async fn keep_conflicts(&self, report: &mut Target) -> Result<(), StoreError> {
        if let Some((journal, conflicts)) = self.journal.zip(report.conflicts()) {
            journal.write(vec![conflicts]).await?;
            report.clear_conflicts();
        }
        Ok(())
    }
}

impl Restorer {
    pub(super) fn for_catch_up(
        service: BackupService,
        repository: Repository,
        is_dry_run: bool,
        progress: ProgressSender<RestoreProgress>,
    ) -> Self {
        let request = RestoreRequest {
            from: None,
            groups: None,
            accounts: RestoreSelection::Missing,
            at: None,
            mailbox: None,
            uids: UidSet::new(),
            destination: RestoreDestination::Original,
            is_dry_run,
        };
        // As in another cluster's backup, the new accounts have never existed here, and keep their IDs.
        Self { is_own: false, ..Self::new(service, repository, request, progress) }
    }

    /// Makes a pass over this cluster's forks.
    pub(super) fn run_pass(self, journal: Option<&Journal>) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let pass = Pass::new(journal, false);
            let mut report = Target::new(None, Timestamp(0), self.progress.clone());
            let all = self.compared_forks().await?;
            let mut merged = Vec::new();
            for (&takeover, forks) in all.iter().rev() {
                let forks = self.with_added_groups(forks.clone()).await?;
                if journal.is_some() {
                    for (&group, &fork) in &forks {
                        self.repository
                            .record_fork(takeover, group, position(fork))
                            .await
                            .map_err(store_error)?;
                    }
                }
                match self.merge_histories(&pass, takeover, &forks, &mut report).await? {
                    Some(histories) => merged.push((takeover, histories)),
                    None if self.request.is_dry_run => {}
                    None => report.fail(INCOMPLETE.to_owned()),
                }
                self.note_tokens(takeover, &mut report).await?;
            }
            pass.keep_conflicts(&mut report).await?;
            for cluster in self.service.backups.agent()?.state(|state| state.restores.clone()) {
                report.fail(format!(
                    "a restore is unfinished; repeat `facteur restore --all --from {cluster}`"
                ));
            }
            if !report.is_blank() {
                report.finish(None).await?;
            }
            if self.request.is_dry_run || all.is_empty() {
                return Ok(());
            }
            self.check_no_new_forks(&all)?;
            self.narrow_deferral(pass).await?;
            self.close(merged, &all).await
        })
    }

    async fn compared_forks(&self) -> Result<BTreeMap<Takeover, Forks>, StoreError> {
        let backups = &self.service.backups;
        let mut all = BTreeMap::new();
        if self.request.is_dry_run {
            all = backups.overlooked_forks().await?;
        } else {
            backups.compare_again().await?;
        }
        backups.agent()?.await_comparison(COMPARISON_WAIT_MAX, |_| true).await?;
        for (takeover, forks) in backups.agent()?.state(|state| state.forks.clone()) {
            all.entry(takeover).or_default().extend(forks);
        }
        Ok(all)
    }

    /// A recovery that could not ask the backup lacks the groups that the abandoned history has added.
    async fn with_added_groups(&self, mut forks: Forks) -> Result<Forks, StoreError> {
        let added = self
            .repository
            .groups()
            .await
            .map_err(store_error)?
            .into_iter()
            .filter(|group| Some(*group) > self.service.last_group(&self.repository));
        let empty = ForkPoint { term: 0, index: backup::EMPTY_GROUP_INDEX };
        forks.extend(added.map(|group| (group, Fork::Behind(empty))));
        Ok(forks)
    }

    /// Merges the histories that a takeover has abandoned, and returns them unless another pass could add something.
    pub(super) async fn merge_histories(
        &self,
        pass: &Pass<'_>,
        takeover: Takeover,
        forks: &Forks,
        report: &mut Target,
    ) -> Result<Option<Vec<Takeover>>, StoreError> {
        let mut is_complete = true;
        let mut histories = BTreeMap::<Takeover, Vec<GroupId>>::new();
        for (&group, &fork) in forks {
            let files = self.repository.group(group);
            let found =
                files.abandoned_histories(takeover, position(fork).term).await.map_err(store_error)?;
            if found.is_empty() && position(fork).term > 0 {
                report.fail(format!(
                    "the abandoned history of group {} is missing from the backup destination",
                    group.0
                ));
                pass.lacks(None);
                is_complete = false;
            }
            for history in found {
                histories.entry(history).or_default().push(group);
            }
        }
        for (&history, groups) in histories.iter().rev() {
            let catch_up =
                CatchUp { restorer: self, pass, takeover, history, forks, findings: Mutex::default() };
            let is_last = is_complete && histories.keys().next() == Some(&history);
            is_complete &= Box::pin(catch_up.run(groups, is_last, report)).await?;
        }
        Ok(is_complete.then(|| histories.into_keys().collect()))
    }

    /// Another node may have found its groups behind the backup during the pass.
    fn check_no_new_forks(&self, merged: &BTreeMap<Takeover, Forks>) -> Result<(), StoreError> {
        for (takeover, forks) in self.service.backups.agent()?.state(|state| state.forks.clone()) {
            if !merged
                .get(&takeover)
                .is_some_and(|merged| forks.keys().all(|group| merged.contains_key(group)))
            {
                return Err(StoreError::unavailable("more groups have turned out to be behind the backup"));
            }
        }
        Ok(())
    }

    async fn narrow_deferral(&self, pass: Pass<'_>) -> Result<(), StoreError> {
        let backups = &self.service.backups;
        let state = backups.agent()?.state(Clone::clone);
        let Some(missing) = pass.missing.into_inner() else {
            return Ok(());
        };
        if !state.restores.is_empty() {
            return Ok(());
        }
        tracing::info!(
            addresses = missing.len(),
            "only mail for the addresses that are still missing stays deferred"
        );
        let domains = missing
            .iter()
            .filter_map(DomainName::of)
            .filter(|name| state.awaited.domains.contains(name))
            .collect();
        let awaited = Awaited {
            released: &state.awaited.released & &missing,
            addresses: Some(missing),
            accounts: Some(pass.failed.into_inner()),
            domains,
        };
        backups.record(BackupStep::CatchUp(CatchUpStep::Narrow(awaited))).await
    }

    /// Forgets merged histories. The backup must have the result first, or the loss of this cluster would lose them after all.
    async fn close(
        &self,
        merged: Vec<(Takeover, Vec<Takeover>)>,
        all: &BTreeMap<Takeover, Forks>,
    ) -> Result<(), StoreError> {
        let backups = &self.service.backups;
        let is_writer = backups.is_writer();
        if is_writer && !merged.is_empty() {
            let mut waiting = Target::new(None, Timestamp(0), self.progress.clone());
            let since = backups.store.steady_now();
            while !self.service.has_saved_all(since).await? {
                waiting.report_progress().await?;
                tokio::time::sleep(crate::service::PROGRESS_INTERVAL / 2).await;
            }
        }
        self.check_no_new_forks(all)?;
        for (takeover, histories) in merged {
            if is_writer {
                for history in histories {
                    self.repository.record_caught_up(history).await.map_err(store_error)?;
                }
                self.repository.close_forks(takeover).await.map_err(store_error)?;
            }
            backups.record(BackupStep::Finish(takeover)).await?;
            tracing::warn!(takeover = takeover.0, "caught up with the backup of the abandoned history");
        }
        backups.settle_histories().await.map(drop)
    }

    /// Lists the API tokens that the abandoned history may have created or revoked.
    async fn note_tokens(&self, takeover: Takeover, report: &mut Target) -> Result<(), StoreError> {
        let files = self.repository.group(crate::source::TOKEN_GROUP);
        if let Some(history) = files.abandoned_histories(takeover, 0).await.map_err(store_error)?.first() {
            match files.last_state_of(*history).await {
                Ok(state) => {
                    self.note_missing_tokens(state.api_token_names().iter().cloned().collect(), report)?
                }
                Err(error) if error.is_loss() => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        let known = self.service.backups.agent()?.replicas.topology_cache().get();
        let valid: Vec<_> = known
            .iter()
            .flat_map(|known| known.api_tokens.values())
            .map(|token| token.name.as_str())
            .collect();
        if valid.is_empty() {
            report
                .note("API tokens are not in the backup; create those that were added since the fork again");
        } else {
            report.note(&format!("API tokens are not in the backup, so these work even if they were revoked since the fork: {}", valid.join(", ")));
        }
        Ok(())
    }
}
