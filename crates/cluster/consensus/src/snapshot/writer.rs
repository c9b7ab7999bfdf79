//! Writes the manifest and the pack of a new snapshot sequentially, in constant memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::SnapshotError;
use super::manifest::{self, FILE_HEADER_BYTES, Head, Part, Section};
use super::pack::PackWriter;
use super::reader::ManifestFile;
use super::store::{Draft, SnapshotStore, StagedSnapshot, StoredSnapshot};
use crate::machine::Subject;
use crate::tables::AppliedState;

/// A snapshot that is being written. Dropping it removes its files.
pub(super) struct SnapshotWriter {
    store: Arc<SnapshotStore>,
    state: AppliedState,
    manifest: ManifestWriter,
    /// Created with the first part.
    pack: Option<(PackWriter, Draft)>,
    packs: BTreeSet<u64>,
}

/// Appends an encoded manifest to a draft file.
pub(super) struct ManifestWriter {
    writer: PackWriter,
    draft: Draft,
    crc: u32,
}

impl SnapshotWriter {
    pub(super) fn begin(store: &Arc<SnapshotStore>, head: Head) -> Result<Self, SnapshotError> {
        let mut manifest = ManifestWriter::create(store)?;
        manifest.append(&head.encode())?;
        Ok(Self { store: Arc::clone(store), state: head.state, manifest, pack: None, packs: BTreeSet::new() })
    }

    /// Adds encoded rows to the pack.
    pub(super) fn add_part(&mut self, bytes: &[u8]) -> Result<Part, SnapshotError> {
        let (pack, _) = match &mut self.pack {
            Some(pack) => pack,
            none => none.insert(self.store.create_draft()?),
        };
        pack.add(bytes)
    }

    /// Adds a section. Subjects must ascend.
    pub(super) fn add_section(&mut self, subject: &Subject, section: &Section) -> Result<(), SnapshotError> {
        self.packs.extend(section.parts.iter().map(|part| part.pack));
        self.manifest.append(&section.encode_field(subject))
    }

    /// Makes the contents of both files durable.
    pub(super) fn finish(mut self) -> Result<StagedSnapshot, SnapshotError> {
        if let Some((pack, _)) = &mut self.pack {
            pack.flush()?.sync_data()?;
        }
        let version = self.store.formats.snapshot_version();
        self.manifest.append(&manifest::encode_version(version))?;
        let (manifest, draft) = self.manifest.finish(&self.store)?;
        manifest.file.write_all_at(&manifest::encode_file_header(version, manifest.crc), 0)?;
        manifest.file.sync_data()?;
        Ok(StagedSnapshot {
            stored: Arc::new(StoredSnapshot { state: self.state, packs: self.packs, manifest }),
            manifest: draft,
            pack: self.pack.map(|(_, draft)| draft),
        })
    }
}

impl ManifestWriter {
    pub(super) fn create(store: &Arc<SnapshotStore>) -> Result<Self, SnapshotError> {
        let (mut writer, draft) = store.create_draft()?;
        writer.append(&[0; FILE_HEADER_BYTES])?;
        Ok(Self { writer, draft, crc: 0 })
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        self.writer.append(bytes)
    }

    /// Returns the manifest for reading. The file has no header yet, and is not synced.
    pub(super) fn finish(mut self, store: &SnapshotStore) -> Result<(ManifestFile, Draft), SnapshotError> {
        let file = Arc::clone(self.writer.flush()?);
        let manifest = ManifestFile {
            path: store.manifest_path()?,
            length: file.len()?,
            file,
            crc: self.crc,
            version_max: store.formats.snapshot_version_max(),
        };
        Ok((manifest, self.draft))
    }
}
