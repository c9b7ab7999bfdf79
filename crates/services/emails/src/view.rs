//! One account's Emails, threads and mailboxes in memory.

mod newest;
mod refresh;
mod shared;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account_store::Listed;
use bytes::Bytes;
use foldhash::{HashMap, HashSet};
use mailstore::emails::edit::Located;
use mailstore::emails::index::{IndexHeader, IndexedMailbox, Stamp};
use mailstore::emails::{
    CountedMailbox, Counts, Email, EmailCopy, SEEN, Scope, Selection, Snapshot, State, keywords_of,
    system_flag,
};
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::mailbox::Mailbox;
use mailstore::message::{EmailId, ThreadId};
use mailstore::{MailboxId, ModSeq, Uid};

use self::newest::Order;
pub(crate) use self::newest::{ArrivalList, Newest};
use self::shared::SharedIndex;
use crate::query::Findings;

/// The memory that an Email with one copy takes, and a mailbox.
const EMAIL_BYTES: usize = 260;
const MAILBOX_BYTES: usize = 400;

#[derive(Default)]
pub(crate) struct View {
    /// The modification sequence of the messages; `None` until they are loaded, and while they are changed.
    modseq: Option<ModSeq>,
    /// The index that the digests are those of.
    pub(crate) header: IndexHeader,
    /// Whether the digests are ahead of the index, by an update that is being committed.
    is_ahead: bool,
    pub(crate) mailboxes: BTreeMap<MailboxId, MailboxEntry>,
    /// The Emails, and those that only the index still has.
    pub(crate) emails: HashMap<EmailId, Entry>,
    /// The indexed Emails of each thread.
    pub(crate) threads: HashMap<ThreadId, Vec<EmailId>>,
    /// Ascending by ID.
    indexed_mailboxes: Vec<IndexedMailbox>,
    /// The mailboxes whose counts may differ from the index.
    recounted: BTreeSet<MailboxId>,
    /// The Emails that may differ from the index, with the content of those that it lacks.
    changed: BTreeMap<EmailId, Option<Unstamped>>,
    /// The threads that the counts leave out for now.
    uncounted: HashSet<ThreadId>,
    /// Whether the mailboxes may differ from the index.
    has_changed_mailboxes: bool,
    /// Whether they may differ in more than their counts.
    has_changed_tree: bool,
    /// The mailbox that the counts treat as Trash.
    trash: Option<MailboxId>,
    /// The lists that a client has asked for by arrival.
    orders: HashMap<ArrivalList, Order>,
    /// The keys of the last query that was sorted by content, for its further pages.
    pub(crate) sort_keys: Option<Findings>,
    /// What takes the place of the replicated index in the view of other users.
    pub(crate) shared: Option<SharedIndex>,
}

/// What the stamp of a new Email is derived from.
#[derive(Clone, Copy)]
pub(crate) struct Unstamped {
    pub(crate) message: Listed,
    pub(crate) joined_thread: Option<ThreadId>,
    /// The Email's stamp in the owner's index, which saves the view of a scope from reading the content.
    pub(crate) known: Option<Stamp>,
}

#[derive(Clone)]
pub(crate) struct MailboxEntry {
    pub(crate) stored: Mailbox,
    is_subscribed: bool,
    sort_order: u32,
    counts: Counts,
    /// The mailbox's visible messages.
    pub(crate) messages: BTreeMap<Uid, EmailId>,
}

#[derive(Clone, Default)]
pub(crate) struct Entry {
    /// The Email's stamp and digest in the index.
    indexed: Option<(Stamp, u64)>,
    pub(crate) size: u32,
    pub(crate) received: i64,
    pub(crate) copies: Vec<VisibleCopy>,
}

#[derive(Clone, Copy)]
pub(crate) struct VisibleCopy {
    pub(crate) mailbox: MailboxId,
    pub(crate) uid: Uid,
    flags: FlagBits,
}

impl Entry {
    pub(crate) fn stamp(&self) -> Option<Stamp> {
        self.indexed.map(|(stamp, _)| stamp)
    }

    pub(crate) fn thread(&self) -> Option<ThreadId> {
        self.stamp().map(|stamp| stamp.thread)
    }

    fn is_seen(&self) -> bool {
        self.copies.iter().all(|copy| copy.flags.has(SystemFlag::Seen))
    }

    fn is_unread(&self) -> bool {
        !self.is_seen() && !self.copies.iter().any(|copy| copy.flags.has(SystemFlag::Draft))
    }
}

impl View {
    /// Returns an empty view, of the whole account or of a scope.
    pub(crate) fn of(scope: Option<Arc<Scope>>) -> Self {
        Self { shared: scope.map(SharedIndex::of), ..Self::default() }
    }

    /// Returns a value that changes with every change of the messages or the index.
    pub(crate) fn version(&self) -> Option<(ModSeq, State)> {
        Some((self.modseq?, self.header.version))
    }

    /// Returns whether the view has the messages and the index of this moment.
    pub(crate) fn is_at(&self, modseq: ModSeq, header: &IndexHeader) -> bool {
        self.modseq == Some(modseq) && self.follows(header)
    }

    fn follows(&self, header: &IndexHeader) -> bool {
        self.shared.is_some() || (self.header == *header && !self.is_ahead)
    }

    /// Returns whether the index has all its changes, so that it can answer.
    pub(crate) fn is_indexed(&self) -> bool {
        self.changed.is_empty() && !self.has_changed_mailboxes
    }

    /// Returns the states and mailboxes, if it can answer.
    pub(crate) fn overview(&self) -> Option<Snapshot> {
        let selection = Selection { has_mailboxes: true, ..Selection::default() };
        (self.modseq.is_some() && !self.is_ahead && self.is_indexed()).then(|| self.snapshot(&selection))
    }

