//! Message threading (RFC 5256 §3, draft-ietf-morg-inthread §4).
//!
//! [`ThreadMessages`] collects the threading data of each message, and [`ThreadMessages::threads`] builds the threads
//! in O(n log n) without recursion, whatever the references are. `link.rs` builds trees from references, `prune.rs`
//! removes missing messages, `subject.rs` merges threads by subject, and `list.rs` flattens the result.

mod forest;
mod link;
mod list;
mod prune;
mod subject;

use crate::summary::SummaryRef;
use crate::text::casemap::Casemap;

/// The null message index.
const NONE: u32 = u32::MAX;

/// A hash that replaces a message identifier or base subject, so that the text need not be kept. The caller must use a
/// hash that resists collisions, including in its low bits, against chosen input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ThreadHash(pub u64);

/// A threading algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threading {
    /// By base subject: ORDEREDSUBJECT (RFC 5256 §3).
    OrderedSubject,
    /// By references, then by base subject: REFERENCES (RFC 5256 §3).
    References,
    /// By references, with threads ordered by latest arrival: REFS (draft-ietf-morg-inthread §4).
    Refs,
}

/// An entry in the flattened thread list, which is in depth-first pre-order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// The message's 0-based push index. `None` for a missing message, which only occurs as a root with at least two
    /// children.
    pub message: Option<u32>,
    /// The depth in the thread.
    pub depth: u32,
}

/// The threading data of messages, in mailbox order.
#[derive(Debug, Clone, Default)]
pub struct ThreadMessages {
    /// The comparator for subjects.
    casemap: Casemap,
    messages: Vec<Message>,
    /// The references of all messages, concatenated.
    references: Vec<ThreadHash>,
}

#[derive(Debug, Clone, Copy)]
struct Message {
    id: Option<ThreadHash>,
    /// The number of the message's references.
    references: u32,
    /// The base subject, `None` if it is empty.
    subject: Option<ThreadHash>,
    is_reply: bool,
    sent: i64,
    arrival: i64,
}

impl ThreadMessages {
    /// Returns an empty set that compares subjects with `casemap`.
    pub fn compared_by(casemap: Casemap) -> Self {
        Self { casemap, ..Self::default() }
    }

    /// Appends a message with its arrival time in seconds. `name` hashes a text.
    pub fn push(&mut self, summary: &SummaryRef<'_>, arrival: i64, name: impl Fn(&[u8]) -> ThreadHash) {
        let keys = summary.thread_keys();
        let subject = summary.base_subject(self.casemap);
        let before = self.references.len();
        self.references.extend(keys.valid_ancestors().map(&name));
        self.messages.push(Message {
            id: keys.message_id().map(&name),
            references: u32::try_from(self.references.len() - before).unwrap_or(u32::MAX),
            subject: (!subject.is_empty()).then(|| name(&subject)),
            is_reply: summary.is_reply(),
            // RFC 5256 §2.2.
            sent: summary.sent_date().map_or(arrival, |date| date.unix_seconds),
            arrival,
        });
    }

    /// Appends another set of messages.
    pub fn append(&mut self, mut later: Self) {
        self.messages.append(&mut later.messages);
        self.references.append(&mut later.references);
    }

    /// Returns the messages at these indexes, in the given order.
    #[must_use]
    pub fn pick(&self, indexes: &[usize]) -> Self {
        let begins = self.messages.iter().scan(0, |end, message| {
            let begin = *end;
            *end += message.references as usize;
            Some(begin)
        });
        let begins: Vec<usize> = begins.collect();
        let mut picked = Self::compared_by(self.casemap);
        for index in indexes {
            let message = self.messages[*index];
            let begin = begins[*index];
            let references = &self.references[begin..begin + message.references as usize];
            picked.references.extend_from_slice(references);
            picked.messages.push(message);
        }
        picked
    }

    /// Releases spare capacity.
    pub fn shrink_to_fit(&mut self) {
        self.messages.shrink_to_fit();
        self.references.shrink_to_fit();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        size_of_val(self.messages.as_slice()) + size_of_val(self.references.as_slice())
    }

    /// Returns the total number of references, which determines the cost of threading.
    pub fn references(&self) -> usize {
        self.references.len()
    }

    /// Returns the threads.
    pub fn threads(&self, threading: Threading) -> Vec<Member> {
        let order = self.by_sent_date();
        match threading {
            Threading::OrderedSubject => {
                list::members(&subject::subject_parents(&self.messages, &order), &order)
            }
            Threading::References => {
                let mut above = self.without_missing();
                subject::join(&mut above, &self.messages, &order);
                list::members(&above, &order)
            }
            Threading::Refs => {
                let members = list::members(&self.without_missing(), &order);
                list::by_latest_arrival(&members, &self.messages)
            }
        }
    }

    /// Returns all messages sorted by sent date, then by mailbox order (RFC 5256 §2.2).
    fn by_sent_date(&self) -> Vec<u32> {
        let mut dated: Vec<(i64, u32)> = self.messages.iter().map(|message| message.sent).zip(0..).collect();
        dated.sort_unstable();
        dated.into_iter().map(|(_, message)| message).collect()
    }

    fn without_missing(&self) -> Vec<u32> {
        prune::without_missing(link::parents(&self.messages, &self.references), self.messages.len())
    }
}

/// Assigns dense IDs from 0, equal for equal values, and returns the number of distinct values.
fn numbered<T: Ord + Copy>(values: impl Iterator<Item = T>) -> (Vec<u32>, usize) {
    let mut sorted: Vec<(T, u32)> = values.zip(0..).collect();
    sorted.sort_unstable();
    let mut numbers = vec![0; sorted.len()];
    let mut count = 0;
    let mut last = None;
    for (value, at) in sorted {
        count += u32::from(last != Some(value));
        last = Some(value);
        numbers[at as usize] = count - 1;
    }
    (numbers, count as usize)
}

#[cfg(test)]
mod tests;
