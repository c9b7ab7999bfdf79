//! The lexer (RFC 5228 §8.1).
//!
//! Lines may end with LF or CRLF, and the last line ending may be missing, because clients write such scripts.

use super::Literal;
use crate::error::Diagnostic;

/// A token and its byte offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Token {
    pub at: usize,
    pub what: TokenKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// An identifier in lower case.
    Word(Box<str>),
    /// An identifier after a colon, in lower case.
    Tag(Box<str>),
    Number(u64),
    Text(Literal),
    /// A character out of `[](){},;`.
    Punctuation(u8),
    End,
}

impl TokenKind {
    /// Describes the token for diagnostics.
    pub fn described(&self) -> String {
        match self {
            Self::Word(word) => format!("\"{word}\""),
            Self::Tag(tag) => format!("\":{tag}\""),
            Self::Number(number) => format!("the number {number}"),
            Self::Text(_) => "a string".to_owned(),
            Self::Punctuation(mark) => format!("\"{}\"", char::from(*mark)),
            Self::End => "the end of the script".to_owned(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Lexer<'s> {
    source: &'s [u8],
    at: usize,
}

impl<'s> Lexer<'s> {
    pub fn new(source: &'s [u8]) -> Self {
        let mark = [0xef, 0xbb, 0xbf];
        let at = if source.starts_with(&mark) { mark.len() } else { 0 };
        Self { source, at }
    }

    /// Returns the offset after the last token.
    pub fn at(&self) -> usize {
        self.at
    }

    pub fn next(&mut self) -> Result<Token, Diagnostic> {
        self.skip_space()?;
        let at = self.at;
        let what = match self.peek(0) {
            None => TokenKind::End,
            Some(b'"') => self.quoted()?,
            Some(b':') => self.tag()?,
            Some(byte) if byte.is_ascii_digit() => self.number()?,
            Some(byte) if byte.is_ascii_alphabetic() || byte == b'_' => self.word()?,
            Some(mark) if b"[](){},;".contains(&mark) => {
                self.at += 1;
                TokenKind::Punctuation(mark)
            }
            Some(_) => return Err(self.stray()),
        };
        Ok(Token { at, what })
    }

    fn peek(&self, ahead: usize) -> Option<u8> {
        self.source.get(self.at + ahead).copied()
    }

    fn rest(&self) -> &'s [u8] {
        self.source.get(self.at..).unwrap_or_default()
    }

    fn stray(&self) -> Diagnostic {
        let rest = self.rest();
        let start = rest.get(..4.min(rest.len())).unwrap_or_default();
        let text = String::from_utf8_lossy(start);
        let found = match text.chars().next().unwrap_or('\u{fffd}') {
            '-' => return Diagnostic::new(self.at, "Numbers cannot be negative."),
            '\'' => return Diagnostic::new(self.at, "Strings must be enclosed in double quotes: \"text\"."),
            found if found.is_control() => "A control character".to_owned(),
            found => format!("\"{found}\""),
        };
        Diagnostic::new(self.at, format!("{found} is not allowed outside a string."))
    }

    /// `white-space = 1*(SP / CRLF / HTAB) / comment`
    fn skip_space(&mut self) -> Result<(), Diagnostic> {
        loop {
            match (self.peek(0), self.peek(1)) {
                (Some(b' ' | b'\t' | b'\r' | b'\n'), _) => self.at += 1,
                (Some(b'#'), _) => self.skip_line(),
                (Some(b'/'), Some(b'*')) => {
                    let inside = self.rest().get(2..).unwrap_or_default();
                    let Some(end) = memchr::memmem::find(inside, b"*/") else {
                        return Err(Diagnostic::new(self.at, "Unterminated comment: \"*/\" is missing."));
                    };
                    self.at += end + 4;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Skips the rest of the line, including its ending.
    fn skip_line(&mut self) {
        let rest = self.rest();
        self.at += memchr::memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
    }

    /// `identifier = (ALPHA / "_") *(ALPHA / DIGIT / "_")`
    fn identifier(&mut self) -> Box<str> {
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
        let len = self.rest().iter().take_while(is_part).count();
        let word = self.rest().get(..len).unwrap_or_default().to_ascii_lowercase();
        self.at += len;
        String::from_utf8(word).unwrap_or_default().into()
    }

    fn word(&mut self) -> Result<TokenKind, Diagnostic> {
        let word = self.identifier();
        if &*word == "text" && self.peek(0) == Some(b':') {
            self.at += 1;
            return self.multi_line();
        }
        Ok(TokenKind::Word(word))
    }

    /// `tag = ":" identifier`
    fn tag(&mut self) -> Result<TokenKind, Diagnostic> {
        let at = self.at;
        self.at += 1;
        let starts = self.peek(0).is_some_and(|byte| byte.is_ascii_alphabetic() || byte == b'_');
        if !starts {
            return Err(Diagnostic::new(at, "Expected a tag name after the colon."));
        }
        Ok(TokenKind::Tag(self.identifier()))
    }

    /// `number = 1*DIGIT [ QUANTIFIER ]`
    fn number(&mut self) -> Result<TokenKind, Diagnostic> {
        let at = self.at;
        let len = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        let digits = String::from_utf8_lossy(self.rest().get(..len).unwrap_or_default()).into_owned();
        self.at += len;
        let unit: u64 = match self.peek(0).map(|byte| byte.to_ascii_uppercase()) {
            Some(b'K') => 1 << 10,
            Some(b'M') => 1 << 20,
            Some(b'G') => 1 << 30,
            _ => 1,
        };
        self.at += usize::from(unit > 1);
        if self.peek(0).is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(Diagnostic::new(at, "A number consists of digits and an optional suffix K, M or G."));
        }
        let number = digits.parse().ok().and_then(|number: u64| number.checked_mul(unit));
        let number = number.ok_or_else(|| Diagnostic::new(at, "This number is too large."))?;
        Ok(TokenKind::Number(number))
    }

    /// Returns the string that began at `at` and has just been read.
    fn literal(&self, at: usize, bytes: Vec<u8>) -> TokenKind {
        let end = self.at;
        TokenKind::Text(Literal { at, end, bytes })
    }

    /// `quoted-string = DQUOTE quoted-text DQUOTE`
    fn quoted(&mut self) -> Result<TokenKind, Diagnostic> {
        let at = self.at;
        let mut bytes = Vec::new();
        self.at += 1;
        loop {
            let rest = self.rest();
            let Some(len) = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n' | 0)) else {
                return Err(Diagnostic::new(at, "Unterminated string: a double quote is missing."));
            };
            bytes.extend_from_slice(rest.get(..len).unwrap_or_default());
            self.at += len + 1;
            match rest.get(len) {
                Some(b'"') => return Ok(self.literal(at, bytes)),
                Some(b'\n') => end_line(&mut bytes),
                Some(b'\\') => {
                    // `quoted-other` stands for the character alone (RFC 5228 §2.4.2); a line end keeps its meaning.
                    if let Some(escaped) = self.peek(0).filter(|byte| !matches!(byte, b'\r' | b'\n' | 0)) {
                        bytes.push(escaped);
                        self.at += 1;
                    }
                }
                _ => return Err(Diagnostic::new(self.at - 1, NUL)),
            }
        }
    }

    /// `multi-line = "text:" *(SP / HTAB) (hash-comment / CRLF) *(multiline-literal / multiline-dotstart) "." CRLF`
    fn multi_line(&mut self) -> Result<TokenKind, Diagnostic> {
        let at = self.at - "text:".len();
        while matches!(self.peek(0), Some(b' ' | b'\t' | b'\r')) {
            self.at += 1;
        }
        if !matches!(self.peek(0), Some(b'#' | b'\n')) {
            return Err(Diagnostic::new(self.at, "The text must begin on the line below \"text:\"."));
        }
        self.skip_line();
        let mut bytes = Vec::new();
        while self.at < self.source.len() {
            let start = self.at;
            self.skip_line();
            let line = self.source.get(start..self.at).unwrap_or_default();
            let bare = line.trim_suffix(b"\n").trim_suffix(b"\r");
            if let Some(nul) = memchr::memchr(0, bare) {
                return Err(Diagnostic::new(start + nul, NUL));
            }
            match bare {
                b"." => return Ok(self.literal(at, bytes)),
                [b'.', b'.', ..] => bytes.extend_from_slice(bare.get(1..).unwrap_or_default()),
                _ => bytes.extend_from_slice(bare),
            }
            bytes.extend_from_slice(b"\r\n");
        }
        Err(Diagnostic::new(at, "Unterminated multi-line string: a line with only a dot is missing."))
    }
}

const NUL: &str = "A script must not contain NUL characters.";

/// Normalises a line ending in a string to CRLF.
fn end_line(bytes: &mut Vec<u8>) {
    if bytes.last() != Some(&b'\r') {
        bytes.push(b'\r');
    }
    bytes.push(b'\n');
}
