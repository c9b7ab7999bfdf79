//! Continuous archiving of a group's committed log entries.
//!
//! Entries are read from the log before it is purged, buffered briefly, and written in batches. The bodies they
//! reference are written first. If one cannot be read, the entry is archived without it, so that later mail is not held up,
//! and a run becomes due.

use std::collections::HashSet;
use std::time::Duration;

use mailstore::command::{Command, Subject};
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::slots::{SlotState, SlotStep};
use mailstore::time::{ClockStep, Timestamp};
use mailstore::{AccountId, BlobId};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use packs::file::{FileId, new_id};

use crate::catalog::TimelineFiles;
use crate::error::{Error, Result};
use crate::items::PackWriter;
use crate::log::{Link, SavedEntry};
use crate::names::{Position, RunName, SegmentName, Timeline};
use crate::pack::{HashPrefix, short};
use crate::repository::{GroupFiles, WriterId};
use crate::retention::Retention;
use crate::rows::WireRows;
use crate::save::{Progress, save_bodies};
use crate::source::{Committed, Source, SubjectState};

/// Bytes of entries fetched per read.
pub(crate) const READ_BYTES: usize = 1024 * 1024;
/// Maximum bytes of buffered entries. Further entries stay in the log until there is space or it is purged.
const BUFFER_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Capacity of the set of already archived bodies. A body that recurs after this many others is stored twice until the
/// next prune.
const SAVED_BODIES_MAX: usize = 100_000;

/// Archives one group's entries while this node is its leader.
#[derive(Debug)]
pub struct LogArchive {
    files: GroupFiles,
    line: Timeline,
    /// The newest complete run in the timeline.
    last_run: Option<RunName>,
    /// Log index at which accounts last moved in from another group. Only a run at or after it includes their mail.
    moved_in: u64,
    /// The timeline's runs as of the last write.
    listed_runs: Vec<RunName>,
    /// Whether another node may have updated the manifest during the last write.
    is_contended: bool,
    /// The last position written to the repository.
    written: Position,
    /// The last file that this archive wrote.
    last_segment: Option<SegmentName>,
    /// The writer of the file that ends at `written`.
    previous_writer: Option<WriterId>,
    /// The last position written or buffered.
    taken: Position,
    time: Timestamp,
    buffer: Vec<SavedEntry>,
    buffered_since: Option<Timestamp>,
    /// Whether the buffer freezes slots. The log of their new group refers to bodies that only this archive saves.
    has_departure: bool,
    bodies: Vec<(AccountId, BlobId)>,
    bytes: usize,
    saved: HashSet<HashPrefix>,
    /// Number of bodies that could not be read since [`Self::take_lacking_bodies`].
    lacking_bodies: u64,
    /// The last step of a slow clock that the times have followed.
    followed_step: Option<ClockStep>,
}

impl LogArchive {
    /// Resumes the group's newest timeline, or starts a new one if the log does not continue from its end. A timeline never
    /// spans a takeover or a claim, because the superseded nodes may still extend it.
    pub async fn open(files: GroupFiles, source: &dyn Source) -> Result<Self> {
        let takeovers = files.check_writer().await?;
        if let Some(line) = files.timelines().await?.pop() {
            let mut listed =
                TimelineFiles { runs: files.runs(line).await?, segments: files.segments(line).await? };
            if !files.keep_one_branch(line, &mut listed).await?.is_empty() {
                files.check_log_end(line, None, source).await?;
                return Self::begin(files, source).await;
            }
            let TimelineFiles { runs, segments } = listed;
            let last_run = runs.iter().rfind(|run| run.is_complete).copied();
            let last = segments.iter().max_by_key(|segment| segment.last.index);
            let end = last.map(|segment| (segment.last, segment.time));
            // If no entries are archived yet, resume from the first run.
            let end = end.or(runs.first().map(|run| (run.from, run.ended)));
            let history = takeovers.of_term(source.position().await?.term);
            let end = end
                .filter(|(at, _)| takeovers.of_term(at.term) == history && line.began >= takeovers.claim());
            if end.is_some_and(|(at, time)| takeovers.is_current(line, at, time)) {
                files.check_log_end(line, None, source).await?;
            }
            if let Some((at, time)) = end
                && source.entries(at, 1).await?.is_some()
            {
                return Ok(Self {
                    previous_writer: writer_of(&files, line, last).await?,
                    moved_in: moved_in(source).await?,
                    lacking_bodies: files.lacking_bodies(line).await?,
                    ..Self::new(files, line, at, time, last_run)
                });
            }
        }
        Self::begin(files, source).await
    }

