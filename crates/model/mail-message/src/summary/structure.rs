//! Extracts a single part's structure from the message's BODYSTRUCTURE.

use super::view::SummaryRef;
use imap_wire::encode::{list_close, list_open, number, space};

/// The index of the transfer encoding in `body-type-1part` (RFC 3501 §9).
const ENCODING_AT: usize = 5;
/// The index of the size.
const BYTES_AT: usize = 6;
/// The index of the line count in text parts.
const LINES_AT: usize = 7;
/// The index of the envelope in `body-type-msg` (RFC 3501 §9), where a basic part has its MD5.
const ENVELOPE_AT: usize = 7;
/// The index of the encapsulated message's structure.
const INNER_BODY_AT: usize = 8;

impl<'a> SummaryRef<'a> {
    /// Returns a part's `body` in wire format (RFC 3501 §9). An empty path is the message itself.
    pub fn part_structure(&self, path: &[u32]) -> Option<&'a [u8]> {
        part(self.bodystructure(), path)
    }
}

/// Rewrites a leaf part's structure as if it had no transfer encoding, with the given size and line count.
pub fn decoded_structure(structure: &[u8], bytes: u64, lines: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(structure.len());
    let mut is_text = false;
    list_open(&mut out);
    for (at, value) in Values(structure.get(1..).unwrap_or_default()).enumerate() {
        if at == 0 {
            is_text = value.eq_ignore_ascii_case(b"\"text\"");
        } else {
            space(&mut out);
        }
        match at {
            ENCODING_AT => out.extend_from_slice(b"\"BINARY\""),
            BYTES_AT => number(&mut out, bytes),
            LINES_AT if is_text => number(&mut out, lines),
            _ => out.extend_from_slice(value),
        }
    }
    list_close(&mut out);
    out
}

/// Follows a part number just as [`super::Parts::part`] does.
fn part<'a>(message: &'a [u8], path: &[u32]) -> Option<&'a [u8]> {
    let mut body = message;
    let mut is_message = true;
    for &number in path {
        if !is_message && holds_message(body) {
            body = Values(body.get(1..)?).nth(INNER_BODY_AT)?;
            is_message = true;
        }
        // The first value of a multipart is a part, that of any other is its type.
        if body.starts_with(b"((") {
            let mut children = Values(body.get(1..)?).take_while(|value| value.starts_with(b"("));
            body = children.nth(usize::try_from(number.checked_sub(1)?).ok()?)?;
        } else if !is_message || number != 1 {
            return None;
        }
        is_message = false;
    }
    Some(body)
}

/// Returns whether a part is a message. `message/global` is one in IMAP4rev2, but opaque in IMAP4rev1
/// (RFC 9051 §7.5.2).
fn holds_message(body: &[u8]) -> bool {
    let has_envelope = || {
        let envelope = Values(body.get(1..).unwrap_or_default()).nth(ENVELOPE_AT);
        envelope.is_some_and(|value| value.starts_with(b"("))
    };
    body.starts_with(b"(\"message\" \"rfc822\" ")
        || (body.starts_with(b"(\"message\" \"global\" ") && has_envelope())
}

/// Iterates over the values of a list, starting after its opening parenthesis.
pub(crate) struct Values<'a>(pub(crate) &'a [u8]);

impl<'a> Iterator for Values<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let text = self.0.strip_prefix(b" ").unwrap_or(self.0);
        let (value, rest) = text.split_at_checked(value_bytes(text)?)?;
        self.0 = rest;
        Some(value)
    }
}

/// Returns the length of the first value: an atom, a string or a whole list.
fn value_bytes(text: &[u8]) -> Option<usize> {
    let mut depth = 0_usize;
    let mut at = 0;
    loop {
        let rest = text.get(at..)?;
        at += match rest.first()? {
            b'(' => {
                depth += 1;
                1
            }
            b')' => {
                depth = depth.checked_sub(1)?;
                1
            }
            b' ' => 1,
            b'"' => quoted_bytes(rest)?,
            b'{' => literal_bytes(rest)?,
            _ => {
                let ends = |byte: &u8| matches!(byte, b' ' | b'(' | b')');
                rest.iter().position(ends).unwrap_or(rest.len())
            }
        };
        if depth == 0 {
            return Some(at);
        }
    }
}

