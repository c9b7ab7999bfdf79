//! Flags and keywords.

use crate::command::Leniency;
use crate::parse::context::{Context, Parsed, expect, expected};
use crate::parse::strings::{atom, list, sp};
use crate::types::{Flag, Keyword};
use nom::bytes::complete::take_while1;

/// `flag-list = "(" [flag *(SP flag)] ")"` (RFC 3501 §9)
pub(crate) fn flag_list<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<Flag>> {
    let (rest, flags) = list(context, input, |input| flag(context, input))?;
    Ok((rest, flags.into_iter().flatten().collect()))
}

/// `flag-list / (flag *(SP flag))`, STORE's form (RFC 3501 §9)
pub(crate) fn store_flags<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<Flag>> {
    if input.starts_with(b"(") {
        return flag_list(context, input);
    }
    let (mut rest, first) = flag(context, input)?;
    let mut flags = vec![first];
    while let Ok((after, ())) = sp(context, rest) {
        if after.starts_with(b"\r\n") {
            break;
        }
        let (after, next) = flag(context, after)?;
        flags.push(next);
        rest = after;
    }
    Ok((rest, flags.into_iter().flatten().collect()))
}

/// `flag = "\Answered" / "\Flagged" / "\Deleted" / "\Seen" / "\Draft" / flag-keyword / flag-extension` (RFC 3501 §9).
///
/// `\Recent`, other servers' system flags and invalid keywords are dropped: messages copied from other servers carry
/// all kinds of flags, and none is worth rejecting the message for.
fn flag<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Option<Flag>> {
    let (rest, word) = expect("a flag", input, take_while1(is_flag_char))?;
    let known = match word.first() {
        Some(b'\\') => Flag::system(word),
        _ => Keyword::new(word).map(Flag::Keyword),
    };
    if known.is_none() {
        let leniency =
            if word.eq_ignore_ascii_case(b"\\Recent") { Leniency::RecentFlag } else { Leniency::UnknownFlag };
        context.tolerate(leniency, input)?;
    }
    Ok((rest, known))
}

/// Returns whether a byte can be part of a flag. Bytes that end a list or start a string cannot.
fn is_flag_char(byte: u8) -> bool {
    !byte.is_ascii_control() && !matches!(byte, b' ' | b'(' | b')' | b'{' | b'"')
}

/// `flag-keyword = atom` (RFC 3501 §9)
pub(crate) fn flag_keyword(input: &[u8]) -> Parsed<'_, Keyword> {
    let (rest, word) = expect("a flag", input, atom)?;
    match Keyword::new(word) {
        Some(keyword) => Ok((rest, keyword)),
        None => Err(expected(input, "a shorter keyword")),
    }
}
