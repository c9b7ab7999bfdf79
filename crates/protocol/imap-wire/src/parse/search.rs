//! SEARCH, except for its keys.

use crate::command::{Addressing, CommandBody, Search};
use crate::error::WireError;
use crate::found::Found;
use crate::parse::context::{Context, Explained, Parsed, expect, expected, explained, fail};
use crate::parse::search_key::search_keys;
use crate::parse::strings::{astring, atom, end_of_line, keyword, list, nz_number, sp, sp_before};
use crate::parse::{ParseOptions, fetch};
use crate::types::{Charset, FetchItem, NameEncoding, PartialRange, ResultEnd, SearchKey, SearchReturn};

/// `search = "SEARCH" [search-return-opts] SP search-program` (RFC 4466 §3)
pub(crate) fn search<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (rest, search) = options_and_program(context, addressing, input)?;
    Ok((rest, CommandBody::Search(search)))
}

/// `[search-return-opts] SP search-program`,
/// `search-program = ["CHARSET" SP charset SP] search-key *(SP search-key)` (RFC 4466 §3, RFC 3501 §9)
pub(super) fn options_and_program<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, Search> {
    let (mut rest, (returns, update_items)) = returns_before(context, "a search key such as UNSEEN", input)?;
    let mut charset = undeclared_charset(rest);
    if let Ok((after, ())) = keyword("CHARSET")(rest) {
        let options = context.options();
        if options.names == NameEncoding::Utf8 && !options.rev2 {
            return Err(fail(rest, WireError::CharsetForbidden));
        }
        let (after, ()) = sp(context, after)?;
        let (after, label) = expect("a charset", after, |input| astring(context, input))?;
        charset = charset_named(&label);
        (rest, ()) = sp_before(context, "a search key such as UNSEEN", after)?;
    }
    let (rest, key) = search_keys(context, rest)?;
    let search = Search { addressing, returns, update_items, charset, key };
    Ok((rest, search))
}

/// Parses the value of a filter: a conjunction of search keys in UTF-8.
///
/// `search-criteria = search-key *(SP search-key)` (RFC 5466 §4)
///
/// # Errors
///
/// Returns the syntax error and the offending input.
pub fn search_criteria(value: &[u8]) -> Result<SearchKey, (WireError, Found)> {
    stored(value, search_keys)
}

/// Parses stored text as if it were part of a command in a UTF-8 session.
pub(super) fn stored<T>(
    value: &[u8],
    parse: impl for<'a> Fn(&Context, &'a [u8]) -> Parsed<'a, T>,
) -> Result<T, (WireError, Found)> {
    if std::str::from_utf8(value).is_err() {
        return Err((WireError::syntax("UTF-8"), Found::Omitted));
    }
    let context = Context::new(ParseOptions { names: NameEncoding::Utf8, ..ParseOptions::default() });
    let line = [value, b"\r\n"].concat();
    parse(&context, &line)
        .and_then(|(rest, parsed)| end_of_line(&context, rest).map(|(_, ())| parsed))
        .map_err(|error| {
            let Explained { error, found } = explained(error);
            (error, found)
        })
}

/// `[search-return-opts] SP`, after which `what` is expected.
pub(super) fn returns_before<'a>(
    context: &Context,
    what: &'static str,
    input: &'a [u8],
) -> Parsed<'a, (Option<SearchReturn>, Vec<FetchItem>)> {
    let (start, ()) = sp_before(context, what, input)?;
    let Ok((rest, ())) = keyword("RETURN")(start) else {
        return Ok((start, (None, Vec::new())));
    };
    let (rest, ()) = sp(context, rest)?;
    let (rest, (returns, update_items)) = search_return_opts(context, rest)?;
    let (rest, ()) = sp_before(context, what, rest)?;
    Ok((rest, (Some(returns), update_items)))
}

