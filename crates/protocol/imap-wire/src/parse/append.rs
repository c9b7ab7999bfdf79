//! APPEND and REPLACE, up to each message's literal.

use crate::command::{Addressing, Append, AppendMessage, CommandBody, Literal, MessageData, Replaced};
use crate::error::WireError;
use crate::parse::context::{Context, Explained, Parsed, expect, expected, explained, fail};
use crate::parse::date::date_time;
use crate::parse::flag::flag_list;
use crate::parse::mailbox::mailbox;
use crate::parse::strings::{astring, atom, exact, keyword, literal_header, nz_number, sp, sp_before};
use crate::parse::{ParseOptions, tag};
use crate::types::{SequenceNumber, Tag};

/// What the literal header at the end of a line announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Announced {
    /// An argument, which is buffered with the command.
    Argument,
    /// An APPEND message to stream, and the number of unparsed bytes, which hold its CATENATE parts.
    Message(Append, usize),
}

/// The next item in a CATENATE part list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// A URL.
    Url(Vec<u8>),
    /// The header of a URL literal, which ends the line.
    UrlLiteral(Literal),
    /// The header of a text literal, which ends the line, and whether it is wrapped in `UTF8 (...)`.
    Text { literal: Literal, utf8: bool },
    /// The end of the message.
    End,
}

/// Classifies the literal whose header ends `command`, the bytes of a command so far. Without such a header, checks
/// whether the command is an APPEND that consists only of URLs.
///
/// The mailbox of an APPEND may itself be a literal, which is then an argument. Every other literal of an APPEND is a
/// message, and what precedes it must parse.
pub(crate) fn announced(command: &[u8], options: ParseOptions) -> Result<Announced, Explained> {
    let context = Context::new(options);
    let Ok((rest, (tag, replaces))) = verb(&context, command) else {
        return Ok(Announced::Argument);
    };
    if literal_header(rest).is_ok_and(|(rest, _)| rest.is_empty()) {
        return Ok(Announced::Argument);
    }
    let (rest, mailbox) = mailbox(&context, rest).map_err(explained)?;
    let (rest, message) = next_message(&context, rest).map_err(explained)?;
    let append = Append { tag, mailbox, replaces, message, leniencies: context.leniencies() };
    Ok(Announced::Message(append, rest.len()))
}

/// Parses the text between two messages of a MULTIAPPEND, up to and including the literal header. Also returns the
/// number of unparsed bytes.
///
/// `append = "APPEND" SP mailbox 1*append-message` (RFC 3502 §6.3.11)
pub(crate) fn another(line: &[u8], options: ParseOptions) -> Result<(AppendMessage, usize), Explained> {
    let (rest, message) = next_message(&Context::new(options), line).map_err(explained)?;
    Ok((message, rest.len()))
}

/// Parses the next CATENATE part, and also returns the number of bytes after it.
///
/// `cat-part = text-literal / url`, `text-literal = "TEXT" SP literal`, `url = "URL" SP astring` (RFC 4469 §5),
/// `cat-part =/ utf8-literal` (RFC 6855 §4)
pub(crate) fn next_part(
    line: &[u8],
    options: ParseOptions,
    is_first: bool,
) -> Result<(Part, usize), Explained> {
    let (rest, part) = cat_part(&Context::new(options), line, is_first).map_err(explained)?;
    Ok((part, rest.len()))
}

fn cat_part<'a>(context: &Context, input: &'a [u8], is_first: bool) -> Parsed<'a, Part> {
    let mut rest = input;
    if !is_first {
        if let Some(rest) = input.strip_prefix(b")") {
            return Ok((rest, Part::End));
        }
        (rest, ()) = sp_before(context, "another part or a closing parenthesis", input)?;
    }
    if let Ok((rest, ())) = keyword("TEXT")(rest) {
        let (rest, ()) = sp(context, rest)?;
        let (rest, literal) = expect("a text as a literal", rest, literal_header)?;
        return Ok((rest, Part::Text { literal, utf8: false }));
    }
    if let Ok((rest, ())) = keyword("UTF8")(rest) {
        let (rest, literal) = literal_after_utf8(context, rest)?;
        return Ok((rest, Part::Text { literal, utf8: true }));
    }
    let (rest, ()) = expect("TEXT or URL", rest, keyword("URL"))?;
    let (rest, ()) = sp(context, rest)?;
    if let Ok(([], literal)) = literal_header(rest) {
        return Ok((&[], Part::UrlLiteral(literal)));
    }
    let (rest, url) = expect("a URL", rest, |input| astring(context, input))?;
    Ok((rest, Part::Url(url.into_owned())))
}

