//! Accounts as they were at a point in time: the rows of a run with the later log entries applied.
//!
//! Damage is worked around where an older run or another copy allows, and is always reported with the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, MessageCommand, Subject};
use mailstore::domain::{Domain, DomainCommand, Hosting};
use mailstore::slots::SlotState;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, Slot};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply_in_group, read};
use prost::Message;
use tokio::sync::OnceCell;

use crate::error::{Damage, Error, Result};
use crate::handover::{Cut, MoveKey, MoveSource};
use crate::header::HeaderLog;
use crate::log::{self, SavedEntry};
use crate::names::{RunName, Timeline};
use crate::reader::GroupReader;
use crate::repository::REQUESTS_MAX;
use crate::rows::WireRows;
use crate::run::{self, Run, SavedAccount};

/// Upper bound on clock skew between leaders, in milliseconds: no entry after a segment is older than its last one by
/// more.
pub(crate) const CLOCK_SKEW_MAX: u64 = 60_000;

/// Which state of a group to load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StateQuery {
    /// The point in time; `None` for the newest state.
    pub(crate) at: Option<Timestamp>,
    pub(crate) accounts: Accounts,
}

/// The accounts whose log entries are kept in memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Accounts {
    None,
    One(AccountId),
    All,
}

impl StateQuery {
    fn includes(&self, time: Timestamp) -> bool {
        self.at.is_none_or(|at| time <= at)
    }
}

/// A group's state at a point in time.
pub struct GroupState {
    pub(crate) reader: Arc<GroupReader>,
    pub(crate) wanted: StateQuery,
    /// The release before which the log is to end, and its time if the log has it.
    pub(crate) cut: Option<Cut>,
    pub(crate) released: Option<Timestamp>,
    /// The index of the first entry that does not count. States that share a log end at different releases.
    pub(crate) end: u64,
    /// The former states of the slots that have arrived since the run began.
    pub(crate) move_sources: BTreeMap<MoveKey, MoveSource>,
    pub(crate) line: Timeline,
    pub(crate) name: RunName,
    pub(crate) run: Arc<Run>,
    /// Accounts that were backed up individually after the run, and when.
    newer: BTreeMap<AccountId, (Timestamp, SavedAccount)>,
    pub(crate) header: Arc<HeaderLog>,
    entries: Arc<BTreeMap<Subject, Vec<SavedEntry>>>,
    /// A summary of the entries after a gap in the log. They cannot be applied: their UIDs may refer to other messages.
    pub(crate) after_gap: Arc<BTreeMap<AccountId, AfterGap>>,
    pub(crate) as_of: Timestamp,
    pub(crate) damage: BTreeSet<Damage>,
    /// Whether damage keeps the state from reaching the requested time.
    pub(crate) is_truncated: bool,
    /// The same state built from the previous run, for accounts whose rows are lost.
    fallback: OnceCell<Option<Box<GroupState>>>,
    /// See [`Self::origins`].
    origins: OnceCell<Vec<GroupId>>,
}

#[derive(Clone, Default)]
pub(crate) struct AfterGap {
    created_as: Option<Address>,
    messages: u64,
}

/// An account's state at a point in time.
#[derive(Debug)]
pub struct AccountState {
    /// The group that owned the account.
    pub group: GroupId,
    /// The account's rows, for the functions of [`mailstore_engine::read`].
    pub rows: MemoryRows,
    /// The time of this state: the backup has no later change, or none was requested.
    pub as_of: Timestamp,
    /// The files that should have gone into the rows and could not be read.
    pub damage: BTreeSet<Damage>,
    /// Whether the rows may lack changes because of that damage.
    pub is_truncated: bool,
    /// How many messages are known to have arrived with those changes.
    pub lost_messages: u64,
    /// The bodies that the applied entries added.
    pub(crate) added: Vec<BlobId>,
}

