//! Writes pages, one at a time, on a thread that no reader waits for.

use std::collections::VecDeque;

use blobstore::Summary;
use mailstore::{BlobId, GroupId, StoreError};
use parking_lot::Mutex;

use super::format::{self, Entry};
use super::{PAGE_MESSAGES, PAGE_VERSION, PageId, page_group};
use crate::environment::BlockingWork;
use crate::stored_content::read::Purpose;
use crate::stored_content::{SUMMARY_VERSION, StoredContent};

/// Summaries that may wait for the writer. Further offers are dropped, and a later reader repeats them.
const WAITING_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The pages that are to be written.
#[derive(Default)]
pub(in crate::stored_content) struct PageQueue {
    waiting: Mutex<Waiting>,
    /// Held from reading a page until its successor is readable, and while pages are removed.
    pub(in crate::stored_content) writing: Mutex<()>,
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
}

impl Offer {
    fn bytes(&self) -> usize {
        self.summaries
            .iter()
            .map(|(_, summary)| summary.bytes.len())
            .sum()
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
    pub(super) fn offer_page(&self, group: GroupId, page: PageId, summaries: Vec<(BlobId, Summary)>) {
        if !self.inner.pages.push(Offer {
            group,
            page,
            summaries,
        }) {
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
            BlockingWork::Threads => drop(self.inner.stragglers.spawn_blocking(write_all)),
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
        let mut entries = Vec::<Entry>::new();
        for (blob, summary) in offer.summaries {
            let has = |entries: &[Entry]| {
                entries
                    .iter()
                    .any(|entry| entry.blob == blob && !improves(&summary, entry))
            };
            // The sweep may have removed the body since its summary was read.
            if !has(&stored)
                && !has(&entries)
                && Purpose::Search.is_served_by(&summary)
                && self.has_blob(offer.group, blob)?
            {
                stored.retain(|entry| entry.blob != blob);
                entries.push(Entry {
                    blob,
                    summary: Some(summary),
                });
            }
        }
        if entries.is_empty() {
            return Ok(());
        }
        // The newest come first, so the entries that fall off have long been unwanted, or are of an earlier use of these UIDs.
        entries.append(&mut stored);
        entries.truncate(PAGE_MESSAGES);
        let store = &self.inner.store;
        let Some(bytes) = format::encode(entries, store.summary_bytes_max()) else {
            return Ok(());
        };
        let page = Summary {
            version: PAGE_VERSION,
            bytes,
        };
        let written =
            store.replace_unsynced(page_group(offer.group), &offer.page.anchor(), &page, self.now());
        written.map_err(|error| self.change_error(&error))
    }
}

/// Returns whether a summary should replace the entry of its blob.
fn improves(summary: &Summary, entry: &Entry) -> bool {
    let is_outdated = entry
        .summary
        .as_ref()
        .is_some_and(|known| known.version != SUMMARY_VERSION);
    is_outdated && summary.version == SUMMARY_VERSION
}
