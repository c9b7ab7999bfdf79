//! Rows of immutable message records, 64 UIDs each, and rows of expunged messages' records.

use bytes::Bytes;

use super::block::{self, Presence};
use super::packing::{Reader, Writer};
use mailstore::error::DecodeError;
use mailstore::flags::FlagBits;
use mailstore::ids::{BlobId, ModSeq, Uid};
use mailstore::message::{EmailId, MessageRecord, MessageState, ThreadId};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::uid_set::UidSet;

const VERSION: u8 = 1;
/// The version of a row in which some message has joined a thread.
const THREADED_VERSION: u8 = 2;
const RECORD_BYTES: usize = 56;
const INVALID: DecodeError = DecodeError::Invalid("fixed row");

/// Maximum number of records in one row of expunged messages.
pub(crate) const EXPUNGED_CHUNK: usize = 256;

/// Records of the messages of one block, ascending by UID.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct FixedBlock {
    pub(crate) records: Vec<MessageRecord>,
}

impl FixedBlock {
    pub(crate) fn get(&self, uid: Uid) -> Option<&MessageRecord> {
        let found = self.records.binary_search_by_key(&uid, |record| record.uid);
        self.records.get(found.ok()?)
    }

    /// Adds records, ascending by UID.
    pub(crate) fn insert(&mut self, records: &[MessageRecord]) -> Result<(), DecodeError> {
        block::insert(&mut self.records, records, |record| record.uid)
    }

    /// Removes and returns the records of these UIDs, ascending.
    pub(crate) fn take(&mut self, uids: &UidSet) -> Vec<MessageRecord> {
        let taken = self.records.extract_if(.., |record| uids.contains(record.uid));
        taken.collect()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut before = DeltaBase::for_records(self.records.iter());
        let mut writer = Writer::new(before.version(), 16 + RECORD_BYTES * self.records.len());
        Presence::of(self.records.iter().map(|record| record.uid)).write(&mut writer);
        for record in &self.records {
            before.write(&mut writer, record);
        }
        writer.finish()
    }

    pub(crate) fn decode(block: u32, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut before = DeltaBase::for_row(bytes);
        let mut reader = Reader::new(before.version(), bytes)?;
        let presence = Presence::read(&mut reader)?;
        // Reserve one extra: a block that is read for a change usually gains a message.
        let mut records = Vec::with_capacity(presence.count() + 1);
        for uid in presence.uids(block) {
            records.push(before.read(&mut reader, uid?)?);
        }
        reader.finish()?;
        Ok(Self { records })
    }
}

/// The dates of the previous record, against which the next one's are delta-encoded.
#[derive(Default)]
struct DeltaBase {
    date: i64,
    saved: u64,
    /// Whether each record says if it has joined a thread.
    has_threads: bool,
}

impl DeltaBase {
    fn for_records<'a>(mut records: impl Iterator<Item = &'a MessageRecord>) -> Self {
        Self { has_threads: records.any(|record| record.joined_thread.is_some()), ..Self::default() }
    }

    fn for_row(bytes: &[u8]) -> Self {
        Self { has_threads: bytes.first() == Some(&THREADED_VERSION), ..Self::default() }
    }

    fn version(&self) -> u8 {
        if self.has_threads { THREADED_VERSION } else { VERSION }
    }

    fn write(&mut self, writer: &mut Writer, record: &MessageRecord) {
        writer.bytes(&record.blob.0);
        writer.bytes(&record.email_id.0);
        writer.number(u64::from(record.size));
        writer.signed(record.internal_date.seconds.wrapping_sub(self.date));
        writer.signed(i64::from(record.internal_date.zone_minutes));
        writer.signed(record.saved.0.wrapping_sub(self.saved).cast_signed());
        if self.has_threads {
            writer.number(record.joined_thread.is_some().into());
            record.joined_thread.iter().for_each(|thread| writer.bytes(&thread.0));
        }
        self.date = record.internal_date.seconds;
        self.saved = record.saved.0;
    }

    fn read(&mut self, reader: &mut Reader<'_>, uid: Uid) -> Result<MessageRecord, DecodeError> {
        let blob = BlobId(reader.array()?);
        let email_id = EmailId(reader.array()?);
        let size = reader.number32()?;
        self.date = self.date.wrapping_add(reader.signed()?);
        let zone_minutes = i16::try_from(reader.signed()?).map_err(|_| INVALID)?;
        self.saved = self.saved.wrapping_add(reader.signed()?.cast_unsigned());
        let has_joined = self.has_threads && reader.number()? != 0;
        Ok(MessageRecord {
            joined_thread: has_joined.then(|| reader.array().map(ThreadId)).transpose()?,
            uid,
            blob,
            size,
            internal_date: InternalDate { seconds: self.date, zone_minutes },
            saved: Timestamp(self.saved),
            email_id,
        })
    }
}

