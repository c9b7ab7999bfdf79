//! Reads offloaded bodies from their bucket, for a reader that has missed them locally.
//!
//! A reader's failure is [`StoreError::OffloadUnavailable`], also for a missing or damaged object: a wrong prefix looks the same, and
//! callers must not record a loss.

mod read_ahead;
mod requests;

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::offload::PackCommand;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use packs::Bucket;
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::pack_map::Place;
use crate::propose::Proposal;
use crate::store::AccountStore;
use read_ahead::{Flight, ReadAhead};
use requests::{REQUEST_TIME, ReadFailure, Requests};

/// Number of requests that read ahead at once.
const AHEAD_REQUESTS_MAX: usize = 16;

/// The storage of offloaded bodies.
#[derive(Clone, Debug)]
pub struct ColdTier {
    /// Holds the packs.
    pub bucket: Arc<dyn Bucket>,
    /// Size of the cache on the node's disk, in bytes.
    pub cache_bytes: u64,
}

/// The state of a node's reads from the bucket.
#[derive(Default)]
pub(crate) struct Recalls {
    requests: Requests,
    ahead: ReadAhead,
    /// The reads that have succeeded, and those that have failed.
    reads: Mutex<(u64, u64)>,
}

/// Where a missing blob has come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fetched {
    /// Another replica. The blob is stored here again.
    FromReplica,
    /// The blob's pack. The blob is in the cache, from which other reads may soon evict it.
    FromBucket,
}

impl AccountStore {
    /// Makes a blob of an account readable here, after a read has missed it.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] only if it is not offloaded, and no reachable replica has it.
    pub fn fetch_missing(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> BoxFuture<'_, Result<Fetched, StoreError>> {
        Box::pin(async move {
            if let Ok(Some(place)) = self.place_of(group, account, blob).await {
                return self.recall(account, blob, &place).await.map(|()| Fetched::FromBucket);
            }
            match self.content_store().repair(group, blob).await {
                // It may have been offloaded meanwhile.
                Err(_) if self.fetch_offloaded(group, account, blob).await? => Ok(Fetched::FromBucket),
                repaired => repaired.map(|()| Fetched::FromReplica),
            }
        })
    }

