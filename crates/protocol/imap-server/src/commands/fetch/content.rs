//! The part of FETCH that reads immutable data: message records, summaries and content.

use bytes::Bytes;
use futures::StreamExt;
use imap_wire::response::FetchWriter;
use imap_wire::types::SeqNum;
use mail_message::{Span, SummaryRef};
use mailstore::chunks::CHUNK_BYTES;
use mailstore::message::MessageRecord;
use mailstore::ports::content::{extend_without_nul, has_nul};
use mailstore::query::{ContentChunk, FetchedMessage, ReadPermit};
use mailstore::{StoreError, Uid, UidSet};
use smallvec::SmallVec;

use super::FetchJob;
use super::decoded::{self, Announcement, EncodedBody};
use super::pieces::{self, Piece};
use super::plan::SectionItem;
use super::prefetch::{Prefetched, PrefetchedContent};
use super::reader::{ContentReader, Extent, Readable};
use super::write::{self, Shown};
use crate::completion::{Disconnect, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::decode_position::{LastSize, LastSlice};
use crate::session::report;
use crate::status;

/// Room for the end of a response, so that adding it does not move the content.
const TRAILER_BYTES: usize = 128;

/// How much content is read ahead of a commit that sets `\Seen`. A larger message gets the flag after it was sent.
const WINDOW_BYTES_MAX: usize = 256 * 1024;

/// Outcome counts for a FETCH's messages. Expunged messages are omitted and not counted.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FetchCounts {
    pub(super) sent: u64,
    /// Messages that cannot be read at present. They are omitted: partial content is never presented as complete
    /// (docs/internals/invariants.md, 11).
    pub(super) unavailable: u64,
    /// Messages whose content is lost, and which are omitted too.
    pub(super) lost: u64,
    /// Messages whose content is lost, and whose text was sent as NIL.
    pub(super) without_text: u64,
    /// Messages with a part in an unknown transfer encoding.
    pub(super) undecodable: u64,
}

/// Sends the responses to a FETCH.
pub(super) async fn fetch(
    connection: &mut Connection,
    job: &mut FetchJob,
    uids: &UidSet,
    prefetched: Prefetched,
) -> Result<FetchCounts, Failure> {
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let parts = job.plan.message_parts();
    let mut rest = uids.difference(&prefetched.answered);
    let mut counts = FetchCounts::default();
    if !prefetched.batch.is_empty() {
        write_batch(connection, job, uids, prefetched.batch, prefetched.content, &mut counts).await?;
    }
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
                    write_batch(connection, job, uids, batch, PrefetchedContent::default(), &mut counts)
                        .await?;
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
    number: SeqNum,
    record: &'a MessageRecord,
    /// `None` if not needed or unavailable.
    summary: Option<SummaryRef<'a>>,
    /// Whether the message has the summary that its response needs. If not, `pieces` only serve to learn whether it is lost.
    is_described: bool,
    pieces: Vec<Piece>,
}

/// Sends the messages of a batch that have the given UIDs, requesting all further content in one call.
async fn write_batch(
    connection: &mut Connection,
    job: &mut FetchJob,
    uids: &UidSet,
    batch: Vec<FetchedMessage>,
    content: PrefetchedContent,
    counts: &mut FetchCounts,
) -> Result<(), Failure> {
    let summaries = batch.iter().filter_map(|fetched| fetched.summary.as_ref());
    let bytes = size_of_val(&*batch) + summaries.map(Bytes::len).sum::<usize>() + content.bytes();
    let window_bytes = if job.marking.is_needed() { WINDOW_BYTES_MAX } else { 0 };
    connection.client.transport.set_pending_bytes(bytes + window_bytes);
    let selected = connection.selected()?;
    let mut walk = selected.sequence().walk();
    let mut messages = Vec::with_capacity(batch.len());
    for fetched in batch.iter().filter(|fetched| uids.contains(fetched.record.uid)) {
        let uid = fetched.record.uid;
        let is_gone = job.view.is_some() && job.state(uid).0.is_none();
        if let Some(number) = walk.number(uid).and_then(convert::wire_seq)
            && !is_gone
        {
            let message = prepare(job, number, fetched, selected.last_slice, selected.last_size);
            if message.pieces.contains(&Piece::Undecodable) {
                counts.undecodable += 1;
            } else {
                messages.push(message);
            }
        }
    }
    let ranges = messages.iter().flat_map(|message| pieces::ranges(message.record.uid, &message.pieces));
    let mut reader =
        ContentReader::new(connection.store()?, selected.mailbox, ReadPermit::of(&batch), ranges.collect())
            .with_prefetched(content);
    let mut rest = messages.as_slice();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take_while(|message| {
            bytes += pieces::bytes_read(&message.pieces).max(1);
            bytes <= window_bytes
        });
        let (length, extent) = match fitting.count() {
            0 => (1, Extent::FirstChunk),
            length => (length, Extent::Whole),
        };
        let (window, later) = rest.split_at(length);
        write_window(connection, job, window, extent, &mut reader, counts).await?;
        rest = later;
    }
    Ok(())
}

