//! Writes pages, one at a time, on a thread that no reader waits for.

use std::collections::{BTreeMap, HashSet, VecDeque};

use blobstore::Summary;
use mail_message::SummaryRef;
use mailstore::{BlobId, GroupId, ReachedLimit, StoreError};
use parking_lot::Mutex;

use super::format::{self, Entry};
use super::{PAGE_MESSAGES, PAGE_VERSION, PageId, page_group};
use crate::environment::BlockingWork;
use crate::stored_content::{SUMMARY_VERSION, StoredContent};

/// Summaries that may wait for the writer. Further offers are dropped, and a later reader repeats them.
const WAITING_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The pages that are to be written, and the size of those that are.
#[derive(Default)]
pub(in crate::stored_content) struct PageQueue {
    waiting: Mutex<Waiting>,
    /// Held from reading a page until its successor is readable, and while pages are removed.
    pub(in crate::stored_content) writing: Mutex<()>,
    /// The bytes of each group's pages when they were last measured.
    pub(super) sizes: Mutex<BTreeMap<GroupId, u64>>,
}

#[derive(Default)]
struct Waiting {
    offers: VecDeque<Offer>,
    bytes: usize,
    has_writer: bool,
}

/// Summaries that a reader has at hand.
struct Offer {
    group: GroupId,
    page: PageId,
    summaries: Vec<(BlobId, Summary)>,
    is_closed: bool,
}

impl Offer {
    fn bytes(&self) -> usize {
        self.summaries.iter().map(|(_, summary)| summary.bytes.len()).sum()
    }
}

impl PageQueue {
    /// Queues an offer if there is room, and returns whether the caller has to start a writer.
    fn push(&self, offer: Offer) -> bool {
        let mut waiting = self.waiting.lock();
        if waiting.bytes + offer.bytes() > WAITING_BYTES_MAX {
            tracing::debug!(group = offer.group.0, "too many pages are waiting; skipping one");
            return false;
        }
        waiting.bytes += offer.bytes();
        waiting.offers.push_back(offer);
        !std::mem::replace(&mut waiting.has_writer, true)
    }

    /// Returns the next offer. After `None`, the writer must end.
    fn pop(&self) -> Option<Offer> {
        let mut waiting = self.waiting.lock();
        let offer = waiting.offers.pop_front();
        waiting.bytes -= offer.as_ref().map_or(0, Offer::bytes);
        waiting.has_writer = offer.is_some();
        offer
    }
}

impl StoredContent {
    pub(super) fn offer_page(
        &self,
        group: GroupId,
        page: PageId,
        summaries: Vec<(BlobId, Summary)>,
        is_closed: bool,
    ) {
        if !self.inner.pages.push(Offer { group, page, summaries, is_closed }) {
            return;
        }
        let content = self.clone();
        let write_all = move || {
            while let Some(offer) = content.inner.pages.pop() {
                let group = offer.group;
                if let Err(error) = content.write_page(offer) {
                    tracing::debug!(group = group.0, %error, "failed to write a page of summaries; a later reader retries");
                }
            }
        };
        match self.inner.environment.blocking_work() {
            BlockingWork::Threads => {
                self.inner.stragglers.spawn_blocking(write_all);
            }
            BlockingWork::Inline => write_all(),
        }
    }

    /// Merges an offer into its page. Blocks.
    fn write_page(&self, offer: Offer) -> Result<(), StoreError> {
        if !self.has_room_for_pages() {
            return Ok(());
        }
        let _no_sweep = self.inner.pages.writing.lock();
        let mut stored = self.read_entries(offer.group, offer.page);
        let mut entries = self.new_entries(offer.group, &stored, offer.summaries)?;
        if entries.is_empty() || (!offer.is_closed && entries.len() < stored.len()) {
            return Ok(());
        }
        entries.append(&mut stored);
        self.store_page(offer.group, &offer.page.anchor(), entries)
    }

    /// Returns the entries that slim summaries add to the stored ones. The caller must exclude the sweep until it has written them.
    pub(super) fn new_entries(
        &self,
        group: GroupId,
        stored: &[Entry],
        summaries: Vec<(BlobId, Summary)>,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut known: HashSet<_> = stored.iter().map(|entry| entry.blob).collect();
        let mut entries = Vec::new();
        for (blob, summary) in summaries {
            // The sweep may have removed the body since its summary was read.
            if summary.version == SUMMARY_VERSION && known.insert(blob) && self.has_blob(group, blob)? {
                debug_assert!(
                    SummaryRef::parse(&summary.bytes).is_ok_and(|slim| slim.header().is_none()),
                    "invariant: entries are slim"
                );
                entries.push(Entry { blob, slim: Some(summary.bytes) });
            }
        }
        Ok(entries)
    }

    /// Replaces a page, without a sync. The newest entries must come first: those that do not fit have then long been unwanted, or are of
    /// an earlier use of these UIDs. Blocks.
    pub(super) fn store_page(
        &self,
        group: GroupId,
        anchor: &[u8],
        mut entries: Vec<Entry>,
    ) -> Result<(), StoreError> {
        let store = &self.inner.store;
        entries.truncate(PAGE_MESSAGES);
        let bytes = format::encode(entries, store.summary_bytes_max());
        let page = Summary {
            version: PAGE_VERSION,
            bytes: bytes.ok_or(StoreError::Limit(ReachedLimit::PageBytes))?,
        };
        let written = store.replace_unsynced(page_group(group), anchor, &page, self.now());
        written.map_err(|error| self.change_error(&error))
    }
}
