//! Mailbox names.

use crate::encode::{self, LiteralForm};
use crate::list_match::{DELIMITER, canonical_inbox};
use crate::mutf7;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Maximum length of a mailbox name, in bytes of UTF-8.
pub const MAILBOX_NAME_BYTES_MAX: usize = 1000;

/// Maximum number of hierarchy levels in a mailbox name.
pub const MAILBOX_NAME_LEVELS_MAX: usize = 100;

/// Why a mailbox name is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MailboxNameError {
    /// The name or one of its levels is empty.
    #[error("a level of a mailbox name cannot be empty")]
    EmptyLevel,
    /// Longer than [`MAILBOX_NAME_BYTES_MAX`].
    #[error("a mailbox name cannot have more than {MAILBOX_NAME_BYTES_MAX} bytes")]
    TooLong,
    /// More levels than [`MAILBOX_NAME_LEVELS_MAX`].
    #[error("a mailbox name cannot have more than {MAILBOX_NAME_LEVELS_MAX} levels")]
    TooDeep,
    /// A control character, or a line or paragraph separator.
    #[error("a mailbox name cannot have control characters")]
    Control,
    /// A level `.` or `..`, or a leading `~`.
    #[error("a mailbox name cannot begin with ~ or have a level . or ..")]
    Reserved,
    /// Bytes that are not UTF-8.
    #[error("the mailbox name is not valid UTF-8")]
    NotUtf8,
}

/// A mailbox name: decoded, with a first level of `INBOX` in upper case, and without a trailing delimiter.
///
/// It is Unicode text regardless of the session's wire encoding, and an opaque key that never names a file. Unicode
/// normalisation is left to the store, which alone knows the existing names.
///
/// It keeps the client's spelling, because the client may have to be told how it was normalised (RFC 9051 §6.3.9.7).
/// Two spellings of one name are equal.
#[derive(Debug, Clone)]
pub struct MailboxName {
    text: String,
    /// The client's spelling, if it differs.
    given: Option<Box<str>>,
}

/// The encoding of mailbox names in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NameEncoding {
    /// Modified UTF-7 (RFC 3501 §5.1.3).
    #[default]
    ModifiedUtf7,
    /// UTF-8, after `ENABLE UTF8=ACCEPT` (RFC 9755 §3) or `ENABLE IMAP4rev2` (RFC 9051 §5.1).
    Utf8,
}

impl MailboxName {
    /// Validates and canonicalises `text`.
    ///
    /// One trailing delimiter is stripped: CREATE allows one (RFC 3501 §6.3.3), and some clients add one everywhere.
    pub fn new(text: &str) -> Result<Self, MailboxNameError> {
        let text = text.strip_suffix(DELIMITER).unwrap_or(text);
        if text.len() > MAILBOX_NAME_BYTES_MAX {
            return Err(MailboxNameError::TooLong);
        }
        if text.starts_with('~') {
            return Err(MailboxNameError::Reserved);
        }
        if text.chars().any(is_forbidden) {
            return Err(MailboxNameError::Control);
        }
        for (depth, level) in text.split(DELIMITER).enumerate() {
            match level {
                "" => return Err(MailboxNameError::EmptyLevel),
                "." | ".." => return Err(MailboxNameError::Reserved),
                _ if depth >= MAILBOX_NAME_LEVELS_MAX => return Err(MailboxNameError::TooDeep),
                _ => {}
            }
        }
        let name = canonical_inbox(text, DELIMITER);
        let given = (name != text).then(|| text.into());
        Ok(Self { text: name, given })
    }

    /// Returns `INBOX`.
    pub fn inbox() -> Self {
        Self { text: "INBOX".to_owned(), given: None }
    }

