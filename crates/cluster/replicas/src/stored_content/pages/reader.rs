//! Reads many summaries of one group: from memory, from pages, or one by one.

use blobstore::Summary;
use bytes::Bytes;
use mailstore::{BlobId, GroupId};

use super::PageId;
use crate::stored_content::read::Purpose;
use crate::stored_content::{SUMMARY_VERSION, StoredContent, store_blob, store_group};

/// Reads the summaries of one group for one purpose. The caller must have authorised access to each blob that it names.
#[derive(Clone)]
pub struct SummaryReader {
    pub(in crate::stored_content) content: StoredContent,
    pub(in crate::stored_content) group: GroupId,
    pub(in crate::stored_content) purpose: Purpose,
}

/// What a page has of the wanted summaries.
pub struct PageHits {
    /// One for each wanted blob.
    pub summaries: Vec<Option<Summary>>,
    /// How many of the others it has omitted for their size. Writing it again would not add those.
    pub omitted: usize,
}

impl SummaryReader {
    /// Returns a summary if it is in memory.
    #[must_use]
    pub fn cached(&self, blob: BlobId) -> Option<Summary> {
        let bytes = self
            .content
            .inner
            .summaries
            .get(store_group(self.group), store_blob(blob))?;
        Some(Summary {
            version: SUMMARY_VERSION,
            bytes,
        })
    }

    /// Reads one summary and caches it. A direct read tells why there is none. Blocks.
    #[must_use]
    pub fn read(&self, blob: BlobId) -> Option<Summary> {
        self.content.read_summary(self.group, blob, self.purpose).ok()
    }

    /// Reads a page, and caches the wanted summaries that it has. Blocks.
    #[must_use]
    pub fn read_page(&self, page: PageId, wanted: &[BlobId]) -> PageHits {
        let entries = self.content.read_entries(self.group, page);
        let mut omitted = 0;
        let summaries: Vec<_> = wanted
            .iter()
            .map(|blob| {
                let entry = entries.iter().find(|entry| entry.blob == *blob)?;
                omitted += usize::from(entry.summary.is_none());
                let found = entry
                    .summary
                    .as_ref()
                    .filter(|found| self.purpose.is_served_by(found))?;
                // A slice would keep the whole page in memory.
                let summary = Summary {
                    version: found.version,
                    bytes: Bytes::copy_from_slice(&found.bytes),
                };
                self.content.cache_summary(self.group, *blob, &summary);
                Some(summary)
            })
            .collect();
        self.content
            .inner
            .reads
            .add_page_hits(summaries.iter().flatten().count());
        PageHits { summaries, omitted }
    }

    /// Has these summaries added to a page in the background, unless the disk is busy or short of space.
    pub fn offer_page(&self, page: PageId, summaries: Vec<(BlobId, Summary)>) {
        self.content.offer_page(self.group, page, summaries);
    }
}