    /// Starts a timeline. Nothing can be restored from it until it has a run.
    async fn begin(files: GroupFiles, source: &dyn Source) -> Result<Self> {
        let [a, b, c, d, ..] = new_id();
        let now = source.now();
        // Timelines are ordered by this time, whatever the clock said when the last one began.
        let after_last = files.timelines().await?.pop().map(|last| Timestamp(last.began.0.saturating_add(1)));
        let line = Timeline {
            began: now.max(after_last.unwrap_or(now)).max(files.check_writer().await?.claim()),
            id: u32::from_be_bytes([a, b, c, d]),
        };
        let at = source.position().await?;
        Ok(Self::new(files, line, at, now, None))
    }

    fn new(
        files: GroupFiles,
        line: Timeline,
        at: Position,
        time: Timestamp,
        last_run: Option<RunName>,
    ) -> Self {
        Self {
            files,
            line,
            last_run,
            moved_in: 0,
            listed_runs: Vec::new(),
            is_contended: false,
            written: at,
            last_segment: None,
            previous_writer: None,
            taken: at,
            time,
            buffer: Vec::new(),
            buffered_since: None,
            has_departure: false,
            bodies: Vec::new(),
            bytes: 0,
            saved: HashSet::new(),
            lacking_bodies: 0,
            followed_step: None,
        }
    }

    /// Returns the timeline that new runs belong to.
    #[must_use]
    pub fn line(&self) -> Timeline {
        self.line
    }

    /// Returns when the last complete run that the entries can be replayed onto ended. `None` means a run is due:
    /// entries alone cannot be restored.
    #[must_use]
    pub fn last_run(&self) -> Option<Timestamp> {
        let run = self.last_run.filter(|run| run.from.index >= self.moved_in);
        run.map(|run| run.ended)
    }

    /// Returns the log index up to which every account that moved in is in a run; `None` if a run is needed.
    #[must_use]
    pub fn covered_index(&self) -> Option<u64> {
        self.last_run().map(|_| self.taken.index)
    }

    /// Returns whether the timeline has a run that its entries can be applied to.
    #[must_use]
    pub fn has_run(&self) -> bool {
        self.last_run.is_some()
    }

    /// Records that a complete run was written to a timeline.
    pub fn record_run(&mut self, line: Timeline, run: &RunName) {
        // Pruning follows, and may delete bodies that were archived earlier.
        self.saved.clear();
        if line == self.line {
            self.last_run = Some(*run);
        }
    }

    /// Buffers newly committed entries. Starts a new timeline if they were already purged from the log.
    ///
    /// # Errors
    /// Source errors, and destination errors when a timeline ends.
    pub async fn take(&mut self, source: &dyn Source) -> Result<()> {
        // Most groups are idle most of the time.
        while self.bytes < BUFFER_BYTES_MAX && source.position().await? != self.taken {
            let Some(entries) = source.entries(self.taken, READ_BYTES).await? else {
                let group = self.files.group().0;
                tracing::warn!(
                    group,
                    "log entries were purged before they were archived; the next backup run closes the gap"
                );
                self.write(source).await?;
                *self = Self::begin(self.files.clone(), source).await?;
                return Ok(());
            };
            if entries.is_empty() {
                return Ok(());
            }
            self.buffered_since.get_or_insert(source.now());
            entries.into_iter().for_each(|committed| self.keep(committed, source.now()));
        }
        Ok(())
    }