/// `search-return-opts = SP "RETURN" SP "(" [search-return-opt *(SP search-return-opt)] ")"`
/// (RFC 4466 §3), the options of RFC 4731 §4, RFC 5182 §4, RFC 5267 §5, RFC 6203 §7 and RFC 9394 §4,
/// `modifier-update = "UPDATE" ["(" fetch-att *(SP fetch-att) ")"]` (RFC 5465 §8): its items are returned beside them.
fn search_return_opts<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (SearchReturn, Vec<FetchItem>)> {
    let mut returns = SearchReturn::default();
    let mut update_items = Vec::new();
    let (rest, _) = list(context, input, |input| {
        let (rest, word) = expect("a result option such as COUNT", input, atom)?;
        match word.to_ascii_uppercase().as_slice() {
            b"MIN" => returns.min = true,
            b"MAX" => returns.max = true,
            b"ALL" => returns.all = true,
            b"COUNT" => returns.count = true,
            b"SAVE" => returns.save = true,
            b"RELEVANCY" => returns.relevancy = true,
            b"CONTEXT" => returns.context = true,
            b"UPDATE" => {
                returns.update = true;
                // The RFC's grammar has no space here, but its example does.
                let after = rest.strip_prefix(b" ").unwrap_or(rest);
                if after.starts_with(b"(") {
                    let (rest, items) = fetch::items(context, after)?;
                    update_items = items;
                    return Ok((rest, ()));
                }
            }
            b"PARTIAL" if returns.partial.is_none() => {
                let (rest, range) = partial_range_after(context, rest)?;
                returns.partial = Some(range);
                return Ok((rest, ()));
            }
            _ => return Err(expected(input, "a known result option such as COUNT")),
        }
        Ok((rest, ()))
    })?;
    // RFC 9394 §3.1: one PARTIAL, one ALL, or neither.
    if returns.all && returns.partial.is_some() {
        return Err(expected(input, "either ALL or PARTIAL"));
    }
    // RFC 4731 §3.1: an empty list is (ALL). RFC 5182 §2.1: SAVE alone returns nothing.
    if returns == SearchReturn::default() {
        returns.all = true;
    }
    Ok((rest, (returns, update_items)))
}

/// `SP partial-range`, `partial-range-first = nz-number ":" nz-number`,
/// `partial-range-last = MINUS nz-number ":" MINUS nz-number` (RFC 9394 §4)
pub(super) fn partial_range_after<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, PartialRange> {
    const RANGE: &str = "a range such as 1:100 or -1:-100";
    let (start, ()) = sp_before(context, RANGE, input)?;
    let (end, sign) = match start.first() {
        Some(b'-') => (ResultEnd::Last, b"-".as_slice()),
        _ => (ResultEnd::First, b"".as_slice()),
    };
    let position = |input: &'a [u8]| match input.strip_prefix(sign) {
        Some(rest) => expect(RANGE, rest, nz_number),
        None => Err(expected(input, RANGE)),
    };
    let (rest, one) = position(start)?;
    let rest = rest.strip_prefix(b":").ok_or_else(|| expected(start, RANGE))?;
    let (rest, other) = position(rest)?;
    Ok((rest, PartialRange::new(end, one, other)))
}

/// Returns the charset of search keys that name none. Jakarta Mail sends Latin-1 after ENABLE UTF8=ACCEPT.
pub(super) fn undeclared_charset(keys: &[u8]) -> Charset {
    match str::from_utf8(keys) {
        Ok(_) => Charset::Utf8,
        Err(_) => Charset::Other("ISO-8859-1".to_owned()),
    }
}

/// `charset = atom / quoted` (RFC 3501 §9); the code that decodes the strings decides which labels are supported.
pub(super) fn charset_named(label: &[u8]) -> Charset {
    let label: String = label
        .iter()
        .map(|byte| if byte.is_ascii_graphic() { char::from(byte.to_ascii_uppercase()) } else { '?' })
        .collect();
    match label.as_str() {
        "US-ASCII" | "ASCII" => Charset::UsAscii,
        "UTF-8" | "UTF8" => Charset::Utf8,
        _ => Charset::Other(label),
    }
}
