//! The write buffer and row cache of one account while one entry is applied.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::message::{EmailId, ThreadId};

use super::imapsieve_event::Trigger;
use super::keywords::KeywordUsage;
use super::pacing::{self, Pacing};
use super::webhook::journal::Journal;
use crate::layout::fixed::FixedBlock;
use crate::layout::hot::HotBlock;
use crate::layout::key::{self, KeyRange};
use crate::layout::latest_changes::LatestChanges;
use crate::layout::row::{Counters, MailboxRow, NameRow, Profile};
use crate::rows::{ReadRows, Rows, RowsError, Writes};
use mailstore::account::{AccountState, QuotaLimits, QuotaUsage};
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::event::Event;
use mailstore::ids::{AccountId, MailboxId, ModSeq};
use mailstore::name::MailboxName;
use mailstore::policy::Origin;
use mailstore::script::TrackingKey;
use mailstore::time::Timestamp;

/// A mailbox with fewer messages is scanned about as quickly as its changed blocks are looked up.
const HINTED_MESSAGES_MIN: u32 = 256;
/// The same for the mailboxes of an account.
const HINTED_MAILBOXES_MIN: u32 = 32;

/// A cached row with a dirty flag.
struct Cached<T> {
    value: T,
    changed: bool,
}

/// The rows of one account while one entry changes them.
pub(super) struct Workspace<'a> {
    rows: &'a dyn Rows,
    pub(super) counters: Counters,
    pub(super) profile: Profile,
    stored_profile: Option<Profile>,
    /// The modification sequence before this entry.
    stored_modseq: ModSeq,
    mailboxes: BTreeMap<MailboxId, Cached<MailboxRow>>,
    names: BTreeMap<MailboxName, NameRow>,
    hot: BTreeMap<(MailboxId, u32), Cached<HotBlock>>,
    fixed: BTreeMap<(MailboxId, u32), Cached<FixedBlock>>,
    changes: Changes,
    events: Vec<WorkEvent>,
    /// Whether this entry added records of expunged messages.
    pub(super) expunged_now: bool,
    /// The minute of the request record that this entry added.
    pub(super) request_now: Option<u64>,
    /// The limits for this entry, if they override the account's quota.
    pub(super) entry_limits: Option<QuotaLimits>,
    /// How far the messages that the command adds may overdraw the quota, if at all.
    pub(super) allowance: Option<QuotaUsage>,
    /// The Sieve tracking records that this entry writes, with their expiry times.
    pub(super) tracked_now: BTreeMap<TrackingKey, Timestamp>,
    /// The context of the command, if it may trigger IMAPSIEVE events.
    pub(super) trigger: Option<Trigger>,
    /// Whether the entry has a [policy](mailstore::policy::EntryPolicy).
    pub(super) has_policy: bool,
    /// Whether the entry's policy selects the limits of feature level 11.
    pub(super) has_wide_limits: bool,
    /// Whether the messages that are removed have no content that a session could still read.
    pub(super) is_discarding: bool,
    /// Whether the end of a hold on the outgoing queue is recorded.
    pub(super) records_release: bool,
    /// Whether a grant leaves the entry of another account that had the same address.
    pub(super) keeps_former_holders: bool,
    /// Whether the rows that the entry writes keep the hints that spare later scans.
    pub(super) keeps_scan_hints: bool,
    /// Whether the command changes nothing about mailboxes but their messages, unless it sets a name.
    pub(super) is_of_messages: bool,
    /// Whether the entry's time may be wrong, so that nothing expires.
    pub(super) is_clock_doubted: bool,
    /// Whether the entry is of feature level 13, where a takeover keeps what its remedies need.
    pub(super) has_remedies: bool,
    /// Whether the entry prunes no expunged records, because the next one may need them.
    pub(super) keeps_expunged: bool,
    /// Who caused the entry, if its policy says so.
    pub(super) origin: Option<Origin>,
    /// Whether a keyword that does not fit is dropped instead of failing the command.
    pub(super) drops_keywords: bool,
    /// The keywords that must keep their places during this entry.
    pub(super) keyword_usage: BTreeMap<MailboxId, KeywordUsage>,
    /// What the command does, for the webhook.
    pub(super) journal: Journal,
    /// The threads that the command's new messages join.
    pub(super) joined_threads: BTreeMap<EmailId, ThreadId>,
    /// Whether the command erases the account's history.
    pub(super) erases_history: bool,
    /// Whether counters skip the numbers that a lost run may have assigned.
    pub(super) pacing: Pacing,
    purged: bool,
}

