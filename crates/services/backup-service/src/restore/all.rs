//! Restores all missing accounts, as in a cluster that replaces a lost one.
//!
//! All accounts are created before any mail is restored. From then on incoming mail for them is deferred instead of
//! bounced, and every grantee exists.

use std::collections::BTreeMap;

use account_store::tables;
use backup::{Coverage, Damage, GroupState};
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{Account, AccountState, Restoration};
use mailstore::address::Address;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Rejection, StoreError};

use super::successor::Successors;
use super::target::Target;
use super::{Restorer, Saved};
use crate::error::store_error;
use crate::identity::continues;

/// A pass over all accounts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Creates each account.
    Accounts,
    /// Restores each account's content. Failures of the first pass are retried and reported.
    Mail,
}

impl Pass {
    /// Returns how many accounts are processed concurrently. All their rows are held in memory.
    fn concurrency(self) -> usize {
        match self {
            Self::Accounts => 16,
            Self::Mail => 4,
        }
    }
}

/// A group in the backup.
struct SavedGroup<'a> {
    /// Its state at the requested time.
    then: GroupState,
    /// Its newest state, if an earlier time was requested.
    latest: Option<GroupState>,
    /// Mail that a lost last run or log file named, and whose accounts are unknown.
    unrecorded: Vec<Damage>,
    successors: &'a Successors,
}

impl Restorer {
    /// Restores all missing accounts. Damage does not stop the rest from being restored.
    pub(super) async fn restore_missing(&self) -> Result<(), StoreError> {
        let last_group = self.service.last_group(&self.repository);
        let coverage = self
            .repository
            .coverage(self.at, last_group)
            .await
            .map_err(store_error)?;
        let mut unattributed = Target::new(None, Timestamp(0), self.progress.clone());
        coverage
            .damage
            .iter()
            .chain(&coverage.unchecked_groups)
            .for_each(|damage| unattributed.fail(damage.to_string()));
        let mut unrecorded = BTreeMap::new();
        for id in &coverage.groups {
            let damage = self.unrecorded_mail(*id).await?;
            damage
                .iter()
                .for_each(|damage| unattributed.fail(damage.to_string()));
            unrecorded.insert(*id, damage);
        }
        if !self.request.is_dry_run {
            self.restore_domains(&coverage.groups, &mut unattributed).await?;
        }
        let (successors, mut is_saved) = (&self.successors().await?, false);
        let passes = [Pass::Accounts, Pass::Mail].into_iter();
        for pass in passes.skip(usize::from(self.request.is_dry_run)) {
            for id in &coverage.groups {
                let group = match self.saved_group(*id, pass).await {
                    Ok(Some((then, latest))) => SavedGroup {
                        then,
                        latest,
                        unrecorded: unrecorded.get(id).cloned().unwrap_or_default(),
                        successors,
                    },
                    Ok(None) => continue,
                    Err(error) if error.is_loss() => {
                        unattributed.fail(format!("group {}: {error}", id.0));
                        continue;
                    }
                    Err(error) => return Err(store_error(error)),
                };
                let accounts = current_accounts(&coverage, *id, &group.then);
                is_saved |= !accounts.is_empty();
                let accounts = stream::iter(accounts).map(Ok);
                accounts
                    .try_for_each_concurrent(pass.concurrency(), |id| self.visit(&group, id, pass))
                    .await?;
            }
        }
        match (unattributed.has_failures(), is_saved) {
            (true, _) => unattributed.finish(None).await,
            (false, true) => Ok(()),
            (false, false) => Err(Rejection::NoSuchAccount.into()),
        }
    }

