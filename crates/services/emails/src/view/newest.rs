//! Keeps the lists that clients ask for in the order of arrival, so that a page costs only its own Emails.
//!
//! An Email is in none of these orders while it may differ from the index.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use foldhash::HashSet;
use mailstore::MailboxId;
use mailstore::message::EmailId;

use super::{Entry, View};

/// The memory that an Email takes in one order.
const PLACE_BYTES: usize = 40;

/// An Email's place: the newest first, and then by ID.
type Place = (Reverse<i64>, EmailId);

/// The Emails of one list.
pub(super) type Order = BTreeSet<Place>;

/// Which Emails a list has. The default has all.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct ArrivalList {
    /// Only those in this mailbox.
    pub(crate) mailbox: Option<MailboxId>,
    /// Only those without `$seen`.
    pub(crate) omits_seen: bool,
}

impl ArrivalList {
    /// Returns the place of an Email of the list's mailbox, unless the list omits it.
    fn place(self, id: EmailId, entry: &Entry) -> Option<Place> {
        if self.omits_seen && entry.is_seen() { None } else { Some((Reverse(entry.received), id)) }
    }
}

/// The beginning of a list.
#[derive(Default)]
pub(crate) struct Newest {
    pub(crate) ids: Vec<EmailId>,
    /// The length of the whole list.
    pub(crate) total: usize,
    /// The number of Emails that were examined.
    pub(crate) examined: usize,
}

impl View {
    /// Returns the `wanted` newest Emails of a list, or only the newest of each thread. The first call sorts the list.
    pub(crate) fn newest(&mut self, list: ArrivalList, collapses_threads: bool, wanted: usize) -> Newest {
        debug_assert!(self.is_indexed());
        let mut newest = Newest::default();
        let emails = &self.emails;
        let (messages, email_count, thread_count) = match list.mailbox.map(|id| self.mailboxes.get(&id)) {
            None => (None, emails.len(), self.threads.len()),
            Some(None) => return newest,
            Some(Some(mailbox)) => {
                (Some(&mailbox.messages), mailbox.counts.emails as usize, mailbox.counts.threads as usize)
            }
        };
        let order: &Order = self.orders.entry(list).or_insert_with(|| {
            newest.examined = email_count;
            match messages {
                Some(messages) => {
                    messages.values().filter_map(|id| list.place(*id, emails.get(id)?)).collect()
                }
                None => emails.iter().filter_map(|(id, entry)| list.place(*id, entry)).collect(),
            }
        });
        debug_assert!(list.omits_seen || order.len() == email_count);
        newest.total = if !collapses_threads {
            order.len()
        } else if list.omits_seen {
            // The count of unread threads ignores drafts, and includes threads that are unread in another mailbox.
            newest.examined += order.len();
            order.iter().filter_map(|(_, id)| emails.get(id)?.thread()).collect::<HashSet<_>>().len()
        } else {
            thread_count
        };
        let mut threads = HashSet::default();
        for (_, id) in order {
            if newest.ids.len() >= wanted {
                break;
            }
            newest.examined += 1;
            if !collapses_threads || emails.get(id).is_some_and(|entry| threads.insert(entry.thread())) {
                newest.ids.push(*id);
            }
        }
        newest
    }

    /// Adds an Email to the orders of its lists, or removes it, as `change` does.
    pub(super) fn reorder(&mut self, id: EmailId, change: impl Fn(&mut Order, Place) -> bool) {
        let Some(entry) = self.emails.get(&id) else {
            return;
        };
        for mailbox in entry.copies.iter().map(|copy| Some(copy.mailbox)).chain([None]) {
            for omits_seen in [false, true] {
                let list = ArrivalList { mailbox, omits_seen };
                if let Some(order) = self.orders.get_mut(&list)
                    && let Some(place) = list.place(id, entry)
                {
                    change(order, place);
                }
            }
        }
    }

    pub(super) fn order_bytes(&self) -> usize {
        self.orders.values().map(|order| order.len() * PLACE_BYTES).sum()
    }
}
