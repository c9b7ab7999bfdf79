//! ESEARCH (RFC 7377 §4).

use crate::command::{Addressing, CommandBody, MailboxFilter, MultiSearch};
use crate::error::WireError;
use crate::found::Found;
use crate::parse::context::{Context, Parsed, expected, fail};
use crate::parse::notify::{FILTER, filter_mailboxes};
use crate::parse::search::{options_and_program, stored};
use crate::parse::search_key::search_keys;
use crate::parse::strings::{keyword, list1, sp_before};
use crate::types::SearchKey;

/// Maximum number of mailbox filters in one command.
const SOURCES_MAX: usize = 64;

/// What is expected after the mailboxes, for error messages.
const KEY: &str = "a search key such as UNSEEN";

/// `esearch = "ESEARCH" [SP esearch-source-opts] [SP search-return-opts] SP search-program`,
/// `esearch-source-opts = "IN" SP "(" source-mbox [SP "(" scope-options ")"] ")"`,
/// `source-mbox = filter-mailboxes *(SP filter-mailboxes)` (RFC 7377 §4). There are no scope options yet.
pub(crate) fn esearch<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (start, ()) = sp_before(context, KEY, input)?;
    let (rest, sources) = match sources(context, start)? {
        (_, sources) if sources.is_empty() => (input, sources),
        named => named,
    };
    let (rest, search) = options_and_program(context, Addressing::Uid, rest)?;
    Ok((rest, CommandBody::ESearch(MultiSearch { sources, search })))
}

/// Parses the saved search of a virtual mailbox, in UTF-8: optional source mailboxes in ESEARCH syntax, and the search
/// keys.
///
/// `saved-search = ["IN" SP "(" source-mbox ")" SP] search-key *(SP search-key)`
///
/// # Errors
///
/// Returns the syntax error and the offending input.
pub fn saved_search(value: &[u8]) -> Result<(Vec<MailboxFilter>, SearchKey), (WireError, Found)> {
    stored(value, sources_and_keys)
}

fn sources_and_keys<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (Vec<MailboxFilter>, SearchKey)> {
    let (mut rest, sources) = sources(context, input)?;
    if !sources.is_empty() {
        (rest, ()) = sp_before(context, KEY, rest)?;
    }
    let (rest, key) = search_keys(context, rest)?;
    Ok((rest, (sources, key)))
}

/// Parses the mailboxes, if there are any.
fn sources<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<MailboxFilter>> {
    let Ok((after, ())) = keyword("IN")(input) else {
        return Ok((input, Vec::new()));
    };
    let (after, ()) = sp_before(context, FILTER, after)?;
    let (rest, sources) = list1(context, after, |input| source(context, input))?;
    if sources.len() > SOURCES_MAX {
        Err(fail(after, WireError::TooManyElements))
    } else {
        Ok((rest, sources))
    }
}

/// `filter-mailboxes-selected = "selected"` (RFC 7377 §4): a search has no notifications to delay.
fn source<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, MailboxFilter> {
    match filter_mailboxes(context, input)? {
        (_, MailboxFilter::SelectedDelayed) => Err(expected(input, FILTER)),
        parsed => Ok(parsed),
    }
}
