//! Mailboxes and messages.

use std::collections::BTreeMap;

use super::field::{
    account_id, all, bytes_of, each, keywords, name, optional_uid, required, special_use, strings,
    uid_validity,
};
use super::proto;
use super::table::messages;
use crate::command::MailboxCommand;
use crate::error::DecodeError;
use crate::flags::FlagBits;
use crate::ids::{MailboxId, ModSeq, Uid};
use crate::mailbox::Mailbox;
use crate::message::{MessageRecord, MessageState};
use crate::query::{MailboxTree, TreeEntry};
use crate::time::Timestamp;
use crate::uid_set::UidSet;

impl TryFrom<proto::NewMailbox> for MailboxCommand {
    type Error = DecodeError;

    fn try_from(mailbox: proto::NewMailbox) -> Result<Self, DecodeError> {
        Ok(Self::Create { name: name(&mailbox.name)?, special_use: special_use(mailbox.special_use)? })
    }
}

impl From<&Mailbox> for proto::Mailbox {
    fn from(mailbox: &Mailbox) -> Self {
        Self {
            id: mailbox.id.0,
            name: mailbox.name.as_str().to_owned(),
            uid_validity: mailbox.uid_validity.get(),
            uid_next: mailbox.uid_next.map(Uid::get),
            highest_modseq: mailbox.highest_modseq.0,
            expunge_floor: mailbox.expunge_floor.0,
            first_recent_uid: mailbox.first_recent_uid.map(Uid::get),
            messages: mailbox.messages,
            recent: mailbox.recent,
            unseen: mailbox.unseen,
            deleted: mailbox.deleted,
            size_bytes: mailbox.size_bytes,
            special_use: u32::from(mailbox.special_use.0),
            keywords: strings(&mailbox.keywords),
            created: mailbox.created.0,
            is_virtual: mailbox.is_virtual,
        }
    }
}

impl TryFrom<proto::Mailbox> for Mailbox {
    type Error = DecodeError;

    fn try_from(mailbox: proto::Mailbox) -> Result<Self, DecodeError> {
        Ok(Self {
            id: MailboxId(mailbox.id),
            name: name(&mailbox.name)?,
            uid_validity: uid_validity(mailbox.uid_validity)?,
            uid_next: optional_uid(mailbox.uid_next)?,
            highest_modseq: ModSeq(mailbox.highest_modseq),
            expunge_floor: ModSeq(mailbox.expunge_floor),
            first_recent_uid: optional_uid(mailbox.first_recent_uid)?,
            messages: mailbox.messages,
            recent: mailbox.recent,
            unseen: mailbox.unseen,
            deleted: mailbox.deleted,
            size_bytes: mailbox.size_bytes,
            special_use: special_use(mailbox.special_use)?,
            keywords: keywords(&mailbox.keywords)?,
            created: Timestamp(mailbox.created),
            is_virtual: mailbox.is_virtual,
        })
    }
}

messages! {
    TreeEntry => TreeEntry { name, mailbox as Optional, subscribed };
    MessageRecord => MessageRecord {
        uid, blob, size, internal_date as Required, saved, email_id, joined_thread,
    };
}

impl From<&MailboxTree> for proto::MailboxTree {
    fn from(tree: &MailboxTree) -> Self {
        Self {
            entries: all(&tree.entries),
            sharers: tree.sharers.iter().map(|account| bytes_of(&account.0)).collect(),
            memberships: tree.memberships.iter().map(|account| bytes_of(&account.0)).collect(),
        }
    }
}

impl TryFrom<proto::MailboxTree> for MailboxTree {
    type Error = DecodeError;

    fn try_from(tree: proto::MailboxTree) -> Result<Self, DecodeError> {
        let sharers = tree.sharers.iter().map(|account| account_id(account));
        let memberships = tree.memberships.iter().map(|account| account_id(account));
        Ok(Self {
            entries: each(tree.entries)?,
            sharers: sharers.collect::<Result<_, _>>()?,
            memberships: memberships.collect::<Result<_, _>>()?,
        })
    }
}

impl From<&[MessageState]> for proto::MessageStates {
    fn from(states: &[MessageState]) -> Self {
        let mut result = Self {
            uids: Some((&states.iter().map(|state| state.uid).collect::<UidSet>()).into()),
            ..Self::default()
        };
        let mut before = 0;
        let mut known = BTreeMap::new();
        for state in states {
            result.modseq_deltas.push(state.modseq.0.wrapping_sub(before).cast_signed());
            before = state.modseq.0;
            let index = *known.entry(state.flags).or_insert_with(|| {
                result.flags_low.push(half(state.flags.0));
                result.flags_high.push(half(state.flags.0 >> 64));
                result.flags_low.len() - 1
            });
            result.flags_index.push(u32::try_from(index).unwrap_or(u32::MAX));
        }
        result
    }
}

fn half(bits: u128) -> u64 {
    u64::try_from(bits & u128::from(u64::MAX)).unwrap_or_default()
}

/// Decodes states in ascending UID order.
pub(super) fn states(proto: Option<proto::MessageStates>) -> Result<Vec<MessageState>, DecodeError> {
    const INVALID: DecodeError = DecodeError::Invalid("message states");
    let proto = proto.ok_or(DecodeError::Missing("message states"))?;
    let uids: UidSet = required(proto.uids, "uids")?;
    let count = usize::try_from(uids.len()).map_err(|_| INVALID)?;
    // Check the lengths before iterating: a range of all UIDs takes only a few bytes to encode.
    if count != proto.modseq_deltas.len() || count != proto.flags_index.len() {
        return Err(INVALID);
    }
    if proto.flags_low.len() != proto.flags_high.len() {
        return Err(INVALID);
    }
    let columns = uids.iter().zip(proto.modseq_deltas).zip(proto.flags_index);
    let mut modseq = 0_u64;
    columns
        .map(|((uid, delta), index)| {
            modseq = modseq.wrapping_add(delta.cast_unsigned());
            let index = usize::try_from(index).map_err(|_| INVALID)?;
            let low = proto.flags_low.get(index).ok_or(INVALID)?;
            let high = proto.flags_high.get(index).ok_or(INVALID)?;
            Ok(MessageState {
                uid,
                flags: FlagBits(u128::from(*high) << 64 | u128::from(*low)),
                modseq: ModSeq(modseq),
            })
        })
        .collect()
}
