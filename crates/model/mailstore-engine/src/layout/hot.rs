//! Rows of mutable message state: flags and modification sequences of 64 UIDs.
//!
//! Layout: version, highest MODSEQ, presence bitmap, the distinct flag sets, then for each message the index of its
//! flag set (omitted if there is only one) and the distance of its MODSEQ from the highest. The highest comes first, so
//! that a scan for changes skips unchanged rows without decoding them.

use bytes::Bytes;

use super::block::{self, Presence};
use super::packing::{Reader, Writer};
use mailstore::error::DecodeError;
use mailstore::flags::FlagBits;
use mailstore::ids::ModSeq;
use mailstore::message::MessageState;
use mailstore::uid_set::UidSet;

const VERSION: u8 = 1;
const INVALID: DecodeError = DecodeError::Invalid("hot row");

/// States of the messages of one block, ascending by UID.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct HotBlock {
    pub(crate) states: Vec<MessageState>,
}

/// The header of a hot row.
pub(crate) struct HotHeader {
    pub(crate) highest: ModSeq,
    pub(crate) presence: Presence,
}

impl HotHeader {
    /// Decodes only the header of a row.
    pub(crate) fn peek(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::read(&mut Reader::new(VERSION, bytes)?)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { highest: ModSeq(reader.number()?), presence: Presence::read(reader)? })
    }
}

impl HotBlock {
    /// Adds states, ascending by UID.
    pub(crate) fn insert(&mut self, states: &[MessageState]) -> Result<(), DecodeError> {
        block::insert(&mut self.states, states, |state| state.uid)
    }

    /// Removes and returns the states of these UIDs, ascending.
    pub(crate) fn take(&mut self, uids: &UidSet) -> Vec<MessageState> {
        let taken = self.states.extract_if(.., |state| uids.contains(state.uid));
        taken.collect()
    }

    /// Returns the highest modification sequence; zero if the block is empty.
    pub(crate) fn highest(&self) -> ModSeq {
        self.states.iter().map(|state| state.modseq).max().unwrap_or_default()
    }

    /// Returns whether a row has a message with matching flags, without decoding its messages.
    pub(crate) fn has_flags(bytes: &[u8], is_match: impl Fn(FlagBits) -> bool) -> Result<bool, DecodeError> {
        let mut reader = Reader::new(VERSION, bytes)?;
        HotHeader::read(&mut reader)?;
        for _ in 0..reader.number()? {
            if is_match(FlagBits(reader.wide()?)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let highest = self.highest();
        let mut writer = Writer::new(VERSION, 32 + 2 * self.states.len());
        writer.number(highest.0);
        Presence::of(self.states.iter().map(|state| state.uid)).write(&mut writer);
        let mut distinct: Vec<FlagBits> = self.states.iter().map(|state| state.flags).collect();
        distinct.sort_unstable();
        distinct.dedup();
        writer.number(distinct.len() as u64);
        distinct.iter().for_each(|flags| writer.wide(flags.0));
        for state in &self.states {
            if distinct.len() > 1 {
                let index = distinct.partition_point(|flags| *flags < state.flags);
                writer.number(index as u64);
            }
            writer.number(highest.0 - state.modseq.0);
        }
        writer.finish()
    }

    pub(crate) fn decode(block: u32, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(VERSION, bytes)?;
        let header = HotHeader::read(&mut reader)?;
        let count = reader.number()?;
        if count > 64 {
            return Err(INVALID);
        }
        let distinct: Vec<FlagBits> =
            (0..count).map(|_| reader.wide().map(FlagBits)).collect::<Result<_, _>>()?;
        let mut states = Vec::with_capacity(header.presence.count());
        for uid in header.presence.uids(block) {
            let index = if count > 1 { reader.number()? } else { 0 };
            let index = usize::try_from(index).map_err(|_| INVALID)?;
            states.push(MessageState {
                uid: uid?,
                flags: *distinct.get(index).ok_or(INVALID)?,
                modseq: ModSeq(header.highest.0.checked_sub(reader.number()?).ok_or(INVALID)?),
            });
        }
        reader.finish()?;
        Ok(Self { states })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use mailstore::ids::Uid;

    proptest! {
        #[test]
        fn hot_rows_round_trip(
            slots in proptest::collection::btree_map(1_u32..64, (0_u128..8, 1_u64..1000), 0..64),
            wide: u128,
        ) {
            let states = slots.into_iter().filter_map(|(uid, (flags, modseq))| Some(MessageState {
                uid: Uid::new(64 * 3 + uid)?,
                flags: FlagBits(if flags == 7 { wide } else { flags }),
                modseq: ModSeq(modseq),
            }));
            let block = HotBlock { states: states.collect() };
            prop_assert_eq!(HotBlock::decode(3, &block.encode()), Ok(block));
        }

        #[test]
        fn hot_row_decoding_never_panics(mut bytes: Vec<u8>, block: u32) {
            if let Some(first) = bytes.first_mut() {
                *first = VERSION;
            }
            let _ = HotBlock::decode(block, &bytes);
        }
    }

    #[test]
    fn uniform_block_encodes_compactly() {
        let states = (64..128).filter_map(Uid::new).map(|uid| MessageState {
            uid,
            flags: FlagBits::EMPTY,
            modseq: ModSeq(1_000_000),
        });
        let block = HotBlock { states: states.collect() };
        assert!(block.encode().len() < 80);
    }
}
