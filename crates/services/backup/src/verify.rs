//! Checking that every account can be restored at every time that a backup offers.
//!
//! Every file is read first. Then the period from each run to the next is loaded with the code that restores it, and the
//! accounts that refer to something unreadable are replayed. Damage that this runs into is a loss; any other is harmless.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, ModSeq};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use packs::file::{self, FileId, Frames, Kind};

use crate::compute::compute;
use crate::coverage::{NO_READABLE_RUN, unsaved};
use crate::error::{Damage, Error, Result};
use crate::handover::MoveSource;
use crate::pack::{HashPrefix, short};
use crate::prune::CONDEMNED;
use crate::reader::GroupReader;
use crate::references::{LOG_REFERENCES, decode_rows, referenced_bodies};
use crate::repository::{GroupFiles, PackFile, REQUESTS_MAX, Repository};
use crate::save::Progress;
use crate::sources::Shortfall;
use crate::state::{Accounts, GroupState, StateQuery};
use crate::{log, names};

/// Maximum number of concurrent pack reads.
const CONCURRENT_PACKS_MAX: usize = 4;
/// Bodies per read when confirming that they are lost.
const BODIES_PER_READ: usize = 64;

/// Something that is wrong with a backup.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A file that a restore needs is damaged or missing.
    File(Damage),
    /// An account cannot be restored completely.
    Account {
        /// The account's login address.
        address: Address,
        /// How many messages are known to be lost; `None` when all are. Zero if the log has a gap whose content is unknown.
        messages: Option<u64>,
        /// The latest point in time that is affected; `None` for the newest state.
        at: Option<Timestamp>,
    },
    /// A file that no restore needs is damaged or missing, or something could not be checked.
    Harmless(Damage),
}

impl Repository {
    /// Reads the whole backup and returns what is wrong with it. `last_group` is the highest group of the caller's
    /// cluster if the backup is its own.
    pub async fn verify(&self, last_group: Option<GroupId>, progress: &Progress) -> Result<BTreeSet<Fault>> {
        let mut faults: BTreeSet<_> = self.verify_marker().await?.into_iter().collect();
        for group in self.groups().await? {
            faults.append(&mut self.group(group).verify(last_group, progress).await?);
            // A cluster that knows its groups is still saving, and fills the end of the log in again itself.
            if last_group.is_none() {
                let unrecorded = self.group(group).unrecorded_mail(None).await?;
                faults.extend(unrecorded.into_iter().map(Fault::File));
            }
        }
        let coverage = self.coverage(None, last_group).await?;
        faults.extend(coverage.damage.into_iter().map(Fault::File));
        faults.extend(coverage.unchecked_groups.map(Fault::File));
        if last_group.is_none() {
            faults.extend(coverage.pending_moves.into_iter().map(Fault::File));
        }
        Ok(faults)
    }
}

impl GroupFiles {
    pub(crate) async fn verify(
        &self,
        last_group: Option<GroupId>,
        progress: &Progress,
    ) -> Result<BTreeSet<Fault>> {
        let is_saving = last_group.is_some();
        let before = self.file_names().await?;
        let faults = self.verify_once(is_saving, progress).await?;
        // The daily pruning may have removed files while they were being read.
        if faults.is_empty() || before.is_subset(&self.file_names().await?) {
            Ok(faults)
        } else {
            self.verify_once(is_saving, progress).await
        }
    }

    async fn file_names(&self) -> Result<HashSet<String>> {
        Ok(self.list("").await?.iter().map(|file| file.location.to_string()).collect())
    }

    async fn verify_once(&self, is_saving: bool, progress: &Progress) -> Result<BTreeSet<Fault>> {
        // Packs are written before the records that refer to them, so the catalog is read first.
        let mut check = Check {
            reader: GroupReader::open(self.clone()).await?,
            is_saving,
            intact: HashSet::new(),
            suspect_rows: HashMap::new(),
            noticed: BTreeMap::new(),
            needed: BTreeSet::new(),
            accounts: BTreeMap::new(),
            half_restored: BTreeMap::new(),
        };
        check.read_packs(progress).await?;
        check.read_records().await?;
        let mut at = None;
        for (_, run) in check.reader.catalog.runs() {
            check.period_until(at).await?;
            at = Some(Timestamp(run.ended.0.saturating_sub(1)));
        }
        Ok(check.faults())
    }

