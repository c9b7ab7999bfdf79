//! One field of a header.

use std::cell::OnceCell;
use std::ops::Range;

use mail_message::entity::{FieldAddress, HeaderField, header_fields};

/// A header field, either a span of the message or added by a script.
#[derive(Debug, Clone)]
pub(crate) struct Field {
    bytes: FieldSource,
    name_len: usize,
    text: OnceCell<Box<str>>,
    addresses: OnceCell<Box<[FieldAddress]>>,
}

#[derive(Debug, Clone)]
enum FieldSource {
    At(Range<usize>),
    Own(Box<[u8]>),
}

impl Field {
    pub fn given(span: Range<usize>, name_len: usize) -> Self {
        Self { bytes: FieldSource::At(span), name_len, text: OnceCell::new(), addresses: OnceCell::new() }
    }

    pub fn made(bytes: Vec<u8>, name_len: usize) -> Self {
        Self {
            bytes: FieldSource::Own(bytes.into()),
            name_len,
            text: OnceCell::new(),
            addresses: OnceCell::new(),
        }
    }

    /// Returns the field's span, unless a script added it.
    pub fn span(&self) -> Option<Range<usize>> {
        match &self.bytes {
            FieldSource::At(span) => Some(span.clone()),
            FieldSource::Own(_) => None,
        }
    }

    pub fn raw<'s>(&'s self, message: &'s [u8]) -> &'s [u8] {
        match &self.bytes {
            FieldSource::At(span) => message.get(span.clone()).unwrap_or_default(),
            FieldSource::Own(bytes) => bytes,
        }
    }

    /// Returns whether the field has this name; a line without a colon has none.
    pub fn is(&self, name: &[u8], message: &[u8]) -> bool {
        self.name_len == name.len()
            && self.name_len > 0
            && self.raw(message).get(..self.name_len).is_some_and(|own| own.eq_ignore_ascii_case(name))
    }

    pub fn text<'s>(&'s self, message: &[u8]) -> &'s str {
        self.text.get_or_init(|| {
            let field = parsed(self.raw(message));
            field.map(|field| field.text()).unwrap_or_default().into()
        })
    }

    pub fn addresses<'s>(&'s self, message: &[u8]) -> &'s [FieldAddress] {
        self.addresses.get_or_init(|| {
            let field = parsed(self.raw(message));
            field.map(|field| field.addresses()).unwrap_or_default().into()
        })
    }
}

/// Parses a raw field.
pub(crate) fn parsed(raw: &[u8]) -> Option<HeaderField<'_>> {
    header_fields(raw).next()
}

/// `field-name = 1*ftext` (RFC 5322 §2.2)
pub(crate) fn is_field_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_graphic() && *byte != b':')
}
