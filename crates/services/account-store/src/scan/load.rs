//! Loads the next summaries of a scan: first from pages, and then one by one but concurrently.

use std::sync::atomic::{AtomicUsize, Ordering};

use mailstore::{BlobId, StoreError};
use replicas::{PAGE_MESSAGES, PageId, VersionedSummary};

use super::{FEW_MESSAGES, Listed, Loaded, Plan, ScanKind};

/// A load looks at the pages of about this many messages, and reads those together.
const MESSAGES: usize = 4 * PAGE_MESSAGES;
/// How often a page is widened for a mailbox that has lost most of its messages. The widest has 32,768 UIDs.
const WIDENINGS: usize = 3;
/// A load ends with the page in which it has this many single reads, so that a client on a slow disk sees progress.
const MISSES: usize = PAGE_MESSAGES / 2;
/// It also ends when the single reads have this size. A summary grows with the message's parts and addresses.
const MISSED_BYTES: usize = 4 * 1024 * 1024;

/// The wanted messages of one page.
struct Row {
    page: PageId,
    messages: Vec<(BlobId, Option<VersionedSummary>)>,
    /// How many of them are too large for the page.
    omitted: usize,
    /// Whether the page had any of them.
    has_page: bool,
    /// Whether later UIDs are known to exist, so that no message will join these.
    is_closed: bool,
}

impl Row {
    fn misses(&self) -> impl Iterator<Item = BlobId> {
        let misses = self.messages.iter().filter(|(_, summary)| summary.is_none());
        misses.map(|(blob, _)| *blob)
    }

    fn is_worth_a_page(&self) -> bool {
        self.misses().count() >= FEW_MESSAGES
    }

    /// Returns whether the page should be written after this many single reads. One that still grows is not written for each arrival.
    fn is_due(&self, read: usize) -> bool {
        let lacking_min = if self.has_page && self.is_closed {
            1
        } else {
            FEW_MESSAGES
        };
        read >= self.omitted + lacking_min
    }
}

/// Moves rows with few messages to the next wider page, and joins those that are then neighbours in one.
fn widened(rows: Vec<Row>) -> Vec<Row> {
    let mut joined = Vec::<Row>::with_capacity(rows.len());
    for mut row in rows {
        if row.messages.len() < FEW_MESSAGES {
            row.page = row.page.wider();
        }
        match joined.last_mut().filter(|last| last.page == row.page) {
            Some(last) => {
                last.messages.append(&mut row.messages);
                last.is_closed = row.is_closed;
            }
            None => joined.push(row),
        }
    }
    joined
}

impl Plan {
    /// Loads the summaries of the first messages: at least one.
    pub(super) async fn load(&self, messages: &[Listed]) -> Result<Loaded, StoreError> {
        let mut rows = self.cached_rows(messages);
        self.read_pages(&mut rows).await?;
        let mut misses = 0;
        rows.retain(|row| {
            let is_included = misses < MISSES;
            misses += row.misses().count();
            is_included
        });
        let mut read = self.read_misses(&rows).await?.into_iter();
        let mut loaded = Loaded::new();
        for mut row in rows {
            let mut found = 0;
            let mut is_cut = false;
            for (_, summary) in &mut row.messages {
                if summary.is_none() {
                    let Some(result) = read.next() else {
                        is_cut = true;
                        break;
                    };
                    found += usize::from(result.is_some());
                    *summary = result;
                }
                loaded.push_back(summary.as_ref().map(|summary| summary.bytes.clone()));
            }
            if row.is_due(found) && self.kind != ScanKind::Background {
                let summaries = row
                    .messages
                    .into_iter()
                    .filter_map(|(blob, summary)| Some((blob, summary?)));
                self.reader.offer_page(row.page, summaries.collect());
            }
            if is_cut {
                break;
            }
        }
        Ok(loaded)
    }

    /// Groups the first messages by page, with the summaries that are in memory.
    fn cached_rows(&self, messages: &[Listed]) -> Vec<Row> {
        let page_of = |message: &Listed| PageId::of(self.owner.1, message.mailbox, message.uid);
        let mut rows = Vec::new();
        let mut count = 0;
        for row in messages.chunk_by(|one, other| page_of(one) == page_of(other)) {
            count += row.len();
            rows.extend(row.last().map(|last| {
                Row {
                    page: page_of(last),
                    messages: row
                        .iter()
                        .map(|message| (message.blob, self.reader.cached(message.blob)))
                        .collect(),
                    omitted: 0,
                    has_page: false,
                    is_closed: count < messages.len()
                        || (last.uid.get() as usize).is_multiple_of(PAGE_MESSAGES),
                }
            }));
            if count >= MESSAGES {
                break;
            }
        }
        (0..WIDENINGS).fold(rows, |rows, _| widened(rows))
    }

    async fn read_pages(&self, rows: &mut [Row]) -> Result<(), StoreError> {
        let rows: Vec<_> = rows.iter_mut().filter(|row| row.is_worth_a_page()).collect();
        let wanted: Vec<_> = rows
            .iter()
            .map(|row| (row.page, row.misses().collect::<Vec<_>>()))
            .collect();
        let reader = self.reader.clone();
        let read = move |(page, blobs): &(PageId, Vec<BlobId>)| reader.read_page(*page, blobs);
        let pages = self
            .store
            .disk_pool()
            .run_each(self.payer(), wanted, read)
            .await?;
        for (row, hits) in rows.into_iter().zip(pages) {
            row.omitted = hits.omitted;
            row.has_page = hits.summaries.iter().any(Option::is_some);
            let misses = row.messages.iter_mut().filter(|(_, summary)| summary.is_none());
            for ((_, summary), found) in misses.zip(hits.summaries) {
                *summary = found;
            }
        }
        Ok(())
    }

    /// Reads the first missing summaries, as far as they fit in memory. One that cannot be read is `None`.
    async fn read_misses(&self, rows: &[Row]) -> Result<Vec<Option<VersionedSummary>>, StoreError> {
        let misses: Vec<_> = rows.iter().flat_map(Row::misses).enumerate().collect();
        let reader = self.reader.clone();
        let bytes = AtomicUsize::new(0);
        let read = move |(position, blob): &(usize, BlobId)| {
            (*position == 0 || bytes.load(Ordering::Relaxed) < MISSED_BYTES).then(|| {
                let summary = reader.read(*blob)?;
                bytes.fetch_add(summary.bytes.len(), Ordering::Relaxed);
                Some(summary)
            })
        };
        let read = self
            .store
            .disk_pool()
            .run_each(self.payer(), misses, read)
            .await?;
        Ok(read.into_iter().map_while(|read| read).collect())
    }
}
