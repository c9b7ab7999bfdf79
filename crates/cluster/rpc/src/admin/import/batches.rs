//! Imported messages, which are streamed in batches. A message that is too large for one request continues in the next.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::try_unfold;
use futures::{Stream, StreamExt, TryStreamExt};
use mailstore::import::ImportReply;
use mailstore::import::tracked::{ImportOrigin, ImportStep, TrackedImport};
use mailstore::ports::{AccountSelector, Import, MessageWithContent, in_batches};
use mailstore::{MailboxId, Rejection, StoreError};
use tonic::Status;

use crate::call::{CallError, Channel, Context, Items, Streamed};
use crate::generated::admin as proto;
use crate::status::status;
use crate::wire::Wire;

/// Maximum bytes of a message per request.
const CHUNK_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of batches of one stream that are imported concurrently.
const CONCURRENT_BATCHES_MAX: usize = 8;
/// Maximum size of a message: the largest limit that can be configured. The storage enforces the configured one.
const MESSAGE_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// The account and mailbox that receive the messages, and their origin if the import is tracked.
#[derive(Clone)]
pub(super) struct Destination {
    pub(super) account: AccountSelector,
    pub(super) mailbox: MailboxId,
    pub(super) origin: Option<ImportOrigin>,
}

/// The client side.
pub(super) async fn send(
    channel: &Channel,
    destination: Destination,
    messages: Vec<MessageWithContent>,
) -> Result<ImportReply, StoreError> {
    let requests = Streamed::of(futures::stream::iter(requests(destination, messages)));
    let responses = channel.call(proto::import::IMPORT_MESSAGES, requests).await?;
    let replies: Vec<ImportReply> = Items::decode(responses).try_collect().await?;
    let whole = replies.into_iter().reduce(|whole, reply| whole.and(&reply));
    whole.ok_or(StoreError::OutcomeUnknown)
}

/// Splits messages into the requests of one stream.
fn requests(
    destination: Destination,
    messages: Vec<MessageWithContent>,
) -> Vec<proto::ImportMessagesRequest> {
    let Destination { account, mailbox, origin } = destination;
    let mut requests = Vec::new();
    for batch in in_batches(messages) {
        let mut messages: Vec<proto::MessageToImport> = batch.to_wire();
        let mut rest = match messages.as_mut_slice() {
            [message] if message.octets.len() > CHUNK_BYTES_MAX => message.octets.split_off(CHUNK_BYTES_MAX),
            _ => Bytes::new(),
        };
        requests.push(proto::ImportMessagesRequest {
            messages,
            goes_on: !rest.is_empty(),
            ..Default::default()
        });
        while !rest.is_empty() {
            let octets = rest.split_to(rest.len().min(CHUNK_BYTES_MAX));
            requests.push(proto::ImportMessagesRequest {
                messages: vec![proto::MessageToImport { octets, ..Default::default() }],
                goes_on: !rest.is_empty(),
                ..Default::default()
            });
        }
    }
    if let Some(first) = requests.first_mut() {
        first.account = account.to_wire();
        first.mailbox = mailbox.0;
        first.origin = origin.to_wire();
    }
    requests
}

/// The server side.
pub(super) async fn receive(
    import: Arc<dyn Import>,
    _: Context,
    requests: Streamed<proto::ImportMessagesRequest>,
) -> Result<Streamed<proto::ImportResponse>, CallError> {
    let mut batches = Streamed::new(batches(requests).map_err(Status::from));
    let first = batches.try_next().await?;
    let may_reorder = |batch: &Batch| {
        batch.destination.origin.is_none() && batch.messages.iter().all(|message| message.uid.is_some())
    };
    let concurrency = if first.as_ref().is_some_and(may_reorder) {
        CONCURRENT_BATCHES_MAX
    } else {
        // Arrival order determines the messages' order.
        1
    };
    let batches = futures::stream::iter(first.map(Ok)).chain(batches);
    let added = batches.map_ok(move |batch| {
        let import = Arc::clone(&import);
        async move {
            let Destination { account, mailbox, origin } = batch.destination;
            let messages = batch.messages;
            let added = match origin {
                Some(origin) => {
                    let step = TrackedImport::new(origin, ImportStep::Messages { mailbox, messages });
                    import.import_step(&account, step).await
                }
                None => import.import_messages(&account, mailbox, messages).await,
            };
            added.map(|reply| reply.to_wire()).map_err(|error| status(&error))
        }
    });
    Ok(Streamed::new(added.try_buffered(concurrency)))
}

/// Messages that are imported together.
struct Batch {
    destination: Destination,
    messages: Vec<MessageWithContent>,
}

/// Decodes a request stream into batches.
fn batches(
    requests: Streamed<proto::ImportMessagesRequest>,
) -> impl Stream<Item = Result<Batch, CallError>> + Send {
    try_unfold((requests, None), |(mut requests, known)| async move {
        let Some(mut first) = requests.message().await? else {
            return Ok::<_, CallError>(None);
        };
        let destination = match known {
            Some(destination) => destination,
            None => {
                let origin = Wire::from_wire(first.origin.take())?;
                Destination {
                    account: Wire::from_wire(first.account.take())?,
                    mailbox: MailboxId(first.mailbox),
                    origin,
                }
            }
        };
        if first.goes_on {
            read_remaining_chunks(&mut first.messages, &mut requests).await?;
        }
        let batch = Batch { destination: destination.clone(), messages: Wire::from_wire(first.messages)? };
        Ok(Some((batch, (requests, Some(destination)))))
    })
}

/// Reads the remaining chunks of a message that was too large for one request.
async fn read_remaining_chunks(
    messages: &mut [proto::MessageToImport],
    requests: &mut Streamed<proto::ImportMessagesRequest>,
) -> Result<(), Status> {
    let [message] = messages else {
        return Err(Status::invalid_argument("only a request with a single message can be continued"));
    };
    let mut pieces = vec![std::mem::take(&mut message.octets)];
    let mut goes_on = true;
    while goes_on {
        let next = requests.message().await?;
        let next = next.ok_or_else(|| Status::cancelled("stream ended in the middle of a message"))?;
        goes_on = next.goes_on;
        pieces.extend(next.messages.into_iter().map(|piece| piece.octets));
        if pieces.iter().map(Bytes::len).sum::<usize>() > MESSAGE_BYTES_MAX {
            return Err(status(&Rejection::MessageTooLarge.into()));
        }
    }
    message.octets = pieces.concat().into();
    Ok(())
}