    /// Brings a body into the cache if it is offloaded, and returns whether it is.
    pub async fn fetch_offloaded(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> Result<bool, StoreError> {
        match self.place_of(group, account, blob).await? {
            Some(place) => self.recall(account, blob, &place).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns a body as it is stored if it is offloaded, without displacing anything from the cache.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] if only its object fails, and others if the bucket or the rows cannot be read.
    pub fn read_offloaded(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> BoxFuture<'_, Result<Option<Bytes>, StoreError>> {
        Box::pin(async move {
            match self.place_of(group, account, blob).await? {
                Some(place) => match self.read_body(account, blob, &place).await {
                    Ok(body) => Ok(Some(body)),
                    Err(ReadFailure::Object) => Err(StoreError::ContentUnavailable),
                    Err(ReadFailure::Bucket) => Err(StoreError::OffloadUnavailable),
                },
                None => Ok(None),
            }
        })
    }

    /// Stores a body on a quorum again if it is offloaded, for a reference that its pack does not cover. Returns whether it is. A
    /// local copy proves nothing, because the other replicas may have swept theirs.
    pub fn store_offloaded_again(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(async move {
            let Some(place) = self.place_of(group, account, blob).await? else {
                return Ok(false);
            };
            let content = self.content_store();
            if !content.has(group, blob) {
                self.recall(account, blob, &place).await?;
            }
            match content.adopt(group, blob, group).await {
                Err(StoreError::ContentUnavailable) => Err(StoreError::OffloadUnavailable),
                stored => stored.map(|()| true),
            }
        })
    }

    /// Takes the bodies that an entry adds out of their packs, if the account has offloaded them before. The old objects and backups
    /// say nothing about whether they are safe now, and they may be uploaded precisely because those are lost.
    pub(crate) async fn take_out_of_packs(&self, group: GroupId, entry: &Entry) -> Result<(), StoreError> {
        let Subject::Account(account) = entry.subject else {
            return Ok(());
        };
        if self.options().cold_tier.is_none() {
            return Ok(());
        }
        let blobs = self.offloaded_among(group, account, entry.command.new_blobs()).await?;
        if blobs.is_empty() {
            return Ok(());
        }
        tracing::debug!(%account, count = blobs.len(), "offloaded bodies were stored again; they leave their packs");
        let mut inline_blobs = entry.inline_blobs.clone();
        inline_blobs.retain(|inline| blobs.contains(&inline.blob));
        let mut uploaded = blobs.clone();
        uploaded.retain(|blob| inline_blobs.iter().all(|inline| inline.blob != *blob));
        // Earlier acknowledgements prove nothing for a body that the replicas were free to remove.
        self.ensure_replicated(group, &entry.subject, uploaded).await?;
        let command = Command::Account(AccountCommand::Pack(PackCommand::Return(blobs)));
        self.propose(Proposal::with_content(account, command, inline_blobs)).await.map(drop)
    }

    /// Returns whether a body is in a live pack.
    pub async fn is_offloaded(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> Result<bool, StoreError> {
        Ok(self.place_of(group, account, blob).await?.is_some())
    }

    /// Reads ahead for readers that go through a pack in order. Never returns, and is cancel-safe.
    pub fn read_ahead(&self) -> BoxFuture<'_, ()> {
        let read = async |flight: Flight| {
            // A reader of these bodies will report any failure.
            if let Ok(bodies) = self.read_neighbours(&flight).await {
                drop(self.cache(bodies).await);
            }
        };
        Box::pin(self.recalls().ahead.queued().for_each_concurrent(AHEAD_REQUESTS_MAX, read))
    }

    /// Returns how often a body was brought into the cache, and how often that has failed.
    #[must_use]
    pub fn offload_reads(&self) -> (u64, u64) {
        *self.recalls().reads.lock()
    }

    /// Brings a body into the cache.
    async fn recall(&self, account: AccountId, blob: BlobId, place: &Place) -> Result<(), StoreError> {
        let recalled = self.fill_cache(account, blob, place).await;
        let mut reads = self.recalls().reads.lock();
        *(if recalled.is_ok() { &mut reads.0 } else { &mut reads.1 }) += 1;
        recalled
    }

    async fn fill_cache(&self, account: AccountId, blob: BlobId, place: &Place) -> Result<(), StoreError> {
        let ahead = &self.recalls().ahead;
        let is_cached = || self.content_store().is_cached(blob);
        let mut pending = ahead.pending(account, place);
        if let Some(mut other_reader) = pending.take_if(|pending| !pending.is_ahead) {
            // It may be stalled by its client. The channel only ever closes.
            drop(timeout(REQUEST_TIME, other_reader.ended.changed()).await);
        }
        if is_cached() {
            return Ok(());
        }
        let _flight = ahead.begin(account, place, self.cold_tier()?.cache_bytes);
        // A read-ahead may be queued behind others, so the reader asks too, and takes whichever arrives first.
        let read_ahead = async {
            drop(pending?.ended.changed().await);
            is_cached().then_some(())
        };
        let body = tokio::select! {
            biased;
            Some(()) = read_ahead => return Ok(()),
            body = self.read_body(account, blob, place) => body,
        };
        self.cache(vec![body.map_err(|_| StoreError::OffloadUnavailable)?]).await
    }

    async fn cache(&self, bodies: Vec<Bytes>) -> Result<(), StoreError> {
        let store = self.clone();
        let cache_bytes = self.cold_tier()?.cache_bytes;
        let cached = self.content_pool().run(move || store.content_store().cache(&bodies, cache_bytes));
        cached.await?.map_err(|error| {
            tracing::warn!(%error, "failed to cache offloaded mail");
            StoreError::OffloadUnavailable
        })
    }

    fn cold_tier(&self) -> Result<&ColdTier, StoreError> {
        self.options().cold_tier.as_ref().ok_or(StoreError::OffloadUnavailable)
    }
}
