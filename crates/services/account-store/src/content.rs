//! Access to an account's content for queries that read both rows and content.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use mail_message::entity::fields_named;
use mail_message::{Summary, SummaryRef};
use mailstore::chunks::CHUNK_BYTES;
use mailstore::{AccountId, BlobId, GroupId, Rejection, StoreError};
use parking_lot::Mutex;

use crate::offloaded::Fetched;
use crate::owner::Owner;
use crate::pack_map::{PackMap, Place};
use crate::scan::AtHand;
use crate::store::AccountStore;

/// Maximum number of characters shown of a sender or subject.
const TEXT_CHARS_MAX: usize = 200;

impl AccountStore {
    /// Reads content on the content pool, never inside a row query, which would block entries from being applied. Fetches
    /// missing blobs from other replicas or the bucket, and calls `read` again for as long as that makes progress.
    ///
    /// # Errors
    /// Those of `read`, [`StoreError::OffloadUnavailable`] and [`StoreError::Overloaded`].
    pub async fn with_content<T, R>(&self, owner: Owner, read: R) -> Result<T, StoreError>
    where
        T: Send + 'static,
        R: Fn(&GroupContent) -> Result<T, StoreError> + Clone + Send + 'static,
    {
        self.read_until_complete(false, owner, read).await
    }

    /// Like [`with_content`](Self::with_content), but in the account's turn. A lost body reads as empty, so that the rest of its mailbox can be searched.
    ///
    /// # Errors
    /// As [`with_content`](Self::with_content).
    pub async fn search_content<T, R>(&self, owner: Owner, read: R) -> Result<T, StoreError>
    where
        T: Send + 'static,
        R: Fn(&GroupContent) -> Result<T, StoreError> + Clone + Send + 'static,
    {
        self.read_until_complete(true, owner, read).await
    }

    async fn read_until_complete<T, R>(&self, is_search: bool, owner: Owner, read: R) -> Result<T, StoreError>
    where
        T: Send + 'static,
        R: Fn(&GroupContent) -> Result<T, StoreError> + Clone + Send + 'static,
    {
        let mut tried = Attempts::default();
        loop {
            let content = GroupContent::after(self, owner, &tried);
            let call = read.clone();
            let work = move || (call(&content), content.take_missing());
            let (result, missing) = if is_search {
                self.body_pool().run(owner.account, work).await?
            } else {
                self.content_pool().run(work).await?
            };
            if !self.fetch_all(is_search, owner, missing, &mut tried).await? {
                return result;
            }
        }
    }

    /// Fetches the missing blobs that have not been tried. Returns whether any was fetched or found to be lost.
    pub(crate) fn fetch_all<'a>(
        &'a self,
        is_search: bool,
        owner: Owner,
        missing: Missing,
        Attempts { tried, lost }: &'a mut Attempts,
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(async move {
            let mut has_progressed = false;
            let mut repaired = Vec::new();
            for (blob, summaries) in missing {
                if let Some(summaries) = summaries {
                    if let Entry::Vacant(untried) = tried.entry(summaries) {
                        if self.content_store().repair(owner.group, summaries).await.is_ok() {
                            repaired.push(summaries);
                        }
                        untried.insert(None);
                    }
                    // The next call shows whether the body is needed nevertheless.
                    if repaired.contains(&summaries) {
                        continue;
                    }
                }
                match tried.get(&blob) {
                    // It was evicted before it could be read, which must not look like a loss.
                    Some(Some(Fetched::FromBucket)) => return Err(StoreError::OffloadUnavailable),
                    Some(_) => continue,
                    None => {}
                }
                let mut fetched = self.fetch_missing(owner.group, owner.account, blob).await;
                if is_search {
                    fetched = self.examined(owner, blob, fetched).await;
                }
                let fetched = match fetched {
                    Err(StoreError::Rejected(Rejection::ContentLost)) => {
                        has_progressed |= Arc::make_mut(lost).insert(blob);
                        None
                    }
                    Err(error @ StoreError::ContentUnavailable) => {
                        tracing::error!(group = owner.group.0, %blob, %error, "failed to fetch missing content from any replica");
                        None
                    }
                    fetched => Some(fetched?),
                };
                has_progressed |= fetched.is_some();
                tried.insert(blob, fetched);
            }
            Ok(has_progressed || !repaired.is_empty())
        })
    }

    /// Returns a byte range of a blob, truncated at its end. Fetches the blob if it is missing here.
    ///
    /// # Errors
    /// If neither a reachable replica nor the bucket has it.
    pub fn read_bytes(
        &self,
        owner: Owner,
        blob: BlobId,
        offset: u32,
        length: u32,
    ) -> BoxFuture<'_, Result<Bytes, StoreError>> {
        Box::pin(async move {
            // The time to fetch a body that is missing here is no wait for this disk.
            let store = self.clone();
            let read = move || store.content_store().read(owner.group, blob, offset, length);
            match self.read_waits().watch(self.content_pool().run(read)).await? {
                Err(StoreError::ContentUnavailable) => {
                    self.with_content(owner, move |content| content.read(blob, offset, length)).await
                }
                read => read,
            }
        })
    }
}

