//! The framing state machine.

use crate::command::Literal;
use crate::error::WireError;
use crate::frame::{Event, Frame, Limits};
use crate::parse::append::{self, Announced};
use crate::parse::{self, ParseOptions};
use crate::types::Tag;
use std::fmt;
use std::mem;
use zeroize::Zeroizing;

mod message;
mod parts;
mod recovery;

use parts::PartsCursor;

/// Initial buffer capacity, enough for most commands.
const BUFFER_BYTES_MIN: usize = 128;

/// Splits a client's byte stream into [`Event`]s.
///
/// It buffers only the current command and owns no memory between commands. It never reads past the event that it
/// returns, so the caller may change limits, options or the meaning of the next line between two events, however much
/// the client has pipelined.
pub struct Framer {
    limits: Limits,
    options: ParseOptions,
    state: State,
    /// The command so far, or the line so far.
    buffer: Zeroizing<Vec<u8>>,
    /// Offset of the current line in `buffer`.
    line_start: usize,
    /// The tag of the APPEND in progress.
    append_tag: Option<Tag>,
    /// Progress through a CATENATE part list.
    parts: PartsCursor,
}

impl fmt::Debug for Framer {
    /// Shows only the buffer's length, since its contents may be a password.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = formatter.debug_struct("Framer");
        shown.field("state", &self.state).field("held_bytes", &self.buffer.len()).finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// In a line of a command.
    Command,
    /// In an argument literal.
    Literal { left: usize },
    /// In a line that is not a command.
    Line,
    /// At a message that the caller has yet to accept or refuse.
    Undecided { literal: Literal, within: LiteralWrapper },
    /// In a message or a CATENATE text part.
    Body { left: u64, within: LiteralWrapper, nul: bool },
    /// In the line that follows a message or a CATENATE text part.
    AfterBody { within: LiteralWrapper },
    /// At the next CATENATE part, in the buffered line.
    Parts,
    /// In an argument literal of a CATENATE part.
    PartLiteral { left: usize },
    /// In the line that follows an argument literal of a CATENATE part.
    PartLine,
    /// After the last CATENATE part, in the buffered line.
    AfterParts,
    /// In a literal of a rejected command, after which up to `budget` more bytes are skipped.
    SkipLiteral { left: u64, budget: u64 },
    /// In a line of a rejected command, of which up to `budget` more bytes are skipped.
    SkipLine { budget: u64 },
    /// No more events.
    Closed,
}

/// The syntax that encloses a message literal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LiteralWrapper {
    Nothing,
    /// `UTF8 (...)`
    Utf8,
    /// `CATENATE (...)`
    Parts,
    /// `CATENATE (UTF8 (...))`
    Utf8Part,
}

impl Framer {
    /// Returns a framer at the beginning of a command.
    pub fn new(limits: Limits, options: ParseOptions) -> Self {
        Self {
            limits,
            options,
            state: State::Command,
            buffer: Zeroizing::new(Vec::new()),
            line_start: 0,
            append_tag: None,
            parts: PartsCursor::default(),
        }
    }

    /// Changes the limits, at login and at UNAUTHENTICATE.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Changes how APPEND arguments are parsed, at ENABLE.
    pub fn set_options(&mut self, options: ParseOptions) {
        self.options = options;
    }

    /// Makes the next line an [`Event::Line`], for a SASL response. The end of IDLE is framed as an ordinary command,
    /// so that a command sent in its place is framed together with its literals.
    ///
    /// Call this between commands, that is after an [`Event::Command`] or an [`Event::Line`].
    pub fn expect_line(&mut self) {
        if self.state == State::Command && self.buffer.is_empty() {
            self.state = State::Line;
        }
    }

    /// Returns whether the framer has stopped: it emits no more events and consumes no more bytes. A caller that kept
    /// reading for it would buffer without bound.
    pub fn is_closed(&self) -> bool {
        self.state == State::Closed
    }

    /// Returns whether a command or other line has been partially read.
    pub fn has_partial_command(&self) -> bool {
        !matches!(self.state, State::Command | State::Line) || !self.buffer.is_empty()
    }

    /// Accepts the announced message, whose bytes follow as [`Event::Body`]. The caller sends `+` if the literal is
    /// synchronising.
    pub fn accept_message(&mut self) {
        if let State::Undecided { literal, within } = self.state {
            self.state = State::Body { left: literal.bytes, within, nul: false };
        }
    }

