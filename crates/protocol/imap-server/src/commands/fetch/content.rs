//! The part of FETCH that reads immutable data: message records, summaries and content.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use imap_wire::response::FetchWriter;
use mail_message::SummaryRef;
use mailstore::message::MessageRecord;
use mailstore::ports::content::extend_without_nul;
use mailstore::query::{ContentChunk, ContentTicket, FetchedMessage, MessageParts};
use mailstore::{StoreError, Uid, UidSet};

use super::FetchJob;
use super::decoded::{self, EncodedBody};
use super::pieces::{self, Piece};
use super::plan::SectionItem;
use super::reader::{ContentReader, Readable};
use super::write::{self, Shown};
use crate::completion::{Disconnect, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::decode_position::LastSlice;
use crate::session::report::{self, FlagNames};
use crate::status;

/// Outcome counts for a FETCH's messages. Expunged messages are omitted and not counted.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FetchCounts {
    pub(super) sent: u64,
    /// Messages that exist but that no replica can currently read. They are omitted: partial content is never presented
    /// as complete (docs/internals/invariants.md, 11).
    pub(super) unreadable: u64,
    /// Messages with a part in an unknown transfer encoding.
    pub(super) undecodable: u64,
}

/// Sends the responses to a FETCH.
pub(super) async fn fetch(
    connection: &mut Connection,
    job: &FetchJob,
    uids: &UidSet,
) -> Result<FetchCounts, Failure> {
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let parts = MessageParts {
        summary: job.plan.needs_summary(),
        ticket: !job.plan.sections.is_empty(),
        uidl: false,
    };
    let (mut rest, mut counts) = (uids.clone(), FetchCounts::default());
    while !rest.is_empty() {
        let caller = store.caller();
        let asked = store.messages(mailbox, &rest, parts);
        let mut batches = connection.in_progress(asked).await??;
        let broken = loop {
            match connection.in_progress(batches.next()).await? {
                None => return Ok(counts),
                Some(Err(error)) => break error,
                Some(Ok(batch)) => {
                    let last = batch.last().map(|fetched| fetched.record.uid);
                    write_batch(connection, job, batch, &mut counts).await?;
                    if let Some(last) = last {
                        rest = rest.difference(&UidSet::range(mailstore::Uid::MIN, last));
                    }
                }
            }
        };
        // A slow client's read can outlast the token.
        if broken != StoreError::Unauthorized || !store.has_renewed(&caller) {
            return Err(broken.into());
        }
    }
    Ok(counts)
}

/// A message about to be sent.
struct Message<'a> {
    record: &'a MessageRecord,
    /// `None` if not needed or unavailable.
    summary: Option<SummaryRef<'a>>,
    /// `None` if the summary needed to locate them is unavailable.
    pieces: Option<Vec<Piece>>,
}