impl GroupReader {
    /// Loads the group from the newest run that can be read. Returns `None` if no run had ended by the requested time.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if none of them can be read.
    pub(crate) async fn state(self: &Arc<Self>, wanted: StateQuery) -> Result<Option<GroupState>> {
        let mut runs = self.catalog.runs();
        runs.retain(|(_, run)| wanted.includes(run.ended));
        // Runs of single accounts serve as the base only if nothing else does.
        runs.sort_by_key(|(_, run)| !run.is_complete);
        let mut state = self.state_from(runs, wanted, None).await?;
        if let Some(state) = &mut state {
            let slots = state.header.arrived_slots().collect();
            state.load_move_sources(&self.sources, slots, wanted).await?;
        }
        Ok(state)
    }

    pub(crate) async fn state_from(
        self: &Arc<Self>,
        runs: Vec<(Timeline, RunName)>,
        wanted: StateQuery,
        cut: Option<Cut>,
    ) -> Result<Option<GroupState>> {
        let mut damage = BTreeSet::new();
        let mut needed = 0;
        let mut base = None::<(Timeline, RunName, Run)>;
        let mut newer = BTreeMap::new();
        for (line, name) in runs {
            let is_older = |base: &RunName| name.is_complete || (base.is_complete && name < *base);
            if base.as_ref().is_some_and(|(_, base, _)| is_older(base)) {
                continue;
            }
            match self.files.run(line, &name).await {
                Ok(run) if base.is_none() => base = Some((line, name, run)),
                Ok(run) => {
                    for account in run.accounts {
                        newer.entry(account.id).or_insert((name.ended, account));
                    }
                }
                Err(error) => {
                    damage.insert(self.files.damage_from(&run::path(line, &name), error)?);
                    needed = needed.max(name.from.index);
                }
            }
        }
        let Some((line, name, run)) = base else {
            return if damage.is_empty() {
                Ok(None)
            } else {
                Err(Error::Unrestorable(damage.into_iter().collect()))
            };
        };
        newer.retain(|id, (_, newer)| run.account(*id).is_none_or(|saved| saved.index < newer.index));
        let mut header = HeaderLog::of(&run.header);
        let mut state = GroupState {
            reader: Arc::clone(self),
            wanted,
            cut,
            released: None,
            end: u64::MAX,
            move_sources: BTreeMap::new(),
            line,
            name,
            run: Arc::new(run),
            newer,
            header: Arc::default(),
            entries: Arc::default(),
            after_gap: Arc::default(),
            as_of: name.ended,
            damage,
            is_truncated: false,
            fallback: OnceCell::new(),
            origins: OnceCell::new(),
        };
        let reached = state.load_entries().await?;
        state.is_truncated |= reached < needed;
        for step in state.entries_of(&Subject::Header) {
            header.apply(step)?;
        }
        state.header = Arc::new(header);
        Ok(Some(state))
    }
}

impl GroupState {
    /// Returns the same state without its move sources. The run and the log are not copied.
    pub(crate) fn share(&self) -> Self {
        Self {
            reader: Arc::clone(&self.reader),
            move_sources: BTreeMap::new(),
            run: Arc::clone(&self.run),
            newer: self.newer.clone(),
            header: Arc::clone(&self.header),
            entries: Arc::clone(&self.entries),
            after_gap: Arc::clone(&self.after_gap),
            damage: self.damage.clone(),
            fallback: OnceCell::new(),
            origins: OnceCell::new(),
            ..*self
        }
    }

