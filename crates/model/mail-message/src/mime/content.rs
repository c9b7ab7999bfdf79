//! Parses the Content-* fields of a header (RFC 2045, RFC 2183, RFC 1864, RFC 2557, RFC 3282).

use std::borrow::Cow;

use super::part::{Revision, TransferEncoding};
use crate::header::field::{Field, fields_with_prefix};
use crate::header::lexer::{Lexer, is_token};
use crate::header::parameter::{Parameter, parameter, parse_parameters};
use crate::limits::{HEADER_PARSE_BYTES_MAX, LANGUAGES_MAX};

/// The common prefix of the field names.
const CONTENT: &[u8] = b"content-";

/// The Content-* fields of one part, undecoded. Where a field is repeated the first one counts.
#[derive(Debug, Clone, Default)]
pub(crate) struct Content {
    /// Whether there is a Content-Type field, valid or not.
    pub has_type: bool,
    /// `None` when the field is missing or invalid; then the default of RFC 2045 §5.2 holds.
    pub media_type: Option<MediaType>,
    pub id: Option<Vec<u8>>,
    pub description: Option<Vec<u8>>,
    pub transfer_encoding: Option<Vec<u8>>,
    pub md5: Option<Vec<u8>>,
    pub location: Option<Vec<u8>>,
    pub disposition: Option<Disposition>,
    pub languages: Vec<Vec<u8>>,
}

/// A Content-Type field (RFC 2045 §5.1).
#[derive(Debug, Clone, Default)]
pub(crate) struct MediaType {
    pub main: Vec<u8>,
    pub sub: Vec<u8>,
    pub parameters: Vec<Parameter>,
}

/// A Content-Disposition field (RFC 2183 §2).
#[derive(Debug, Clone, Default)]
pub(crate) struct Disposition {
    pub kind: Vec<u8>,
    pub parameters: Vec<Parameter>,
}

impl MediaType {
    /// Returns whether this is a multipart of any subtype.
    pub fn is_multipart(&self) -> bool {
        self.main.eq_ignore_ascii_case(b"multipart")
    }

    /// Returns whether such a part contains parts or a message.
    pub fn has_structure(&self, revision: Revision) -> bool {
        self.is_multipart()
            || self.is("message", "rfc822")
            || (revision == Revision::Rev2 && self.is_global())
    }

    /// Returns whether this is `message/global` (RFC 6532 §3.7).
    pub fn is_global(&self) -> bool {
        self.is("message", "global")
    }

    /// Returns whether this is `main/sub`, ignoring case (RFC 2045 §5.1).
    pub fn is(&self, main: &str, sub: &str) -> bool {
        self.main.eq_ignore_ascii_case(main.as_bytes()) && self.sub.eq_ignore_ascii_case(sub.as_bytes())
    }

    /// Returns the boundary if this is a multipart that has one (RFC 2046 §5.1.1), decoded if it is encoded (RFC 2231 §4).
    pub fn boundary(&self) -> Option<Cow<'_, [u8]>> {
        let plain = parameter(&self.parameters, "boundary").map(Cow::Borrowed);
        let boundary = plain.or_else(|| {
            let is_encoded = |p: &&Parameter| p.name.eq_ignore_ascii_case(b"boundary*");
            let encoded = self.parameters.iter().find(is_encoded)?;
            Some(Cow::Owned(encoded.decoded().1))
        })?;
        (self.is_multipart() && !boundary.is_empty()).then_some(boundary)
    }
}

/// Reads the Content-* fields of a header block.
pub(crate) fn parse_content(header: &[u8]) -> Content {
    let mut content = Content::default();
    let parsed = header.get(..HEADER_PARSE_BYTES_MAX).unwrap_or(header);
    for field in fields_with_prefix(parsed, CONTENT) {
        if let Some(name) = field.lower_name().as_slice().strip_prefix(CONTENT) {
            content.add(name, &field);
        }
    }
    content
}

impl Content {
    /// Returns the parameters of the media type, none where it is a default.
    pub fn parameters(&self) -> &[Parameter] {
        self.media_type.as_ref().map(|media_type| media_type.parameters.as_slice()).unwrap_or_default()
    }

