//! Builds a snapshot in small steps while entries continue to be applied.
//!
//! The new manifest is the previous one, read sequentially, merged with the subjects that have changed since. Only those
//! are listed in memory, and the size of the log bounds their number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::cutter::Cutter;
use super::manifest::{Head, Header, Part, Section};
use super::reader::SectionReader;
use super::store::{SnapshotStore, StoredSnapshot};
use super::writer::SnapshotWriter;
use super::{PART_BYTES, SnapshotError, pack};
use crate::machine::Subject;
use crate::tables::GroupTables;

/// Maximum number of unchanged sections that one step carries over.
const STEP_SECTIONS_MAX: usize = 256;

/// A snapshot build in progress. The caller invokes [`SnapshotBuild::step`] until it finishes.
pub(crate) struct SnapshotBuild {
    store: Arc<SnapshotStore>,
    tables: Arc<GroupTables>,
    position: Option<u64>,
    base: Option<Base>,
    /// The changed subjects that remain, in descending order, each with the entry that last changed it.
    changed: Vec<(Subject, u64)>,
    running: Option<Running>,
    /// Present until the snapshot is published.
    writer: Option<SnapshotWriter>,
    written_bytes: u64,
    reused_bytes: u64,
}

/// A changed subject whose rows are being read.
struct Running {
    subject: Subject,
    section: Section,
    cutter: Cutter,
    /// The subject's parts in the previous snapshot that may stay where they are, by length and checksum.
    reusable: BTreeMap<(usize, u32), Part>,
}

/// The previous snapshot.
struct Base {
    /// Keeps its packs.
    _stored: Arc<StoredSnapshot>,
    sections: SectionReader,
    next: Option<(Subject, Section)>,
    /// The parts of the changed subject that is captured next.
    superseded: Vec<Part>,
    /// The packs that are at least half live. The live parts of all others are copied.
    dense_packs: BTreeSet<u64>,
}

impl SnapshotBuild {
    /// Fixes the position of the snapshot and decides what must be written.
    pub(crate) fn begin(store: Arc<SnapshotStore>, tables: Arc<GroupTables>) -> Result<Self, SnapshotError> {
        // Syncing the tables on a full disk would lose them.
        store.check_space(1)?;
        let (state, index, rows) = tables.capture_header()?;
        tables.sync()?;
        // Only after the header: a snapshot that is installed in between is then the base, and not one that it replaced.
        let current = store.current();
        let previous = if store.is_damaged() { None } else { current };
        let mut changed = changed_since(&tables, previous.as_deref())?;
        let base = match previous.map(|stored| Base::open(&store, stored, &changed)).transpose() {
            Err(error @ SnapshotError::Damaged { .. }) => {
                tracing::warn!(%error, "failed to read the previous snapshot; writing a complete one");
                changed = changed_since(&tables, None)?;
                None
            }
            base => base?,
        };
        let position = state.last.map(|last| last.index);
        let rows = rows.into_iter().map(|row| (row.key, row.value)).collect();
        let header = Header { index, rows };
        let writer = SnapshotWriter::begin(&store, Head { state, header })?;
        Ok(Self {
            store,
            tables,
            position,
            base,
            changed,
            running: None,
            writer: Some(writer),
            written_bytes: 0,
            reused_bytes: 0,
        })
    }

    /// Returns the bytes of the changed subjects' parts that were read, but did not have to be written.
    pub(crate) fn reused_bytes(&self) -> u64 {
        self.reused_bytes
    }

    /// Returns the bytes of parts written.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Does a bounded amount of work. Returns the snapshot once it is durable. Fails if fewer than `reserve_bytes` are
    /// free.
    pub(crate) fn step(&mut self, reserve_bytes: u64) -> Result<Option<Arc<StoredSnapshot>>, SnapshotError> {
        self.store.check_space(reserve_bytes)?;
        if let Some(running) = self.running.take() {
            return self.capture_more(running).map(|()| None);
        }
        let bytes_max = self.written_bytes + PART_BYTES as u64;
        for _ in 0..STEP_SECTIONS_MAX {
            let Some((subject, section)) = self.next_unchanged()? else {
                return match self.changed.pop() {
                    Some((subject, _)) => self.begin_capture(subject).map(|()| None),
                    None => self.finish().map(Some),
                };
            };
            match self.carry_over(&subject, section) {
                Err(error @ SnapshotError::Damaged { .. }) => {
                    tracing::warn!(%error, "failed to copy a part of the previous snapshot; reading its subject from the tables");
                    return self.begin_capture(subject).map(|()| None);
                }
                carried => carried?,
            }
            if self.written_bytes >= bytes_max {
                break;
            }
        }
        Ok(None)
    }

    /// Returns the next section of the previous snapshot, unless a subject must be captured first or instead.
    fn next_unchanged(&mut self) -> Result<Option<(Subject, Section)>, SnapshotError> {
        let Some(base) = &mut self.base else {
            return Ok(None);
        };
        let changed = self.changed.last();
        let is_next = |next: &mut (Subject, Section)| changed.is_none_or(|changed| next.0 <= changed.0);
        let Some((subject, section)) = base.next.take_if(is_next) else {
            return Ok(None);
        };
        base.next = base.sections.read()?;
        match changed.filter(|changed| changed.0 == subject) {
            Some((_, index)) if *index != section.index => {
                base.superseded = section.parts;
                return Ok(None);
            }
            // The previous snapshot captured this change already.
            Some(_) => {
                self.changed.pop();
            }
            None => {}
        }
        Ok(Some((subject, section)))
    }

