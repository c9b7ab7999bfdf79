//! Finding an account in a backup, by id or by address.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;
use mailstore::account::AccountState::Removed;
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::Domain;
use mailstore::slots::SlotState;
use mailstore::time::Timestamp;
use mailstore::{AccountId, Slot};
use mailstore_engine::read;

use crate::error::{Error, Result};
use crate::header::HeaderLog;
use crate::names::{RunName, Timeline};
use crate::reader::GroupReader;
use crate::repository::{GroupFiles, REQUESTS_MAX, Repository};
use crate::run::Run;
use crate::state::{AccountState, Accounts, GroupState, StateQuery};

/// A run, and the reader of its group.
struct GroupRun {
    reader: Arc<GroupReader>,
    line: Timeline,
    name: RunName,
}

impl GroupFiles {
    /// Returns the group's state at a point in time, or `None` if nothing was backed up by then.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] when no run can be read, or when the destination does not respond.
    pub async fn state_at(&self, at: Option<Timestamp>) -> Result<Option<GroupState>> {
        let accounts = Accounts::All;
        GroupReader::open(self.clone()).await?.state(StateQuery { at, accounts }).await
    }

    /// Returns the group's domains that had settings at a point in time. One whose slot has moved can also be in another group.
    ///
    /// # Errors
    /// As [`state_at`](Self::state_at).
    pub async fn domains_at(&self, at: Option<Timestamp>) -> Result<Vec<Domain>> {
        let accounts = Accounts::None;
        let state = GroupReader::open(self.clone()).await?.state(StateQuery { at, accounts }).await?;
        state.map_or(Ok(Vec::new()), |state| state.domains())
    }

    /// Returns the state of every slot that a move had touched when the last complete run began. With an account, the runs of
    /// single accounts count too.
    ///
    /// # Errors
    /// When that run is damaged, or the destination does not respond.
    pub async fn slots_of_last_run(&self, account: Option<AccountId>) -> Result<Vec<(Slot, SlotState)>> {
        let runs =
            self.catalog().await?.runs().into_iter().filter(|(_, run)| run.is_complete || account.is_some());
        let Some((line, name)) = runs.max_by_key(|(line, run)| (*line, run.from.index)) else {
            return Ok(Vec::new());
        };
        let header = HeaderLog::of(&self.run(line, &name).await?.header);
        Ok(read::slot_states(&header.at_start())?)
    }
}

impl Repository {
    /// Returns an account as it was, with the damage that was met on the way. Without a time, an account that has been purged
    /// is returned as it was last saved.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if damage may be hiding the account, else [`Error::NoSuchAccount`].
    pub async fn account_at(
        &self,
        id: AccountId,
        at: Option<Timestamp>,
    ) -> Result<(AccountState, GroupState)> {
        let readers = self.readers().await?;
        match self.newest_state(&readers, id, at).await? {
            Some(found) => Ok(found),
            None => self.account_last_seen(&readers, id, at).await,
        }
    }

