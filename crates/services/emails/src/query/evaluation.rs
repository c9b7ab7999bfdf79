//! Evaluates a query on a view, given what the content says.

use std::cmp::{Ordering, Reverse};

use foldhash::{HashMap, HashSet};
use mail_message::SummaryRef;
use mailstore::emails::State;
use mailstore::emails::query::{Comparator, EmailQuery, Filter, KeywordScope, KeywordTest, SortProperty};
use mailstore::message::{EmailId, ThreadId};
use mailstore::search::SearchKey;
use mailstore::{MailboxId, ModSeq, Uid};

use super::{is_in_content, searches};
use crate::view::{Entry, View};

/// The memory of one Email's sort keys.
const KEY_BYTES: usize = 140;
/// Number of Emails that are sorted beyond a page, for the next ones.
const SORTED_AHEAD: usize = 1000;

/// What the content of Emails says about a query.
pub(crate) struct Findings {
    /// The Emails that each search has found.
    pub(super) searches: Vec<(SearchKey, HashSet<EmailId>)>,
    /// The sort keys, if the order needs them.
    pub(super) keys: Option<HashMap<EmailId, ContentKeys>>,
    /// The Emails that both cover.
    read: HashSet<EmailId>,
    sort: Vec<Comparator>,
    last: Option<LastListing>,
}

/// A result, which holds while the view has this version.
struct LastListing {
    query: EmailQuery,
    version: (ModSeq, State),
    listing: Listing,
}

/// The sort keys from a summary, as far as they are used.
pub(super) struct ContentKeys {
    sent: Option<i64>,
    from: Box<[u8]>,
    to: Box<[u8]>,
    subject: Box<[u8]>,
}

impl ContentKeys {
    pub(super) fn of(summary: &SummaryRef<'_>, sort: &[Comparator]) -> Self {
        let keys = summary.sort_keys();
        let used = |property, key: &[u8]| {
            if sort.iter().any(|comparator| comparator.property == property) {
                key.into()
            } else {
                Box::default()
            }
        };
        Self {
            sent: summary.sent_date().map(|date| date.unix_seconds),
            from: used(SortProperty::From, keys.display_from),
            to: used(SortProperty::To, keys.display_to),
            subject: used(SortProperty::Subject, keys.base_subject),
        }
    }
}

impl Findings {
    pub(super) fn of(query: &EmailQuery) -> Self {
        Self {
            searches: searches(&query.filter).into_iter().map(|key| (key, HashSet::default())).collect(),
            keys: query
                .sort
                .iter()
                .any(|comparator| is_in_content(&comparator.property))
                .then(HashMap::default),
            read: HashSet::default(),
            sort: query.sort.clone(),
            last: None,
        }
    }

    /// Takes over the keys that a view has kept, if they are for the same order.
    pub(super) fn reuse(&mut self, view: &mut View) {
        if let Some(kept) = view.sort_keys.take_if(|kept| self.searches.is_empty() && kept.sort == self.sort)
        {
            *self = kept;
        }
    }

    /// Returns the first `wanted` Emails of the result, if the last query was the same and nothing has changed since.
    pub(super) fn repeat(view: &View, query: &EmailQuery, wanted: usize) -> Option<Listing> {
        let last = view.sort_keys.as_ref()?.last.as_ref()?;
        if Some(last.version) != view.version() || last.query != *query {
            return None;
        }
        let Listing { ids, total } = &last.listing;
        Some(Listing { ids: ids.get(..wanted.min(*total))?.to_vec(), total: *total })
    }

    /// Returns at least the first `wanted` Emails of the result. Leaves it and the keys with the view, unless most keys are of Emails
    /// that are gone.
    pub(super) fn into_listing(mut self, view: &mut View, query: EmailQuery, wanted: usize) -> Listing {
        let is_kept = self.searches.is_empty() && self.keys.is_some() && self.read.len() <= 2 * view.len();
        if !is_kept {
            return list(view, &query, &self, wanted);
        }
        let listing = list(view, &query, &self, wanted.saturating_add(SORTED_AHEAD));
        self.last = view.version().map(|version| LastListing { query, version, listing: listing.clone() });
        view.sort_keys = Some(self);
        listing
    }

