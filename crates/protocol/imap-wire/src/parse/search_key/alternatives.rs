//! Nested ORs. OR takes two keys, so clients nest it once for each alternative, often a thousand times.

use super::{Depth, key, keys_after};
use crate::error::WireError;
use crate::parse::context::{Context, Parsed, fail};
use crate::parse::strings::{exact, keyword, sp_before, stray_spaces};
use crate::types::{SEARCH_ALTERNATIVES_MAX, SEARCH_DEPTH_MAX, SearchKey};

/// An open parenthesis that starts with OR.
struct Parenthesis {
    /// The number of alternatives before the parenthesis.
    start: usize,
    /// The number of keys that must follow it.
    missing: usize,
}

/// Parses the arguments of an OR and of the ORs directly within it, without recursion.
pub(super) fn after_or<'a>(context: &Context, input: &'a [u8], depth: Depth) -> Parsed<'a, SearchKey> {
    let inner = depth.below(false, input)?;
    let bounded = |key: SearchKey| {
        if depth.keys + key.depth() > SEARCH_DEPTH_MAX {
            Err(fail(input, WireError::TooDeep))
        } else {
            Ok(key)
        }
    };
    let mut found = Vec::new();
    let mut open = Vec::new();
    let mut rest = input;
    let mut missing = 2;
    let mut total = 2;
    while total <= SEARCH_ALTERNATIVES_MAX {
        if missing > 0 {
            (rest, ()) = sp_before(context, "a search key such as UNSEEN", rest)?;
            missing -= 1;
            if let Ok((after, ())) = keyword("OR")(rest) {
                rest = after;
                missing += 2;
                total += 1;
            } else if let Ok((after, ())) = keyword("(OR")(rest) {
                open.push(Parenthesis { start: found.len(), missing });
                rest = after;
                missing = 2;
                total += 1;
            } else {
                let (after, alternative) = key(context, rest, inner)?;
                found.push(alternative);
                rest = after;
            }
        } else if let Some(parenthesis) = open.pop() {
            // In `(OR a b c)`, the OR is only the first key of a conjunction.
            if !rest.starts_with(b")") {
                let first = balanced(found.split_off(parenthesis.start));
                let (after, conjunction) = keys_after(first, context, rest, inner)?;
                found.push(bounded(conjunction)?);
                (rest, ()) = stray_spaces(context, after)?;
            }
            (rest, ()) = exact(")", rest)?;
            missing = parenthesis.missing;
        } else {
            return Ok((rest, bounded(balanced(found))?));
        }
    }
    Err(fail(input, WireError::TooDeep))
}

/// Joins one or more alternatives, in their order.
fn balanced(mut keys: Vec<SearchKey>) -> SearchKey {
    if keys.len() < 2 {
        return keys.pop().unwrap_or(SearchKey::All);
    }
    let right = keys.split_off(keys.len() / 2);
    SearchKey::Or(Box::new(balanced(keys)), Box::new(balanced(right)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::search::search_criteria;

    fn parse(text: &str) -> Result<SearchKey, WireError> {
        search_criteria(text.as_bytes()).map_err(|(error, _)| error)
    }

    /// Nests a pattern, in which `_` is the text so far and `#` the next number.
    fn nested(pattern: &str, count: usize) -> String {
        (2..=count)
            .fold("1".to_owned(), |text, next| pattern.replace('#', &next.to_string()).replace('_', &text))
    }

    #[test]
    fn every_way_of_nesting_gives_a_shallow_tree() {
        let mut keys: Vec<_> = (1..=1000).map(|number| parse(&number.to_string()).unwrap()).collect();
        for patterns in [["OR _ #", "(OR _ (#))"], ["OR # _", "or (#) (_)"]] {
            for pattern in patterns {
                let key = parse(&nested(pattern, 1000)).unwrap();
                assert!(key.depth() == 10 && key == balanced(keys.clone()), "{pattern}");
            }
            keys.reverse();
        }
    }

    #[test]
    fn parenthesis_keeps_its_conjunction() {
        let keys = |texts: [&str; 2]| texts.map(|text| parse(text).unwrap()).to_vec();
        assert_eq!(parse("OR (OR 1 2 3) 4"), Ok(balanced(keys(["OR 1 2 3", "4"]))));
        assert_eq!(parse("OR 1 (OR 2 3) 4"), Ok(SearchKey::And(keys(["OR 1 OR 2 3", "4"]))));
        for incomplete in ["OR 1", "OR (OR 1) 2 3", "OR 1 (OR 2 3", "OR (OR 1 2)"] {
            assert!(parse(incomplete).is_err(), "{incomplete}");
        }
    }

    #[test]
    fn size_and_depth_are_bounded() {
        let chain = |count: usize| parse(&format!("{}1", "OR 1 ".repeat(count - 1))).map(drop);
        assert_eq!(chain(SEARCH_ALTERNATIVES_MAX), Ok(()));
        assert_eq!(chain(SEARCH_ALTERNATIVES_MAX + 1), Err(WireError::TooDeep));
        for pattern in ["(OR _ # ALL)", "OR # NOT _", "OR # (ALL _)"] {
            assert_eq!(parse(&nested(pattern, 1000)), Err(WireError::TooDeep), "{pattern}");
        }
    }
}
