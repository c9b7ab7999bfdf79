//! Computes a summary.

use std::borrow::Cow;
use std::collections::VecDeque;

use super::layout::{FLAG_HEADER_INLINE, FLAG_REV2, FLAG_SENT_DATE, Head, SLOTS, write, write_list};
use super::{parts, rev2};
use crate::header::date::parse_date;
use crate::header::message_id::message_ids;
use crate::keys::HeaderKeys;
use crate::limits::{HEADER_INLINE_BYTES_MAX, HEADER_PARSE_BYTES_MAX, REFERENCES_MAX};
use crate::mime::bodystructure::{Form, write_body};
use crate::mime::envelope::{Addresses, Envelope, parse_envelope};
use crate::mime::part::{Node, Revision};
use crate::mime::scan::scan;
use crate::preview::preview;
use crate::source::MessageSource;
use crate::span::index;
use crate::text::casemap::Casemap;

/// Initial capacity, enough for a typical envelope or body structure.
const SECTION_BYTES: usize = 512;

/// Returns the stored form of the summary of `message`, whose length was checked.
pub(crate) fn build(message: MessageSource<'_>) -> Vec<u8> {
    let nodes = scan(message, Revision::Rev1);
    let header = nodes.first().map(|root| root.header).unwrap_or_default();
    let inline = index(header.len()) <= HEADER_INLINE_BYTES_MAX;
    let header = message.start_of(header, HEADER_PARSE_BYTES_MAX);
    let envelope = parse_envelope(&header, Addresses::Read);
    let sent = envelope.date.as_deref().and_then(parse_date);
    let mut flags = 0;
    if inline {
        flags |= FLAG_HEADER_INLINE;
    }
    if sent.is_some() {
        flags |= FLAG_SENT_DATE;
    }
    let mut sections = sections(message, &nodes, &envelope, if inline { &header } else { b"" });
    let in_rev2 = rev2::write(message, &nodes);
    if let (false, Some(names)) = (in_rev2.is_empty(), sections.last_mut()) {
        flags |= FLAG_REV2;
        names.to_mut().extend(in_rev2);
    }
    let head = Head {
        flags,
        zone_minutes: sent.map_or(0, |date| date.offset_minutes),
        sent_seconds: sent.map_or(0, |date| date.unix_seconds),
    };
    write(head, &sections)
}

/// Returns the sections in the order of `Slot`.
fn sections<'h>(
    message: MessageSource<'_>,
    nodes: &[Node],
    envelope: &Envelope,
    header: &'h [u8],
) -> [Cow<'h, [u8]>; SLOTS] {
    let mut envelope_bytes = Vec::with_capacity(SECTION_BYTES);
    // The addresses of a single header are already bounded.
    let mut budget = usize::MAX;
    envelope.write(&mut envelope_bytes, &mut budget);
    let body = |form| {
        let mut out = Vec::with_capacity(SECTION_BYTES);
        write_body(&mut out, message, nodes, form, Revision::Rev1);
        out
    };
    let (part_records, part_names) = parts::write(nodes);
    let keys = HeaderKeys::of_envelope(envelope, Casemap::Unicode);
    [
        envelope_bytes.into(),
        body(Form::Basic).into(),
        body(Form::Extended).into(),
        header.into(),
        preview(message, nodes).into_bytes().into(),
        keys.base_subject.into(),
        keys.from.into(),
        keys.to.into(),
        keys.cc.into(),
        keys.display_from.into(),
        keys.display_to.into(),
        listed(first_id(envelope.message_id.as_deref())).into(),
        listed(first_id(envelope.in_reply_to.as_deref())).into(),
        listed(references(envelope.references.as_deref().unwrap_or_default())).into(),
        part_records.into(),
        part_names.into(),
    ]
}

fn listed(ids: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut out = Vec::new();
    write_list(&mut out, ids);
    out
}

fn first_id(body: Option<&[u8]>) -> Option<Vec<u8>> {
    message_ids(body?).next()
}

/// Returns the identifiers of References: all, or the first and the latest.
fn references(body: &[u8]) -> VecDeque<Vec<u8>> {
    let mut kept = VecDeque::new();
    for id in message_ids(body) {
        kept.push_back(id);
        if kept.len() > REFERENCES_MAX {
            kept.remove(1);
        }
    }
    kept
}
