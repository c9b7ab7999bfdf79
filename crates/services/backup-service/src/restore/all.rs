//! Restores all missing accounts, as in a cluster that replaces a lost one.
//!
//! All accounts are created before any mail is restored. Until then mail for all unknown addresses is deferred, and from then on
//! only that of unfinished accounts. Every grantee then exists. Removed accounts are created last, when it is known which domains the backup has.
//! The other nodes take [shares](super::spread) of the work.

use std::collections::BTreeMap;

use account_store::tables;
use backup::{AccountState, Coverage, Damage, GroupState, RecordedForks};
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{Account, Restoration};
use mailstore::address::Address;
use mailstore::domain::{Domain, DomainName};
use mailstore::ports::backup::{RestoreInventory, RestoreStage};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Rejection, StoreError};
use parking_lot::Mutex;
use topology::BackupStep;

use super::removed::{is_former, purge_time};
use super::secured::{SECURED_NOTE, UNCHECKED_NOTE, repeat_securing};
use super::spread::Spread;
use super::successor::{Successors, is_served};
use super::target::Target;
use super::{Outlook, Restorer, Saved};
use crate::error::store_error;
use crate::identity::{continues, only_shares_id};

/// A pass over all accounts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Takes the inventory, and creates each account that is not removed.
    Accounts,
    /// Creates the removed accounts.
    RemovedAccounts,
    /// Restores each account's content. Failures of the earlier passes are retried and reported.
    Mail,
}

impl From<RestoreStage> for Pass {
    fn from(stage: RestoreStage) -> Self {
        match stage {
            RestoreStage::Accounts => Self::Accounts,
            RestoreStage::Mail => Self::Mail,
        }
    }
}

impl Pass {
    /// Returns how many accounts are processed concurrently. All their rows are held in memory.
    fn concurrency(self) -> usize {
        match self {
            Self::Accounts | Self::RemovedAccounts => 16,
            Self::Mail => 4,
        }
    }
}

/// A group in the backup.
pub(super) struct SavedGroup<'a> {
    /// The group's state at the requested time.
    pub(super) then: GroupState,
    /// The group's newest state, if an earlier time was requested.
    pub(super) latest: Option<GroupState>,
    /// Mail that a lost last run or log file named, and whose accounts are unknown.
    pub(super) unrecorded: &'a [Damage],
    /// The accounts that earlier restores have given a new ID.
    pub(super) successors: &'a Successors,
    pub(super) inventory: &'a Mutex<RestoreInventory>,
}

impl Restorer {
    /// Restores all missing accounts. Damage does not stop the rest from being restored.
    pub(super) async fn restore_missing(&self, outlook: &Outlook) -> Result<(), StoreError> {
        let backups = &self.service.backups;
        let cluster = self.repository.cluster();
        let was_deferring = backups.agent()?.state(|state| state.restores.contains(&cluster));
        if self.defers_mail() {
            backups.record(BackupStep::BeginRestore(cluster)).await?;
        }
        let last_group = self.service.last_group(&self.repository);
        let coverage = self.repository.coverage(self.at, last_group).await;
        let coverage = coverage.map_err(store_error)?;
        let mut unrecorded = BTreeMap::new();
        for id in &coverage.groups {
            unrecorded.insert(*id, self.unrecorded_mail(*id).await?);
        }
        let mut unattributed = Target::new(None, Timestamp(0), self.progress.clone());
        let of_groups =
            coverage.damage.iter().chain(&coverage.pending_moves).chain(&coverage.unchecked_groups);
        for damage in of_groups.chain(unrecorded.values().flatten()) {
            unattributed.fail(damage.to_string());
        }
        let forks = self.forks_to_adopt(&mut unattributed).await?;
        self.await_domains(&coverage, &forks).await?;
        let domains = self.saved_domains(&coverage).await?;
        let inventory = RestoreInventory {
            domains: domains.iter().map(|domain| domain.name.clone()).collect(),
            ..RestoreInventory::default()
        };
        if !self.request.is_dry_run {
            self.restore_domains(domains, &mut unattributed).await?;
        }
        let spread = Spread {
            restorer: self,
            coverage: &coverage,
            unrecorded,
            successors: self.successors(|current, saved| current != saved).await?,
            inventory: Mutex::new(inventory),
            report: Mutex::new(unattributed),
        };
        outlook.begin(RestoreStage::Accounts, coverage.accounts, 0);
        spread.run(RestoreStage::Accounts).await?;
        if !self.request.is_dry_run {
            spread.create_removed_accounts().await?;
        }
        let found = spread.inventory.lock().clone();
        // A request that finds no account at all probably lacks `--from`, or names the wrong time.
        let may_lack_accounts = if found.has_accounts {
            found.has_uncreated || spread.report.lock().has_failures()
        } else {
            was_deferring || (!self.is_own && spread.report.lock().has_failures())
        };
        if may_lack_accounts {
            self.await_domains(&coverage, &forks).await?;
        }
        outlook.begin(RestoreStage::Mail, found.missing_accounts, found.messages);
        Box::pin(self.restore_mail(spread, forks, may_lack_accounts)).await
    }