    fn keep(&mut self, Committed { at, entry }: Committed, now: Timestamp) {
        self.taken = at;
        let Some(mut entry) = entry else { return };
        if matches!(&entry.command, Command::Slots(slots) if slots.step == SlotStep::Own) {
            // Accounts moved in from another group, with mail that no entry here references.
            self.moved_in = self.moved_in.max(at.index);
        }
        self.has_departure |=
            matches!(&entry.command, Command::Slots(slots) if matches!(slots.step, SlotStep::Freeze { .. }));
        // Bodies are stored in packs, deduplicated.
        entry.inline_blobs.clear();
        if let Subject::Account(account) = entry.subject {
            self.bodies.extend(entry.command.new_blobs().into_iter().map(|blob| (account, blob)));
        }
        // Slot moves carry no time. That of the previous entry will not do: an idle source would seem to have released its
        // accounts long before the target took them.
        let time = match entry.time {
            Timestamp(0) => self.time.max(now),
            time => time,
        };
        self.time = self.time.max(time);
        let saved = SavedEntry::of(at.index, time, &entry);
        self.bytes += saved.bytes();
        self.buffer.push(saved);
    }

    /// Returns whether the buffer is empty.
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Returns whether the buffer is old or large enough to be written, or precedes a slot move.
    #[must_use]
    pub fn is_due(&self, now: Timestamp, after: Duration) -> bool {
        let has_waited = self.buffered_since.is_some_and(|since| since <= now.before(after));
        has_waited || self.has_departure || self.bytes >= BUFFER_BYTES_MAX / 2
    }

    /// Writes the buffered entries. Returns the number of bytes written, once they are durable.
    ///
    /// # Errors
    /// Source and destination errors. The entries stay buffered.
    pub async fn write(&mut self, source: &dyn Source) -> Result<u64> {
        if self.buffer.is_empty() {
            self.buffered_since = None;
            return Ok(0);
        }
        let mut packs = PackWriter::new(&self.files);
        let bodies = self.bodies.iter().filter(|(_, name)| !self.saved.contains(&short(name)));
        let lacking =
            save_bodies(source, &mut packs, bodies.copied().collect(), &Progress::default()).await?;
        let written = packs.finish().await?;
        let name = SegmentName { first: self.written.index + 1, last: self.taken, time: self.time };
        let line = self.line;
        let packs: Vec<_> = written.packs.iter().map(|pack| pack.id).collect();
        let bytes = self.extend_timeline(name, &packs, lacking.len() as u64, source).await?;
        // A previous leader may still be saving or pruning. This also holds for the first write, which follows a handover.
        let runs = self.files.runs(line).await?;
        self.is_contended |= runs != self.listed_runs;
        self.listed_runs = runs;
        // Entries are useless without a run before them, and the next scheduled one may be a day away.
        if self.last_run.is_some() && self.listed_runs.is_empty() {
            let group = self.files.group().0;
            tracing::warn!(group, "the group's runs were deleted from the backup; saving all accounts again");
            self.last_run = None;
            self.saved.clear();
        }
        if self.saved.len() > SAVED_BODIES_MAX {
            self.saved.clear();
        }
        let saved = self.bodies.drain(..).map(|(_, name)| name).filter(|name| !lacking.contains(name));
        self.saved.extend(saved.map(|name| short(&name)));
        self.lacking_bodies += lacking.len() as u64;
        self.buffer.clear();
        self.has_departure = false;
        self.buffered_since = None;
        self.written = self.taken;
        self.bytes = 0;
        Ok(written.bytes + bytes)
    }

    /// Writes the buffer as a log file, unless a copy of the cluster has extended the timeline.
    async fn extend_timeline(
        &mut self,
        name: SegmentName,
        packs: &[FileId],
        lacking_bodies: u64,
        source: &dyn Source,
    ) -> Result<u64> {
        let Self { files, line, .. } = &*self;
        let mut checked = files.check_log_end(*line, self.last_segment, source).await?;
        // Before the file, because a leader that finds the file reads none of its bodies again.
        if lacking_bodies > 0 {
            files
                .update_manifest(Some(source), |manifest| {
                    manifest.set_lacking_bodies(*line, name.last.index, lacking_bodies)
                })
                .await?;
        }
        let link = Link { writer: files.writer_id(), previous_writer: self.previous_writer };
        let bytes = files.put_segment(*line, &name, &self.buffer, packs, link).await?;
        loop {
            let mut newer = None;
            let updated = files.update_manifest(Some(source), |manifest| {
                newer = manifest.log_end(*line).filter(|last| *last != name && Some(*last) != checked);
                if newer.is_none() {
                    manifest.add_segment(*line, name);
                }
            });
            updated.await?;
            let Some(newer) = newer else { break };
            let outcome = files.check_segment(*line, &newer, source).await;
            if matches!(outcome, Err(Error::Rival)) {
                files.delete(&crate::log::path(*line, &name), "a copy of the cluster wrote first").await?;
            }
            outcome?;
            checked = Some(newer);
        }
        self.last_segment = Some(name);
        self.previous_writer = link.writer;
        Ok(bytes)
    }

