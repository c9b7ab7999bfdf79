//! Locates the bytes of a FETCH's sections within one message.

use mail_message::{PartKind, Section, Span, SummaryRef, TransferEncoding, filter_fields};
use mailstore::Uid;
use mailstore::query::ContentRange;

use super::decoded::EncodedBody;
use super::plan::{Label, Plan, SectionItem};

/// Maximum header bytes searched for fields; longer headers are truncated. No legitimate client writes one, and a
/// client could have it read repeatedly.
const HEADER_BYTES_MAX: u32 = 1024 * 1024;

/// The source of one section of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    /// There is no such part.
    Absent,
    /// The header in the summary.
    Inline,
    /// The section is empty.
    Empty,
    /// Read from the message and streamed.
    Content(Span),
    /// Read from the message, then filtered by field name.
    HeaderContent(Span),
    /// Read from the message and decoded.
    Decoded(EncodedBody),
    /// Only the size in bytes is requested, and it is known.
    Size(u32),
    /// Read from the message and decoded to count the bytes.
    DecodedSize(EncodedBody),
    /// Only the size is requested, and it is sent with the [`Decoded`](Self::Decoded) piece at this index.
    SizeWith(usize),
    /// The transfer encoding is unknown.
    Undecodable,
}

impl Piece {
    /// Returns the range to read from the message, and the number of passes.
    fn read(&self) -> Option<(Span, usize)> {
        match self {
            Self::Content(span) | Self::HeaderContent(span) => Some((*span, 1)),
            Self::Decoded(encoded) => Some((encoded.unread(), encoded.readings())),
            Self::DecodedSize(encoded) => Some((encoded.unread(), 1)),
            Self::Absent
            | Self::Inline
            | Self::Empty
            | Self::Size(_)
            | Self::SizeWith(_)
            | Self::Undecodable => None,
        }
    }
}

/// Returns how many content ranges these pieces request.
pub(super) fn readings(pieces: &[Piece]) -> usize {
    pieces.iter().filter_map(Piece::read).map(|(_, times)| times).sum()
}

/// Returns how many bytes these pieces read.
pub(super) fn bytes_read(pieces: &[Piece]) -> usize {
    let reads = pieces.iter().filter_map(Piece::read);
    reads.map(|(span, times)| span.len() as usize * times).sum()
}

/// Locates the sections of a message of this size using its summary. Without a summary every section is the whole
/// message; see [`Plan::needs_summary`].
pub(crate) fn pieces(plan: &Plan, size: u32, summary: Option<SummaryRef<'_>>) -> Vec<Piece> {
    let find = |section| match summary {
        Some(summary) => piece(section, summary),
        None => stored(section, Span::new(0, size)),
    };
    plan.sections.iter().map(find).collect()
}

/// Lets the decoding of a part's content also find its size, if both are requested.
pub(super) fn share_decoding(pieces: &mut [Piece]) {
    for index in 0..pieces.len() {
        let Piece::DecodedSize(measured) = pieces[index] else {
            continue;
        };
        let content = pieces.iter_mut().position(|piece| {
            if let Piece::Decoded(encoded) = piece { encoded.measure_for(&measured) } else { false }
        });
        if let Some(content) = content {
            pieces[index] = Piece::SizeWith(content);
        }
    }
}

fn content(span: Span) -> Piece {
    if span.is_empty() { Piece::Empty } else { Piece::Content(span) }
}

/// Returns a section as stored in the message, or its size.
fn stored(item: &SectionItem, span: Span) -> Piece {
    let wanted = item.partial_of(span);
    match item.label {
        Label::BinarySize(_) => Piece::Size(span.len()),
        // BINARY returns NUL unchanged, and the decoder finds out whether that needs a literal8.
        Label::Binary(..) if !wanted.is_empty() => {
            let all = Span::new(0, wanted.len());
            Piece::Decoded(EncodedBody::new(wanted, TransferEncoding::Identity, all))
        }
        _ => content(wanted),
    }
}

