//! Stores a snapshot received from another replica.

use std::sync::Arc;

use super::manifest::Section;
use super::reader::SectionReader;
use super::store::{Draft, SnapshotStore};
use super::writer::{ManifestWriter, SnapshotWriter};
use super::{SnapshotError, SnapshotHandle, pack};
use crate::machine::Subject;

/// Spools the sender's manifest to a file, then writes its parts, in manifest order, into a local snapshot.
pub(crate) struct IncomingSnapshot {
    store: Arc<SnapshotStore>,
    phase: Phase,
}

enum Phase {
    Manifest(ManifestWriter),
    Parts(Box<PartReceiver>),
}

struct PartReceiver {
    /// The sender's manifest.
    sections: SectionReader,
    _spool: Draft,
    writer: SnapshotWriter,
    /// The section that is being received; `None` after the last.
    current: Option<(Subject, Section)>,
    /// How many of the section's parts have arrived and have their local location.
    received: usize,
    partial: Vec<u8>,
}

impl IncomingSnapshot {
    pub(crate) fn begin(store: Arc<SnapshotStore>) -> Result<Self, SnapshotError> {
        let phase = Phase::Manifest(ManifestWriter::create(&store)?);
        Ok(Self { store, phase })
    }

    /// Adds the next bytes of the manifest or of a part, and verifies what they complete.
    pub(crate) fn add(mut self, bytes: &[u8], completes: bool) -> Result<Self, SnapshotError> {
        match &mut self.phase {
            Phase::Manifest(spool) => spool.append(bytes)?,
            Phase::Parts(parts) => parts.add(bytes, completes)?,
        }
        self.phase = match self.phase {
            Phase::Manifest(spool) if completes => {
                Phase::Parts(Box::new(PartReceiver::begin(&self.store, spool)?))
            }
            phase => phase,
        };
        Ok(self)
    }

    /// Makes the files durable and returns a snapshot that can be adopted.
    pub(crate) fn finish(self) -> Result<SnapshotHandle, SnapshotError> {
        match self.phase {
            Phase::Manifest(_) => Err(incomplete("the manifest is missing")),
            Phase::Parts(parts) if parts.current.is_some() => Err(incomplete("parts are missing")),
            Phase::Parts(parts) => Ok(SnapshotHandle::staged(self.store, parts.writer.finish()?)),
        }
    }
}

impl PartReceiver {
    fn begin(store: &Arc<SnapshotStore>, spool: ManifestWriter) -> Result<Self, SnapshotError> {
        let (manifest, spool) = spool.finish(store)?;
        // An invalid manifest is the sender's fault, not corruption of a local file.
        let head = manifest.scan(|_, _| Ok(())).map_err(|error| match error {
            SnapshotError::Damaged { detail, .. } => incomplete(&detail),
            error => error,
        })?;
        let mut sections = manifest.sections();
        let mut receiver = Self {
            current: sections.read()?,
            sections,
            _spool: spool,
            writer: SnapshotWriter::begin(store, head)?,
            received: 0,
            partial: Vec::new(),
        };
        receiver.write_complete_sections()?;
        Ok(receiver)
    }

    fn add(&mut self, bytes: &[u8], completes: bool) -> Result<(), SnapshotError> {
        let expected = self
            .current
            .as_mut()
            .and_then(|(_, section)| section.parts.get_mut(self.received))
            .ok_or_else(|| incomplete("more parts than the manifest lists"))?;
        if self.partial.len() + bytes.len() > pack::PART_BYTES_MAX as usize {
            return Err(incomplete("a part exceeds the size limit"));
        }
        self.partial.extend_from_slice(bytes);
        if !completes {
            return Ok(());
        }
        let part = self.writer.add_part(&std::mem::take(&mut self.partial))?;
        if (part.length, part.crc) != (expected.length, expected.crc) {
            return Err(incomplete("a part does not match the manifest"));
        }
        *expected = part;
        self.received += 1;
        self.write_complete_sections()
    }

    /// Advances to the next section that lacks a part.
    fn write_complete_sections(&mut self) -> Result<(), SnapshotError> {
        while let Some((subject, section)) = &self.current
            && section.parts.len() == self.received
        {
            self.writer.add_section(subject, section)?;
            self.current = self.sections.read()?;
            self.received = 0;
        }
        Ok(())
    }
}

fn incomplete(detail: &str) -> SnapshotError {
    SnapshotError::Incomplete { detail: detail.to_owned() }
}
