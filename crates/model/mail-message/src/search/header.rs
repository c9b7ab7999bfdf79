//! The searchable text of header fields: unfolded, decoded and with normalised addresses.

use super::{Casemap, Needle};
use crate::header::address::{Address, Mailbox, parse_addresses};
use crate::header::encoded_word::{decode_words, is_raw_iso_2022};
use crate::header::field::{Field, fields, fields_with_prefix};
use crate::header::lexer::Lexer;
use crate::header::parameter::parse_parameters;
use crate::limits::HEADER_PARSE_BYTES_MAX;
use crate::text::charset::decode;

/// Returns whether a field with this name contains the needle.
///
/// The empty needle tests whether the field exists (RFC 3501 §6.4.4, HEADER). `header` is a whole header block.
pub fn header_contains(header: &[u8], name: &str, needle: &Needle) -> bool {
    HeaderText::of_fields(header, name, needle.casemap).contains(needle)
}

/// Returns the text of the fields with this name, folded.
pub(super) fn fields_text(header: &[u8], name: &str) -> String {
    HeaderText::of_fields(header, name, Casemap::Unicode).text
}

/// Returns the folded text of the fields that clients display: addresses, subject and file names.
pub(super) fn shown_text(header: &[u8]) -> String {
    let parsed = header.get(..HEADER_PARSE_BYTES_MAX).unwrap_or(header);
    let mut found = HeaderText::new(Casemap::Unicode);
    for field in fields(parsed) {
        if is_shown(&field) {
            found.add(&field, "");
        } else if field.is("content-type") || field.is("content-disposition") {
            found.line("", &file_name(&field.unfolded()));
        }
    }
    found.text
}

/// Returns whether clients display this field, so that an unscoped fuzzy search covers it.
pub fn is_shown_field(name: &str) -> bool {
    let name = name.as_bytes();
    is_shown(&Field { name, body: b"", raw: name })
}

fn is_shown(field: &Field<'_>) -> bool {
    const TEXTS: [&str; 5] = ["subject", "comments", "keywords", "organization", "content-description"];
    is_address_field(field) || TEXTS.iter().any(|name| field.is(name))
}

/// Searches every field of a header block, names included.
pub fn header_block_contains(header: &[u8], needle: &Needle) -> bool {
    HeaderText::of_block(header, needle.casemap).contains(needle)
}

/// Returns all searchable text of a header block, folded. It contains every match of [`header_contains`] and
/// [`header_block_contains`].
pub fn header_block_text(header: &[u8]) -> String {
    let HeaderText { mut text, .. } = HeaderText::of_block(header, Casemap::Unicode);
    if has_run(&text) {
        let joined = join_runs(&text);
        text.push_str(&String::from_utf8_lossy(&joined));
    }
    text
}

/// Separates concatenated fields. No search string can contain it (RFC 9051 §9, `literal`).
const FIELD_END: char = '\0';

/// The folded text of several fields, searched in one pass.
struct HeaderText {
    text: String,
    casemap: Casemap,
}

impl HeaderText {
    fn new(casemap: Casemap) -> Self {
        let text = String::new();
        Self { text, casemap }
    }

    fn of_fields(header: &[u8], name: &str, casemap: Casemap) -> Self {
        let parsed = header.get(..HEADER_PARSE_BYTES_MAX).unwrap_or(header);
        let mut found = Self::new(casemap);
        for field in fields_with_prefix(parsed, name.as_bytes()).filter(|field| field.is(name)) {
            found.add(&field, "");
        }
        found
    }

    fn of_block(header: &[u8], casemap: Casemap) -> Self {
        let parsed = header.get(..HEADER_PARSE_BYTES_MAX).unwrap_or(header);
        let mut found = Self { text: String::with_capacity(parsed.len()), casemap };
        for field in fields(parsed) {
            found.add(&field, &String::from_utf8_lossy(field.name));
        }
        found
    }

    /// Adds a field's value, prefixed by `name` unless that is empty.
    fn add(&mut self, field: &Field<'_>, name: &str) {
        let value = field.unfolded();
        match plain_text(&value) {
            _ if has_sections(&value) && is_mime_field(field) => self.line(name, &parameters_text(&value)),
            Some(text) => self.line(name, text),
            None => self.line(name, &decode_words(&value)),
        }
        if is_address_field(field) && !is_normalised(&value) {
            self.line(name, &addresses_text(field.body));
        }
    }

    fn line(&mut self, name: &str, text: &str) {
        if !name.is_empty() {
            self.casemap.fold_into(name, &mut self.text);
            self.text.push_str(": ");
        }
        self.casemap.fold_into(text, &mut self.text);
        self.text.push(FIELD_END);
    }

    /// Searches the text as is, and with runs of white space collapsed as in ENVELOPE's subject.
    fn contains(&self, needle: &Needle) -> bool {
        !self.text.is_empty()
            && (needle.is_in_folded(self.text.as_bytes())
                || needle.has_space && has_run(&self.text) && needle.is_in_folded(&join_runs(&self.text)))
    }
}

