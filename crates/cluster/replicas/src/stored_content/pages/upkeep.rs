//! What the fill job does with the pages of a group.

use std::collections::BTreeSet;

use blobstore::{Summary, UnixSeconds};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};

use super::{PageId, page_group};
use crate::stored_content::StoredContent;

/// The number of anchors that are listed at once.
const LISTED_ANCHORS: usize = 1024;

/// The pages of one group. Every method blocks.
#[derive(Clone)]
pub struct GroupPages {
    pub(super) content: StoredContent,
    pub(super) group: GroupId,
}

impl GroupPages {
    /// Returns whether the disk has room for more pages.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.content.has_room_for_pages()
    }

    /// Returns the blobs that a page names, from its head alone.
    #[must_use]
    pub fn blobs_of(&self, page: PageId) -> BTreeSet<BlobId> {
        let blobs = self.content.read_head(self.group, &page.anchor_id());
        blobs.into_iter().flatten().collect()
    }

    /// Writes a page with those of its entries that are `wanted`, and with these summaries. Does nothing if the disk is short of space.
    pub fn update(
        &self,
        page: PageId,
        wanted: &BTreeSet<BlobId>,
        summaries: Vec<(BlobId, Summary)>,
    ) -> Result<(), StoreError> {
        if !self.has_room() {
            return Ok(());
        }
        let content = &self.content;
        let _no_sweep = content.inner.pages.writing.lock();
        let mut stored = content.read_entries(self.group, page);
        stored.retain(|entry| wanted.contains(&entry.blob));
        let mut entries = content.new_entries(self.group, &stored, summaries)?;
        entries.append(&mut stored);
        content.store_page(self.group, &page.anchor(), entries)
    }

    /// Drops all pages but these, those of the `spared` accounts and those written since a time, and returns how many.
    pub fn retain(
        &self,
        pages: &[PageId],
        spared: &BTreeSet<AccountId>,
        written_since: Timestamp,
    ) -> Result<u64, StoreError> {
        let anchors: BTreeSet<_> = pages.iter().map(|page| page.anchor_id()).collect();
        let swept = self.content.inner.store.sweep(
            page_group(self.group),
            &|anchor| anchors.contains(anchor) || self.may_belong_to(anchor, spared),
            UnixSeconds(written_since.seconds()),
        );
        swept.map(|report| report.removed).map_err(|error| self.content.change_error(&error))
    }

    /// Returns whether an anchor spells one of these accounts, or cannot be read to rule that out.
    fn may_belong_to(&self, anchor: &blobstore::BlobId, accounts: &BTreeSet<AccountId>) -> bool {
        if accounts.is_empty() {
            return false;
        }
        let store = &self.content.inner.store;
        let spelled = store.read(page_group(self.group), anchor, 0..u64::MAX);
        let owner = spelled.ok().and_then(|spelled| PageId::account_in(&spelled));
        owner.is_none_or(|owner| accounts.contains(&owner))
    }

    /// Adds up the size of the pages from the index, for [`StoredContent::page_bytes`].
    pub fn measure(&self) -> Result<(), StoreError> {
        let inner = &self.content.inner;
        let mut bytes = 0;
        let mut after = None;
        loop {
            let anchors = inner.store.list(page_group(self.group), after, LISTED_ANCHORS);
            let anchors = anchors.map_err(|error| self.content.change_error(&error))?;
            let Some(last) = anchors.last() else {
                inner.pages.sizes.lock().insert(self.group, bytes);
                return Ok(());
            };
            after = Some(last.blob);
            bytes += anchors.iter().map(|anchor| anchor.summary_bytes).sum::<u64>();
        }
    }
}

impl StoredContent {
    /// Returns the size of this node's pages, as each group's were last [measured](GroupPages::measure).
    #[must_use]
    pub fn page_bytes(&self) -> u64 {
        let groups = self.inner.store.groups();
        let mut sizes = self.inner.pages.sizes.lock();
        sizes.retain(|group, _| groups.contains(&page_group(*group)));
        sizes.values().sum()
    }
}