/// Reads ahead in some messages, sets `\Seen` on those that are in memory, and sends the readable ones.
async fn write_window(
    connection: &mut Connection,
    job: &mut FetchJob,
    messages: &[Message<'_>],
    extent: Extent,
    reader: &mut ContentReader,
    counts: &mut FetchCounts,
) -> Result<(), Failure> {
    let mut found = SmallVec::<Readable, 4>::new();
    let mut loaded = UidSet::new();
    for message in messages {
        let load = reader.load(&message.pieces, extent);
        let readable = connection.client.transport.unless_reset(load).await??;
        if readable == Readable::Yes && message.is_described && extent == Extent::Whole {
            loaded.insert(message.record.uid);
        }
        found.push(readable);
    }
    job.marking.mark(connection, &loaded).await?;
    for (message, readable) in messages.iter().zip(found) {
        match (readable, message.is_described) {
            (Readable::Gone, _) => {}
            (Readable::Later, _) => counts.unavailable += 1,
            // fetchmail has begun the message by now, and never gets past it otherwise (docs/internals/client-expectations.md, 27).
            (Readable::Lost, true) if job.plan.is_text_only() => {
                write_message(connection, job, message, &[Piece::Absent], reader).await?;
                counts.without_text += 1;
            }
            (Readable::Lost, _) => counts.lost += 1,
            (Readable::Yes, false) => {
                reader.skip(&message.pieces).await?;
                counts.unavailable += 1;
            }
            (Readable::Yes, true) => {
                write_message(connection, job, message, &message.pieces, reader).await?;
                if extent == Extent::FirstChunk {
                    job.marking.record_streamed(message.record.uid);
                }
                counts.sent += 1;
            }
        }
    }
    job.marking.record_reported(connection.selected_mut()?);
    Ok(())
}

/// Locates a message's sections. A missing summary fails only that message.
fn prepare<'a>(
    job: &FetchJob,
    number: SeqNum,
    fetched: &'a FetchedMessage,
    last_slice: Option<LastSlice>,
    last_size: Option<LastSize>,
) -> Message<'a> {
    let record = &fetched.record;
    let summary = match summary(job, fetched).inspect_err(status::log) {
        Err(_) if !job.plan.fails_without_summary() => Ok(None),
        summary => summary,
    };
    let mut pieces = match summary {
        Ok(summary) => pieces::pieces(&job.plan, record.size, summary),
        Err(_) => vec![Piece::Content(Span::new(0, 1))],
    };
    if let Some(size) = last_size.filter(|size| size.uid == record.uid) {
        for piece in &mut pieces {
            if matches!(piece, Piece::DecodedSize(encoded) if encoded.body() == size.body) {
                *piece = Piece::Size(size.bytes);
            }
        }
    }
    pieces::share_decoding(&mut pieces);
    if let Some(slice) = last_slice.filter(|slice| slice.uid == record.uid) {
        for piece in &mut pieces {
            if let Piece::Decoded(encoded) = piece {
                encoded.resume(&slice);
            }
        }
    }
    Message { number, record, is_described: summary.is_ok(), summary: summary.ok().flatten(), pieces }
}

/// Returns the summary, if one is needed.
fn summary<'a>(job: &FetchJob, fetched: &'a FetchedMessage) -> Result<Option<SummaryRef<'a>>, StoreError> {
    if !job.plan.needs_summary() {
        return Ok(None);
    }
    let summary = read_summary(fetched)?;
    Ok(Some(if job.plan.rev2 { summary.in_rev2() } else { summary }))
}