/// Returns the text if it needs no decoding: no encoded words (RFC 2047) and no bytes of unknown charset.
fn plain_text(value: &[u8]) -> Option<&str> {
    let starts_word = |at: usize| value.get(at + 1) == Some(&b'?');
    let is_plain =
        value.is_ascii() && !memchr::memchr_iter(b'=', value).any(starts_word) && !is_raw_iso_2022(value);
    if is_plain { std::str::from_utf8(value).ok() } else { None }
}

fn has_run(text: &str) -> bool {
    memchr::memchr3(b'\t', b'\r', b'\n', text.as_bytes()).is_some()
        || memchr::memmem::find(text.as_bytes(), b"  ").is_some()
}

fn join_runs(text: &str) -> Vec<u8> {
    let mut joined = Vec::with_capacity(text.len());
    let mut is_after_space = false;
    for &byte in text.as_bytes() {
        let is_space = matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
        if !is_space {
            joined.push(byte);
        } else if !is_after_space {
            joined.push(b' ');
        }
        is_after_space = is_space;
    }
    joined
}

/// Returns whether a field lists addresses (RFC 5322 §3.6.2, §3.6.3, §3.6.6).
fn is_address_field(field: &Field<'_>) -> bool {
    let lower = field.lower_name();
    let name = lower.as_slice();
    let name = name.trim_prefix(b"resent-");
    matches!(name, b"from" | b"sender" | b"reply-to" | b"to" | b"cc" | b"bcc")
}

/// Returns whether the addresses are already in their ENVELOPE form: no quoting, comments or inner white space.
fn is_normalised(value: &[u8]) -> bool {
    let is_space = |at: Option<usize>| {
        let byte = at.and_then(|at| value.get(at));
        matches!(byte, Some(b' ' | b'\t' | b'\r' | b'\n'))
    };
    memchr::memchr3(b'"', b'(', b'\\', value).is_none()
        && !memchr::memchr3_iter(b'@', b'<', b'.', value)
            .any(|at| is_space(Some(at + 1)) || value.get(at) != Some(&b'<') && is_space(at.checked_sub(1)))
}

/// Returns the addresses of a field body as ENVELOPE has them, names decoded: `Name <local@domain>, ...`.
fn addresses_text(body: &[u8]) -> String {
    let mut list = Vec::new();
    parse_addresses(body, &mut list);
    let mut out = String::new();
    for address in &list {
        match address {
            Address::Mailbox(mailbox) => add_mailbox(mailbox, &mut out),
            Address::GroupStart(name) => out.push_str(&(decode_words(name) + ": ")),
            Address::GroupEnd => out.push_str("; "),
        }
    }
    out
}

fn add_mailbox(mailbox: &Mailbox, out: &mut String) {
    if !out.is_empty() && !out.ends_with(": ") {
        out.push_str(", ");
    }
    let address = match mailbox.domain.as_slice() {
        b"" => decode(b"", &mailbox.local),
        domain => decode(b"", &[&mailbox.local, b"@".as_slice(), domain].concat()),
    };
    match &mailbox.name {
        Some(name) => out.push_str(&format!("{} <{address}>", decode_words(name))),
        None => out.push_str(&address),
    }
}

fn is_mime_field(field: &Field<'_>) -> bool {
    field.lower_name().as_slice().starts_with(b"content-")
}

/// Returns whether a parameter may be encoded or continued: `name*=`, `name*0=` or `name*0*=` (RFC 2231 §3, §4).
fn has_sections(value: &[u8]) -> bool {
    memchr::memchr_iter(b'*', value).any(|at| matches!(value.get(at + 1), Some(b'=' | b'0'..=b'9')))
}

/// Returns the file name in a field's parameters.
fn file_name(value: &[u8]) -> String {
    let text = parameters_text(value);
    let values = text.split("; ").filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let is_name = name.eq_ignore_ascii_case("name") || name.eq_ignore_ascii_case("filename");
        is_name.then_some(value)
    });
    values.collect::<Vec<_>>().join(" ")
}

/// Returns a field with parameters (RFC 2045 §5.1), decoded where RFC 2231 §4 has encoded them.
fn parameters_text(value: &[u8]) -> String {
    let start = memchr::memchr(b';', value).unwrap_or(value.len());
    let (kind, behind) = value.split_at_checked(start).unwrap_or((value, b""));
    let mut out = decode_words(kind);
    for parameter in parse_parameters(&mut Lexer::new(behind)) {
        let (name, text) = match parameter.name.strip_suffix(b"*") {
            Some(name) => {
                let (charset, octets) = parameter.decoded();
                (name, decode(charset, &octets))
            }
            None => (parameter.name.as_slice(), decode_words(&parameter.value)),
        };
        out.push_str(&format!("; {}={text}", decode(b"", name)));
    }
    out
}
