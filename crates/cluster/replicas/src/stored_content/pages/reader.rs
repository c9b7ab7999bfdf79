//! Reads many summaries of one group: from memory, from pages, or one by one.

use std::collections::HashMap;

use blobstore::Summary;
use bytes::Bytes;
use mail_message::limits::HEADER_PARSE_BYTES_MAX;
use mail_message::{Section, Span, SummaryRef};
use mailstore::{BlobId, GroupId};

use super::{GroupPages, PageId};
use crate::stored_content::read::Purpose;
use crate::stored_content::{SUMMARY_VERSION, StoredContent, store_blob, store_group};

/// How much of a message's header a summary has.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SummaryForm {
    /// The whole header, unless it is very long. Such a summary is stored only beside its body.
    Whole,
    /// Only the [listing fields](SummaryRef::listing_fields). Pages have this form.
    Slim,
}

impl SummaryForm {
    /// Returns the cheapest form for a caller that can or cannot do with a slim summary.
    #[must_use]
    pub fn slim_if(accepts_slim: bool) -> Self {
        if accepts_slim { Self::Slim } else { Self::Whole }
    }
}

/// Reads the summaries of one group for one purpose. The caller must have authorised access to each blob that it names.
#[derive(Clone)]
pub struct SummaryReader {
    content: StoredContent,
    group: GroupId,
    purpose: Purpose,
    form: SummaryForm,
    fills_cache: bool,
}

/// What a page has of the wanted summaries.
pub struct PageHits {
    /// One for each wanted blob.
    pub summaries: Vec<Option<Summary>>,
    /// How many of the others it has omitted for their size. Writing it again would not add those.
    pub omitted: usize,
}

impl SummaryReader {
    pub(in crate::stored_content) fn new(content: StoredContent, group: GroupId, purpose: Purpose) -> Self {
        Self { content, group, purpose, form: SummaryForm::Whole, fills_cache: true }
    }

    /// Makes the reader return summaries in this form, and not whole. One of an older parser stays whole.
    #[must_use]
    pub fn in_form(self, form: SummaryForm) -> Self {
        Self { form, ..self }
    }

    /// Makes the reader add nothing to the cache, for work that no user waits for.
    #[must_use]
    pub fn without_caching(self) -> Self {
        Self { fills_cache: false, ..self }
    }

    /// Returns the form of its summaries.
    #[must_use]
    pub fn form(&self) -> SummaryForm {
        self.form
    }

    /// Returns the pages of its group.
    #[must_use]
    pub fn pages(&self) -> GroupPages {
        GroupPages { content: self.content.clone(), group: self.group }
    }

    /// Returns a summary if that needs no read.
    #[must_use]
    pub fn cached(&self, blob: BlobId) -> Option<Summary> {
        if let Some(bytes) = self.in_cache(blob, self.form) {
            return Some(current(bytes));
        }
        if self.form == SummaryForm::Whole {
            return None;
        }
        let whole = self.in_cache(blob, SummaryForm::Whole)?;
        let whole = SummaryRef::parse(&whole).ok()?;
        Some(self.keep(blob, SummaryForm::Slim, whole.slim(whole.header()?).into()))
    }

    /// Reads one summary and caches it. A direct read tells why there is none. Blocks.
    #[must_use]
    pub fn read(&self, blob: BlobId) -> Option<Summary> {
        if let Some(summary) = self.cached(blob) {
            return Some(summary);
        }
        let stored = self.content.load_summary(self.group, blob, self.purpose).ok()?;
        if stored.version != SUMMARY_VERSION {
            return Some(stored);
        }
        let bytes = match self.form {
            SummaryForm::Whole => stored.bytes,
            SummaryForm::Slim => self.slim(blob, &stored.bytes)?,
        };
        Some(self.keep(blob, self.form, bytes))
    }

    /// Reads a page, and caches the wanted summaries that it has. Only for a reader of slim ones. Blocks.
    #[must_use]
    pub fn read_page(&self, page: PageId, wanted: &[BlobId]) -> PageHits {
        debug_assert_eq!(self.form, SummaryForm::Slim, "invariant: pages lack whole headers");
        let entries = self.content.read_entries(self.group, page);
        let entries: HashMap<_, _> = entries.into_iter().map(|entry| (entry.blob, entry.slim)).collect();
        let mut omitted = 0;
        let summaries: Vec<_> = wanted
            .iter()
            .map(|blob| {
                let slim = entries.get(blob)?;
                omitted += usize::from(slim.is_none());
                // A slice would keep the whole page in memory.
                let slim = Bytes::copy_from_slice(slim.as_ref()?);
                Some(self.keep(*blob, SummaryForm::Slim, slim))
            })
            .collect();
        self.content.inner.reads.add_page_hits(summaries.iter().flatten().count());
        PageHits { summaries, omitted }
    }

    /// Has these slim summaries added to a page in the background, unless the disk is busy or short of space.
    ///
    /// A page that is not closed, so that more messages will join it, is written only if that doubles it. All its dead copies together
    /// are then smaller than it.
    pub fn offer_page(&self, page: PageId, summaries: Vec<(BlobId, Summary)>, is_closed: bool) {
        self.content.offer_page(self.group, page, summaries, is_closed);
    }

    /// Returns the slim form of a whole summary. Reads the header if that lacks it.
    fn slim(&self, blob: BlobId, whole: &[u8]) -> Option<Bytes> {
        let whole = SummaryRef::parse(whole).ok()?;
        if let Some(header) = whole.header() {
            return Some(whole.slim(header).into());
        }
        let length = whole.section(&[], Section::Header).map_or(0, Span::len);
        let range = 0..u64::from(length).min(HEADER_PARSE_BYTES_MAX as u64);
        let header = self.content.read_range(self.group, blob, range).ok()?;
        Some(whole.slim(&header).into())
    }

    fn in_cache(&self, blob: BlobId, form: SummaryForm) -> Option<Bytes> {
        let cache = &self.content.inner.summaries;
        cache.get(store_group(self.group), store_blob(blob), form)
    }

    /// Caches a summary of the current version, and returns it.
    fn keep(&self, blob: BlobId, form: SummaryForm, bytes: Bytes) -> Summary {
        if self.fills_cache {
            let cache = &self.content.inner.summaries;
            cache.put(store_group(self.group), store_blob(blob), form, &bytes);
        }
        current(bytes)
    }
}

fn current(bytes: Bytes) -> Summary {
    Summary { version: SUMMARY_VERSION, bytes }
}
