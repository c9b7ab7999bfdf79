//! Framing of CATENATE part lists (RFC 4469).

use super::{Framer, LiteralWrapper, State};
use crate::frame::Event;
use crate::parse::append::{self, Part};

/// Progress through a CATENATE part list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct PartsCursor {
    /// Offset of the next part in the buffered line.
    pub(super) offset: usize,
    /// Whether the current part is the first, which has no leading space.
    is_first: bool,
}

impl Framer {
    /// Starts a part list that occupies the last `tail_bytes` bytes of the line.
    pub(super) fn begin_parts(&mut self, tail_bytes: usize) {
        self.parts = PartsCursor { offset: self.buffer.len().saturating_sub(tail_bytes), is_first: true };
        self.state = State::Parts;
    }

    /// Continues with the part that begins at offset `start` of the line.
    pub(super) fn continue_parts(&mut self, start: usize) {
        self.parts = PartsCursor { offset: start, is_first: false };
        self.state = State::Parts;
    }

    /// Emits the next part, or the end of the list.
    pub(super) fn next_part(&mut self) -> Option<Event<'static>> {
        let line = self.buffer.get(self.parts.offset..).unwrap_or_default();
        let (part, tail_bytes) = match append::next_part(line, self.options, self.parts.is_first) {
            Ok(next) => next,
            Err(error) => {
                let header = self.literal_of_line();
                return Some(self.reject(error, header));
            }
        };
        let offset = self.buffer.len().saturating_sub(tail_bytes);
        match part {
            Part::Url(url) => {
                self.continue_parts(offset);
                Some(Event::Url(url))
            }
            Part::UrlLiteral(literal) => self.argument_announced(literal, |left| State::PartLiteral { left }),
            Part::Text { literal, utf8 } => {
                let within = if utf8 { LiteralWrapper::Utf8Part } else { LiteralWrapper::Parts };
                let rejected = self.begin_literal(literal, within);
                Some(rejected.unwrap_or(Event::Text(literal)))
            }
            Part::End => {
                self.parts.offset = offset;
                self.state = State::AfterParts;
                Some(Event::PartsEnd)
            }
        }
    }
}
