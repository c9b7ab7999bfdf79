//! Unindexed messages that searches read, while that costs less than a commit.

use std::collections::BTreeMap;

use mailstore::{AccountId, BlobId, GroupId};

/// The number of messages that searches read in about the time of one commit and its share of the merges.
pub(crate) const SCANS_PER_COMMIT: usize = 128;

/// A large message counts as one more scan for each this many bytes.
const SCAN_BYTES: usize = 64 * 1024;

/// The deferred messages of each group: fewer than [`SCANS_PER_COMMIT`].
#[derive(Default)]
pub(super) struct DeferredMessages(BTreeMap<GroupId, Backlog>);

#[derive(Default)]
struct Backlog {
    /// A message is listed once for each search that has read it.
    messages: Vec<(AccountId, BlobId)>,
    bytes: usize,
}

impl DeferredMessages {
    /// Records that a search has read these messages, with this total size. Returns all deferred messages of the group once
    /// reading them has cost as much as a commit, and otherwise none.
    pub(super) fn add(
        &mut self,
        group: GroupId,
        account: AccountId,
        messages: &[BlobId],
        bytes: usize,
    ) -> Vec<(AccountId, BlobId)> {
        let backlog = self.0.entry(group).or_default();
        backlog.messages.extend(messages.iter().map(|blob| (account, *blob)));
        backlog.bytes += bytes;
        if backlog.messages.len() + backlog.bytes / SCAN_BYTES < SCANS_PER_COMMIT {
            return Vec::new();
        }
        self.take(group)
    }

    /// Removes and returns the deferred messages of a group.
    pub(super) fn take(&mut self, group: GroupId) -> Vec<(AccountId, BlobId)> {
        self.0.remove(&group).unwrap_or_default().messages
    }
}
