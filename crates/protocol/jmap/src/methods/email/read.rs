//! `Email/get` and `Email/parse` (RFC 8621 §4.2, §4.9).

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use futures::TryStreamExt;
use mail_message::email::BodyPart;
use mail_message::entity::{header_fields, html_text};
use mail_message::{PartKind, Span, Summary, SummaryRef, TransferDecoder};
use mailstore::emails::{Email, Selection};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::properties::{Described, Wanted, decode_text};
use crate::blobs::{BlobName, without_bom};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::ids::{self, MailboxIds};
use crate::limits::{HEADER_READ_BYTES_MAX, HEADERS_READ_BYTES_MAX};
use crate::login::User;
use crate::memory::Reservation;
use crate::methods::standard::{Get, check_count, object, or_null};

/// Number of summaries that one storage call returns.
const BATCH_EMAILS: usize = 100;
/// Number of ranges that one storage call reads.
const BATCH_SPANS: usize = 256;

pub(in crate::methods) async fn get(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let wanted = Wanted::take(&mut arguments, true)?;
    let (given, mut state) = match Get::parse(call, arguments)?.ids {
        Some(given) => (given, None),
        None => {
            let (all, state) = super::all(call, false).await?;
            (all.into_iter().map(ids::email).collect(), Some(state))
        }
    };
    let valid: Vec<_> = given.iter().filter_map(|id| ids::parse_email(id)).collect();
    let batch_size = if wanted.needs_summary() { BATCH_EMAILS } else { valid.len().max(1) };
    let mut list = Vec::new();
    let mut found = HashSet::new();
    for batch in valid.chunks(batch_size).chain(valid.is_empty().then_some(&[][..])) {
        let selection = Selection {
            emails: batch.to_vec(),
            has_summaries: wanted.needs_summary(),
            accepts_slim: wanted.accepts_slim(),
            has_part_sizes: wanted.needs_part_sizes(),
            ..Selection::default()
        };
        let snapshot = call.user.snapshot(selection).await?;
        // With the oldest state, the client learns of whatever has changed since, between the reads.
        state.get_or_insert(snapshot.states.email);
        for email in &snapshot.emails {
            let mut message = describe(email, wanted.needs_summary(), call.user.mailbox_ids())?;
            if let Some((summary, root)) = &message.summary {
                message.content =
                    read_spans(call.user, email, &wanted.spans(summary, root), &call.memory).await?;
                tokio::task::yield_now().await;
            }
            list.push(wanted.render(&message, &mut call.memory)?);
            found.insert(ids::email(email.id));
        }
        tokio::task::yield_now().await;
    }
    let not_found = given.into_iter().filter(|id| !found.contains(id)).collect();
    Ok(object([("state", state.map(ids::state).into()), ("list", list.into()), ("notFound", not_found)]))
}

fn describe(email: &Email, has_summary: bool, mailbox_ids: MailboxIds) -> Result<Described<'_>, MethodError> {
    let summary = has_summary.then(|| {
        let parsed =
            SummaryRef::parse(&email.summary).ok().and_then(|summary| Some((summary, root_part(&summary)?)));
        // A storage node of another version may have written it.
        parsed.ok_or_else(|| MethodError::unavailable("the summary of a message cannot be read"))
    });
    Ok(Described {
        blob: BlobName::of_email(email.id),
        email: Some(email),
        mailbox_ids,
        summary: summary.transpose()?,
        part_sizes: &email.part_sizes,
        content: BTreeMap::new(),
    })
}

/// Returns the tree of parts, with their headers cut to the limits.
fn root_part(summary: &SummaryRef<'_>) -> Option<BodyPart> {
    let mut root = BodyPart::of(summary)?;
    let mut left_bytes = HEADERS_READ_BYTES_MAX;
    let mut open = vec![&mut root];
    while let Some(part) = open.pop() {
        part.header = part.header.partial(0, left_bytes.min(HEADER_READ_BYTES_MAX));
        left_bytes -= part.header.len();
        open.extend(part.children.iter_mut().flatten().rev());
    }
    Some(root)
}

async fn read_spans(
    user: &User,
    email: &Email,
    spans: &[Span],
    memory: &Reservation,
) -> Result<BTreeMap<(u32, u32), Bytes>, MethodError> {
    let mut content = BTreeMap::new();
    for spans in spans.chunks(BATCH_SPANS) {
        let reserved = spans
            .iter()
            .map(|span| Ok((memory.sibling(span.len() as usize)?, Vec::with_capacity(span.len() as usize))));
        let mut buffers = reserved.collect::<Result<Vec<_>, MethodError>>()?;
        let mut pieces = user.content(email, spans).await?;
        while let Some((index, piece)) = pieces.try_next().await? {
            buffers.get_mut(index).into_iter().for_each(|(_, data)| data.extend_from_slice(&piece));
        }
        content.extend(
            spans
                .iter()
                .zip(buffers)
                .map(|(span, (reserved, data))| ((span.start(), span.end()), reserved.attach(data))),
        );
    }
    Ok(content)
}

