//! Access to individual header fields and MIME parts without building a summary.

use crate::header::address::{Address, parse_addresses};
use crate::header::date::{SentDate, parse_date};
use crate::header::encoded_word::decode_words;
use crate::header::field::{Field, fields};
use crate::header::parameter::Parameter;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::mime::content::parse_content;
use crate::mime::part::{PartKind, Revision, TransferEncoding};
use crate::mime::scan::scan;
use crate::source::MessageSource;
use crate::span::Span;
use crate::summary::{node_names, subtree_ends};
use crate::text::charset::decode;
pub use crate::text::markup::html_to_plain;
use crate::text::markup::strip_markup;

/// A raw header field.
#[derive(Debug, Clone, Copy)]
pub struct HeaderField<'a>(pub(crate) Field<'a>);

/// A mailbox in an address field. The domain is empty if parsing failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldAddress {
    /// The unquoted local part.
    pub local: String,
    /// The domain.
    pub domain: String,
}

/// A parsed Content-Type or Content-Disposition (RFC 2045 §5.1, RFC 2183 §2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldContent {
    /// The media type, or the disposition.
    pub main: String,
    /// The subtype; empty in a disposition.
    pub sub: String,
    /// Names and decoded values (RFC 2231, RFC 2047).
    pub parameters: Vec<(String, String)>,
}

/// Returns the fields of a header block; lines without a colon have an empty name. Concatenated, they equal the block
/// up to its blank line.
pub fn header_fields(header: &[u8]) -> impl Iterator<Item = HeaderField<'_>> {
    fields(header).map(HeaderField)
}

/// Returns the fields with this name, ignoring case.
pub fn fields_named<'a>(header: &'a [u8], name: &'a str) -> impl Iterator<Item = HeaderField<'a>> {
    fields(header).filter(move |field| field.is(name)).map(HeaderField)
}

impl<'a> HeaderField<'a> {
    /// Returns the name.
    pub fn name(&self) -> &'a [u8] {
        self.0.name
    }

    /// Returns the bytes from the name through the final line ending.
    pub fn raw(&self) -> &'a [u8] {
        self.0.raw
    }

    /// Returns the value unfolded, decoded (RFC 2047) and trimmed.
    pub fn text(&self) -> String {
        let text = decode_words(&self.0.unfolded());
        let trimmed = text.trim_matches([' ', '\t', '\r', '\n']);
        if trimmed.len() == text.len() { text } else { trimmed.to_owned() }
    }

    /// Returns the addresses, those in groups too.
    pub fn addresses(&self) -> Vec<FieldAddress> {
        let mut list = Vec::new();
        parse_addresses(self.0.body, &mut list);
        let found = list.into_iter().filter_map(|address| match address {
            Address::Mailbox(mailbox) => Some(FieldAddress {
                domain: if mailbox.is_broken() { String::new() } else { decode(b"", &mailbox.domain) },
                local: decode(b"", &mailbox.local),
            }),
            Address::GroupStart(_) | Address::GroupEnd => None,
        });
        found.collect()
    }

    /// Returns the date that the field consists of, or that follows its last semicolon, as in Received.
    pub fn date(&self) -> Option<SentDate> {
        let behind = self.0.body.rsplit(|byte| *byte == b';').next();
        behind.and_then(parse_date)
    }

    /// Parses a Content-Type or Content-Disposition field; `None` for other or invalid fields.
    pub fn content(&self) -> Option<FieldContent> {
        let content = parse_content(self.0.raw);
        let found = match (content.media_type, content.disposition) {
            (Some(found), _) => (found.main, found.sub, found.parameters),
            (None, Some(found)) => (found.kind, Vec::new(), found.parameters),
            (None, None) => return None,
        };
        let (main, sub, parameters) = found;
        Some(FieldContent {
            main: decode(b"", &main),
            sub: decode(b"", &sub),
            parameters: parameters.iter().map(decoded_parameter).collect(),
        })
    }
}

