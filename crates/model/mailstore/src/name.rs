//! Mailbox names: UTF-8, `/` as the hierarchy separator, and a case-insensitive INBOX.

use std::borrow::Cow;
use std::fmt;

use unicode_normalization::{UnicodeNormalization, is_nfc};

/// The hierarchy separator.
pub const SEPARATOR: char = '/';
/// Maximum length of a name, in bytes of UTF-8.
pub const NAME_BYTES_MAX: usize = 1000;
/// Maximum depth of the hierarchy.
pub const NAME_DEPTH_MAX: usize = 100;

/// A mailbox name that can be created: an opaque key, never a path. Normalised to NFC; a first level
/// that spells INBOX in any case is `INBOX` (RFC 9051 §5.1).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MailboxName(Box<str>);

/// Why a text is not a mailbox name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("mailbox name is empty")]
    Empty,
    /// Longer than [`NAME_BYTES_MAX`].
    #[error("mailbox name is longer than {NAME_BYTES_MAX} bytes")]
    TooLong,
    /// Deeper than [`NAME_DEPTH_MAX`].
    #[error("mailbox name has more than {NAME_DEPTH_MAX} levels")]
    TooDeep,
    /// A level is empty, `.` or `..`, or the name starts with `~`.
    #[error("mailbox name has an empty or reserved level")]
    Level,
    /// The name contains a control character, or a line or paragraph separator.
    #[error("mailbox name has a forbidden character")]
    Character,
}

impl MailboxName {
    /// Returns the name of the mailbox that every account has.
    #[must_use]
    pub fn inbox() -> Self {
        Self("INBOX".into())
    }

    /// Validates and normalises a name from a client, already decoded to UTF-8. Drops one trailing separator, as CREATE
    /// requires (RFC 9051 §6.3.4).
    ///
    /// # Errors
    /// The first rule that the text violates.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let normal = normal_form(text.strip_suffix(SEPARATOR).unwrap_or(text));
        check(&normal)?;
        let (first, rest) = normal.split_at(normal.find(SEPARATOR).unwrap_or(normal.len()));
        if first.eq_ignore_ascii_case("INBOX") {
            return Ok(Self(format!("INBOX{rest}").into()));
        }
        Ok(Self(normal.into_owned().into()))
    }

    /// Returns the name as UTF-8.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the name is valid for a new mailbox. RFC 5198 §2 forbids a leading byte order mark and
    /// noncharacters; mailboxes created before this check keep their names.
    #[must_use]
    pub fn is_net_unicode(&self) -> bool {
        is_net_unicode(&self.0)
    }

    /// Returns whether this is INBOX itself.
    #[must_use]
    pub fn is_inbox(&self) -> bool {
        &*self.0 == "INBOX"
    }

    /// Returns the name one level up, if there is one.
    #[must_use]
    pub fn parent(&self) -> Option<Self> {
        self.0.rfind(SEPARATOR).map(|end| Self(self.0[..end].into()))
    }

    /// Returns whether this name is a descendant of `ancestor`. Compares whole levels, so `ab` is not below `a`.
    #[must_use]
    pub fn is_below(&self, ancestor: &Self) -> bool {
        self.0.strip_prefix(&*ancestor.0).is_some_and(|rest| rest.starts_with(SEPARATOR))
    }

    /// Returns this name with its leading `from` replaced by `to`, or `None` if it is neither `from` nor below it, or
    /// if the result is invalid.
    #[must_use]
    pub fn rebased(&self, from: &Self, to: &Self) -> Option<Self> {
        if self != from && !self.is_below(from) {
            return None;
        }
        let rest = self.0.strip_prefix(&*from.0)?;
        Self::parse(&format!("{}{rest}", to.0)).ok()
    }
}

/// Normalises a name or name pattern to the stored form, NFC (RFC 9051 §5.1).
#[must_use]
pub fn normal_form(text: &str) -> Cow<'_, str> {
    if is_nfc(text) { text.into() } else { text.nfc().collect() }
}

