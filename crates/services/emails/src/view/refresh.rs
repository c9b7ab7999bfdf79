//! Brings a view up to date with the rows of its account.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account_store::{Listed, tables};
use mailstore::annotation::{AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::emails::{Counts, SORT_ORDER_ENTRY, Scope};
use mailstore::flags::SystemFlag;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::{EmailId, MessageRecord, MessageState};
use mailstore::query::{MailboxRef, Vanished};
use mailstore::{AccountId, MailboxId, ModSeq, StoreError, Uid};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use super::{Entry, MailboxEntry, Unstamped, View, VisibleCopy};

impl View {
    /// Applies the changes of the messages. It starts again if the index is not the one that it knows, and returns whether it has.
    pub(crate) fn refresh(&mut self, rows: &dyn ReadRows) -> Result<bool, StoreError> {
        let account = tables::account(rows)?;
        let header = read::email_index(rows)?;
        let scope = self.shared.as_ref().map(|shared| Arc::clone(&shared.scope));
        let known = self.modseq.take();
        let is_void = known.is_none_or(|known| known > account.modseq) || !self.follows(&header);
        if is_void {
            *self = Self::of(scope.clone());
            if scope.is_none() {
                self.header = header;
                self.load_index(rows)?;
            }
        }
        // A reader's view may be the copy of one with another scope.
        let changed = match known {
            Some(known) if !is_void && scope.is_none() => read::changed_mailboxes(rows, known)?,
            Some(_) | None => None,
        };
        match changed {
            Some(changed) => self.refresh_messages(rows, changed)?,
            None => self.refresh_mailboxes(rows, account.id, scope.as_deref())?,
        }
        self.modseq = Some(account.modseq);
        self.has_changed_mailboxes = true;
        Ok(is_void)
    }

    /// Refreshes the only mailboxes that have changed, and only in their messages. The view has no virtual ones.
    fn refresh_messages(&mut self, rows: &dyn ReadRows, changed: Vec<MailboxId>) -> Result<(), StoreError> {
        for id in changed {
            if self.mailboxes.contains_key(&id)
                && let Some(stored) = read::mailbox(rows, &MailboxRef::Id(id))?
            {
                self.refresh_mailbox(rows, stored, true)?;
            }
        }
        Ok(())
    }

    /// The owner's subscriptions and sort orders are private.
    fn refresh_mailboxes(
        &mut self,
        rows: &dyn ReadRows,
        account: AccountId,
        scope: Option<&Scope>,
    ) -> Result<(), StoreError> {
        self.has_changed_tree = true;
        let orders = sort_orders(rows, account)?;
        let tree = read::mailbox_tree(rows)?;
        let is_shown = |mailbox: &Mailbox| {
            !mailbox.is_virtual && scope.is_none_or(|scope| scope.0.contains_key(&mailbox.id))
        };
        let present: Vec<_> = tree
            .entries
            .into_iter()
            .filter_map(|entry| Some((entry.mailbox?, entry.subscribed)))
            .filter(|(mailbox, _)| is_shown(mailbox))
            .collect();
        let trash = present
            .iter()
            .find(|(mailbox, _)| mailbox.special_use.contains(SpecialUse::TRASH))
            .map(|(mailbox, _)| mailbox.id);
        if trash != self.trash {
            for thread in self.threads.keys().copied().collect::<Vec<_>>() {
                self.uncount(thread);
            }
            self.trash = trash;
        }
        let valid: BTreeSet<_> =
            present.iter().map(|(mailbox, _)| (mailbox.id, mailbox.uid_validity)).collect();
        let gone =
            self.mailboxes.iter().filter(|(id, entry)| !valid.contains(&(**id, entry.stored.uid_validity)));
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove_copies(id, |_| true);
            self.mailboxes.remove(&id);
            self.orders.retain(|list, _| list.mailbox != Some(id));
        }
        for (stored, is_subscribed) in present {
            let id = stored.id;
            self.refresh_mailbox(rows, stored, scope.is_none_or(|scope| scope.shows_messages(id)))?;
            if scope.is_none()
                && let Some(entry) = self.mailboxes.get_mut(&id)
            {
                entry.is_subscribed = is_subscribed;
                entry.sort_order = orders.get(&id).copied().unwrap_or(0);
            }
        }
        Ok(())
    }

    fn load_index(&mut self, rows: &dyn ReadRows) -> Result<(), StoreError> {
        self.indexed_mailboxes = read::indexed_mailboxes(rows)?;
        let mut changed = Vec::new();
        read::indexed_emails(rows, &mut |email| {
            let indexed = Some((email.stamp, email.digest));
            self.emails.insert(email.id, Entry { indexed, ..Entry::default() });
            self.threads.entry(email.stamp.thread).or_insert_with(|| Vec::with_capacity(1)).push(email.id);
            changed.push((email.id, None));
        })?;
        self.changed = changed.into_iter().collect();
        self.uncounted = self.threads.keys().copied().collect();
        Ok(())
    }

    fn refresh_mailbox(
        &mut self,
        rows: &dyn ReadRows,
        stored: Mailbox,
        is_readable: bool,
    ) -> Result<(), StoreError> {
        let id = stored.id;
        let newest = stored.highest_modseq;
        let since = self.mailboxes.get(&id).map_or(ModSeq::ZERO, |entry| entry.stored.highest_modseq);
        match self.mailboxes.get_mut(&id) {
            Some(entry) => entry.stored = stored,
            None => {
                self.mailboxes.insert(id, MailboxEntry::of(stored));
            }
        }
        if since == newest || !is_readable {
            return Ok(());
        }
        let changes = tables::changes(rows, &MailboxRef::Id(id), since)?;
        match &changes.vanished {
            Vanished::Exactly(gone) => gone.iter().for_each(|uid| self.remove_copy(id, uid)),
            Vanished::AllBut { present } => self.remove_copies(id, |uid| !present.contains(uid)),
        }
        let (deleted, visible): (Vec<_>, Vec<_>) =
            changes.changed.into_iter().partition(|state| state.flags.has(SystemFlag::Deleted));
        deleted.iter().for_each(|state| self.remove_copy(id, state.uid));
        Ok(read::with_records(rows, id, &visible, &mut |state, record| self.set_copy(id, state, &record))?)
    }

    fn set_copy(&mut self, mailbox: MailboxId, state: &MessageState, record: &MessageRecord) {
        let id = record.email_id;
        let uid = state.uid;
        let flags = state.flags;
        let entry = self.changing(id);
        entry.size = record.size;
        entry.received = record.internal_date.seconds;
        match entry.copies.binary_search_by_key(&(mailbox, uid), |copy| (copy.mailbox, copy.uid)) {
            Ok(index) => entry.copies[index].flags = flags,
            Err(index) => {
                entry.copies.reserve_exact(usize::from(entry.copies.is_empty()));
                entry.copies.insert(index, VisibleCopy { mailbox, uid, flags });
            }
        }
        if entry.indexed.is_none() {
            self.changed.insert(
                id,
                Some(Unstamped {
                    message: Listed::of(mailbox, record),
                    joined_thread: record.joined_thread,
                    known: None,
                }),
            );
        }
        if let Some(entry) = self.mailboxes.get_mut(&mailbox) {
            entry.messages.insert(uid, id);
        }
    }

    fn remove_copies(&mut self, mailbox: MailboxId, is_gone: impl Fn(Uid) -> bool) {
        let known = self.mailboxes.get(&mailbox).into_iter().flat_map(|entry| entry.messages.keys().copied());
        for uid in known.filter(|uid| is_gone(*uid)).collect::<Vec<_>>() {
            self.remove_copy(mailbox, uid);
        }
    }

    fn remove_copy(&mut self, mailbox: MailboxId, uid: Uid) {
        if let Some(id) = self.mailboxes.get_mut(&mailbox).and_then(|entry| entry.messages.remove(&uid)) {
            let copies = &mut self.changing(id).copies;
            if let Ok(index) = copies.binary_search_by_key(&(mailbox, uid), |copy| (copy.mailbox, copy.uid)) {
                copies.remove(index);
            }
        }
    }

    /// Returns an Email whose copies are about to change.
    fn changing(&mut self, id: EmailId) -> &mut Entry {
        if let Some(thread) = self.emails.get(&id).and_then(Entry::thread) {
            self.uncount(thread);
        }
        if !self.changed.contains_key(&id) {
            self.reorder(id, |order, place| order.remove(&place));
        }
        self.changed.entry(id).or_default();
        self.emails.entry(id).or_default()
    }
}

impl MailboxEntry {
    fn of(stored: Mailbox) -> Self {
        Self {
            stored,
            is_subscribed: false,
            sort_order: 0,
            counts: Counts::default(),
            messages: BTreeMap::new(),
        }
    }
}

/// IMAP can write these annotations too, so an invalid one is ignored.
fn sort_orders(rows: &dyn ReadRows, account: AccountId) -> Result<BTreeMap<MailboxId, u32>, StoreError> {
    let query = AnnotationQuery {
        scope: AnnotationScope::Mailboxes,
        entries: EntryName::parse(SORT_ORDER_ENTRY).into_iter().collect(),
        depth: EntryDepth::Entry,
    };
    let orders = tables::annotations(rows, account, &query)?.into_iter();
    let orders = orders
        .filter_map(|found| Some((found.mailbox?, std::str::from_utf8(&found.value).ok()?.parse().ok()?)));
    Ok(orders.collect())
}
