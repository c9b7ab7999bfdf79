//! Catches a cluster up with the history that a recovery or takeover has abandoned, while it serves.
//!
//! It is a three-way merge of the state at the fork, the last state in the backup and the present: what only the abandoned history has
//! changed is applied, and what both have changed is a conflict, in which the present stays. No message is deleted. All accounts pass
//! each [`Stage`] before the next begins, and a finished account is marked, so that a repeated command leaves it alone.

mod account;
mod domains;
mod lifecycle;
mod mail;
mod mailboxes;
mod merge;
mod rights;
mod saved_group;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup::{Position, Repository};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::domain::DomainName;
use mailstore::ports::backup::{RestoreDestination, RestoreProgress, RestoreRequest, RestoreSelection};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError, Takeover, UidSet};
use parking_lot::Mutex;
use topology::{BackupStep, Fork, ForkPoint, Forks};

use super::target::Target;
use super::{Restorer, STILL_DEFERRING};
use crate::error::store_error;
use crate::service::{BackupService, ProgressSender};
use saved_group::SavedGroup;

/// How long the command waits for the nodes to compare their logs with the backup.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(20);
/// Accounts that are processed concurrently. Three states of each are held in memory.
const CONCURRENT_ACCOUNTS: usize = 8;

/// A pass over the accounts. The domains follow the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// Passwords, login rules, suspensions, rights, and the removal of aliases.
    Access,
    /// Renames, which may free the address of a new account.
    Addresses,
    /// Creates the new accounts, which are not served yet.
    Accounts,
    /// Aliases, mailboxes, scripts, forwards, and the rights that need a new mailbox or account.
    Settings,
    /// Messages, flags and the outgoing queue.
    Mail,
}

/// The catch-up with one abandoned history.
struct CatchUp<'a> {
    restorer: &'a Restorer,
    takeover: Takeover,
    history: Takeover,
    /// The forks of all groups that the takeover has left behind.
    forks: &'a Forks,
    findings: Mutex<Findings>,
}

/// What one stage tells the later ones.
#[derive(Default)]
struct Findings {
    /// The accounts of each group of which more than the mail has changed.
    reconfigured: BTreeMap<GroupId, BTreeSet<AccountId>>,
    /// The accounts that a repeated command has to try again.
    failed_accounts: BTreeSet<AccountId>,
    failed_groups: BTreeSet<GroupId>,
    /// The addresses that accounts have given up, which a dry run finds still taken.
    freed: BTreeSet<Address>,
    /// The domains that have been removed since the fork.
    removed_domains: BTreeSet<DomainName>,
}

/// Catches up with every abandoned history, the newest first.
pub(crate) fn run(
    service: BackupService,
    repository: Repository,
    is_dry_run: bool,
    progress: ProgressSender<RestoreProgress>,
) -> BoxFuture<'static, Result<(), StoreError>> {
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
    let restorer = Restorer {
        is_own: false,
        ..Restorer::new(service, repository, request, progress)
    };
    Box::pin(async move {
        let mut report = Target::new(None, Timestamp(0), restorer.progress.clone());
        for (takeover, forks) in restorer.compared_forks().await?.into_iter().rev() {
            restorer.catch_up(takeover, forks, &mut report).await?;
        }
        for cluster in restorer
            .service
            .backups
            .agent()?
            .state(|state| state.restores.clone())
        {
            report.fail(format!(
                "a restore is unfinished; repeat `facteur restore --all --from {cluster}`"
            ));
        }
        match report.is_blank() {
            true => Ok(()),
            false => report.finish(None).await,
        }
    })
}

impl Restorer {
    async fn compared_forks(&self) -> Result<BTreeMap<Takeover, Forks>, StoreError> {
        let agent = self.service.backups.agent()?;
        let mut all = BTreeMap::new();
        match self.request.is_dry_run {
            true => all = self.service.backups.overlooked_forks().await?,
            false => self.service.backups.compare_again().await?,
        }
        let mut known = agent.replicas.topology_cache().follow();
        let compared = known.wait_for(|known| known.as_ref().is_some_and(|known| known.backup.is_compared()));
        if tokio::time::timeout(COMPARISON_WAIT_MAX, compared).await.is_err() {
            return Err(StoreError::unavailable(
                "a storage node has yet to compare its log with the backup; see `facteur doctor`",
            ));
        }
        for (takeover, forks) in agent.state(|state| state.forks.clone()) {
            all.entry(takeover).or_default().extend(forks);
        }
        Ok(all)
    }

