//! GETMETADATA and SETMETADATA.

use crate::command::{Addressing, CommandBody, GetMetadata, SetMetadata};
use crate::error::WireError;
use crate::parse::context::{Context, Parsed, expect, expected, fail};
use crate::parse::mailbox::mailbox;
use crate::parse::strings::{astring, atom, keyword, list1, literal_header, nstring, number, sp, sp_before};
use crate::parse::{ParseOptions, tag};
use crate::types::{EntryDepth, EntryName, MailboxName};
use nom::bytes::complete::take;

const ENTRY: &str = "an entry such as /private/comment";
/// Maximum number of entries in one command.
const ENTRIES_MAX: usize = 1000;

/// `getmetadata = "GETMETADATA" [SP getmetadata-options] SP mailbox SP entries` (RFC 5464 §5). The RFC's own examples
/// put the options after the mailbox (§4.2) and omit the parentheses around entries (§4.4.1).
pub(crate) fn get_metadata<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (mut rest, ()) = sp_before(context, "a mailbox name", input)?;
    let mut options = Options::default();
    if rest.starts_with(b"(") {
        (rest, options) = getmetadata_options(context, rest)?;
        (rest, ()) = sp_before(context, "a mailbox name", rest)?;
    }
    let (rest, mailbox) = mailbox_or_server(context, rest)?;
    let (mut rest, ()) = sp_before(context, ENTRY, rest)?;
    if let Ok((after, found)) = getmetadata_options(context, rest) {
        options = found;
        (rest, ()) = sp_before(context, ENTRY, after)?;
    }
    let (rest, entries) = entries(context, rest)?;
    Ok((
        rest,
        CommandBody::GetMetadata(GetMetadata {
            mailbox,
            entries,
            max_size: options.max_size,
            depth: options.depth,
        }),
    ))
}

/// `setmetadata = "SETMETADATA" SP mailbox SP entry-values`,
/// `entry-values = "(" entry-value *(SP entry-value) ")"` (RFC 5464 §5)
pub(crate) fn set_metadata<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "a mailbox name", input)?;
    let (rest, mailbox) = mailbox_or_server(context, rest)?;
    let (rest, ()) = sp_before(context, "values such as (/private/comment \"text\")", rest)?;
    let (after, values) = list1(context, rest, |input| entry_value(context, input))?;
    if values.len() > ENTRIES_MAX {
        return Err(fail(rest, WireError::TooManyElements));
    }
    Ok((after, CommandBody::SetMetadata(SetMetadata { mailbox, values })))
}

/// Returns whether `command`, the bytes of a command so far, accepts literal8 arguments.
pub(crate) fn takes_literal8(command: &[u8]) -> bool {
    let context = Context::new(ParseOptions::default());
    let name = tag(command).and_then(|(rest, _)| sp(&context, rest)).and_then(|(rest, ())| atom(rest));
    name.is_ok_and(|(_, word)| word.eq_ignore_ascii_case(b"SETMETADATA"))
}

/// `mailbox`, where the empty string denotes the server.
fn mailbox_or_server<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Option<MailboxName>> {
    let (rest, text) = expect("a mailbox name", input, |input| astring(context, input))?;
    if text.is_empty() {
        return Ok((rest, None));
    }
    mailbox(context, input).map(|(rest, mailbox)| (rest, Some(mailbox)))
}

#[derive(Default)]
struct Options {
    max_size: Option<u32>,
    depth: EntryDepth,
}

/// `getmetadata-options = "(" getmetadata-option *(SP getmetadata-option) ")"`, of which there are
/// `maxsize-opt = "MAXSIZE" SP number` and `scope-opt` (RFC 5464 §5)
fn getmetadata_options<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Options> {
    let mut options = Options::default();
    let (rest, _) = list1(context, input, |input| {
        let (rest, word) = expect("MAXSIZE or DEPTH", input, atom)?;
        let (rest, ()) = sp(context, rest)?;
        if word.eq_ignore_ascii_case(b"MAXSIZE") {
            let (rest, value) = number(rest)?;
            options.max_size = Some(value);
            return Ok((rest, ()));
        }
        if !word.eq_ignore_ascii_case(b"DEPTH") {
            return Err(expected(input, "MAXSIZE or DEPTH"));
        }
        for depth in EntryDepth::ALL {
            if let Ok((rest, ())) = keyword(depth.name())(rest) {
                options.depth = depth;
                return Ok((rest, ()));
            }
        }
        Err(expected(rest, "0, 1 or infinity"))
    })?;
    Ok((rest, options))
}

/// `entries = entry / "(" entry *(SP entry) ")"` (RFC 5464 §5)
pub(crate) fn entries<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<EntryName>> {
    let (after, entries) = if input.starts_with(b"(") {
        list1(context, input, |input| entry(context, input))?
    } else {
        let (mut rest, first) = entry(context, input)?;
        let mut entries = vec![first];
        while let Ok((after, next)) = sp(context, rest).and_then(|(rest, ())| entry(context, rest)) {
            rest = after;
            entries.push(next);
        }
        (rest, entries)
    };
    match entries.len() {
        0..=ENTRIES_MAX => Ok((after, entries)),
        _ => Err(fail(input, WireError::TooManyElements)),
    }
}

/// `entry = astring` (RFC 5464 §5)
fn entry<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, EntryName> {
    let (rest, text) = expect(ENTRY, input, |input| astring(context, input))?;
    match EntryName::new(&text) {
        Some(entry) => Ok((rest, entry)),
        None => Err(expected(input, ENTRY)),
    }
}

/// `entry-value = entry SP value`, `value = nstring / literal8` (RFC 5464 §5)
fn entry_value<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (EntryName, Option<Vec<u8>>)> {
    let (rest, entry) = entry(context, input)?;
    if !entry.can_have_value() {
        return Err(expected(input, ENTRY));
    }
    let (rest, ()) = sp(context, rest)?;
    let (rest, value) = if rest.starts_with(b"~") {
        literal8(rest).map(|(rest, value)| (rest, Some(value.to_vec())))?
    } else {
        let value = expect("NIL or a value in quotes", rest, |input| nstring(context, input))?;
        (value.0, value.1.map(std::borrow::Cow::into_owned))
    };
    Ok((rest, (entry, value)))
}

/// `literal8 = "~{" number ["+"] "}" CRLF *OCTET` (RFC 3516 §7, RFC 7888 §8)
fn literal8(input: &[u8]) -> Parsed<'_, &[u8]> {
    let (rest, header) = literal_header(input)?;
    let length = usize::try_from(header.bytes).map_err(|_| fail(input, WireError::LiteralTooLarge))?;
    take(length)(rest)
}