    /// Corrects the times of a wrong clock, so that a restore to some time gets the state of that time. Those in the future move back by
    /// `step`, and at least to `now`. Those of a slow clock follow `start_index`, where the log ended at the boot.
    ///
    /// # Errors
    /// Destination errors. New files have the right time nevertheless.
    pub async fn correct_times(
        &mut self,
        now: Timestamp,
        step: Option<ClockStep>,
        start_index: u64,
    ) -> Result<()> {
        if let Some(step) = step.filter(|step| step.is_forward() && Some(*step) != self.followed_step) {
            self.followed_step = Some(step);
            let is_slow = |index, time| index > start_index && time <= step.from.after(CLOCK_ERROR_MAX);
            let corrected = |index, time: Timestamp| {
                if is_slow(index, time) { time.after(step.size()).min(step.to) } else { time }
            };
            return self.redate(corrected).await;
        }
        let latest = self.last_run.map_or(self.time, |run| run.ended.max(self.time));
        let horizon = now.after(CLOCK_ERROR_MAX);
        if latest <= horizon {
            return Ok(());
        }
        let error = step
            .filter(|step| !step.is_forward())
            .map(ClockStep::size)
            .unwrap_or_default()
            .max(Duration::from_millis(latest.0 - now.0));
        self.redate(|_, time| if time > horizon { time.before(error) } else { time }).await
    }

    async fn redate(&mut self, corrected: impl Fn(u64, Timestamp) -> Timestamp) -> Result<()> {
        tracing::warn!(
            group = self.files.group().0,
            "correcting the times that a wrong clock has left in the backup"
        );
        self.buffer.iter_mut().for_each(|entry| entry.time = corrected(entry.index, entry.time));
        self.time = self
            .buffer
            .iter()
            .map(|entry| entry.time)
            .fold(corrected(self.taken.index, self.time), Timestamp::max);
        self.buffered_since = self.buffered_since.map(|time| corrected(self.taken.index, time));
        self.last_run =
            self.last_run.map(|run| RunName { ended: corrected(run.from.index, run.ended), ..run });
        self.files.redate(self.line, corrected).await
    }

    /// Returns how many bodies of written entries could not be read since the last call. Only a run saves them.
    pub fn take_lacking_bodies(&mut self) -> u64 {
        std::mem::take(&mut self.lacking_bodies)
    }

    /// Reconciles the manifest if a write may have undone another node's update.
    pub async fn reconcile_manifest(&mut self, retention: &Retention, now: Timestamp) -> Result<()> {
        if self.is_contended {
            self.files.reconcile_manifest(retention, now).await?;
            self.is_contended = false;
        }
        Ok(())
    }
}

async fn writer_of(
    files: &GroupFiles,
    line: Timeline,
    name: Option<&SegmentName>,
) -> Result<Option<WriterId>> {
    let Some(name) = name else { return Ok(None) };
    match files.whole_segment(line, name).await {
        Err(error) if error.is_loss() => Ok(None),
        segment => Ok(segment?.link.writer),
    }
}

/// Returns the last entry by which a slot may have moved into the group, according to its header; zero if none has.
async fn moved_in(source: &dyn Source) -> Result<u64> {
    let SubjectState::Rows { index, rows } = source.rows(Subject::Header, None).await? else {
        return Ok(0);
    };
    let mut header = MemoryRows::new();
    WireRows::of(rows).add_to(&mut header);
    let mut states = read::slot_states(&header)?.into_iter();
    let has_moved_in = states.any(|(_, state)| matches!(state, SlotState::Owned { from: Some(_), .. }));
    Ok(if has_moved_in { index } else { 0 })
}
