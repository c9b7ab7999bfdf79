//! Storage access to INBOX: listing and reading messages, and applying a session's changes.
//!
//! The ports retry internally: the client sees the loss of a storage node as a slow command, and any error is final.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use listener::Environment;
use logins::traced_stream;
use logins::{ChangeContext, StorageSession};
use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::name::MailboxName;
use mailstore::ports::{BoxStream, Caller, Mail};
use mailstore::query::{ContentChunk, ContentRange, MailboxRef, MessageParts, ReadPermit};
use mailstore::small_read::{BYTES_MAX, FoundMessages, SmallRead, WantedMessages};
use mailstore::{MailboxId, ModSeq, Rejection, Reply, StoreError, Uid, UidSet};

use crate::maildrop::{Maildrop, Message};

/// Maximum number of UIDLs in one log entry.
const PINS_PER_ENTRY: usize = 1_000;

/// A session's handle to its INBOX. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Inbox {
    pub(crate) mail: Arc<dyn Mail>,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) session: Arc<StorageSession>,
}

impl Inbox {
    /// Lists the messages.
    pub(crate) async fn open(&self) -> Result<Maildrop, StoreError> {
        let mail = &self.mail;
        let inbox = &MailboxRef::Name(MailboxName::inbox());
        let changes = self
            .session
            .call("changes", |caller| async move { mail.changes(&caller, inbox, ModSeq::ZERO).await });
        let changes = changes.await?;
        let mailbox = changes.mailbox.id;
        let states = changes.changed.iter();
        let seen: UidSet =
            states.clone().filter(|state| state.flags.has(SystemFlag::Seen)).map(|state| state.uid).collect();
        let uids = &states.map(|state| state.uid).collect::<UidSet>();
        let parts = MessageParts { uidl: true, ..MessageParts::default() };
        let records = self.session.call("messages", |caller| async move {
            mail.messages(&caller, mailbox, uids.clone(), parts).await
        });
        let mut records = traced_stream("messages", records.await?);
        let mut messages = Vec::with_capacity(changes.changed.len());
        while let Some(batch) = records.next().await {
            messages.extend(batch?.into_iter().map(Message::from));
        }
        let maildrop = Maildrop::new(mailbox, messages, &seen);
        for uidls in maildrop.uidls_to_pin().chunks(PINS_PER_ENTRY) {
            let uidls = uidls.to_vec();
            if let Err(error) = self.submit(MessageCommand::PinUidls { mailbox, uidls }).await {
                tracing::debug!(%error, "failed to store the UIDLs of copies; the next login tries again");
                break;
            }
        }
        Ok(maildrop)
    }

    /// Starts reading a message. The leader resolves it and returns it if it is small. Otherwise any replica may serve it.
    pub(crate) async fn read(&self, mailbox: MailboxId, uid: Uid) -> Result<Content, StoreError> {
        let found = self.find(mailbox, uid).await?;
        let length = found.batch.first().ok_or(Rejection::NoSuchMessage)?.record.size;
        let is_whole = found.content.last().is_some_and(|chunk| chunk.last && !chunk.missing);
        let chunks = found.content.into_iter().map(Ok);
        Ok(Content {
            inbox: self.clone(),
            mailbox,
            permit: ReadPermit::of(&found.batch),
            beginning: None,
            rest: Some(ContentRange { uid, offset: 0, length }),
            stream: is_whole.then(|| futures::stream::iter(chunks).boxed()),
            caller: self.session.caller(),
        })
    }