    /// Fills the accounts, and then merges the histories that their cluster had left open.
    async fn restore_mail(
        &self,
        spread: Spread<'_>,
        forks: RecordedForks,
        mut may_lack_accounts: bool,
    ) -> Result<(), StoreError> {
        let has_forks = !forks.open.is_empty();
        let has_accounts = spread.inventory.lock().has_accounts;
        if !has_forks {
            self.settle_deferral(may_lack_accounts, has_accounts, &spread.report).await?;
        }
        spread.run(RestoreStage::Mail).await?;
        let mut report = spread.report;
        if has_forks && !self.request.is_dry_run {
            may_lack_accounts |= !self.adopt(forks, report.get_mut()).await?;
            self.settle_deferral(may_lack_accounts, true, &report).await?;
        }
        let mut report = report.into_inner();
        let found = spread.inventory.into_inner();
        if !found.has_accounts && !has_forks && !report.has_failures() {
            return Err(Rejection::NoSuchAccount.into());
        }
        self.note_missing_tokens(found.tokens, &mut report)?;
        if report.has_failures() || report.has_notes() {
            report.finish(None).await?;
        }
        Ok(())
    }

    /// Returns the domains that have settings.
    async fn saved_domains(&self, coverage: &Coverage) -> Result<Vec<Domain>, StoreError> {
        let mut saved = Vec::new();
        for handover in &coverage.handovers {
            let state = self.repository.handed_over(handover, self.at).await;
            let domains = state.and_then(|state| state.domains()).map_err(store_error)?.into_iter();
            saved.extend(domains.filter(|domain| handover.slots.contains(&domain.name.id().slot())));
        }
        for id in &coverage.groups {
            match self.repository.group(*id).domains_at(self.at).await {
                Ok(domains) => saved.extend(domains),
                // Reported with the group's accounts.
                Err(error) if error.is_loss() => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        Ok(saved)
    }

    /// Restores the settings of domains. They come first, so that no account of a suspended domain is ever open.
    async fn restore_domains(&self, mut saved: Vec<Domain>, report: &mut Target) -> Result<(), StoreError> {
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

    /// Returns a group at the requested time, and at the end if that is later.
    pub(super) async fn saved_group(
        &self,
        group: GroupId,
    ) -> backup::Result<Option<(GroupState, Option<GroupState>)>> {
        let files = self.repository.group(group);
        let Some(then) = files.state_at(self.at).await? else {
            return Ok(None);
        };
        let latest = match self.at {
            Some(_) => files.state_at(None).await?,
            None => None,
        };
        Ok(Some((then, latest)))
    }

    /// Runs a pass on the selected accounts of a group.
    pub(super) async fn visit_group(
        &self,
        group: &SavedGroup<'_>,
        pass: Pass,
        is_selected: impl Fn(AccountId) -> bool,
    ) -> Result<(), StoreError> {
        let mut accounts = group.then.accounts();
        accounts.retain(|id| is_selected(*id));
        group.inventory.lock().merge(RestoreInventory {
            has_accounts: !accounts.is_empty(),
            tokens: group.then.api_token_names().iter().cloned().collect(),
            ..RestoreInventory::default()
        });
        let accounts = stream::iter(accounts).map(Ok);
        accounts.try_for_each_concurrent(pass.concurrency(), |id| self.visit(group, id, pass)).await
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
                self.restore_if_missing(&mut target, group, &mut state, pass).await
            }
            Err(backup::Error::Unrestorable(files)) => {
                target.step.lost = group.then.messages_of(id);
                group.inventory.lock().has_uncreated = true;
                target.fail(format!("account {id} cannot be read from the backup"));
                files.iter().for_each(|damage| target.fail(damage.to_string()));
                Ok(true)
            }
            Err(error) => Err(store_error(error)),
        };
        if outcome.as_ref().is_err_and(|error| *error != Rejection::AddressTaken.into()) {
            group.inventory.lock().has_uncreated = true;
        }
        match (pass, outcome) {
            (Pass::Accounts | Pass::RemovedAccounts, _) if target.step.address.is_none() => Ok(()),
            (Pass::Accounts | Pass::RemovedAccounts, _) => target.report_progress().await,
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
        group: &SavedGroup<'_>,
        state: &mut AccountState,
        pass: Pass,
    ) -> Result<bool, StoreError> {
        let account = &tables::account(&state.rows)?;
        target.step.address = Some(account.address.clone());
        target.step.as_of = state.as_of;
        let purge_after = purge_time(account);
        if pass == Pass::Accounts {
            group.record(account);
            if self.request.is_dry_run {
                group.count_missing(account);
            }
            if purge_after.is_some() || self.request.is_dry_run {
                return Ok(false);
            }
        }
        let wanted = match pass {
            Pass::Accounts | Pass::RemovedAccounts => Vec::new(),
            Pass::Mail => self.wanted(&state.rows, target)?,
        };
        let holder = self.service.account_with(&account.address).await?;
        if !holder.as_ref().is_some_and(|holder| continues(holder, account.id))
            && let Some(is_reported) = self.omit(target, group, account).await?
        {
            return Ok(is_reported);
        }
        if let Some(existing) = &holder
            && !self.lacks_mail(existing, account)?
        {
            return Ok(false);
        }
        let is_new = holder.as_ref().is_none_or(Account::is_being_restored);
        let (latest, note) = group.compare_with_latest(account.id, state, is_new).await?;
        if let (Pass::Mail, Some(note)) = (pass, note) {
            target.note(note);
        }
        let account = &tables::account(&state.rows)?;
        let saved = Saved {
            id: account.id,
            account,
            state,
            group: &group.then,
            known: self.known(state, latest.as_ref()),
            purge_after,
        };
        let existing = match holder {
            Some(existing) => Some(existing),
            None => self.create_account(saved, &account.address).await?,
        };
        if pass != Pass::Mail {
            group.count_missing(account);
        }
        match (pass, existing) {
            (Pass::Mail, existing) => self.restore(target, saved, existing.as_ref(), wanted).await?,
            (_, Some(existing)) if existing.is_being_restored() && is_served(&existing) => {
                target.id = existing.id;
                self.add_aliases(target, saved).await?;
            }
            (Pass::Accounts | Pass::RemovedAccounts, _) => {}
        }
        Ok(true)
    }

    /// Decides on a saved account that does not have its address here. Returns `None` if it is to be created, and otherwise whether
    /// the reason has been added to the report.
    async fn omit(
        &self,
        target: &mut Target,
        group: &SavedGroup<'_>,
        saved: &Account,
    ) -> Result<Option<bool>, StoreError> {
        // The same account may exist under another address, or have lost its address through a removal.
        let same = self.service.existing_account(saved.id).await?;
        let is_elsewhere = |same: &Account| {
            same.address != saved.address || is_former(same) || !(is_served(same) || is_served(saved))
        };
        let successor = match same {
            Some(same) if is_elsewhere(&same) => match self.earlier_restore(&same, saved.id) {
                Some(earlier) => Some((same.address, earlier)),
                None => return Ok(Some(false)),
            },
            // Its creation was interrupted before it got the address.
            Some(same) if same.is_being_restored() && is_served(&same) => None,
            Some(same) => match self.earlier_restore(&same, saved.id) {
                Some(earlier) => Some((same.address, earlier)),
                None => group.successors.get(&saved.id).cloned(),
            },
            None => group.successors.get(&saved.id).cloned(),
        };
        if let Some((current, restoration)) = &successor {
            report_successor(target, saved, current, restoration);
            return Ok(Some(true));
        }
        let has_domain = |name: &DomainName| group.inventory.lock().domains.contains(name);
        Ok(self.report_left_out(target, saved, has_domain).then_some(true))
    }

    /// Returns whether the account at a saved account's address is an unfinished or partial restore of it.
    ///
    /// # Errors
    /// [`Rejection::AddressTaken`] if it is unrelated.
    fn lacks_mail(&self, existing: &Account, saved: &Account) -> Result<bool, StoreError> {
        match self.earlier_restore(existing, saved.id) {
            Some(earlier) => Ok(!earlier.is_complete || earlier.partial_at.is_some()),
            None if existing.id == saved.id && !only_shares_id(existing, saved) => Ok(false),
            None => Err(Rejection::AddressTaken.into()),
        }
    }
}

impl SavedGroup<'_> {
    /// Returns an account's newest state, if an earlier one is being restored, and a note for the operator. The state of a new
    /// account is secured if the newest is.
    async fn compare_with_latest(
        &self,
        id: AccountId,
        state: &mut AccountState,
        is_new: bool,
    ) -> Result<(Option<AccountState>, Option<&'static str>), StoreError> {
        let Some(group) = &self.latest else {
            return Ok((None, None));
        };
        let latest = match group.account(id).await {
            Err(error) if error.is_loss() => return Ok((None, Some(UNCHECKED_NOTE))),
            latest => latest.map_err(store_error)?,
        };
        let is_secured = is_new && repeat_securing(state, latest.iter().map(|latest| &latest.rows), false)?;
        Ok((latest, is_secured.then_some(SECURED_NOTE)))
    }

    fn record(&self, account: &Account) {
        let mut inventory = self.inventory.lock();
        if is_served(account) {
            inventory.domains.extend(DomainName::of(&account.address));
        } else {
            inventory.removed.extend([account.id]);
        }
    }

    fn count_missing(&self, account: &Account) {
        let mut inventory = self.inventory.lock();
        inventory.missing_accounts += 1;
        inventory.messages += account.usage.messages;
    }
}

/// Reports that a saved account was restored earlier and has another address here. It may have been renamed or be a copy,
/// so the operator decides whether there is to be a second one.
fn report_successor(target: &mut Target, saved: &Account, current: &Address, restoration: &Restoration) {
    let id = saved.id;
    let address = &saved.address;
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
