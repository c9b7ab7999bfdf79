//! Finding an account in a backup, by id or by address.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;
use futures::{StreamExt, stream};
use mailstore::account::AccountState::Removed;
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::Domain;
use mailstore::forwarding::ForwardingCommand;
use mailstore::slots::SlotState;
use mailstore::time::Timestamp;
use mailstore::{AccountId, Slot};
use mailstore_engine::read;

use crate::error::{Damage, Error, Result};
use crate::header::HeaderLog;
use crate::log::{self, SavedEntry};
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
    /// is returned as it was last saved, by a run or by the log.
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
        let mut damage = self.coverage(at, None).await?.damage;
        if at.is_some() {
            return Err(not_found(damage));
        }
        let (times, unreadable) = last_moments(readers, id).await?;
        let mut last = last_in_runs(readers, id).await?;
        for time in times.into_iter().rev() {
            if let Some(logged) = self.newest_state(readers, id, Some(time)).await? {
                if last.as_ref().map_or(Ok(true), |(in_run, _)| is_later(&logged.0, in_run))? {
                    last = Some(logged);
                }
                break;
            }
        }
        // A newer state may exist in the unreadable files.
        let since = last.as_ref().map_or(Timestamp(0), |(found, _)| found.as_of);
        damage.extend(unreadable.into_iter().filter(|(time, _)| *time > since).map(|(_, damage)| damage));
        let Some((mut found, state)) = last else {
            return Err(not_found(damage));
        };
        found.is_truncated |= !damage.is_empty();
        found.damage.extend(damage);
        Ok((found, state))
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
    /// runs, and all entries after the oldest ones.
    ///
    /// # Errors
    /// As [`account_at`](Self::account_at).
    pub async fn owners_of(&self, address: &Address, at: Option<Timestamp>) -> Result<Vec<AccountId>> {
        let mut seen = Vec::new();
        let readers = self.readers().await?;
        for runs in runs_before(&readers, at).chunks(REQUESTS_MAX) {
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
        let unreadable = scan_logs(&readers, |saved| {
            if at.is_none_or(|at| saved.time <= at)
                && let Subject::Account(id) = saved.subject()?
                && assigned_address(saved.entry()?.command).as_ref() == Some(address)
            {
                seen.push((saved.time, id));
            }
            Ok(())
        })
        .await?;
        seen.sort_unstable();
        let mut owners = Vec::new();
        for (_, id) in seen.into_iter().rev() {
            if !owners.contains(&id) {
                owners.push(id);
            }
        }
        if !owners.is_empty() {
            return Ok(owners);
        }
        let mut damage = self.coverage(at, None).await?.damage;
        if at.is_none() {
            damage.extend(unreadable.into_iter().map(|(_, damage)| damage));
        }
        Err(not_found(damage))
    }

    async fn readers(&self) -> Result<Vec<Arc<GroupReader>>> {
        let mut readers = Vec::new();
        for group in self.groups().await? {
            readers.push(GroupReader::open(self.group(group)).await?);
        }
        Ok(readers)
    }
}

/// Returns the login address that a command gives to its account.
fn assigned_address(command: Command) -> Option<Address> {
    match command {
        Command::Account(AccountCommand::Create(new)) => Some(new.address),
        Command::Account(AccountCommand::SetAddress(new)) => Some(new),
        Command::Account(AccountCommand::Forwarding(ForwardingCommand::MakeTeam { creates, .. })) => creates,
        _ => None,
    }
}

/// Visits every entry that follows a run. Returns the log files that cannot be read, each with the time of its end.
async fn scan_logs(
    readers: &[Arc<GroupReader>],
    mut visit: impl FnMut(&SavedEntry) -> Result<()> + Send,
) -> Result<Vec<(Timestamp, Damage)>> {
    let mut unreadable = Vec::new();
    for reader in readers {
        let mut segments = Vec::new();
        for (line, files) in &reader.catalog.lines {
            let Some(oldest) = files.runs.iter().map(|run| run.from.index).min() else { continue };
            segments.extend(
                files.segments.iter().filter(|name| name.last.index > oldest).map(|name| (*line, *name)),
            );
        }
        let files = &reader.files;
        let mut reads = stream::iter(segments)
            .map(|(line, name)| async move { (line, name, files.segment(line, &name).await) })
            .buffered(REQUESTS_MAX);
        while let Some((line, name, entries)) = reads.next().await {
            match entries {
                Ok(entries) => entries.iter().try_for_each(&mut visit)?,
                Err(error) => {
                    unreadable.push((name.time, files.damage_from(&log::path(line, &name), error)?))
                }
            }
        }
    }
    Ok(unreadable)
}

/// Returns the times at which the log may last have had an account: just before each purge, since one can be rejected or followed by a
/// restore, and at its last entry. Also returns what [`scan_logs`] does.
async fn last_moments(
    readers: &[Arc<GroupReader>],
    id: AccountId,
) -> Result<(BTreeSet<Timestamp>, Vec<(Timestamp, Damage)>)> {
    let mut times = BTreeSet::new();
    let mut last = None::<Timestamp>;
    let unreadable = scan_logs(readers, |saved| {
        if saved.subject()? == Subject::Account(id) {
            last = last.max(Some(saved.time));
            if saved.entry()?.command == Command::Account(AccountCommand::Purge) {
                times.insert(Timestamp(saved.time.0.saturating_sub(1)));
            }
        }
        Ok(())
    })
    .await?;
    times.extend(last);
    Ok((times, unreadable))
}

/// Returns an account as of the newest run that has it.
async fn last_in_runs(
    readers: &[Arc<GroupReader>],
    id: AccountId,
) -> Result<Option<(AccountState, GroupState)>> {
    for run in runs_before(readers, None) {
        if readable(&run).await?.is_some_and(|run| run.account(id).is_some())
            && let Some(state) = state_with(&run.reader, id, Some(run.name.ended)).await?
            && let Some(found) = state.account(id).await?
        {
            return Ok(Some((found, state)));
        }
    }
    Ok(None)
}

/// Returns whether the state from the log is the later one. A run may have read the account long before it ended.
fn is_later(logged: &AccountState, in_run: &AccountState) -> Result<bool> {
    Ok(logged.as_of >= in_run.as_of
        || (logged.group == in_run.group
            && read::applied_index(&logged.rows)? > read::applied_index(&in_run.rows)?))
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

fn not_found(damage: BTreeSet<Damage>) -> Error {
    if damage.is_empty() { Error::NoSuchAccount } else { Error::Unrestorable(damage.into_iter().collect()) }
}
