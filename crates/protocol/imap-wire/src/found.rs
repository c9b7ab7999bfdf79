//! The offending input of a parse error, sanitised for echoing to the client.

use crate::error::WireError;
use std::fmt;

/// Maximum number of characters of client input to echo.
const SHOWN_CHARACTERS_MAX: usize = 40;

/// What the client sent instead of what was expected. It is shown only to that client: `Debug` redacts it.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Found {
    /// Nothing that may be echoed.
    #[default]
    Omitted,
    /// The command ended there.
    End,
    /// A sanitised word: a single line, without quotation marks, and truncated if long.
    Text(String),
}

impl Found {
    /// Extracts the word at the position where parsing stopped.
    pub(crate) fn at(rest: &[u8]) -> Self {
        let start = rest.iter().position(|byte| *byte != b' ').unwrap_or(rest.len());
        let rest = rest.get(start..).unwrap_or_default();
        let ends = |byte: &u8| matches!(*byte, b' ' | b')' | b']' | b'\r' | b'\n');
        match rest.split_first() {
            None | Some((b'\r' | b'\n', _)) => Self::End,
            Some((_, more)) => {
                let end = more.iter().position(ends).unwrap_or(more.len());
                Self::word(rest.get(..=end).unwrap_or_default())
            }
        }
    }

    /// Sanitises client input for echoing.
    pub(crate) fn word(bytes: &[u8]) -> Self {
        let text = String::from_utf8_lossy(bytes);
        let sanitise = |character: char| match character {
            '"' => '\'',
            character if character.is_control() => '?',
            character => character,
        };
        let mut shown: String = text.chars().take(SHOWN_CHARACTERS_MAX).map(sanitise).collect();
        if text.chars().nth(SHOWN_CHARACTERS_MAX).is_some() {
            shown.push_str("...");
        }
        Self::Text(shown)
    }

    /// Drops the client's text, which may be a password.
    #[must_use]
    pub fn without_text(self) -> Self {
        match self {
            Self::Text(_) => Self::Omitted,
            other => other,
        }
    }

    /// Formats `error` as a sentence, including the offending input where that helps.
    pub fn explain(&self, error: WireError) -> String {
        let mut text = match (error, self) {
            (WireError::UnknownCommand, Self::Text(name)) => format!("there is no command \"{name}\""),
            (WireError::Syntax { .. }, Self::End) => format!("{error}, found the end of the line"),
            (WireError::Syntax { .. }, Self::Text(word)) => format!("{error}, found \"{word}\""),
            _ => error.to_string(),
        };
        if let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        text
    }
}

impl fmt::Debug for Found {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Omitted => "Omitted",
            Self::End => "End",
            Self::Text(_) => "Text(..)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rest: &str, expected: &str) {
        let error = WireError::syntax("a date");
        assert_eq!(Found::at(rest.as_bytes()).explain(error), expected, "{rest:?}");
    }

    #[test]
    fn offending_word_is_echoed_sanitised() {
        check("FOO) x\r\n", "Expected a date, found \"FOO\"");
        check("  x y\r\n", "Expected a date, found \"x\"");
        check("(a b)\r\n", "Expected a date, found \"(a\"");
        check(")\r\n", "Expected a date, found \")\"");
        check("\r\n", "Expected a date, found the end of the line");
        check(" ", "Expected a date, found the end of the line");
        check("\"[ALERT]\"\r\n", "Expected a date, found \"'[ALERT\"");
        check("a\0\u{7f}b\u{85}\r\n", "Expected a date, found \"a??b?\"");
        check(&"é".repeat(50), &format!("Expected a date, found \"{}...\"", "é".repeat(40)));
    }

    #[test]
    fn offending_word_can_be_redacted() {
        let found = Found::at(b"secret\r\n");
        assert_eq!(format!("{found:?}"), "Text(..)");
        assert_eq!(found.without_text().explain(WireError::UnknownCommand), "There is no such command");
    }
}
