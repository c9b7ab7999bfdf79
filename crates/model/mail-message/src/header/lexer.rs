//! The lexical tokens of RFC 5322 §3.2 and RFC 2045 §5.1, read from a folded field body.
//!
//! Tolerant: bytes above 127 are atom text (RFC 6532 §3.2), and no input fails in more than linear time.

use crate::limits::COMMENT_DEPTH_MAX;

/// A syntax error in a field body; the caller keeps what it has parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Malformed;

/// A position in a folded field body.
#[derive(Debug, Clone)]
pub(crate) struct Lexer<'a> {
    rest: &'a [u8],
    comment: Option<&'a [u8]>,
}

impl<'a> Lexer<'a> {
    pub fn new(body: &'a [u8]) -> Self {
        Self { rest: body, comment: None }
    }

    pub fn peek(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    pub fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the remaining input.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Skips one byte.
    pub fn bump(&mut self) {
        self.rest = self.rest.get(1..).unwrap_or_default();
    }

    /// Consumes `byte` if it comes next.
    pub fn eat(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        if found {
            self.bump();
        }
        found
    }

    /// Skips white space and comments; the last comment's inside is kept for [`Self::take_comment`].
    ///
    /// `CFWS = (1*([FWS] comment) [FWS]) / FWS` (RFC 5322 §3.2.2)
    pub fn skip_cfws(&mut self) -> Result<(), Malformed> {
        while let Some(byte) = self.peek() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => self.bump(),
                b'(' => self.comment()?,
                _ => break,
            }
        }
        Ok(())
    }

    /// Takes the content of the last skipped comment.
    pub fn take_comment(&mut self) -> Option<&'a [u8]> {
        self.comment.take()
    }

    fn comment(&mut self) -> Result<(), Malformed> {
        let inside = self.rest.get(1..).unwrap_or_default();
        let mut depth = 1_usize;
        let mut escaped = false;
        for (at, byte) in inside.iter().enumerate() {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'(' => depth += 1,
                b')' => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                self.comment = inside.get(..at);
                self.rest = inside.get(at + 1..).unwrap_or_default();
                return Ok(());
            }
            if depth > COMMENT_DEPTH_MAX {
                break;
            }
        }
        self.rest = b"";
        Err(Malformed)
    }

    /// Returns the longest run of bytes that `accept` takes; may be empty.
    pub fn run(&mut self, accept: impl Fn(u8) -> bool) -> &'a [u8] {
        let len = self.rest.iter().take_while(|byte| accept(**byte)).count();
        self.take(len)
    }

    /// Returns the next `len` bytes, or all there are.
    pub fn take(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at_checked(len).unwrap_or((self.rest, b""));
        self.rest = rest;
        taken
    }

    /// Appends the unquoted contents of the quoted string at the current position.
    ///
    /// `quoted-string = [CFWS] DQUOTE *([FWS] qcontent) [FWS] DQUOTE [CFWS]` (RFC 5322 §3.2.4)
    pub fn quoted_string(&mut self, out: &mut Vec<u8>) -> Result<(), Malformed> {
        self.bump();
        let mut escaped = false;
        while let Some(byte) = self.peek() {
            self.bump();
            match byte {
                // Folding inside is white space (RFC 5322 §3.2.4); its line ending is not content.
                b'\r' if matches!(self.peek(), Some(b'\n')) => {}
                b'\n' => {}
                _ if escaped => {
                    out.push(byte);
                    escaped = false;
                }
                b'\\' => escaped = true,
                b'"' => return Ok(()),
                _ => out.push(byte),
            }
        }
        Err(Malformed)
    }
}

/// A lookup table for a byte class.
type Class = [bool; 256];

static ATEXT: Class = all_but(b"()<>[]:;@\\,.\"");
static TOKEN: Class = all_but(b"()<>@,;:\\\"/[]?=");

/// Returns the class of all bytes but controls, the space and the `specials`.
const fn all_but(specials: &[u8]) -> Class {
    let mut class = [true; 256];
    class[0x7f] = false;
    let mut byte = 0;
    while byte <= b' ' as usize {
        class[byte] = false;
        byte += 1;
    }
    let mut at = 0;
    while at < specials.len() {
        class[specials[at] as usize] = false;
        at += 1;
    }
    class
}

/// `atext` (RFC 5322 §3.2.3), with bytes above 127 (RFC 6532 §3.2).
pub(crate) fn is_atext(byte: u8) -> bool {
    ATEXT[usize::from(byte)]
}

/// The bytes of a `token` (RFC 2045 §5.1): no space, control or tspecial.
pub(crate) fn is_token(byte: u8) -> bool {
    TOKEN[usize::from(byte)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_those_of_the_grammar() {
        for byte in 0..=u8::MAX {
            let atext =
                byte.is_ascii_alphanumeric() || b"!#$%&'*+-/=?^_`{|}~".contains(&byte) || byte >= 0x80;
            assert_eq!(is_atext(byte), atext, "{byte:#x}");
            let token = byte > b' ' && byte != 0x7f && !b"()<>@,;:\\\"/[]?=".contains(&byte);
            assert_eq!(is_token(byte), token, "{byte:#x}");
        }
    }

    #[test]
    fn comments_nest_and_escape() {
        let mut lexer = Lexer::new(b" (a (b) \\) c) x");
        assert_eq!(lexer.skip_cfws(), Ok(()));
        assert_eq!(lexer.take_comment(), Some(b"a (b) \\) c".as_slice()));
        assert_eq!(lexer.rest(), b"x");
    }

    #[test]
    fn unterminated_comments_are_errors() {
        let deep = vec![b'('; 100_000];
        assert_eq!(Lexer::new(&deep).skip_cfws(), Err(Malformed));
        assert_eq!(Lexer::new(b"(ends in \\").skip_cfws(), Err(Malformed));
    }

    #[test]
    fn quoted_strings_lose_quoting_and_folding() {
        let mut out = Vec::new();
        assert_eq!(Lexer::new(b"\"a \\\"b\\\\\r\n c\" d").quoted_string(&mut out), Ok(()));
        assert_eq!(out, b"a \"b\\ c");
        assert_eq!(Lexer::new(b"\"open").quoted_string(&mut out), Err(Malformed));
    }
}
