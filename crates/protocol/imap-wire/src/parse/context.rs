//! State shared by the parsers: the session's options, the recorded leniencies, and error helpers.

use crate::command::{Leniencies, Leniency};
use crate::error::WireError;
use crate::found::Found;
use crate::parse::ParseOptions;
use nom::error::{ErrorKind, ParseError};
use std::cell::Cell;

/// Maximum nesting depth of parentheses in a command.
pub(crate) const LIST_DEPTH_MAX: usize = 32;

/// A parser result: the remaining input and a value.
pub(crate) type Parsed<'a, T> = nom::IResult<&'a [u8], T, Failure<'a>>;

/// A parse error and its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Failure<'a> {
    /// The input that did not match.
    pub(crate) rest: &'a [u8],
    /// The cause.
    pub(crate) error: WireError,
}

impl<'a> ParseError<&'a [u8]> for Failure<'a> {
    fn from_error_kind(rest: &'a [u8], _: ErrorKind) -> Self {
        Self { rest, error: WireError::syntax("other arguments") }
    }

    /// Of two failed alternatives, the one that consumed more input has the better error.
    fn append(_: &'a [u8], _: ErrorKind, other: Self) -> Self {
        other
    }

    fn or(self, other: Self) -> Self {
        if self.rest.len() < other.rest.len() { self } else { other }
    }
}

/// Per-command parser state.
pub(crate) struct Context {
    options: ParseOptions,
    leniencies: Cell<Leniencies>,
}

impl Context {
    pub(crate) fn new(options: ParseOptions) -> Self {
        Self { options, leniencies: Cell::default() }
    }

    pub(crate) fn options(&self) -> ParseOptions {
        self.options
    }

    pub(crate) fn leniencies(&self) -> Leniencies {
        self.leniencies.get()
    }

    /// Records a tolerated grammar violation at `rest`. In strict mode, fails unrecoverably instead.
    pub(crate) fn tolerate<'a>(
        &self,
        leniency: Leniency,
        rest: &'a [u8],
    ) -> Result<(), nom::Err<Failure<'a>>> {
        if self.options.strict {
            return Err(fail(rest, WireError::syntax("strict syntax")));
        }
        self.leniencies.set(self.leniencies.get().with(leniency));
        Ok(())
    }
}

/// Returns an unrecoverable error: no alternative is tried.
pub(crate) fn fail(rest: &[u8], error: WireError) -> nom::Err<Failure<'_>> {
    nom::Err::Failure(Failure { rest, error })
}

/// Returns a recoverable error that names what was expected; an alternative may still match.
pub(crate) fn expected<'a>(rest: &'a [u8], expected: &'static str) -> nom::Err<Failure<'a>> {
    nom::Err::Error(Failure { rest, error: WireError::syntax(expected) })
}

/// Runs `parser`, and reports `what` as expected if it does not match.
pub(crate) fn expect<'a, T>(
    what: &'static str,
    input: &'a [u8],
    parser: impl FnOnce(&'a [u8]) -> Parsed<'a, T>,
) -> Parsed<'a, T> {
    parser(input).map_err(|error| match error {
        nom::Err::Error(Failure { error: WireError::Syntax { .. }, .. }) => expected(input, what),
        other => other,
    })
}

/// The cause of a parse failure, with the offending input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Explained {
    pub(crate) error: WireError,
    pub(crate) found: Found,
}

impl From<WireError> for Explained {
    fn from(error: WireError) -> Self {
        Self { error, found: Found::Omitted }
    }
}

/// Converts a nom error into its cause and the offending input.
pub(crate) fn explained(error: nom::Err<Failure<'_>>) -> Explained {
    match error {
        nom::Err::Error(Failure { rest, error }) | nom::Err::Failure(Failure { rest, error }) => {
            Explained { error, found: Found::at(rest) }
        }
        nom::Err::Incomplete(_) => WireError::syntax("more input").into(),
    }
}
