//! Framing of the messages of an APPEND, which are streamed instead of buffered.

use super::{Framer, LiteralWrapper, State, take};
use crate::command::{Append, Literal, MessageData};
use crate::error::WireError;
use crate::found::Found;
use crate::frame::Event;
use crate::parse::{Explained, append};
use zeroize::Zeroizing;

impl Framer {
    pub(super) fn message_announced(&mut self, append: Append, tail_bytes: usize) -> Event<'static> {
        if let Some(rejected) = self.begin_message(append.message.data, tail_bytes) {
            return rejected;
        }
        self.append_tag = Some(append.tag.clone());
        Event::Append(append)
    }

    /// Starts a message: either its literal, or its part list, which occupies the last `tail_bytes` bytes of the line.
    fn begin_message(&mut self, data: MessageData, tail_bytes: usize) -> Option<Event<'static>> {
        match data {
            MessageData::Literal { literal, utf8 } => {
                self.begin_literal(literal, if utf8 { LiteralWrapper::Utf8 } else { LiteralWrapper::Nothing })
            }
            MessageData::Parts => {
                self.begin_parts(tail_bytes);
                None
            }
        }
    }

    /// Starts a message or text part literal, which the caller has yet to accept, or rejects the command.
    pub(super) fn begin_literal(
        &mut self,
        literal: Literal,
        within: LiteralWrapper,
    ) -> Option<Event<'static>> {
        if self.exceeds_non_synchronising_limit(literal) {
            return Some(self.reject(WireError::LiteralTooLarge, Some(literal)));
        }
        self.buffer = Zeroizing::new(Vec::new());
        self.line_start = 0;
        self.state = State::Undecided { literal, within };
        None
    }

    pub(super) fn take_body<'i>(&mut self, input: &mut &'i [u8]) -> Option<Event<'i>> {
        let State::Body { left, nul, .. } = &mut self.state else {
            return None;
        };
        if input.is_empty() {
            return None;
        }
        let taken = usize::try_from(*left).map_or(input.len(), |left| left.min(input.len()));
        let chunk = take(input, taken);
        *left -= crate::encode::as_u64(taken);
        *nul |= memchr::memchr(0, chunk).is_some();
        Some(Event::Body(chunk))
    }

    /// Handles the line that follows a message's bytes.
    pub(super) fn after_body(
        &mut self,
        within: LiteralWrapper,
        header: Option<Literal>,
    ) -> Option<Event<'static>> {
        match within {
            LiteralWrapper::Nothing => Some(self.after_message(0)),
            LiteralWrapper::Utf8 if self.buffer.starts_with(b")") => Some(self.after_message(1)),
            LiteralWrapper::Utf8Part if self.buffer.starts_with(b")") => {
                self.continue_parts(1);
                None
            }
            LiteralWrapper::Utf8 | LiteralWrapper::Utf8Part => {
                Some(self.reject(WireError::syntax("a closing parenthesis"), header))
            }
            LiteralWrapper::Parts => {
                self.continue_parts(0);
                None
            }
        }
    }

    /// Handles what follows a message, from offset `start` of the line: the end of the command or another message.
    pub(super) fn after_message(&mut self, start: usize) -> Event<'static> {
        let rest = self.buffer.get(start..).unwrap_or_default();
        if append::is_end(rest, self.options) {
            self.reset();
            return Event::AppendEnd;
        }
        let header = self.literal_of_line();
        let found = Found::at(rest);
        match append::another(rest, self.options) {
            Ok((message, tail_bytes)) => match self.begin_message(message.data, tail_bytes) {
                Some(rejected) => rejected,
                None => Event::AppendAnother(message),
            },
            Err(_) if header.is_none() => {
                let error = WireError::syntax("another message or the end of the line");
                self.reject(Explained { error, found }, None)
            }
            Err(error) => self.reject(error, header),
        }
    }
}
