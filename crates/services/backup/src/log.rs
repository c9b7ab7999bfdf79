//! Archived log segments. Entries are stored without their bodies, which go into packs.

use bytes::Bytes;
use mailstore::command::{Entry, Subject};
use mailstore::time::Timestamp;
use mailstore::{TableError, codec};
use packs::file::{self, FileId, FileWriter, Kind, new_id};
use prost::Message;

use crate::error::{Error, Result};
use crate::names::{self, Position, SegmentName, Timeline};
use crate::repository::{GroupFiles, WriterId};

/// Target frame size in bytes.
const FRAME_BYTES: usize = 256 * 1024;

#[derive(Clone, PartialEq, Message)]
struct WireEntries {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<WireEntry>,
    /// The ids of the packs that were written with these entries, so that a missing one can be named.
    #[prost(bytes = "bytes", tag = "2")]
    packs: Bytes,
    /// The [`Link`], in the last frame.
    #[prost(fixed64, optional, tag = "3")]
    writer: Option<u64>,
    #[prost(fixed64, optional, tag = "4")]
    previous_writer: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WireEntry {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    time: u64,
    /// The entry's subject, so that readers can skip other entries without decoding them.
    #[prost(bytes = "bytes", tag = "3")]
    subject: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    entry: Bytes,
}

/// Places a log file in a chain. Files from before version 0.5.0 are unlinked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Link {
    pub(crate) writer: Option<WriterId>,
    /// The writer of the file that ends before this one's first entry.
    pub(crate) previous_writer: Option<WriterId>,
}

/// The content of a log file.
#[derive(Default)]
pub(crate) struct Segment {
    pub(crate) entries: Vec<SavedEntry>,
    pub(crate) packs: Vec<FileId>,
    pub(crate) link: Link,
}

/// An archived entry.
#[derive(Clone, Debug)]
pub(crate) struct SavedEntry {
    pub(crate) index: u64,
    pub(crate) time: Timestamp,
    subject: Bytes,
    entry: Bytes,
}

impl SavedEntry {
    /// Encodes an entry for archiving.
    pub(crate) fn of(index: u64, time: Timestamp, entry: &Entry) -> Self {
        Self {
            index,
            time,
            subject: codec::encode_subject(&entry.subject),
            entry: codec::encode_entry(entry),
        }
    }

    pub(crate) fn subject(&self) -> Result<Subject> {
        Ok(codec::decode_subject(self.subject.clone()).map_err(TableError::from)?)
    }

    pub(crate) fn entry(&self) -> Result<Entry> {
        Ok(codec::decode_entry(self.entry.clone()).map_err(TableError::from)?)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.subject.len() + self.entry.len()
    }
}

pub(crate) fn path(line: Timeline, name: &SegmentName) -> String {
    format!("lines/{line}/log/{name}")
}

impl GroupFiles {
    pub(crate) async fn put_segment(
        &self,
        line: Timeline,
        name: &SegmentName,
        entries: &[SavedEntry],
        packs: &[FileId],
        link: Link,
    ) -> Result<u64> {
        let mut file = FileWriter::new(self.key(), Kind::Log, new_id());
        let mut frame = WireEntries::default();
        let mut bytes = 0;
        for saved in entries {
            bytes += saved.bytes();
            frame.entries.push(WireEntry {
                index: saved.index,
                time: saved.time.0,
                subject: saved.subject.clone(),
                entry: saved.entry.clone(),
            });
            if bytes >= FRAME_BYTES {
                file.add(&frame.encode_to_vec());
                frame = WireEntries::default();
                bytes = 0;
            }
        }
        frame.packs = packs.concat().into();
        frame.writer = link.writer.map(|id| id.0);
        frame.previous_writer = link.previous_writer.map(|id| id.0);
        let data = file.finish(&frame.encode_to_vec());
        let written = data.len() as u64;
        self.put(&path(line, name), data).await?;
        Ok(written)
    }

    pub(crate) async fn segment(&self, line: Timeline, name: &SegmentName) -> Result<Vec<SavedEntry>> {
        Ok(self.whole_segment(line, name).await?.entries)
    }

    pub(crate) async fn whole_segment(&self, line: Timeline, name: &SegmentName) -> Result<Segment> {
        let path = path(line, name);
        if name.is_gap() {
            return Err(Error::Missing { object: path });
        }
        let (_, frames) = file::read(self.key(), Kind::Log, &path, self.get(&path).await?)?;
        let mut segment = Segment::default();
        for frame in frames {
            let frame = WireEntries::decode(frame).map_err(|_| Error::damaged(&path, "entries"))?;
            segment.packs.extend(names::pack_ids(&frame.packs));
            segment.link = Link {
                writer: frame.writer.map(WriterId),
                previous_writer: frame.previous_writer.map(WriterId),
            };
            segment.entries.extend(frame.entries.into_iter().map(|entry| SavedEntry {
                index: entry.index,
                time: Timestamp(entry.time),
                subject: entry.subject,
                entry: entry.entry,
            }));
        }
        Ok(segment)
    }

    pub(crate) async fn delete_segment(&self, line: Timeline, name: &SegmentName) -> Result<()> {
        self.delete(&path(line, name), "it is past the retention").await
    }
}

/// Returns the contiguous segments that follow a position.
pub(crate) fn contiguous(segments: &[SegmentName], from: Position) -> Vec<SegmentName> {
    let mut found = Vec::new();
    let mut upto = from.index;
    // Segments are sorted, but may overlap: two leaders can archive the same entries.
    for segment in segments.iter().filter(|segment| segment.last.index > from.index) {
        if segment.first > upto + 1 {
            break;
        }
        if segment.last.index > upto {
            upto = segment.last.index;
            found.push(*segment);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_stops_at_gap() {
        let segment = |first, last| SegmentName {
            first,
            last: Position { term: 1, index: last },
            time: Timestamp(last),
        };
        let check = |segments: &[(u64, u64)], from, expected: &[(u64, u64)]| {
            let segments: Vec<_> = segments.iter().map(|(a, b)| segment(*a, *b)).collect();
            let found = contiguous(&segments, Position { term: 1, index: from });
            let found: Vec<_> = found.iter().map(|found| (found.first, found.last.index)).collect();
            assert_eq!(found, expected);
        };
        check(&[], 5, &[]);
        check(&[(1, 4), (5, 9), (10, 12)], 0, &[(1, 4), (5, 9), (10, 12)]);
        check(&[(1, 4), (5, 9), (10, 12)], 6, &[(5, 9), (10, 12)]);
        check(&[(1, 4), (6, 9)], 0, &[(1, 4)]);
        check(&[(1, 4), (6, 9)], 5, &[(6, 9)]);
        check(&[(1, 4), (5, 6), (5, 9), (7, 8), (10, 10)], 2, &[(1, 4), (5, 6), (5, 9), (10, 10)]);
    }
}