    pub(crate) fn len(&self) -> usize {
        self.emails.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.emails.len() * EMAIL_BYTES
            + (1 + self.mailboxes.len()) * MAILBOX_BYTES
            + self.order_bytes()
            + self.sort_keys.as_ref().map_or(0, Findings::bytes)
            + self.shared.as_ref().map_or(0, |shared| shared.bytes(self.emails.len()))
    }

    pub(crate) fn snapshot(&self, selection: &Selection) -> Snapshot {
        let mut ids = selection.emails.clone();
        for members in selection.threads.iter().filter_map(|thread| self.threads.get(thread)) {
            let start = ids.len();
            ids.extend(members);
            ids[start..].sort_by_cached_key(|id| (self.emails.get(id).map(|entry| entry.received), *id));
        }
        Snapshot {
            states: self.header.states,
            modseq: self.modseq.unwrap_or_default(),
            mailboxes: if selection.has_mailboxes { self.counted_mailboxes() } else { Vec::new() },
            emails: ids.into_iter().filter_map(|id| self.email(id)).collect(),
        }
    }

    pub(crate) fn locate(&self, emails: &[EmailId]) -> Located {
        let copies = emails.iter().filter_map(|id| self.emails.get(id)).flat_map(|entry| &entry.copies);
        let mut located = Located { at: self.modseq.unwrap_or_default(), ..Located::default() };
        // A set of UIDs is cheapest to build in ascending order.
        for (mailbox, uid) in copies.map(|copy| (copy.mailbox, copy.uid)).collect::<BTreeSet<_>>() {
            located.copies.entry(mailbox).or_default().insert(uid);
        }
        located
    }

    fn email(&self, id: EmailId) -> Option<Email> {
        let entry = self.emails.get(&id)?;
        let stamp = entry.stamp()?;
        let copies = entry.copies.iter().map(|copy| EmailCopy {
            mailbox: copy.mailbox,
            uid: copy.uid,
            keywords: self.keywords(copy).collect(),
        });
        Some(Email {
            id,
            thread: stamp.thread,
            has_attachment: stamp.has_attachment,
            size: entry.size,
            received: entry.received,
            copies: copies.collect(),
            summary: Bytes::new(),
            part_sizes: Vec::new(),
            excerpt: String::new(),
        })
    }

    fn keywords(&self, copy: &VisibleCopy) -> impl Iterator<Item = String> {
        let table = self.mailboxes.get(&copy.mailbox).map(|mailbox| &mailbox.stored.keywords[..]);
        keywords_of(copy.flags, table.unwrap_or_default())
    }

    /// Returns whether an Email has a keyword, which is in lower case.
    pub(crate) fn has_keyword(&self, entry: &Entry, keyword: &str) -> bool {
        let is_named = |copy: &VisibleCopy| {
            let table = self.mailboxes.get(&copy.mailbox).map(|mailbox| &mailbox.stored.keywords);
            let mut own = copy.flags.keyword_indexes().filter_map(|index| table?.get(index));
            own.any(|own| own.as_str().eq_ignore_ascii_case(keyword))
        };
        match system_flag(keyword) {
            Some(_) if keyword == SEEN => entry.is_seen(),
            Some(flag) => entry.copies.iter().any(|copy| copy.flags.has(flag)),
            None => entry.copies.iter().any(is_named),
        }
    }

    fn counted_mailboxes(&self) -> Vec<CountedMailbox> {
        let ids: BTreeMap<_, _> =
            self.mailboxes.iter().map(|(id, entry)| (&entry.stored.name, *id)).collect();
        let counted = self.mailboxes.iter().map(|(id, entry)| {
            let mut ancestors = std::iter::successors(entry.stored.name.parent(), |name| name.parent());
            CountedMailbox {
                id: *id,
                name: entry.stored.name.clone(),
                parent: ancestors.find_map(|name| ids.get(&name).copied()),
                special_use: entry.stored.special_use,
                is_subscribed: entry.is_subscribed,
                sort_order: entry.sort_order,
                counts: entry.counts,
            }
        });
        counted.collect()
    }

    /// Takes a thread out of the counts, before one of its Emails changes.
    fn uncount(&mut self, thread: ThreadId) {
        if self.uncounted.insert(thread) {
            self.count(thread, -1);
        }
    }

    fn count(&mut self, thread: ThreadId, step: i32) {
        let members = self.threads.get(&thread).into_iter().flatten();
        let mut all = BTreeSet::new();
        // Trash counts as if its Emails were a thread of their own (RFC 8621 §2).
        let side = |mailbox: MailboxId| usize::from(Some(mailbox) == self.trash);
        let mut has_unread = [false; 2];
        let mut change = |mailbox: &MailboxId, field: fn(&mut Counts) -> &mut u32| {
            if let Some(count) = self.mailboxes.get_mut(mailbox).map(|entry| field(&mut entry.counts)) {
                *count = count.saturating_add_signed(step);
            }
        };
        for entry in members.filter_map(|id| self.emails.get(id)) {
            for mailbox in entry.copies.iter().map(|copy| copy.mailbox).collect::<BTreeSet<_>>() {
                change(&mailbox, |counts| &mut counts.emails);
                if entry.is_unread() {
                    change(&mailbox, |counts| &mut counts.unread_emails);
                    has_unread[side(mailbox)] = true;
                }
                all.insert(mailbox);
            }
        }
        for mailbox in &all {
            change(mailbox, |counts| &mut counts.threads);
            if has_unread[side(*mailbox)] {
                change(mailbox, |counts| &mut counts.unread_threads);
            }
        }
        self.recounted.extend(all);
    }
}
