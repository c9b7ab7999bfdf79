//! Reads message content ranges in the order requested.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use mail_message::Span;
use mailstore::ports::{BoxStream, Caller};
use mailstore::query::{ContentChunk, ContentRange, ReadPermit};
use mailstore::{MailboxId, Rejection, StoreError};
use tokio::time::Instant;

use super::pieces::{self, Piece};
use super::prefetch::PrefetchedContent;
use crate::account_handle::AccountHandle;
use crate::commands::urlauth::SignedUrl;
use crate::status;

/// Maximum bytes to read and discard, which is faster than a new request.
const DISCARD_BYTES_MAX: u32 = 256 * 1024;
/// If a URLAUTH read fails with a permit that is this old, the URL is resolved again for a new one.
const PERMIT_AGE_MAX: Duration = Duration::from_secs(30);

/// Whether a requested message's content can be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Readable {
    Yes,
    /// The message has been expunged.
    Gone,
    /// The content cannot be read at present.
    Later,
    /// The message exists, but no copy of its content does.
    Lost,
}

/// How much of a message is read before its response begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Extent {
    FirstChunk,
    /// The caller has bounded the content's size.
    Whole,
}

/// Reads ranges sequentially.
pub(super) struct ContentReader {
    store: Arc<AccountHandle>,
    mailbox: MailboxId,
    /// Authorizes reading from any replica, if the leader issued one.
    permit: Option<ReadPermit>,
    /// The URL that the permit is for, and when it was last resolved. Its holder cannot read the message without a permit.
    url: Option<(SignedUrl, Instant)>,
    /// The remaining ranges; the first shrinks as its bytes arrive.
    rest: VecDeque<ContentRange>,
    stream: Option<BoxStream<Result<ContentChunk, StoreError>>>,
    /// The caller that opened the stream.
    caller: Arc<Caller>,
    /// Chunks that have arrived but are not consumed.
    loaded: VecDeque<ContentChunk>,
    prefetched: PrefetchedContent,
}

impl ContentReader {
    pub(super) fn new(
        store: Arc<AccountHandle>,
        mailbox: MailboxId,
        permit: Option<ReadPermit>,
        ranges: Vec<ContentRange>,
    ) -> Self {
        Self {
            caller: store.caller(),
            store,
            mailbox,
            permit,
            url: None,
            rest: ranges.into(),
            stream: None,
            loaded: VecDeque::new(),
            prefetched: PrefetchedContent::default(),
        }
    }

    /// Lets the reader start with content that has arrived already.
    pub(super) fn with_prefetched(self, prefetched: PrefetchedContent) -> Self {
        Self { prefetched, ..self }
    }

    /// Lets the reader renew its permit, which a slow client's read can outlast.
    pub(super) fn authorized_by(self, url: SignedUrl) -> Self {
        Self { url: Some((url, Instant::now())), ..self }
    }

    /// Reads ahead in the message of the next pieces, and skips them if it is not readable. Earlier messages must be consumed, or
    /// loaded whole.
    pub(super) async fn load(&mut self, pieces: &[Piece], extent: Extent) -> Result<Readable, StoreError> {
        let mut ranges = pieces::readings(pieces);
        let earlier = self.loaded.len();
        let mut readable = Readable::Yes;
        while ranges > 0 {
            let chunk = match self.read().await {
                Ok(chunk) => chunk,
                Err(error) => {
                    readable = match error {
                        StoreError::ContentUnavailable | StoreError::OffloadUnavailable => Readable::Later,
                        StoreError::Rejected(Rejection::ContentLost) => Readable::Lost,
                        error => return Err(error),
                    };
                    status::log(&error);
                    // The stream ended at this message, so the remaining ranges need a new request.
                    self.stream = None;
                    self.rest.drain(..ranges.min(self.rest.len()));
                    break;
                }
            };
            ranges -= usize::from(chunk.last);
            if chunk.missing {
                readable = Readable::Gone;
            }
            self.loaded.push_back(chunk);
            if readable == Readable::Yes && extent == Extent::FirstChunk {
                break;
            }
        }
        if readable != Readable::Yes {
            self.loaded.truncate(earlier);
        }
        Ok(readable)
    }