    /// Refuses the announced message and ends the APPEND.
    ///
    /// Returns the number of bytes that the client will send regardless, which are skipped: zero if it waits for `+`.
    /// The caller closes the connection if that is more than it is willing to read.
    pub fn refuse_message(&mut self) -> u64 {
        let coming = match self.state {
            State::Undecided { literal, .. } => Some(literal),
            State::Parts | State::AfterParts => self.literal_of_line(),
            _ => return 0,
        };
        self.reset();
        match coming {
            Some(literal) if !literal.synchronising => {
                self.skip(literal.bytes);
                literal.bytes
            }
            _ => 0,
        }
    }

    /// Consumes bytes from the front of `input` up to and including the next event.
    ///
    /// Returns `None` when `input` is exhausted, when a message has yet to be accepted or refused, or after an event
    /// that closes the connection.
    pub fn advance<'i>(&mut self, input: &mut &'i [u8]) -> Option<Event<'i>> {
        loop {
            let event = match self.state {
                State::Command | State::Line | State::AfterBody { .. } | State::PartLine => {
                    match self.take_line(input)? {
                        Ok(()) => self.line_complete(),
                        Err(error) => Some(self.reject_mid_line(error)),
                    }
                }
                State::Literal { left } | State::PartLiteral { left } => self.take_literal(input, left)?,
                State::Body { left: 0, within, nul } => {
                    self.state = State::AfterBody { within };
                    Some(Event::BodyEnd { nul })
                }
                State::Parts => self.next_part(),
                State::AfterParts => Some(self.after_message(self.parts.offset)),
                State::Body { .. } => self.take_body(input).map(Some)?,
                State::SkipLiteral { left, budget } => self.skip_literal(input, left, budget)?,
                State::SkipLine { budget } => self.skip_line(input, budget)?,
                State::Undecided { .. } | State::Closed => return None,
            };
            if event.is_some() {
                return event;
            }
        }
    }

    /// Moves bytes of a line into the buffer. Returns `Some(Ok)` once its LF has arrived.
    fn take_line(&mut self, input: &mut &[u8]) -> Option<Result<(), WireError>> {
        let line_feed = input.iter().position(|byte| *byte == b'\n');
        let mut left = line_feed.map_or(input.len(), |position| position + 1);
        // Buffer what fits even if the line is too long, so that the tag and the command name are known.
        let (line_remaining, command_remaining) = self.remaining(self.limits);
        left -= self.take_up_to(input, left.min(line_remaining).min(command_remaining));
        if left > 0 && self.is_id() {
            let (line_remaining, command_remaining) = self.remaining(self.limits.for_id());
            left -= self.take_up_to(input, left.min(line_remaining).min(command_remaining));
        }
        if left > 0 {
            let line_is_shorter =
                self.limits.line_bytes_max.saturating_add(self.line_start) <= self.limits.command_bytes_max;
            return Some(Err(if line_is_shorter {
                WireError::LineTooLong
            } else {
                WireError::CommandTooLong
            }));
        }
        line_feed.map(|_| Ok(()))
    }

    /// Returns the remaining capacity of the current line and of the command, in bytes.
    fn remaining(&self, limits: Limits) -> (usize, usize) {
        let line_bytes = self.buffer.len() - self.line_start;
        (
            limits.line_bytes_max.saturating_sub(line_bytes),
            limits.command_bytes_max.saturating_sub(self.buffer.len()),
        )
    }

    /// Returns whether the current command is ID. Only checks if ID has different limits.
    fn is_id(&self) -> bool {
        self.state == State::Command && self.limits != self.limits.for_id() && parse::is_id(&self.buffer)
    }

    /// Moves `length` bytes into the buffer and returns `length`.
    fn take_up_to(&mut self, input: &mut &[u8], length: usize) -> usize {
        self.keep(take(input, length));
        length
    }

    /// Appends to the buffer. Grows it manually and zeroises the old allocation, because a `Vec` reallocation would
    /// leave passwords in freed memory.
    fn keep(&mut self, bytes: &[u8]) {
        let length = self.buffer.len() + bytes.len();
        if length > self.buffer.capacity() {
            let mut grown = Vec::with_capacity(length.next_power_of_two().max(BUFFER_BYTES_MIN));
            grown.extend_from_slice(&self.buffer);
            self.buffer = Zeroizing::new(grown);
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Handles a complete line in the buffer.
    fn line_complete(&mut self) -> Option<Event<'static>> {
        let line = self.buffer.get(self.line_start..).unwrap_or_default();
        let header = if self.state == State::Line { None } else { trailing_literal(line) };
        if let Err(error) = check_line(line) {
            return Some(self.reject(error, header));
        }
        match (self.state, header) {
            (State::Line, _) => {
                let length = self.buffer.len().saturating_sub(2);
                self.buffer.truncate(length);
                Some(Event::Line(self.take_frame()))
            }
            (State::AfterBody { within }, header) => self.after_body(within, header),
            (State::PartLine, _) => {
                self.state = State::Parts;
                None
            }
            (_, None) => Some(self.whole_line()),
            (_, Some(literal)) => self.literal_announced(literal),
        }
    }

    /// A line that announces no literal is a complete command, or an APPEND whose CATENATE parts are all URLs.
    fn whole_line(&mut self) -> Event<'static> {
        match append::announced(&self.buffer, self.options) {
            Ok(Announced::Message(append, tail_bytes)) => self.message_announced(append, tail_bytes),
            Ok(Announced::Argument) | Err(_) => Event::Command(self.take_frame()),
        }
    }

    fn literal_announced(&mut self, literal: Literal) -> Option<Event<'static>> {
        match append::announced(&self.buffer, self.options) {
            Err(error) => Some(self.reject(error, Some(literal))),
            Ok(Announced::Message(append, tail_bytes)) => Some(self.message_announced(append, tail_bytes)),
            Ok(Announced::Argument) => self.argument_announced(literal, |left| State::Literal { left }),
        }
    }

    /// Starts a buffered argument literal, in the state that `within` returns.
    fn argument_announced(
        &mut self,
        literal: Literal,
        within: impl FnOnce(usize) -> State,
    ) -> Option<Event<'static>> {
        let limits = if self.is_id() { self.limits.for_id() } else { self.limits };
        let (_, remaining) = self.remaining(limits);
        let left = usize::try_from(literal.bytes).unwrap_or(usize::MAX);
        let too_large = literal.bytes > self.limits.literal_bytes_max || left > remaining;
        if literal.binary && !parse::takes_literal8(&self.buffer) {
            return Some(self.reject(WireError::LiteralForbidden, Some(literal)));
        }
        if too_large || self.exceeds_non_synchronising_limit(literal) {
            return Some(self.reject(WireError::LiteralTooLarge, Some(literal)));
        }
        self.state = within(left);
        literal.synchronising.then_some(Event::Continue)
    }

    /// RFC 7888 §5: with LITERAL-, a large literal must be synchronising.
    fn exceeds_non_synchronising_limit(&self, literal: Literal) -> bool {
        !literal.synchronising && literal.bytes > self.limits.non_synchronising_bytes_max
    }

    fn take_literal(&mut self, input: &mut &[u8], left: usize) -> Option<Option<Event<'static>>> {
        let taken = left.min(input.len());
        self.keep(take(input, taken));
        let left = left - taken;
        let is_part = matches!(self.state, State::PartLiteral { .. });
        if left > 0 {
            self.state = if is_part { State::PartLiteral { left } } else { State::Literal { left } };
            return None;
        }
        self.line_start = self.buffer.len();
        self.state = if is_part { State::PartLine } else { State::Command };
        Some(None)
    }

    /// Returns the literal that the line announces at its end.
    fn literal_of_line(&self) -> Option<Literal> {
        trailing_literal(self.buffer.get(self.line_start..).unwrap_or_default())
    }

    /// Takes the buffer, so that an idle session owns no memory.
    fn take_frame(&mut self) -> Frame {
        let bytes = mem::take(&mut self.buffer);
        self.reset();
        Frame(bytes)
    }

    fn reset(&mut self) {
        self.buffer = Zeroizing::new(Vec::new());
        self.line_start = 0;
        self.append_tag = None;
        self.state = State::Command;
    }
}