/// Returns a part without its transfer encoding, or its size. The whole message and multiparts are never encoded
/// (RFC 2045 §6.4); attached messages sometimes are.
fn decoded(item: &SectionItem, body: Span, summary: SummaryRef<'_>) -> Piece {
    let part = summary.part(&item.path);
    let encoded = part.filter(|part| match part.kind() {
        _ if item.path.is_empty() => false,
        PartKind::Leaf => true,
        PartKind::Message => part.encoding() != TransferEncoding::Unknown,
        PartKind::Multipart => false,
    });
    let encoding = encoded.map_or(TransferEncoding::Identity, |part| part.encoding());
    let wanted = item.partial_of(Span::new(0, body.len()));
    match encoding {
        TransferEncoding::Unknown => Piece::Undecodable,
        TransferEncoding::Identity => stored(item, body),
        TransferEncoding::Base64 | TransferEncoding::QuotedPrintable if wanted.is_empty() => {
            stored(item, wanted)
        }
        TransferEncoding::Base64 | TransferEncoding::QuotedPrintable => {
            let encoded = EncodedBody::new(body, encoding, wanted);
            match item.label {
                Label::BinarySize(_) => Piece::DecodedSize(encoded),
                _ => Piece::Decoded(encoded),
            }
        }
    }
}

fn piece(item: &SectionItem, summary: SummaryRef<'_>) -> Piece {
    let Some(span) = summary.section(&item.path, item.part) else {
        return match item.label {
            Label::BinarySize(_) => Piece::Size(0),
            _ => Piece::Absent,
        };
    };
    if matches!(item.label, Label::Binary(..) | Label::BinarySize(_)) {
        return decoded(item, span, summary);
    }
    let own_header = item.path.is_empty() && item.part == Section::Header;
    let inline = if item.needs_whole_header() { summary.header() } else { summary.listing_fields() };
    if own_header && inline.is_some() {
        return Piece::Inline;
    }
    let wanted = match &item.fields {
        Some(_) => Span::new(span.start(), span.end().min(span.start().saturating_add(HEADER_BYTES_MAX))),
        None => item.partial_of(span),
    };
    match &item.fields {
        Some(_) if !wanted.is_empty() => Piece::HeaderContent(wanted),
        _ => content(wanted),
    }
}

impl SectionItem {
    /// Returns the value for a buffered header: all of it or the requested fields, limited to the partial range.
    pub(crate) fn of_header(&self, header: &[u8]) -> Vec<u8> {
        let selected = match &self.fields {
            Some(fields) => filter_fields(header, fields.selection, &fields.names),
            None => header.to_vec(),
        };
        let whole = Span::new(0, u32::try_from(selected.len()).unwrap_or(u32::MAX));
        match self.partial {
            Some(_) => self.partial_of(whole).of(&selected).to_vec(),
            None => selected,
        }
    }

    /// Returns whether this is the raw message or a byte range of it.
    pub(crate) fn is_whole(&self) -> bool {
        self.path.is_empty() && self.part == Section::Whole
    }

    /// Limits a section to the partial range. A range that starts past the end is empty (RFC 3501 §6.4.5).
    pub(super) fn partial_of(&self, span: Span) -> Span {
        let Some(partial) = self.partial else {
            return span;
        };
        let clamp = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
        span.partial(clamp(partial.origin), clamp(partial.length))
    }
}

