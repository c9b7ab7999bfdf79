//! Named searches (RFC 5466): expands the FILTER key and validates stored filters.

use std::collections::BTreeMap;

use imap_wire::command::Search;
use imap_wire::parse;
use imap_wire::response::{Condition, ResponseCode};
use imap_wire::types::{Capability, Charset, FilterName, MessageSet, SearchKey};
use mailstore::annotation::{Annotation, AnnotationQuery, AnnotationScope, EntryDepth, EntryName};

use crate::commands::uid_required;
use crate::completion::{Code, Completion, Failure};
use crate::connection::Connection;

/// Entry prefix of a user's own filters.
const PRIVATE: &str = "/private/filters/values/";
/// Entry prefix of shared filters.
const SHARED: &str = "/shared/filters/values/";

/// Maximum number of substitution passes, since filters can refer to other filters (RFC 5466 §3.1).
const PASSES: usize = 3;
/// Maximum total bytes substituted in one pass; a filter can be referenced many times.
const BYTES_MAX: usize = 128 * 1024;
/// Maximum depth of an expanded search. Messages to the storage can nest 100 levels, and a key may take two.
const DEPTH_MAX: usize = 32;

/// Replaces FILTER keys with their definitions.
pub(super) async fn expand(connection: &Connection, search: &mut Search) -> Result<(), Failure> {
    let mut names = names_in(&search.key);
    if names.is_empty() {
        return Ok(());
    }
    if !connection.offer().has(Capability::Filters) {
        return Err(Completion::bad("FILTER is not offered on this connection").into());
    }
    if matches!(search.charset, Charset::Other(_)) {
        // RFC 5466 §3.1: here it is BAD.
        let code = ResponseCode::BadCharset(&["US-ASCII", "UTF-8"]);
        return Err(Completion::bad("Filters require the UTF-8 charset").with_plain(code).into());
    }
    search.charset = Charset::Utf8;
    let mut passes = 0;
    while let Some(name) = names.first() {
        if passes == PASSES {
            return Err(undefined(name, "Filters are circular or nested too deeply"));
        }
        passes += 1;
        let query = AnnotationQuery {
            scope: AnnotationScope::Server,
            entries: names.iter().flat_map(entries).collect(),
            depth: EntryDepth::Entry,
        };
        let stored = connection.own_store()?.annotations(&query).await?;
        search.key = Filters::new(stored).insert_into(&search.key)?;
        names = names_in(&search.key);
    }
    let is_by_number = search.key.any(&mut |key| matches!(key, SearchKey::Sequence(MessageSet::Numbers(_))));
    if connection.session.enabled.uid_only && is_by_number {
        return Err(uid_required().into());
    }
    Ok(())
}

/// Rejects a filter value that is not a valid search (RFC 5466 §3.2).
pub(in crate::commands) fn check_filter(entry: &EntryName, value: &[u8]) -> Result<(), Failure> {
    let Some(name) = entry.as_str().strip_prefix(PRIVATE) else {
        return Ok(());
    };
    if FilterName::new(name.as_bytes()).is_none() {
        return Err(Completion::no(ResponseCode::Cannot, "Invalid filter name").into());
    }
    match parse::search_criteria(value) {
        Ok(_) => Ok(()),
        Err((error, found)) => {
            let text = format!("A filter must be a valid search. {}", found.explain(error));
            Err(Completion::no(ResponseCode::Cannot, text).into())
        }
    }
}

fn names_in(key: &SearchKey) -> Vec<FilterName> {
    let mut names = Vec::new();
    key.any(&mut |key| {
        if let SearchKey::Filter(name) = key {
            names.push(name.clone());
        }
        false
    });
    names
}

/// Returns a filter's candidate entries; the user's own takes precedence over the shared one (RFC 5466 §1).
fn entries(name: &FilterName) -> impl Iterator<Item = EntryName> {
    let entry = move |prefix: &str| EntryName::parse(&format!("{prefix}{}", name.as_str()));
    [PRIVATE, SHARED].into_iter().filter_map(entry)
}

/// Filter definitions by entry name.
struct Filters(BTreeMap<EntryName, Filter>);

