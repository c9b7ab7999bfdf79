//! Builds a snapshot in small steps while entries continue to be applied.
//!
//! The new manifest is the previous one, read sequentially, merged with the subjects that have changed since. Only those
//! are listed in memory, and the size of the log bounds their number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::manifest::{Head, Header, Section};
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
    running: Option<(Subject, Section)>,
    /// Present until the snapshot is published.
    writer: Option<SnapshotWriter>,
    written_bytes: u64,
}

/// The previous snapshot.
struct Base {
    /// Keeps its packs.
    _stored: Arc<StoredSnapshot>,
    sections: SectionReader,
    next: Option<(Subject, Section)>,
    /// The packs that are less than half live. Their live parts are copied.
    sparse_packs: BTreeSet<u64>,
}

impl SnapshotBuild {
    /// Fixes the position of the snapshot and decides what must be written.
    pub(crate) fn begin(store: Arc<SnapshotStore>, tables: Arc<GroupTables>) -> Result<Self, SnapshotError> {
        // Syncing the tables on a full disk would lose them.
        store.check_space(1)?;
        let (state, index, rows) = tables.capture_header()?;
        tables.sync()?;
        // Only after the header: a snapshot that is installed in between is then the base, and not one that it replaced.
        let previous = store.current();
        let mut changed = changed_since(&tables, previous.as_deref())?;
        let base = match previous
            .map(|stored| Base::open(&store, stored, &changed))
            .transpose()
        {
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
        })
    }

    /// Returns the bytes of parts written, which determine when the next snapshot is due.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Does a bounded amount of work. Returns the snapshot once it is durable. Fails if fewer than `reserve_bytes` are
    /// free.
    pub(crate) fn step(&mut self, reserve_bytes: u64) -> Result<Option<Arc<StoredSnapshot>>, SnapshotError> {
        self.store.check_space(reserve_bytes)?;
        if let Some((subject, section)) = self.running.take() {
            return self.capture_more(subject, section).map(|()| None);
        }
        let bytes_max = self.written_bytes + PART_BYTES as u64;
        for _ in 0..STEP_SECTIONS_MAX {
            let Some((subject, section)) = self.next_unchanged()? else {
                return match self.changed.pop() {
                    Some((subject, _)) => self.begin_capture(subject).map(|()| None),
                    None => self.finish().map(Some),
                };
            };
            self.carry_over(&subject, section)?;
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
            Some((_, index)) if *index != section.index => return Ok(None),
            // The previous snapshot captured this change already.
            Some(_) => drop(self.changed.pop()),
            None => {}
        }
        Ok(Some((subject, section)))
    }

    fn carry_over(&mut self, subject: &Subject, mut section: Section) -> Result<(), SnapshotError> {
        let is_sparse = |base: &Base| {
            section
                .parts
                .iter()
                .any(|part| base.sparse_packs.contains(&part.pack))
        };
        if self.base.as_ref().is_some_and(is_sparse) {
            for part in &mut section.parts {
                let bytes = self.store.read_part(part)?;
                self.written_bytes += bytes.len() as u64;
                *part = self.writer().add_part(&bytes)?;
            }
        }
        self.add_section(subject, &section)
    }

    fn begin_capture(&mut self, subject: Subject) -> Result<(), SnapshotError> {
        // A subject that has been deleted meanwhile is omitted: replay deletes it again.
        let index = self.tables.begin_capture(&subject)?;
        self.running = index.map(|index| {
            (
                subject,
                Section {
                    index,
                    parts: Vec::new(),
                },
            )
        });
        Ok(())
    }

    fn capture_more(&mut self, subject: Subject, mut section: Section) -> Result<(), SnapshotError> {
        let replaced = || SnapshotError::Incomplete {
            detail: "the tables were replaced during the build".to_owned(),
        };
        let captured = self.tables.captured_rows(PART_BYTES)?.ok_or_else(replaced)?;
        if !captured.rows.is_empty() {
            let bytes = pack::encode_rows(&subject, captured.rows);
            self.written_bytes += bytes.len() as u64;
            section.parts.push(self.writer().add_part(&bytes)?);
        }
        if captured.is_last {
            return self.add_section(&subject, &section);
        }
        self.running = Some((subject, section));
        Ok(())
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
        self.writer
            .as_mut()
            .expect("invariant: a finished build takes no step")
    }

    fn finish(&mut self) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        let writer = self.writer.take().expect("invariant: a build finishes once");
        let staged = writer.finish()?;
        // From here on the store keeps the packs that the new manifest references.
        self.base = None;
        self.store.publish(&staged)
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
            if changed
                .peek()
                .is_none_or(|(other, index)| other != subject || *index == section.index)
            {
                for part in &section.parts {
                    *live_bytes.entry(part.pack).or_default() += u64::from(part.length);
                }
            }
            Ok(())
        })?;
        let mut sparse_packs = BTreeSet::new();
        for (pack, live) in live_bytes {
            if live.saturating_mul(2) < store.pack_bytes(pack)? {
                sparse_packs.insert(pack);
            }
        }
        let mut sections = stored.manifest.sections();
        Ok(Self {
            _stored: stored,
            next: sections.read()?,
            sections,
            sparse_packs,
        })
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
