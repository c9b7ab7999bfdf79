//! How clients and Sieve scripts spell mailbox names: with a site's personal prefix and hierarchy separator (RFC 2342).
//!
//! Stored names never depend on the style, so a site can change it at any time.

use std::borrow::Cow;

use crate::name::{MailboxName, NameError, SEPARATOR};
use crate::namespace::{OTHER_USERS, PUBLIC_FOLDERS};

const INBOX: &str = "INBOX";
/// LISU LETTER TONE MYA TI, which looks like a dot. It is a letter, and NeoMutt opens no name with non-ASCII punctuation.
const DOT_LETTER: char = '\u{a4f8}';
/// ONE DOT LEADER, which earlier versions showed instead. Clients have stored it, so it always means a dot.
const DOT_LEADER: char = '\u{2024}';

/// Fullwidth letters that begin the stored name of a mailbox such as `Inbox` below the prefix, which would otherwise be INBOX.
const INITIALS: [(char, char); 2] = [('I', '\u{ff29}'), ('i', '\u{ff49}')];

/// A site's personal prefix and hierarchy separator. The default is the stored form.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NameStyle {
    prefix: Box<str>,
    is_dotted: bool,
    shows_leader: bool,
    has_public_folders: bool,
}

/// Why a prefix and separator cannot be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StyleError {
    /// The separator is not supported.
    #[error("the separator must be `/` or `.`")]
    Separator,
    /// The prefix is not one level.
    #[error(
        "the prefix must be letters or digits followed by the separator, such as `INBOX.` with `.` or `mail/` with `/`"
    )]
    Prefix,
}

impl NameStyle {
    /// Validates a style.
    ///
    /// # Errors
    /// If the prefix or the separator is not supported.
    pub fn new(prefix: &str, separator: &str, has_public_folders: bool) -> Result<Self, StyleError> {
        if !matches!(separator, "/" | ".") {
            return Err(StyleError::Separator);
        }
        let is_word =
            |level: &str| !level.is_empty() && level.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let prefix = match prefix.strip_suffix(separator) {
            Some(level) if level.eq_ignore_ascii_case(INBOX) => prefix.to_ascii_uppercase(),
            Some(level) if is_word(level) => prefix.to_owned(),
            None if prefix.is_empty() => String::new(),
            _ => return Err(StyleError::Prefix),
        };
        Ok(Self {
            prefix: prefix.into(),
            is_dotted: separator == ".",
            shows_leader: false,
            has_public_folders,
        })
    }

    /// Chooses whether a dot within a level is shown as U+2024.
    #[must_use]
    pub fn with_dot_leader(self, shows_leader: bool) -> Self {
        Self { shows_leader, ..self }
    }

    /// Returns whether names are spelled as they are stored.
    #[must_use]
    pub fn is_native(&self) -> bool {
        self.prefix.is_empty() && !self.is_dotted
    }

    /// Returns the prefix of the personal namespace, with its separator.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the hierarchy separator.
    #[must_use]
    pub fn separator(&self) -> char {
        if self.is_dotted { '.' } else { SEPARATOR }
    }

