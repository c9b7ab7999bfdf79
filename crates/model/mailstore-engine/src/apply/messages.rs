//! Workspace operations on a mailbox's messages: select, add, change, remove and count.

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, imapsieve_event, trash};
use crate::layout::block;
use crate::layout::fixed::Removed;
use crate::layout::hot::HotBlock;
use crate::layout::key;
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::ids::{BlobId, MailboxId, ModSeq, Uid};
use mailstore::mailbox::Mailbox;
use mailstore::message::{EmailId, MessageRecord, MessageState, NewMessage, ThreadId};
use mailstore::policy::Origin;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::uid_set::UidSet;

const MISSING: DecodeError = DecodeError::Missing("message");
const COUNTS: DecodeError = DecodeError::Invalid("mailbox counters");

/// A message to be added to a mailbox.
pub(super) struct Incoming {
    pub(super) blob: BlobId,
    pub(super) size: u32,
    pub(super) internal_date: InternalDate,
    pub(super) email_id: EmailId,
    pub(super) joined_thread: Option<ThreadId>,
    pub(super) flags: FlagBits,
    /// The save date; `None` for now.
    pub(super) saved: Option<Timestamp>,
}

impl Incoming {
    /// Builds the incoming message from a new message, with flags in the mailbox's keyword table.
    pub(super) fn new(message: &NewMessage, flags: FlagBits) -> Self {
        Self {
            blob: message.blob,
            size: message.size,
            internal_date: message.internal_date,
            email_id: message.email_id,
            joined_thread: None,
            flags,
            saved: None,
        }
    }

    /// Builds the incoming message from an existing message, with flags in the target mailbox's keyword table.
    pub(super) fn from_record(record: &MessageRecord, flags: FlagBits) -> Self {
        Self {
            blob: record.blob,
            size: record.size,
            internal_date: record.internal_date,
            email_id: record.email_id,
            joined_thread: record.joined_thread,
            flags,
            saved: None,
        }
    }
}

