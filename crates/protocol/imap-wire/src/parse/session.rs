//! Commands without arguments, and those about the session itself.

use crate::command::{Addressing, CommandBody};
use crate::error::WireError;
use crate::parse::context::{Context, Parsed, expect, expected, fail};
use crate::parse::strings::{astring, atom, keyword, list, nstring, sp, sp_before, string};
use crate::parse::{ParseOptions, tag};
use crate::types::{Atom, CollationOrder, LanguageRange};
use nom::Parser;
use nom::branch::alt;

/// Maximum number of field-value pairs in ID (RFC 2971 §3.3).
const ID_FIELDS_MAX: usize = 30;

/// The description of ID's argument in error messages.
const ID_FIELDS: &str = "NIL or fields such as (\"name\" \"mutt\")";

/// Maximum number of capabilities in one ENABLE.
const ENABLE_MAX: usize = 64;

/// Maximum number of languages in one LANGUAGE, or comparators in one COMPARATOR.
const CHOICES_MAX: usize = 64;

/// `"CAPABILITY"` (RFC 3501 §9)
pub(crate) fn capability<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Capability))
}

/// `"NOOP"` (RFC 3501 §9)
pub(crate) fn noop<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Noop))
}

/// `"LOGOUT"` (RFC 3501 §9)
pub(crate) fn logout<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Logout))
}

/// `"UNAUTHENTICATE"` (RFC 8437 §6)
pub(crate) fn unauthenticate<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Unauthenticate))
}

/// `"NAMESPACE"` (RFC 2342 §6)
pub(crate) fn namespace<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Namespace))
}

/// `idle = "IDLE" CRLF "DONE"` (RFC 2177 §4); the second line is not part of the command here.
pub(crate) fn idle<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Idle))
}

/// `"CHECK"` (RFC 3501 §9)
pub(crate) fn check<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Check))
}

/// `"CLOSE"` (RFC 3501 §9)
pub(crate) fn close<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Close))
}

/// `"UNSELECT"` (RFC 3691 §3)
pub(crate) fn unselect<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Unselect))
}

/// `"EXPUNGE"` (RFC 3501 §9)
pub(crate) fn expunge<'a>(_: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    Ok((input, CommandBody::Expunge))
}

/// `id = "ID" SPACE id_params_list`, `id_params_list = "(" #(string SPACE nstring) ")" / nil`
/// (RFC 2971 §4)
pub(crate) fn id<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, ID_FIELDS, input)?;
    let pairs = |input: &'a [u8]| match input.first() {
        Some(b'(') => list(context, input, |input| id_pair(context, input)),
        _ => Err(expected(input, ID_FIELDS)),
    };
    let (after, fields) = alt((keyword("NIL").map(|()| Vec::new()), pairs)).parse(rest)?;
    if fields.len() > ID_FIELDS_MAX {
        return Err(fail(rest, WireError::TooManyElements));
    }
    Ok((after, CommandBody::Id(fields)))
}

/// Returns whether `command`, the bytes of a command so far, is ID.
pub(crate) fn is_id(command: &[u8]) -> bool {
    let context = Context::new(ParseOptions::default());
    let name = tag(command).and_then(|(rest, _)| sp(&context, rest)).and_then(|(rest, ())| atom(rest));
    name.is_ok_and(|(rest, word)| rest.starts_with(b" ") && word.eq_ignore_ascii_case(b"ID"))
}

/// `string SPACE nstring` (RFC 2971 §4), kept as text that is safe to show.
fn id_pair<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (String, Option<String>)> {
    let (rest, field) = expect("a field in quotes", input, |input| string(context, input))?;
    let (rest, ()) = sp(context, rest)?;
    let (rest, value) = expect("NIL or a value in quotes", rest, |input| nstring(context, input))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok((rest, (text(&field), value.as_deref().map(text))))
}

/// `enable = "ENABLE" 1*(SP capability)` (RFC 5161 §4)
pub(crate) fn enable<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let mut capabilities = Vec::new();
    let mut rest = input;
    while let Ok((after, ())) = sp(context, rest) {
        let Ok((after, word)) = atom(after) else { break };
        capabilities.extend(Atom::new(word));
        rest = after;
    }
    match capabilities.len() {
        0 => Err(expected(input, "a capability")),
        1..=ENABLE_MAX => Ok((rest, CommandBody::Enable(capabilities))),
        _ => Err(fail(input, WireError::TooManyElements)),
    }
}

/// `language-cmd = "LANGUAGE" *(SP lang-range-quoted)`, `lang-range-quoted = astring` (RFC 5255 §3.5)
pub(crate) fn language<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let wanted = "a language such as de or fr-CA";
    let (rest, ranges) = choices(context, wanted, input, LanguageRange::new)?;
    Ok((rest, CommandBody::Language(ranges)))
}

/// `comparator-cmd = "COMPARATOR" *(SP comp-order-quoted)`, `comp-order-quoted = astring` (RFC 5255 §4.10)
pub(crate) fn comparator<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let wanted = "a comparator such as i;ascii-casemap";
    let (rest, orders) = choices(context, wanted, input, CollationOrder::new)?;
    Ok((rest, CommandBody::Comparator(orders)))
}

/// `*(SP astring)`, each converted with `make`.
fn choices<'a, T>(
    context: &Context,
    what: &'static str,
    input: &'a [u8],
    make: impl Fn(&[u8]) -> Option<T>,
) -> Parsed<'a, Vec<T>> {
    let mut choices = Vec::new();
    let mut rest = input;
    while let Ok((before, ())) = sp_before(context, what, rest) {
        let (after, text) = expect(what, before, |input| astring(context, input))?;
        choices.push(make(&text).ok_or_else(|| expected(before, what))?);
        rest = after;
    }
    match choices.len() {
        0..=CHOICES_MAX => Ok((rest, choices)),
        _ => Err(fail(input, WireError::TooManyElements)),
    }
}

/// `compress = "COMPRESS" SP algorithm`, `algorithm = "DEFLATE"` (RFC 4978 §5)
pub(crate) fn compress<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "an algorithm", input)?;
    let (rest, algorithm) = typed_atom("an algorithm", rest)?;
    Ok((rest, CommandBody::Compress(algorithm)))
}

/// Parses an atom into an owned value.
pub(crate) fn typed_atom<'a>(what: &'static str, input: &'a [u8]) -> Parsed<'a, Atom> {
    let (rest, word) = expect(what, input, atom)?;
    match Atom::new(word) {
        Some(atom) => Ok((rest, atom)),
        None => Err(expected(input, what)),
    }
}