    /// Skips the ranges of these pieces.
    pub(super) async fn skip(&mut self, pieces: &[Piece]) -> Result<(), StoreError> {
        for _ in 0..pieces::readings(pieces) {
            while !self.receive().await?.last {}
        }
        Ok(())
    }

    /// Reads one whole range into memory; the caller has bounded its size.
    pub(super) async fn collect(&mut self, span: Span) -> Result<Vec<u8>, StoreError> {
        let mut bytes = Vec::new();
        loop {
            let chunk = self.next().await?;
            bytes.extend_from_slice(&chunk.bytes);
            if bytes.len() > span.len() as usize {
                return Err(StoreError::Internal("content is longer than requested".to_owned()));
            }
            if chunk.last {
                return Ok(bytes);
            }
        }
    }

    /// Abandons the rest of the current range, whose last chunk has not arrived yet.
    pub(super) async fn abandon_range(&mut self) -> Result<(), StoreError> {
        let left = self.rest.front().map_or(0, |range| range.length);
        if left <= DISCARD_BYTES_MAX || !self.loaded.is_empty() {
            while !self.receive().await?.last {}
        } else {
            // The remaining ranges need a new request.
            self.stream = None;
            self.rest.pop_front();
        }
        Ok(())
    }

    /// Returns the next chunk of the current range. A message that has gone since it was loaded is an error, not an empty range.
    pub(super) async fn next(&mut self) -> Result<ContentChunk, StoreError> {
        let chunk = self.receive().await?;
        if chunk.missing { Err(StoreError::ContentUnavailable) } else { Ok(chunk) }
    }

    async fn receive(&mut self) -> Result<ContentChunk, StoreError> {
        match self.loaded.pop_front() {
            Some(chunk) => Ok(chunk),
            None => self.read().await,
        }
    }

    async fn read(&mut self) -> Result<ContentChunk, StoreError> {
        // An open stream has all remaining ranges.
        if self.stream.is_none()
            && let Some(range) = self.rest.front()
            && let Some(chunk) = self.prefetched.chunk_of(range)
        {
            self.advance(&chunk);
            return Ok(chunk);
        }
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    let ranges: Vec<_> = self.rest.iter().copied().collect();
                    self.caller = self.store.caller();
                    let stream = match &self.permit {
                        Some(permit) => self.store.content_by_permit(self.mailbox, permit, &ranges).await?,
                        None => self.store.content(self.mailbox, &ranges).await?,
                    };
                    self.stream.insert(stream)
                }
            };
            match stream.next().await {
                Some(Ok(chunk)) => {
                    self.advance(&chunk);
                    return Ok(chunk);
                }
                // A slow client's read can outlast the token.
                Some(Err(StoreError::Unauthorized)) if self.store.has_renewed(&self.caller) => {
                    self.stream = None;
                }
                Some(Err(error)) => self.renew_permit(error).await?,
                None => return Err(StoreError::unavailable("content stream ended prematurely")),
            }
        }
    }

    /// Continues with a new permit if an expired one may have caused the error, and otherwise returns it.
    async fn renew_permit(&mut self, error: StoreError) -> Result<(), StoreError> {
        let url = self.url.as_mut();
        let Some((url, resolved)) = url.filter(|(_, resolved)| resolved.elapsed() >= PERMIT_AGE_MAX) else {
            return Err(error);
        };
        *resolved = Instant::now();
        let linked = self.store.open_link(&url.link, &url.token).await?.ok_or(error)?;
        self.permit = ReadPermit::of(&[linked.message]);
        self.stream = None;
        Ok(())
    }

    fn advance(&mut self, chunk: &ContentChunk) {
        if chunk.last {
            self.rest.pop_front();
        } else if let Some(range) = self.rest.front_mut() {
            let length = u32::try_from(chunk.bytes.len()).unwrap_or(u32::MAX);
            range.offset = range.offset.saturating_add(length);
            range.length = range.length.saturating_sub(length);
        }
    }
}
