//! FETCH responses, item by item.

use crate::encode::{self, number};
use crate::response::{end_line, separate};
use crate::types::{DateTime, FlagRef, ModSeq, Section, SeqNum, Uid, section_binary};
use std::num::NonZeroU32;

/// Writes one FETCH response.
///
/// The buffer is not borrowed between items, so the caller may flush it at any point, in particular to stream a body
/// after [`FetchWriter::body`].
///
/// `message-data = nz-number SP ("EXPUNGE" / ("FETCH" SP msg-att))` (RFC 3501 §9)
#[derive(Debug)]
#[must_use = "a FETCH response must be ended"]
pub struct FetchWriter {
    first: bool,
}

/// The item name under which message content is returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyName<'a> {
    /// `BODY[...]<origin>`; the origin is present for a partial fetch, and is echoed without the length.
    Section(&'a Section, Option<u64>),
    /// `RFC822`
    Rfc822,
    /// `RFC822.HEADER`
    Rfc822Header,
    /// `RFC822.TEXT`
    Rfc822Text,
    /// `BINARY[...]<origin>` (RFC 3516 §4.3)
    Binary(&'a [NonZeroU32], Option<u64>),
    /// `BINARY.SIZE[...]` (RFC 3516 §4.3), for [`FetchWriter::body_size`].
    BinarySize(&'a [NonZeroU32]),
}

impl FetchWriter {
    /// Begins the response for the message with this sequence number.
    pub fn begin(out: &mut Vec<u8>, message: SeqNum) -> Self {
        out.extend_from_slice(b"* ");
        number(out, u64::from(message.0.get()));
        out.extend_from_slice(b" FETCH (");
        Self { first: true }
    }

    /// Begins a UIDFETCH response, which replaces FETCH under UIDONLY (RFC 9586 §3).
    ///
    /// `message-data =/ nz-number SP ("UIDFETCH" SP msg-att)` (RFC 9586 §4), where the number is a UID.
    pub fn begin_uid(out: &mut Vec<u8>, uid: Uid) -> Self {
        out.extend_from_slice(b"* ");
        number(out, u64::from(uid.0.get()));
        out.extend_from_slice(b" UIDFETCH (");
        Self { first: true }
    }

    /// Ends the response.
    pub fn end(self, out: &mut Vec<u8>) {
        out.push(b')');
        end_line(out);
    }

    fn name(&mut self, out: &mut Vec<u8>, name: &[u8]) {
        separate(out, &mut self.first);
        out.extend_from_slice(name);
    }

    /// Appends `UID`.
    pub fn uid(&mut self, out: &mut Vec<u8>, uid: Uid) {
        self.name(out, b"UID ");
        number(out, u64::from(uid.0.get()));
    }

    /// Appends `FLAGS`.
    pub fn flags<'a>(&mut self, out: &mut Vec<u8>, flags: impl IntoIterator<Item = FlagRef<'a>>) {
        self.name(out, b"FLAGS ");
        encode::list(out, flags, |out, flag| flag.encode(out));
    }

    /// Appends `INTERNALDATE`.
    pub fn internal_date(&mut self, out: &mut Vec<u8>, date: DateTime) {
        self.name(out, b"INTERNALDATE ");
        date.encode(out);
    }

    /// Appends `RFC822.SIZE`, in bytes.
    pub fn rfc822_size(&mut self, out: &mut Vec<u8>, bytes: u64) {
        self.name(out, b"RFC822.SIZE ");
        number(out, bytes);
    }

    /// Appends a pre-encoded `ENVELOPE`.
    pub fn envelope(&mut self, out: &mut Vec<u8>, encoded: &[u8]) {
        self.name(out, b"ENVELOPE ");
        out.extend_from_slice(encoded);
    }

    /// Appends a pre-encoded `BODY`, the structure without extension data.
    pub fn body_without_extensions(&mut self, out: &mut Vec<u8>, encoded: &[u8]) {
        self.name(out, b"BODY ");
        out.extend_from_slice(encoded);
    }

    /// Appends a pre-encoded `BODYSTRUCTURE`.
    pub fn body_structure(&mut self, out: &mut Vec<u8>, encoded: &[u8]) {
        self.name(out, b"BODYSTRUCTURE ");
        out.extend_from_slice(encoded);
    }

    /// Appends `MODSEQ` (RFC 7162 §3.1.4).
    pub fn mod_seq(&mut self, out: &mut Vec<u8>, value: ModSeq) {
        self.name(out, b"MODSEQ (");
        number(out, value.get());
        out.push(b')');
    }

    /// Appends `EMAILID` (RFC 8474 §5.1).
    pub fn email_id(&mut self, out: &mut Vec<u8>, id: &str) {
        self.name(out, b"EMAILID ");
        object_id(out, id);
    }

    /// Appends `THREADID`, `NIL` for a server without threads (RFC 8474 §5.2).
    pub fn thread_id(&mut self, out: &mut Vec<u8>, id: Option<&str>) {
        self.name(out, b"THREADID ");
        match id {
            Some(id) => object_id(out, id),
            None => encode::nil(out),
        }
    }

    /// Appends `SAVEDATE`, or `NIL` if it is unknown (RFC 8514 §4.2).
    pub fn save_date(&mut self, out: &mut Vec<u8>, date: Option<DateTime>) {
        self.name(out, b"SAVEDATE ");
        match date {
            Some(date) => date.encode(out),
            None => encode::nil(out),
        }
    }

    /// Appends `PREVIEW`, or `NIL` if none is available (RFC 8970 §3.2).
    pub fn preview(&mut self, out: &mut Vec<u8>, text: Option<&str>) {
        self.name(out, b"PREVIEW ");
        encode::nstring(out, text.map(str::as_bytes));
    }

    /// Appends the name of a body item and the header of a literal of `bytes` bytes, which the caller writes next,
    /// unchanged.
    ///
    /// Empty content is sent as `""`, with nothing more to write, because clients hang after `{0}`.
    pub fn body(&mut self, out: &mut Vec<u8>, name: BodyName<'_>, bytes: u64) {
        self.body_name(out, name);
        if bytes == 0 {
            out.extend_from_slice(b"\"\"");
        } else {
            encode::literal_header(out, bytes);
        }
    }

    /// Like [`FetchWriter::body`], but with a literal8 header, for decoded content that contains NUL (RFC 3516 §4.3).
    pub fn body_with_nul(&mut self, out: &mut Vec<u8>, name: BodyName<'_>, bytes: u64) {
        self.body_name(out, name);
        out.push(b'~');
        encode::literal_header(out, bytes);
    }

    /// Appends the name of a body item and its size in bytes.
    pub fn body_size(&mut self, out: &mut Vec<u8>, name: BodyName<'_>, bytes: u64) {
        self.body_name(out, name);
        number(out, bytes);
    }

    /// Appends the name of a body item and `NIL`: there is no such part (RFC 3501 §6.4.5).
    pub fn no_body(&mut self, out: &mut Vec<u8>, name: BodyName<'_>) {
        self.body_name(out, name);
        encode::nil(out);
    }

    /// `"BODY" section ["<" number ">"] SP nstring` (RFC 3501 §9),
    /// `"BINARY" section-binary SP (nstring / literal8) / "BINARY.SIZE" section-binary SP number` (RFC 3516 §7)
    fn body_name(&mut self, out: &mut Vec<u8>, name: BodyName<'_>) {
        match name {
            BodyName::Section(section, origin) => {
                self.name(out, b"BODY");
                section.encode(out);
                origin_and_space(out, origin);
            }
            BodyName::Rfc822 => self.name(out, b"RFC822 "),
            BodyName::Rfc822Header => self.name(out, b"RFC822.HEADER "),
            BodyName::Rfc822Text => self.name(out, b"RFC822.TEXT "),
            BodyName::Binary(part, origin) => {
                self.name(out, b"BINARY");
                section_binary(out, part);
                origin_and_space(out, origin);
            }
            BodyName::BinarySize(part) => {
                self.name(out, b"BINARY.SIZE");
                section_binary(out, part);
                out.push(b' ');
            }
        }
    }
}

/// `["<" number ">"] SP`
fn origin_and_space(out: &mut Vec<u8>, origin: Option<u64>) {
    if let Some(origin) = origin {
        out.push(b'<');
        number(out, origin);
        out.push(b'>');
    }
    out.push(b' ');
}

/// `"(" objectid ")"` (RFC 8474 §7); invalid characters are dropped.
fn object_id(out: &mut Vec<u8>, id: &str) {
    out.push(b'(');
    out.extend(id.bytes().filter(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')));
    out.push(b')');
}
