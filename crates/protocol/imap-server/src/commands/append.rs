//! APPEND (RFC 3501 §6.3.11) and REPLACE (RFC 8508), with MULTIAPPEND (RFC 3502) and APPENDUID (RFC 4315 §3).

mod batch;
mod builder;
mod catenate;
mod replace;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use imap_wire::command::{Append, AppendMessage, CommandKind, Literal, MessageData};
use imap_wire::response::{self, ResponseCode};
use mailstore::command::MessageCommand;
use mailstore::flags::Keyword;
use mailstore::message::{EmailId, NewMessage};
use mailstore::ports::content::{INLINE_MESSAGE_BYTES_MAX, UPLOAD_CHUNK_BYTES_MAX};
use mailstore::ports::{BlobUpload, push_content};
use mailstore::{Rejection, Reply, StoreError};

use self::batch::{AppendBatch, Received};
use self::builder::QuotaRoom;
use super::{names, not_permitted};
use crate::completion::{Code, CommandResult, Completion, Disconnect, Failure};
use crate::connection::client::Input;
use crate::connection::location::MailboxLocation;
use crate::connection::{Connection, discard_bytes_max};
use crate::convert;
use crate::status;

/// Maximum number of messages in one APPEND.
const MESSAGES_MAX: usize = 1000;

/// The target mailbox and, for REPLACE, the message to remove.
struct Destination {
    location: MailboxLocation,
    replaced: Option<replace::ReplacedMessage>,
}

/// Receives the messages and adds them in one commit. An earlier disconnect leaves nothing behind.
pub(super) async fn append(connection: &mut Connection, append: Append) -> CommandResult {
    let destination = match destination(connection, &append).await {
        Ok(destination) => destination,
        Err(failure) => return Err(refuse(connection, failure)),
    };
    let load = connection.services.connections.load.track_usage();
    let mut batch = AppendBatch::new(Arc::clone(&destination.location.store), load);
    let mut announced = Some(append.message);
    while let Some(message) = announced.take() {
        if destination.replaced.is_some() && batch.count() > 0 {
            // RFC 8508 §4.7.
            return Err(refuse(connection, Completion::bad("REPLACE takes one message").into()));
        }
        receive_message(connection, &destination, &message, &mut batch).await?;
        announced = match next(connection).await? {
            Input::AppendAnother(message) => Some(message),
            Input::AppendEnd => None,
            Input::Rejected(rejection) => {
                return Ok(super::refused(connection, rejection.error, rejection.found));
            }
            _ => return Err(Disconnect::Silent.into()),
        };
    }
    let added = connection.commit_in_progress(finish_and_commit(&destination, batch)).await?;
    let Reply::Appended(appended) = added? else {
        return Err(super::unexpected_reply());
    };
    let mailbox = (destination.location.store.account(), appended.mailbox);
    connection.record_added(mailbox, appended.modseq, &appended.uids);
    if appended.quota_reached {
        super::quota::warn_quota_reached(connection);
    }
    names::report_changed(connection, &append.mailbox, &destination.location, &[]);
    if destination.replaced.is_some() {
        return replace::report(connection, &appended).await;
    }
    let validity = convert::wire_uid_validity(appended.uid_validity);
    let uids = convert::wire_ranges(&appended.uids).collect();
    Ok(Completion::ok("Appended").with(Code::AppendUid(validity, uids)))
}

async fn destination(connection: &mut Connection, append: &Append) -> Result<Destination, Failure> {
    let replaced = match append.replaces {
        Some(replaced) => Some(replace::find(connection, replaced).await?),
        None => {
            check_permitted(connection, CommandKind::Append)?;
            None
        }
    };
    let location = connection.location(&append.mailbox).await?;
    if replaced.is_some() && location.store.account() != connection.store()?.account() {
        // A commit cannot span two accounts, and no client may see both messages or neither (RFC 8508 §3.4).
        let text = "A message can be replaced within one account only";
        return Err(Completion::no(ResponseCode::Cannot, text).into());
    }
    Ok(Destination { location, replaced })
}

