//! Matching mailbox names against LIST patterns (RFC 3501 §6.3.8).

use crate::error::WireError;
use smallvec::SmallVec;

/// The default hierarchy delimiter.
pub const DELIMITER: char = '/';

/// Maximum number of wildcards in a pattern. Adjacent ones count once.
pub const WILDCARDS_MAX: usize = 64;

/// A LIST pattern: the reference and mailbox arguments combined, decoded to UTF-8.
///
/// `*` matches any run of characters, `%` any run without the delimiter. Matching takes O(pattern × name) time: no
/// input makes it exponential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    tokens: Vec<Token>,
    /// Minimum number of characters in a matching name.
    literals: usize,
    delimiter: char,
    /// Another spelling of INBOX that precedes the first wildcard. `Inbox*` matches both INBOX and `Inboxes`.
    inbox_spelling: Option<String>,
}

/// Which token positions a name has reached so far.
type Reached = SmallVec<bool, 64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    Literal(char),
    /// `%`
    Level,
    /// `*`
    Any,
}

impl Pattern {
    /// Compiles `text`. A leading `INBOX` level matches in any case, as the mailbox does.
    pub fn new(text: &str) -> Result<Self, WireError> {
        Self::with_delimiter(text, DELIMITER)
    }

    /// Like [`new`](Self::new), for names with another delimiter.
    pub fn with_delimiter(text: &str, delimiter: char) -> Result<Self, WireError> {
        let mut tokens: Vec<Token> = Vec::with_capacity(text.len());
        for token in canonical_inbox(text, delimiter).chars().map(token) {
            push_collapsed(&mut tokens, token);
        }
        let literals = tokens.iter().filter(|token| matches!(token, Token::Literal(_))).count();
        if tokens.len() - literals > WILDCARDS_MAX {
            return Err(WireError::TooManyWildcards);
        }
        let head = text.split_once(['*', '%']).map(|(head, _)| head);
        let inbox_spelling = head.filter(|head| *head != "INBOX" && head.eq_ignore_ascii_case("INBOX"));
        Ok(Self { tokens, literals, delimiter, inbox_spelling: inbox_spelling.map(str::to_owned) })
    }

    /// Returns whether `name`, a decoded mailbox name, matches the whole pattern.
    pub fn matches(&self, name: &str) -> bool {
        // The length check makes a long pattern cheap on short names.
        self.literals <= name.len() && self.run(self.respell(name)).last().copied().unwrap_or(false)
    }

    /// Returns whether any descendant of `name` could match the pattern.
    ///
    /// LIST returns a nonexistent parent when `%` stops at it (RFC 3501 §6.3.8), and RECURSIVEMATCH examines a
    /// mailbox's descendants (RFC 5258 §3).
    pub fn may_match_below(&self, name: &str) -> bool {
        self.run(self.respell(name).chain([self.delimiter])).iter().any(|reached| *reached)
    }

    /// Returns whether the pattern has no wildcard.
    pub fn is_literal(&self) -> bool {
        self.literals == self.tokens.len()
    }

    /// Returns the text before the first wildcard, if every matching name starts with it.
    pub fn literal_prefix(&self) -> String {
        if self.inbox_spelling.is_some() {
            return String::new();
        }
        self.tokens
            .iter()
            .map_while(|token| match token {
                Token::Literal(character) => Some(*character),
                Token::Level | Token::Any => None,
            })
            .collect()
    }

    /// Returns the characters of a name, with a leading INBOX level spelt as in the pattern.
    fn respell<'a>(&'a self, name: &'a str) -> impl Iterator<Item = char> {
        let below =
            name.strip_prefix("INBOX").filter(|tail| tail.is_empty() || tail.starts_with(self.delimiter));
        let (head, tail) = self.inbox_spelling.as_deref().zip(below).unwrap_or(("", name));
        head.chars().chain(tail.chars())
    }

    /// Returns the positions reached after all of `characters`.
    fn run(&self, characters: impl Iterator<Item = char>) -> Reached {
        let mut states: Reached = std::iter::repeat_n(false, self.tokens.len() + 1).collect();
        if let Some(first) = states.first_mut() {
            *first = true;
        }
        self.close(&mut states);
        for character in characters {
            self.step(&mut states, character);
            if !states.contains(&true) {
                break;
            }
        }
        states
    }

    /// Advances the set of reached token positions by one character of the name.
    fn step(&self, states: &mut [bool], character: char) {
        let mut carry = false;
        let mut positions = states.iter_mut();
        for token in &self.tokens {
            let Some(state) = positions.next() else { break };
            let (stay, advance) = match token {
                Token::Any => (*state, false),
                Token::Level => (*state && character != self.delimiter, false),
                Token::Literal(wanted) => (false, *state && *wanted == character),
            };
            *state = stay || carry;
            carry = advance;
        }
        if let Some(end) = positions.next() {
            *end = carry;
        }
        self.close(states);
    }

    /// Computes the epsilon closure: each reached wildcard may match the empty string.
    fn close(&self, states: &mut [bool]) {
        let mut carry = false;
        for (index, state) in states.iter_mut().enumerate() {
            *state |= carry;
            carry = *state && matches!(self.tokens.get(index), Some(Token::Any | Token::Level));
        }
    }
}

