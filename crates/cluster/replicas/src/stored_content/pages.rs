//! Pages: the [slim](mail_message::SummaryRef::slim) summaries of a range of UIDs of a mailbox, in one record.
//!
//! Each summary lies beside its body, in the order of arrival, so a cold folder would cost one read for each message. A page is written
//! when a reader or the fill job has paid that once. It is derived, local to this node, and not synced. Its entries are found by blob ID, so
//! it can lack some but is never stale.
//!
//! Where a mailbox has few messages left among those UIDs, they share a page of a higher [level](PAGE_LEVELS).
//!
//! A page is stored as the summary of an *anchor*: a tiny blob that spells the page's ID. The anchors of a mail group have a group of
//! the blob store to themselves, so they change neither its size nor its list of blobs. Version 0.4.0 takes that group for one that
//! has left the node, and deletes it.

mod format;
mod reader;
mod sweep;
mod upkeep;
mod writer;

use blobstore::SummaryVersion;
use mailstore::{AccountId, BlobId, GroupId, MailboxId, Uid};

use super::read_counts::ReadKind;
use super::{StoredContent, store_group};

pub use reader::{PageHits, SummaryForm, SummaryReader};
pub use upkeep::GroupPages;
pub(super) use writer::PageQueue;

/// The most entries of a page, and the number of UIDs that one of level 0 covers.
pub const PAGE_MESSAGES: usize = 256;
/// The number of levels of pages. The widest has 65,536 UIDs.
pub const PAGE_LEVELS: u8 = 5;
/// A page covers the UIDs of this many pages of the level below.
pub const PAGE_FANOUT: usize = 4;
/// The version of the [`format`](mod@format). A page of another one counts as empty.
const PAGE_VERSION: SummaryVersion = SummaryVersion(2);
/// Set in the ID of the group that has a mail group's pages.
const PAGE_GROUP_BIT: u32 = 1 << 31;

/// Identifies a page within a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct PageId {
    account: AccountId,
    mailbox: MailboxId,
    level: u8,
    row: usize,
}

impl PageId {
    /// Returns the page of a level that covers a message.
    #[must_use]
    pub fn of(account: AccountId, mailbox: MailboxId, uid: Uid, level: u8) -> Self {
        debug_assert!(level < PAGE_LEVELS, "invariant: readers look at every level");
        Self { account, mailbox, level, row: (uid.get() as usize - 1) / uids_per_page(level) }
    }

    /// Returns the number of a UID's page of level 0 within its mailbox.
    #[must_use]
    pub fn row_of(uid: Uid) -> usize {
        (uid.get() as usize - 1) / PAGE_MESSAGES
    }

    /// Returns whether this message shows that all UIDs of the page have been assigned.
    #[must_use]
    pub fn is_closed_by(self, mailbox: MailboxId, uid: Uid) -> bool {
        mailbox == self.mailbox && uid.get() as usize / uids_per_page(self.level) > self.row
    }

    fn anchor(self) -> Vec<u8> {
        let mailbox = self.mailbox.0.to_le_bytes();
        let row = (self.row as u64).to_le_bytes();
        [&self.account.0[..], &mailbox, &[self.level], &row].concat()
    }

    fn account_in(anchor: &[u8]) -> Option<AccountId> {
        anchor.first_chunk().copied().map(AccountId)
    }

    fn anchor_id(self) -> blobstore::BlobId {
        blobstore::BlobId::of(&self.anchor())
    }
}

fn uids_per_page(level: u8) -> usize {
    PAGE_MESSAGES * PAGE_FANOUT.pow(u32::from(level))
}

pub(super) fn page_group(group: GroupId) -> blobstore::GroupId {
    store_group(GroupId(group.0 | PAGE_GROUP_BIT))
}

/// Returns the mail group whose bodies or pages a group of the blob store has, if any.
pub(super) fn mail_group(group: blobstore::GroupId) -> Option<GroupId> {
    u32::try_from(group.0).ok().map(|id| GroupId(id & !PAGE_GROUP_BIT))
}

impl StoredContent {
    /// As [`load_entries`](Self::load_entries), and counts the read if the page exists.
    fn read_entries(&self, group: GroupId, page: PageId) -> Vec<format::Entry> {
        let anchor = page.anchor_id();
        if self.inner.store.contains(page_group(group), &anchor).is_ok_and(|has| !has) {
            return Vec::new();
        }
        let load = || self.load_entries(group, &anchor);
        self.inner.reads.measure(ReadKind::Page, load)
    }

    /// Returns the entries of a page. A missing or unreadable page has none. Blocks.
    fn load_entries(&self, group: GroupId, anchor: &blobstore::BlobId) -> Vec<format::Entry> {
        match self.inner.store.summary(page_group(group), anchor) {
            Ok(Some(page)) if page.version == PAGE_VERSION => format::decode(&page.bytes).unwrap_or_default(),
            Ok(_) | Err(blobstore::Error::NotFound { .. }) => Vec::new(),
            Err(error) => {
                tracing::warn!(group = group.0, %error, "failed to read a page of summaries; reading them one by one");
                Vec::new()
            }
        }
    }

    /// Reads the blobs that a page names. Returns `None` if it is missing, unreadable or of another version. Blocks.
    fn read_head(&self, group: GroupId, anchor: &blobstore::BlobId) -> Option<Vec<BlobId>> {
        let store = &self.inner.store;
        let head = store.summary_prefix(page_group(group), anchor, format::HEAD_BYTES_MAX);
        format::blobs_of(&head.ok()??)
    }

    /// Returns whether pages may take more disk space. They give way to mail well before the reserve.
    fn has_room_for_pages(&self) -> bool {
        self.spare_bytes() >= self.inner.store.reserve_bytes() / 2
    }
}