    pub(crate) fn bytes(&self) -> usize {
        self.read.len() * KEY_BYTES + self.last.as_ref().map_or(0, |last| size_of_val(&last.listing.ids[..]))
    }

    pub(super) fn needs_content(&self) -> bool {
        !self.searches.is_empty() || self.keys.is_some()
    }

    pub(super) fn mark_read(&mut self, emails: impl Iterator<Item = EmailId>) {
        self.read.extend(emails);
    }

    /// Returns the Emails that may match and have not been read, each with one copy, in the order of those.
    pub(super) fn unread(&self, view: &View, filter: &Filter) -> Vec<(EmailId, (MailboxId, Uid))> {
        let mut tests = Tests::new(view, None);
        let open = candidates(view, filter)
            .filter(|(id, entry)| !self.read.contains(id) && tests.holds(filter, *id, entry) != Some(false));
        let mut open: Vec<_> = open
            .filter_map(|(id, entry)| entry.copies.first().map(|copy| (id, (copy.mailbox, copy.uid))))
            .collect();
        open.sort_unstable_by_key(|(_, message)| *message);
        open
    }
}

/// Returns each Email that can match, once.
fn candidates<'a>(view: &'a View, filter: &Filter) -> Box<dyn Iterator<Item = (EmailId, &'a Entry)> + 'a> {
    let mailbox = filter.required_mailbox().map(|id| (id, view.mailboxes.get(&id)));
    match mailbox {
        // Looking each up costs more than passing over a few others.
        Some((id, mailbox)) if mailbox.is_none_or(|mailbox| 4 * mailbox.messages.len() < view.len()) => {
            let messages = mailbox.into_iter().flat_map(|mailbox| &mailbox.messages);
            Box::new(messages.filter_map(move |(uid, email)| {
                let entry = view.emails.get(email)?;
                let first = entry.copies.iter().find(|copy| copy.mailbox == id)?;
                (first.uid == *uid).then_some((*email, entry))
            }))
        }
        _ => Box::new(view.emails.iter().map(|(id, entry)| (*id, entry))),
    }
}

/// Evaluates conditions, and remembers those on threads.
struct Tests<'a> {
    view: &'a View,
    findings: Option<&'a Findings>,
    threads: HashMap<(ThreadId, &'a str, bool), bool>,
}

impl<'a> Tests<'a> {
    fn new(view: &'a View, findings: Option<&'a Findings>) -> Self {
        let threads = HashMap::default();
        Self { view, findings, threads }
    }

    /// Returns `None` if that depends on a search, and there are no findings.
    fn holds(&mut self, filter: &'a Filter, id: EmailId, entry: &Entry) -> Option<bool> {
        let mut mailboxes = entry.copies.iter().map(|copy| copy.mailbox);
        Some(match filter {
            Filter::All(operands) => !self.any_is(false, operands, id, entry)?,
            Filter::Any(operands) => self.any_is(true, operands, id, entry)?,
            Filter::None(operands) => !self.any_is(true, operands, id, entry)?,
            Filter::InMailbox(wanted) => mailboxes.any(|mailbox| mailbox == *wanted),
            Filter::InOtherMailbox(excluded) => mailboxes.any(|mailbox| !excluded.contains(&mailbox)),
            Filter::ReceivedBefore(time) => entry.received < *time,
            Filter::SmallerThan(size) => u64::from(entry.size) < *size,
            Filter::Keyword(test) => self.passes(test, entry),
            Filter::HasAttachment => entry.stamp().is_some_and(|stamp| stamp.has_attachment),
            Filter::Found(key) => {
                self.findings?.searches.iter().any(|(own, found)| found.contains(&id) && own == key)
            }
        })
    }

    fn any_is(&mut self, value: bool, operands: &'a [Filter], id: EmailId, entry: &Entry) -> Option<bool> {
        let mut is_known = true;
        for operand in operands {
            match self.holds(operand, id, entry) {
                Some(holds) if holds == value => return Some(true),
                holds => is_known &= holds.is_some(),
            }
        }
        is_known.then_some(false)
    }

    fn passes(&mut self, test: &'a KeywordTest, entry: &Entry) -> bool {
        let view = self.view;
        let keyword = test.keyword.as_str();
        let needs_all = test.scope == KeywordScope::AllInThread;
        let thread = match entry.thread() {
            Some(thread) if test.scope != KeywordScope::Email => thread,
            _ => return view.has_keyword(entry, keyword),
        };
        let members = view.threads.get(&thread).map_or(&[][..], Vec::as_slice);
        let scan = || {
            let mut members = members.iter().filter_map(|id| view.emails.get(id));
            needs_all != members.any(|member| view.has_keyword(member, keyword) != needs_all)
        };
        match members.len() {
            1 => scan(),
            _ => *self.threads.entry((thread, keyword, needs_all)).or_insert_with(scan),
        }
    }
}

/// A matching Email, with what it is sorted by.
#[derive(Clone, Copy)]
struct Row<'a> {
    id: EmailId,
    received: i64,
    size: u32,
    thread: Option<ThreadId>,
    keys: Option<&'a ContentKeys>,
    /// The results of the keyword tests, by the index of their comparator.
    tests: u64,
}