/// `quoted = DQUOTE *QUOTED-CHAR DQUOTE` (RFC 3501 §9)
fn quoted_bytes(text: &[u8]) -> Option<usize> {
    let mut is_escaped = true;
    let end = text.iter().position(|byte| {
        let is_end = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_end
    });
    Some(end? + 1)
}

/// `literal = "{" number "}" CRLF *CHAR8` (RFC 3501 §9)
fn literal_bytes(text: &[u8]) -> Option<usize> {
    let end = text.iter().position(|byte| *byte == b'}')?;
    let length: usize = std::str::from_utf8(text.get(1..end)?).ok()?.parse().ok()?;
    length.checked_add(end + "}\r\n".len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Summary;

    const MESSAGE: &[u8] = b"Content-Type: multipart/mixed; boundary=o\r\n\r\n\
        --o\r\nContent-Type: text/plain; name=\"a)\\\" (\"\r\nContent-Transfer-Encoding: base64\r\n\r\nYQo=\r\n\
        --o\r\nContent-Type: message/rfc822\r\n\r\n\
        Subject: \xe9\r\nContent-Type: multipart/alternative; boundary=i\r\n\r\n\
        --i\r\n\r\nx\r\n--i\r\nContent-Type: image/png\r\n\r\ny\r\n--i--\r\n\
        --o\r\nContent-Type: message/rfc822\r\n\r\nSubject: s\r\n\r\nz\r\n--o--\r\n";

    fn of(path: &[u32]) -> Option<String> {
        let summary = Summary::of(MESSAGE).expect("a small message");
        let view = summary.view();
        assert_eq!(view.part_structure(path).is_some(), view.part(path).is_some(), "{path:?}");
        view.part_structure(path).map(|structure| String::from_utf8_lossy(structure).into_owned())
    }

    /// RFC 3501 §6.4.5
    #[test]
    fn parts_are_found_by_their_numbers() {
        let text = |bytes: u32| {
            format!(r#"("text" "plain" ("charset" "us-ascii") NIL NIL "7bit" {bytes} 0 NIL NIL NIL NIL)"#)
        };
        assert!(of(&[]).is_some_and(|whole| whole.starts_with("((") && whole.ends_with(')')));
        assert!(of(&[1]).is_some_and(|text| text.contains(r#""name" "a)\" (""#) && text.ends_with("NIL)")));
        assert!(of(&[2]).is_some_and(|message| message.starts_with(r#"("message" "rfc822" "#)));
        assert_eq!(of(&[2, 1]), Some(text(1)));
        assert!(of(&[2, 2]).is_some_and(|image| image.starts_with(r#"("image" "png" NIL"#)));
        assert_eq!(of(&[3, 1]), Some(text(1)));
        for path in [[0].as_slice(), &[4], &[1, 1], &[2, 3], &[2, 1, 1], &[3, 2], &[3, 1, 1]] {
            assert_eq!(of(path), None, "{path:?}");
        }
    }

    /// RFC 9051 §7.5.2
    #[test]
    fn parts_of_a_global_message_are_found_in_rev2() {
        let message = b"Content-Type: message/global\r\n\r\nSubject: s\r\n\r\nz\r\n";
        let summary = Summary::of(message).expect("a small message");
        let (old, new) = (summary.view(), summary.view().in_rev2());
        for (view, is_there) in [(old, false), (new, true)] {
            assert!(view.part_structure(&[1]).is_some());
            assert_eq!(view.part_structure(&[1, 1]).is_some(), is_there);
            assert_eq!(view.part(&[1, 1]).is_some(), is_there);
        }
    }

    /// RFC 5524 §3
    #[test]
    fn a_part_without_its_transfer_encoding() {
        let decoded = |structure: &str| String::from_utf8(decoded_structure(structure.as_bytes(), 7, 2));
        assert_eq!(
            decoded(r#"("Text" "plain" ("charset" "us-ascii") NIL NIL "base64" 4 0 NIL NIL NIL NIL)"#),
            Ok(r#"("Text" "plain" ("charset" "us-ascii") NIL NIL "BINARY" 7 2 NIL NIL NIL NIL)"#.to_owned())
        );
        assert_eq!(
            decoded("(\"image\" \"png\" NIL {2}\r\n\u{e9} NIL \"base64\" 4 NIL NIL NIL NIL)"),
            Ok("(\"image\" \"png\" NIL {2}\r\n\u{e9} NIL \"BINARY\" 7 NIL NIL NIL NIL)".to_owned())
        );
    }
}