/// The texts of an Email that a search looks at.
pub(in crate::methods) struct Source {
    pub(in crate::methods) subject: Option<String>,
    pub(in crate::methods) text: String,
}

impl Source {
    /// Reads the subject of an Email with a summary, and up to so many bytes of what its parts show.
    pub(in crate::methods) async fn read(
        user: &User,
        email: &Email,
        mut bytes_max: u32,
        memory: &Reservation,
    ) -> Result<Self, MethodError> {
        let mut message = describe(email, true, MailboxIds::default())?;
        let Some((summary, root)) = message.summary.take() else {
            return Err(MethodError::unavailable("the summary of a message cannot be read"));
        };
        let parts = root.all().into_iter().filter(|part| part.media_type.starts_with("text/")).map(|part| {
            let span = part.body.partial(0, bytes_max);
            bytes_max -= span.len();
            (part, span)
        });
        let parts: Vec<_> = parts.filter(|(_, span)| !span.is_empty()).collect();
        let spans: Vec<_> = parts
            .iter()
            .map(|(_, span)| *span)
            .chain(summary.header().is_none().then_some(root.header))
            .collect();
        message.content = read_spans(user, email, &spans, memory).await?;
        let texts = parts.iter().map(|(part, span)| {
            let (text, _) = decode_text(part, message.bytes(*span), *span == part.body);
            if part.media_type == "text/html" { html_text(&text) } else { text }
        });
        let header = summary.header().unwrap_or_else(|| message.bytes(root.header));
        Ok(Self {
            subject: mail_message::entity::fields_named(header, "Subject")
                .last()
                .map(|field| field.as_text()),
            text: texts.into_iter().collect::<Vec<_>>().join(" "),
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Parse {
    blob_ids: Vec<String>,
}

pub(in crate::methods) async fn parse(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let wanted = Wanted::take(&mut arguments, false)?;
    let mut request: Parse = call.parse(arguments)?;
    check_count(request.blob_ids.len())?;
    request.blob_ids.sort_unstable();
    request.blob_ids.dedup();
    let mut parsed = Map::new();
    let mut not_parsable = Vec::new();
    let mut not_found = Vec::new();
    for id in request.blob_ids {
        let Some((content, blob)) = call.user.read_blob(&id, &call.memory).await?.zip(BlobName::parse(&id))
        else {
            not_found.push(id);
            continue;
        };
        let content = without_bom(&content);
        let summary = if is_message(&content) { Summary::of(&content).ok() } else { None };
        let Some((summary, root)) =
            summary.as_ref().and_then(|summary| Some((summary.view(), root_part(&summary.view())?)))
        else {
            not_parsable.push(id);
            continue;
        };
        let spans = wanted.spans(&summary, &root).into_iter();
        let message = Described {
            blob,
            email: None,
            mailbox_ids: MailboxIds::default(),
            part_sizes: &if wanted.needs_part_sizes() { part_sizes(&summary, &content) } else { Vec::new() },
            content: spans
                .map(|span| ((span.start(), span.end()), content.slice_ref(span.of(&content))))
                .collect(),
            summary: Some((summary, root)),
        };
        parsed.insert(id, wanted.render(&message, &mut call.memory)?);
    }
    let list = |ids: Vec<String>| Value::from(Some(ids).filter(|ids| !ids.is_empty()));
    Ok(object([
        ("parsed", or_null(parsed)),
        ("notParsable", list(not_parsable)),
        ("notFound", list(not_found)),
    ]))
}

/// Returns whether content begins with a header.
pub(super) fn is_message(content: &[u8]) -> bool {
    // The line of an mbox may precede the first.
    header_fields(content).take(2).any(|line| super::is_field(&line))
}

fn part_sizes(summary: &SummaryRef<'_>, content: &[u8]) -> Vec<u32> {
    let sizes = summary.parts().iter().map(|part| {
        if part.kind() != PartKind::Leaf {
            return part.body().len();
        }
        let mut decoder = TransferDecoder::new(part.encoding());
        let mut decoded = Vec::new();
        decoder.push(part.body().of(content), &mut decoded);
        decoder.finish(&mut decoded);
        u32::try_from(decoded.len()).unwrap_or(u32::MAX)
    });
    sizes.collect()
}
