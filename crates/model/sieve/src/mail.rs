//! The message as scripts see it, including their edits: header, parts and decoded text.

pub(crate) mod address;
mod content;
mod field;
mod part;

pub use content::{Edited, Piece};
pub(crate) use field::{Field, is_field_name};

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use mail_message::entity::{Entity, FieldAddress, header_fields};

use part::{PartText, Replacement};

/// The bytes that spans refer to.
#[derive(Debug, Clone)]
enum Base<'m> {
    /// The original message.
    Original(&'m [u8]),
    /// A message rebuilt by a script.
    Rebuilt(Bytes),
}

/// Maximum number of parsed header fields, to bound memory. Later fields are invisible to scripts but stay in the
/// message.
const FIELDS_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct Mail<'m> {
    base: Base<'m>,
    /// The current header fields.
    fields: Vec<Field>,
    /// The span of the blank line after the header.
    blank: Range<usize>,
    is_edited: bool,
    parts: OnceCell<Vec<Entity>>,
    texts: OnceCell<Vec<PartText>>,
    /// Parts that a script has replaced.
    replaced: BTreeMap<usize, Replacement>,
    /// The remaining budget for decoded text.
    text_bytes_left: Cell<usize>,
}

impl<'m> Mail<'m> {
    /// Parses the header of a message; parts are parsed lazily.
    pub fn new(message: &'m [u8], text_bytes_max: usize) -> Self {
        Self::of(Base::Original(message), text_bytes_max)
    }

    fn of(base: Base<'m>, text_bytes_max: usize) -> Self {
        let bytes = match &base {
            Base::Original(bytes) => bytes,
            Base::Rebuilt(bytes) => bytes.as_ref(),
        };
        let mut end = 0;
        let mut fields = Vec::with_capacity(32);
        for field in header_fields(bytes).take(FIELDS_MAX) {
            let start = end;
            end += field.raw().len();
            fields.push(Field::given(start..end, field.name().len()));
        }
        let blank_len = match bytes.get(end..) {
            Some([b'\r', b'\n', ..]) => 2,
            Some([b'\n', ..]) => 1,
            _ => 0,
        };
        Self {
            fields,
            blank: end..end + blank_len,
            is_edited: matches!(base, Base::Rebuilt(_)),
            base,
            parts: OnceCell::new(),
            texts: OnceCell::new(),
            replaced: BTreeMap::new(),
            text_bytes_left: Cell::new(text_bytes_max),
        }
    }

    fn bytes(&self) -> &[u8] {
        match &self.base {
            Base::Original(bytes) => bytes,
            Base::Rebuilt(bytes) => bytes,
        }
    }

    /// Returns the undecoded body; `None` for a header-only message.
    pub fn raw_body(&self) -> Option<&[u8]> {
        if self.blank.is_empty() { None } else { self.bytes().get(self.blank.end..) }
    }

