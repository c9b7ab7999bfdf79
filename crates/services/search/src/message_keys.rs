//! The per-message keys that SORT and THREAD compare.

use std::hash::{BuildHasher, Hash, RandomState};

use mail_message::search::Casemap;
use mail_message::thread::{ThreadHash, ThreadMessages, Threading};
use mailstore::message::MessageRecord;
use mailstore::search::{ThreadAlgorithm, ThreadMember};
use mailstore::{ReachedLimit, StoreError, Uid};

use crate::candidate::{Content, FoundMessage};

/// Maximum number of references in one THREAD command. Each takes a few hundred bytes while threading.
const REFERENCES_MAX: usize = 4_000_000;

/// The keys of a list of messages. Messages are immutable, so their keys never go stale.
pub(crate) trait MessageKeys: Clone + Send + Sync + 'static {
    /// Which keys are extracted from each message.
    type Form: Eq + Hash + Send + Sync + 'static;

    /// Returns an empty list.
    fn new(form: &Self::Form) -> Self;

    /// Returns the UIDs of the messages, in list order.
    fn uids(&self) -> &[Uid];

    /// Returns whether any key comes from a message's content, and not from its record.
    fn needs_content(&self) -> bool {
        true
    }

    /// Appends the keys of a message.
    fn push_message(&mut self, record: &MessageRecord, content: &mut Content<'_>) -> Result<(), StoreError>;

    /// Appends the keys of other messages.
    fn append(&mut self, others: Self);

    /// Returns the keys at these positions, in the given order.
    fn pick(&self, positions: &[usize]) -> Self;

    /// Releases spare capacity.
    fn shrink(&mut self);

    /// Returns the memory use in bytes, including data that is derived later.
    fn bytes(&self) -> usize;

    /// Checks that more keys may be added.
    ///
    /// # Errors
    /// [`StoreError::Limit`] if there are already too many.
    fn check(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Returns the values at these positions.
pub(crate) fn picked<T: Copy>(values: &[T], positions: &[usize]) -> Vec<T> {
    positions.iter().map(|position| values[*position]).collect()
}

/// Merges two lists of keys, ascending by UID.
pub(crate) fn joined<N: MessageKeys>(keys: &N, others: N) -> N {
    let mut joined = if keys.uids().is_empty() {
        others
    } else {
        let mut joined = keys.clone();
        joined.append(others);
        joined
    };
    let uids = joined.uids();
    if !uids.is_sorted() {
        let mut positions: Vec<usize> = (0..uids.len()).collect();
        positions.sort_by_key(|position| uids[*position]);
        joined = joined.pick(&positions);
    }
    joined.shrink();
    joined
}

/// Finds the positions of ascending UIDs in a sorted list.
pub(crate) struct UidCursor<'a> {
    uids: &'a [Uid],
    next: usize,
}

impl<'a> UidCursor<'a> {
    pub(crate) fn among(uids: &'a [Uid]) -> Self {
        Self { uids, next: 0 }
    }

    /// Returns the position of a UID, which must be greater than the previous one.
    pub(crate) fn find(&mut self, uid: Uid) -> Option<usize> {
        let rest = self.uids.get(self.next..).unwrap_or_default();
        // Usually it is the next one.
        if rest.first().is_some_and(|next| *next < uid) {
            self.next += rest.partition_point(|next| *next < uid);
        }
        let position = self.next;
        let is_there = self.uids.get(position) == Some(&uid);
        self.next += usize::from(is_there);
        is_there.then_some(position)
    }

    /// Returns the positions of those messages that are in the list.
    pub(crate) fn of(mut self, messages: &[FoundMessage]) -> Vec<usize> {
        messages.iter().filter_map(|message| self.find(message.uid)).collect()
    }
}

/// The keys that THREAD needs.
#[derive(Clone, Default)]
pub(crate) struct ThreadKeyTable {
    /// Hashes message ids. Its keys are secret, so collisions cannot be crafted.
    names: RandomState,
    uids: Vec<Uid>,
    messages: ThreadMessages,
}

impl ThreadKeyTable {
    /// Threads messages, all of which must be in this list.
    ///
    /// # Errors
    /// [`StoreError::Limit`] if the messages have too many references.
    pub(crate) fn threads(
        &self,
        algorithm: ThreadAlgorithm,
        messages: &[FoundMessage],
    ) -> Result<Vec<ThreadMember>, StoreError> {
        if messages.len() < self.uids.len() {
            self.pick(&UidCursor::among(&self.uids).of(messages)).all_threads(algorithm)
        } else {
            self.all_threads(algorithm)
        }
    }

    fn all_threads(&self, algorithm: ThreadAlgorithm) -> Result<Vec<ThreadMember>, StoreError> {
        self.check()?;
        let threading = match algorithm {
            ThreadAlgorithm::OrderedSubject => Threading::OrderedSubject,
            ThreadAlgorithm::References => Threading::References,
            ThreadAlgorithm::Refs => Threading::Refs,
        };
        let members = self.messages.threads(threading).into_iter().map(|member| ThreadMember {
            uid: member.message.and_then(|message| self.uids.get(message as usize).copied()),
            depth: member.depth,
        });
        Ok(members.collect())
    }
}

impl MessageKeys for ThreadKeyTable {
    /// How subjects are compared.
    type Form = Casemap;

    fn new(casemap: &Casemap) -> Self {
        Self { messages: ThreadMessages::compared_by(*casemap), ..Self::default() }
    }

    fn uids(&self) -> &[Uid] {
        &self.uids
    }

    fn push_message(&mut self, record: &MessageRecord, content: &mut Content<'_>) -> Result<(), StoreError> {
        let arrival = record.internal_date.seconds;
        let name = |text: &[u8]| ThreadHash(self.names.hash_one(text));
        content.with_summary(|summary| self.messages.push(&summary, arrival, name))?;
        self.uids.push(record.uid);
        Ok(())
    }

    fn append(&mut self, mut others: Self) {
        self.uids.append(&mut others.uids);
        self.messages.append(others.messages);
    }

    fn pick(&self, positions: &[usize]) -> Self {
        Self {
            names: self.names.clone(),
            uids: picked(&self.uids, positions),
            messages: self.messages.pick(positions),
        }
    }

    fn shrink(&mut self) {
        self.uids.shrink_to_fit();
        self.messages.shrink_to_fit();
    }

    fn bytes(&self) -> usize {
        size_of_val(self.uids.as_slice()) + self.messages.bytes()
    }

    fn check(&self) -> Result<(), StoreError> {
        if self.messages.references() > REFERENCES_MAX {
            Err(ReachedLimit::ThreadReferences.into())
        } else {
            Ok(())
        }
    }
}