/// Rejects the command if the command table does not permit it now. Other commands are checked before dispatch; this
/// check avoids receiving messages in vain.
fn check_permitted(connection: &Connection, kind: CommandKind) -> Result<(), Failure> {
    let spec = kind.spec();
    let offer = connection.offer();
    spec.check(connection.session.state(), |capability| offer.has(capability))
        .map_err(|error| not_permitted(connection, spec, error).into())
}

impl Destination {
    /// Checks that the mailbox exists and has quota for `size` bytes, unless an earlier check implies it. For REPLACE,
    /// only the commit knows how much quota the old message frees.
    async fn check(&self, size: u64, batch: &mut AppendBatch) -> Result<(), Failure> {
        if size <= batch.checked_bytes {
            return Ok(());
        }
        let MailboxLocation { store, name, .. } = &self.location;
        let charged_bytes = self.replaced.is_some().then_some(0);
        match store.check_append(name, size, charged_bytes).await {
            Err(StoreError::Rejected(Rejection::OverQuota)) if self.replaced.is_some() => {}
            checked => checked.map_err(status::for_target)?,
        }
        batch.checked_bytes = size;
        Ok(())
    }

    /// Returns the quota that is left for a message that follows `earlier_bytes` in the command.
    async fn quota_room(&self, earlier_bytes: u64) -> Result<Option<QuotaRoom>, StoreError> {
        let store = &self.location.store;
        let quota = store.quota().await?;
        let Some(limit) = quota.limits.storage_bytes else {
            return Ok(None);
        };
        Ok(Some(QuotaRoom {
            unused: limit.saturating_sub(quota.usage.storage_bytes),
            earlier: earlier_bytes,
            replaced: match &self.replaced {
                Some(old) => old.bytes(store).await?,
                None => 0,
            },
        }))
    }

    fn command(&self, mut messages: Vec<NewMessage>) -> MessageCommand {
        let target = self.location.name.clone();
        match (&self.replaced, messages.pop()) {
            (Some(old), Some(message)) => {
                MessageCommand::Replace { mailbox: old.mailbox, uid: old.uid, target, message }
            }
            (_, last) => {
                messages.extend(last);
                MessageCommand::Append { mailbox: target, messages, create: false }
            }
        }
    }
}

/// Adds the messages once all of them are uploaded.
async fn finish_and_commit(destination: &Destination, mut batch: AppendBatch) -> Result<Reply, Failure> {
    let (messages, inline_contents) = batch.finish().await.map_err(status::for_upload)?;
    let added = commit_messages(destination, messages, inline_contents).await;
    added.map_err(status::for_target)
}

/// Commits the messages. If the mailbox has reached its keyword limit, new keywords are dropped: messages migrated from
/// another server carry whatever keywords it had.
async fn commit_messages(
    destination: &Destination,
    mut messages: Vec<NewMessage>,
    inline_contents: Vec<Bytes>,
) -> Result<Reply, StoreError> {
    let store = &destination.location.store;
    if messages.iter().all(|message| message.flags.keywords.is_empty()) {
        return store.add_messages(destination.command(messages), inline_contents).await;
    }
    let command = destination.command(messages.clone());
    match store.add_messages(command, inline_contents.clone()).await {
        Err(StoreError::Rejected(Rejection::TooManyKeywords)) => {}
        added => return added,
    }
    let known = known_keywords(&destination.location).await?;
    for message in &mut messages {
        message.flags.keywords.retain(|keyword| known.contains(keyword));
    }
    store.add_messages(destination.command(messages), inline_contents).await
}

/// Returns the keywords defined in a mailbox.
async fn known_keywords(location: &MailboxLocation) -> Result<Vec<Keyword>, StoreError> {
    if !location.store.is_own() {
        // The right to insert messages does not imply the right to read them.
        return Ok(location.access().await?.mailbox.keywords);
    }
    Ok(super::status::counted(location).await?.keywords)
}

