//! Finds the differences between a view and the index.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use mailstore::MailboxId;
use mailstore::emails::index::{
    Change, ChangeKind, IndexHeader, IndexUpdate, IndexedEmail, IndexedMailbox, Stamp,
};
use mailstore::emails::{CountedMailbox, Counts, ObjectId, ObjectType, SEEN};
use mailstore::message::{EmailId, ThreadId};
use xxhash_rust::xxh3::xxh3_64;

use super::{Entry, Unstamped, View};

/// Maximum number of Emails in one update.
const UPDATE_EMAILS_MAX: usize = 1_000;

impl View {
    /// Returns the next Emails whose content has to be read.
    pub(crate) fn unstamped(&self) -> Vec<(EmailId, Unstamped)> {
        let next = self.changed.iter().take(UPDATE_EMAILS_MAX);
        let is_visible = |id: &EmailId| self.emails.get(id).is_some_and(|entry| !entry.copies.is_empty());
        next.filter(|(id, _)| is_visible(id)).filter_map(|(id, email)| Some((*id, (*email)?))).collect()
    }

    /// Returns the next differences, up to the first new Email without a stamp. The view then counts them as indexed, and is void
    /// unless it is [confirmed](Self::confirm). That of a scope has nothing to commit.
    ///
    /// `merges_mailboxes` says whether all replicas understand [`IndexUpdate::changed_mailboxes`].
    pub(crate) fn next_update(
        &mut self,
        stamps: HashMap<EmailId, Stamp>,
        merges_mailboxes: bool,
    ) -> Option<IndexUpdate> {
        let mut update = IndexUpdate { version: self.header.version, ..IndexUpdate::default() };
        // Whether each thread that gains or loses an Email has existed before.
        let mut threads = BTreeMap::new();
        while update.changes.len() < UPDATE_EMAILS_MAX
            && let Some((&id, _)) = self.changed.first_key_value()
            && self.index_email(id, stamps.get(&id).copied(), &mut update, &mut threads).is_some()
        {
            self.changed.pop_first();
            self.reorder(id, BTreeSet::insert);
        }
        self.index_threads(threads, &mut update);
        if self.changed.is_empty() {
            self.index_mailboxes(&mut update, merges_mailboxes);
        }
        if self.shared.is_some() {
            self.record_shared(&update);
            return None;
        }
        self.is_ahead = !update.changes.is_empty();
        self.is_ahead.then_some(update)
    }

    /// Adopts the counters after the view's update. Returns `false` if another update has followed.
    pub(crate) fn confirm(&mut self, header: &IndexHeader) -> bool {
        let is_own = header.previous == self.header.version;
        if is_own {
            self.header = *header;
            self.is_ahead = false;
        }
        is_own
    }

    /// Returns `None` if the Email is new, and there is no stamp.
    fn index_email(
        &mut self,
        id: EmailId,
        new: Option<Stamp>,
        update: &mut IndexUpdate,
        threads: &mut BTreeMap<ThreadId, bool>,
    ) -> Option<()> {
        let entry = self.emails.get(&id)?;
        let digest = (!entry.copies.is_empty()).then(|| self.digest(entry));
        let (stamp, kind) = match (entry.indexed, digest) {
            (Some((_, indexed)), Some(digest)) if indexed == digest => return Some(()),
            (None, None) => return self.emails.remove(&id).map(drop),
            (None, Some(_)) => (new?, ChangeKind::Created),
            (Some((stamp, _)), Some(_)) => (stamp, ChangeKind::Updated),
            (Some((stamp, _)), None) => (stamp, ChangeKind::Destroyed),
        };
        if kind != ChangeKind::Updated {
            threads.entry(stamp.thread).or_insert_with(|| self.threads.contains_key(&stamp.thread));
        }
        if kind == ChangeKind::Created {
            self.uncount(stamp.thread);
            self.threads.entry(stamp.thread).or_insert_with(|| Vec::with_capacity(1)).push(id);
        }
        match digest {
            Some(digest) => {
                self.emails.get_mut(&id)?.indexed = Some((stamp, digest));
                update.emails.push(IndexedEmail { id, stamp, digest });
            }
            None => {
                self.emails.remove(&id);
                update.removed.push(id);
            }
        }
        update.changes.push(change(ObjectType::Email, kind, ObjectId(id.0)));
        Some(())
    }

    fn digest(&self, entry: &Entry) -> u64 {
        let mailboxes: BTreeSet<_> = entry.copies.iter().map(|copy| copy.mailbox).collect();
        let mut keywords: BTreeSet<_> = entry.copies.iter().flat_map(|copy| self.keywords(copy)).collect();
        if !entry.is_seen() {
            keywords.remove(SEEN);
        }
        // No mailbox has the ID zero, and no keyword a space.
        let mut text: Vec<_> =
            mailboxes.into_iter().map(|id| id.0).chain([0]).flat_map(u32::to_le_bytes).collect();
        text.extend(keywords.iter().flat_map(|keyword| keyword.bytes().chain(*b" ")));
        xxh3_64(&text)
    }