/// Returns whether `line` ends an APPEND: only a CRLF, possibly after stray spaces.
pub(crate) fn is_end(line: &[u8], options: ParseOptions) -> bool {
    super::strings::end_of_line(&Context::new(options), line).is_ok()
}

/// An APPEND that never announced a message: it ends where a literal should be.
pub(crate) fn without_literal<'a>(
    context: &Context,
    _: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "a mailbox name", input)?;
    let (rest, _) = mailbox(context, rest)?;
    Err(expected(rest, "a message as a literal"))
}

/// A REPLACE that never announced a message.
pub(crate) fn replace_without_literal<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "a message number", input)?;
    let (rest, _) = expect("a message number", rest, seq_number)?;
    without_literal(context, addressing, rest)
}

/// `tag SP "APPEND" SP` (RFC 3501 §9), `tag SP ["UID" SP] "REPLACE" SP seq-number SP` (RFC 8508 §5)
fn verb<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (Tag, Option<Replaced>)> {
    let (rest, tag) = tag(input)?;
    let (rest, ()) = sp(context, rest)?;
    let (mut rest, mut word) = atom(rest)?;
    let mut addressing = Addressing::Sequence;
    if word.eq_ignore_ascii_case(b"UID") {
        addressing = Addressing::Uid;
        (rest, ()) = sp(context, rest)?;
        (rest, word) = atom(rest)?;
    } else if word.eq_ignore_ascii_case(b"APPEND") {
        let (rest, ()) = sp(context, rest)?;
        return Ok((rest, (tag, None)));
    }
    if !word.eq_ignore_ascii_case(b"REPLACE") {
        return Err(expected(rest, "APPEND or REPLACE"));
    }
    let (rest, ()) = sp(context, rest)?;
    let (rest, message) = seq_number(rest)?;
    let (rest, ()) = sp(context, rest)?;
    Ok((rest, (tag, Some(Replaced { addressing, message }))))
}

/// `seq-number = nz-number / "*"` (RFC 3501 §9)
fn seq_number(input: &[u8]) -> Parsed<'_, SequenceNumber> {
    match input.strip_prefix(b"*") {
        Some(rest) => Ok((rest, SequenceNumber::Largest)),
        None => nz_number(input).map(|(rest, number)| (rest, SequenceNumber::Number(number))),
    }
}

/// `append-message = [SP flag-list] [SP date-time] SP append-data`,
/// `append-data = literal / literal8 / "UTF8" SP "(" literal8 ")"` (RFC 4466 §3, RFC 3516 §4.4, RFC 9755 §4),
/// up to the literal's bytes; `append-data =/ "CATENATE" SP "(" cat-part *(SP cat-part) ")"` (RFC 4469 §5), up to the
/// parts.
fn next_message<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, AppendMessage> {
    let (mut rest, ()) = sp_before(context, "a message as a literal", input)?;
    let mut flags = Vec::new();
    let mut internal_date = None;
    if rest.starts_with(b"(") {
        (rest, flags) = flag_list(context, rest)?;
        (rest, ()) = sp(context, rest)?;
    }
    if rest.starts_with(b"\"") {
        let (after, value) =
            expect("a date as in \"17-Jul-2024 02:44:25 -0700\"", rest, |input| date_time(context, input))?;
        internal_date = Some(value);
        (rest, ()) = sp(context, after)?;
    }
    let (rest, data) = append_data(context, rest)?;
    if data != MessageData::Parts && !rest.is_empty() {
        return Err(expected(rest, "a message as a literal"));
    }
    let message = AppendMessage { flags, internal_date, data };
    Ok((rest, message))
}

fn append_data<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, MessageData> {
    if let Ok((rest, ())) = keyword("CATENATE")(input) {
        let (rest, ()) = sp(context, rest)?;
        let (rest, ()) = exact("(", rest)?;
        return Ok((rest, MessageData::Parts));
    }
    if let Ok((rest, ())) = keyword("UTF8")(input) {
        let (rest, literal) = literal_after_utf8(context, rest)?;
        return Ok((rest, MessageData::Literal { literal, utf8: true }));
    }
    let (rest, literal) = expect("a message as a literal", input, literal_header)?;
    Ok((rest, MessageData::Literal { literal, utf8: false }))
}

/// `utf8-literal = "UTF8" SP "(" literal8 ")"` (RFC 6855 §4), from after the keyword up to the literal's bytes.
fn literal_after_utf8<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Literal> {
    let (rest, ()) = sp(context, input)?;
    let (rest, ()) = exact("(", rest)?;
    let (after, literal) = expect("a message as a literal8", rest, literal_header)?;
    if literal.binary { Ok((after, literal)) } else { Err(fail(rest, WireError::LiteralForbidden)) }
}