/// Sends a batch of messages, requesting all of its content in one call.
async fn write_batch(
    connection: &mut Connection,
    job: &FetchJob,
    batch: Vec<FetchedMessage>,
    counts: &mut FetchCounts,
) -> Result<(), Failure> {
    let summaries = batch.iter().filter_map(|fetched| fetched.summary.as_ref());
    let bytes = size_of_val(&*batch) + summaries.map(Bytes::len).sum::<usize>();
    connection.client.transport.set_pending_bytes(bytes);
    let selected = connection.selected()?;
    let (sequence, recent) = (Arc::clone(selected.sequence()), selected.recent().clone());
    let mailbox = selected.mailbox;
    let enabled = connection.session.enabled;
    let names = job
        .view
        .as_ref()
        .map(|view| report::flag_names(view.mailbox(), &recent, enabled));
    let ticket = ContentTicket::of(&batch);
    let last_slice = selected.last_slice;
    let messages: Vec<Message<'_>> = batch
        .iter()
        .map(|fetched| prepare(job, fetched, last_slice))
        .collect();
    let ranges = messages.iter().flat_map(|message| {
        let pieces = message.pieces.as_deref().unwrap_or_default();
        pieces::ranges(message.record.uid, pieces)
    });
    let mut reader = ContentReader::new(connection.store()?, (mailbox, ticket), ranges.collect());
    let mut walk = sequence.walk();
    for message in &messages {
        let number = walk.number(message.record.uid).and_then(convert::wire_seq);
        let shown = shown(job, message.record, names, enabled.condstore);
        let gone = names.is_some() && shown.is_none();
        let (Some(pieces), Some(number), false) = (&message.pieces, number, gone) else {
            reader.skip(message.pieces.as_deref().unwrap_or_default()).await?;
            counts.unreadable += u64::from(message.pieces.is_none() && !gone);
            continue;
        };
        if pieces.contains(&Piece::Undecodable) {
            reader.skip(pieces).await?;
            counts.undecodable += 1;
            continue;
        }
        match connection
            .client
            .transport
            .unless_reset(reader.probe(pieces))
            .await??
        {
            Readable::Gone => {}
            Readable::Damaged => {
                status::log(&StoreError::ContentUnavailable);
                counts.unreadable += 1;
            }
            Readable::Yes => {
                let writer = report::begin_fetch((number, message.record.uid), enabled, connection.out());
                write_message(connection, job, writer, message, (shown, &mut reader)).await?;
                counts.sent += 1;
            }
        }
    }
    Ok(())
}

/// Locates a message's sections. A missing summary fails only that message.
fn prepare<'a>(job: &FetchJob, fetched: &'a FetchedMessage, last_slice: Option<LastSlice>) -> Message<'a> {
    let record = &fetched.record;
    let summary = match summary(job, fetched).inspect_err(status::log) {
        Err(_) if !job.plan.fails_without_summary() => Ok(None),
        summary => summary,
    };
    let pieces = summary.as_ref().ok();
    let mut pieces = pieces.map(|summary| pieces::pieces(&job.plan, record.size, *summary));
    if let Some(slice) = last_slice.filter(|slice| slice.uid == record.uid) {
        for piece in pieces.iter_mut().flatten() {
            resume(piece, &slice);
        }
    }
    Message {
        record,
        summary: summary.ok().flatten(),
        pieces,
    }
}

/// Resumes decoding where the last slice of the same part ended.
fn resume(piece: &mut Piece, slice: &LastSlice) {
    if let Piece::Decoded(encoded) = piece
        && encoded.body() == slice.body
    {
        encoded.resume(slice.position);
    }
}

/// Returns the summary, if one is needed.
fn summary<'a>(job: &FetchJob, fetched: &'a FetchedMessage) -> Result<Option<SummaryRef<'a>>, StoreError> {
    if !job.plan.needs_summary() {
        return Ok(None);
    }
    let summary = read_summary(fetched)?;
    Ok(Some(match job.plan.rev2 {
        true => summary.in_rev2(),
        false => summary,
    }))
}

/// Parses the requested summary. The storage rebuilds corrupt or outdated summaries before returning them.
pub(super) fn read_summary(fetched: &FetchedMessage) -> Result<SummaryRef<'_>, StoreError> {
    let bytes = fetched.summary.as_ref().ok_or(StoreError::ContentUnavailable)?;
    SummaryRef::parse(bytes)
        .map_err(|error| StoreError::Internal(format!("failed to parse message summary: {error}")))
}

fn shown<'a>(
    job: &FetchJob,
    record: &MessageRecord,
    names: Option<FlagNames<'a>>,
    condstore: bool,
) -> Option<Shown<'a>> {
    let (state, changed) = job.state(record.uid);
    Some(Shown {
        state: state?,
        names: names?,
        changed,
        condstore,
    })
}

