//! The checkpoint: the file that names the runs of the index, and the position in the segments that they reflect.
//!
//! ```text
//! file   bytes u32 | crc32c u32 | magic 8 bytes | salt u64 | segment | offset | runs | totals | segments | their lengths
//! runs   count | for each, the newest first: number | bytes | directory crc32c | count | forgotten groups
//! ```
//!
//! Numbers without a type are LEB128. Releases up to 0.4.0 omit and ignore the lengths, and release 1a5e192b also the segments. Earlier
//! releases keep their whole index in a file of the same name, which begins in the same way with another magic. Each version therefore
//! discards the other's index and rebuilds its own.

use disk::{Disk, DiskPath};

use super::Position;
use super::run::RunInfo;
use super::totals::Totals;
use crate::atomic_replace::{remove_if_there, replace};
use crate::format::{Reader, put_varints};
use crate::read::read_bytes;
use crate::{GroupId, Result, SegmentId};

const FILE_NAME: &str = "index";
const MAGIC: [u8; 8] = *b"FBINDEX3";
const EARLIER_MAGIC: [u8; 8] = *b"FBINDEX2";
const HEAD_BYTES: usize = 8;

/// Segments in ascending order, each with its length in bytes, rounded up to a sector, if that is known.
pub(crate) type SegmentList = Vec<(SegmentId, Option<u64>)>;

/// The content of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The first record that the checkpoint does not reflect. Everything before it is durable.
    pub(crate) position: Position,
    pub(super) runs: Vec<RunInfo>,
    pub(super) totals: Totals,
    /// The segments that existed; empty if unknown.
    pub(super) segments: SegmentList,
}

/// A checkpoint file with a valid checksum.
#[derive(Debug)]
pub(crate) struct StoredCheckpoint {
    /// The store's salt, in case the segment headers that hold it are corrupt.
    pub(crate) salt: u64,
    /// `None` if an earlier release wrote the file.
    pub(crate) checkpoint: Option<Checkpoint>,
}

impl StoredCheckpoint {
    /// Reads the file; `None` if it is missing or invalid.
    pub(crate) fn read(disk: &dyn Disk, dir: &DiskPath) -> Result<Option<Self>> {
        let file = match disk.open(&dir.join(FILE_NAME)?) {
            Err(disk::Error::NotFound { .. }) => return Ok(None),
            opened => opened?,
        };
        // A read error is no reason to stop: the segments hold the same information.
        let read = || {
            let head = read_bytes(&*file, 0, HEAD_BYTES).ok()??;
            let mut head = Reader::new(&head);
            let len = head.u32()?;
            let crc = head.u32()?;
            if u64::from(len) > file.len().ok()? {
                return None;
            }
            let bytes = read_bytes(&*file, HEAD_BYTES as u64, len as usize).ok()??;
            (crc32c::crc32c(&bytes) == crc).then_some(bytes)
        };
        Ok(read().and_then(|bytes| Self::decode(&mut Reader::new(&bytes))))
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let magic = reader.array()?;
        let salt = reader.u64()?;
        let checkpoint = match magic {
            MAGIC => Some(Checkpoint::decode(reader)?),
            EARLIER_MAGIC => None,
            _ => return None,
        };
        Some(Self { salt, checkpoint })
    }
}

impl Checkpoint {
    /// Returns whether a segment precedes the position but was absent then, so that its blobs are not in the index.
    pub(crate) fn overlooks(&self, segment: SegmentId) -> bool {
        segment <= self.position.0 && !self.segments.is_empty() && self.listed(segment).is_none()
    }

    /// Returns the length that a segment had, rounded up to a sector, if it was sealed.
    pub(crate) fn sealed_len(&self, segment: SegmentId) -> Option<u64> {
        if segment < self.position.0 { self.listed(segment)?.1 } else { None }
    }

    fn listed(&self, segment: SegmentId) -> Option<&(SegmentId, Option<u64>)> {
        let at = self.segments.binary_search_by_key(&segment, |(listed, _)| *listed);
        self.segments.get(at.ok()?)
    }

