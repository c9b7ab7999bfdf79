//! BODYSTRUCTURE and `BODY[n]` agree for every message (RFC 3501 §6.4.5, §7.4.2): exactly the reported parts can be
//! fetched, with the reported sizes.

use std::collections::BTreeMap;

use crate::support::messages;
use mail_message::{Section, Summary, SummaryRef};

/// A value of the grammar, as far as structures need it.
#[derive(Debug)]
enum Value {
    List(Vec<Value>),
    Number(u32),
    Text,
}

fn value(wire: &mut &[u8]) -> Value {
    let skip = |wire: &mut &[u8], len: usize| *wire = &wire[len..];
    match wire[0] {
        b'(' => {
            skip(wire, 1);
            let mut values = Vec::new();
            while wire[0] != b')' {
                match wire[0] {
                    b' ' => skip(wire, 1),
                    _ => values.push(value(wire)),
                }
            }
            skip(wire, 1);
            Value::List(values)
        }
        b'"' => {
            let mut at = 1;
            while wire[at] != b'"' {
                at += if wire[at] == b'\\' { 2 } else { 1 };
            }
            skip(wire, at + 1);
            Value::Text
        }
        b'{' => {
            let end = wire.iter().position(|byte| *byte == b'}').expect("it has a length");
            let digits = std::str::from_utf8(&wire[1..end]).expect("digits");
            skip(wire, end + 3 + digits.parse::<usize>().expect("digits"));
            Value::Text
        }
        _ => {
            let end = wire.iter().position(|byte| b" )".contains(byte)).expect("lists end");
            let atom = std::str::from_utf8(&wire[..end]).expect("an atom");
            let value = atom.parse().map_or(Value::Text, Value::Number);
            skip(wire, end);
            value
        }
    }
}

/// Collects the size of each part in a structure; `None` for multiparts, which report no size.
fn parts(body: &Value, path: &[u32], is_message: bool, found: &mut BTreeMap<Vec<u32>, Option<u32>>) {
    let Value::List(values) = body else {
        unreachable!("{body:?} is no body");
    };
    let below = |number: u32| [path, &[number]].concat();
    if let Some(Value::List(_)) = values.first() {
        if !is_message {
            found.insert(path.to_vec(), None);
        }
        let children = values.iter().take_while(|value| matches!(value, Value::List(_)));
        for (number, child) in (1..).zip(children) {
            parts(child, &below(number), false, found);
        }
        return;
    }
    let own = if is_message { below(1) } else { path.to_vec() };
    let Some(Value::Number(bytes)) = values.get(6) else {
        unreachable!("{values:?} has no size");
    };
    found.insert(own.clone(), Some(*bytes));
    // `body-type-msg = media-message SP body-fields SP envelope SP body SP body-fld-lines`
    if let (Some(Value::List(_)), Some(inner @ Value::List(_))) = (values.get(7), values.get(8)) {
        parts(inner, &own, true, found);
    }
}

fn check(name: &str, message: &[u8]) {
    let summary = Summary::of(message).expect("short");
    let view = summary.view();
    check_view(name, view);
    check_view(name, view.in_rev2());
}

fn check_view(name: &str, view: SummaryRef<'_>) {
    for mut wire in [view.body(), view.bodystructure()] {
        let mut reported = BTreeMap::new();
        parts(&value(&mut wire), &[], true, &mut reported);
        for (path, bytes) in &reported {
            let size = |section| view.section(path, section).map(|span| span.len());
            let whole = size(Section::Whole);
            assert!(whole.is_some(), "{name}: {path:?} is reported but missing");
            assert!(bytes.is_none_or(|bytes| whole == Some(bytes)), "{name}: {path:?}");
            assert!(size(Section::Mime).is_some(), "{name}: {path:?} has no MIME header");
            assert!(view.part(path).is_some(), "{name}: {path:?}");
        }
        check_no_others(name, &view, &reported);
    }
}

/// Checks that no unreported sibling or child exists.
fn check_no_others(name: &str, view: &SummaryRef<'_>, reported: &BTreeMap<Vec<u32>, Option<u32>>) {
    for path in reported.keys() {
        let (last, parent) = path.split_last().expect("parts have numbers");
        for other in [[parent, &[last + 1]].concat(), [path.as_slice(), &[1]].concat()] {
            let is_there = view.section(&other, Section::Whole).is_some();
            assert_eq!(is_there, reported.contains_key(&other), "{name}: {other:?}");
        }
    }
}

