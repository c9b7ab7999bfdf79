//! Matches a sequence of values against the keys of a test.

use std::borrow::Cow;

use super::budget::{Budget, STRING_OVERHEAD_BYTES};
use super::{Halt, Run};
use crate::compose::notify::decoded;
use crate::extension::Extension;
use crate::matching::{Captures, MatchType, Pattern};
use crate::program::{Key, Matcher};

/// Maximum number of values per test that are looked up in external lists.
const LISTED_VALUES_MAX: usize = 1000;

pub(super) struct Matching<'t> {
    matcher: &'t Matcher,
    patterns: Vec<Cow<'t, Pattern>>,
    /// Whether wildcards of this test set variables.
    sets_captures: bool,
    captures: Captures,
    count: u64,
    /// Values for [`MatchType::List`], which the list provider compares.
    listed: Vec<Vec<u8>>,
    /// The value that matched.
    found: Option<Vec<u8>>,
}

impl Run<'_, '_> {
    /// Starts a match, compiling keys that contain variables.
    pub(super) fn matching<'t>(&self, matcher: &'t Matcher) -> Result<Matching<'t>, Halt> {
        self.matching_each(matcher, |value| vec![value])
    }

    /// Like `matching`, but splits each expanded key into several.
    pub(super) fn matching_each<'t>(
        &self,
        matcher: &'t Matcher,
        split: impl Fn(Cow<'t, [u8]>) -> Vec<Cow<'t, [u8]>>,
    ) -> Result<Matching<'t>, Halt> {
        self.budget.charge_scan(STRING_OVERHEAD_BYTES * matcher.keys.len())?;
        let mut patterns = Vec::with_capacity(matcher.keys.len());
        let mut regex_bytes_left = self.options.regex_bytes_max;
        for key in &matcher.keys {
            match key {
                Key::Compiled(pattern) => patterns.push(Cow::Borrowed(pattern)),
                Key::Interpolated(text) => {
                    for key in split(self.value(text)?) {
                        let pattern = self.pattern(matcher, &key, &mut regex_bytes_left)?;
                        patterns.push(Cow::Owned(pattern));
                    }
                }
            }
        }
        let has_wildcards = matches!(matcher.match_type, MatchType::Matches | MatchType::Regex);
        Ok(Matching {
            matcher,
            patterns,
            sets_captures: has_wildcards && self.frame.extensions.has(Extension::Variables),
            captures: Captures::new(),
            count: 0,
            listed: Vec::new(),
            found: None,
        })
    }

    fn pattern(&self, matcher: &Matcher, key: &[u8], regex_bytes_left: &mut usize) -> Result<Pattern, Halt> {
        if matcher.match_type == MatchType::Regex {
            // Compiling a regex costs about as much as a thousand ordinary tests.
            self.budget.step(1000)?;
        }
        let bytes_before = *regex_bytes_left;
        let pattern = Pattern::new(matcher.match_type, matcher.comparator, key, regex_bytes_left)?;
        // A large one takes longer.
        self.budget.charge_scan(bytes_before - *regex_bytes_left)?;
        Ok(pattern)
    }

    /// Returns whether the test is true, and sets the variables of its wildcards (RFC 5229 §3.2).
    pub(super) fn matched(&mut self, mut matching: Matching<'_>) -> Result<bool, Halt> {
        match matching.matcher.match_type {
            MatchType::Count(_) => {
                let count = matching.count.to_string();
                if matching.matches(count.as_bytes(), &self.budget)? {
                    matching.found = Some(count.into_bytes());
                }
            }
            MatchType::List => matching.found = self.find_listed(&matching)?,
            MatchType::Is
            | MatchType::Contains
            | MatchType::Matches
            | MatchType::Regex
            | MatchType::Value(_) => {}
        }
        let Some(found) = matching.found else {
            return Ok(false);
        };
        if matching.sets_captures {
            self.frame.captures = matching.captures;
        } else if matching.matcher.match_type == MatchType::List
            && self.frame.extensions.has(Extension::Variables)
        {
            self.frame.captures = vec![found.clone()];
        }
        self.trace_value(&found);
        Ok(true)
    }

    fn find_listed(&mut self, matching: &Matching<'_>) -> Result<Option<Vec<u8>>, Halt> {
        for pattern in matching.patterns() {
            let Pattern::Plain(_, name) = pattern else {
                continue;
            };
            let list = self.list(&String::from_utf8_lossy(name))?;
            for value in &matching.listed {
                self.budget.step(10)?;
                let value = String::from_utf8_lossy(value);
                if let Some(found) = self.context.find_in_list(&list, &value)? {
                    return Ok(Some(found.into_bytes()));
                }
            }
        }
        Ok(None)
    }

    /// Returns the full name of a list. An unknown list is always an error (RFC 6134 §2.2, §2.3).
    pub(super) fn list(&mut self, name: &str) -> Result<String, Halt> {
        let list = full_list_name(name);
        self.budget.step(10)?;
        if self.context.has_list(&list)? { Ok(list) } else { Err(format!("Unknown list \"{name}\".").into()) }
    }
}

impl Matching<'_> {
    /// Compares a value with the keys. Returns true on a match, after which no more values are needed.
    pub fn offer(&mut self, value: &[u8], budget: &Budget) -> Result<bool, Halt> {
        match self.matcher.match_type {
            MatchType::Count(_) => {
                self.count += 1;
                return Ok(false);
            }
            MatchType::List => {
                if self.listed.len() < LISTED_VALUES_MAX {
                    self.listed.push(value.to_vec());
                }
                return Ok(false);
            }
            MatchType::Is
            | MatchType::Contains
            | MatchType::Matches
            | MatchType::Regex
            | MatchType::Value(_) => {}
        }
        let matches = self.matches(value, budget)?;
        if matches {
            // A body may be long; keep only a prefix for the trace.
            self.found = Some(value.get(..200).unwrap_or(value).to_vec());
        }
        Ok(matches)
    }

    fn matches(&mut self, value: &[u8], budget: &Budget) -> Result<bool, Halt> {
        for pattern in &self.patterns {
            budget.charge_scan(pattern.cost(STRING_OVERHEAD_BYTES + value.len()))?;
            let captures = self.sets_captures.then_some(&mut self.captures);
            if pattern.matches(self.matcher.comparator, value, captures) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the match type is `:count`.
    pub fn is_counted(&self) -> bool {
        matches!(self.matcher.match_type, MatchType::Count(_))
    }

    /// Disables match variables, as `body` requires (RFC 5173 §6).
    pub fn without_captures(self) -> Self {
        Self { sets_captures: false, ..self }
    }

    pub fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        self.patterns.iter().map(AsRef::as_ref)
    }

    /// Records a match found by other means.
    pub fn find(&mut self, value: &[u8]) {
        self.found = Some(value.to_vec());
    }
}

/// Returns the canonical URI of a list (RFC 6134 §2.5).
pub(super) fn full_list_name(name: &str) -> String {
    const ADDRESS_BOOK: &str = "urn:ietf:params:sieve:addrbook:";
    let full = match name.strip_prefix(':') {
        Some(short) => format!("urn:ietf:params:sieve:{short}"),
        None => name.to_owned(),
    };
    let book = full
        .split_at_checked(ADDRESS_BOOK.len())
        .filter(|(start, _)| start.eq_ignore_ascii_case(ADDRESS_BOOK))
        .and_then(|(_, book)| decoded(book));
    match book {
        Some(book) if book.eq_ignore_ascii_case("default") => format!("{ADDRESS_BOOK}default"),
        Some(book) => format!("{ADDRESS_BOOK}{book}"),
        None => full,
    }
}