/// Reads stored content. Blocks.
pub trait ContentReader {
    /// Returns the summary of a blob, in which everything but the preview is current.
    fn summary(&self, blob: BlobId) -> Result<Bytes, StoreError>;

    /// Returns `length` bytes of a blob from `offset`.
    fn read(&self, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError>;
}

/// Missing bodies. If only a summary was wanted, the blob of its pack's summaries would do instead.
pub(crate) type Missing = BTreeMap<BlobId, Option<BlobId>>;

/// What a query has tried to fetch.
#[derive(Default)]
pub(crate) struct Attempts {
    tried: BTreeMap<BlobId, Option<Fetched>>,
    lost: Arc<BTreeSet<BlobId>>,
}

/// A reader of one account's content in a group, which records which blobs are missing.
pub struct GroupContent {
    store: AccountStore,
    group: GroupId,
    account: AccountId,
    missing: Mutex<Missing>,
    /// The bodies that read as empty.
    lost: Arc<BTreeSet<BlobId>>,
    /// Whether a client is waiting, and may request the same content again.
    is_interactive: bool,
    /// Read at the first miss.
    packs: OnceLock<Option<Arc<PackMap>>>,
    /// The chunks last read of a pack's summaries, with their offset. Neighbouring messages share them.
    window: Mutex<Option<(BlobId, u32, Bytes)>>,
    /// The summaries that a [`Scan`](crate::Scan) has for its current step.
    pub(crate) at_hand: AtHand,
}

impl GroupContent {
    fn new(store: &AccountStore, group: GroupId, account: AccountId) -> Self {
        Self {
            store: store.clone(),
            group,
            account,
            missing: Mutex::default(),
            lost: Arc::default(),
            is_interactive: true,
            packs: OnceLock::new(),
            window: Mutex::default(),
            at_hand: AtHand::default(),
        }
    }

    /// Creates a reader for which the bodies that these attempts have found lost are empty.
    pub(crate) fn after(store: &AccountStore, owner: Owner, attempts: &Attempts) -> Self {
        let Owner { group, account } = owner;
        Self { lost: Arc::clone(&attempts.lost), ..Self::new(store, group, account) }
    }

    /// Returns the blobs that reads have missed since the last call.
    pub(crate) fn take_missing(&self) -> Missing {
        std::mem::take(&mut self.missing.lock())
    }

    /// Creates a reader for a scan over all messages, which no client waits for. It fetches nothing.
    #[must_use]
    pub fn for_scan(store: &AccountStore, owner: Owner) -> Self {
        let Owner { group, account } = owner;
        Self { is_interactive: false, ..Self::new(store, group, account) }
    }