    /// Reads the log up to the requested time. Returns the index up to which it has no gap.
    async fn load_entries(&mut self) -> Result<u64> {
        let reader = Arc::clone(&self.reader);
        let wanted = self.wanted;
        let line = self.line;
        let last_time = wanted.at.map(|at| at.0.saturating_add(CLOCK_SKEW_MAX));
        let mut segments = reader.catalog.log_after(line, &self.name);
        let last = segments.iter().position(|segment| last_time.is_some_and(|last| segment.time.0 > last));
        segments.truncate(last.map_or(usize::MAX, |last| last + 1));
        let files = &reader.files;
        let reads =
            stream::iter(segments).map(|name| async move { (name, files.segment(line, &name).await) });
        let mut reads = reads.buffered(REQUESTS_MAX);
        // Two leaders may have archived the same entries, so files can overlap and substitute for each other.
        let mut reached = self.name.from.index;
        let mut seen = self.name.from.index;
        let mut unreadable = Vec::new();
        let mut time_reached = Timestamp(0);
        while self.released.is_none()
            && let Some((name, entries)) = reads.next().await
        {
            let entries = match entries {
                Ok(entries) => entries,
                Err(error) => {
                    unreadable.push((name, files.damage_from(&log::path(line, &name), error)?));
                    continue;
                }
            };
            let is_contiguous = name.first <= reached + 1;
            let indexes = seen + 1..=reader.catalog.last_index.unwrap_or(u64::MAX);
            for entry in entries.into_iter().filter(|entry| indexes.contains(&entry.index)) {
                self.keep(entry, is_contiguous)?;
            }
            seen = seen.max(name.last.index);
            if is_contiguous {
                reached = seen;
                time_reached = time_reached.max(name.time);
            }
        }
        unreadable.retain(|(name, _)| name.last.index > reached && wanted.includes(time_reached));
        self.is_truncated = !unreadable.is_empty();
        self.damage.extend(unreadable.into_iter().map(|(_, damage)| damage));
        Ok(reached)
    }

    fn keep(&mut self, entry: SavedEntry, is_contiguous: bool) -> Result<()> {
        if let Some(cut) = self.cut
            && self.released.is_none()
        {
            self.released = cut.is_release(&entry)?.then_some(entry.time);
        }
        if self.released.is_some() {
            return Ok(());
        }
        let is_in_time = self.wanted.includes(entry.time);
        if is_in_time && is_contiguous {
            self.as_of = self.as_of.max(entry.time);
        }
        let subject = entry.subject()?;
        let account = match (&subject, self.wanted.accounts) {
            (Subject::Header, _) => None,
            (Subject::Domain(_), _) => match entry.entry()?.command {
                Command::Domain(
                    DomainCommand::Create(..)
                    | DomainCommand::Configure(_)
                    | DomainCommand::Claim
                    | DomainCommand::Remove,
                ) => None,
                _ => return Ok(()),
            },
            (Subject::Account(id), Accounts::All) => Some(*id),
            (Subject::Account(id), Accounts::One(wanted)) if *id == wanted => Some(*id),
            (Subject::Account(_), Accounts::One(_) | Accounts::None) | (Subject::Address(_), _) => {
                return Ok(());
            }
        };
        if is_contiguous {
            Arc::make_mut(&mut self.entries).entry(subject).or_default().push(entry);
        } else if let Some(id) = account
            && is_in_time
            && self.saved(id).is_none_or(|saved| saved.index < entry.index)
        {
            let after_gap = Arc::make_mut(&mut self.after_gap).entry(id).or_default();
            match entry.entry()?.command.without_context() {
                Command::Account(AccountCommand::Create(new)) => {
                    after_gap.created_as = Some(new.address.clone())
                }
                Command::Message(MessageCommand::Deliver(delivery)) => {
                    after_gap.messages += delivery.copies.len() as u64
                }
                command => after_gap.messages += command.new_blobs().len() as u64,
            }
        }
        Ok(())
    }

    /// Returns the accounts that may have existed, in ascending order.
    #[must_use]
    pub fn accounts(&self) -> Vec<AccountId> {
        let listed = self.run.accounts.iter().map(|account| account.id);
        let changed = self.entries.keys().filter_map(|subject| match subject {
            Subject::Account(account) => Some(*account),
            Subject::Address(_) | Subject::Domain(_) | Subject::Header => None,
        });
        let others = self.newer.keys().chain(self.after_gap.keys()).copied();
        let inherited = self.move_sources.values().flat_map(MoveSource::accounts);
        let all: BTreeSet<_> = listed.chain(changed).chain(others).chain(inherited).collect();
        all.into_iter().collect()
    }

