//! Extracts: the text of the documents that are attached to a message.
//!
//! An extract is derived, local to this node, and not synced. Like a [page](super::pages), it is stored as the summary of an anchor, which
//! spells the ID of the message's body. So it outlasts a body that is offloaded. The anchors of a mail group have a group of the blob store to
//! themselves. Released versions take that group for one that has left the node, and delete it.

use std::collections::BTreeSet;

use blobstore::{Summary, SummaryVersion, UnixSeconds};
use bytes::Bytes;
use mailstore::{BlobId, GroupId, StoreError};

use super::{StoredContent, store_group};

/// Set in the ID of the group that has a mail group's extracts.
const EXTRACT_GROUP_BIT: u32 = 1 << 30;
/// Number of extracts that are listed at a time.
const LIST_STEP: usize = 4096;

/// Identifies the extract of a message within a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ExtractId(blobstore::BlobId);

impl ExtractId {
    /// Returns the ID of a message's extract.
    #[must_use]
    pub fn of(body: BlobId) -> Self {
        Self(blobstore::BlobId::of(&body.0))
    }
}

/// The extracts of one group. All methods block.
#[derive(Clone)]
pub struct Extracts {
    content: StoredContent,
    group: blobstore::GroupId,
}

pub(super) fn extract_group(group: GroupId) -> blobstore::GroupId {
    store_group(GroupId(group.0 | EXTRACT_GROUP_BIT))
}

/// Returns the mail group whose extracts a group has. Any other group is returned as it is.
pub(super) fn owner_of_extracts(group: GroupId) -> GroupId {
    GroupId(group.0 & !EXTRACT_GROUP_BIT)
}

impl Extracts {
    pub(super) fn new(content: StoredContent, group: GroupId) -> Self {
        Self { content, group: extract_group(group) }
    }

    /// Returns a message's extract, unless it is missing, unreadable or of another version.
    #[must_use]
    pub fn read(&self, body: BlobId, version: u16) -> Option<Bytes> {
        match self.content.inner.store.summary(self.group, &ExtractId::of(body).0) {
            Ok(Some(extract)) if extract.version == SummaryVersion(version) => Some(extract.bytes),
            Ok(_) | Err(blobstore::Error::NotFound { .. }) => None,
            Err(error) => {
                tracing::warn!(%body, %error, "failed to read the text of attachments; extracting it again");
                None
            }
        }
    }

    /// Stores a message's extract.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] well before the reserve, since extracts give way to mail; and disk errors.
    pub fn write(&self, body: BlobId, version: u16, text: Bytes) -> Result<(), StoreError> {
        let store = &self.content.inner.store;
        if self.content.spare_bytes() < store.reserve_bytes() / 2 {
            return Err(StoreError::NoSpace);
        }
        let extract = Summary { version: SummaryVersion(version), bytes: text };
        let written = store.replace_unsynced(self.group, &body.0, &extract, self.content.now());
        written.map_err(|error| self.content.change_error(&error))
    }

    /// Returns the first `count_max` extracts after `after`.
    pub fn list(
        &self,
        after: Option<ExtractId>,
        count_max: usize,
    ) -> Result<BTreeSet<ExtractId>, StoreError> {
        let mut listed = BTreeSet::new();
        while listed.len() < count_max {
            let last = listed.last().copied().or(after).map(|id: ExtractId| id.0);
            let count = LIST_STEP.min(count_max - listed.len());
            let step = self.content.inner.store.list(self.group, last, count);
            let step = step.map_err(|error| self.content.change_error(&error))?;
            if step.is_empty() {
                break;
            }
            listed.extend(step.iter().map(|anchor| ExtractId(anchor.blob)));
        }
        Ok(listed)
    }

    /// Removes these extracts.
    pub fn remove(&self, extracts: &BTreeSet<ExtractId>) -> Result<(), StoreError> {
        let is_kept = |anchor: &blobstore::BlobId| !extracts.contains(&ExtractId(*anchor));
        let swept = self.content.inner.store.sweep(self.group, &is_kept, UnixSeconds(u64::MAX));
        swept.map(drop).map_err(|error| self.content.change_error(&error))
    }

    /// Removes all extracts.
    pub fn clear(&self) -> Result<(), StoreError> {
        let store = &self.content.inner.store;
        if store.group_len(self.group) == 0 {
            return Ok(());
        }
        store.forget_group(self.group).map_err(|error| self.content.change_error(&error))
    }
}
