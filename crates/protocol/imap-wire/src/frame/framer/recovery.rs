//! Rejects a command and skips the rest of it, so that none of it is interpreted as another command.

use super::{Framer, State, take, trailing_literal};
use crate::command::Literal;
use crate::error::WireError;
use crate::found::Found;
use crate::frame::{Event, Recovery, Rejection};
use crate::parse::{self, Explained};
use crate::types::Tag;
use zeroize::Zeroizing;

/// Maximum length of a literal header at the end of a line: `~{`, twenty digits, `+}` and CRLF.
const HEADER_BYTES_MAX: usize = 26;

impl Framer {
    /// Rejects the command. A non-synchronising literal is skipped if it is small enough; a synchronising one is never
    /// sent.
    pub(super) fn reject(
        &mut self,
        error: impl Into<Explained>,
        announced: Option<Literal>,
    ) -> Event<'static> {
        let Explained { error, found } = error.into();
        let tag = self.tag();
        self.reset();
        let recovery = match announced {
            Some(literal) if literal.synchronising => Recovery::Resume,
            Some(literal) if literal.bytes > self.limits.skip_bytes_max => {
                self.state = State::Closed;
                Recovery::Close
            }
            Some(literal) => {
                self.skip(literal.bytes);
                Recovery::Resume
            }
            None => Recovery::Resume,
        };
        Event::Rejected(Rejection { tag, error, found, recovery })
    }

    /// Rejects a command in the middle of an overlong line. The rest of the line and any literal that it announces are
    /// skipped, so none of it is ever interpreted as a command.
    pub(super) fn reject_mid_line(&mut self, error: WireError) -> Event<'static> {
        if self.limits.skip_bytes_max == 0 {
            return self.close(error);
        }
        let tag = self.tag();
        let line = self.buffer.get(self.line_start..).unwrap_or_default();
        // A literal header may start here and end in the skipped bytes.
        let end = Zeroizing::new(end_of(line).to_vec());
        self.reset();
        self.buffer.extend_from_slice(&end);
        self.state = State::SkipLine { budget: self.limits.skip_bytes_max };
        Event::Rejected(Rejection { tag, error, found: Found::Omitted, recovery: Recovery::Resume })
    }

    /// Skips a literal and what follows it, which is at least one line.
    pub(super) fn skip(&mut self, bytes: u64) {
        let line_bytes_max = crate::encode::as_u64(self.limits.line_bytes_max);
        self.state =
            State::SkipLiteral { left: bytes, budget: self.limits.skip_bytes_max.max(line_bytes_max) };
    }

    pub(super) fn skip_literal(
        &mut self,
        input: &mut &[u8],
        left: u64,
        budget: u64,
    ) -> Option<Option<Event<'static>>> {
        let taken = usize::try_from(left).map_or(input.len(), |left| left.min(input.len()));
        take(input, taken);
        let left = left - crate::encode::as_u64(taken);
        self.state = match left {
            0 => State::SkipLine { budget },
            left => State::SkipLiteral { left, budget },
        };
        (left == 0).then_some(None)
    }

    /// Skips a line, keeping only its end, which may announce another literal.
    pub(super) fn skip_line(&mut self, input: &mut &[u8], budget: u64) -> Option<Option<Event<'static>>> {
        let line_feed = input.iter().position(|byte| *byte == b'\n');
        let taken = line_feed.map_or(input.len(), |position| position + 1);
        let Some(budget) = budget.checked_sub(crate::encode::as_u64(taken)) else {
            self.buffer.clear();
            return Some(Some(self.close(WireError::LineTooLong)));
        };
        self.state = State::SkipLine { budget };
        self.keep_end(take(input, taken));
        line_feed?;
        let header = trailing_literal(&self.buffer).filter(|literal| !literal.synchronising);
        self.reset();
        let Some(literal) = header else {
            return Some(None);
        };
        let Some(budget) = budget.checked_sub(literal.bytes) else {
            return Some(Some(self.close(WireError::LiteralTooLarge)));
        };
        self.state = State::SkipLiteral { left: literal.bytes, budget };
        Some(None)
    }

    /// Keeps just enough of the line's end to hold a literal header.
    fn keep_end(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(end_of(bytes));
        let excess = self.buffer.len().saturating_sub(HEADER_BYTES_MAX);
        self.buffer.drain(..excess);
    }

    fn close(&mut self, error: WireError) -> Event<'static> {
        let tag = self.tag();
        self.reset();
        self.state = State::Closed;
        Event::Rejected(Rejection { tag, error, found: Found::Omitted, recovery: Recovery::Close })
    }

    /// Returns the tag of the current command. A non-command line has none, since it may be a password.
    fn tag(&mut self) -> Option<Tag> {
        match self.state {
            State::Line => None,
            _ => self.append_tag.take().or_else(|| parse::tag_of(&self.buffer)),
        }
    }
}

/// Returns just enough of a line's end to hold a literal header.
fn end_of(line: &[u8]) -> &[u8] {
    let spare = line.len().saturating_sub(HEADER_BYTES_MAX);
    line.get(spare..).unwrap_or_default()
}
