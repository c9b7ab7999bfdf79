//! Backup runs: snapshots of a group's accounts.
//!
//! Each account is read at a single point in time while the group keeps accepting writes; the archived log supplies the
//! changes in between. Items already in the repository are not written again, so a run effectively resumes an
//! interrupted one.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::account::AccountState;
use mailstore::command::{Command, Subject};
use mailstore::slots::SlotStep;
use mailstore::{AccountId, BlobId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::{MemoryRows, Rows};
use packs::file::new_id;

use crate::archive::READ_BYTES;
use crate::error::Result;
use crate::items::{PackWriter, Written};
use crate::names::{Position, RunName, Timeline};
use crate::pack::Index;
use crate::repository::GroupFiles;
use crate::rows::{self, WireRows};
use crate::run::{Run, SavedAccount};
use crate::source::{Source, SubjectState};

/// Maximum number of concurrent body reads.
const CONCURRENT_BODIES_MAX: usize = 4;

/// Progress counters of a run.
#[derive(Debug, Default)]
pub struct Progress {
    /// Accounts processed.
    pub accounts: AtomicU64,
    /// Bytes of new mail read.
    pub bytes: AtomicU64,
    /// Bodies that could not be read from any replica.
    pub lacking_bodies: AtomicU64,
    /// Accounts that were saved during their restore, and so lack mail.
    pub half_restored: AtomicU64,
}

/// Which accounts a run saves.
#[derive(Clone, Copy, Debug)]
pub enum Scope<'a> {
    /// All accounts of the group. Unchanged ones are carried over from the last run, except once a week.
    Group,
    /// All accounts of the group, each read in full, which replaces anything the repository has lost.
    GroupFull,
    /// These accounts, in ascending order, each read in full.
    Accounts(&'a [AccountId]),
}

/// Interval at which all accounts are read in full.
const READ_ALL_AFTER: Duration = Duration::from_hours(7 * 24);

/// The state of a run in progress.
struct Saver<'a> {
    source: &'a dyn Source,
    progress: &'a Progress,
    known: Index,
    packs: PackWriter,
    run: Run,
}

impl GroupFiles {
    /// Backs up accounts into a timeline. Returns the run's name and the bytes written, once everything is durable.
    ///
    /// # Errors
    /// Source and destination errors. The next run reuses what was already written.
    pub async fn save(
        &self,
        line: Timeline,
        scope: Scope<'_>,
        source: &dyn Source,
        progress: &Progress,
    ) -> Result<(RunName, u64)> {
        let (mut from, mut header) = starting_point(source).await?;
        let mut before = match scope {
            Scope::Group => self.newest_run(line).await?,
            Scope::GroupFull | Scope::Accounts(_) => Run::default(),
        };
        if before.read_all < source.now().before(READ_ALL_AFTER) {
            before = Run::default();
        }
        loop {
            let known = self.usable().await?;
            let packs = known.packs.clone();
            let began = source.now();
            let mut saver = Saver {
                source,
                progress,
                known,
                packs: PackWriter::new(self),
                run: Run {
                    writer: self.writer_id(),
                    began,
                    header: header.clone(),
                    read_all: if before.accounts.is_empty() { began } else { before.read_all },
                    ..Run::default()
                },
            };
            saver.accounts(scope, &before).await?;
            let Saver { packs: writer, mut run, .. } = saver;
            let Written { bytes, packs: new } = writer.finish().await?;
            if self.any_deleted_soon(&packs, source.now()).await? {
                // The run took so long that packs it relies on are being pruned. Retry; little is left to write.
                before = Run::default();
                continue;
            }
            let (now, later_header) = starting_point(source).await?;
            if later_header != header && may_have_released(source, from, now).await? {
                // The run lacks the accounts that had left when it reached them, but its header claims their slots.
                tracing::info!(
                    group = self.group().0,
                    "slots have left during a backup run; repeating it for what has changed"
                );
                from = now;
                header = later_header;
                before = run;
                continue;
            }
            run.packs = packs.into_iter().chain(new.iter().map(|pack| pack.id)).collect();
            let is_complete = !matches!(scope, Scope::Accounts(_));
            return Ok((self.finish_run(line, from, is_complete, &run, source).await?, bytes));
        }
    }

    /// Writes the record of a run, and lists it in the manifest.
    async fn finish_run(
        &self,
        line: Timeline,
        from: Position,
        is_complete: bool,
        run: &Run,
        source: &dyn Source,
    ) -> Result<RunName> {
        let [a, b, c, d, ..] = new_id();
        let name = RunName { ended: source.now(), from, is_complete, id: u32::from_be_bytes([a, b, c, d]) };
        self.check_writer().await?;
        self.check_log_end(line, None, source).await?;
        self.put_run(line, &name, run).await?;
        self.update_manifest(Some(source), |manifest| {
            manifest.add_run(line, name);
            if name.is_complete {
                manifest.set_lacking_bodies(line, from.index, run.lost);
            }
        })
        .await?;
        Ok(name)
    }