    /// Returns the domains that had settings. The run may already reflect some of the entries, which set values and can be repeated.
    pub fn domains(&self) -> Result<Vec<Domain>> {
        self.domains_after(self.inherited_domains()?)
    }

    /// Applies the run and the log to the domains that have come from other groups.
    pub(crate) fn domains_after(&self, inherited: Vec<Domain>) -> Result<Vec<Domain>> {
        let mut domains: BTreeMap<_, _> = inherited
            .into_iter()
            .chain(self.run.domains.iter().cloned())
            .map(|domain| (Subject::Domain(domain.name.id()), domain))
            .collect();
        for subject in self.entries.keys().filter(|subject| matches!(subject, Subject::Domain(_))) {
            for saved in self.entries_of(subject) {
                let change = match saved.entry()?.command {
                    Command::Domain(DomainCommand::Create(change, _))
                        if domains.get(subject).is_some_and(|known| !change.claims(known)) =>
                    {
                        continue;
                    }
                    Command::Domain(DomainCommand::Claim) => {
                        if let Some(known) = domains.get_mut(subject)
                            && known.settings.hosting == Hosting::Unclaimed
                        {
                            known.settings.hosting = Hosting::On;
                            known.configured = known.configured.max(Some(saved.time));
                        }
                        continue;
                    }
                    Command::Domain(DomainCommand::Create(change, _) | DomainCommand::Configure(change)) => {
                        change
                    }
                    _ => {
                        domains.remove(subject);
                        continue;
                    }
                };
                let domain = domains
                    .entry(subject.clone())
                    .or_insert_with(|| Domain::new(change.name.clone(), saved.time));
                change.apply_to(&mut domain.settings);
                domain.configured = domain.configured.max(Some(saved.time));
            }
        }
        Ok(domains.into_values().collect())
    }

    /// Returns the names of the cluster's API tokens at the time of the run, if this group saves them.
    #[must_use]
    pub fn api_token_names(&self) -> &[String] {
        &self.run.api_token_names
    }

    /// Returns the newest record of an account in a run.
    pub(crate) fn saved(&self, id: AccountId) -> Option<&SavedAccount> {
        self.newer.get(&id).map(|(_, saved)| saved).or_else(|| self.run.account(id))
    }

    /// Returns the address of an account as far as it is known without its rows.
    #[must_use]
    pub fn address_of(&self, id: AccountId) -> Option<&Address> {
        let created_as = || self.after_gap.get(&id)?.created_as.as_ref();
        let inherited =
            || self.lineage(id.slot()).find_map(|(_, source)| source.state.as_ref()?.address_of(id));
        self.saved(id).map(|saved| &saved.address).or_else(created_as).or_else(inherited)
    }

    /// Returns how many messages an account had, as far as that is known without its rows.
    #[must_use]
    pub fn messages_of(&self, id: AccountId) -> u64 {
        self.saved(id).map_or(0, |saved| saved.messages) + self.messages_after_gap(id)
    }

    fn messages_after_gap(&self, id: AccountId) -> u64 {
        self.after_gap.get(&id).map_or(0, |after_gap| after_gap.messages)
    }

    /// Describes what this state may lack without known damage: the group has no manifest, or no log for the requested time.
    #[must_use]
    pub fn unchecked(&self) -> Option<Damage> {
        self.reader.unchecked_at(self.line, &self.name, self.wanted.at)
    }

    /// Returns whether the backup also has a history that a recovery has superseded.
    #[must_use]
    pub fn has_superseded_history(&self) -> bool {
        self.reader.catalog.has_superseded
    }

    /// Returns whether no file of the group is known to be missing or damaged. It reads no item.
    pub async fn has_all_files(&self) -> Result<bool> {
        Ok(self.damage.is_empty() && !self.is_truncated && self.reader.has_all_packs().await?)
    }