    /// Returns a stored name as clients spell it. The empty name, which stands for the server, stays empty.
    #[must_use]
    pub fn show<'a>(&self, name: &'a str) -> Cow<'a, str> {
        if self.prefix.is_empty() || name.is_empty() || !self.takes_prefix(name) {
            return self.shown_levels(name);
        }
        let unescaped = unescape_inbox(name);
        let levels = self.shown_levels(unescaped.as_deref().unwrap_or(name));
        format!("{}{levels}", self.prefix).into()
    }

    /// Parses a name from a client. Returns `None` if it is in no namespace.
    #[must_use]
    pub fn parse(&self, text: &str) -> Option<Result<MailboxName, NameError>> {
        let personal = text.split_once(self.separator());
        let personal = personal.filter(|(first, rest)| self.is_root(first) && !rest.is_empty());
        let levels = personal.map_or(text, |(_, rest)| rest);
        let stored = self.stored_levels(levels);
        let escaped = personal.and_then(|_| escape_inbox(&stored));
        match MailboxName::parse(escaped.as_deref().unwrap_or(&stored)) {
            // As in Dovecot, `INBOX.INBOX` is the inbox. imapsync looks for it as the parent of `INBOX.INBOX.Old`.
            Ok(name) if name.is_inbox() => Some(Ok(name)),
            Ok(name) if !self.prefix.is_empty() && self.takes_prefix(name.as_str()) != personal.is_some() => {
                None
            }
            parsed => Some(parsed),
        }
    }

    /// Returns the names whose existence [`resolve`](Self::resolve) depends on, in the order of their precedence. Most names have none.
    #[must_use]
    pub fn candidates(&self, name: &MailboxName) -> Vec<MailboxName> {
        let mut candidates = Vec::new();
        let mut level = name.clone();
        while let (Some(below_inbox), Some(parent)) = (self.below_inbox(&level), level.parent()) {
            candidates.extend([std::mem::replace(&mut level, parent), below_inbox]);
        }
        candidates
    }

    /// Returns the mailbox that a parsed name stands for. Earlier versions and imports have stored one such as `INBOX.Inbox.Old`
    /// below INBOX, where it and its children stay.
    #[must_use]
    pub fn resolve(&self, name: MailboxName, exists: impl Fn(&MailboxName) -> bool) -> MailboxName {
        let nearest = self.candidates(&name).into_iter().find(exists);
        let is_below_inbox = nearest.is_some_and(|nearest| nearest.is_below(&MailboxName::inbox()));
        if is_below_inbox { self.below_inbox(&name).unwrap_or(name) } else { name }
    }

    fn below_inbox(&self, name: &MailboxName) -> Option<MailboxName> {
        if self.prefix.is_empty() {
            return None;
        }
        MailboxName::parse(&unescape_inbox(name.as_str())?).ok()
    }

    /// Parses a name in a Sieve script, which may also have the stored form: an import writes that.
    pub fn parse_in_script(&self, text: &str) -> Result<MailboxName, NameError> {
        let is_stored = self.prefix.is_empty() && text.contains(SEPARATOR);
        if !is_stored && let Some(parsed) = self.parse(text) {
            return parsed;
        }
        MailboxName::parse(text)
    }

    /// Returns whether a client's name is the prefix, below which it sees all personal mailboxes.
    #[must_use]
    pub fn is_root(&self, text: &str) -> bool {
        let text = text.strip_suffix(self.separator()).unwrap_or(text);
        let root = self.prefix.strip_suffix(self.separator());
        root.is_some_and(|root| root == text || (root == INBOX && text.eq_ignore_ascii_case(INBOX)))
    }

    fn takes_prefix(&self, stored: &str) -> bool {
        match stored.split(SEPARATOR).next() {
            Some(OTHER_USERS) => false,
            Some(PUBLIC_FOLDERS) => !self.has_public_folders,
            _ => stored != INBOX,
        }
    }

    /// Returns a LIST pattern with the spelling that names are shown in.
    #[must_use]
    pub fn pattern(&self, text: &str) -> String {
        self.shown_levels(&self.stored_levels(text)).into_owned()
    }

    /// Replaces the characters that the separator `.` displaces, so that every stored name can be reached.
    fn shown_levels<'a>(&self, stored: &'a str) -> Cow<'a, str> {
        if !self.is_dotted {
            return stored.into();
        }
        let mut shown = String::with_capacity(stored.len());
        for character in stored.chars() {
            match character {
                SEPARATOR => shown.push('.'),
                '.' if self.shows_leader => shown.push(DOT_LEADER),
                '.' => shown.push(DOT_LETTER),
                DOT_LETTER if !self.shows_leader => shown.extend([DOT_LEADER, DOT_LETTER]),
                DOT_LEADER => shown.push(SEPARATOR),
                other => shown.push(other),
            }
        }
        shown.into()
    }

    fn stored_levels<'a>(&self, shown: &'a str) -> Cow<'a, str> {
        if !self.is_dotted {
            return shown.into();
        }
        let mut characters = shown.chars().peekable();
        let next = || {
            Some(match characters.next()? {
                '.' => SEPARATOR,
                SEPARATOR => DOT_LEADER,
                DOT_LEADER if self.shows_leader => '.',
                DOT_LEADER => characters.next_if_eq(&DOT_LETTER).unwrap_or('.'),
                DOT_LETTER if !self.shows_leader => '.',
                other => other,
            })
        };
        std::iter::from_fn(next).collect()
    }
}

fn starts_like_inbox(name: &str) -> bool {
    let first = name.split(SEPARATOR).next().unwrap_or(name);
    first != INBOX && first.eq_ignore_ascii_case(INBOX)
}