/// An event before the account is filled in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WorkEvent {
    Mailbox(MailboxId),
    Deleted(MailboxId),
    Tree,
    Account,
    TransferBegun,
    OutgoingAdded,
    ImapSieveEventQueued,
    WebhookQueued,
}

/// Buffered writes in order. Range deletions are applied before single rows.
#[derive(Default)]
pub(super) struct Changes {
    ranges: Vec<KeyRange>,
    rows: Vec<(Vec<u8>, Option<Bytes>)>,
}

impl Changes {
    pub(super) fn write(self, rows: &mut dyn Rows) -> Result<(), RowsError> {
        for range in &self.ranges {
            rows.delete_range(&range.start, &range.end)?;
        }
        for (key, value) in self.rows {
            match value {
                Some(value) => rows.put(key, value),
                None => rows.delete(key),
            }
        }
        Ok(())
    }
}

/// The results of a command that no row holds.
pub(super) struct Effects {
    events: Vec<WorkEvent>,
    has_expunged: bool,
}

/// The state that a rejected command rolls back to.
pub(super) struct Checkpoint {
    counters: Counters,
    profile: Profile,
}

impl<'a> Workspace<'a> {
    /// Reads an account; `None` when there is none.
    pub(super) fn load(rows: &'a dyn Rows) -> Result<Option<Self>, TableError> {
        let Some(counters) = rows.get(key::COUNTERS)? else {
            return Ok(None);
        };
        let profile = rows.get(key::PROFILE)?.ok_or(DecodeError::Missing("profile"))?;
        let profile = Profile::decode(&profile)?;
        let stored = Some(profile.clone());
        Ok(Some(Self::with(rows, Counters::decode(&counters)?, profile, stored)))
    }

    /// Starts an account that is not stored yet.
    pub(super) fn create(rows: &'a dyn Rows, counters: Counters, profile: Profile) -> Self {
        Self::with(rows, counters, profile, None)
    }

    fn with(
        rows: &'a dyn Rows,
        counters: Counters,
        profile: Profile,
        stored_profile: Option<Profile>,
    ) -> Self {
        Self {
            rows,
            stored_modseq: counters.modseq,
            counters,
            profile,
            stored_profile,
            mailboxes: BTreeMap::new(),
            names: BTreeMap::new(),
            hot: BTreeMap::new(),
            fixed: BTreeMap::new(),
            changes: Changes::default(),
            events: Vec::new(),
            expunged_now: false,
            request_now: None,
            entry_limits: None,
            allowance: None,
            tracked_now: BTreeMap::new(),
            trigger: None,
            has_policy: false,
            has_wide_limits: false,
            is_discarding: false,
            records_release: false,
            keeps_former_holders: false,
            keeps_scan_hints: false,
            is_of_messages: false,
            is_clock_doubted: false,
            has_remedies: false,
            keeps_expunged: false,
            joined_threads: BTreeMap::new(),
            origin: None,
            drops_keywords: false,
            keyword_usage: BTreeMap::new(),
            journal: Journal::default(),
            erases_history: false,
            pacing: Pacing::default(),
            purged: false,
        }
    }

    /// Returns whether the account is not stored yet.
    pub(super) fn is_new(&self) -> bool {
        self.stored_profile.is_none()
    }

    pub(super) fn is_being_restored(&self) -> bool {
        self.profile.restoration.is_some_and(|restoration| !restoration.is_complete)
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint { counters: self.counters.clone(), profile: self.profile.clone() }
    }

    /// Discards all changes of the command.
    pub(super) fn roll_back(&mut self, checkpoint: Checkpoint) {
        self.counters = checkpoint.counters;
        self.profile = checkpoint.profile;
        self.mailboxes.clear();
        self.names.clear();
        self.hot.clear();
        self.fixed.clear();
        self.changes = Changes::default();
        self.events.clear();
        self.expunged_now = false;
        self.entry_limits = None;
        self.tracked_now.clear();
        self.erases_history = false;
        self.purged = false;
    }

