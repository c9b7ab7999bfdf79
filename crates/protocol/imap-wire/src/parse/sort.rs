//! SORT, THREAD and CANCELUPDATE.

use crate::command::{Addressing, CommandBody, Leniency, Search, Sort, Thread};
use crate::error::WireError;
use crate::parse::context::{Context, Parsed, expect, expected, fail};
use crate::parse::search::{charset_named, returns_before, undeclared_charset};
use crate::parse::search_key::search_keys;
use crate::parse::strings::{astring, atom, keyword, list1, sp_before, string};
use crate::types::{NameEncoding, SortCriterion, SortKey, Tag, ThreadAlgorithm};

/// Maximum number of criteria in one SORT: each key in both directions.
const CRITERIA_MAX: usize = 2 * SortKey::ALL.len();

/// `extended-sort = ["UID" SP] "SORT" search-return-opts SP sort-criteria SP search-criteria` (RFC 5267 §5),
/// `sort-criteria = "(" sort-criterion *(SP sort-criterion) ")"` (RFC 5256 §5)
pub(crate) fn sort<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    const CRITERIA: &str = "sort criteria such as (DATE)";
    let (rest, (returns, update_items)) = returns_before(context, CRITERIA, input)?;
    let (after, criteria) = list1(context, rest, |input| sort_criterion(context, input))?;
    if criteria.len() > CRITERIA_MAX {
        return Err(fail(rest, WireError::TooManyElements));
    }
    let (rest, search) = search_criteria(context, addressing, after)?;
    let search = Search { returns, update_items, ..search };
    Ok((rest, CommandBody::Sort(Sort { criteria, search })))
}

/// `sort-criterion = ["REVERSE" SP] sort-key` (RFC 5256 §5, RFC 5957 §5)
fn sort_criterion<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, SortCriterion> {
    let (start, reverse) = match keyword("REVERSE")(input) {
        Ok((rest, ())) => (sp_before(context, "a sort key such as DATE", rest)?.0, true),
        Err(_) => (input, false),
    };
    let (rest, word) = expect("a sort key such as DATE", start, atom)?;
    let named = |key: &SortKey| word.eq_ignore_ascii_case(key.name().as_bytes());
    match SortKey::ALL.into_iter().find(named) {
        Some(key) => Ok((rest, SortCriterion { key, reverse })),
        None => Err(expected(start, "a known sort key such as DATE")),
    }
}

/// `thread = ["UID" SP] "THREAD" SP thread-alg SP search-criteria` (RFC 5256 §5)
pub(crate) fn thread<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (start, ()) = sp_before(context, "a threading algorithm such as REFERENCES", input)?;
    let (rest, word) = expect("a threading algorithm such as REFERENCES", start, atom)?;
    let named = |algorithm: &ThreadAlgorithm| word.eq_ignore_ascii_case(algorithm.name().as_bytes());
    let algorithm = ThreadAlgorithm::ALL.into_iter().find(named);
    let algorithm =
        algorithm.ok_or_else(|| expected(start, "a known threading algorithm such as REFERENCES"))?;
    let (rest, search) = search_criteria(context, addressing, rest)?;
    Ok((rest, CommandBody::Thread(Thread { algorithm, search })))
}

/// `search-criteria = charset 1*(SP search-key)` (RFC 5256 §5). The charset is mandatory, so it is accepted even after
/// ENABLE UTF8=ACCEPT, when RFC 9755 §3 forbids CHARSET in SEARCH.
fn search_criteria<'a>(context: &Context, addressing: Addressing, input: &'a [u8]) -> Parsed<'a, Search> {
    let (rest, ()) = sp_before(context, "a charset such as UTF-8", input)?;
    let is_utf8 = context.options().names == NameEncoding::Utf8;
    let (rest, charset, key) = match is_utf8.then(|| search_keys(context, rest)) {
        // No charset is named like a search key.
        Some(Ok((after, key))) => {
            context.tolerate(Leniency::MissingCharset, rest)?;
            (after, undeclared_charset(rest), key)
        }
        Some(Err(_)) | None => {
            let (rest, label) = expect("a charset such as UTF-8", rest, |input| astring(context, input))?;
            let (rest, ()) = sp_before(context, "a search key such as UNSEEN", rest)?;
            let (rest, key) = search_keys(context, rest)?;
            (rest, charset_named(&label), key)
        }
    };
    let search = Search { addressing, returns: None, update_items: Vec::new(), charset, key };
    Ok((rest, search))
}

/// `command-select =/ "CANCELUPDATE" 1*(SP quoted)` (RFC 5267 §5)
pub(crate) fn cancel_update<'a>(
    context: &Context,
    _: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    const TAG: &str = "the tag of a search in quotation marks";
    let mut rest = input;
    let mut tags = Vec::new();
    while tags.is_empty() || rest.starts_with(b" \"") {
        let (start, ()) = sp_before(context, TAG, rest)?;
        let (after, value) = expect(TAG, start, |input| string(context, input))?;
        tags.push(Tag::new(&value).ok_or_else(|| expected(start, TAG))?);
        rest = after;
    }
    Ok((rest, CommandBody::CancelUpdate(tags)))
}
