//! The queue of messages to index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use mailstore::{AccountId, BlobId, GroupId};

use crate::attachments::MessageBody;

/// Maximum number of messages per batch. Each index commit fsyncs several files.
const BATCH_MESSAGES_MAX: usize = 4096;

const FIRST: AccountId = AccountId([0; 16]);
const LAST: AccountId = AccountId([u8::MAX; 16]);

/// Messages of one group to index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Batch {
    pub(crate) group: GroupId,
    pub(super) messages: Vec<(AccountId, Vec<BlobId>)>,
}

impl Batch {
    /// Returns a batch of messages of one group, unless there are none.
    pub(crate) fn of(messages: &[MessageBody]) -> Option<Self> {
        let by_account = messages.chunk_by(|one, next| one.account == next.account);
        let blobs =
            |some: &[MessageBody]| (some[0].account, some.iter().map(|message| message.blob).collect());
        Some(Self { group: messages.first()?.group, messages: by_account.map(blobs).collect() })
    }
}

/// Queued messages, served round-robin by group.
pub(super) struct Queue {
    messages: BTreeMap<(GroupId, AccountId), BTreeSet<BlobId>>,
    count: usize,
    count_max: usize,
    /// The group that was served last.
    served: GroupId,
}

impl Queue {
    /// Creates an empty queue with the given capacity.
    pub(super) fn new(count_max: usize) -> Self {
        Self { messages: BTreeMap::new(), count: 0, count_max, served: GroupId(0) }
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.count < self.count_max
    }

    /// Returns the number of queued messages of a group.
    pub(super) fn len_of(&self, group: GroupId) -> usize {
        let accounts = self.messages.range((group, FIRST)..=(group, LAST));
        accounts.map(|(_, messages)| messages.len()).sum()
    }

    /// Adds messages of an account, up to the capacity.
    pub(super) fn add(&mut self, group: GroupId, account: AccountId, messages: &[BlobId]) {
        let remaining = self.count_max - self.count;
        if remaining == 0 || messages.is_empty() {
            return;
        }
        let waiting = self.messages.entry((group, account)).or_default();
        let before = waiting.len();
        for message in messages {
            if waiting.len() - before == remaining {
                break;
            }
            waiting.insert(*message);
        }
        self.count += waiting.len() - before;
    }

    /// Takes the next messages, all of one group that is not busy.
    pub(super) fn take(&mut self, busy: &BTreeSet<GroupId>) -> Option<Batch> {
        let in_turn = std::iter::successors(self.group_after(self.served), |group| self.group_after(*group));
        let group = in_turn.take(busy.len() + 1).find(|group| !busy.contains(group))?;
        self.served = group;
        let mut taken = Vec::new();
        let mut remaining = BATCH_MESSAGES_MAX;
        while remaining > 0
            && let Some(key) = self.first_of(group)
        {
            let mut messages = self.messages.remove(&key).unwrap_or_default();
            if let Some(first) = messages.iter().nth(remaining).copied() {
                let rest = messages.split_off(&first);
                self.messages.insert(key, rest);
            }
            remaining -= messages.len();
            self.count -= messages.len();
            taken.push((key.1, messages.into_iter().collect()));
        }
        Some(Batch { group, messages: taken })
    }

    fn group_after(&self, group: GroupId) -> Option<GroupId> {
        let later = (Bound::Excluded((group, LAST)), Bound::Unbounded);
        let next = self.messages.range(later).next();
        let next = next.or_else(|| self.messages.first_key_value());
        next.map(|((group, _), _)| *group)
    }

    fn first_of(&self, group: GroupId) -> Option<(GroupId, AccountId)> {
        let mut accounts = self.messages.range((group, FIRST)..=(group, LAST));
        accounts.next().map(|(key, _)| *key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(range: std::ops::Range<usize>) -> Vec<BlobId> {
        range.map(|number| BlobId::of(&number.to_be_bytes())).collect()
    }

    fn account(number: u8) -> AccountId {
        AccountId([number; 16])
    }

    fn sizes(batch: &Batch) -> (u32, Vec<(u8, usize)>) {
        let accounts = batch.messages.iter();
        let accounts = accounts.map(|(account, messages)| (account.0[0], messages.len()));
        (batch.group.0, accounts.collect())
    }

    #[test]
    fn accounts_share_a_batch_and_groups_take_turns() {
        let mut queue = Queue::new(usize::MAX);
        queue.add(GroupId(1), account(1), &messages(0..BATCH_MESSAGES_MAX + 10));
        queue.add(GroupId(1), account(2), &messages(0..20));
        queue.add(GroupId(2), account(0), &messages(0..5));
        queue.add(GroupId(2), account(0), &messages(0..5));
        queue.add(GroupId(3), account(0), &[]);
        assert_eq!(queue.len(), BATCH_MESSAGES_MAX + 35);
        let by_group = [1, 2, 3].map(|group| queue.len_of(GroupId(group)));
        assert_eq!(by_group, [BATCH_MESSAGES_MAX + 30, 5, 0]);
        let mut taken = Vec::new();
        while let Some(batch) = queue.take(&BTreeSet::new()) {
            taken.push(sizes(&batch));
        }
        let expected = [(1, vec![(1, BATCH_MESSAGES_MAX)]), (2, vec![(0, 5)]), (1, vec![(1, 10), (2, 20)])];
        assert_eq!(taken, expected);
        assert_eq!(queue.len(), 0);
    }

    #[test]
    fn messages_beyond_capacity_are_dropped() {
        let mut queue = Queue::new(10);
        queue.add(GroupId(1), account(1), &messages(0..8));
        queue.add(GroupId(1), account(1), &messages(0..20));
        queue.add(GroupId(1), account(2), &messages(0..1));
        assert!(queue.len() == 10 && !queue.has_capacity());
        assert_eq!(queue.take(&BTreeSet::new()).as_ref().map(sizes), Some((1, vec![(1, 10)])));
        assert_eq!(queue.take(&BTreeSet::new()), None);
    }
}