async fn write_message(
    connection: &mut Connection,
    job: &FetchJob,
    mut writer: FetchWriter,
    message: &Message<'_>,
    (shown, reader): (Option<Shown<'_>>, &mut ContentReader),
) -> Result<(), Failure> {
    let out = connection.out();
    write::head(&mut writer, &job.plan, message.record, shown.as_ref(), out);
    let summary = message.summary;
    write::summary(&mut writer, &job.plan, (message.record, summary), out);
    for (item, piece) in job.plan.sections.iter().zip(message.pieces.iter().flatten()) {
        let header = summary.and_then(|summary| summary.header()).unwrap_or_default();
        match piece {
            Piece::Absent => writer.no_body(connection.out(), write::body_name(&item.label)),
            Piece::Empty => writer.body(connection.out(), write::body_name(&item.label), 0),
            Piece::Inline => write_buffered(connection, &mut writer, item, &item.of_header(header)),
            Piece::HeaderContent(span) => {
                let header = reader.collect(*span).await.map_err(abort_response)?;
                write_buffered(connection, &mut writer, item, &item.of_header(&header));
            }
            Piece::Content(span) => {
                let length = u64::from(span.len());
                writer.body(connection.out(), write::body_name(&item.label), length);
                stream(connection, reader, length).await?;
            }
            Piece::Decoded(encoded) => {
                let (writer, uid) = (&mut writer, message.record.uid);
                send_decoded(connection, (writer, item), reader, (uid, encoded)).await?;
            }
            Piece::Size(bytes) => {
                let name = write::body_name(&item.label);
                writer.body_size(connection.out(), name, u64::from(*bytes));
            }
            Piece::DecodedSize(encoded) => {
                let (bytes, _) = decoded::measure(reader, encoded).await.map_err(abort_response)?;
                writer.body_size(connection.out(), write::body_name(&item.label), bytes);
            }
            // Messages with such parts are omitted entirely.
            Piece::Undecodable => {}
        }
    }
    writer.end(connection.out());
    Ok(connection.client.transport.checkpoint().await?)
}

fn write_buffered(connection: &mut Connection, writer: &mut FetchWriter, item: &SectionItem, value: &[u8]) {
    let out = connection.out();
    writer.body(out, write::body_name(&item.label), value.len() as u64);
    extend_without_nul(out, value);
}

/// Sends a decoded part or a slice of it, and records where a slice ended.
async fn send_decoded(
    connection: &mut Connection,
    (writer, item): (&mut FetchWriter, &SectionItem),
    reader: &mut ContentReader,
    (uid, encoded): (Uid, &EncodedBody),
) -> Result<(), Failure> {
    let name = write::body_name(&item.label);
    let announce = |out: &mut Vec<u8>, bytes: u64, has_nul: bool| match has_nul {
        true => writer.body_with_nul(out, name, bytes),
        false => writer.body(out, name, bytes),
    };
    let position = decoded::send(connection, announce, reader, encoded).await?;
    if item.partial.is_some() {
        let body = encoded.body();
        connection.selected_mut()?.last_slice = Some(LastSlice { uid, body, position });
    }
    Ok(())
}

/// Streams exactly the announced number of bytes.
pub(super) async fn stream(
    connection: &mut Connection,
    reader: &mut ContentReader,
    announced: u64,
) -> Result<(), Failure> {
    let mut sent = 0;
    loop {
        let ContentChunk { bytes, last, .. } = reader.next().await.map_err(abort_response)?;
        sent += bytes.len() as u64;
        if sent > announced || (last && sent < announced) {
            return Err(abort_response(StoreError::Internal(
                "content length differs from the announced length".to_owned(),
            )));
        }
        extend_without_nul(connection.out(), &bytes);
        drop(bytes);
        connection.client.transport.checkpoint().await?;
        if last {
            return Ok(());
        }
    }
}

/// Closes the connection: an error cannot be reported in the middle of a response, and the client must never mistake
/// partial content for complete (docs/internals/invariants.md, 11).
pub(super) fn abort_response(error: StoreError) -> Failure {
    tracing::error!(%error, "failed to complete response; closing the connection");
    Disconnect::Silent.into()
}
