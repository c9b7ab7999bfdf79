//! The messages that a mailbox already has. Each can match one byte-identical message in the backup.

use std::collections::BTreeMap;

use mailstore::body_key::BodyKey;
use mailstore::message::MessageRecord;
use mailstore::{AccountId, BlobId, MailboxId, StoreError};
use mailstore_engine::rows::MemoryRows;
use replicas::body_blob_ids;

use super::counterparts::counterparts;
use super::messages::{Messages, RESTORED_MAILBOX};
use crate::show::{messages_of, own_mailboxes};

/// Existing messages that have not been matched yet.
pub(super) struct Present {
    owner: AccountId,
    keys: Vec<BodyKey>,
    /// The number of messages per body, grouped by size.
    bodies: BTreeMap<u32, BTreeMap<BlobId, usize>>,
}

impl Present {
    /// Indexes the messages of an account with these body keys.
    pub(super) fn new(owner: AccountId, keys: Vec<BodyKey>, messages: &Messages) -> Self {
        let mut bodies = BTreeMap::<u32, BTreeMap<BlobId, usize>>::new();
        for (record, _) in messages {
            *bodies.entry(record.size).or_default().entry(record.blob).or_default() += 1;
        }
        Self { owner, keys, bodies }
    }

    /// Removes a message with the same blob ID as a saved one. Returns whether there was one.
    pub(super) fn take_named(&mut self, saved: &MessageRecord) -> bool {
        self.bodies.get_mut(&saved.size).is_some_and(|bodies| take(bodies, saved.blob))
    }

    /// Removes a message with this content, under any key: the blob ID depends on the key. Returns whether there was
    /// one.
    pub(super) fn take_same(&mut self, content: &[u8]) -> bool {
        let bodies = u32::try_from(content.len()).ok().and_then(|size| self.bodies.get_mut(&size));
        let Some(bodies) = bodies.filter(|bodies| !bodies.is_empty()) else {
            return false;
        };
        body_blob_ids(content, self.owner, &self.keys).any(|name| take(bodies, name))
    }
}

/// Splits the messages of a restored account into those that are still where a restore put them, by saved mailbox, and the
/// others. Only the others can be a message that the user has moved.
pub(super) fn partition(
    saved: &MemoryRows,
    target: &MemoryRows,
) -> Result<(BTreeMap<MailboxId, Messages>, Messages), StoreError> {
    let key = |record: &MessageRecord| (record.size, record.internal_date.seconds, record.saved);
    let counterparts = counterparts(saved, target)?;
    let mut unmoved = BTreeMap::new();
    let mut others = BTreeMap::new();
    for (mailbox, _) in own_mailboxes(target)? {
        others.insert(mailbox.name.to_string(), messages_of(target, &mailbox)?);
    }
    for (mailbox, _) in own_mailboxes(saved)? {
        let mut expected = BTreeMap::new();
        let mut found = Messages::new();
        for (record, _) in messages_of(saved, &mailbox)? {
            *expected.entry(key(&record)).or_default() += 1;
        }
        let original = counterparts.get(&mailbox.id).unwrap_or(&mailbox).name.to_string();
        for name in [original, format!("{RESTORED_MAILBOX}/{}", mailbox.name)] {
            let messages = others.entry(name).or_default();
            found.extend(messages.extract_if(.., |(record, _)| take(&mut expected, key(record))));
        }
        unmoved.insert(mailbox.id, found);
    }
    Ok((unmoved, others.into_values().flatten().collect()))
}

/// Removes one occurrence from a multiset. Returns whether there was one.
fn take<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) -> bool {
    let Some(count) = counts.remove(&key) else {
        return false;
    };
    if count > 1 {
        counts.insert(key, count - 1);
    }
    true
}