    fn carry_over(&mut self, subject: &Subject, mut section: Section) -> Result<(), SnapshotError> {
        for part in &mut section.parts {
            if !self.may_stay(part) {
                let bytes = self.store.read_part(part)?;
                *part = self.write_part(&bytes)?;
            }
        }
        self.add_section(subject, &section)
    }

    fn may_stay(&self, part: &Part) -> bool {
        self.base.as_ref().is_some_and(|base| base.dense_packs.contains(&part.pack))
    }

    fn begin_capture(&mut self, subject: Subject) -> Result<(), SnapshotError> {
        let superseded = self.base.as_mut().map(|base| std::mem::take(&mut base.superseded));
        let reusable = superseded.into_iter().flatten().filter(|part| self.may_stay(part));
        let reusable = reusable.map(|part| ((part.length as usize, part.crc), part)).collect();
        // A subject that has been deleted meanwhile is omitted: replay deletes it again.
        let index = self.tables.begin_capture(&subject)?;
        self.running = index.map(|index| Running {
            subject,
            section: Section { index, parts: Vec::new() },
            cutter: Cutter::default(),
            reusable,
        });
        Ok(())
    }

    fn capture_more(&mut self, mut running: Running) -> Result<(), SnapshotError> {
        let replaced =
            || SnapshotError::Incomplete { detail: "the tables were replaced during the build".to_owned() };
        let captured = self.tables.captured_rows(PART_BYTES)?.ok_or_else(replaced)?;
        for rows in running.cutter.cut(captured.rows, captured.is_last) {
            let bytes = pack::encode_rows(&running.subject, rows);
            let part = match running.reusable.get(&(bytes.len(), crc32c::crc32c(&bytes))) {
                Some(old) if self.holds(old, &bytes) => {
                    self.reused_bytes += bytes.len() as u64;
                    *old
                }
                Some(_) | None => self.write_part(&bytes)?,
            };
            running.section.parts.push(part);
        }
        if captured.is_last {
            return self.add_section(&running.subject, &running.section);
        }
        self.running = Some(running);
        Ok(())
    }

    /// Compares the bytes, because a checksum proves neither that two parts are equal nor that the stored one is intact.
    fn holds(&self, part: &Part, bytes: &[u8]) -> bool {
        let stored = self.store.read_part(part).inspect_err(|error| {
            tracing::warn!(%error, "failed to read a part of the previous snapshot; writing it again");
        });
        stored.is_ok_and(|stored| stored == bytes)
    }

    fn write_part(&mut self, bytes: &[u8]) -> Result<Part, SnapshotError> {
        self.written_bytes += bytes.len() as u64;
        self.writer().add_part(bytes)
    }

    /// Omits a subject without rows, unless it was captured at a later entry than the snapshot's position. Replay would
    /// then apply entries to rows that no longer exist, with different results.
    fn add_section(&mut self, subject: &Subject, section: &Section) -> Result<(), SnapshotError> {
        if section.parts.is_empty() && Some(section.index) <= self.position {
            return Ok(());
        }
        self.writer().add_section(subject, section)
    }

    fn writer(&mut self) -> &mut SnapshotWriter {
        self.writer.as_mut().expect("invariant: a finished build takes no step")
    }

    fn finish(&mut self) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        let writer = self.writer.take().expect("invariant: a build finishes once");
        let staged = writer.finish()?;
        // From here on the store keeps the packs that the new manifest references.
        let is_complete = self.base.take().is_none();
        let current = self.store.publish(&staged)?;
        if is_complete {
            self.store.mark_intact();
        }
        Ok(current)
    }
}

impl Base {
    /// Verifies the manifest and finds the packs that the changes leave mostly garbage.
    fn open(
        store: &SnapshotStore,
        stored: Arc<StoredSnapshot>,
        changed: &[(Subject, u64)],
    ) -> Result<Self, SnapshotError> {
        let mut live_bytes = BTreeMap::<u64, u64>::new();
        let mut changed = changed.iter().rev().peekable();
        stored.manifest.scan(|subject, section| {
            while changed.next_if(|(other, _)| other < subject).is_some() {}
            let is_unchanged =
                changed.peek().is_none_or(|(other, index)| other != subject || *index == section.index);
            // Most parts of a large subject outlive a change. The next snapshot counts those that do not.
            if is_unchanged || section.parts.len() > 1 {
                for part in &section.parts {
                    *live_bytes.entry(part.pack).or_default() += u64::from(part.length);
                }
            }
            Ok(())
        })?;
        let mut dense_packs = BTreeSet::new();
        for (pack, live) in live_bytes {
            if live.saturating_mul(2) >= store.pack_bytes(pack)? {
                dense_packs.insert(pack);
            }
        }
        let mut sections = stored.manifest.sections();
        Ok(Self { _stored: stored, next: sections.read()?, sections, superseded: Vec::new(), dense_packs })
    }
}

/// Returns the subjects that have changed after a snapshot's position, in descending order. A subject whose rows were
/// deleted is among them, because its last-modified index remains.
fn changed_since(
    tables: &GroupTables,
    snapshot: Option<&StoredSnapshot>,
) -> Result<Vec<(Subject, u64)>, SnapshotError> {
    let position = snapshot.and_then(|stored| stored.state.last);
    let mut changed = tables.subjects(position.map(|last| last.index))?;
    changed.sort_unstable_by(|one, other| other.cmp(one));
    Ok(changed)
}