    /// Reads a pack. Returns its intact items, and what is wrong with it.
    async fn verify_pack(
        &self,
        pack: PackFile,
        progress: &Progress,
    ) -> Result<(Vec<BlobId>, Option<Damage>)> {
        let name: String = names::pack(pack.id);
        let id: FileId = pack.id;
        let (index, damage) = self.index_or_rebuilt(&pack).await?;
        let bytes = match self.get(&name).await {
            Err(error) if error.is_loss() => Bytes::new(),
            bytes => bytes?,
        };
        progress.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let has_header =
            Frames::begin(self.key(), Kind::Pack, bytes.clone()).is_some_and(|frames| frames.id == id);
        let key = self.key().cloned();
        let all = index.names().count();
        let intact = compute(move || index.intact(key.as_ref(), &bytes)).await?;
        let detail = match all - intact.len() {
            0 => (!has_header).then(|| "damaged (header)".to_owned()),
            lost => Some(format!("{lost} of {all} items are damaged")),
        };
        Ok((intact, damage.or(detail.map(|detail| self.damage(&name, detail)))))
    }
}

/// The verification of one group.
struct Check {
    reader: Arc<GroupReader>,
    /// Whether the cluster still writes to the backup.
    is_saving: bool,
    /// The items of which some copy can be read.
    intact: HashSet<HashPrefix>,
    /// For items with rows: whether they are half restored, or they or their bodies cannot be read. Most are the same in all runs.
    suspect_rows: HashMap<BlobId, bool>,
    /// All damage, by file.
    noticed: BTreeMap<String, Damage>,
    /// The damage that a restore runs into.
    needed: BTreeSet<Damage>,
    /// The latest loss of each account.
    accounts: BTreeMap<AccountId, Fault>,
    /// Accounts that were saved during their restore, with the latest time at which they were still incomplete.
    half_restored: BTreeMap<Address, Option<Timestamp>>,
}

impl Check {
    fn notice(&mut self, damage: impl IntoIterator<Item = Damage>) {
        self.noticed.extend(damage.into_iter().map(|damage| (damage.file.clone(), damage)));
    }

    async fn read_packs(&mut self, progress: &Progress) -> Result<()> {
        let reader = Arc::clone(&self.reader);
        let files = &reader.files;
        let reads = stream::iter(files.packs().await?).map(|pack| files.verify_pack(pack, progress));
        let mut reads = reads.buffer_unordered(CONCURRENT_PACKS_MAX);
        while let Some(read) = reads.next().await {
            let (intact, damage) = read?;
            self.intact.extend(intact.iter().map(short));
            self.notice(damage);
        }
        Ok(())
    }

    /// Reads the files that no period may need. Each run is read with its period.
    async fn read_records(&mut self) -> Result<()> {
        let reader = Arc::clone(&self.reader);
        let files = &reader.files;
        for (line, of_line) in &reader.catalog.lines {
            let segments = stream::iter(of_line.segments.clone());
            let mut reads = segments
                .map(|name| async move { (name, files.segment(*line, &name).await.err()) })
                .buffer_unordered(REQUESTS_MAX);
            while let Some((name, error)) = reads.next().await {
                self.notice(
                    error.map(|error| files.damage_from(&log::path(*line, &name), error)).transpose()?,
                );
            }
        }
        for (name, kind) in [(CONDEMNED, Kind::Condemned), (LOG_REFERENCES, Kind::LogReferences)] {
            let stored = files.get(name).await;
            match stored.and_then(|bytes| Ok(file::read(files.key(), kind, name, bytes)?)) {
                Ok(_) | Err(Error::Missing { .. }) => {}
                Err(error) => self.notice([files.damage_from(name, error)?]),
            }
        }
        Ok(())
    }