struct Filter {
    bytes: usize,
    /// `None` if the value is not a valid search.
    key: Option<SearchKey>,
}

impl Filters {
    fn new(stored: Vec<Annotation>) -> Self {
        let filter = |Annotation { entry, value, .. }| {
            let bytes = value.len();
            let key = parse::search_criteria(&value).ok();
            (entry, Filter { bytes, key })
        };
        Self(stored.into_iter().map(filter).collect())
    }

    /// Returns the search with its FILTER keys substituted.
    fn insert_into(&self, search: &SearchKey) -> Result<SearchKey, Failure> {
        let mut bytes = 0;
        let mut missing = None;
        let whole = search.replaced(&mut |key| {
            let SearchKey::Filter(name) = key else {
                return None;
            };
            let filter = entries(name).find_map(|entry| self.0.get(&entry));
            bytes += filter.map_or(0, |filter| filter.bytes);
            let key = filter.and_then(|filter| filter.key.as_ref());
            if key.is_none() {
                missing = Some(name.clone());
            }
            if bytes <= BYTES_MAX { key.cloned() } else { None }
        });
        match missing {
            Some(name) => Err(undefined(&name, "There is no such filter")),
            None if bytes > BYTES_MAX || whole.depth() > DEPTH_MAX => {
                Err(Completion::no(ResponseCode::Limit, "The search is too large with its filters").into())
            }
            None => Ok(whole),
        }
    }
}

/// RFC 5466 §3.1.
fn undefined(name: &FilterName, text: &'static str) -> Failure {
    let completion = Completion {
        condition: Condition::No,
        code: Some(Code::UndefinedFilter(name.clone())),
        text: text.into(),
    };
    completion.into()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn filters(values: &[(&str, &str)]) -> Filters {
        let stored = values.iter().map(|(entry, value)| Annotation {
            mailbox: None,
            entry: EntryName::parse(entry).unwrap(),
            value: Bytes::copy_from_slice(value.as_bytes()),
        });
        Filters::new(stored.collect())
    }

    /// Checks that a search expands to `expected`, or fails with that code.
    fn check(filters: &Filters, search: &str, expected: Result<&str, Code>) {
        let parsed = |text: &str| parse::search_criteria(text.as_bytes()).unwrap();
        let code = |failure: Failure| match failure {
            Failure::Completion(completion) => completion.code.unwrap(),
            failure => panic!("{failure:?}"),
        };
        let whole = filters.insert_into(&parsed(search)).map_err(code);
        assert_eq!(whole, expected.map(parsed), "{search}");
    }

    #[test]
    fn filters_are_substituted() {
        let filters = filters(&[
            ("/private/filters/values/a", "SEEN FILTER b"),
            ("/shared/filters/values/a", "ALL"),
            ("/shared/filters/values/b", "DRAFT"),
            ("/private/filters/values/wrong", "FROB"),
        ]);
        // A filter is substituted as a unit, whatever precedes its name.
        check(&filters, "NOT FILTER A", Ok("NOT (SEEN FILTER b)"));
        check(&filters, "OR FILTER b FUZZY FILTER b", Ok("OR DRAFT FUZZY DRAFT"));
        for name in ["c", "wrong"] {
            let code = Code::UndefinedFilter(FilterName::new(name.as_bytes()).unwrap());
            check(&filters, &format!("SEEN FILTER {name}"), Err(code));
        }
    }

    #[test]
    fn expansion_is_bounded() {
        let (long, deep) = (vec!["SEEN"; 5000].join(" "), "NOT ".repeat(20) + "SEEN");
        let filters =
            filters(&[("/private/filters/values/long", &long), ("/private/filters/values/deep", &deep)]);
        let check = |search: &str, expected| check(&filters, search, expected);
        let limit = || Err(Code::Plain(ResponseCode::Limit));
        check(&["FILTER long"; 6].join(" "), limit());
        check(&("NOT ".repeat(13) + "FILTER deep"), limit());
        let deepest = "NOT ".repeat(12);
        check(&(deepest.clone() + "FILTER deep"), Ok(&(deepest + &deep)));
    }
}