/// Receives one message. An upload failure is reported with the next message, or at the end.
async fn receive_message(
    connection: &mut Connection,
    destination: &Destination,
    message: &AppendMessage,
    batch: &mut AppendBatch,
) -> Result<(), Failure> {
    if batch.count() >= MESSAGES_MAX {
        return Err(refuse(connection, Rejection::TooManyMessages.into()));
    }
    let time_max = connection.services.options.times.append_max;
    let received = match message.data {
        MessageData::Literal { literal, .. } => {
            let upload = request_literal(connection, destination, literal, batch).await?;
            tokio::time::timeout(time_max, receive_literal(connection, literal, upload)).await
        }
        MessageData::Parts => {
            let received = Box::pin(catenate::receive(connection, destination, batch));
            tokio::time::timeout(time_max, received).await
        }
    };
    let Ok(received) = received else {
        return Err(upload_timed_out(connection));
    };
    let received = received?;
    let environment = &connection.services.environment;
    let flags = convert::named_flags(&message.flags);
    let internal_date = convert::internal_date(message.internal_date, environment.now());
    let mut email_id = [0; 12];
    environment.fill_random(&mut email_id);
    batch.add(received, move |stored| NewMessage {
        blob: stored.blob,
        size: stored.size,
        flags,
        internal_date,
        email_id: EmailId(email_id),
    });
    Ok(())
}

/// Checks the quota and sends the continuation request. Returns the upload, or `None` for a small message, which is
/// buffered.
async fn request_literal(
    connection: &mut Connection,
    destination: &Destination,
    literal: Literal,
    batch: &mut AppendBatch,
) -> Result<Option<Box<dyn BlobUpload>>, Failure> {
    let upload = match check_and_begin_upload(connection, destination, literal, batch).await {
        Ok(upload) => upload,
        Err(failure) => return Err(refuse(connection, failure)),
    };
    connection.client.framer.accept_message();
    if literal.synchronising {
        response::continuation(connection.out(), "Ready for the message");
    }
    Ok(upload)
}

/// Checks mailbox existence, quota, size and free space before requesting the literal. Returns the upload, as
/// [`request_literal`] does.
async fn check_and_begin_upload(
    connection: &Connection,
    destination: &Destination,
    literal: Literal,
    batch: &mut AppendBatch,
) -> Result<Option<Box<dyn BlobUpload>>, Failure> {
    let size = literal.bytes;
    if size > u64::from(connection.services.options.command.append_bytes_max) {
        return Err(Rejection::MessageTooLarge.into());
    }
    if size == 0 {
        // Some clients send an empty literal to cancel the command (RFC 3502 §6.3.11).
        return Err(empty());
    }
    batch.reserve(size).await.map_err(status::for_upload)?;
    // Skip the check for small non-synchronizing literals: the bytes arrive regardless, and the commit checks the
    // mailbox and the quota.
    if literal.synchronising || batch.bytes + size > INLINE_MESSAGE_BYTES_MAX {
        destination.check(size, batch).await?;
    }
    if size <= INLINE_MESSAGE_BYTES_MAX {
        return Ok(None);
    }
    let upload = destination.location.store.upload(size).await;
    upload.map(Some).map_err(status::for_upload)
}

fn empty() -> Failure {
    Completion::no(ResponseCode::Cannot, "A message cannot be empty").into()
}

/// Closes a connection whose upload took longer than a slow link explains: the partial message holds shared resources.
fn upload_timed_out(connection: &Connection) -> Failure {
    let account = connection.own_store().map(|store| store.account()).ok().map(tracing::field::display);
    tracing::info!(
        account,
        limit = "limits.append_timeout",
        "message upload timed out; closing the connection"
    );
    Disconnect::Bye(Some(ResponseCode::Limit), "Message took too long").into()
}

/// Rejects the announced message. A synchronizing literal is never sent. The framer discards others up to a limit,
/// beyond which the connection is closed.
fn refuse(connection: &mut Connection, failure: Failure) -> Failure {
    let unread_bytes = connection.client.framer.refuse_message();
    let completion = match failure.into_completion() {
        Ok(completion) => completion,
        Err(disconnect) => return disconnect.into(),
    };
    if unread_bytes > discard_bytes_max(&connection.services.options) {
        return Disconnect::Bye(Some(ResponseCode::TooBig), "Message was rejected and is too large to skip")
            .into();
    }
    completion.into()
}

