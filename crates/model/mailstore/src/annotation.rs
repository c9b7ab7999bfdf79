//! Mailbox and server annotations (METADATA, RFC 5464 §3).
//!
//! Annotations are stored with the mailbox, in its owner's account. The entry name determines visibility: `/private`
//! entries are visible to their author, `/shared` entries to every user who can see the mailbox.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::iter;

use bytes::Bytes;

use crate::ids::{AccountId, MailboxId};
use crate::mailbox::SpecialUse;
use crate::name::MailboxName;
use crate::virtual_mailbox::SearchChange;

/// Maximum length of an entry name, in bytes.
pub const ENTRY_BYTES_MAX: usize = 1000;

const PRIVATE: &str = "/private";
const SHARED: &str = "/shared";

/// The name of an entry or of a level above entries: `/private/comment`, `/shared/vendor`. Stored in lower case,
/// because entry names are case-insensitive (RFC 5464 §3.2).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct EntryName(Box<str>);

impl EntryName {
    /// Validates and normalises an entry name; `None` if it is invalid (RFC 5464 §3.2).
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let name = text.to_ascii_lowercase();
        let is_plain = |c: char| matches!(c, ' '..='~') && !matches!(c, '*' | '%');
        let mut levels = name.split('/');
        let begins = levels.next() == Some("");
        let is_valid = begins
            && name.len() <= ENTRY_BYTES_MAX
            && name.chars().all(is_plain)
            && levels.all(|level| !level.is_empty())
            && [PRIVATE, SHARED].iter().any(|scope| is_within(&name, scope));
        is_valid.then(|| Self(name.into()))
    }

    /// Wraps a constant, which must be valid and in lower case.
    pub(crate) fn known(name: &'static str) -> Self {
        Self(name.into())
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the entry is visible only to its author.
    #[must_use]
    pub fn is_private(&self) -> bool {
        is_within(&self.0, PRIVATE)
    }

    /// Iterates over the name and its ancestors, deepest first.
    fn levels(&self) -> impl Iterator<Item = &str> {
        iter::successors(Some(self.as_str()), |name| Some(name.rsplit_once('/')?.0))
    }
}

impl Borrow<str> for EntryName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

fn is_within(name: &str, scope: &str) -> bool {
    name.strip_prefix(scope).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// An entry and its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Annotation {
    /// The mailbox; `None` for the server.
    pub mailbox: Option<MailboxId>,
    /// The entry.
    pub entry: EntryName,
    /// The value.
    pub value: Bytes,
}

/// An atomic change of annotations (RFC 5464 §4.3).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Annotate {
    /// The mailbox; `None` for the server.
    pub mailbox: Option<MailboxName>,
    /// The acting user, who owns the private entries.
    pub user: AccountId,
    /// The entries, each once.
    pub changes: Vec<AnnotationChange>,
    /// The new special uses of the mailbox, if they change too (RFC 6154 §4).
    pub special_use: Option<SpecialUse>,
    /// The new saved search of the mailbox, if it changes too.
    pub search: Option<SearchChange>,
}

/// The change to one entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnnotationChange {
    /// The entry.
    pub entry: EntryName,
    /// The entry's new value; `None` removes it.
    pub value: Option<Bytes>,
}

/// A query for annotations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnnotationQuery {
    /// The scope to query.
    pub scope: AnnotationScope,
    /// The entries.
    pub entries: BTreeSet<EntryName>,
    /// How many levels below the entries to include.
    pub depth: EntryDepth,
}

/// The scope of an annotation query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AnnotationScope {
    /// The server.
    Server,
    /// One mailbox.
    Mailbox(MailboxName),
    /// Every mailbox.
    Mailboxes,
}

/// How many levels below an entry a query includes (RFC 5464 §4.2.2).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum EntryDepth {
    /// The entry itself.
    #[default]
    Entry,
    /// The entry and its direct children.
    Children,
    /// The entry and all its descendants.
    All,
}

impl EntryDepth {
    /// Returns the number of levels included, counting the entry itself.
    #[must_use]
    pub fn levels(self) -> usize {
        match self {
            Self::Entry => 1,
            Self::Children => 2,
            Self::All => usize::MAX,
        }
    }
}

impl AnnotationQuery {
    /// Returns whether the query matches an entry.
    #[must_use]
    pub fn wants(&self, entry: &EntryName) -> bool {
        entry.levels().take(self.depth.levels()).any(|name| self.entries.contains(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(text: &str) -> EntryName {
        EntryName::parse(text).expect("an entry")
    }

    /// RFC 5464 §3.2.
    #[test]
    fn entry_names_are_normalised() {
        assert_eq!(entry("/Private/COMMENT"), entry("/private/comment"));
        assert!(entry("/private/vendor/x/y z").is_private());
        assert!(!entry("/shared").is_private());
        let too_long = format!("/shared/{}", "x".repeat(ENTRY_BYTES_MAX));
        for invalid in [
            "",
            "/",
            "comment",
            "/comment",
            "/sharedx/a",
            "/shared//a",
            "/shared/a/",
            "/shared/*",
            "/shared/50%",
            "/shared/é",
            "/shared/\r\na",
            &too_long,
        ] {
            assert_eq!(EntryName::parse(invalid), None, "{invalid:?}");
        }
    }

    /// RFC 5464 §4.2.2.
    #[test]
    fn depth_counts_levels() {
        let check = |depth: EntryDepth, expected: &[&str]| {
            let query = AnnotationQuery {
                scope: AnnotationScope::Server,
                entries: [entry("/shared/a")].into(),
                depth,
            };
            let names = ["/shared/a", "/shared/a/b", "/shared/a/b/c", "/shared/ab"];
            let wanted = names.map(entry).into_iter().filter(|name| query.wants(name));
            let expected: Vec<_> = expected.iter().map(|text| entry(text)).collect();
            assert_eq!(wanted.collect::<Vec<_>>(), expected);
        };
        check(EntryDepth::Entry, &["/shared/a"]);
        check(EntryDepth::Children, &["/shared/a", "/shared/a/b"]);
        check(EntryDepth::All, &["/shared/a", "/shared/a/b", "/shared/a/b/c"]);
    }
}
