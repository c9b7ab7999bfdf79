//! The URLFETCH response for one URL (RFC 4467 §8, RFC 5524 §3).

use std::sync::Arc;

use imap_wire::command::{FetchedUrl, UrlContent};
use imap_wire::response::UrlFetchWriter;
use imap_wire::types::{FetchItem, MessageUrl};
use mail_message::{SummaryRef, decoded_structure};
use mailstore::StoreError;
use mailstore::ports::content::extend_without_nul;
use mailstore::query::ReadPermit;

use super::content::{abort_response, read_summary, stream};
use super::decoded;
use super::pieces::{self, Piece};
use super::plan::{Plan, SectionItem};
use super::reader::{ContentReader, Extent, Readable};
use crate::commands::urlauth::AuthorizedMessage;
use crate::completion::Failure;
use crate::connection::Connection;

/// Sends the part of the message that a URL names.
pub(in crate::commands) async fn send_url(
    connection: &mut Connection,
    fetched: &FetchedUrl,
    url: &MessageUrl,
    authorized: &AuthorizedMessage,
) -> Result<(), Failure> {
    let message = &authorized.linked.message;
    let known = read_summary(message)?;
    // The URL's creator may have been shown more parts than this client.
    let summary = known.in_rev2();
    let plan = Plan::new(&[section(url, fetched.content)]);
    let found = pieces::pieces(&plan, message.record.size, Some(summary));
    let named = plan.sections.iter().zip(&found).next();
    let Some((section, piece)) = named.filter(|(_, piece)| **piece != Piece::Absent) else {
        no_such_part(connection, fetched);
        return Ok(());
    };
    let structure = if fetched.structure {
        let known = if connection.session.enabled.rev2 { summary } else { known };
        Some(structure(fetched, url, authorized, known, summary).await?)
    } else {
        None
    };
    let sends_content = fetched.content.is_some() || !fetched.structure;
    let mut reader = reader(authorized, &found);
    // Once the response has begun, it can only be completed or aborted.
    if sends_content && reader.load(&found, Extent::FirstChunk).await? != Readable::Yes {
        return Err(StoreError::ContentUnavailable.into());
    }
    let mut writer = UrlFetchWriter::begin(connection.out(), &fetched.url);
    if let Some(structure) = structure {
        writer.structure(connection.out(), &structure);
    }
    if sends_content {
        let header = summary.header().unwrap_or_default();
        send(connection, &mut writer, fetched.content, &mut reader, section, piece, header).await?;
    }
    writer.end(connection.out());
    Ok(())
}

/// For a valid URL that names no part of its message, RFC 4467 §8 requires an empty string and RFC 5524 §3 `NIL`.
fn no_such_part(connection: &mut Connection, fetched: &FetchedUrl) {
    let out = connection.out();
    let mut writer = UrlFetchWriter::begin(out, &fetched.url);
    if fetched.structure || fetched.content.is_some() {
        writer.nothing(out);
    } else {
        writer.content(out, None, 0, false);
        writer.end(out);
    }
}

/// Returns the equivalent FETCH item. Of the sections a URL can name, only a part's body has a transfer encoding.
fn section(url: &MessageUrl, content: Option<UrlContent>) -> FetchItem {
    match (content, &url.section.text) {
        (Some(UrlContent::Binary), None) => {
            FetchItem::Binary { peek: true, part: url.section.part.clone(), partial: url.partial }
        }
        _ => FetchItem::Body { peek: true, section: url.section.clone(), partial: url.partial },
    }
}

fn reader(authorized: &AuthorizedMessage, pieces: &[Piece]) -> ContentReader {
    let message = &authorized.linked.message;
    let permit = ReadPermit::of(std::slice::from_ref(message));
    let ranges = pieces::ranges(message.record.uid, pieces).collect();
    ContentReader::new(Arc::clone(&authorized.store), authorized.linked.mailbox, permit, ranges)
        .authorized_by(authorized.url.clone())
}

/// Returns the BODYSTRUCTURE of the URL's part, from the structure that this client sees or else from the full one. A
/// part that is sent decoded is also described as decoded.
async fn structure(
    fetched: &FetchedUrl,
    url: &MessageUrl,
    authorized: &AuthorizedMessage,
    known: SummaryRef<'_>,
    summary: SummaryRef<'_>,
) -> Result<Vec<u8>, StoreError> {
    let part = &url.section.part;
    let path: Vec<u32> = part.iter().map(|number| number.get()).collect();
    let stored = known.part_structure(&path).or_else(|| summary.part_structure(&path));
    let stored = stored
        .ok_or_else(|| StoreError::Internal("message summary has no structure for the part".to_owned()))?;
    if fetched.content != Some(UrlContent::Binary) || url.section.text.is_some() {
        return Ok(stored.to_vec());
    }
    let plan = Plan::new(&[FetchItem::BinarySize { part: part.clone() }]);
    let found = pieces::pieces(&plan, authorized.linked.message.record.size, Some(summary));
    let Some(Piece::DecodedSize(encoded)) = found.first() else {
        return Ok(stored.to_vec());
    };
    let (bytes, lines) = decoded::measure(&mut reader(authorized, &found), encoded).await?;
    Ok(decoded_structure(stored, bytes, lines))
}

async fn send(
    connection: &mut Connection,
    writer: &mut UrlFetchWriter,
    form: Option<UrlContent>,
    reader: &mut ContentReader,
    section: &SectionItem,
    piece: &Piece,
    header: &[u8],
) -> Result<(), Failure> {
    let value = match piece {
        Piece::Content(span) => {
            let length = u64::from(span.len());
            writer.content(connection.out(), form, length, false);
            return stream(connection, reader, length).await;
        }
        Piece::Decoded(encoded) => {
            let announce = |out: &mut Vec<u8>, content: decoded::Announcement| {
                writer.content(out, form, content.bytes, content.has_nul)
            };
            decoded::send(connection, announce, reader, encoded).await?;
            return Ok(());
        }
        Piece::Undecodable => {
            writer.no_content(connection.out(), UrlContent::Binary);
            return Ok(());
        }
        Piece::HeaderContent(span) => {
            section.of_header(&reader.collect(*span).await.map_err(abort_response)?)
        }
        Piece::Inline => section.of_header(header),
        Piece::Absent | Piece::Empty | Piece::Size(_) | Piece::DecodedSize(_) | Piece::SizeWith(_) => {
            Vec::new()
        }
    };
    writer.content(connection.out(), form, value.len() as u64, false);
    extend_without_nul(connection.out(), &value);
    Ok(())
}