    /// Returns the login address of an account at a point in time; `None` if it did not exist then, or cannot be read.
    pub async fn address_at(&self, id: AccountId, at: Option<Timestamp>) -> Result<Option<Address>> {
        match self.newest_state(&self.readers().await?, id, at).await {
            Ok(Some((found, _))) => Ok(read::account(&found.rows)?
                .filter(
                    |account| !matches!(account.state, Removed { purge_after } if purge_after <= found.as_of),
                )
                .map(|account| account.address)),
            Ok(None) | Err(Error::Unrestorable(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn newest_state(
        &self,
        readers: &[Arc<GroupReader>],
        id: AccountId,
        at: Option<Timestamp>,
    ) -> Result<Option<(AccountState, GroupState)>> {
        let mut candidates = Vec::new();
        for reader in readers {
            let mut runs = runs_before(std::slice::from_ref(reader), at).into_iter();
            let newest = match runs.find(|run| run.name.is_complete) {
                Some(newest) => readable(&newest).await?,
                None => None,
            };
            candidates.push((newest.is_some_and(|run| run.account(id).is_some()), reader));
        }
        // The logs of the other groups are read only if the account is new or has moved since.
        candidates.sort_by_key(|(is_listed, _)| !is_listed);
        let mut newest: Option<(AccountState, GroupState)> = None;
        let mut is_released = false;
        for (is_listed, reader) in candidates {
            if (is_listed || newest.is_none())
                && let Some(state) = state_with(reader, id, at).await?
            {
                is_released |= matches!(
                    state.slot_state(id.slot())?,
                    Some(SlotState::Released { to: Some(_), .. } | SlotState::Arriving { .. })
                );
                if let Some(found) = state.account(id).await?
                    && newest.as_ref().is_none_or(|newest| newest.0.as_of < found.as_of)
                {
                    newest = Some((found, state));
                }
            }
        }
        if newest.is_none() && is_released {
            return self.handed_over_account(id, at).await;
        }
        Ok(newest)
    }

    async fn handed_over_account(
        &self,
        id: AccountId,
        at: Option<Timestamp>,
    ) -> Result<Option<(AccountState, GroupState)>> {
        let coverage = self.coverage(at, None).await?;
        for handover in coverage.handovers.iter().filter(|handover| handover.slots.contains(&id.slot())) {
            let state = self.handed_over(handover, at).await?;
            if let Some(found) = state.account(id).await? {
                return Ok(Some((found, state)));
            }
        }
        Ok(None)
    }

    async fn account_last_seen(
        &self,
        readers: &[Arc<GroupReader>],
        id: AccountId,
        at: Option<Timestamp>,
    ) -> Result<(AccountState, GroupState)> {
        let damage = self.coverage(at, None).await?.damage;
        let runs = if at.is_none() { runs_before(readers, None) } else { Vec::new() };
        for run in runs {
            if readable(&run).await?.is_some_and(|run| run.account(id).is_some())
                && let Some(state) = state_with(&run.reader, id, Some(run.name.ended)).await?
                && let Some(mut found) = state.account(id).await?
            {
                // A newer state may exist in the unreadable files.
                found.is_truncated |= !damage.is_empty();
                found.damage.extend(damage);
                return Ok((found, state));
            }
        }
        Err(not_found(damage))
    }

    /// Returns the account that had this login address when it was last backed up before a point in time.
    pub async fn account_named(&self, address: &Address, at: Option<Timestamp>) -> Result<Option<AccountId>> {
        let mut removed = None;
        for run in runs_before(&self.readers().await?, at) {
            let accounts = readable(&run).await?.unwrap_or_default().accounts;
            for account in accounts.iter().filter(|account| account.address == *address) {
                if !account.is_removed {
                    return Ok(Some(account.id));
                }
                removed.get_or_insert(account.id);
            }
        }
        Ok(removed)
    }

    /// Returns the accounts that have had a login address up to a point in time, the latest first; at least one. Reads all
    /// runs, and all entries after the newest ones.
    ///
    /// # Errors
    /// As [`account_at`](Self::account_at).
    pub async fn owners_of(&self, address: &Address, at: Option<Timestamp>) -> Result<Vec<AccountId>> {
        let mut seen = Vec::new();
        for runs in runs_before(&self.readers().await?, at).chunks(REQUESTS_MAX) {
            let reads: Vec<_> = runs.iter().map(readable).collect();
            for (GroupRun { name, .. }, run) in runs.iter().zip(try_join_all(reads).await?) {
                let owners = run
                    .unwrap_or_default()
                    .accounts
                    .into_iter()
                    .filter(|account| account.address == *address);
                seen.extend(owners.map(|account| (name.ended, account.id)));
            }
        }
        let coverage = self.coverage(at, None).await?;
        for group in &coverage.groups {
            if let Some(state) = self.group(*group).state_at(at).await? {
                seen.extend(assignments(&state, address)?);
            }
        }
        for handover in &coverage.handovers {
            seen.extend(assignments(&self.handed_over(handover, at).await?, address)?);
        }
        seen.sort_unstable();
        let mut owners = Vec::new();
        for (_, id) in seen.into_iter().rev() {
            if !owners.contains(&id) {
                owners.push(id);
            }
        }
        if owners.is_empty() { Err(not_found(coverage.damage)) } else { Ok(owners) }
    }

    async fn readers(&self) -> Result<Vec<Arc<GroupReader>>> {
        let mut readers = Vec::new();
        for group in self.groups().await? {
            readers.push(GroupReader::open(self.group(group)).await?);
        }
        Ok(readers)
    }
}

/// Returns when the log after a run gave a login address to which account.
fn assignments(state: &GroupState, address: &Address) -> Result<Vec<(Timestamp, AccountId)>> {
    let mut found = Vec::new();
    for id in state.accounts() {
        let earlier = state.lineage(id.slot()).filter_map(|(_, source)| source.state.as_ref());
        let subject = Subject::Account(id);
        for saved in earlier.chain([state]).flat_map(|state| state.entries_of(&subject)) {
            let assigned = match saved.entry()?.command {
                Command::Account(AccountCommand::Create(new)) => new.address,
                Command::Account(AccountCommand::SetAddress(new)) => new,
                _ => continue,
            };
            if assigned == *address {
                found.push((saved.time, id));
            }
        }
    }
    Ok(found)
}

/// Returns the runs that had ended by a point in time, the newest first.
fn runs_before(readers: &[Arc<GroupReader>], at: Option<Timestamp>) -> Vec<GroupRun> {
    let mut runs = Vec::new();
    for reader in readers {
        let ended = reader.catalog.runs().into_iter().filter(|(_, run)| at.is_none_or(|at| run.ended <= at));
        runs.extend(ended.map(|(line, name)| GroupRun { reader: Arc::clone(reader), line, name }));
    }
    runs.sort_by_key(|run| std::cmp::Reverse(run.name.ended));
    runs
}

async fn readable(run: &GroupRun) -> Result<Option<Run>> {
    match run.reader.files.run(run.line, &run.name).await {
        Err(error) if error.is_loss() => Ok(None),
        read => read.map(Some),
    }
}

/// Returns a group's state with the entries of one account.
async fn state_with(
    reader: &Arc<GroupReader>,
    id: AccountId,
    at: Option<Timestamp>,
) -> Result<Option<GroupState>> {
    let accounts = Accounts::One(id);
    match reader.state(StateQuery { at, accounts }).await {
        // An unreadable group matters only if no other has the account. The coverage reports it then.
        Err(Error::Unrestorable(_)) => Ok(None),
        state => state,
    }
}

fn not_found(damage: BTreeSet<crate::Damage>) -> Error {
    if damage.is_empty() { Error::NoSuchAccount } else { Error::Unrestorable(damage.into_iter().collect()) }
}