    /// Rejects the command if the account is suspended or removed.
    pub(super) fn check_active(&self) -> Result<(), Rejection> {
        match self.profile.state {
            AccountState::Active => Ok(()),
            AccountState::Suspended | AccountState::Removed { .. } => Err(Rejection::AccountNotActive),
        }
    }

    /// Rejects the command if the account is removed.
    pub(super) fn check_not_removed(&self) -> Result<(), Rejection> {
        match self.profile.state {
            AccountState::Active | AccountState::Suspended => Ok(()),
            AccountState::Removed { .. } => Err(Rejection::AccountNotActive),
        }
    }

    /// Allocates the next modification sequence; called once per command that changes something.
    pub(super) fn next_modseq(&mut self) -> Result<ModSeq, Rejection> {
        if self.counters.modseq >= ModSeq::MAX {
            return Err(Rejection::UidsExhausted);
        }
        self.skip_lost_modseqs();
        self.counters.modseq.0 += 1;
        Ok(self.counters.modseq)
    }

    /// The rows as they were before this entry.
    pub(super) fn stored(&self) -> &'a dyn ReadRows {
        self.rows
    }

    pub(super) fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.changes.rows.push((key, Some(value)));
    }

    pub(super) fn delete(&mut self, key: Vec<u8>) {
        self.changes.rows.push((key, None));
    }

    /// Deletes stored rows. Rows that this entry writes are unaffected.
    pub(super) fn delete_range(&mut self, range: KeyRange) {
        self.changes.ranges.push(range);
    }

    /// Deletes all rows of the account.
    pub(super) fn purge(&mut self) {
        self.delete_range(key::everything());
        self.purged = true;
    }

    pub(super) fn is_purged(&self) -> bool {
        self.purged
    }

    pub(super) fn notify(&mut self, event: WorkEvent) {
        if !self.events.contains(&event) {
            self.events.push(event);
        }
    }

    /// Returns the mailbox, or rejects the command if it does not exist.
    pub(super) fn mailbox(&mut self, id: MailboxId) -> Result<&MailboxRow, super::Abort> {
        Ok(&self.mailbox_slot(id)?.value)
    }

    /// Returns the mailbox for modification, or rejects the command if it does not exist.
    pub(super) fn mailbox_mut(&mut self, id: MailboxId) -> Result<&mut MailboxRow, super::Abort> {
        let slot = self.mailbox_slot(id)?;
        slot.changed = true;
        Ok(&mut slot.value)
    }

    fn mailbox_slot(&mut self, id: MailboxId) -> Result<&mut Cached<MailboxRow>, super::Abort> {
        use std::collections::btree_map::Entry;
        match self.mailboxes.entry(id) {
            Entry::Occupied(slot) => Ok(slot.into_mut()),
            Entry::Vacant(slot) => {
                let row = self.rows.get(&key::mailbox(id))?;
                let row = row.ok_or(Rejection::NoSuchMailbox)?;
                let value = MailboxRow::decode(&row)?;
                let changed = false;
                Ok(slot.insert(Cached { value, changed }))
            }
        }
    }

    /// Adds a mailbox that is not stored yet.
    pub(super) fn add_mailbox(&mut self, value: MailboxRow) {
        let changed = true;
        self.mailboxes.insert(value.mailbox.id, Cached { value, changed });
    }

    /// Evicts a mailbox from the cache and deletes its rows.
    pub(super) fn remove_mailbox(&mut self, id: MailboxId) {
        self.mailboxes.remove(&id);
        key::of_mailbox(id).into_iter().for_each(|range| self.delete_range(range));
    }

    /// Returns the row of a mailbox name.
    pub(super) fn name(&self, name: &MailboxName) -> Result<NameRow, TableError> {
        if let Some(row) = self.names.get(name) {
            return Ok(*row);
        }
        self.stored_name(name)
    }

    /// Returns the row of a mailbox name as it was before this entry.
    pub(super) fn stored_name(&self, name: &MailboxName) -> Result<NameRow, TableError> {
        match self.rows.get(&key::name(name))? {
            Some(row) => Ok(NameRow::decode(&row)?),
            None => Ok(NameRow::default()),
        }
    }

    /// Returns whether this entry has given the mailbox a name.
    pub(super) fn has_named(&self, id: MailboxId) -> bool {
        self.names.values().any(|row| row.mailbox == Some(id))
    }

    pub(super) fn set_name(&mut self, name: MailboxName, row: NameRow) {
        self.names.insert(name, row);
    }

    /// Returns a block of states for modification; empty if none is stored.
    pub(super) fn hot(&mut self, mailbox: MailboxId, block: u32) -> Result<&mut HotBlock, TableError> {
        use std::collections::btree_map::Entry;
        let slot = match self.hot.entry((mailbox, block)) {
            Entry::Occupied(slot) => slot.into_mut(),
            Entry::Vacant(slot) => {
                let value = match self.rows.get(&key::hot(mailbox, block))? {
                    Some(row) => HotBlock::decode(block, &row)?,
                    None => HotBlock::default(),
                };
                let changed = true;
                slot.insert(Cached { value, changed })
            }
        };
        slot.changed = true;
        Ok(&mut slot.value)
    }

    /// Caches a block of states that was read from its row, unless it is already cached.
    pub(super) fn cache_hot(&mut self, mailbox: MailboxId, block: u32, value: HotBlock) {
        let changed = false;
        self.hot.entry((mailbox, block)).or_insert(Cached { value, changed });
    }

    /// Returns a block of records; empty if none is stored.
    pub(super) fn fixed(&mut self, mailbox: MailboxId, block: u32) -> Result<&FixedBlock, TableError> {
        Ok(&self.fixed_slot(mailbox, block)?.value)
    }

    /// Returns a block of records for modification; empty if none is stored.
    pub(super) fn fixed_mut(
        &mut self,
        mailbox: MailboxId,
        block: u32,
    ) -> Result<&mut FixedBlock, TableError> {
        let slot = self.fixed_slot(mailbox, block)?;
        slot.changed = true;
        Ok(&mut slot.value)
    }

    fn fixed_slot(&mut self, mailbox: MailboxId, block: u32) -> Result<&mut Cached<FixedBlock>, TableError> {
        use std::collections::btree_map::Entry;
        match self.fixed.entry((mailbox, block)) {
            Entry::Occupied(slot) => Ok(slot.into_mut()),
            Entry::Vacant(slot) => {
                let value = match self.rows.get(&key::fixed(mailbox, block))? {
                    Some(row) => FixedBlock::decode(block, &row)?,
                    None => FixedBlock::default(),
                };
                let changed = false;
                Ok(slot.insert(Cached { value, changed }))
            }
        }
    }

    /// Returns what an enclosing entry must know of a command that has run on this workspace, besides its rows.
    pub(super) fn take_effects(&mut self) -> Effects {
        Effects { events: std::mem::take(&mut self.events), has_expunged: self.expunged_now }
    }

    /// Takes over the results of commands that have run on top of the stored rows. Nothing else may have changed here.
    pub(super) fn absorb(&mut self, mut writes: Writes, effects: Vec<Effects>) -> Result<(), TableError> {
        debug_assert!(self.changes.rows.is_empty() && self.mailboxes.is_empty());
        if let Some(Some(counters)) = writes.remove(key::COUNTERS) {
            self.counters = Counters::decode(&counters)?;
        }
        self.changes.rows.extend(writes);
        for effects in effects {
            self.expunged_now |= effects.has_expunged;
            effects.events.into_iter().for_each(|event| self.notify(event));
        }
        Ok(())
    }

    /// Returns the events of the entry.
    pub(super) fn take_events(&mut self, account: AccountId) -> Vec<Event> {
        let events = std::mem::take(&mut self.events);
        let event = |event| match event {
            WorkEvent::Mailbox(mailbox) => {
                Event::MailboxChanged { account, mailbox, modseq: self.counters.modseq }
            }
            WorkEvent::Deleted(mailbox) => Event::MailboxDeleted { account, mailbox },
            WorkEvent::Tree => Event::TreeChanged { account },
            WorkEvent::Account => {
                Event::AccountChanged { account, credentials_version: self.profile.credentials_version }
            }
            WorkEvent::TransferBegun => Event::TransferBegun { account },
            WorkEvent::WebhookQueued => Event::WebhookQueued { account },
            WorkEvent::OutgoingAdded => Event::OutgoingAdded { account },
            WorkEvent::ImapSieveEventQueued => Event::ImapSieveEventQueued { account },
        };
        events.into_iter().map(event).collect()
    }

    /// Updates the list of the last changed mailboxes. Any other change that its readers would miss drops it.
    fn update_changed_mailboxes(&mut self) {
        let mut changed = self.mailboxes.iter().filter(|(_, slot)| slot.changed).peekable();
        let counters = &mut self.counters;
        if !self.keeps_scan_hints || counters.mailboxes < HINTED_MAILBOXES_MIN || !self.names.is_empty() {
            counters.changed_mailboxes = None;
        } else if self.is_of_messages {
            let list = counters.changed_mailboxes.get_or_insert(LatestChanges::starting_at(counters.modseq));
            changed.for_each(|(id, slot)| list.record(id.0, slot.value.mailbox.highest_modseq));
        } else if counters.modseq != self.stored_modseq || changed.peek().is_some() {
            counters.changed_mailboxes = None;
        }
    }

    /// Updates or drops the hints in the rows that the entry writes.
    fn update_scan_hints(&mut self) {
        self.update_changed_mailboxes();
        if !self.keeps_scan_hints {
            self.counters.deleted_mailboxes = None;
        }
        debug_assert!(
            self.hot
                .iter()
                .filter(|(_, block)| block.changed)
                .all(|((id, _), _)| { self.mailboxes.get(id).is_none_or(|mailbox| mailbox.changed) })
        );
        for (id, slot) in self.mailboxes.iter_mut().filter(|(_, slot)| slot.changed) {
            let row = &mut slot.value;
            if !self.keeps_scan_hints || row.mailbox.messages < HINTED_MESSAGES_MIN {
                row.changed_blocks = None;
                continue;
            }
            let changed =
                row.changed_blocks.get_or_insert(LatestChanges::starting_at(row.mailbox.highest_modseq));
            for ((_, number), block) in self.hot.range((*id, 0)..=(*id, u32::MAX)) {
                if block.changed {
                    changed.record(*number, block.value.highest());
                }
            }
        }
    }

    /// Returns the buffered writes.
    pub(super) fn finish(mut self) -> Changes {
        if self.purged {
            return self.changes;
        }
        if self.pacing != Pacing::Off {
            let changed = self.mailboxes.values_mut().filter(|slot| slot.changed);
            pacing::follow(&mut self.counters, self.profile.created, changed.map(|slot| &mut slot.value));
        }
        self.update_scan_hints();
        let rows = &mut self.changes.rows;
        rows.push((key::COUNTERS.to_vec(), Some(self.counters.encode())));
        if self.stored_profile.as_ref() != Some(&self.profile) {
            rows.push((key::PROFILE.to_vec(), Some(self.profile.encode())));
        }
        for (id, slot) in self.mailboxes.into_iter().filter(|(_, slot)| slot.changed) {
            rows.push((key::mailbox(id), Some(slot.value.encode())));
        }
        for (name, row) in self.names {
            let value = (row != NameRow::default()).then(|| row.encode());
            rows.push((key::name(&name), value));
        }
        for ((id, block), slot) in self.hot.into_iter().filter(|(_, slot)| slot.changed) {
            let value = (!slot.value.states.is_empty()).then(|| slot.value.encode());
            rows.push((key::hot(id, block), value));
        }
        for ((id, block), slot) in self.fixed.into_iter().filter(|(_, slot)| slot.changed) {
            let value = (!slot.value.records.is_empty()).then(|| slot.value.encode());
            if value.is_none() {
                // UIDs are never reused, so their POP3 unique-ids are no longer needed.
                rows.push((key::uidls(id, block), None));
            }
            rows.push((key::fixed(id, block), value));
        }
        self.changes
    }
}