/// Returns the content ranges that a message's pieces need, in order.
pub(crate) fn ranges(uid: Uid, pieces: &[Piece]) -> impl Iterator<Item = ContentRange> {
    let read = pieces.iter().filter_map(Piece::read);
    read.flat_map(move |(span, times)| {
        let range = ContentRange { uid, offset: span.start(), length: span.len() };
        std::iter::repeat_n(range, times)
    })
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use imap_wire::types::{FetchItem, Partial, Section as Wire, SectionText};
    use mail_message::Summary;

    use super::*;

    const MESSAGE: &[u8] = b"Subject: hi\r\nTo: you\r\n\r\nbody\r\n";

    fn item(text: Option<SectionText>, partial: Option<(u64, u64)>) -> SectionItem {
        let section = Wire { part: Vec::new(), text };
        let plan = Plan::new(&[FetchItem::Body {
            peek: true,
            section,
            partial: partial.map(|(origin, length)| Partial { origin, length }),
        }]);
        plan.sections[0].clone()
    }

    fn check(text: Option<SectionText>, partial: Option<(u64, u64)>, expected: &[u8]) {
        let summary = Summary::of(MESSAGE).unwrap();
        let item = item(text, partial);
        let plan = Plan { sections: vec![item.clone()], ..Plan::default() };
        let size = u32::try_from(MESSAGE.len()).unwrap();
        let found = pieces(&plan, size, Some(summary.view()));
        if !plan.needs_summary() {
            assert_eq!(pieces(&plan, size, None), found);
        }
        let value = match found[0] {
            Piece::Absent => b"NIL".to_vec(),
            Piece::Empty => Vec::new(),
            Piece::Inline => item.of_header(summary.view().header().unwrap()),
            Piece::Content(span) => span.of(MESSAGE).to_vec(),
            Piece::HeaderContent(span) => item.of_header(span.of(MESSAGE)),
            other => unreachable!("only BINARY yields {other:?}"),
        };
        assert_eq!(value, expected);
    }

    /// RFC 3501 §6.4.5: a partial is truncated at the end, and is empty past it.
    #[test]
    fn partials_are_truncated() {
        check(None, None, MESSAGE);
        check(None, Some((3, 4)), b"ject");
        check(None, Some((1000, 4)), b"");
        check(Some(SectionText::Text), Some((4, 100)), b"\r\n");
        check(Some(SectionText::Header), Some((0, 7)), b"Subject");
        check(Some(SectionText::Header), Some((1000, 7)), b"");
        check(None, Some((0, u64::MAX)), MESSAGE);
    }

    /// RFC 3516 §4.2, §4.3: the size of an unencoded part is known without reading it.
    #[test]
    fn only_encoded_parts_are_read_for_their_size() {
        let found = |encoding: &str, path: &[u32]| {
            let message = format!("Content-Transfer-Encoding: {encoding}\r\n\r\naGk=\r\n");
            let summary = Summary::of(message.as_bytes()).unwrap();
            let part: Vec<_> = path.iter().filter_map(|number| NonZeroU32::new(*number)).collect();
            let item = FetchItem::Binary { peek: true, part: part.clone(), partial: None };
            let plan = Plan::new(&[item, FetchItem::BinarySize { part }]);
            let size = u32::try_from(message.len()).unwrap();
            let all = pieces(&plan, size, Some(summary.view()));
            (all[0], all[1])
        };
        assert!(matches!(found("base64", &[1]), (Piece::Decoded(_), Piece::DecodedSize(_))));
        assert!(matches!(found("8bit", &[1]), (Piece::Decoded(_), Piece::Size(6))));
        assert!(matches!(found("base64", &[]), (Piece::Decoded(_), Piece::Size(_))));
        assert_eq!(found("x-uue", &[1]), (Piece::Undecodable, Piece::Undecodable));
        assert_eq!(found("base64", &[2]), (Piece::Absent, Piece::Size(0)));
    }

    #[test]
    fn size_and_content_of_a_part_take_one_pass() {
        let part = "--b\r\nContent-Transfer-Encoding: base64\r\n\r\naGk=\r\n";
        let message = format!("Content-Type: multipart/mixed; boundary=b\r\n\r\n{part}{part}--b--\r\n");
        let summary = Summary::of(message.as_bytes()).unwrap();
        let path = |number| vec![NonZeroU32::new(number).unwrap()];
        let size = |number| FetchItem::BinarySize { part: path(number) };
        let binary = |number, partial| FetchItem::Binary { peek: true, part: path(number), partial };
        let slice = Some(Partial { origin: 1, length: 1 });
        for (items, passes) in [
            (vec![size(1), binary(1, None)], 1),
            (vec![binary(1, None), size(1)], 1),
            (vec![size(1), binary(1, slice)], 1),
            (vec![size(1), binary(2, None)], 2),
            (vec![size(1), size(2), binary(2, None), binary(1, None)], 2),
        ] {
            let bytes = u32::try_from(message.len()).unwrap();
            let mut found = pieces(&Plan::new(&items), bytes, Some(summary.view()));
            share_decoding(&mut found);
            assert_eq!(readings(&found), passes, "{items:?}");
        }
    }

    #[test]
    fn fields_are_selected_before_partial_applies() {
        let fields = SectionText::HeaderFields(vec![b"to".to_vec()]);
        check(Some(fields.clone()), None, b"To: you\r\n\r\n");
        check(Some(fields), Some((4, 3)), b"you");
        let others = SectionText::HeaderFieldsNot(vec![b"TO".to_vec()]);
        check(Some(others), None, b"Subject: hi\r\n\r\n");
    }
}