    /// Returns the timeline's newest readable complete run, or an empty run if there is none.
    async fn newest_run(&self, line: Timeline) -> Result<Run> {
        for name in self.runs(line).await?.iter().rev().filter(|name| name.is_complete) {
            match self.run(line, name).await {
                Ok(run) => return Ok(run),
                Err(error) if error.is_loss() => {
                    tracing::warn!(%error, "failed to read a backup run; trying the previous one")
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Run::default())
    }
}

/// Returns a log position and the group's header rows as of exactly that position. Later account entries are replayed
/// against this header.
async fn starting_point(source: &dyn Source) -> Result<(Position, WireRows)> {
    loop {
        let from = source.position().await?;
        match source.rows(Subject::Header, None).await? {
            SubjectState::Rows { index, rows } if index <= from.index => {
                return Ok((from, WireRows::of(rows)));
            }
            SubjectState::Rows { .. } => {}
            SubjectState::Gone | SubjectState::Unchanged => return Ok((from, WireRows::default())),
        }
    }
}

/// Returns whether a slot may have left between two positions. The headers at both cannot tell, because it may have come back.
async fn may_have_released(source: &dyn Source, mut after: Position, until: Position) -> Result<bool> {
    while after.index < until.index {
        let entries = source.entries(after, READ_BYTES).await?.unwrap_or_default();
        // Without entries, the log has been purged.
        let Some(last) = entries.last() else {
            return Ok(true);
        };
        after = last.at;
        let mut commands = entries.iter().flat_map(|committed| &committed.entry).map(|entry| &entry.command);
        if commands.any(|command| matches!(command, Command::Slots(slots) if matches!(slots.step, SlotStep::Release { .. }))) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Saver<'_> {
    async fn accounts(&mut self, scope: Scope<'_>, before: &Run) -> Result<()> {
        if let Scope::Accounts(accounts) = scope {
            for account in accounts {
                self.account(*account, None).await?;
            }
            return Ok(());
        }
        self.run.api_token_names = self.source.api_token_names();
        self.run.domains = self.source.domains().await?;
        self.run.domains.retain(|domain| domain.configured.is_some());
        let mut after = None;
        loop {
            let accounts = self.source.accounts(after).await?;
            let Some(last) = accounts.last() else {
                return Ok(());
            };
            after = Some(*last);
            for account in accounts {
                self.account(account, before.account(account)).await?;
            }
        }
    }

    async fn account(&mut self, id: AccountId, before: Option<&SavedAccount>) -> Result<()> {
        // Bodies that no replica had may be back.
        let is_complete = |before: &&SavedAccount| before.rows.iter().all(|item| self.known.contains(item));
        let before = before.filter(|before| before.lost == 0).filter(is_complete);
        let known = before.map(|before| before.index);
        let (index, rows) = match self.source.rows(Subject::Account(id), known).await? {
            SubjectState::Gone => return Ok(()),
            SubjectState::Unchanged => {
                self.progress.accounts.fetch_add(1, Ordering::Relaxed);
                self.run.accounts.extend(before.cloned());
                return Ok(());
            }
            SubjectState::Rows { index, rows } => (index, rows),
        };
        let (account, bodies) = parse_account(&rows)?;
        // An account whose creation was interrupted has only an index, and a purged one only its packs.
        let Some(account) = account else {
            return Ok(());
        };
        self.progress.accounts.fetch_add(1, Ordering::Relaxed);
        let is_half_restored = account.is_being_restored().into();
        self.progress.half_restored.fetch_add(is_half_restored, Ordering::Relaxed);
        let lost = self.bodies(id, bodies).await?;
        let mut items = Vec::new();
        for item in rows::chunk(rows) {
            let name = BlobId::of(&item);
            items.push(name);
            if !self.known.contains(&name) {
                self.packs.add(name, item).await?;
            }
        }
        self.run.lost += lost;
        self.run.accounts.push(SavedAccount {
            id,
            address: account.address,
            messages: account.usage.messages,
            bytes: account.usage.storage_bytes,
            lost,
            is_removed: matches!(account.state, AccountState::Removed { .. }),
            index,
            rows: items,
        });
        Ok(())
    }

    /// Backs up the bodies that the repository lacks. Returns how many no replica could provide.
    async fn bodies(&mut self, account: AccountId, names: BTreeSet<BlobId>) -> Result<u64> {
        let lacking: Vec<_> = names
            .into_iter()
            .filter(|name| !self.known.contains(name) && !self.packs.has(name))
            .map(|name| (account, name))
            .collect();
        let unread = save_bodies(self.source, &mut self.packs, lacking, self.progress).await?;
        Ok(unread.len() as u64)
    }
}

/// Reads bodies and adds them to packs. Returns those that no replica could provide now.
pub(crate) async fn save_bodies(
    source: &dyn Source,
    packs: &mut PackWriter,
    names: Vec<(AccountId, BlobId)>,
    progress: &Progress,
) -> Result<BTreeSet<BlobId>> {
    let reads =
        stream::iter(names).map(|(account, name)| async move { (name, source.body(account, name).await) });
    let mut reads = reads.buffered(CONCURRENT_BODIES_MAX);
    let mut lost = BTreeSet::new();
    while let Some((name, body)) = reads.next().await {
        match body {
            Ok(data) => {
                progress.bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
                packs.add(name, data).await?;
            }
            Err(StoreError::ContentUnavailable) => {
                tracing::error!(blob = %name, "failed to back up a message body: no reachable replica has it; a later run tries again");
                progress.lacking_bodies.fetch_add(1, Ordering::Relaxed);
                lost.insert(name);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(lost)
}

/// Returns the account record in these rows and the bodies they reference.
fn parse_account(rows: &[(Bytes, Bytes)]) -> Result<(Option<mailstore::account::Account>, BTreeSet<BlobId>)> {
    let mut table = MemoryRows::new();
    for (key, value) in rows {
        table.put(key.to_vec(), value.clone());
    }
    let mut bodies = BTreeSet::new();
    read::live_blobs(&table, &mut |blob| {
        bodies.insert(blob);
    })?;
    let is_purged = read::pack_counters(&table)?.is_purged;
    let account = read::account(&table)?;
    Ok((if is_purged { None } else { account }, bodies))
}
