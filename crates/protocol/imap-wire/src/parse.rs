//! The parser for client commands. It operates on a complete command, including its literals.
//!
//! There is one file per family of rules, and each rule's function quotes its ABNF. As in nom, the functions take the
//! remaining input and return what they did not consume. `Context` holds the session's options and what is recorded
//! during parsing.

pub(crate) mod acl;
pub(crate) mod append;
pub(crate) mod auth;
mod context;
mod date;
pub(crate) mod fetch;
pub(crate) mod filter;
mod flag;
pub(crate) mod list;
pub(crate) mod mailbox;
pub(crate) mod message;
pub(crate) mod metadata;
pub(crate) mod multi_search;
pub(crate) mod notify;
pub(crate) mod quota;
pub(crate) mod search;
mod search_key;
pub(crate) mod select;
mod sequence;
pub(crate) mod session;
pub(crate) mod sort;
pub(crate) mod status;
mod strings;
pub(crate) mod url;

#[cfg(test)]
mod tests;

pub use auth::{AuthenticateLine, authenticate_line, is_done};
pub(crate) use context::{Context, Explained, Parsed};
pub(crate) use metadata::takes_literal8;
pub use multi_search::saved_search;
pub use search::search_criteria;
pub(crate) use session::is_id;
pub(crate) use strings::literal_header;

use crate::command::{Addressing, Command, CommandKind, CommandSpec};
use crate::error::WireError;
use crate::found::Found;
use crate::types::{NameEncoding, Tag, is_tag_char};
use context::{expect, explained};
use nom::bytes::complete::take_while1;
use strings::{atom, end_of_line, sp_before};

/// Session-dependent parser options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ParseOptions {
    /// The encoding of mailbox names; UTF-8 also allows UTF-8 in quoted strings.
    pub names: NameEncoding,
    /// Whether IMAP4rev2 was enabled: it allows what UTF8=ACCEPT alone forbids (RFC 9051 §6.4.4).
    pub rev2: bool,
    /// Whether every [`crate::command::Leniency`] is an error.
    pub strict: bool,
}

/// A command that could not be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct CommandError {
    /// The command's tag; without one the response is an untagged BAD (RFC 3501 §7.1.3).
    pub tag: Option<Tag>,
    /// The command, if its name was recognised.
    pub kind: Option<CommandKind>,
    /// The cause.
    pub error: WireError,
    /// The offending input. Redacted for commands that carry a password.
    pub found: Found,
}

/// Parses a complete command, with its literals inline and including the final CRLF.
///
/// `command = tag SP (command-any / command-auth / command-nonauth / command-select) CRLF` (RFC 3501 §9)
pub fn command(bytes: &[u8], options: ParseOptions) -> Result<Command, CommandError> {
    let context = Context::new(options);
    let (rest, tag) = tag(bytes).map_err(|_| CommandError {
        tag: None,
        kind: None,
        error: WireError::Tag,
        found: Found::Omitted,
    })?;
    let fail = |kind, Explained { error, found }| CommandError {
        tag: Some(tag.clone()),
        kind,
        error,
        found: match kind {
            Some(CommandKind::Login | CommandKind::Authenticate) => found.without_text(),
            _ => found,
        },
    };
    let (rest, spec, addressing) = name(&context, rest).map_err(|error| fail(None, error))?;
    let (rest, body) =
        (spec.parse)(&context, addressing, rest).map_err(|error| fail(Some(spec.kind), explained(error)))?;
    end_of_line(&context, rest).map_err(|error| fail(Some(spec.kind), explained(error)))?;
    Ok(Command { tag, body, leniencies: context.leniencies() })
}

/// Returns the tag at the start of `line`, for responding to unparsable input. A truncated word is not a tag.
pub(crate) fn tag_of(line: &[u8]) -> Option<Tag> {
    let (rest, tag) = tag(line).ok()?;
    matches!(rest.first(), Some(b' ' | b'\r' | b'\n')).then_some(tag)
}

/// `tag = 1*<any ASTRING-CHAR except "+">` (RFC 3501 §9)
pub(crate) fn tag(input: &[u8]) -> Parsed<'_, Tag> {
    let (rest, bytes) = take_while1(is_tag_char)(input)?;
    let tag = Tag::new(bytes).ok_or_else(|| context::fail(input, WireError::Tag))?;
    Ok((rest, tag))
}

/// Parses the command name, with its `UID` prefix where that form exists.
///
/// `uid = "UID" SP (copy / fetch / search / store)` (RFC 3501 §9)
fn name<'a>(
    context: &Context,
    input: &'a [u8],
) -> Result<(&'a [u8], &'static CommandSpec, Addressing), Explained> {
    let word = |input| {
        let (rest, ()) = sp_before(context, "a command", input)?;
        expect("a command", rest, atom)
    };
    let (rest, first) = word(input).map_err(explained)?;
    if !first.eq_ignore_ascii_case(b"UID") {
        return named(first, Addressing::Sequence).map(|spec| (rest, spec, Addressing::Sequence));
    }
    let (rest, second) = word(rest).map_err(explained)?;
    match named(second, Addressing::Uid) {
        Ok(spec) => Ok((rest, spec, Addressing::Uid)),
        Err(_) => Err(unknown(&[first, b" ", second].concat())),
    }
}

fn named(word: &[u8], addressing: Addressing) -> Result<&'static CommandSpec, Explained> {
    CommandSpec::named(word, addressing).ok_or_else(|| unknown(word))
}

fn unknown(name: &[u8]) -> Explained {
    Explained { error: WireError::UnknownCommand, found: Found::word(name) }
}