/// Parses the requested summary. The storage rebuilds corrupt or outdated summaries before returning them.
pub(super) fn read_summary(fetched: &FetchedMessage) -> Result<SummaryRef<'_>, StoreError> {
    let bytes = fetched.summary.as_ref().ok_or(StoreError::ContentUnavailable)?;
    SummaryRef::parse(bytes)
        .map_err(|error| StoreError::Internal(format!("failed to parse message summary: {error}")))
}

/// Appends the start of a message's response, up to its sections.
fn write_head(
    connection: &mut Connection,
    job: &FetchJob,
    message: &Message<'_>,
) -> Result<FetchWriter, Failure> {
    let uid = message.record.uid;
    let enabled = connection.session.enabled;
    let (state, changed) = job.state(uid);
    let is_recent = connection.selected()?.recent().contains(uid);
    let recent: UidSet = is_recent.then_some(uid).into_iter().collect();
    let shown = state.zip(job.view.as_ref()).map(|(state, view)| Shown {
        state,
        names: report::flag_names(view.mailbox(), &recent, enabled),
        changed,
        condstore: enabled.condstore,
        needs_uid: enabled.condstore && !enabled.uid_only,
    });
    let out = connection.out();
    let mut writer = report::begin_fetch(message.number, uid, enabled, out);
    write::head(&mut writer, &job.plan, message.record, shown.as_ref(), out);
    write::summary(&mut writer, &job.plan, message.record, message.summary, out);
    Ok(writer)
}

async fn write_message(
    connection: &mut Connection,
    job: &FetchJob,
    message: &Message<'_>,
    pieces: &[Piece],
    reader: &mut ContentReader,
) -> Result<(), Failure> {
    let mut writer = write_head(connection, job, message)?;
    let summary = message.summary;
    for (index, (item, piece)) in job.plan.sections.iter().zip(pieces).enumerate() {
        let header = summary.and_then(|summary| summary.listing_fields()).unwrap_or_default();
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
                let size = pieces.iter().position(|piece| *piece == Piece::SizeWith(index));
                let size_item = size.and_then(|size| job.plan.sections.get(size));
                let uid = message.record.uid;
                send_decoded(connection, &mut writer, item, size_item, reader, uid, encoded).await?;
            }
            Piece::Size(bytes) => {
                let name = write::body_name(&item.label);
                writer.body_size(connection.out(), name, u64::from(*bytes));
            }
            Piece::DecodedSize(encoded) => {
                let (bytes, _) = decoded::measure(reader, encoded).await.map_err(abort_response)?;
                writer.body_size(connection.out(), write::body_name(&item.label), bytes);
                let uid = message.record.uid;
                let body = encoded.body();
                connection.selected_mut()?.last_size =
                    u32::try_from(bytes).ok().map(|bytes| LastSize { uid, body, bytes });
            }
            // The size is sent with its content, and a message with an undecodable part is omitted entirely.
            Piece::SizeWith(_) | Piece::Undecodable => {}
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

/// Sends a decoded part or a slice of it, after the size of the part if that is requested too, and records where a slice ended.
async fn send_decoded(
    connection: &mut Connection,
    writer: &mut FetchWriter,
    item: &SectionItem,
    size_item: Option<&SectionItem>,
    reader: &mut ContentReader,
    uid: Uid,
    encoded: &EncodedBody,
) -> Result<(), Failure> {
    let name = write::body_name(&item.label);
    let body = encoded.body();
    let mut size = None;
    let announce = |out: &mut Vec<u8>, Announcement { bytes, has_nul, part_bytes }: Announcement| {
        debug_assert_eq!(size_item.is_some(), part_bytes.is_some(), "a part is measured for its size item");
        if let (Some(size_item), Some(part_bytes)) = (size_item, part_bytes) {
            writer.body_size(out, write::body_name(&size_item.label), u64::from(part_bytes));
            size = Some(LastSize { uid, body, bytes: part_bytes });
        }
        if has_nul { writer.body_with_nul(out, name, bytes) } else { writer.body(out, name, bytes) }
    };
    let position = decoded::send(connection, announce, reader, encoded).await?;
    if size.is_some() {
        connection.selected_mut()?.last_size = size;
    }
    if item.partial.is_some() {
        connection.selected_mut()?.last_slice = Some(encoded.slice(uid, position));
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
        if !last && bytes.len() == CHUNK_BYTES && !has_nul(&bytes) {
            connection.client.transport.write_through(&bytes).await?;
        } else {
            connection.out().reserve(bytes.len() + TRAILER_BYTES);
            extend_without_nul(connection.out(), &bytes);
        }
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