impl Workspace<'_> {
    /// Returns the stored states of those messages that exist, ascending. The entry's own changes are not visible.
    pub(super) fn select(&self, id: MailboxId, uids: &UidSet) -> Result<Vec<MessageState>, TableError> {
        self.select_first(id, uids, usize::MAX)
    }

    /// Like [`select`](Self::select), but stops once it has at least `enough` states.
    pub(super) fn select_first(
        &self,
        id: MailboxId,
        uids: &UidSet,
        enough: usize,
    ) -> Result<Vec<MessageState>, TableError> {
        let mut states = Vec::new();
        self.scan_hot(id, uids, &mut |_, found| {
            let named = |state: &MessageState| uids.contains(state.uid);
            states.extend(found.states.into_iter().filter(named));
            states.len() < enough
        })?;
        Ok(states)
    }

    /// Like [`select`](Self::select), but caches the blocks, for messages that are about to be changed or removed.
    pub(super) fn select_to_change(
        &mut self,
        id: MailboxId,
        uids: &UidSet,
    ) -> Result<Vec<MessageState>, TableError> {
        let mut states = Vec::new();
        let mut blocks = Vec::new();
        self.scan_hot(id, uids, &mut |block, found| {
            let named = |state: &&MessageState| uids.contains(state.uid);
            states.extend(found.states.iter().filter(named));
            blocks.push((block, found));
            true
        })?;
        for (block, found) in blocks {
            self.cache_hot(id, block, found);
        }
        Ok(states)
    }

    /// Visits the stored blocks that may hold some of the messages, ascending, until `visit` returns `false`.
    pub(super) fn scan_hot(
        &self,
        id: MailboxId,
        uids: &UidSet,
        visit: &mut dyn FnMut(u32, HotBlock) -> bool,
    ) -> Result<(), TableError> {
        let mut goes_on = true;
        for (first, last) in block::runs(uids) {
            let mut failed = None;
            let range = key::hot_blocks(id, first, last);
            self.stored().scan(&range.start, &range.end, &mut |key, row| {
                let found = key::block_in(key).and_then(|block| Ok((block, HotBlock::decode(block, row)?)));
                match found {
                    Ok((block, found)) => goes_on = visit(block, found),
                    Err(error) => failed = Some(error),
                }
                goes_on && failed.is_none()
            })?;
            if let Some(error) = failed {
                return Err(error.into());
            }
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// Returns the record of an existing message.
    pub(super) fn record(&mut self, id: MailboxId, uid: Uid) -> Result<MessageRecord, TableError> {
        let record = self.fixed(id, block::of(uid))?.get(uid);
        Ok(*record.ok_or(MISSING)?)
    }

    /// Returns the records of existing messages, ascending by UID.
    pub(super) fn records(
        &mut self,
        id: MailboxId,
        states: &[MessageState],
    ) -> Result<Vec<MessageRecord>, TableError> {
        let mut found = Vec::with_capacity(states.len());
        for (block, states) in by_block(states, |state| state.uid) {
            let mut records = self.fixed(id, block)?.records.iter();
            for state in states {
                let record = records.find(|record| record.uid == state.uid);
                found.push(*record.ok_or(MISSING)?);
            }
        }
        Ok(found)
    }

    /// Replaces the states of existing messages, given in ascending UID order.
    pub(super) fn change(&mut self, id: MailboxId, states: &[MessageState]) -> Result<(), Abort> {
        let mut before = Vec::with_capacity(states.len());
        for (block, states) in by_block(states, |state| state.uid) {
            let mut known = self.hot(id, block)?.states.iter_mut();
            for new in states {
                let old = known.find(|old| old.uid == new.uid).ok_or(MISSING)?;
                before.push(std::mem::replace(old, *new).flags);
            }
        }
        let mailbox = &mut self.mailbox_mut(id)?.mailbox;
        for (old, new) in before.iter().zip(states) {
            count_flags(mailbox, *old, Count::Less)?;
            count_flags(mailbox, new.flags, Count::More)?;
        }
        let changes = before.iter().zip(states).map(|(old, new)| (new.uid, *old, new.flags));
        self.journal.reflagged(id, changes);
        imapsieve_event::queue_flag_changes(self, id, before.into_iter().zip(states))
    }

    /// Adds messages under new UIDs, which it returns: one range, in the order given.
    pub(super) fn add(
        &mut self,
        id: MailboxId,
        messages: Vec<Incoming>,
        modseq: ModSeq,
    ) -> Result<UidSet, Abort> {
        let (first, last) = self.allocate_uids(id, messages.len())?;
        let uids = UidSet::range(first, last);
        self.add_with_uids(id, uids.iter().zip(messages), modseq)?;
        self.journal.added(id, &uids);
        imapsieve_event::queue_added(self, id, &uids)?;
        Ok(uids)
    }

    /// Adds messages under the given, never used UIDs, in ascending order.
    pub(super) fn add_with_uids(
        &mut self,
        id: MailboxId,
        messages: impl Iterator<Item = (Uid, Incoming)>,
        modseq: ModSeq,
    ) -> Result<(), Abort> {
        let now = self.counters.log_time;
        let mailbox = &mut self.mailbox_mut(id)?.mailbox;
        let mut states = Vec::new();
        let mut records = Vec::new();
        for (uid, message) in messages {
            let Incoming { flags, size, .. } = message;
            states.push(MessageState { uid, flags, modseq });
            records.push(MessageRecord {
                uid,
                blob: message.blob,
                size,
                internal_date: message.internal_date,
                saved: message.saved.unwrap_or(now),
                joined_thread: message.joined_thread,
                email_id: message.email_id,
            });
            mailbox.messages = mailbox.messages.checked_add(1).ok_or(COUNTS)?;
            if mailbox.first_recent_uid.is_some_and(|first| uid >= first) {
                mailbox.recent = mailbox.recent.checked_add(1).ok_or(COUNTS)?;
            }
            mailbox.size_bytes = mailbox.size_bytes.checked_add(u64::from(size)).ok_or(COUNTS)?;
            count_flags(mailbox, flags, Count::More)?;
        }
        for record in &mut records {
            record.joined_thread =
                record.joined_thread.or_else(|| self.joined_threads.get(&record.email_id).copied());
        }
        for (block, states) in by_block(&states, |state| state.uid) {
            self.hot(id, block)?.insert(states).map_err(TableError::from)?;
        }
        for (block, records) in by_block(&records, |record| record.uid) {
            self.fixed_mut(id, block)?.insert(records).map_err(TableError::from)?;
        }
        self.touch(id, modseq)
    }

    /// Allocates the next UIDs of a mailbox, at least one, skipping those reserved for imports.
    pub(super) fn allocate_uids(&mut self, id: MailboxId, count: usize) -> Result<(Uid, Uid), Abort> {
        self.skip_lost_uids(id)?;
        let row = self.mailbox_mut(id)?;
        let next = row.mailbox.uid_next.ok_or(Rejection::UidsExhausted)?;
        let first = next.max(row.imports.end());
        let last = u32::try_from(count)
            .ok()
            .and_then(|count| first.get().checked_add(count.checked_sub(1)?))
            .and_then(Uid::new)
            .ok_or(Rejection::UidsExhausted)?;
        row.mailbox.uid_next = last.next();
        Ok((first, last))
    }

    /// Removes existing messages from a mailbox and appends them to its expunge log.
    pub(super) fn remove(&mut self, id: MailboxId, uids: &UidSet, modseq: ModSeq) -> Result<(), Abort> {
        let each: Vec<Uid> = uids.iter().collect();
        let mut removed = Vec::with_capacity(each.len());
        for (block, named) in by_block(&each, |uid| *uid) {
            let states = self.hot(id, block)?.take(uids);
            let records = self.fixed_mut(id, block)?.take(uids);
            if states.len() != named.len() || records.len() != named.len() {
                return Err(MISSING.into());
            }
            let both = states.into_iter().zip(records);
            removed.extend(both.map(|(state, record)| Removed { state, record }));
        }
        let mailbox = &mut self.mailbox_mut(id)?.mailbox;
        for Removed { state, record } in &removed {
            mailbox.messages = mailbox.messages.checked_sub(1).ok_or(COUNTS)?;
            if mailbox.first_recent_uid.is_some_and(|first| state.uid >= first) {
                mailbox.recent = mailbox.recent.checked_sub(1).ok_or(COUNTS)?;
            }
            let size = u64::from(record.size);
            mailbox.size_bytes = mailbox.size_bytes.checked_sub(size).ok_or(COUNTS)?;
            count_flags(mailbox, state.flags, Count::Less)?;
        }
        self.journal.removed(id, uids);
        self.log_removed(id, &removed, modseq)?;
        self.touch(id, modseq)
    }

    /// Raises the mailbox's HIGHESTMODSEQ and emits a change event.
    pub(super) fn touch(&mut self, id: MailboxId, modseq: ModSeq) -> Result<(), Abort> {
        self.mailbox_mut(id)?.mailbox.highest_modseq = modseq;
        self.notify(WorkEvent::Mailbox(id));
        Ok(())
    }

    /// Adds to the account's quota usage, or rejects the command if that exceeds the quota.
    pub(super) fn charge(&mut self, messages: usize, bytes: u64) -> Result<(), Rejection> {
        if let Some(allowance) = self.allowance {
            let added = QuotaUsage { storage_bytes: bytes, messages: messages as u64 };
            return trash::charge(self, added, allowance);
        }
        let messages = self.counters.usage.messages.saturating_add(messages as u64);
        if self.limits().messages.is_some_and(|limit| messages > limit) {
            return Err(self.too_many_messages());
        }
        self.charge_bytes(bytes)?;
        self.counters.usage.messages = messages;
        Ok(())
    }

    /// Like `charge`, but for bytes only, regardless of the message count.
    pub(super) fn charge_bytes(&mut self, bytes: u64) -> Result<(), Rejection> {
        let storage_bytes = self.counters.usage.storage_bytes.saturating_add(bytes);
        if self.limits().storage_bytes.is_some_and(|limit| storage_bytes > limit) {
            return Err(Rejection::OverQuota);
        }
        self.counters.usage.storage_bytes = storage_bytes;
        Ok(())
    }

    /// Returns the limits that apply to this entry.
    pub(super) fn limits(&self) -> QuotaLimits {
        let limits = self.entry_limits.unwrap_or(self.profile.limits);
        match self.origin {
            Some(Origin::User) => limits.with_implied_messages(),
            Some(Origin::System) | None => limits,
        }
    }

    /// Returns the rejection for exceeding the message limit of [`limits`](Self::limits).
    pub(super) fn too_many_messages(&self) -> Rejection {
        match self.profile.limits.messages {
            Some(_) => Rejection::OverQuota,
            None => Rejection::ImpliedMessageLimit,
        }
    }

    /// Returns whether the account has reached its quota.
    pub(super) fn has_reached_quota(&self) -> bool {
        self.profile.limits.are_reached(&self.counters.usage)
    }

    /// Subtracts from the account's quota usage.
    pub(super) fn discharge(&mut self, messages: u64, bytes: u64) -> Result<(), TableError> {
        let usage = &mut self.counters.usage;
        usage.messages = usage.messages.checked_sub(messages).ok_or(COUNTS)?;
        usage.storage_bytes = usage.storage_bytes.checked_sub(bytes).ok_or(COUNTS)?;
        let overdraft = &mut self.counters.overdraft;
        overdraft.messages = overdraft.messages.saturating_sub(messages);
        overdraft.storage_bytes = overdraft.storage_bytes.saturating_sub(bytes);
        Ok(())
    }
}

/// Splits a list that ascends by UID into one slice per block.
fn by_block<T>(list: &[T], uid: impl Fn(&T) -> Uid + Copy) -> impl Iterator<Item = (u32, &[T])> {
    list.chunk_by(move |one, next| block::of(uid(one)) == block::of(uid(next)))
        .filter_map(move |same| Some((block::of(uid(same.first()?)), same)))
}

#[derive(Clone, Copy)]
enum Count {
    More,
    Less,
}

fn count_flags(mailbox: &mut Mailbox, flags: FlagBits, count: Count) -> Result<(), DecodeError> {
    let counted = [
        (&mut mailbox.unseen, !flags.has(SystemFlag::Seen)),
        (&mut mailbox.deleted, flags.has(SystemFlag::Deleted)),
    ];
    for (counter, _) in counted.into_iter().filter(|(_, counts)| *counts) {
        *counter = match count {
            Count::More => counter.checked_add(1),
            Count::Less => counter.checked_sub(1),
        }
        .ok_or(COUNTS)?;
    }
    Ok(())
}