    async fn catch_up(
        &self,
        takeover: Takeover,
        mut forks: Forks,
        report: &mut Target,
    ) -> Result<(), StoreError> {
        // A recovery that could not ask the backup lacks the groups that the abandoned history has added.
        let saved = self.repository.groups().await.map_err(store_error)?.into_iter();
        let added = saved.filter(|group| Some(*group) > self.service.last_group(&self.repository));
        let empty = ForkPoint {
            term: 0,
            index: backup::EMPTY_GROUP_INDEX,
        };
        forks.extend(added.map(|group| (group, Fork::Behind(empty))));
        let mut is_complete = true;
        let mut histories = BTreeMap::<Takeover, Vec<GroupId>>::new();
        for (&group, fork) in &forks {
            let files = self.repository.group(group);
            let found = files
                .abandoned_histories(takeover, position(*fork).term)
                .await
                .map_err(store_error)?;
            if found.is_empty() && position(*fork).term > 0 {
                report.fail(format!(
                    "the abandoned history of group {} is missing from the backup destination",
                    group.0
                ));
                is_complete = false;
            }
            found
                .into_iter()
                .for_each(|history| histories.entry(history).or_default().push(group));
        }
        for (&history, groups) in histories.iter().rev() {
            let catch_up = CatchUp {
                restorer: self,
                takeover,
                history,
                forks: &forks,
                findings: Mutex::default(),
            };
            let is_last = is_complete && histories.keys().next() == Some(&history);
            is_complete &= catch_up.run(groups, is_last, report).await?;
        }
        self.note_tokens(takeover, report).await?;
        if self.request.is_dry_run {
            return Ok(());
        }
        if !is_complete {
            report.fail(STILL_DEFERRING.to_owned());
            return Ok(());
        }
        self.service.backups.record(BackupStep::Finish(takeover)).await?;
        tracing::warn!(
            takeover = takeover.0,
            "caught up with the backup of the abandoned history"
        );
        if self.service.backups.is_writer() {
            for history in histories.into_keys() {
                if let Err(error) = self.repository.record_caught_up(history).await {
                    tracing::info!(%error, "failed to record the catch-up in the backup; another recovery from the same data repeats it");
                }
            }
        }
        Ok(())
    }

    /// Lists the API tokens that the abandoned history may have created or revoked.
    async fn note_tokens(&self, takeover: Takeover, report: &mut Target) -> Result<(), StoreError> {
        let files = self.repository.group(crate::source::TOKEN_GROUP);
        if let Some(history) = files
            .abandoned_histories(takeover, 0)
            .await
            .map_err(store_error)?
            .first()
        {
            match files.last_state_of(*history).await {
                Ok(state) => {
                    self.note_missing_tokens(state.api_token_names().iter().cloned().collect(), report)?
                }
                Err(error) if error.is_loss() => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        let known = self.service.backups.agent()?.replicas.topology_cache().get();
        let valid = Vec::from_iter(
            known
                .iter()
                .flat_map(|known| known.api_tokens.values())
                .map(|token| token.name.as_str()),
        );
        report.note(&match valid.is_empty() {
            true => "API tokens are not in the backup; create those that were added since the fork again".to_owned(),
            false => format!("API tokens are not in the backup, so these work even if they were revoked since the fork: {}", valid.join(", ")),
        });
        Ok(())
    }
}

impl CatchUp<'_> {
    /// Returns whether nothing is left that a repeated command could add. With `is_last`, no other history has accounts to create.
    async fn run(&self, groups: &[GroupId], is_last: bool, report: &mut Target) -> Result<bool, StoreError> {
        let mut domains = domains::SavedDomains::default();
        for &id in groups {
            if let Some(group) = self.load(id, report).await? {
                domains.add(&group)?;
                self.visit_all(&group, group.changed_accounts(), Stage::Access)
                    .await?;
            }
        }
        self.merge_domains(domains, report).await?;
        self.reconfigure(Stage::Addresses, report).await?;
        self.reconfigure(Stage::Accounts, report).await?;
        if is_last && !self.is_dry_run() {
            let failed = self.findings.lock().failed_groups.clone();
            let whole = self.forks.iter().filter(|(group, _)| !failed.contains(group));
            let whole = whole.filter_map(|(group, fork)| Some((*group, Fork::HasAccounts(fork.point()?))));
            let step = BackupStep::Advance(self.takeover, whole.collect());
            self.restorer.service.backups.record(step).await?;
        }
        self.reconfigure(Stage::Settings, report).await?;
        let incomplete = self.accounts_with_discards().await?;
        for &id in groups {
            if let Some(group) = self.load(id, report).await? {
                let mut accounts = group.changed_accounts();
                accounts.extend(
                    group
                        .last
                        .accounts()
                        .into_iter()
                        .filter(|id| incomplete.contains(id)),
                );
                self.visit_all(&group, accounts, Stage::Mail).await?;
            }
        }
        Ok(self.findings.lock().failed_groups.is_empty())
    }

    /// Returns the accounts that may lack mail from before the fork, because its bodies had not arrived.
    async fn accounts_with_discards(&self) -> Result<BTreeSet<AccountId>, StoreError> {
        let mut found = BTreeSet::new();
        let mut all = self.restorer.service.router.accounts_and_teams();
        while let Some(info) = all.try_next().await? {
            if info.account.marks.has(AccountMarks::HAS_DISCARDS) {
                found.insert(info.account.id);
            }
        }
        Ok(found)
    }

    async fn reconfigure(&self, stage: Stage, report: &mut Target) -> Result<(), StoreError> {
        let reconfigured = self.findings.lock().reconfigured.clone();
        for (id, accounts) in reconfigured {
            if let Some(group) = self.load(id, report).await? {
                self.visit_all(&group, accounts, stage).await?;
            }
        }
        Ok(())
    }

    async fn visit_all(
        &self,
        group: &SavedGroup,
        accounts: BTreeSet<AccountId>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let accounts = stream::iter(accounts).map(Ok);
        accounts
            .try_for_each_concurrent(CONCURRENT_ACCOUNTS, |id| self.visit(group, id, stage))
            .await
    }

    fn is_dry_run(&self) -> bool {
        self.restorer.request.is_dry_run
    }

    /// Makes a change, except in a dry run.
    async fn perform(&self, change: impl Future<Output = Result<(), StoreError>>) -> Result<(), StoreError> {
        match self.is_dry_run() {
            true => Ok(()),
            false => change.await,
        }
    }
}

fn position(fork: Fork) -> Position {
    let ForkPoint { term, index } = fork.point().unwrap_or_default();
    Position { term, index }
}