    /// Returns the fields of the header in their order.
    pub fn fields(&self) -> std::slice::Iter<'_, Field> {
        self.fields.iter()
    }

    /// Returns whether a field has this name.
    pub fn is_named(&self, field: &Field, name: &[u8]) -> bool {
        field.is(name, self.bytes())
    }

    /// Returns the fields with this name.
    pub fn named<'s>(&'s self, name: &'s [u8]) -> impl Iterator<Item = &'s Field> + use<'s, 'm> {
        self.fields.iter().filter(move |field| self.is_named(field, name))
    }

    /// Returns a field's unfolded, decoded value (RFC 5228 §2.4.2.2, §2.7.2).
    pub fn text<'s>(&'s self, field: &'s Field) -> &'s str {
        field.text(self.bytes())
    }

    /// Returns the addresses in a field.
    pub fn addresses<'s>(&'s self, field: &'s Field) -> &'s [FieldAddress] {
        field.addresses(self.bytes())
    }

    /// Returns the bytes of a field, from its name through its line ending.
    pub fn raw<'s>(&'s self, field: &'s Field) -> &'s [u8] {
        field.raw(self.bytes())
    }

    /// Returns the text of the first field with this name.
    pub fn first(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|field| self.is_named(field, name.as_bytes())).map(|field| self.text(field))
    }

    /// Prepends or appends a field (RFC 5293 §4).
    pub fn add_field(&mut self, field: Vec<u8>, last: bool) {
        let name_len = memchr::memchr(b':', &field).unwrap_or_default();
        let at = if last { self.fields.len() } else { 0 };
        self.fields.insert(at, Field::made(field, name_len));
        self.is_edited = true;
    }

    /// Retains the fields that satisfy the predicate.
    pub fn retain_fields(&mut self, mut is_kept: impl FnMut(&Field, &[u8]) -> bool) {
        let before = self.fields.len();
        let bytes = match &self.base {
            Base::Original(bytes) => bytes,
            Base::Rebuilt(bytes) => bytes.as_ref(),
        };
        self.fields.retain(|field| is_kept(field, bytes));
        self.is_edited |= self.fields.len() < before;
    }

    /// Replaces the message with one derived from it.
    pub fn become_message(&mut self, message: Vec<u8>) {
        *self = Self::of(Base::Rebuilt(message.into()), self.text_bytes_left.get());
    }

    /// Returns the edited message, or `None` if it is unchanged.
    pub fn edited(&self) -> Option<Edited> {
        self.is_edited.then(|| {
            let mut edited = Edited::default();
            for field in &self.fields {
                match field.span() {
                    Some(span) => edited.push(self.piece(span)),
                    None => edited.push(Piece::New(self.raw(field).to_vec().into())),
                }
                if !self.raw(field).ends_with(b"\n") {
                    edited.push(Piece::New(Bytes::from_static(b"\r\n")));
                }
            }
            edited.push(self.piece(self.blank.clone()));
            let mut at = self.blank.end;
            for (index, replacement) in &self.replaced {
                let Some(span) = self.span_of(*index) else {
                    continue;
                };
                edited.push(self.piece(at..span.start));
                edited.push(Piece::New(replacement.bytes.clone()));
                at = span.end;
            }
            edited.push(self.piece(at..self.bytes().len()));
            edited
        })
    }

    fn piece(&self, span: Range<usize>) -> Piece {
        match &self.base {
            Base::Original(_) => Piece::Original(span),
            Base::Rebuilt(bytes) => Piece::New(bytes.slice(span.start.min(span.end)..span.end)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &[u8] = b"A: 1\r\nB: 2\r\n x\r\nA: 3\r\n\r\nbody\r\n";

    fn now(mail: &Mail<'_>) -> String {
        let bytes = mail.edited().map(|edited| edited.to_vec(MESSAGE));
        String::from_utf8(bytes.unwrap_or_else(|| MESSAGE.to_vec())).expect("ASCII")
    }

    #[test]
    fn edits_preserve_other_bytes() {
        let mut mail = Mail::new(MESSAGE, 100);
        assert_eq!(mail.edited(), None);
        mail.add_field(b"C: 4\r\n".to_vec(), false);
        mail.add_field(b"D: 5\r\n".to_vec(), true);
        mail.retain_fields(|field, bytes| !field.is(b"a", bytes));
        assert_eq!(now(&mail), "C: 4\r\nB: 2\r\n x\r\nD: 5\r\n\r\nbody\r\n");
        assert_eq!(mail.edited().map(|edited| edited.len()), Some(now(&mail).len()));
        assert_eq!(mail.first("b"), Some("2 x"));
        let pieces = mail.edited().expect("it was changed").pieces().to_vec();
        assert!(pieces.contains(&Piece::Original(6..16)) && pieces.contains(&Piece::Original(22..30)));
    }

    #[test]
    fn too_many_fields_stay_in_the_message() {
        let message = "A: 1\r\n".repeat(FIELDS_MAX + 5) + "\r\nbody";
        let mut mail = Mail::new(message.as_bytes(), 100);
        assert_eq!(mail.fields().len(), FIELDS_MAX);
        mail.add_field(b"B: 2\r\n".to_vec(), false);
        let edited = mail.edited().expect("changed").to_vec(message.as_bytes());
        assert!(edited == format!("B: 2\r\n{message}").into_bytes());
    }

    #[test]
    fn a_message_may_end_with_its_header() {
        let mut mail = Mail::new(b"A: 1", 100);
        assert_eq!(mail.raw_body(), None);
        mail.add_field(b"B: 2\r\n".to_vec(), true);
        assert_eq!(mail.edited().expect("changed").to_vec(b"A: 1"), b"A: 1\r\nB: 2\r\n");
    }
}
