//! Catches a cluster up with the history that a recovery or takeover has abandoned, while it serves.
//!
//! It is a three-way merge of the state at the fork, the last state in the backup and the present: what only the abandoned history has
//! changed is applied, and what both have changed is a conflict, in which the present stays. No message is deleted. All accounts pass
//! each [`Stage`] before the next begins, and each is [marked](marks) after it, so that a repeated [pass] leaves it alone.

mod account;
mod adopted;
mod domains;
mod job;
mod journal;
mod lifecycle;
mod mail;
mod mailboxes;
mod marks;
mod members;
mod merge;
mod pass;
mod rights;
mod saved_group;
mod securing;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use backup::Position;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::domain::DomainName;
use mailstore::{AccountId, GroupId, StoreError, Takeover};
use parking_lot::Mutex;
use topology::{BackupStep, Fork, ForkPoint, Forks};

use super::Restorer;
use super::target::Target;
use pass::Pass;
use saved_group::SavedGroup;

/// Accounts that are processed concurrently. Three states of each are held in memory.
const CONCURRENT_ACCOUNTS: usize = 8;

/// A round over the accounts. The domains follow the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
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
    pass: &'a Pass<'a>,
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

impl CatchUp<'_> {
    /// Returns whether nothing is left that a repeated command could add. With `is_last`, no other history has accounts to create.
    async fn run(&self, groups: &[GroupId], is_last: bool, report: &mut Target) -> Result<bool, StoreError> {
        let mut domains = domains::SavedDomains::default();
        for &id in groups {
            if let Some(group) = self.load(id, report).await? {
                domains.add(&group)?;
                self.visit_all(&group, group.changed_accounts(), Stage::Access).await?;
            }
        }
        self.merge_domains(domains, report).await?;
        self.reconfigure(Stage::Addresses, report).await?;
        self.reconfigure(Stage::Accounts, report).await?;
        if is_last && !self.is_dry_run() && !self.pass.is_adopted {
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
                accounts.extend(group.last.accounts().into_iter().filter(|id| incomplete.contains(id)));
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
        accounts.try_for_each_concurrent(CONCURRENT_ACCOUNTS, |id| self.visit(group, id, stage)).await
    }

    fn is_dry_run(&self) -> bool {
        self.restorer.request.is_dry_run
    }

    /// Makes a change, except in a dry run.
    async fn perform(&self, change: impl Future<Output = Result<(), StoreError>>) -> Result<(), StoreError> {
        if self.is_dry_run() { Ok(()) } else { change.await }
    }
}

pub(crate) fn position(fork: Fork) -> Position {
    let ForkPoint { term, index } = fork.point().unwrap_or_default();
    Position { term, index }
}
