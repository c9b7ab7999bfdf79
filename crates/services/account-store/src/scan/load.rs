//! Loads the next summaries of a scan: first from pages, and then one by one but concurrently.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use mailstore::{BlobId, StoreError};
use replicas::{PAGE_LEVELS, PAGE_MESSAGES, PageId, SummaryForm, VersionedSummary};

use super::placement::{Placement, at_level, place};
use super::{FEW_MESSAGES, Listed, Loaded, Plan, STEP_MESSAGES, ScanKind};

/// A load looks at the pages of about this many messages, and reads those together.
const MESSAGES: usize = 2 * PAGE_MESSAGES;
/// A load ends with the page in which it has this many single reads, so that a client on a slow disk sees progress.
const MISSES: usize = 32;
/// A load also ends when the single reads have this size. A summary grows with the message's parts and addresses.
const MISSED_BYTES: usize = 4 * 1024 * 1024;

/// The messages that one load looks at.
struct Window<'a> {
    messages: &'a [Listed],
    /// The summary of each message, if it has been found.
    summaries: Vec<Option<VersionedSummary>>,
    /// How many summaries are too large for each page that was read.
    omitted: BTreeMap<PageId, usize>,
}

impl Window<'_> {
    /// Returns the positions of the messages without a summary.
    fn misses(&self) -> Vec<usize> {
        let positions = 0..self.summaries.len();
        positions.filter(|at| self.summaries[*at].is_none()).collect()
    }

    fn blobs(&self, positions: &[usize]) -> Vec<BlobId> {
        positions.iter().map(|at| self.messages[*at].blob).collect()
    }
}

impl Plan {
    /// Loads the summaries of the first messages: at least one.
    pub(super) async fn load(&self, messages: &[Listed]) -> Result<Loaded, StoreError> {
        let mut window = self.window(messages);
        let mut pages = Placement::new();
        if self.reader.form() == SummaryForm::Slim {
            self.read_pages(&mut window).await?;
            pages = place(self.owner.account, window.messages);
        }
        let misses = window.misses();
        let last_page =
            misses.get(MISSES - 1).and_then(|miss| pages.values().find(|positions| positions.contains(miss)));
        let last = last_page.and_then(|positions| positions.iter().max());
        let count = misses.partition_point(|miss| last.is_none_or(|last| miss <= last));
        let read = self.read_misses(window.blobs(&misses[..count])).await?;
        let (singles, unread) = misses.split_at(read.len());
        for (position, summary) in singles.iter().zip(read) {
            window.summaries[*position] = summary;
        }
        if let Some(newest) = messages.last()
            && self.kind != ScanKind::Background
        {
            self.offer_pages(&window, pages, singles, newest);
        }
        let end = unread.first().copied().unwrap_or(window.messages.len());
        let summaries = window.summaries.into_iter().take(end);
        Ok(summaries.map(|summary| Some(summary?.bytes)).collect())
    }

    /// Returns the first messages, up to the end of a page, with the summaries that are in memory.
    fn window<'a>(&self, messages: &'a [Listed]) -> Window<'a> {
        let count = match self.reader.form() {
            SummaryForm::Whole => STEP_MESSAGES,
            SummaryForm::Slim => {
                let page_of = |message: &Listed| message.page(self.owner.account, 0);
                let last_page = messages.get(MESSAGES - 1).map(page_of);
                let later = messages.iter().skip(MESSAGES);
                MESSAGES + later.take_while(|message| Some(page_of(message)) == last_page).count()
            }
        };
        let messages = messages.get(..count).unwrap_or(messages);
        let summaries = messages.iter().map(|message| self.reader.cached(message.blob));
        Window { messages, summaries: summaries.collect(), omitted: BTreeMap::new() }
    }

    /// Reads the pages of which enough summaries are missing, the narrowest first.
    async fn read_pages(&self, window: &mut Window<'_>) -> Result<(), StoreError> {
        for level in 0..PAGE_LEVELS {
            let mut pages = at_level(self.owner.account, window.messages, window.misses(), level);
            pages.retain(|_, positions| positions.len() >= FEW_MESSAGES);
            let wanted: Vec<_> =
                pages.iter().map(|(page, positions)| (*page, window.blobs(positions))).collect();
            let reader = self.reader.clone();
            let read = move |(page, blobs): &(PageId, Vec<BlobId>)| reader.read_page(*page, blobs);
            let found = self.store.disk_pool().run_each(self.payer(), wanted, read).await?;
            for ((page, positions), hits) in pages.into_iter().zip(found) {
                window.omitted.insert(page, hits.omitted);
                for (position, summary) in positions.into_iter().zip(hits.summaries) {
                    window.summaries[position] = summary;
                }
            }
        }
        Ok(())
    }

    /// Reads the first of these summaries, as far as they fit in memory. One that cannot be read is `None`.
    async fn read_misses(&self, blobs: Vec<BlobId>) -> Result<Vec<Option<VersionedSummary>>, StoreError> {
        let misses: Vec<_> = blobs.into_iter().enumerate().collect();
        let reader = self.reader.clone();
        let bytes = AtomicUsize::new(0);
        let read = move |(position, blob): &(usize, BlobId)| {
            (*position == 0 || bytes.load(Ordering::Relaxed) < MISSED_BYTES).then(|| {
                let summary = reader.read(*blob)?;
                bytes.fetch_add(summary.bytes.len(), Ordering::Relaxed);
                Some(summary)
            })
        };
        let read = self.store.disk_pool().run_each(self.payer(), misses, read).await?;
        Ok(read.into_iter().map_while(|read| read).collect())
    }

    /// Offers the writer the pages that would have saved enough of these single reads, whose positions ascend.
    fn offer_pages(&self, window: &Window<'_>, pages: Placement, singles: &[usize], newest: &Listed) {
        for (page, positions) in pages {
            let was_read =
                |at: &&usize| window.summaries[**at].is_some() && singles.binary_search(at).is_ok();
            let omitted = window.omitted.get(&page).copied().unwrap_or(0);
            if positions.iter().filter(was_read).count() >= omitted + FEW_MESSAGES {
                let summaries = positions
                    .iter()
                    .filter_map(|at| Some((window.messages[*at].blob, window.summaries[*at].clone()?)));
                let is_closed = page.is_closed_by(newest.mailbox, newest.uid);
                self.reader.offer_page(page, summaries.collect(), is_closed);
            }
        }
    }
}