    /// Restores the settings of domains. They come first, so that no account of a suspended domain is ever open.
    async fn restore_domains(&self, groups: &[GroupId], report: &mut Target) -> Result<(), StoreError> {
        let mut saved = Vec::new();
        for id in groups {
            match self.repository.group(*id).domains_at(self.at).await {
                Ok(domains) => saved.extend(domains),
                // Reported with the group's accounts.
                Err(error) if error.is_loss() => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        // Of two states of one domain, the newer is restored and the other then skipped.
        saved.sort_by_key(|domain| std::cmp::Reverse(domain.configured));
        for domain in saved {
            let name = domain.name.clone();
            match self.service.router.restore_domain(domain).await {
                Err(StoreError::Rejected(rejection)) => {
                    report.fail(format!("settings of the domain {name}: {rejection}"))
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// Returns a group at the requested time, and at the end if the pass needs that.
    async fn saved_group(
        &self,
        group: GroupId,
        pass: Pass,
    ) -> backup::Result<Option<(GroupState, Option<GroupState>)>> {
        let files = self.repository.group(group);
        let Some(then) = files.state_at(self.at).await? else {
            return Ok(None);
        };
        let latest = match self.at.filter(|_| pass == Pass::Mail) {
            Some(_) => files.state_at(None).await?,
            None => None,
        };
        Ok(Some((then, latest)))
    }

    /// Runs a pass on one account and reports the outcome.
    ///
    /// # Errors
    /// Only when the client has disconnected.
    async fn visit(&self, group: &SavedGroup<'_>, id: AccountId, pass: Pass) -> Result<(), StoreError> {
        let address = group.then.address_of(id).cloned();
        let mut target = Target::new(address, group.then.as_of(), self.progress.clone());
        let outcome = match group.then.account(id).await {
            Ok(None) => return Ok(()),
            Ok(Some(mut state)) => {
                state.damage.extend(group.unrecorded.iter().cloned());
                self.restore_if_missing(&mut target, (group, &state), pass).await
            }
            Err(backup::Error::Unrestorable(files)) => {
                target.step.lost = group.then.messages_of(id);
                target.fail(format!("account {id} cannot be read from the backup"));
                files.iter().for_each(|damage| target.fail(damage.to_string()));
                Ok(true)
            }
            Err(error) => Err(store_error(error)),
        };
        match (pass, outcome) {
            (Pass::Accounts, _) if target.step.address.is_none() => Ok(()),
            (Pass::Accounts, _) => target.report_progress().await,
            (Pass::Mail, Ok(false)) => Ok(()),
            (Pass::Mail, Err(StoreError::Rejected(Rejection::AddressTaken))) => {
                target.step.skipped = std::mem::take(&mut target.step.waiting);
                target.fail(format!(
                    "another account has this address and is left alone; restore account {id} with --to"
                ));
                target.finish(None).await
            }
            (Pass::Mail, outcome) => target.finish(outcome.as_ref().err()).await,
        }
    }

    /// Returns whether anything of the account was missing.
    async fn restore_if_missing(
        &self,
        target: &mut Target,
        (group, state): (&SavedGroup<'_>, &backup::AccountState),
        pass: Pass,
    ) -> Result<bool, StoreError> {
        let account = &tables::account(&state.rows)?;
        (target.step.address, target.step.as_of) = (Some(account.address.clone()), state.as_of);
        if matches!(account.state, AccountState::Removed { .. }) {
            return Ok(false);
        }
        let wanted = match pass {
            Pass::Accounts => Vec::new(),
            Pass::Mail => self.wanted(&state.rows, target)?,
        };
        // The same account may exist under another address.
        let same = self.service.existing_account(account.id).await?;
        if same.is_some_and(|same| same.address != account.address) {
            return Ok(false);
        }
        let holder = self.service.account_with(&account.address).await?;
        if let Some(successor) = group.successors.get(&account.id)
            && !holder
                .as_ref()
                .is_some_and(|holder| continues(holder, account.id))
        {
            report_successor(target, account, successor);
            return Ok(true);
        }
        let latest = match &group.latest {
            // An unreadable newest state is treated as unknown, which is safe.
            Some(latest) => latest.account(account.id).await.ok().flatten(),
            None => None,
        };
        let saved = Saved {
            id: account.id,
            account,
            state,
            group: &group.then,
            known: self.known(state, latest.as_ref()),
        };
        let existing = match holder {
            Some(existing) if lacks_mail(&existing, account.id)? => Some(existing),
            Some(_) => return Ok(false),
            None => self.create_account(saved, &account.address).await?,
        };
        match (pass, existing) {
            (Pass::Mail, existing) => self.restore(target, saved, existing.as_ref(), wanted).await?,
            (Pass::Accounts, Some(existing)) if existing.is_being_restored() => {
                target.id = existing.id;
                self.add_aliases(target, saved).await?;
            }
            (Pass::Accounts, _) => {}
        }
        Ok(true)
    }
}

/// Reports that a saved account was restored earlier and has another address here. It may have been renamed or be a copy,
/// so the operator decides whether there is to be a second one.
fn report_successor(target: &mut Target, saved: &Account, (current, restoration): &(Address, Restoration)) {
    let (id, address) = (saved.id, &saved.address);
    let messages = std::mem::take(&mut target.step.waiting);
    if restoration.is_complete && restoration.partial_at.is_none() {
        target.note(&format!(
            "already restored, and now named {current}; for a second account, use `{id} --to {address}` instead of --all"
        ));
    } else {
        target.step.skipped = messages;
        target.fail(format!(
            "restored in part, and now named {current}; to complete it, use `{id} --to {current}` instead of --all"
        ));
    }
}

/// Returns the accounts of a group, without those of which another group has a newer state.
fn current_accounts(coverage: &Coverage, group: GroupId, state: &GroupState) -> Vec<AccountId> {
    let mut accounts = state.accounts();
    accounts.retain(|account| !coverage.is_superseded(group, *account));
    accounts
}

/// Returns whether the account at a saved account's address is an unfinished or partial restore of it.
///
/// # Errors
/// [`Rejection::AddressTaken`] if it is unrelated.
fn lacks_mail(existing: &Account, saved: AccountId) -> Result<bool, StoreError> {
    match existing
        .restoration
        .filter(|restoration| restoration.of == Some(saved))
    {
        Some(restoration) => Ok(!restoration.is_complete || restoration.partial_at.is_some()),
        None if existing.id == saved => Ok(false),
        None => Err(Rejection::AddressTaken.into()),
    }
}