    /// Returns the encoding of the body.
    pub fn encoding(&self) -> TransferEncoding {
        let mechanism = self.transfer_encoding.as_deref();
        mechanism.map(TransferEncoding::named).unwrap_or_default()
    }

    /// Parses a field; `name` is the suffix after `Content-`.
    fn add(&mut self, name: &[u8], field: &Field<'_>) {
        match name {
            b"type" if !self.has_type => {
                self.has_type = true;
                self.media_type = media_type(field.body);
            }
            b"id" => fill(&mut self.id, field),
            b"description" => fill(&mut self.description, field),
            b"md5" => fill(&mut self.md5, field),
            b"location" => fill(&mut self.location, field),
            b"transfer-encoding" if self.transfer_encoding.is_none() => {
                self.transfer_encoding = transfer_encoding(field.body);
            }
            b"disposition" if self.disposition.is_none() => self.disposition = disposition(field.body),
            b"language" if self.languages.is_empty() => self.languages = languages(field.body),
            _ => {}
        }
    }
}

fn fill(slot: &mut Option<Vec<u8>>, field: &Field<'_>) {
    if slot.is_none() {
        *slot = Some(field.unfolded().into_owned());
    }
}

/// `content = "Content-Type" ":" type "/" subtype *(";" parameter)` (RFC 2045 §5.1)
///
/// An invalid field is treated as missing (RFC 2045 §5.2: the default applies "when a syntactically invalid
/// Content-Type header field is encountered"). Malformed parameters, or a missing semicolon before them, do not
/// invalidate it.
fn media_type(body: &[u8]) -> Option<MediaType> {
    let mut lexer = Lexer::new(body);
    lexer.skip_cfws().ok()?;
    let main = lexer.run(is_token).to_vec();
    lexer.skip_cfws().ok()?;
    if main.is_empty() || !lexer.eat(b'/') {
        return None;
    }
    lexer.skip_cfws().ok()?;
    let sub = lexer.run(is_token).to_vec();
    lexer.skip_cfws().ok()?;
    let is_valid = match lexer.peek() {
        None | Some(b';') => true,
        Some(b',') => has_parameter(&lexer),
        Some(byte) => is_token(byte) && has_parameter(&lexer),
    };
    (is_valid && !sub.is_empty()).then(|| MediaType { main, sub, parameters: parse_parameters(&mut lexer) })
}

/// Returns whether a parameter follows where a semicolon was expected.
fn has_parameter(lexer: &Lexer<'_>) -> bool {
    let mut ahead = lexer.clone();
    ahead.eat(b',');
    let is_named = ahead.skip_cfws().is_ok() && !ahead.run(is_token).is_empty();
    is_named && ahead.skip_cfws().is_ok() && ahead.eat(b'=')
}

/// `encoding = "Content-Transfer-Encoding" ":" mechanism` (RFC 2045 §6.1), tolerating a trailing semicolon.
fn transfer_encoding(body: &[u8]) -> Option<Vec<u8>> {
    let mut lexer = Lexer::new(body);
    lexer.skip_cfws().ok()?;
    let mechanism = lexer.run(is_token);
    let _broken_comment_is_rest = lexer.skip_cfws();
    if lexer.eat(b';') {
        let _as_before = lexer.skip_cfws();
    }
    (!mechanism.is_empty() && lexer.is_at_end()).then(|| mechanism.to_vec())
}

/// `disposition = "Content-Disposition" ":" disposition-type *(";" disposition-parm)` (RFC 2183 §2)
///
/// The type may be missing; the file name parameter is still reported.
fn disposition(body: &[u8]) -> Option<Disposition> {
    let mut lexer = Lexer::new(body);
    lexer.skip_cfws().ok()?;
    let start = lexer.clone();
    let mut kind = lexer.run(is_token).to_vec();
    // What looks like the type is the name of a parameter.
    if lexer.skip_cfws().is_ok() && lexer.peek() == Some(b'=') {
        kind = Vec::new();
        lexer = start;
    }
    let parameters = parse_parameters(&mut lexer);
    Some(Disposition { kind, parameters })
}

