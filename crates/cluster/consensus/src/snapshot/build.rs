//! Builds a snapshot in small steps while entries continue to be applied.

use std::collections::VecDeque;
use std::sync::Arc;

use super::manifest::{Header, Manifest, Part, Section};
use super::pack::{self, PackWriter};
use super::store::{SnapshotStore, StoredSnapshot};
use super::{PART_BYTES, SnapshotError};
use crate::machine::Subject;
use crate::tables::GroupTables;

/// A snapshot build in progress. The caller invokes [`SnapshotBuild::step`] until it finishes.
pub(crate) struct SnapshotBuild {
    store: Arc<SnapshotStore>,
    tables: Arc<GroupTables>,
    previous: Option<Arc<StoredSnapshot>>,
    manifest: Manifest,
    todo: VecDeque<BuildTask>,
    running: Option<(Subject, Section)>,
    pack: Option<PackWriter>,
    written_bytes: u64,
}

/// How a subject gets into the snapshot.
enum BuildTask {
    /// Its rows are read from the tables.
    Capture(Subject),
    /// Its parts are copied from a pack that is mostly garbage.
    Copy(Subject, Section),
}

impl SnapshotBuild {
    /// Fixes the position of the snapshot and decides what must be written.
    pub(crate) fn begin(store: Arc<SnapshotStore>, tables: Arc<GroupTables>) -> Result<Self, SnapshotError> {
        let previous = store.current();
        let (state, index, rows) = tables.capture_header()?;
        let rows = rows.into_iter().map(|row| (row.key, row.value)).collect();
        let mut manifest = Manifest {
            state,
            header: Header { index, rows },
            ..Manifest::default()
        };
        let mut todo = VecDeque::new();
        for (subject, index) in tables.subjects()? {
            let known = previous
                .as_ref()
                .and_then(|previous| previous.manifest.sections.get(&subject));
            match known {
                Some(section) if section.index == index => {
                    manifest.sections.insert(subject, section.clone());
                }
                Some(_) | None => todo.push_back(BuildTask::Capture(subject)),
            }
        }
        let mut build = Self {
            store,
            tables,
            previous,
            manifest,
            todo,
            running: None,
            pack: None,
            written_bytes: 0,
        };
        build.plan_copies()?;
        Ok(build)
    }

    /// Returns the bytes of parts written, which determine when the next snapshot is due.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Does a bounded amount of work. Returns the snapshot once it is durable. Fails if fewer than `reserve_bytes` are
    /// free.
    pub(crate) fn step(&mut self, reserve_bytes: u64) -> Result<Option<Arc<StoredSnapshot>>, SnapshotError> {
        self.store.check_space(reserve_bytes)?;
        if self.running.is_some() {
            return self.capture_more().map(|()| None);
        }
        match self.todo.pop_front() {
            Some(BuildTask::Capture(subject)) => {
                // A subject that has been deleted meanwhile is omitted: replay deletes it again.
                if let Some(index) = self.tables.begin_capture(&subject)? {
                    self.running = Some((
                        subject,
                        Section {
                            index,
                            parts: Vec::new(),
                        },
                    ));
                }
                Ok(None)
            }
            Some(BuildTask::Copy(subject, section)) => self.copy(subject, section).map(|()| None),
            None => self.finish().map(Some),
        }
    }

    /// Plans to copy the live parts out of packs that are less than half live.
    fn plan_copies(&mut self) -> Result<(), SnapshotError> {
        for (pack, live) in SnapshotStore::live_bytes(&self.manifest) {
            if live.saturating_mul(2) >= self.store.pack_bytes(pack)? {
                continue;
            }
            let uses_pack = |section: &Section| section.parts.iter().any(|part| part.pack == pack);
            let moving = self
                .manifest
                .sections
                .extract_if(.., |_, section| uses_pack(section));
            self.todo
                .extend(moving.map(|(subject, section)| BuildTask::Copy(subject, section)));
        }
        Ok(())
    }

    fn capture_more(&mut self) -> Result<(), SnapshotError> {
        let replaced = || SnapshotError::Incomplete {
            detail: "the tables were replaced during the build".to_owned(),
        };
        let captured = self.tables.captured_rows(PART_BYTES)?.ok_or_else(replaced)?;
        let Some((subject, mut section)) = self.running.take() else {
            return Ok(());
        };
        if !captured.rows.is_empty() {
            section
                .parts
                .push(self.write(&pack::encode_rows(&subject, captured.rows))?);
        }
        if !captured.is_last {
            self.running = Some((subject, section));
        } else if !section.parts.is_empty() || self.is_ahead(&section) {
            self.manifest.sections.insert(subject, section);
        }
        Ok(())
    }

    /// Returns whether a subject was captured at a later entry than the snapshot's position. Such a subject must be
    /// recorded even if it has no rows: otherwise replay would apply entries to rows that no longer exist, with
    /// different results.
    fn is_ahead(&self, section: &Section) -> bool {
        Some(section.index) > self.manifest.state.last.map(|last| last.index)
    }

    fn copy(&mut self, subject: Subject, section: Section) -> Result<(), SnapshotError> {
        let mut parts = Vec::with_capacity(section.parts.len());
        for part in &section.parts {
            let bytes = self.store.read_part(part)?;
            parts.push(self.write(&bytes)?);
        }
        self.manifest.sections.insert(
            subject,
            Section {
                index: section.index,
                parts,
            },
        );
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<Part, SnapshotError> {
        self.written_bytes += bytes.len() as u64;
        let pack = match &mut self.pack {
            Some(pack) => pack,
            none => none.insert(self.store.create_pack()?),
        };
        pack.add(bytes)
    }

    fn finish(&mut self) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        let id = self.pack.as_ref().map_or(0, PackWriter::id);
        self.pack.as_mut().map_or(Ok(()), PackWriter::finish)?;
        // The previous snapshot was pinned because sections refer to its packs; from here on the store keeps the packs
        // that the new manifest references.
        self.previous = None;
        self.store.publish(std::mem::take(&mut self.manifest), id)
    }
}

impl Drop for SnapshotBuild {
    fn drop(&mut self) {
        if let Some(pack) = &self.pack {
            self.store.abandon_pack(pack.id());
        }
    }
}
