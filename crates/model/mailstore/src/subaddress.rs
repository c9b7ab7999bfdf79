//! Subaddresses: `user+detail@example.org` (RFC 5233).

/// Maximum number of ways in which one local part is split. Each costs an address lookup.
const SPLITS_MAX: usize = 4;

/// The characters that separate user and detail, as in Postfix's `recipient_delimiter`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delimiters(Box<str>);

impl Default for Delimiters {
    fn default() -> Self {
        Self("+".into())
    }
}

impl Delimiters {
    /// Returns the empty set, with which no address has a detail.
    #[must_use]
    pub fn none() -> Self {
        Self(Box::default())
    }

    /// Parses a set of delimiters. Returns `None` unless there is at least one and all are punctuation that an unquoted local
    /// part may contain (RFC 5322 §3.2.3).
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_valid = |c: char| "!#$%&'*+-/=?^_`{|}~.".contains(c);
        (!text.is_empty() && text.chars().all(is_valid)).then(|| Self(text.into()))
    }

    /// Returns the ways to split a local part into user and detail, the shortest user first. Either may be empty.
    ///
    /// There can be several because user names contain `-`, `.` and `_`: `mary-jane-lists` may be for `mary-jane` or for `mary`.
    /// A `+` always ends the user.
    #[must_use]
    pub fn splits<'a>(&self, local: &'a str) -> Vec<(&'a str, &'a str)> {
        let mut splits = Vec::new();
        for (at, delimiter) in local.match_indices(|c| self.0.contains(c)).take(SPLITS_MAX) {
            let (user, rest) = local.split_at(at);
            splits.push((user, rest.strip_prefix(delimiter).unwrap_or(rest)));
            if delimiter == "+" {
                break;
            }
        }
        splits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_part_is_split_at_each_delimiter_up_to_the_first_plus() {
        let check = |delimiters: &str, local: &str, expected: &[(&str, &str)]| {
            let delimiters = Delimiters::parse(delimiters).expect("delimiters");
            assert_eq!(delimiters.splits(local), expected, "{local}");
        };
        check("+", "a+b+c", &[("a", "b+c")]);
        check("+", "a-b", &[]);
        check("-", "é+b-", &[("é+b", "")]);
        check("+-", "a-b+c-d", &[("a", "b+c-d"), ("a-b", "c-d")]);
        for invalid in ["", "@", "+ -", "a", "+,-", "–"] {
            assert_eq!(Delimiters::parse(invalid), None, "{invalid}");
        }
    }
}