    /// Returns what the group had recorded about a slot; `None` if no move had involved both.
    pub fn slot_state(&self, slot: Slot) -> Result<Option<SlotState>> {
        Ok(read::slot_state(&self.header.before(self.end), slot)?)
    }

    /// Returns the time of the last included change.
    #[must_use]
    pub fn as_of(&self) -> Timestamp {
        self.as_of
    }

    /// Returns an account, `None` when the group did not have it then. If its rows are lost, it is built from an older run.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if nothing is left of it, or when the destination does not respond.
    pub async fn account(&self, id: AccountId) -> Result<Option<AccountState>> {
        if self.serves(id.slot())?
            && let Some(inherited) = self.inherited_account(id).await?
        {
            return Ok(read::account(&inherited.rows)?.map(|_| inherited));
        }
        self.own_account(id).await
    }

    /// Returns an account from the runs and the log of this group alone.
    pub(crate) async fn own_account(&self, id: AccountId) -> Result<Option<AccountState>> {
        if !self.serves(id.slot())? {
            return Ok(None);
        }
        let mut damage = BTreeSet::new();
        let mut current = Some(self);
        while let Some(state) = current {
            damage.extend(state.damage.iter().cloned());
            let newer = state.newer.get(&id).map(|(ended, saved)| (*ended, Some(saved)));
            for (saved_at, saved) in newer.into_iter().chain([(state.as_of, state.run.account(id))]) {
                let rows = match state.rows_of(saved).await {
                    Err(Error::Unrestorable(files)) => {
                        damage.extend(files);
                        continue;
                    }
                    rows => rows?,
                };
                let is_first_choice = saved == self.saved(id) && state.name == self.name;
                let (rows, added) = state.replay(id, rows, u64::MAX)?;
                let Some(account) = read::account(&rows)? else {
                    return if is_first_choice && !self.created_after_gap(id) {
                        Ok(None)
                    } else {
                        Err(Error::Unrestorable(damage.into_iter().collect()))
                    };
                };
                let is_behind = !is_first_choice && read::applied_index(&rows)? < self.last_index_of(id);
                let listed = match self.saved(id) {
                    Some(saved) if is_behind => saved.messages,
                    Some(_) | None => 0,
                };
                return Ok(Some(AccountState {
                    group: self.reader.files.group(),
                    rows,
                    as_of: state.as_of.max(saved_at),
                    damage,
                    is_truncated: self.is_truncated || is_behind,
                    lost_messages: self.messages_after_gap(id)
                        + listed.saturating_sub(account.usage.messages),
                    added,
                }));
            }
            current = state.fallback().await?;
        }
        Err(Error::Unrestorable(damage.into_iter().collect()))
    }

    /// Returns the rows of an account as they were after an earlier log entry, if the backup still has that state.
    pub async fn rows_at_index(&self, id: AccountId, index: u64) -> Result<Option<MemoryRows>> {
        let mut current = Some(self);
        while let Some(state) = current {
            let records = [state.saved(id), state.run.account(id)].into_iter();
            for saved in records.filter(|saved| saved.is_none_or(|saved| saved.index <= index)) {
                let rows = match state.rows_of(saved).await {
                    Err(Error::Unrestorable(_)) => continue,
                    rows => state.replay(id, rows?, index)?.0,
                };
                if read::applied_index(&rows)? == Some(index) {
                    return Ok(Some(rows));
                }
            }
            current = state.fallback().await?;
        }
        Ok(None)
    }

    fn created_after_gap(&self, id: AccountId) -> bool {
        self.is_truncated && self.after_gap.get(&id).is_some_and(|after_gap| after_gap.created_as.is_some())
    }

    /// Returns the last entry that is known to have changed an account.
    pub(crate) fn last_index_of(&self, id: AccountId) -> Option<u64> {
        self.entries_of(&Subject::Account(id))
            .last()
            .map(|entry| entry.index)
            .max(self.saved(id).map(|saved| saved.index))
    }

