//! Pages: the summaries of 64 consecutive UIDs of a mailbox, in one record.
//!
//! Each summary lies beside its body, in the order of arrival, so a cold folder would cost one read for each message. A page is written
//! when a reader has paid that once. It is derived, local to this node, and not synced. Its entries are found by blob ID, so it can lack
//! some but is never stale.
//!
//! Where a mailbox has few messages left among those UIDs, they share a [wider](PageId::wider) page.
//!
//! A page is stored as the summary of an *anchor*: a tiny blob that spells the page's ID. The anchors of a mail group have a group of
//! the blob store to themselves, so they change neither its size nor its list of blobs. Released versions take that group for one that
//! has left the node, and delete it.

mod format;
mod reader;
mod writer;

use blobstore::{SummaryVersion, UnixSeconds};
use mailstore::{AccountId, GroupId, MailboxId, StoreError, Uid};

use super::read_counts::ReadKind;
use super::{StoredContent, store_group};
use crate::content::ReferencedBlobs;

pub use reader::{PageHits, SummaryReader};
pub(super) use writer::PageQueue;

/// The number of UIDs that share a page.
pub const PAGE_MESSAGES: usize = 64;
/// The version of the [`format`](mod@format). A page of another one is replaced.
const PAGE_VERSION: SummaryVersion = SummaryVersion(1);
/// Set in the ID of the group that has a mail group's pages.
const PAGE_GROUP_BIT: u32 = 1 << 31;
/// A page is dropped this long after it was written. Nothing else would remove that of messages which have moved to another mailbox.
const PAGE_LIFETIME_SECONDS: u64 = 90 * 24 * 3600;

/// Identifies a page within a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PageId {
    account: AccountId,
    mailbox: MailboxId,
    /// It covers [`PAGE_MESSAGES`] times eight to this power of UIDs.
    level: u8,
    row: usize,
}

impl PageId {
    /// Returns the page of a message.
    #[must_use]
    pub fn of(account: AccountId, mailbox: MailboxId, uid: Uid) -> Self {
        Self {
            account,
            mailbox,
            level: 0,
            row: Self::row_of(uid),
        }
    }

    /// Returns the page that covers the UIDs of this one and of seven neighbours. It holds no more entries than any other.
    #[must_use]
    pub fn wider(self) -> Self {
        Self {
            level: self.level + 1,
            row: self.row / 8,
            ..self
        }
    }

    /// Returns the number of a UID's page within its mailbox.
    #[must_use]
    pub fn row_of(uid: Uid) -> usize {
        (uid.get() as usize - 1) / PAGE_MESSAGES
    }

    fn anchor(self) -> Vec<u8> {
        let mailbox = self.mailbox.0.to_le_bytes();
        let row = (self.row as u64).to_le_bytes();
        [&self.account.0[..], &mailbox, &[self.level], &row].concat()
    }
}

pub(super) fn page_group(group: GroupId) -> blobstore::GroupId {
    store_group(GroupId(group.0 | PAGE_GROUP_BIT))
}

/// Returns the mail group whose bodies or pages a group of the blob store has, if any.
pub(super) fn mail_group(group: blobstore::GroupId) -> Option<GroupId> {
    u32::try_from(group.0)
        .ok()
        .map(|id| GroupId(id & !PAGE_GROUP_BIT))
}

impl StoredContent {
    /// Returns the entries of a page. A missing or unreadable page has none. Blocks.
    fn read_entries(&self, group: GroupId, page: PageId) -> Vec<format::Entry> {
        let anchor = blobstore::BlobId::of(&page.anchor());
        if self
            .inner
            .store
            .contains(page_group(group), &anchor)
            .is_ok_and(|has| !has)
        {
            return Vec::new();
        }
        let read = || self.inner.store.summary(page_group(group), &anchor);
        match self.inner.reads.measure(ReadKind::Page, read) {
            Ok(Some(page)) if page.version == PAGE_VERSION => format::decode(&page.bytes).unwrap_or_default(),
            Ok(_) | Err(blobstore::Error::NotFound { .. }) => Vec::new(),
            Err(error) => {
                tracing::warn!(group = group.0, %error, "failed to read a page of summaries; reading them one by one");
                Vec::new()
            }
        }
    }

    /// Returns whether pages may take disk space. They give way to mail well before the reserve.
    fn has_room_for_pages(&self) -> bool {
        self.spare_bytes() >= self.inner.store.reserve_bytes() / 2
    }

    /// Removes the pages that name an unreferenced blob in the range of `named`, and the old ones. Blocks.
    ///
    /// Call it after removing bodies, so that no header outlives its body. The writer adds only stored bodies to a page, and never
    /// during a step of this.
    pub(super) fn sweep_pages(&self, group: GroupId, named: &ReferencedBlobs) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let pages = page_group(group);
        let has_room = self.has_room_for_pages();
        let is_kept = |anchor: &blobstore::BlobId| {
            let head = has_room.then(|| store.summary_prefix(pages, anchor, format::HEAD_BYTES_MAX));
            let blobs = head.and_then(|head| format::blobs_of(&head.ok()??));
            blobs.is_some_and(|blobs| {
                blobs
                    .iter()
                    .all(|blob| !named.covers(*blob) || named.contains(blob))
            })
        };
        let failed = |error| self.change_error(&error);
        let written_since = UnixSeconds(self.now().0.saturating_sub(PAGE_LIFETIME_SECONDS));
        let mut removed = store
            .sweep(pages, &|_| false, written_since)
            .map_err(failed)?
            .removed;
        let mut after = None;
        loop {
            let _no_write = self.inner.pages.writing.lock();
            let step = store.sweep_page(pages, after, &is_kept, UnixSeconds(u64::MAX));
            let step = step.map_err(failed)?;
            removed += step.report.removed;
            after = step.next;
            if after.is_none() {
                tracing::debug!(group = group.0, removed, has_room, "swept the pages of summaries");
                return Ok(());
            }
        }
    }
}
