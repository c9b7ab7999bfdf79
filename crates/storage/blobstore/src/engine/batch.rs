//! Lays out the records of one write, without copying their content.

use std::borrow::Cow;

use super::admission::Admitted;
use super::{Effect, Outcome};
use crate::format::{RECORD_ALIGNMENT, RecordAddress, RecordHeader, padded};
use crate::index::Location;
use crate::segment_index::RecordList;

static PADDING: [u8; RECORD_ALIGNMENT] = [0; RECORD_ALIGNMENT];

/// The bytes of one write, and their effects on the index.
pub(super) struct Batch<'c> {
    next: RecordAddress,
    durable_sectors: u32,
    parts: Vec<Cow<'c, [u8]>>,
    pub(super) records: RecordList,
    pub(super) effects: Vec<(Effect, Location)>,
}

impl<'c> Batch<'c> {
    /// Starts a batch in a segment that is durable up to the offset `durable`.
    pub(super) fn new(start: RecordAddress, durable: u64) -> Self {
        Self {
            next: start,
            durable_sectors: u32::try_from(durable / disk::SECTOR_BYTES as u64).unwrap_or(u32::MAX),
            parts: Vec::new(),
            records: RecordList::default(),
            effects: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, admitted: Admitted<'c>) -> Outcome {
        match admitted {
            Admitted::Write { header, content, effect, outcome } => {
                let location = self.add_record(header, content);
                self.effects.push((effect, location));
                outcome.placed_at(location)
            }
            Admitted::Effect(effect, outcome) => {
                self.effects.push((effect, Location::nowhere()));
                outcome
            }
            Admitted::Nothing(outcome) => outcome,
        }
    }

    pub(super) fn parts(&self) -> Vec<&[u8]> {
        self.parts.iter().map(|part| &**part).collect()
    }

    /// Returns the offset after the last record.
    pub(super) fn end(&self) -> u64 {
        self.next.offset
    }

    fn add_record(&mut self, mut header: RecordHeader, content: Cow<'c, [u8]>) -> Location {
        header.durable_sectors = self.durable_sectors;
        let encoded = header.encode(self.next);
        let RecordAddress { segment, offset, .. } = self.next;
        self.records.add(header.kind, offset, &encoded, &content);
        let len = encoded.len() + content.len();
        let (padding, _) = PADDING.split_at(len.next_multiple_of(RECORD_ALIGNMENT) - len);
        self.parts.extend([encoded.into(), content, padding.into()]);
        self.next.offset += padded(len as u64);
        Location { segment, offset, len: u32::try_from(len).expect("invariant: a record is at most 4 GiB") }
    }
}
