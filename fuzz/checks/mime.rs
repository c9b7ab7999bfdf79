//! Invariants for arbitrary input to `mail-message`. The fuzz targets and the crate's tests include this file, so every
//! finding becomes a regression test.
#![allow(dead_code, reason = "each target uses one of the checks")]

use mail_message::search::{Needle, header_contains, text_contains};
use mail_message::{
    FieldSelection, PartKind, Parts, Section, Span, Summary, SummaryRef, filter_fields, limits,
};

/// Checks that any message has a summary whose ranges are within the message and nest.
pub fn message(message: &[u8]) {
    let summary = Summary::of(message).expect("only an oversized message fails");
    assert_eq!(Summary::of(message).as_ref(), Ok(&summary), "the summary is deterministic");
    assert_eq!(Summary::decode(summary.encode().to_vec()).as_ref(), Ok(&summary), "round trip");
    let read = |range: std::ops::Range<usize>| message.get(range).unwrap_or_default().to_vec();
    assert_eq!(Summary::of_stored(message.len(), 1, &read).as_ref(), Ok(&summary), "read in chunks");
    let view = summary.view();
    assert_eq!(usize::try_from(view.size()), Ok(message.len()), "RFC822.SIZE is the length of BODY[]");
    check_whole(message, &view);
    check_wire(view.envelope());
    for revision in [view, view.in_rev2()] {
        check_parts(&revision.parts());
        check_wire(revision.body());
        check_wire(revision.bodystructure());
    }
    check_text(message, &view);
}

/// Checks that a possibly corrupt stored summary is either rejected or read without a panic.
pub fn stored(bytes: &[u8]) {
    let Ok(view) = SummaryRef::parse(bytes) else {
        return;
    };
    for revision in [view, view.in_rev2()] {
        for path in [&[][..], &[1], &[2, 1], &[u32::MAX]] {
            for section in [Section::Whole, Section::Header, Section::Text, Section::Mime] {
                revision.section(path, section).unwrap_or_default().of(b"message");
            }
        }
        revision.parts().iter().count();
    }
    view.thread_keys().ancestors().count();
    view.preview();
    view.sent_date().map(|date| date.local_day());
}

/// HEADER and TEXT make up the message; a short header is in the summary.
fn check_whole(message: &[u8], view: &SummaryRef<'_>) {
    let section = |section| view.section(&[], section).expect("every message has it").of(message);
    assert_eq!(section(Section::Whole), message);
    assert_eq!([section(Section::Header), section(Section::Text)].concat(), message);
    let inline = section(Section::Header).len() <= limits::HEADER_INLINE_BYTES_MAX;
    assert_eq!(view.header(), inline.then_some(section(Section::Header)));
}

/// Checks that parts are within their parent, ordered and disjoint, and that each body directly follows its header.
fn check_parts(parts: &Parts<'_>) {
    assert!(parts.len() <= limits::PARTS_MAX);
    // The bodies that enclose the current part, each with the end of its last child.
    let mut enclosing: Vec<(Span, u32)> = Vec::new();
    for part in parts.iter() {
        let whole = Span::new(part.header().start(), part.body().end());
        assert_eq!(part.header().end(), part.body().start(), "the body follows the header");
        assert!(part.lines() <= part.body().len());
        while enclosing.last().is_some_and(|(body, _)| !body.contains(whole)) {
            enclosing.pop();
        }
        if let Some((_, end)) = enclosing.last_mut() {
            assert!(*end <= whole.start(), "parts do not overlap");
            *end = whole.end();
        } else {
            assert_eq!(whole.start(), 0, "only the root part has no parent");
        }
        if part.kind() != PartKind::Leaf {
            enclosing.push((part.body(), part.body().start()));
        }
    }
}

/// Checks that the wire encoding is a single value: terminated strings, balanced parentheses, no trailing data and no
/// NUL.
fn check_wire(wire: &[u8]) {
    assert!(!wire.contains(&0), "no NUL goes on the wire");
    let mut depth = 0_usize;
    let mut rest = wire;
    while let Some((byte, after)) = rest.split_first() {
        rest = match byte {
            b'"' => skip_quoted(after),
            b'{' => skip_literal(after),
            _ => after,
        };
        match byte {
            b'(' => depth += 1,
            b')' => depth = depth.checked_sub(1).expect("brackets match"),
            _ => {}
        }
        assert!(depth > 0 || rest.is_empty(), "it is one value");
    }
    assert_eq!(depth, 0, "brackets match");
}

fn skip_quoted(wire: &[u8]) -> &[u8] {
    let mut escaped = false;
    for (at, byte) in wire.iter().enumerate() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return &wire[at + 1..],
            _ => assert!(
                byte.is_ascii() && !matches!(byte, b'\r' | b'\n'),
                "the byte is valid in a quoted string"
            ),
        }
    }
    unreachable!("quoted strings are terminated")
}

fn skip_literal(wire: &[u8]) -> &[u8] {
    let end = wire.iter().position(|byte| *byte == b'}').expect("literals have a length");
    let length: usize = std::str::from_utf8(&wire[..end]).expect("digits").parse().expect("digits");
    assert!(wire[end..].starts_with(b"}\r\n"));
    &wire[end + 3 + length..]
}

fn check_text(message: &[u8], view: &SummaryRef<'_>) {
    assert!(view.preview().chars().count() <= limits::PREVIEW_CHARS_MAX);
    assert!(!view.preview().contains(char::is_control));
    let header = view.section(&[], Section::Header).expect("every message has it").of(message);
    text_contains(message, view, &Needle::new("needle é"));
    header_contains(header, "Subject", &Needle::new("x"));
    let kept = filter_fields(header, FieldSelection::NotListed, &["Subject"]);
    assert!(kept.ends_with(b"\r\n"), "the blank line is always there");
    let filtered_again = filter_fields(&kept, FieldSelection::NotListed, &["Subject"]);
    assert_eq!(filtered_again, kept, "filtering is idempotent");
}