    /// Returns whether this is INBOX itself, not a child of it.
    pub fn is_inbox(&self) -> bool {
        self.text == "INBOX"
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the name as the client wrote it, except for a trailing delimiter.
    pub fn as_given(&self) -> &str {
        self.given.as_deref().unwrap_or(&self.text)
    }

    /// Appends the name as an astring in the session's encoding.
    pub fn encode(&self, out: &mut Vec<u8>, encoding: NameEncoding) {
        encode_text(out, &self.text, encoding);
    }
}

impl fmt::Display for MailboxName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl PartialEq for MailboxName {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for MailboxName {}

impl Hash for MailboxName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl PartialOrd for MailboxName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for MailboxName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}

/// Appends `text`, a mailbox name or a LIST pattern, as an astring in the session's encoding.
pub(crate) fn encode_text(out: &mut Vec<u8>, text: &str, encoding: NameEncoding) {
    encode_text_as(out, text, encoding, LiteralForm::Synchronising);
}

/// Like [`encode_text`], with the given literal form.
pub(crate) fn encode_text_as(out: &mut Vec<u8>, text: &str, encoding: NameEncoding, form: LiteralForm) {
    let direct = |byte| matches!(byte, 0x20..=0x7e) && byte != b'&';
    match encoding {
        NameEncoding::Utf8 => encode::utf8_astring_as(out, text, form),
        NameEncoding::ModifiedUtf7 if text.bytes().all(direct) => {
            encode::astring_as(out, text.as_bytes(), form)
        }
        NameEncoding::ModifiedUtf7 => encode::astring_as(out, mutf7::encode(text).as_bytes(), form),
    }
}

/// The controls of RFC 5198 §2, and the line and paragraph separators (RFC 9755 §3). Everything else is allowed,
/// including `%` and `*` (RFC 9051 §5.1) and the directional marks that clients put into right-to-left names.
fn is_forbidden(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}' | '\u{2029}')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: Result<&str, MailboxNameError>) {
        assert_eq!(
            MailboxName::new(text).as_ref().map(MailboxName::as_str),
            expected.as_ref().copied(),
            "{text:?}"
        );
    }

    #[test]
    fn inbox_is_case_insensitive() {
        check("inbox", Ok("INBOX"));
        check("iNbOx/x", Ok("INBOX/x"));
        check("inboxes", Ok("inboxes"));
        check("a/inbox", Ok("a/inbox"));
    }

    #[test]
    fn original_spelling_is_kept() {
        for (text, given) in [("inbox", "inbox"), ("Inbox/x/", "Inbox/x"), ("INBOX", "INBOX"), ("a/", "a")] {
            let name = MailboxName::new(text).expect("name");
            assert_eq!(name.as_given(), given, "{text}");
            assert_eq!(Ok(&name), MailboxName::new(name.as_str()).as_ref(), "{text}");
        }
    }

    #[test]
    fn trailing_delimiter() {
        check("a/", Ok("a"));
        check("a//", Err(MailboxNameError::EmptyLevel));
    }

    #[test]
    fn invalid_names_are_rejected() {
        check("", Err(MailboxNameError::EmptyLevel));
        check("/a", Err(MailboxNameError::EmptyLevel));
        check("a//b", Err(MailboxNameError::EmptyLevel));
        check("../a", Err(MailboxNameError::Reserved));
        check("a/../b", Err(MailboxNameError::Reserved));
        check("a/.", Err(MailboxNameError::Reserved));
        check("~root", Err(MailboxNameError::Reserved));
        check("a\r\nb", Err(MailboxNameError::Control));
        check("a\0b", Err(MailboxNameError::Control));
        check("a\u{2028}b", Err(MailboxNameError::Control));
        check(&"x".repeat(1001), Err(MailboxNameError::TooLong));
        check(&vec!["x"; 101].join("/"), Err(MailboxNameError::TooDeep));
        check(&vec!["x"; 100].join("/"), Ok(&vec!["x"; 100].join("/")));
    }

    #[test]
    fn encoding_follows_the_session() {
        let name = MailboxName::new("Entwürfe & mehr").expect("name");
        let mut out = Vec::new();
        name.encode(&mut out, NameEncoding::ModifiedUtf7);
        assert_eq!(out, b"\"Entw&APw-rfe &- mehr\"");
        out.clear();
        name.encode(&mut out, NameEncoding::Utf8);
        assert_eq!(out, "\"Entwürfe & mehr\"".as_bytes());
    }
}