    /// Returns the first `length` bytes of those messages that the leader has at hand.
    pub(crate) async fn beginnings(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        length: u32,
    ) -> Result<BTreeMap<Uid, Bytes>, StoreError> {
        let found = self.small_read(mailbox, uids, MessageParts::default(), length).await?;
        let mut beginnings = BTreeMap::new();
        for chunks in found.content.chunk_by(|one, other| one.range == other.range) {
            if let Some(last) = chunks.last().filter(|chunk| chunk.last && !chunk.missing)
                && let Some(message) = found.batch.get(last.range as usize)
            {
                // The copy frees the larger buffers that the chunks may be slices of.
                let pieces: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk.bytes[..]).collect();
                beginnings.insert(message.record.uid, Bytes::from(pieces.concat()));
            }
        }
        Ok(beginnings)
    }

    /// Like [`read`](Self::read), for a message whose beginning has been read.
    pub(crate) fn resume(&self, mailbox: MailboxId, message: &Message, beginning: Bytes) -> Content {
        let offset = u32::try_from(beginning.len()).unwrap_or(u32::MAX);
        let rest = ContentRange { uid: message.uid, offset, length: message.size.saturating_sub(offset) };
        Content {
            inbox: self.clone(),
            mailbox,
            permit: None,
            beginning: Some(beginning),
            rest: (rest.length > 0).then_some(rest),
            stream: None,
            caller: self.session.caller(),
        }
    }

    async fn small_read(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        parts: MessageParts,
        length: u32,
    ) -> Result<FoundMessages, StoreError> {
        let mail = &self.mail;
        let read = &SmallRead {
            mailbox: MailboxRef::Id(mailbox),
            since: ModSeq::MAX,
            messages: WantedMessages { uids, parts, offset: 0, length, content_bytes_max: BYTES_MAX },
        };
        let small =
            self.session.call("small_read", |caller| async move { mail.small_read(&caller, read).await });
        Ok(small.await?.unwrap_or_default().messages)
    }

    async fn find(&self, mailbox: MailboxId, uid: Uid) -> Result<FoundMessages, StoreError> {
        let mail = &self.mail;
        let parts = MessageParts { permit: true, ..MessageParts::default() };
        let found = self.small_read(mailbox, UidSet::range(uid, uid), parts, u32::MAX).await?;
        if found.answered.contains(uid) {
            return Ok(found);
        }
        let result = self.session.call("messages", |caller| async move {
            mail.messages(&caller, mailbox, UidSet::range(uid, uid), parts).await
        });
        let batch = traced_stream("messages", result.await?).next().await.transpose()?;
        Ok(FoundMessages { batch: batch.unwrap_or_default(), ..FoundMessages::default() })
    }

    /// Removes messages in a single expunge. They are flagged as deleted first, as in IMAP; if the storage fails
    /// between the two steps, they are still there in the next session.
    pub(crate) async fn remove(&self, mailbox: MailboxId, uids: UidSet) -> Result<(), StoreError> {
        if uids.is_empty() {
            return Ok(());
        }
        self.mark(mailbox, uids.clone(), SystemFlag::Deleted).await?;
        let expunge = MessageCommand::Expunge { mailbox, uids: Some(uids) };
        self.submit(expunge).await.map(drop)
    }

    /// Sets a flag on messages.
    pub(crate) async fn mark(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        flag: SystemFlag,
    ) -> Result<(), StoreError> {
        if uids.is_empty() {
            return Ok(());
        }
        let store = MessageCommand::Store {
            mailbox,
            uids,
            operation: FlagOperation::Add,
            flags: NamedFlags { system: FlagBits::system(flag), keywords: Vec::new() },
            unchanged_since: None,
        };
        self.submit(store).await.map(drop)
    }

    async fn submit(&self, command: MessageCommand) -> Result<Reply, StoreError> {
        let mail = &self.mail;
        let request = self.session.next_request(self.environment.steady_now());
        let command = &Command::Message(command);
        let submitted = self.session.call("submit", |caller| async move {
            mail.submit(&caller, request, command.clone(), Vec::new()).await
        });
        let reply = submitted.await?;
        let owner = self.session.caller().owner;
        self.session.log_change(owner, command, &reply, ChangeContext::default());
        Ok(reply)
    }
}

/// The content of one message, as a stream.
pub(crate) struct Content {
    inbox: Inbox,
    mailbox: MailboxId,
    /// The leader's permit, if it issued one, which lets any replica serve the content.
    permit: Option<ReadPermit>,
    /// The first bytes, if they were read ahead and have yet to be returned.
    beginning: Option<Bytes>,
    /// The range that remains to be read.
    rest: Option<ContentRange>,
    stream: Option<BoxStream<Result<ContentChunk, StoreError>>>,
    /// The caller identity with which the stream was opened.
    caller: Arc<Caller>,
}

impl Content {
    /// Returns the next chunk, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, StoreError> {
        if let Some(beginning) = self.beginning.take() {
            return Ok(Some(beginning));
        }
        while let Some(range) = self.rest {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    self.caller = self.inbox.session.caller();
                    let opened = open(&self.inbox, self.mailbox, self.permit.as_ref(), range);
                    self.stream.insert(opened.await?)
                }
            };
            match stream.next().await {
                Some(Ok(chunk)) if chunk.missing => return Err(Rejection::NoSuchMessage.into()),
                Some(Ok(chunk)) => {
                    self.rest = (!chunk.last).then(|| range_after(range, &chunk));
                    return Ok(Some(chunk.bytes));
                }
                // A download may outlast a token.
                Some(Err(StoreError::Unauthorized)) if self.inbox.session.has_renewed(&self.caller) => {
                    self.stream = None;
                }
                Some(Err(error)) => return Err(error),
                None => return Err(StoreError::unavailable("content stream ended early")),
            }
        }
        Ok(None)
    }
}

async fn open(
    inbox: &Inbox,
    mailbox: MailboxId,
    permit: Option<&ReadPermit>,
    range: ContentRange,
) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
    let mail = &inbox.mail;
    let opened = inbox.session.call("content", |caller| async move {
        match permit {
            Some(permit) => mail.content_by_permit(&caller, mailbox, permit.clone(), vec![range]).await,
            None => mail.content(&caller, mailbox, vec![range]).await,
        }
    });
    Ok(traced_stream("content", opened.await?))
}

fn range_after(range: ContentRange, chunk: &ContentChunk) -> ContentRange {
    let length = u32::try_from(chunk.bytes.len()).unwrap_or(u32::MAX);
    ContentRange {
        offset: range.offset.saturating_add(length),
        length: range.length.saturating_sub(length),
        ..range
    }
}