    /// Durably replaces the checkpoint file.
    pub(super) fn write(&self, disk: &dyn Disk, dir: &DiskPath, salt: u64) -> disk::Result<()> {
        let mut bytes = [MAGIC, salt.to_le_bytes()].concat();
        self.encode(&mut bytes);
        let len = u32::try_from(bytes.len()).expect("invariant: the totals of one disk are far below 4 GiB");
        let bytes = [&len.to_le_bytes()[..], &crc32c::crc32c(&bytes).to_le_bytes(), &bytes].concat();
        replace(disk, dir, FILE_NAME, |file| {
            file.write_all_at(&bytes, 0)?;
            file.sync_data()
        })
    }

    /// Durably removes the checkpoint file, if there is one.
    pub(super) fn remove(disk: &dyn Disk, dir: &DiskPath) -> disk::Result<()> {
        remove_if_there(disk, &dir.join(FILE_NAME)?)?;
        disk.sync_dir(dir)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let (segment, offset) = self.position;
        put_varints(out, [segment.0, offset, self.runs.len() as u64]);
        for run in &self.runs {
            let crc = u64::from(run.directory_crc);
            let groups = run.forgotten.len() as u64;
            put_varints(out, [run.number, run.bytes, crc, groups]);
            put_varints(out, run.forgotten.iter().map(|group| group.0));
        }
        self.totals.encode(out);
        put_varints(out, [self.segments.len() as u64]);
        put_varints(out, self.segments.iter().map(|(segment, _)| segment.0));
        let lengths: Vec<_> = self.segments.iter().map_while(|(_, len)| *len).collect();
        put_varints(out, [lengths.len() as u64]);
        put_varints(out, lengths);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let run = |reader: &mut Reader<'_>| {
            Some(RunInfo {
                number: reader.varint()?,
                bytes: reader.varint()?,
                directory_crc: reader.varint()?.try_into().ok()?,
                forgotten: reader.list(|group| group.varint().map(GroupId))?,
            })
        };
        Some(Self {
            position: (SegmentId(reader.varint()?), reader.varint()?),
            runs: reader.list(run)?,
            totals: Totals::decode(reader)?,
            segments: decode_segments(reader),
        })
    }
}

fn decode_segments(reader: &mut Reader<'_>) -> SegmentList {
    let segments: Vec<u64> = reader.list(|segment| segment.varint()).unwrap_or_default();
    let lengths: Vec<u64> = reader.list(|len| len.varint()).unwrap_or_default();
    let mut lengths = lengths.into_iter();
    let segments = segments.into_iter();
    segments.map(|segment| (SegmentId(segment), lengths.next())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(lengths: [Option<u64>; 2]) -> Vec<u8> {
        let checkpoint = Checkpoint {
            position: (SegmentId(4), 512),
            runs: Vec::new(),
            totals: Totals::default(),
            segments: [3, 4].map(SegmentId).into_iter().zip(lengths).collect(),
        };
        let mut bytes = Vec::new();
        checkpoint.encode(&mut bytes);
        bytes
    }

    #[test]
    fn lengths_follow_what_earlier_releases_write() {
        let earlier = [4, 0x80, 4, 0, 0, 0, 0, 0, 0, 2, 3, 4];
        let current = encoded([Some(1024), Some(512)]);
        assert!(current.starts_with(&earlier), "{current:?}");
        let sealed_lengths = |bytes: &[u8]| {
            let checkpoint = Checkpoint::decode(&mut Reader::new(bytes)).unwrap();
            [2, 3, 4].map(|segment| checkpoint.sealed_len(SegmentId(segment)))
        };
        assert_eq!(sealed_lengths(&current), [None, Some(1024), None]);
        assert_eq!(sealed_lengths(&earlier), [None; 3]);
        assert_eq!(sealed_lengths(&encoded([None; 2])), [None; 3]);
    }
}