/// An expunged message in its last state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Removed {
    pub(crate) state: MessageState,
    pub(crate) record: MessageRecord,
}

/// Encodes a row of expunged messages, ascending by UID.
pub(crate) fn encode_removed(removed: &[Removed]) -> Bytes {
    let mut before = DeltaBase::for_records(removed.iter().map(|message| &message.record));
    let mut writer = Writer::new(before.version(), 16 + (RECORD_BYTES + 4) * removed.len());
    let mut uid = 0;
    for message in removed {
        writer.number(u64::from(message.record.uid.get() - uid));
        uid = message.record.uid.get();
        writer.wide(message.state.flags.0);
        writer.number(message.state.modseq.0);
        before.write(&mut writer, &message.record);
    }
    writer.finish()
}

/// Decodes a row of expunged messages.
pub(crate) fn decode_removed(bytes: &[u8]) -> Result<Vec<Removed>, DecodeError> {
    let mut before = DeltaBase::for_row(bytes);
    let mut reader = Reader::new(before.version(), bytes)?;
    let mut last = 0_u32;
    let mut removed = Vec::new();
    while !reader.is_empty() {
        last = last.checked_add(reader.number32()?).ok_or(INVALID)?;
        let uid = Uid::new(last).ok_or(INVALID)?;
        let flags = FlagBits(reader.wide()?);
        let modseq = ModSeq(reader.number()?);
        removed.push(Removed {
            state: MessageState { uid, flags, modseq },
            record: before.read(&mut reader, uid)?,
        });
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn records() -> impl Strategy<Value = Vec<MessageRecord>> {
        let values = (any::<u8>(), any::<u32>(), any::<i64>(), any::<i16>(), any::<u64>());
        proptest::collection::btree_map(0_u32..64, values, 0..64).prop_map(|slots| {
            let record = |(offset, (byte, size, seconds, zone_minutes, saved))| MessageRecord {
                joined_thread: (byte > 240).then_some(ThreadId([byte; 12])),
                uid: Uid::new(640 + offset).expect("nonzero"),
                blob: BlobId([byte; 32]),
                size,
                internal_date: InternalDate { seconds, zone_minutes },
                saved: Timestamp(saved),
                email_id: EmailId([byte; 12]),
            };
            slots.into_iter().map(record).collect()
        })
    }

    proptest! {
        #[test]
        fn fixed_rows_round_trip(records in records()) {
            let block = FixedBlock { records };
            prop_assert_eq!(FixedBlock::decode(10, &block.encode()), Ok(block));
        }

        #[test]
        fn expunged_rows_round_trip(records in records(), flags: u128, modseq: u64) {
            let removed: Vec<_> = records.into_iter().map(|record| Removed {
                state: MessageState { uid: record.uid, flags: FlagBits(flags), modseq: ModSeq(modseq) },
                record,
            }).collect();
            prop_assert_eq!(decode_removed(&encode_removed(&removed)), Ok(removed));
        }

        #[test]
        fn fixed_row_decoding_never_panics(mut bytes: Vec<u8>, block: u32) {
            if let Some(first) = bytes.first_mut() {
                *first = VERSION;
            }
            let _ = FixedBlock::decode(block, &bytes);
            let _ = decode_removed(&bytes);
        }
    }
}