fn escape_inbox(name: &str) -> Option<String> {
    let escape = |(plain, wide): (char, char)| Some(format!("{wide}{}", name.strip_prefix(plain)?));
    starts_like_inbox(name).then(|| INITIALS.into_iter().find_map(escape))?
}

fn unescape_inbox(name: &str) -> Option<String> {
    let unescape = |(plain, wide): (char, char)| Some(format!("{plain}{}", name.strip_prefix(wide)?));
    let plain = INITIALS.into_iter().find_map(unescape);
    plain.filter(|plain| starts_like_inbox(plain))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn styles() -> [NameStyle; 4] {
        let styles = [("INBOX.", "."), ("mail/", "/"), ("", "."), ("inbox/", "/")];
        styles.map(|(prefix, separator)| NameStyle::new(prefix, separator, false).unwrap())
    }

    #[test]
    fn only_personal_names_take_the_prefix() {
        let [courier, ..] = styles();
        for (stored, shown) in [
            ("INBOX", "INBOX"),
            ("Lists/rust", "INBOX.Lists.rust"),
            ("INBOX/a", "INBOX.INBOX.a"),
            ("Public Folders/a", "INBOX.Public Folders.a"),
            ("Other Users/a@b.c/Sent", "Other Users.a@b\u{a4f8}c.Sent"),
        ] {
            assert_eq!(courier.show(stored), shown);
        }
        for outside in ["Sent", "INBOX/Sent", "INBOX.Other Users.a"] {
            assert_eq!(courier.parse(outside), None, "{outside}");
        }
        assert_eq!(courier.parse("INBOX.INBOX"), Some(Ok(MailboxName::inbox())));
        assert_eq!(courier.parse("inbox.Sent."), Some(MailboxName::parse("Sent")));
    }

    #[test]
    fn inbox_below_the_prefix_keeps_its_spelling() {
        let [courier, ..] = styles();
        let imported = |name: &MailboxName| {
            ["INBOX", "INBOX/Old", "INBOX/Both", "\u{ff29}nbox/Both"].contains(&name.as_str())
        };
        for (text, shown) in [
            ("INBOX.inbox", "INBOX.inbox"),
            ("INBOX.Inbox.Domains", "INBOX.Inbox.Domains"),
            ("INBOX.Inbox.Both.New", "INBOX.Inbox.Both.New"),
            ("INBOX.Inbox.Old", "INBOX.INBOX.Old"),
            ("INBOX.Inbox.Old.New", "INBOX.INBOX.Old.New"),
        ] {
            let name = courier.resolve(courier.parse(text).unwrap().unwrap(), imported);
            assert_eq!(courier.show(name.as_str()), shown);
        }
    }

    #[test]
    fn names_with_the_dot_leader_stay_valid() {
        let [courier, ..] = styles();
        let (stored, earlier) = ("Other Users/a@b.c/v1.2", "Other Users.a@b\u{2024}c.v1\u{2024}2");
        assert_eq!(courier.parse(earlier), Some(MailboxName::parse(stored)));
        assert_eq!(courier.pattern(earlier), courier.show(stored));
        assert_eq!(courier.with_dot_leader(true).show(stored), earlier);
    }

    #[test]
    fn scripts_may_use_either_form() {
        for style in styles() {
            for stored in ["INBOX", "Junk", "Lists/v1.2", "Other Users/a@b.c/Sent"] {
                for text in [stored, &style.show(stored)] {
                    assert_eq!(style.parse_in_script(text), MailboxName::parse(stored), "{style:?}");
                }
            }
        }
    }

    #[test]
    fn unusable_styles_are_refused() {
        for prefix in ["INBOX", "INBOX.", "/", "a/b/", "~/"] {
            assert_eq!(NameStyle::new(prefix, "/", false), Err(StyleError::Prefix), "{prefix}");
        }
        assert_eq!(NameStyle::new("", "", false), Err(StyleError::Separator));
    }

    proptest! {
        #[test]
        fn every_stored_name_can_be_reached(text in "(INBOX|inbox|\u{ff29}nbox|\u{ff29}NBOX|mail|Other Users|[a./\u{2024}\u{a4f8}]){1,6}", leader: bool) {
            if let Ok(name) = MailboxName::parse(&text) {
                for style in styles().map(|style| style.with_dot_leader(leader)) {
                    prop_assert_eq!(style.parse(&style.show(name.as_str())), Some(Ok(name.clone())));
                }
            }
        }
    }
}
