//! Rows of virtual mailboxes: the saved search, and the source location of each message.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto_convert::messages;

use super::block::Presence;
use super::packing::{Reader, Writer};
use super::row;
use mailstore::codec::{Required, Wire, proto};
use mailstore::error::DecodeError;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::virtual_mailbox::SavedSearch;

const VERSION: u8 = 1;
const INVALID: DecodeError = DecodeError::Invalid("source reference row");

messages! {
    VirtualMailboxRow => VirtualMailboxRow {
        search as Required, refreshed_at => looked, pruned_at => tidied, sources, parser_version,
    };
}

/// The location of a message: its mailbox and UID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct MessageLocation {
    pub(crate) mailbox: MailboxId,
    pub(crate) uid: Uid,
}

/// The saved search of a virtual mailbox, and its refresh state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct VirtualMailboxRow {
    pub(crate) search: SavedSearch,
    /// The last refresh. Every message that matched then is shown, with its flags at that time.
    pub(crate) refreshed_at: ModSeq,
    /// The last refresh that also removed all messages that no longer matched.
    pub(crate) pruned_at: ModSeq,
    /// The source mailboxes at the last refresh.
    pub(crate) sources: BTreeSet<MailboxId>,
    /// The parser version that last evaluated the search for all messages; 0 if unknown.
    pub(crate) parser_version: u32,
}

impl VirtualMailboxRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// The references for one block of UIDs: from a virtual mailbox to the source messages, or back. Each is encoded as a
/// mailbox id and the delta from the previous target UID.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RefBlock {
    pub(crate) links: BTreeMap<Uid, MessageLocation>,
}

impl RefBlock {
    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::new(VERSION, 16 + 4 * self.links.len());
        Presence::of(self.links.keys().copied()).write(&mut writer);
        let mut before = 0;
        for location in self.links.values() {
            let uid = i64::from(location.uid.get());
            writer.number(u64::from(location.mailbox.0));
            writer.signed(uid - before);
            before = uid;
        }
        writer.finish()
    }

    pub(crate) fn decode(block: u32, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(VERSION, bytes)?;
        let presence = Presence::read(&mut reader)?;
        let mut links = BTreeMap::new();
        let mut before = 0_i64;
        for uid in presence.uids(block) {
            let mailbox = MailboxId(reader.number32()?);
            before = before.checked_add(reader.signed()?).ok_or(INVALID)?;
            let there = u32::try_from(before).ok().and_then(Uid::new);
            let location = MessageLocation { mailbox, uid: there.ok_or(INVALID)? };
            links.insert(uid?, location);
        }
        reader.finish()?;
        Ok(Self { links })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn reference_rows_round_trip(
            links in proptest::collection::btree_map(0_u32..64, (1_u32.., any::<u32>()), 0..64),
        ) {
            let links = links.into_iter().filter_map(|(offset, (uid, mailbox))| {
                let location = MessageLocation { mailbox: MailboxId(mailbox), uid: Uid::new(uid)? };
                Some((Uid::new(640 + offset)?, location))
            });
            let block = RefBlock { links: links.collect() };
            prop_assert_eq!(RefBlock::decode(10, &block.encode()), Ok(block));
        }

        #[test]
        fn reference_row_decoding_never_panics(mut bytes: Vec<u8>, block: u32) {
            if let Some(first) = bytes.first_mut() {
                *first = VERSION;
            }
            let _ = RefBlock::decode(block, &bytes);
        }
    }
}