#[test]
fn structure_agrees_on_whole_and_truncated_corpus() {
    for (name, message) in messages() {
        check(&name, &message);
        let families = ["nested-", "multipart-", "message-", "digest"];
        if message.len() < 500 && families.iter().any(|family| name.starts_with(family)) {
            let header_end = message.windows(4).position(|bytes| bytes == b"\r\n\r\n");
            for length in header_end.unwrap_or(0)..message.len() {
                check(&format!("{name} cut at {length}"), &message[..length]);
            }
        }
    }
}

const INNER: &str = "Content-Type: multipart/alternative; boundary=\"never\"\r\n\r\n";

/// Like Dovecot, returns an empty part 1 and no part 2.
#[test]
fn a_multipart_without_parts_has_an_empty_part_1() {
    let nested = format!("Content-Type: multipart/mixed; boundary=o\r\n\r\n--o\r\n{INNER}text\r\n--o--\r\n");
    let deeper = format!("Content-Type: message/rfc822\r\n\r\n{nested}");
    for (message, path) in [
        (format!("{INNER}no boundary line\r\n"), vec![1]),
        (format!("{INNER}--never--\r\n"), vec![1]),
        (format!("{INNER}--never"), vec![1]),
        (INNER.to_owned(), vec![1]),
        ("Content-Type: multipart/mixed\r\n\r\nx".to_owned(), vec![1]),
        (nested, vec![1, 1]),
        (deeper, vec![1, 1, 1]),
    ] {
        check(&message, message.as_bytes());
        let summary = Summary::of(message.as_bytes()).expect("short");
        let section = |path: &[u32], section| {
            let span = summary.view().section(path, section);
            span.map(|span| span.of(message.as_bytes()).to_vec())
        };
        assert_eq!(section(&path, Section::Whole), Some(Vec::new()), "{message}");
        assert_eq!(section(&path, Section::Mime), Some(Vec::new()), "{message}");
        assert_eq!(section(&path, Section::Text), None, "{message}");
        let second = [&path[..path.len() - 1], &[2]].concat();
        assert_eq!(section(&second, Section::Whole), None, "{message}");
        let part = summary.view().part(&path).expect("listed in BODYSTRUCTURE");
        assert_eq!(part.media_type(), (b"text".as_slice(), b"plain".as_slice()));
    }
}

#[test]
fn a_part_ends_with_the_message() {
    let parts = "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\none\r\n--b\r\n\r\n";
    for (end, last) in [("two", "two"), ("two\r\n--b", "two"), ("two\r\n--b--", "two"), ("", "")] {
        let message = format!("{parts}{end}");
        check(&message, message.as_bytes());
        let summary = Summary::of(message.as_bytes()).expect("short");
        let span = summary.view().section(&[2], Section::Whole).expect("there are two");
        assert_eq!(span.of(message.as_bytes()), last.as_bytes(), "{message}");
    }
}

/// RFC 9051 §7.5.2: IMAP4rev2 parses message/global; in IMAP4rev1 it is opaque.
#[test]
fn message_global_is_parsed_in_rev2() {
    let inner = "Subject: \u{fc}\r\n\r\nx\r\n";
    let message = format!("Content-Type: message/global\r\n\r\n{inner}");
    let summary = Summary::of(message.as_bytes()).expect("short");
    let (old, new) = (summary.view(), summary.view().in_rev2());
    assert_eq!(old.body(), br#"("message" "global" NIL NIL NIL "7bit" 18)"#);
    let expected = concat!(
        r#"("message" "global" NIL NIL NIL "7bit" 18 "#,
        "(NIL {2}\r\n\u{fc} NIL NIL NIL NIL NIL NIL NIL NIL) ",
        r#"("text" "plain" ("charset" "us-ascii") NIL NIL "7bit" 3 1) 3)"#,
    );
    assert_eq!(String::from_utf8_lossy(new.body()), expected);
    let text = |view: SummaryRef<'_>| {
        let span = view.section(&[1], Section::Text)?;
        Some(span.of(message.as_bytes()).to_vec())
    };
    assert_eq!((text(old), text(new)), (None, Some(b"x\r\n".to_vec())));
    assert_eq!((old.envelope(), old.header()), (new.envelope(), new.header()));
}

/// RFC 6532 §3.7: a `message/global` may be encoded, in which case its parts have no offsets.
#[test]
fn an_encoded_global_message_is_opaque_in_rev2() {
    let message =
        b"Content-Type: message/global\r\nContent-Transfer-Encoding: base64\r\n\r\nU3ViamVjdDogeA0KDQp4\r\n";
    let summary = Summary::of(message).expect("short");
    let view = summary.view().in_rev2();
    assert_eq!(view.body(), br#"("application" "octet-stream" NIL NIL NIL "base64" 22)"#);
    assert_eq!(view.section(&[1], Section::Text), None);
    assert!(!view.lacks_rev2());
}