pub(crate) fn decoded_parameter(parameter: &Parameter) -> (String, String) {
    match parameter.name.strip_suffix(b"*") {
        Some(name) => {
            let (charset, octets) = parameter.decoded();
            (decode(b"", name), decode(charset, &octets))
        }
        None => (decode(b"", &parameter.name), decode_words(&parameter.value)),
    }
}

/// A part of a message, or the message itself.
#[derive(Debug, Clone)]
pub struct Entity {
    /// The kind of part.
    pub kind: PartKind,
    /// The entity's header block with the blank line.
    pub header: Span,
    /// The entity's body.
    pub body: Span,
    /// How the body is encoded.
    pub encoding: TransferEncoding,
    /// Type, subtype and charset in lower case, with the defaults of RFC 2045 §5.2.
    pub names: [Vec<u8>; 3],
    /// The index of the first part after this one's subtree.
    pub next: usize,
}

/// Returns all parts in depth-first order, the message itself first. Bytes beyond [`MESSAGE_BYTES_MAX`] are ignored.
pub fn entities(message: &[u8]) -> Vec<Entity> {
    let message = message.get(..MESSAGE_BYTES_MAX).unwrap_or(message);
    let nodes = scan(MessageSource::Memory(message), Revision::Rev2);
    let ends = subtree_ends(&nodes);
    let found = nodes.iter().zip(ends).map(|(node, next)| Entity {
        kind: node.kind,
        header: node.header,
        body: node.body,
        encoding: node.encoding(),
        names: node_names(node),
        next,
    });
    found.collect()
}

/// Returns the visible text of an HTML document.
pub fn html_text(html: &str) -> String {
    let mut text = String::with_capacity(html.len() / 2);
    strip_markup(html, &mut text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(header: &str) -> HeaderField<'_> {
        header_fields(header.as_bytes()).next().expect("there is one")
    }

    #[test]
    fn fields_are_unfolded_and_decoded() {
        assert_eq!(first("Subject:  =?utf-8?q?caf=C3=A9?=\r\n  x \r\n").text(), "café  x");
        let addresses = first("To: G: A <a@b>, \"c d\"@e;, f <g@h\r\n").addresses();
        let found: Vec<String> =
            addresses.iter().map(|address| format!("{}@{}", address.local, address.domain)).collect();
        assert_eq!(found, ["a@b", "c d@e", "g@"]);
        let received = first("Received: from a; b; Thu, 1 Jan 1970 00:00:01 +0000\r\n");
        assert_eq!(received.date().map(|date| date.unix_seconds), Some(1));
    }

    #[test]
    fn fields_are_found_by_name_in_the_header_alone() {
        let message = b"From: a\r\nTo: b,\r\n c\r\nTO: d\r\n\r\nTo: nobody\r\n";
        let found: Vec<String> = fields_named(message, "to").map(|field| field.text()).collect();
        assert_eq!(found, ["b, c", "d"]);
    }

    #[test]
    fn parameters_are_decoded() {
        let found = first(
            "Content-Disposition: attachment; filename*=utf-8''%c3%a9.pdf; a=\"=?utf-8?q?=C3=A9?=\"\r\n",
        );
        let found = found.content().expect("valid");
        let expected = [("a", "é"), ("filename", "é.pdf")].map(|(name, value)| (name.into(), value.into()));
        assert_eq!((found.main.as_str(), found.sub.as_str()), ("attachment", ""));
        assert_eq!(found.parameters, expected);
        assert_eq!(first("Subject: x; a=b\r\n").content(), None);
    }

    #[test]
    fn next_skips_the_subtree() {
        let message = "Content-Type: multipart/mixed; boundary=a\r\n\r\n--a\r\nContent-Type: message/rfc822\r\n\r\n\
            Subject: x\r\n\r\ny\r\n--a\r\n\r\nz\r\n--a--\r\n";
        let found: Vec<usize> = entities(message.as_bytes()).iter().map(|part| part.next).collect();
        assert_eq!(found, [4, 3, 3, 4]);
    }
}
