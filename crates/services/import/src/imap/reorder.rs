//! Reorders fetched messages by ascending UID, which is required to preserve their UIDs.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::ports::MessageWithContent;
use mailstore::{Uid, UidSet};

use crate::source::{Alteration, Batches};

/// Maximum size of the messages that wait for an earlier one, in bytes. Further ones are dropped and fetched again.
const EARLY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A fetched message with its alterations.
pub(super) type Arrival = (MessageWithContent, Vec<Alteration>);

/// The reorder buffer of one read.
pub(super) struct ReorderBuffer<'a> {
    pub(super) batches: &'a mut Batches,
    pending: BTreeSet<Uid>,
    early: BTreeMap<Uid, Arrival>,
    early_bytes: usize,
}

impl<'a> ReorderBuffer<'a> {
    pub(super) fn new(uids: &UidSet, batches: &'a mut Batches) -> Self {
        Self { batches, pending: uids.iter().collect(), early: BTreeMap::new(), early_bytes: 0 }
    }

    /// Returns the first message up to `last` that has not arrived.
    pub(super) fn missing(&self, last: Uid) -> Option<Uid> {
        self.pending.first().copied().filter(|uid| *uid <= last)
    }

    /// Accepts a message; `None` skips its UID.
    pub(super) async fn put(&mut self, uid: Uid, arrival: Option<Arrival>) {
        match arrival {
            None => {
                self.pending.remove(&uid);
            }
            Some(arrival) => {
                let bytes = self.early_bytes + arrival.0.content.len();
                let fits = self.pending.first() == Some(&uid) || bytes <= EARLY_BYTES_MAX;
                if fits && self.pending.contains(&uid) && self.early.insert(uid, arrival).is_none() {
                    self.early_bytes = bytes;
                }
            }
        }
        while let Some(uid) = self.pending.first().copied()
            && let Some((message, alterations)) = self.early.remove(&uid)
        {
            self.pending.remove(&uid);
            self.early_bytes = self.early_bytes.saturating_sub(message.content.len());
            for alteration in alterations {
                self.batches.alter(uid, alteration);
            }
            self.batches.add(message).await;
        }
    }
}