    /// Returns the summary of a blob as FETCH needs it. Every field is current, unless the body is offloaded.
    pub fn current_summary(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        if let Some(summary) = self.at_hand.current(blob) {
            return Ok(summary);
        }
        self.or_offloaded(blob, self.store.content_store().summary(self.group, blob))
    }

    /// Returns the bytes that a blob's id is the hash of.
    pub fn read_as_stored(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        self.track_missing(blob, None, self.store.content_store().read_as_stored(self.group, blob))
    }

    /// Replaces a summary that is not stored with its body by that of its pack. Should that be unreadable, the body is parsed again.
    fn or_offloaded(&self, blob: BlobId, local: Result<Bytes, StoreError>) -> Result<Bytes, StoreError> {
        if local != Err(StoreError::ContentUnavailable) {
            return local;
        }
        // Fetching reports why the rows are unreadable.
        let packs = self.packs.get_or_init(|| self.store.pack_map(self.group, self.account).ok());
        let place = packs.as_ref().and_then(|packs| packs.find(blob));
        let summaries = match place.map(|place| (place, self.packed_summary(place))) {
            Some((_, Ok(summary))) if SummaryRef::parse(&summary).is_ok() => return Ok(summary),
            Some((place, Err(StoreError::ContentUnavailable))) => Some(place.pack.1.summaries),
            Some((_, Err(error))) => return Err(error),
            Some((_, Ok(_))) | None => None,
        };
        let message = match place {
            Some(_) => self.store.content_store().read(self.group, blob, 0, u32::MAX),
            None => local,
        };
        let summary = Summary::of(&self.track_missing(blob, summaries, message)?);
        let summary =
            summary.map_err(|error| StoreError::Internal(format!("failed to summarize message: {error}")))?;
        Ok(summary.into_bytes().into())
    }

    fn packed_summary(&self, place: &Place) -> Result<Bytes, StoreError> {
        let summaries = place.pack.1.summaries;
        let (offset, length) = place.summary;
        let cut = |(blob, start, bytes): &(BlobId, u32, Bytes)| {
            if *blob != summaries {
                return None;
            }
            let begin = offset.checked_sub(*start)? as usize;
            bytes.get(begin..begin + length as usize).map(Bytes::copy_from_slice)
        };
        let mut window = self.window.lock();
        if let Some(summary) = window.as_ref().and_then(cut) {
            return Ok(summary);
        }
        let chunk = u32::try_from(CHUNK_BYTES).unwrap_or(u32::MAX);
        let start = offset - offset % chunk;
        let size = (offset % chunk).saturating_add(length).next_multiple_of(chunk);
        let bytes = self.store.content_store().read(self.group, summaries, start, size)?;
        cut(window.insert((summaries, start, bytes))).ok_or(StoreError::ContentUnavailable)
    }

    fn track_missing(
        &self,
        blob: BlobId,
        summaries: Option<BlobId>,
        read: Result<Bytes, StoreError>,
    ) -> Result<Bytes, StoreError> {
        if read == Err(StoreError::ContentUnavailable) {
            if self.lost.contains(&blob) {
                return Ok(Bytes::new());
            }
            self.missing.lock().insert(blob, summaries);
        }
        read
    }
}

impl ContentReader for GroupContent {
    fn summary(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        if let Some(summary) = self.at_hand.any(blob) {
            return Ok(summary);
        }
        let content = self.store.content_store();
        let summary = if self.is_interactive {
            content.summary_for_search(self.group, blob)
        } else {
            content.summary_for_scan(self.group, blob)
        };
        self.or_offloaded(blob, summary)
    }

    fn read(&self, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        let read = self.store.content_store().read(self.group, blob, offset, length);
        self.track_missing(blob, None, read)
    }
}

/// Returns a header field, decoded and truncated for display in a listing.
pub fn listed_field(header: &[u8], name: &str) -> String {
    let text = fields_named(header, name).next().map(|field| field.text());
    text.unwrap_or_default().chars().take(TEXT_CHARS_MAX).collect()
}