    /// Checks all points in time from the last run before `at` up to `at`.
    async fn period_until(&mut self, at: Option<Timestamp>) -> Result<()> {
        let accounts = Accounts::All;
        let state = match self.reader.state(StateQuery { at, accounts }).await {
            Ok(Some(state)) => state,
            Ok(None) => return Ok(()),
            Err(Error::Unrestorable(files)) => {
                self.needed.extend(files);
                self.needed.insert(unsaved(&self.reader.files, NO_READABLE_RUN));
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let healthy = state.move_sources.values().filter(|source| self.is_healthy_shortfall(source, at));
        let excused: BTreeSet<_> =
            healthy.flat_map(|source| [source.missing_accounts(), source.missing_log()]).collect();
        self.needed.extend(state.damage.difference(&excused).cloned());
        for id in state.accounts() {
            if (state.is_truncated || self.is_suspect(&state, id).await?)
                && let Some((address, messages)) = self.loss_of(&state, id, at, &excused).await?
            {
                self.accounts.entry(id).or_insert(Fault::Account { address, messages, at });
            }
        }
        Ok(())
    }

    /// Returns whether the source of a move lacks changes without having lost any. The check of its own group covers what it has.
    fn is_healthy_shortfall(&self, source: &MoveSource, at: Option<Timestamp>) -> bool {
        match source.shortfall {
            // The target's next run has the accounts, and the backup does not offer them at the times before it.
            Some(Shortfall::Uncovered) => at.is_some(),
            Some(Shortfall::Pending) => at.is_some() || self.is_saving,
            Some(Shortfall::Damaged) | None => false,
        }
    }

    fn is_lost(&self, item: &BlobId) -> bool {
        !self.intact.contains(&short(item))
    }

    /// Returns whether an account may be half restored, or refers to something unreadable that a restore may need.
    async fn is_suspect(&mut self, state: &GroupState, id: AccountId) -> Result<bool> {
        for item in state.saved(id).map(|saved| saved.rows.as_slice()).unwrap_or_default() {
            if !self.suspect_rows.contains_key(item) {
                let rows = self.reader.packs().await?.items.read(&[*item]).await?.pop().flatten();
                let is_sound = |rows: MemoryRows| {
                    let bodies = referenced_bodies(&rows);
                    bodies.is_ok_and(|bodies| !bodies.iter().any(|body| self.is_lost(body)))
                        && !read::account(&rows)
                            .ok()
                            .flatten()
                            .is_some_and(|account| account.is_being_restored())
                };
                let is_suspect = !rows.and_then(|rows| decode_rows(rows).ok()).is_some_and(is_sound);
                self.suspect_rows.insert(*item, is_suspect);
            }
            if self.suspect_rows.get(item) == Some(&true) {
                return Ok(true);
            }
        }
        for entry in state.entries_of(&Subject::Account(id)) {
            let command = entry.entry()?.command;
            // Rows that move in from another group reference bodies that the entry does not.
            if matches!(
                command,
                Command::Rows(_)
                    | Command::Account(
                        AccountCommand::SetRestoration(_) | AccountCommand::FinishRestoration(..)
                    )
            ) || command.new_blobs().iter().any(|body| self.is_lost(body))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Replays an account. Returns its address and its lost messages unless it is complete throughout the period.
    async fn loss_of(
        &mut self,
        state: &GroupState,
        id: AccountId,
        at: Option<Timestamp>,
        excused: &BTreeSet<Damage>,
    ) -> Result<Option<(Address, Option<u64>)>> {
        let mut address = state.address_of(id).cloned();
        let mut messages = match state.rows_of(state.saved(id)).await {
            Err(Error::Unrestorable(_)) => HashMap::new(),
            rows => messages_by_body(&rows?)?,
        };
        let mut is_truncated = false;
        let mut lost_messages = 0;
        let mut lineage = state.lineage(id.slot());
        let is_excused = lineage.any(|(_, source)| self.is_healthy_shortfall(source, at));
        match state.account(id).await {
            // Only the mail that this group has saved can be lost.
            Ok(Some(found)) if is_excused => {
                address = read::account(&found.rows)?.map(|account| account.address);
                add_logged_bodies(state, id, &mut messages)?;
                is_truncated = state.is_truncated;
                self.needed.extend(found.damage.difference(excused).cloned());
            }
            Ok(Some(found)) => {
                let account = read::account(&found.rows)?;
                if let Some(account) = account.as_ref().filter(|account| account.is_being_restored()) {
                    self.half_restored.entry(account.address.clone()).or_insert(at);
                }
                address = account.map(|account| account.address);
                let added = found.added.iter().map(|body| (*body, 1));
                for (body, count) in messages_by_body(&found.rows)?.into_iter().chain(added) {
                    let most = messages.entry(body).or_default();
                    *most = count.max(*most);
                }
                is_truncated = found.is_truncated;
                lost_messages = found.lost_messages;
                self.needed.extend(found.damage.difference(excused).cloned());
            }
            // It was purged or moved away within the period.
            Ok(None) => add_logged_bodies(state, id, &mut messages)?,
            Err(Error::Unrestorable(files)) => {
                self.needed.extend(files);
                return Ok(address.map(|address| (address, None)));
            }
            Err(error) => return Err(error),
        }
        let suspects: Vec<BlobId> = messages.keys().filter(|body| self.is_lost(body)).copied().collect();
        let mut lost = Vec::new();
        for names in suspects.chunks(BODIES_PER_READ) {
            let bodies = names.iter().zip(state.bodies(names).await?);
            lost.extend(bodies.filter(|(_, body)| body.is_none()).map(|(name, _)| *name));
        }
        self.needed.extend(state.blame(&lost).await?);
        lost_messages += lost.iter().filter_map(|body| messages.get(body)).sum::<u64>();
        if !is_truncated && lost_messages == 0 {
            return Ok(None);
        }
        Ok(address.map(|address| (address, Some(lost_messages))))
    }

    fn faults(mut self) -> BTreeSet<Fault> {
        let needed: BTreeMap<_, _> =
            self.needed.into_iter().map(|damage| (damage.file.clone(), damage)).collect();
        // Prefer the more detailed diagnosis from reading the whole file.
        let mut faults: BTreeSet<Fault> = needed
            .into_iter()
            .map(|(file, damage)| self.noticed.remove(&file).unwrap_or(damage))
            .map(Fault::File)
            .collect();
        faults.extend(self.accounts.into_values());
        faults.extend(self.reader.catalog.undecided.iter().cloned().map(Fault::File));
        for (address, at) in self.half_restored {
            let damage = |detail: &str| self.reader.files.damage("lines", format!("{address} {detail}"));
            faults.insert(match at {
                None => {
                    Fault::File(damage("was saved while half restored, and lacks mail; finish its restore"))
                }
                Some(_) => {
                    Fault::Harmless(damage("is half restored at some earlier times; its newest state is not"))
                }
            });
        }
        for mut damage in self.noticed.into_values() {
            damage.detail.push_str(" (no restore needs this file)");
            faults.insert(Fault::Harmless(damage));
        }
        faults.extend(self.reader.catalog.unchecked().map(Fault::Harmless));
        faults
    }
}

/// Adds the bodies that the log has stored in an account.
fn add_logged_bodies(state: &GroupState, id: AccountId, messages: &mut HashMap<BlobId, u64>) -> Result<()> {
    for entry in state.entries_of(&Subject::Account(id)) {
        for body in entry.entry()?.command.new_blobs() {
            messages.entry(body).or_insert(1);
        }
    }
    Ok(())
}

/// Counts the messages that a restore of these rows stores, by body.
pub(crate) fn messages_by_body(rows: &MemoryRows) -> Result<HashMap<BlobId, u64>> {
    let mut counts = HashMap::new();
    if read::account(rows)?.is_none() {
        return Ok(counts);
    }
    let mailboxes = read::mailbox_tree(rows)?.entries.into_iter().filter_map(|entry| entry.mailbox);
    for mailbox in mailboxes.filter(|mailbox| !mailbox.is_virtual) {
        let changes = read::changes(rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO)?;
        let states = changes.map(|changes| changes.changed).unwrap_or_default();
        read::with_records(rows, mailbox.id, &states, &mut |_, record| {
            *counts.entry(record.blob).or_default() += 1;
        })?;
    }
    Ok(counts)
}
