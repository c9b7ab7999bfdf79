//! Mailboxes and messages, and queries about them.

use std::collections::BTreeMap;

use proto_convert::{messages, oneofs};

use super::field::{join_flags, required, split_flags};
use super::{Required, Wire, proto};
use crate::command::Expire;
use crate::error::DecodeError;
use crate::ids::{AccountId, MailboxId, ModSeq};
use crate::mailbox::{Mailbox, SpecialUse};
use crate::message::{MessageRecord, MessageState, NewMessage};
use crate::name::MailboxName;
use crate::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, TreeEntry, Vanished,
};
use crate::uid_set::UidSet;

messages! {
    Mailbox => Mailbox {
        id, name, uid_validity, uid_next, highest_modseq, expunge_floor, first_recent_uid, messages, recent, unseen,
        deleted, size_bytes, special_use, keywords, created, is_virtual,
    };
    (MailboxName, SpecialUse) [(name, special_use)] => NewMailbox { name, special_use };
    (MailboxId, MailboxName) [(id, name)] => SavedMailboxId { id, name };
    (AccountId, MailboxId) [(account, mailbox)] => MemberMailbox { account, mailbox };
    MailboxTree => MailboxTree { entries, sharers, memberships, unsubscribed };
    TreeEntry => TreeEntry { name, mailbox, subscribed };
    MailboxSummary => MailboxGlance { mailbox as Required, first_unseen };
    MailboxChanges => MailboxChanges { mailbox as Required, since, changed as Required, vanished };
    Expire => Expire { mailbox, saved_before };

    NewMessage => NewMessage { blob, size, flags as Required, internal_date as Required, email_id };
    MessageRecord => MessageRecord { uid, blob, size, internal_date as Required, saved, email_id, joined_thread };
    MessageParts => MessageParts { summary, permit => ticket, uidl, accepts_slim };
    FetchedMessage => MessageAnswer { record as Required, summary, permit => ticket, uidl };
    ContentRange => ContentRange { uid, offset, length };
    ContentChunk => ContentChunk { range, bytes, last, missing, unpacked_size };
}

oneofs! {
    MailboxRef => mailbox_ref::Kind in MailboxRef.kind, "mailbox reference" {
        Name(name) => Name(name),
        Id(id) => Id(id),
    };
    Vanished => mailbox_changes::Vanished, "vanished" {
        Exactly(gone) => Exactly(gone),
        AllBut { present } => AllBut(present),
    };
}

/// The states are in ascending UID order.
impl Wire<proto::MessageStates> for Vec<MessageState> {
    fn to_wire(&self) -> proto::MessageStates {
        let uids: UidSet = self.iter().map(|state| state.uid).collect();
        let mut wire = proto::MessageStates { uids: Some(uids.to_wire()), ..Default::default() };
        let mut before = 0;
        let mut known = BTreeMap::new();
        for state in self {
            wire.modseq_deltas.push(state.modseq.0.wrapping_sub(before).cast_signed());
            before = state.modseq.0;
            let index = *known.entry(state.flags).or_insert_with(|| {
                let (low, high) = split_flags(state.flags);
                wire.flags_low.push(low);
                wire.flags_high.push(high);
                wire.flags_low.len() - 1
            });
            wire.flags_index.push(u32::try_from(index).unwrap_or(u32::MAX));
        }
        wire
    }

    fn from_wire(wire: proto::MessageStates) -> Result<Self, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid("message states");
        let uids: UidSet = required(wire.uids, "uids")?;
        let count = usize::try_from(uids.len()).map_err(|_| INVALID)?;
        // Check the lengths before iterating: a range of all UIDs takes only a few bytes to encode.
        if count != wire.modseq_deltas.len() || count != wire.flags_index.len() {
            return Err(INVALID);
        }
        if wire.flags_low.len() != wire.flags_high.len() {
            return Err(INVALID);
        }
        let mut modseq = 0_u64;
        uids.iter()
            .zip(wire.modseq_deltas)
            .zip(wire.flags_index)
            .map(|((uid, delta), index)| {
                modseq = modseq.wrapping_add(delta.cast_unsigned());
                let index = usize::try_from(index).map_err(|_| INVALID)?;
                let low = wire.flags_low.get(index).ok_or(INVALID)?;
                let high = wire.flags_high.get(index).ok_or(INVALID)?;
                Ok(MessageState { uid, flags: join_flags(*low, *high), modseq: ModSeq(modseq) })
            })
            .collect()
    }
}