/// Streams the literal to the storage, or buffers it. Once requested, it is read to the end even if the storage fails.
async fn receive_literal(
    connection: &mut Connection,
    literal: Literal,
    upload: Option<Box<dyn BlobUpload>>,
) -> Result<Received, Failure> {
    let mut upload = Ok(upload);
    let pause = connection.services.options.times.literal_pause_max;
    let mut missing = usize::try_from(literal.bytes).unwrap_or(usize::MAX);
    let mut chunk = Vec::new();
    while missing > 0 {
        let before = chunk.len();
        let room = UPLOAD_CHUNK_BYTES_MAX - before % UPLOAD_CHUNK_BYTES_MAX;
        with_pause_limit(pause, connection.client.read_message(&mut chunk, room.min(missing))).await?;
        missing -= chunk.len() - before;
        if chunk.len() < UPLOAD_CHUNK_BYTES_MAX {
            continue;
        }
        upload = match upload {
            Ok(Some(upload)) => push(upload, std::mem::take(&mut chunk)).await,
            Ok(None) => Ok(None),
            Err(error) => {
                chunk.clear();
                Err(error)
            }
        };
    }
    let Input::BodyEnd { nul } = next(connection).await? else {
        return Err(Disconnect::Silent.into());
    };
    let received = match upload {
        Ok(None) if nul => encoded(literal, &chunk).ok_or_else(|| holds_nul(literal).into()),
        Ok(_) if nul => Err(holds_nul(literal).into()),
        Ok(upload) => Ok(Received { upload, rest: chunk.into(), bytes: literal.bytes }),
        Err(error) => Err(status::for_upload(error)),
    };
    if received.is_err() {
        discard_rest(connection).await?;
    }
    received
}

/// Base64-encodes a message containing NUL if it arrived as a literal8 (RFC 3516 §4.4). This needs the whole message,
/// so streamed ones are rejected.
fn encoded(literal: Literal, message: &[u8]) -> Option<Received> {
    if !literal.binary {
        return None;
    }
    let encoded = mail_message::encode_binary(message)?;
    Some(Received { upload: None, bytes: encoded.len() as u64, rest: encoded.into() })
}

/// Rejects NUL: messages are stored in a form that every client can read (RFC 3501 §9, CHAR8).
fn holds_nul(literal: Literal) -> Completion {
    // RFC 3516 §4.4 defines a code for mailboxes that do not store binary content.
    let code = if literal.binary { ResponseCode::UnknownCte } else { ResponseCode::Cannot };
    Completion::no(code, "A message cannot hold NUL, encode it in base64")
}

/// Appends bytes to an upload. A failed upload is dropped at once to free its space, since the client may keep sending
/// for hours.
async fn push(
    mut upload: Box<dyn BlobUpload>,
    data: Vec<u8>,
) -> Result<Option<Box<dyn BlobUpload>>, StoreError> {
    push_content(&mut *upload, data.into()).await?;
    Ok(Some(upload))
}

/// Discards the rest of a failed APPEND to reach the next command.
async fn discard_rest(connection: &mut Connection) -> Result<(), Failure> {
    match next(connection).await? {
        Input::AppendAnother(_) | Input::Url(_) | Input::Text(_) | Input::PartsEnd => {
            let limit = discard_bytes_max(&connection.services.options);
            if connection.client.framer.refuse_message() > limit {
                return Err(Disconnect::Bye(None, "Protocol error, closing the connection").into());
            }
            Ok(())
        }
        Input::AppendEnd | Input::Rejected(_) => Ok(()),
        _ => Err(Disconnect::Silent.into()),
    }
}

async fn next(connection: &mut Connection) -> Result<Input, Failure> {
    with_pause_limit(connection.services.options.times.literal_pause_max, connection.client.next()).await
}

/// Waits, with a timeout, for input that the client has announced.
async fn with_pause_limit<T>(
    pause: Duration,
    input: impl Future<Output = std::io::Result<T>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(pause, input).await {
        Ok(input) => Ok(input?),
        Err(_) => Err(Disconnect::Bye(None, "Message did not arrive in time").into()),
    }
}
