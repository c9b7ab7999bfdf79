//! Comparing values with keys: comparators (RFC 4790), match types (RFC 5228 §2.7, RFC 5231) and wildcards.

mod comparator;
mod glob;
mod regex;
#[cfg(test)]
mod tests;

pub(crate) use comparator::Comparator;

use std::cmp::Ordering;

use memchr::memmem::Finder;
use regex_automata::meta::Regex;

use comparator::{contains_ascii, units_of};
use glob::Glob;

/// `MATCH-TYPE` (RFC 5228 §2.7.1)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MatchType {
    Is,
    Contains,
    Matches,
    Regex,
    /// `:value` (RFC 5231 §4.1)
    Value(Relation),
    /// `:count` (RFC 5231 §4.2)
    Count(Relation),
    /// `:list` (RFC 6134)
    List,
}

/// `relational-match` (RFC 5231 §4)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
    Equal,
    NotEqual,
}

impl Relation {
    pub fn named(name: &[u8]) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_slice() {
            b"gt" => Self::Greater,
            b"ge" => Self::GreaterOrEqual,
            b"lt" => Self::Less,
            b"le" => Self::LessOrEqual,
            b"eq" => Self::Equal,
            b"ne" => Self::NotEqual,
            _ => return None,
        })
    }

    /// Returns whether an ordering satisfies this relation.
    pub fn holds(self, ordering: Ordering) -> bool {
        match self {
            Self::Greater => ordering.is_gt(),
            Self::GreaterOrEqual => ordering.is_ge(),
            Self::Less => ordering.is_lt(),
            Self::LessOrEqual => ordering.is_le(),
            Self::Equal => ordering.is_eq(),
            Self::NotEqual => ordering.is_ne(),
        }
    }
}

/// A compiled key.
#[derive(Debug, Clone)]
pub(crate) enum Pattern {
    /// The folded key.
    Is(Box<[u8]>),
    /// Looks for the folded key.
    Contains(Box<Finder<'static>>),
    Bytes(Glob<u8>),
    /// Wildcards that match characters rather than bytes.
    Characters(Glob<u64>),
    Regex(Regex),
    /// The key as it is.
    Plain(Relation, Box<[u8]>),
}

/// The text matched by each wildcard, preceded by the whole match (RFC 5229 §3.2).
pub(crate) type Captures = Vec<Vec<u8>>;

/// Maximum number of captures, including the whole match.
pub(crate) const CAPTURES_MAX: usize = 100;

impl Pattern {
    /// Compiles a key. Only regular expressions can fail, with a user-facing message. Their memory is deducted from
    /// `regex_bytes_left`.
    pub fn new(
        match_type: MatchType,
        comparator: Comparator,
        key: &[u8],
        regex_bytes_left: &mut usize,
    ) -> Result<Self, String> {
        Ok(match match_type {
            MatchType::Is => Self::Is(comparator.fold(key).into()),
            MatchType::Contains => Self::Contains(Box::new(Finder::new(&comparator.fold(key)).into_owned())),
            MatchType::Matches if comparator == Comparator::Unicode => {
                Self::Characters(Glob::new(&units_of(key).0, &units_of(b"\\*?").0))
            }
            MatchType::Matches => Self::Bytes(Glob::new(&comparator.fold(key), b"\\*?")),
            MatchType::Regex => Self::Regex(regex::compile(key, comparator, regex_bytes_left)?),
            MatchType::Value(relation) | MatchType::Count(relation) => Self::Plain(relation, key.into()),
            MatchType::List => Self::Plain(Relation::Equal, key.into()),
        })
    }

    /// Returns whether a value matches, filling `captures` if so.
    pub fn matches(&self, comparator: Comparator, value: &[u8], captures: Option<&mut Captures>) -> bool {
        match self {
            Self::Is(key) => comparator.is_same(value, key),
            Self::Contains(finder) => match comparator {
                Comparator::Ascii => contains_ascii(finder, value),
                Comparator::Octet | Comparator::Numeric => finder.find(value).is_some(),
                Comparator::Unicode => finder.find(&comparator.fold(value)).is_some(),
            },
            Self::Bytes(glob) => {
                let found = glob.find(&comparator.fold(value));
                captured(found, captures, |range| value.get(range).unwrap_or_default().to_vec())
            }
            Self::Characters(glob) => {
                let (units, text) = units_of(value);
                let byte_offset =
                    |unit: usize| text.char_indices().nth(unit).map_or(text.len(), |(at, _)| at);
                captured(glob.find(&units), captures, |range| {
                    let found = text.get(byte_offset(range.start)..byte_offset(range.end));
                    found.unwrap_or_default().as_bytes().to_vec()
                })
            }
            Self::Regex(regex) => regex::matches(regex, value, captures),
            Self::Plain(relation, key) => relation.holds(comparator.order(value, key)),
        }
    }

    /// Estimates the cost of matching a value of this length, in bytes scanned.
    pub fn cost(&self, value_len: usize) -> usize {
        match self {
            Self::Is(_) | Self::Contains(_) | Self::Plain(..) => value_len,
            Self::Bytes(glob) => value_len.saturating_mul(glob.cost_factor()),
            Self::Characters(glob) => value_len.saturating_mul(8 * glob.cost_factor()),
            Self::Regex(regex) => value_len.saturating_mul(regex::cost_factor(regex)),
        }
    }
}

fn captured(
    found: Option<Vec<std::ops::Range<usize>>>,
    captures: Option<&mut Captures>,
    text: impl Fn(std::ops::Range<usize>) -> Vec<u8>,
) -> bool {
    match (found, captures) {
        (Some(found), Some(captures)) => {
            *captures = found.into_iter().take(CAPTURES_MAX).map(text).collect();
            true
        }
        (found, _) => found.is_some(),
    }
}