/// `Language-List = Language-Tag [CFWS] *("," [CFWS] Language-Tag [CFWS])` (RFC 3282 §2)
fn languages(body: &[u8]) -> Vec<Vec<u8>> {
    let mut lexer = Lexer::new(body);
    let mut found = Vec::new();
    while found.len() < LANGUAGES_MAX && lexer.skip_cfws().is_ok() {
        let tag = lexer.run(is_token);
        if !tag.is_empty() {
            found.push(tag.to_vec());
        }
        if lexer.skip_cfws().is_err() || !lexer.eat(b',') {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn media_type_of(header: &str) -> Option<(String, String, usize)> {
        let found = parse_content(header.as_bytes()).media_type?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Some((text(&found.main), text(&found.sub), found.parameters.len()))
    }

    fn check(body: &str, expected: Option<(&str, &str, usize)>) {
        let found = media_type_of(&format!("Content-Type: {body}\r\n"));
        assert_eq!(
            found.as_ref().map(|(main, sub, count)| (main.as_str(), sub.as_str(), *count)),
            expected,
            "{body}"
        );
    }

    #[test]
    fn media_types() {
        check("text/plain; charset=utf-8", Some(("text", "plain", 1)));
        check("(c) Text / (d) HTML (e)", Some(("Text", "HTML", 0)));
        check("multipart/mixed; boundary=\"a b\"; x", Some(("multipart", "mixed", 1)));
        for separator in [" ", "\r\n\t", ", ", ",", ";;", " ; "] {
            let body = format!("multipart/mixed{separator}boundary=b");
            check(&body, Some(("multipart", "mixed", 1)));
        }
    }

    #[test]
    fn invalid_media_types_count_as_missing() {
        for body in [
            "",
            "text",
            "text/",
            "/plain",
            "text/plain charset",
            "text/plain, text/html",
            "text/plain/x",
            "text/plain/x=y",
            "(open",
        ] {
            check(body, None);
        }
    }

    #[test]
    fn the_first_field_counts_even_when_it_is_invalid() {
        assert_eq!(media_type_of("Content-Type: junk\r\nContent-Type: text/html\r\n"), None);
        let content = parse_content(b"Content-ID: <a>\r\nContent-ID: <b>\r\n");
        assert_eq!(content.id.as_deref(), Some(b"<a>".as_slice()));
    }

    #[test]
    fn file_name_is_kept_without_disposition_type() {
        for (body, kind) in
            [("attachment filename=a", "attachment"), ("filename=a", ""), ("; filename=a;", "")]
        {
            let content = parse_content(format!("Content-Disposition: {body}\r\n").as_bytes());
            let disposition = content.disposition.expect("there is one");
            assert_eq!(disposition.kind, kind.as_bytes(), "{body}");
            let name = parameter(&disposition.parameters, "filename");
            assert_eq!(name, Some(b"a".as_slice()), "{body}");
        }
    }

    #[test]
    fn semicolon_after_encoding_is_ignored() {
        for (body, expected) in
            [("base64;", Some("base64")), ("base64 ; ", Some("base64")), ("base64; x", None)]
        {
            let content = parse_content(format!("Content-Transfer-Encoding: {body}\r\n").as_bytes());
            assert_eq!(content.transfer_encoding.as_deref(), expected.map(str::as_bytes), "{body}");
        }
    }

    #[test]
    fn boundaries_belong_to_multiparts() {
        let boundary = |header: &[u8]| {
            parse_content(header).media_type.and_then(|media_type| media_type.boundary().map(Cow::into_owned))
        };
        assert_eq!(boundary(b"Content-Type: MULTIPART/x; BOUNDARY=b\r\n").as_deref(), Some(b"b".as_slice()));
        assert_eq!(
            boundary(b"Content-Type: multipart/x; boundary*=us-ascii''a%20b\r\n").as_deref(),
            Some(b"a b".as_slice())
        );
        assert_eq!(boundary(b"Content-Type: multipart/x; boundary=\"\"\r\n"), None);
        assert_eq!(boundary(b"Content-Type: text/plain; boundary=b\r\n"), None);
    }
}