/// The beginning of a query's result.
#[derive(Clone)]
pub(super) struct Listing {
    pub(super) ids: Vec<EmailId>,
    /// The length of the whole result.
    pub(super) total: usize,
}

/// Returns the first `wanted` Emails of the result. Only those are sorted.
fn list(view: &View, query: &EmailQuery, findings: &Findings, wanted: usize) -> Listing {
    let order = |one: &Row<'_>, other: &Row<'_>| {
        let mut orders =
            query.sort.iter().zip(0..u64::BITS).map(|(comparator, bit)| compare(comparator, bit, one, other));
        let tie = || (Reverse(one.received), one.id).cmp(&(Reverse(other.received), other.id));
        orders.find(|order| order.is_ne()).unwrap_or_else(tie)
    };
    let mut rows = matching_rows(view, query, findings);
    if query.collapses_threads {
        let mut firsts = foldhash::HashMap::default();
        firsts.reserve(rows.len().min(view.threads.len()));
        for row in &rows {
            let first = firsts.entry(row.thread).or_insert(row);
            *first = std::cmp::min_by(*first, row, |one, other| order(one, other));
        }
        rows = firsts.into_values().copied().collect();
    }
    let total = rows.len();
    if wanted < total {
        rows.select_nth_unstable_by(wanted, order);
        rows.truncate(wanted);
    }
    rows.sort_unstable_by(order);
    let ids = rows.iter().map(|row| row.id).collect();
    Listing { ids, total }
}

fn matching_rows<'a>(view: &'a View, query: &'a EmailQuery, findings: &'a Findings) -> Vec<Row<'a>> {
    let mut tests = Tests::new(view, Some(findings));
    let mut rows = Vec::new();
    for (id, entry) in candidates(view, &query.filter) {
        if tests.holds(&query.filter, id, entry) == Some(true) {
            let passed =
                query.sort.iter().zip(0..u64::BITS).map(|(comparator, bit)| match &comparator.property {
                    SortProperty::Keyword(test) => u64::from(tests.passes(test, entry)) << bit,
                    _ => 0,
                });
            rows.push(Row {
                id,
                received: entry.received,
                size: entry.size,
                thread: entry.thread(),
                keys: findings.keys.as_ref().and_then(|keys| keys.get(&id)),
                tests: passed.sum(),
            });
        }
    }
    rows
}

fn compare(comparator: &Comparator, bit: u32, one: &Row<'_>, other: &Row<'_>) -> Ordering {
    let by_text = |key: fn(&ContentKeys) -> &[u8]| one.keys.map(key).cmp(&other.keys.map(key));
    let sent = |row: &Row<'_>| row.keys.and_then(|keys| keys.sent).unwrap_or(row.received);
    let order = match comparator.property {
        SortProperty::Received => one.received.cmp(&other.received),
        SortProperty::Size => one.size.cmp(&other.size),
        SortProperty::Sent => sent(one).cmp(&sent(other)),
        SortProperty::From => by_text(|keys| &keys.from),
        SortProperty::To => by_text(|keys| &keys.to),
        SortProperty::Subject => by_text(|keys| &keys.subject),
        SortProperty::Keyword(_) => (one.tests >> bit & 1).cmp(&(other.tests >> bit & 1)),
    };
    if comparator.is_descending { order.reverse() } else { order }
}