    pub(crate) async fn fallback(&self) -> Result<Option<&Self>> {
        let load = || async {
            let mut runs = self.reader.catalog.runs();
            runs.retain(|(_, run)| run.is_complete && *run < self.name);
            match self.reader.state_from(runs, self.wanted, self.cut).await {
                Err(error) if error.is_loss() => Ok(None),
                state => state.map(|state| state.map(Box::new)),
            }
        };
        Ok(self.fallback.get_or_try_init(load).await?.as_deref())
    }

    /// Returns the rows that a run saved; none for an account that it does not have.
    pub(crate) async fn rows_of(&self, saved: Option<&SavedAccount>) -> Result<MemoryRows> {
        let mut rows = MemoryRows::new();
        let mut lost = Vec::new();
        let Some(saved) = saved else { return Ok(rows) };
        let items = self.reader.packs().await?.items.read(&saved.rows).await?;
        for (name, item) in saved.rows.iter().zip(items) {
            match item.and_then(|item| WireRows::decode(item).ok()) {
                Some(item) => item.add_to(&mut rows),
                None => lost.push(*name),
            }
        }
        if lost.is_empty() {
            Ok(rows)
        } else {
            Err(Error::Unrestorable(self.blame(&lost).await?.into_iter().collect()))
        }
    }

    /// Returns the entries of a subject up to the requested time.
    pub(crate) fn entries_of<'a>(
        &'a self,
        subject: &Subject,
    ) -> impl Iterator<Item = &'a SavedEntry> + use<'a> {
        self.entries
            .get(subject)
            .into_iter()
            .flatten()
            .take_while(|entry| entry.index < self.end && self.wanted.includes(entry.time))
    }

    /// Applies an account's entries up to an index, each under the header as it was then. Also returns the added bodies.
    pub(crate) fn replay(
        &self,
        id: AccountId,
        mut rows: MemoryRows,
        last: u64,
    ) -> Result<(MemoryRows, Vec<BlobId>)> {
        let mut added = Vec::new();
        for saved in self.entries_of(&Subject::Account(id)).take_while(|saved| saved.index <= last) {
            let header = self.header.before(saved.index);
            let entry = saved.entry()?;
            if apply_in_group(&header, &mut rows, saved.index, &entry)?.reply.is_ok() {
                added.extend(entry.command.new_blobs());
            }
            // What a purge leaves of an account with packs is of no use to a restore.
            if read::pack_counters(&rows)?.is_purged {
                rows = MemoryRows::new();
            }
        }
        Ok((rows, added))
    }

    /// Returns the state of every slot that a move has touched.
    pub fn slot_states(&self) -> Result<Vec<(Slot, SlotState)>> {
        Ok(read::slot_states(&self.header.before(self.end))?)
    }

    /// Returns message bodies in the order of `names`, with `None` for lost ones.
    pub async fn bodies(&self, names: &[BlobId]) -> Result<Vec<Option<Bytes>>> {
        let mut bodies = self.reader.packs().await?.items.read(names).await?;
        if bodies.iter().all(Option::is_some) {
            return Ok(bodies);
        }
        for group in self.origins.get_or_try_init(|| self.origins()).await? {
            let origin = self.reader.sources.reader(self.reader.files.sibling(*group)).await?;
            let missing = names.iter().zip(&mut bodies).filter(|(_, body)| body.is_none());
            let (names, slots): (Vec<BlobId>, Vec<_>) = missing.map(|(name, body)| (*name, body)).unzip();
            for (slot, body) in slots.into_iter().zip(origin.packs().await?.items.read(&names).await?) {
                *slot = body;
            }
            if bodies.iter().all(Option::is_some) {
                break;
            }
        }
        Ok(bodies)
    }

    /// Returns the files that explain why these bodies cannot be read.
    pub async fn blame(&self, lost: &[BlobId]) -> Result<BTreeSet<Damage>> {
        self.reader.blame(lost).await
    }
}