/// Splits the first `length` bytes off `input`.
fn take<'i>(input: &mut &'i [u8], length: usize) -> &'i [u8] {
    let (taken, rest) = input.split_at_checked(length).unwrap_or((input, &[]));
    *input = rest;
    taken
}

/// Finds a literal header at the end of a line. What precedes it is irrelevant: such a line can only continue with a
/// literal.
fn trailing_literal(line: &[u8]) -> Option<Literal> {
    if !line.ends_with(b"}\r\n") {
        return None;
    }
    let brace = line.iter().rposition(|byte| *byte == b'{')?;
    let start = match brace.checked_sub(1) {
        Some(before) if line.get(before) == Some(&b'~') => before,
        _ => brace,
    };
    parse::literal_header(line.get(start..)?)
        .ok()
        .filter(|(rest, _)| rest.is_empty())
        .map(|(_, literal)| literal)
}

/// Rejects NUL, bare CR and bare LF anywhere in a line.
fn check_line(line: &[u8]) -> Result<(), WireError> {
    let Some(text) = line.strip_suffix(b"\r\n") else {
        return Err(WireError::BareLineFeed);
    };
    if text.contains(&0) {
        return Err(WireError::Nul);
    }
    if text.contains(&b'\r') { Err(WireError::BareCarriageReturn) } else { Ok(()) }
}