fn token(character: char) -> Token {
    match character {
        '*' => Token::Any,
        '%' => Token::Level,
        other => Token::Literal(other),
    }
}

/// Adjacent wildcards collapse into the more general one.
fn push_collapsed(tokens: &mut Vec<Token>, token: Token) {
    match (tokens.last_mut(), token) {
        (Some(last @ Token::Level), Token::Any) => *last = Token::Any,
        (Some(Token::Level | Token::Any), Token::Level) | (Some(Token::Any), Token::Any) => {}
        _ => tokens.push(token),
    }
}

/// RFC 3501 §5.1: INBOX is case-insensitive, also as the parent of other mailboxes.
pub(crate) fn canonical_inbox(text: &str, delimiter: char) -> String {
    match text.split_at_checked(5) {
        Some((head, tail))
            if head.eq_ignore_ascii_case("INBOX") && (tail.is_empty() || tail.starts_with(delimiter)) =>
        {
            format!("INBOX{tail}")
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn check(pattern: &str, name: &str, expected: bool) {
        let compiled = Pattern::new(pattern).expect("pattern");
        assert_eq!(compiled.matches(name), expected, "{pattern} on {name}");
    }

    #[test]
    fn wildcards() {
        check("*", "a/b/c", true);
        check("%", "a", true);
        check("%", "a/b", false);
        check("a/%", "a/b", true);
        check("a/%", "a", false);
        check("a/%/c", "a/b/c", true);
        check("a*c", "a/b/c", true);
        check("a%c", "a/c", false);
        check("%%*%", "x/y", true);
        check("", "", true);
        check("", "a", false);
        check("été%", "étéx", true);
    }

    #[test]
    fn inbox_is_case_insensitive() {
        check("inbox", "INBOX", true);
        check("Inbox/%", "INBOX/x", true);
        check("inbox%", "INBOX", true);
        check("inboxes", "INBOXes", false);
    }

    #[test]
    fn other_names_that_start_like_inbox_keep_their_case() {
        check("Inbox*", "Inbox 2025", true);
        check("Inbox*", "INBOX/x", true);
        check("Inbox%/x", "INBOX/x", true);
        check("Inbox*", "INBOXes", false);
        check("INBOX*", "Inboxes", false);
        let pattern = Pattern::new("Inbox%/x").expect("pattern");
        assert!(pattern.may_match_below("INBOX") && pattern.may_match_below("Inboxes"));
        assert_eq!(pattern.literal_prefix(), "");
    }

    #[test]
    fn parents() {
        let pattern = Pattern::new("a/%/c").expect("pattern");
        assert!(pattern.may_match_below("a"));
        assert!(pattern.may_match_below("a/b"));
        assert!(!pattern.may_match_below("b"));
        assert!(!pattern.may_match_below("a/b/c"));
        assert!(!Pattern::new("%").expect("pattern").may_match_below("a"));
    }

    #[test]
    fn wildcards_are_bounded_after_collapsing() {
        assert!(Pattern::new(&"*".repeat(10_000)).is_ok());
        assert!(Pattern::new(&"a*".repeat(64)).is_ok());
        assert_eq!(Pattern::new(&"a*".repeat(65)), Err(WireError::TooManyWildcards));
    }

    /// The obvious exponential definition, for short inputs.
    fn naive(pattern: &[char], name: &[char]) -> bool {
        match (pattern.split_first(), name.split_first()) {
            (None, None) => true,
            (None, Some(_)) => false,
            (Some(('*', tail)), None) | (Some(('%', tail)), None) => naive(tail, name),
            (Some(('*', tail)), Some((_, rest))) => naive(tail, name) || naive(pattern, rest),
            (Some(('%', tail)), Some((c, rest))) => naive(tail, name) || (*c != '/' && naive(pattern, rest)),
            (Some((p, tail)), Some((c, rest))) => p == c && naive(tail, rest),
            (Some(_), None) => false,
        }
    }

    proptest! {
        #[test]
        fn agrees_with_naive_matcher(pattern in "[ab/*%]{0,10}", name in "[ab/]{0,10}") {
            let expected = naive(
                &pattern.chars().collect::<Vec<_>>(),
                &name.chars().collect::<Vec<_>>(),
            );
            prop_assert_eq!(Pattern::new(&pattern).expect("pattern").matches(&name), expected);
        }
    }
}
