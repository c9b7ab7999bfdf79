//! MIME parts (RFC 5703 §3), their replacements and their decoded text.

use std::cell::OnceCell;
use std::ops::Range;

use bytes::Bytes;
use mail_message::entity::{Entity, entities, html_text};
use mail_message::{PartKind, Span, TextDecoder};

use super::Mail;

/// How much of a body is decoded at a time.
const PIECE_BYTES: usize = 16 << 10;

/// A script's replacement for a part.
#[derive(Debug)]
pub(super) struct Replacement {
    pub bytes: Bytes,
    entity: Entity,
}

/// The lazily decoded text of a part.
#[derive(Debug, Default)]
pub(super) struct PartText {
    decoded: OnceCell<String>,
    /// Without markup.
    shown: OnceCell<String>,
}

/// A view of a part, or of its replacement.
#[derive(Clone, Copy)]
pub(crate) struct PartView<'s> {
    bytes: &'s [u8],
    entity: &'s Entity,
}

impl<'s> PartView<'s> {
    /// Returns the header with its blank line.
    pub fn header(&self) -> &'s [u8] {
        self.entity.header.of(self.bytes)
    }

    /// Returns the undecoded body.
    pub fn body(&self) -> &'s [u8] {
        self.entity.body.of(self.bytes)
    }

    pub fn kind(&self) -> PartKind {
        self.entity.kind
    }

    /// Returns whether the transfer encoding and charset are supported.
    pub fn is_readable(&self) -> bool {
        TextDecoder::knows(self.entity.encoding, self.charset())
    }

    fn charset(&self) -> &'s [u8] {
        self.entity.names.get(2).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns whether the part matches a `body :content` type (RFC 5173 §5.2).
    pub fn is_of(&self, wanted: &[u8]) -> bool {
        let [main, sub, _] = &self.entity.names;
        match wanted.iter().position(|byte| *byte == b'/') {
            _ if wanted.is_empty() => true,
            None => main.eq_ignore_ascii_case(wanted),
            Some(slash) => {
                let (wanted_main, wanted_sub) = wanted.split_at(slash);
                main.eq_ignore_ascii_case(wanted_main)
                    && wanted_sub.get(1..).is_some_and(|wanted| sub.eq_ignore_ascii_case(wanted))
            }
        }
    }

    fn is_html(&self) -> bool {
        self.entity.names.get(..2) == Some(&[b"text".to_vec(), b"html".to_vec()])
    }

    fn decoded(&self, bytes_max: usize) -> String {
        let mut decoder = if self.is_html() {
            TextDecoder::for_html(self.entity.encoding, self.charset())
        } else {
            TextDecoder::new(self.entity.encoding, self.charset())
        };
        let mut text = String::new();
        for piece in self.body().chunks(PIECE_BYTES) {
            decoder.push(piece, &mut text);
            if text.len() > bytes_max {
                text.truncate(text.floor_char_boundary(bytes_max));
                return text;
            }
        }
        decoder.finish(&mut text);
        text.truncate(text.floor_char_boundary(bytes_max));
        text
    }
}

impl Mail<'_> {
    fn parts(&self) -> &[Entity] {
        self.parts.get_or_init(|| entities(self.bytes()))
    }

    /// Returns the index after a part's subtree.
    pub fn next_part(&self, index: usize) -> usize {
        self.parts().get(index).map_or(index + 1, |part| part.next)
    }

    /// Returns a part, unless an ancestor was replaced.
    pub fn part(&self, index: usize) -> Option<PartView<'_>> {
        let entity = self.parts().get(index)?;
        let around = self.replaced.range(..index).next_back();
        if around.is_some_and(|(around, _)| index < self.next_part(*around)) {
            return None;
        }
        Some(match self.replaced.get(&index) {
            Some(replacement) => PartView { bytes: &replacement.bytes, entity: &replacement.entity },
            None => PartView { bytes: self.bytes(), entity },
        })
    }

    /// Returns the decoded text of a part (RFC 5173 §5.2), without markup if `is_shown` (§5.3). Both are cached.
    pub fn part_text(&self, index: usize, is_shown: bool) -> &str {
        let texts = self.texts.get_or_init(|| self.parts().iter().map(|_| PartText::default()).collect());
        let (Some(text), Some(part)) = (texts.get(index), self.part(index)) else {
            return "";
        };
        let decoded = text.decoded.get_or_init(|| {
            let decoded = part.decoded(self.text_bytes_left.get());
            self.text_bytes_left.set(self.text_bytes_left.get() - decoded.len());
            decoded
        });
        if is_shown && part.is_html() { text.shown.get_or_init(|| html_text(decoded)) } else { decoded }
    }

    /// Returns a part's span, header included.
    pub(super) fn span_of(&self, index: usize) -> Option<Range<usize>> {
        let part = self.parts().get(index)?;
        let wide = |at: u32| usize::try_from(at).unwrap_or(usize::MAX);
        Some(wide(part.header.start())..wide(part.body.end()))
    }

    /// Returns the indexes of parts that no longer exist because an ancestor was replaced.
    pub fn removed_parts(&self) -> Vec<usize> {
        let indices = 0..self.parts().len();
        indices.filter(|index| self.part(*index).is_none()).collect()
    }

    /// Replaces a part with an entity (header, blank line, body). Returns whether it has subparts, which are only
    /// visible once the message is parsed again.
    pub fn replace_part(&mut self, index: usize, bytes: Vec<u8>) -> bool {
        let next = self.next_part(index);
        let mut entities = entities(&bytes).into_iter();
        let Some(entity) = entities.next() else {
            return false;
        };
        let has_parts = entities.next().is_some();
        self.replaced.retain(|inside, _| !(index..next).contains(inside));
        let bytes = bytes.into();
        self.replaced.insert(index, Replacement { bytes, entity });
        if let Some(text) = self.texts.get_mut().and_then(|texts| texts.get_mut(index)) {
            *text = PartText::default();
        }
        self.is_edited = true;
        has_parts
    }

    /// Returns the preamble and epilogue of a multipart (RFC 5173 §5.2).
    pub fn preamble_and_epilogue(&self, index: usize) -> [&[u8]; 2] {
        let Some(whole) = self.parts().get(index) else {
            return [b"", b""];
        };
        let bytes = self.bytes();
        let inside = self.parts().get(index + 1..whole.next).unwrap_or_default();
        let (Some(first), Some(end)) = (inside.first(), inside.iter().map(|part| part.body.end()).max())
        else {
            return [whole.body.of(bytes), b""];
        };
        let before = Span::new(whole.body.start(), first.header.start()).of(bytes);
        let behind = Span::new(end, whole.body.end()).of(bytes);
        [without_last_line(before), without_delimiter(behind)]
    }
}

/// Strips the delimiter line before the first part.
fn without_last_line(text: &[u8]) -> &[u8] {
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    let end = memchr::memrchr(b'\n', text).map_or(0, |end| end + 1);
    text.get(..end).unwrap_or_default()
}

/// Strips the closing delimiter line and the line ending before it.
fn without_delimiter(text: &[u8]) -> &[u8] {
    let start = memchr::memmem::find(text, b"--").unwrap_or(text.len());
    let text = text.get(start..).unwrap_or_default();
    let end = memchr::memchr(b'\n', text).map_or(text.len(), |end| end + 1);
    text.get(end..).unwrap_or_default()
}
