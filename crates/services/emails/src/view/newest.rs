//! Keeps the mailboxes that clients list in the order of arrival, so that a page costs only its own Emails.
//!
//! An Email is in none of these orders while it may differ from the index.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use foldhash::HashSet;
use mailstore::MailboxId;
use mailstore::message::EmailId;

use super::View;

/// The memory that an Email takes in one order.
const PLACE_BYTES: usize = 40;

/// An Email's place: the newest first, and then by ID.
type Place = (Reverse<i64>, EmailId);

/// The Emails of one mailbox.
pub(super) type Order = BTreeSet<Place>;

/// The beginning of a mailbox's list.
#[derive(Default)]
pub(crate) struct Newest {
    pub(crate) ids: Vec<EmailId>,
    /// The length of the whole list.
    pub(crate) total: usize,
    /// The number of Emails that were examined.
    pub(crate) examined: usize,
}

impl View {
    /// Returns the `wanted` newest Emails of a mailbox, or only the newest of each thread. The first call sorts the mailbox.
    pub(crate) fn newest(&mut self, mailbox: MailboxId, collapses_threads: bool, wanted: usize) -> Newest {
        debug_assert!(self.is_indexed());
        let mut newest = Newest::default();
        let Some(mailbox) = self.mailboxes.get_mut(&mailbox) else {
            return newest;
        };
        let emails = &self.emails;
        let messages = &mailbox.messages;
        let order = mailbox.order.get_or_insert_with(|| {
            newest.examined = messages.len();
            messages.values().filter_map(|id| Some((Reverse(emails.get(id)?.received), *id))).collect()
        });
        debug_assert_eq!(order.len(), mailbox.counts.emails as usize);
        newest.total = if collapses_threads { mailbox.counts.threads as usize } else { order.len() };
        let mut threads = HashSet::default();
        for (_, id) in order.iter() {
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

    /// Adds an Email to the orders of its mailboxes, or removes it, as `change` does.
    pub(super) fn reorder(&mut self, id: EmailId, change: impl Fn(&mut Order, Place) -> bool) {
        let Some(entry) = self.emails.get(&id) else {
            return;
        };
        for copy in &entry.copies {
            if let Some(order) =
                self.mailboxes.get_mut(&copy.mailbox).and_then(|mailbox| mailbox.order.as_mut())
            {
                change(order, (Reverse(entry.received), id));
            }
        }
    }

    pub(super) fn order_bytes(&self) -> usize {
        let orders = self.mailboxes.values().filter_map(|mailbox| mailbox.order.as_ref());
        orders.map(|order| order.len() * PLACE_BYTES).sum()
    }
}
