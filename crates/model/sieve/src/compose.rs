//! Composes mail: header fields, bodies, replies, notifications and reports.

pub(crate) mod edit;
mod header;
pub(crate) mod notify;
pub(crate) mod report;
pub(crate) mod vacation;

pub(crate) use header::{address_field, field};

use mail_message::entity::header_fields;

/// A body with the MIME fields that describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Body {
    /// Fields whose names begin with `Content-`, each with its line end.
    fields: Vec<u8>,
    bytes: Vec<u8>,
}

/// Maximum line length (RFC 5322 §2.1.1).
const LINE_BYTES_MAX: usize = 998;

impl Body {
    /// Creates a UTF-8 `text/plain` body, in quoted-printable (RFC 2045 §6.7) if necessary.
    pub fn of_text(text: &str) -> Self {
        let text = with_line_ends(text.as_bytes());
        let is_plain =
            text.is_ascii() && text.split(|byte| *byte == b'\n').all(|line| line.len() <= LINE_BYTES_MAX);
        let (encoding, bytes) = if is_plain {
            ("7bit", text)
        } else {
            ("quoted-printable", encodify::qp::BODY.encode(&text).into_bytes())
        };
        let fields =
            format!("Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: {encoding}\r\n");
        Self { fields: fields.into_bytes(), bytes }
    }

    /// Parses a MIME entity: header fields, a blank line, a body (RFC 2045 §2.4). Only `Content-` fields are kept;
    /// without any, the body is plain text.
    pub fn of_entity(entity: &[u8]) -> Self {
        let entity = with_line_ends(entity);
        let mut header_len = 0;
        let mut fields = Vec::new();
        for field in header_fields(&entity) {
            if field.name().is_empty() {
                // There is no header: this is already body text.
                return Self::of_text(&String::from_utf8_lossy(&entity));
            }
            header_len += field.raw().len();
            let name = field.name().get(..8).unwrap_or_default();
            if name.eq_ignore_ascii_case(b"content-") && field.raw().is_ascii() {
                fields.extend_from_slice(field.raw());
            }
        }
        let bytes = entity.get(header_len..).unwrap_or_default();
        let bytes = bytes.strip_prefix(b"\r\n").unwrap_or(bytes);
        if fields.is_empty() {
            return Self::of_text(&String::from_utf8_lossy(bytes));
        }
        Self { fields, bytes: bytes.to_vec() }
    }

    /// Returns fields, a blank line and the body.
    pub fn entity(&self) -> Vec<u8> {
        [self.fields.as_slice(), b"\r\n", &self.bytes].concat()
    }

    /// Appends the MIME fields and the body to a partial header.
    pub fn end_message(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"MIME-Version: 1.0\r\n");
        out.extend_from_slice(&self.fields);
        out.extend_from_slice(b"\r\n");
        out.extend_from_slice(&self.bytes);
    }
}

/// Returns the tail of a new message, to follow its other header fields: the subject, MIME fields and plain-text body.
#[must_use]
pub fn plain_text(subject: &str, text: &str) -> Vec<u8> {
    let mut out = field("Subject", subject);
    Body::of_text(text).end_message(&mut out);
    out
}

/// Returns text whose lines all end with CRLF, the last one too.
fn with_line_ends(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 2);
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        out.extend_from_slice(line.strip_suffix(b"\r").unwrap_or(line));
        out.extend_from_slice(b"\r\n");
    }
    out
}

/// Returns a hex digest of the parts.
pub(crate) fn token(parts: &[&[u8]]) -> String {
    let key = crate::tracking::TrackingKey::new(parts);
    hex::encode(key.0)
}

/// Returns a deterministic Message-ID, so that recipients can detect duplicates.
pub(crate) fn message_id(parts: &[&[u8]], address: &str) -> String {
    let name = token(parts);
    let domain = address.rsplit_once('@').map_or("localhost", |(_, domain)| domain);
    let is_plain = domain.bytes().all(|byte| byte.is_ascii_graphic());
    format!("<{name}@{}>", if is_plain { domain } else { "localhost" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_encoded_only_if_needed() {
        let plain = Body::of_text("a\nb");
        assert!(plain.entity().ends_with(b"7bit\r\n\r\na\r\nb\r\n"));
        let text = Body::of_text("é=\n trailing \n");
        assert!(text.entity().ends_with(b"quoted-printable\r\n\r\n=C3=A9=3D\r\n trailing=20\r\n"));
        let long = Body::of_text(&"x".repeat(2000));
        assert!(long.bytes.split(|byte| *byte == b'\n').all(|line| line.len() <= 77));
    }

    #[test]
    fn entities_keep_only_content_fields() {
        let body = Body::of_entity(b"Subject: no\nContent-Type: text/html\n\n<p>\n");
        assert_eq!(body.entity(), b"Content-Type: text/html\r\n\r\n<p>\r\n");
        assert_eq!(Body::of_entity(b"just text"), Body::of_text("just text"));
    }
}