    fn index_threads(&mut self, threads: BTreeMap<ThreadId, bool>, update: &mut IndexUpdate) {
        let removed: HashSet<EmailId> = update.removed.iter().copied().collect();
        for (thread, has_existed) in threads {
            let members = self.threads.entry(thread).or_default();
            if !removed.is_empty() {
                members.retain(|id| !removed.contains(id));
            }
            let kind = if members.is_empty() {
                self.threads.remove(&thread).map_or(ChangeKind::Updated, |_| ChangeKind::Destroyed)
            } else if has_existed {
                ChangeKind::Updated
            } else {
                ChangeKind::Created
            };
            update.changes.push(change(ObjectType::Thread, kind, ObjectId(thread.0)));
        }
    }

    fn index_mailboxes(&mut self, update: &mut IndexUpdate, merges_mailboxes: bool) {
        for thread in std::mem::take(&mut self.uncounted) {
            self.count(thread, 1);
        }
        let changes =
            if std::mem::take(&mut self.has_changed_tree) { self.index_tree() } else { self.index_counts() };
        self.recounted.clear();
        self.has_changed_mailboxes = false;
        // Only the list of all mailboxes completes an index, or removes a mailbox from it.
        let has_destroyed = changes.iter().any(|(_, kind)| *kind == ChangeKind::Destroyed);
        if merges_mailboxes && self.header.is_complete && !has_destroyed {
            update.changed_mailboxes =
                changes.iter().filter_map(|(id, _)| self.indexed_mailbox(*id)).collect();
        } else if !changes.is_empty() {
            update.mailboxes.clone_from(&self.indexed_mailboxes);
        }
        for (id, kind) in changes {
            update.changes.push(change(ObjectType::Mailbox, kind, ObjectId::of_mailbox(id)));
        }
    }

    pub(super) fn indexed_mailbox(&self, id: MailboxId) -> Option<IndexedMailbox> {
        let index = self.indexed_mailboxes.binary_search_by_key(&id, |mailbox| mailbox.id).ok()?;
        Some(self.indexed_mailboxes[index])
    }

    /// Renews the digests of all mailboxes, and returns the changes.
    fn index_tree(&mut self) -> Vec<(MailboxId, ChangeKind)> {
        let mut before: BTreeMap<_, _> =
            self.indexed_mailboxes.iter().map(|mailbox| (mailbox.id, *mailbox)).collect();
        self.indexed_mailboxes = self.digests();
        let mut changes = Vec::new();
        for now in &self.indexed_mailboxes {
            match before.remove(&now.id) {
                None => changes.push((now.id, ChangeKind::Created)),
                Some(before) if before.digest != now.digest => changes.push((now.id, ChangeKind::Updated)),
                Some(before) if before != *now => changes.push((now.id, ChangeKind::Counted)),
                Some(_) => {}
            }
        }
        changes.extend(before.into_keys().map(|id| (id, ChangeKind::Destroyed)));
        changes
    }

    /// Like [`index_tree`](Self::index_tree), if only counts have changed since the last call.
    fn index_counts(&mut self) -> Vec<(MailboxId, ChangeKind)> {
        let mut changes = Vec::new();
        for id in &self.recounted {
            if let Some(entry) = self.mailboxes.get(id)
                && let Ok(index) = self.indexed_mailboxes.binary_search_by_key(id, |mailbox| mailbox.id)
            {
                let digest = counts_digest(entry.counts);
                if std::mem::replace(&mut self.indexed_mailboxes[index].counts_digest, digest) != digest {
                    changes.push((*id, ChangeKind::Counted));
                }
            }
        }
        debug_assert!(
            self.indexed_mailboxes
                .iter()
                .map(|mailbox| (mailbox.id, mailbox.counts_digest))
                .eq(self.mailboxes.iter().map(|(id, entry)| (*id, counts_digest(entry.counts))))
        );
        changes
    }

    /// Returns the digests of all mailboxes, ascending by ID.
    fn digests(&self) -> Vec<IndexedMailbox> {
        let counted = self.counted_mailboxes();
        let names: HashMap<_, _> =
            counted.iter().map(|mailbox| (mailbox.id, mailbox.name.as_str())).collect();
        counted
            .iter()
            .map(|mailbox| {
                // A mailbox keeps its own name if an ancestor is renamed.
                let parent =
                    mailbox.parent.and_then(|parent| names.get(&parent)).map_or(0, |name| name.len());
                indexed(mailbox, mailbox.name.as_str().get(parent..).unwrap_or_default())
            })
            .collect()
    }
}

fn change(of: ObjectType, kind: ChangeKind, id: ObjectId) -> Change {
    Change { of, kind, id }
}

fn indexed(mailbox: &CountedMailbox, own_name: &str) -> IndexedMailbox {
    let parent = mailbox.parent.map_or(0, |parent| parent.0);
    let properties: [u32; 4] =
        [parent, mailbox.special_use.0.into(), mailbox.is_subscribed.into(), mailbox.sort_order];
    IndexedMailbox {
        id: mailbox.id,
        digest: xxh3_64(&[properties.map(u32::to_le_bytes).as_flattened(), own_name.as_bytes()].concat()),
        counts_digest: counts_digest(mailbox.counts),
    }
}

fn counts_digest(counts: Counts) -> u64 {
    let numbers = [counts.emails, counts.unread_emails, counts.threads, counts.unread_threads];
    xxh3_64(numbers.map(u32::to_le_bytes).as_flattened())
}
