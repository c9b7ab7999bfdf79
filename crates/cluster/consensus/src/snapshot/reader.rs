//! Reads a manifest file sequentially, in constant memory.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use disk::{DiskFile, DiskPath};

use super::SnapshotError;
use super::manifest::{self, FILE_HEADER_BYTES, FieldPrefix, Head, Section};
use crate::machine::Subject;

/// Size of one read, which is also that of a chunk sent to a peer.
const READ_BYTES: u64 = crate::network::CHUNK_BYTES_MAX as u64;

/// Maximum size of a manifest's head and of one section, so that a corrupt length cannot cause an unbounded allocation.
/// A section of this size describes about 25 GB of rows.
const FIELD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// An open manifest. It stays readable after a newer one has taken its name.
#[derive(Debug, Clone)]
pub(super) struct ManifestFile {
    /// The name under which corruption is reported.
    pub(super) path: DiskPath,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) length: u64,
    pub(super) crc: u32,
    pub(super) version_max: u32,
}

/// Reads the encoded manifest in chunks, and verifies its checksum before it returns the last.
pub(super) struct ChunkReader {
    manifest: ManifestFile,
    offset: u64,
    crc: u32,
}

/// Reads the sections of a manifest in ascending order. They are verified only once the last has been read.
pub(super) struct SectionReader {
    chunks: ChunkReader,
    buffer: BytesMut,
    /// The encoded fields other than sections.
    head: Vec<u8>,
    last: Option<Subject>,
}

impl ManifestFile {
    /// Checks the header of an existing file.
    pub(super) fn open(
        path: DiskPath,
        file: Arc<dyn DiskFile>,
        version_max: u32,
    ) -> Result<Self, SnapshotError> {
        let length = file.len()?;
        if length < FILE_HEADER_BYTES as u64 {
            return Err(SnapshotError::damaged(&path, "too short"));
        }
        let mut header = [0; FILE_HEADER_BYTES];
        file.read_exact_at(&mut header, 0)?;
        let crc = manifest::decode_file_header(&path, &header, version_max)?;
        Ok(Self { path, file, length, crc, version_max })
    }

    pub(super) fn chunks(&self) -> ChunkReader {
        ChunkReader { manifest: self.clone(), offset: FILE_HEADER_BYTES as u64, crc: 0 }
    }

    pub(super) fn sections(&self) -> SectionReader {
        SectionReader { chunks: self.chunks(), buffer: BytesMut::new(), head: Vec::new(), last: None }
    }

    /// Verifies the whole manifest, passing each section to `visit`, and returns its head.
    pub(super) fn scan(
        &self,
        mut visit: impl FnMut(&Subject, &Section) -> Result<(), SnapshotError>,
    ) -> Result<Head, SnapshotError> {
        let mut sections = self.sections();
        while let Some((subject, section)) = sections.read()? {
            visit(&subject, &section)?;
        }
        Head::decode(sections.head.into(), self.version_max).map_err(|error| self.damaged(error))
    }

    fn damaged(&self, detail: impl ToString) -> SnapshotError {
        SnapshotError::damaged(&self.path, detail.to_string())
    }
}

impl ChunkReader {
    pub(super) fn is_finished(&self) -> bool {
        self.offset == self.manifest.length
    }

    pub(super) fn read(&mut self) -> Result<Bytes, SnapshotError> {
        let length = READ_BYTES.min(self.manifest.length - self.offset);
        let mut chunk = vec![0; usize::try_from(length).expect("invariant: a read is small")];
        match self.manifest.file.read_exact_at(&mut chunk, self.offset) {
            Err(disk::Error::PastEnd { .. }) => return Err(self.manifest.damaged("too short")),
            read => read?,
        }
        self.offset += length;
        self.crc = crc32c::crc32c_append(self.crc, &chunk);
        if self.is_finished() && self.crc != self.manifest.crc {
            return Err(self.manifest.damaged("manifest checksum mismatch"));
        }
        Ok(chunk.into())
    }
}

impl SectionReader {
    /// Returns the next section, or `None` at the end of a manifest whose checksum matches.
    pub(super) fn read(&mut self) -> Result<Option<(Subject, Section)>, SnapshotError> {
        loop {
            self.fill(FieldPrefix::BYTES_MAX)?;
            if self.buffer.is_empty() {
                return Ok(None);
            }
            let prefix = FieldPrefix::decode(&self.buffer)
                .filter(|prefix| prefix.end.saturating_add(self.head.len()) <= FIELD_BYTES_MAX)
                .ok_or_else(|| self.chunks.manifest.damaged("invalid encoding of a manifest"))?;
            self.fill(prefix.end)?;
            if self.buffer.len() < prefix.end {
                return Err(self.chunks.manifest.damaged("too short"));
            }
            let field = self.buffer.split_to(prefix.end).freeze();
            match prefix.section_start {
                Some(start) => return self.decode(field.slice(start..)).map(Some),
                None => self.head.extend_from_slice(&field),
            }
        }
    }

    fn decode(&mut self, bytes: Bytes) -> Result<(Subject, Section), SnapshotError> {
        let file = &self.chunks.manifest;
        let (subject, section) = Section::decode(bytes).map_err(|error| file.damaged(error))?;
        if self.last.replace(subject.clone()).is_some_and(|last| last >= subject) {
            return Err(file.damaged("the sections are out of order"));
        }
        Ok((subject, section))
    }

    /// Reads until the buffer holds this many bytes or the file ends.
    fn fill(&mut self, bytes: usize) -> Result<(), SnapshotError> {
        while self.buffer.len() < bytes && !self.chunks.is_finished() {
            self.buffer.extend_from_slice(&self.chunks.read()?);
        }
        Ok(())
    }
}