/// Returns whether a text has no leading byte order mark and no noncharacters (RFC 5198 §2).
pub(crate) fn is_net_unicode(text: &str) -> bool {
    let is_none = |c: char| matches!(c, '\u{fdd0}'..='\u{fdef}') || u32::from(c) & 0xfffe == 0xfffe;
    !text.starts_with('\u{feff}') && !text.chars().any(is_none)
}

/// Returns whether a text contains control characters, or line or paragraph separators, which names must not.
pub(crate) fn has_controls(text: &str) -> bool {
    let is_control = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
    text.chars().any(is_control)
}

fn check(name: &str) -> Result<(), NameError> {
    if name.is_empty() {
        return Err(NameError::Empty);
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(NameError::TooLong);
    }
    if name.split(SEPARATOR).count() > NAME_DEPTH_MAX {
        return Err(NameError::TooDeep);
    }
    // RFC 9051 §5.1 allows `%` and `*`, and right-to-left names contain directional marks.
    if has_controls(name) {
        return Err(NameError::Character);
    }
    if name.starts_with('~') || name.split(SEPARATOR).any(|level| matches!(level, "" | "." | "..")) {
        return Err(NameError::Level);
    }
    Ok(())
}

impl fmt::Display for MailboxName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: Result<&str, NameError>) {
        assert_eq!(
            MailboxName::parse(text).as_ref().map(MailboxName::as_str),
            expected.as_ref().copied(),
            "{text:?}"
        );
    }

    #[test]
    fn names_are_normalised() {
        check("inbox", Ok("INBOX"));
        check("iNbOx/x", Ok("INBOX/x"));
        check("inboxes", Ok("inboxes"));
        check("a/b/", Ok("a/b"));
        check("e\u{301}", Ok("é"));
    }

    #[test]
    fn ambiguous_names_are_rejected() {
        check("", Err(NameError::Empty));
        check("/", Err(NameError::Empty));
        check("/etc", Err(NameError::Level));
        check("a//b", Err(NameError::Level));
        check("../x", Err(NameError::Level));
        check("~root", Err(NameError::Level));
        check("a\r\nb", Err(NameError::Character));
        check("a\u{2028}b", Err(NameError::Character));
        check(&"x".repeat(1001), Err(NameError::TooLong));
        check(&vec!["x"; 101].join("/"), Err(NameError::TooDeep));
    }

    /// RFC 9051 §5.1. Names that the first release accepted must stay valid, because they are in logs and tables.
    #[test]
    fn unusual_real_world_names_are_accepted() {
        for text in [
            "50% off",
            "star*",
            "*",
            "\u{5d0}\u{200e}\u{200f}b",
            "a\u{200b}\u{200d}\u{2066}b\u{2069}",
            "\u{202e}a",
            "\u{feff}a",
            "R&D (old) \"x\" \\ {3} ]",
            "\u{1f468}\u{200d}\u{1f469}",
        ] {
            check(text, Ok(text));
        }
        assert!(MailboxName::parse("50% off").is_ok());
    }

    /// RFC 5198 §2, RFC 9051 §5.1.
    #[test]
    fn new_names_are_net_unicode() {
        let is_net_unicode = |text| MailboxName::parse(text).expect("a valid name").is_net_unicode();
        assert!(is_net_unicode("Entwürfe") && is_net_unicode("a\u{feff}") && is_net_unicode("\u{1f468}"));
        for text in ["\u{feff}a", "a\u{fdd0}", "\u{ffff}", "a/\u{1fffe}"] {
            assert!(!is_net_unicode(text), "{text:?}");
        }
    }

    #[test]
    fn hierarchy_compares_whole_levels() {
        let name = |text| MailboxName::parse(text).expect("a valid name");
        assert!(name("a/b").is_below(&name("a")));
        assert!(!name("ab").is_below(&name("a")));
        assert_eq!(name("a/b/c").rebased(&name("a/b"), &name("z")), Some(name("z/c")));
        assert_eq!(name("ab").rebased(&name("a"), &name("z")), None);
        assert_eq!(name("a/b").parent(), Some(name("a")));
    }
}
