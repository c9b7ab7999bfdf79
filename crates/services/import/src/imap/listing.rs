//! Parses a server's mailbox list and maps its names to local names.

use std::collections::BTreeSet;

use bytes::Bytes;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::namespace::{OTHER_USERS, PUBLIC_FOLDERS};

use crate::imap::response::Value;
use crate::names::{Names, decoded};
use crate::script_migration::Naming;
use crate::shared_names::Roots;
use crate::source::FoundMailbox;

/// Attributes of names without a mailbox.
const ABSENT: [&str; 2] = ["\\Noselect", "\\NonExistent"];

/// One line of LIST or LSUB.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Listed {
    pub(crate) attributes: Vec<String>,
    pub(crate) delimiter: Option<u8>,
    /// The name exactly as the server sent it, which commands must use.
    pub(crate) name: Bytes,
}

impl Listed {
    /// Parses the arguments of a LIST or LSUB response.
    pub(crate) fn of(values: &[Value]) -> Option<Self> {
        let [attributes, delimiter, name, ..] = values else {
            return None;
        };
        let attributes = attributes.items().iter().filter_map(Value::bytes);
        Some(Self {
            attributes: attributes.map(|name| String::from_utf8_lossy(name).into_owned()).collect(),
            delimiter: delimiter.bytes().and_then(|bytes| bytes.first().copied()),
            // A mailbox may be called NIL.
            name: match name {
                Value::Atom(name) | Value::Text(name) => name.clone(),
                Value::List(_) | Value::Oversized => return None,
            },
        })
    }

    fn has(&self, attribute: &str) -> bool {
        self.attributes.iter().any(|other| other.eq_ignore_ascii_case(attribute))
    }

    fn is_inbox(&self) -> bool {
        self.name.eq_ignore_ascii_case(b"INBOX")
    }

    fn special_use(&self) -> SpecialUse {
        self.attributes
            .iter()
            .filter_map(|name| SpecialUse::named(name))
            .fold(SpecialUse::NONE, |all, one| SpecialUse(all.0 | one.0))
    }
}

/// The prefixes of the personal and the other namespaces (RFC 2342).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Namespaces {
    own: Vec<Bytes>,
    /// The prefixes of other users' namespaces, and then the public ones.
    others: Vec<Bytes>,
    public: Vec<Bytes>,
}

impl Namespaces {
    /// Parses the arguments of a NAMESPACE response.
    pub(crate) fn of(values: &[Value]) -> Self {
        let prefixes = |kind: &Value| -> Vec<Bytes> {
            kind.items().iter().filter_map(|one| one.items().first()?.bytes()).cloned().collect()
        };
        let mut kinds = values.iter().map(prefixes);
        let [own, users, public] = [(); 3].map(|()| kinds.next().unwrap_or_default());
        Self { own, others: [users, public.clone()].concat(), public }
    }

    /// Returns the shared namespaces, longest prefix first.
    fn roots(&self, separator: char) -> Roots {
        let root = |prefix| {
            if self.public.contains(prefix) { PUBLIC_FOLDERS } else { OTHER_USERS }
        };
        let roots = self.others.iter();
        let mut roots: Roots =
            roots.map(|prefix| (decoded(prefix).replace(separator, "/"), root(prefix))).collect();
        roots.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
        roots
    }

    /// Guesses the namespaces of a server without NAMESPACE, where all other mailboxes may be below INBOX.
    pub(crate) fn guessed(listed: &[Listed]) -> Self {
        let delimiter = listed.iter().find_map(|one| one.delimiter).unwrap_or(b'.');
        let prefix = [b"INBOX".as_slice(), &[delimiter]].concat();
        let mut others = listed.iter().filter(|one| !one.is_inbox()).peekable();
        let is_below = others.peek().is_some() && others.all(|one| has_prefix(&one.name, &prefix));
        Self { own: is_below.then(|| prefix.into()).into_iter().collect(), ..Self::default() }
    }

    /// Adds personal namespace prefixes.
    pub(crate) fn with(mut self, prefixes: &[&'static str]) -> Self {
        let prefixes = prefixes.iter().map(|prefix| Bytes::from_static(prefix.as_bytes()));
        self.own.extend(prefixes);
        self
    }

    /// Returns the prefix that new mailboxes of the user get.
    pub(crate) fn prefix(&self) -> &[u8] {
        self.own.first().map(Bytes::as_ref).unwrap_or_default()
    }

    /// Strips the personal namespace prefix; returns `None` for a name in another namespace. The longest prefix wins,
    /// because Cyrus has an empty one for shared mailboxes.
    fn own_name<'a>(&self, name: &'a [u8]) -> Option<&'a [u8]> {
        let longest = |prefixes: &[Bytes]| {
            prefixes.iter().filter(|prefix| has_prefix(name, prefix)).map(Bytes::len).max()
        };
        let own = longest(&self.own);
        match longest(&self.others) {
            Some(other) if own.is_none_or(|own| own < other) => None,
            _ => name.get(own.unwrap_or(0)..),
        }
    }
}

/// Returns whether `name` starts with `prefix`, ignoring the case of INBOX.
fn has_prefix(name: &[u8], prefix: &[u8]) -> bool {
    let start = name.get(..prefix.len()).unwrap_or_default();
    start == prefix
        || (start.eq_ignore_ascii_case(prefix) && prefix.to_ascii_uppercase().starts_with(b"INBOX"))
}

/// An account's mailboxes under their local names.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    pub(crate) mailboxes: Vec<FoundMailbox>,
    /// Names that are subscribed and have no mailbox.
    pub(crate) subscriptions: Vec<MailboxName>,
    /// Remote names that have no valid local name.
    pub(crate) invalid_names: Vec<Bytes>,
    /// Mailboxes that lost a character or got a number, with their names at the server.
    pub(crate) renamed: Vec<(String, MailboxName)>,
    pub(crate) naming: Naming,
}

impl Tree {
    /// Combines the LIST and LSUB responses.
    pub(crate) fn of(namespaces: &Namespaces, listed: Vec<Listed>, subscribed: &[Listed]) -> Self {
        let mut tree = Self::default();
        let mut names = Names::default();
        let mut known = BTreeSet::new();
        let subscriptions: BTreeSet<&Bytes> = subscribed.iter().map(|one| &one.name).collect();
        let separator = listed.iter().find_map(|one| one.delimiter).map(char::from);
        let mut roots = namespaces.roots(separator.unwrap_or('/'));
        for one in subscribed.iter().filter(|one| !one.is_inbox() && !one.has("\\Noselect")) {
            if namespaces.own_name(&one.name).is_none() {
                let name = decoded(&one.name).replace(separator.unwrap_or('/'), "/");
                // Without a prefix, as in Cyrus, a public name would look like a personal one.
                let root = roots.iter().find(|(prefix, _)| name.starts_with(prefix));
                let root = root.filter(|(prefix, _)| prefix.is_empty());
                let name = root.map_or(name.clone(), |(_, root)| format!("{root}/{name}"));
                tree.subscriptions.extend(MailboxName::parse(&name));
            }
        }
        for (prefix, root) in roots.iter_mut().filter(|(prefix, _)| prefix.is_empty()) {
            *prefix = format!("{root}/");
        }
        tree.naming = Naming { prefix: decoded(namespaces.prefix()), separator, shared: Some(roots) };
        // INBOX goes first, so that no other mailbox takes its name.
        let (inbox, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(Listed::is_inbox);
        for listed in inbox.into_iter().chain(others) {
            if ABSENT.iter().any(|absent| listed.has(absent)) || !known.insert(listed.name.clone()) {
                continue;
            }
            match named(&mut names, namespaces, &listed) {
                Some(Some(name)) => {
                    if is_renamed(namespaces, &listed, &name) {
                        tree.renamed.push((decoded(&listed.name), name.clone()));
                    }
                    tree.mailboxes.push(FoundMailbox {
                        name,
                        special_use: listed.special_use(),
                        subscribed: subscriptions.contains(&listed.name),
                        location: listed.name,
                    });
                }
                Some(None) => tree.invalid_names.push(listed.name),
                None => {}
            }
        }
        for subscribed in subscribed.iter().filter(|one| !known.contains(&one.name)) {
            tree.subscriptions.extend(named(&mut names, namespaces, subscribed).flatten());
        }
        tree
    }
}

/// Returns whether a name differs from the server's by more than prefix and separator.
fn is_renamed(namespaces: &Namespaces, listed: &Listed, name: &MailboxName) -> bool {
    let own = decoded(namespaces.own_name(&listed.name).unwrap_or_default());
    let delimiter = listed.delimiter.map_or('/', char::from);
    !listed.is_inbox() && MailboxName::parse(&own.replace(delimiter, "/")).as_ref() != Ok(name)
}

/// Returns the local name of a mailbox, if it is in a personal namespace.
fn named(names: &mut Names, namespaces: &Namespaces, listed: &Listed) -> Option<Option<MailboxName>> {
    if listed.is_inbox() {
        return Some(names.assign(["INBOX"]));
    }
    let name = decoded(namespaces.own_name(&listed.name)?);
    Some(match listed.delimiter {
        Some(delimiter) => names.assign(name.split(char::from(delimiter))),
        None => names.assign([name.as_str()]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(lines: &[&'static str]) -> Vec<Listed> {
        let line = |line: &&'static str| {
            let (attributes, rest) = line.split_once(' ').expect("attributes");
            let (delimiter, name) = rest.split_once(' ').expect("a name");
            Listed {
                attributes: attributes.split(',').map(str::to_owned).collect(),
                delimiter: delimiter.bytes().next(),
                name: Bytes::from_static(name.as_bytes()),
            }
        };
        lines.iter().map(line).collect()
    }

    fn check(namespaces: &Namespaces, lines: &[&'static str], expected: &[&str]) {
        let tree = Tree::of(namespaces, listed(lines), &[]);
        let names: Vec<&str> = tree.mailboxes.iter().map(|found| found.name.as_str()).collect();
        assert_eq!(names, expected);
    }

    fn namespaces(own: &[&'static str], others: &[&'static str]) -> Namespaces {
        let prefixes =
            |texts: &[&'static str]| texts.iter().map(|text| Bytes::from_static(text.as_bytes())).collect();
        Namespaces { own: prefixes(own), others: prefixes(others), public: Vec::new() }
    }

    #[test]
    fn personal_prefix_is_stripped_and_other_namespaces_are_skipped() {
        let cyrus = namespaces(&["INBOX."], &["user.", ""]);
        let lines = ["- . INBOX", "- . INBOX.Sent", "- . Inbox.Old.2024", "- . user.bob", "- . Everybody"];
        check(&cyrus, &lines, &["INBOX", "Sent", "Old/2024"]);
        let uw = namespaces(&["", "mail/"], &["~"]);
        check(&uw, &["- / mail/Sent", "- / ~bob/Sent", "- / INBOX"], &["INBOX", "Sent"]);
        let dovecot = namespaces(&[""], &["shared/"]);
        check(&dovecot, &["- / INBOX/Old", "- / INBOX", "- / shared/bob/x"], &["INBOX", "INBOX/Old"]);
    }

    #[test]
    fn namespaces_are_guessed_from_mailbox_names() {
        let courier = listed(&["- . INBOX", "- . INBOX.Sent", "- . INBOX.Trash"]);
        assert_eq!(Namespaces::guessed(&courier), namespaces(&["INBOX."], &[]));
        for lines in [["- / INBOX", "- / Sent"], ["- / INBOX", "- / INBOX"]] {
            assert_eq!(Namespaces::guessed(&listed(&lines)), Namespaces::default());
        }
    }

    /// `A&-B` decodes to `A&B` but must be requested as listed; otherwise Gmail's localized mailboxes are missed.
    #[test]
    fn names_are_decoded_and_raw_bytes_are_kept() {
        let lines = ["- / A&-B", "\\Sent / [Gmail]/Entw&APw-rfe", "\\Noselect / [Gmail]", "- / A&-B"];
        let subscribed = listed(&["- / A&-B", "- / Gone"]);
        let tree = Tree::of(&Namespaces::default().with(&["[Gmail]/"]), listed(&lines), &subscribed);
        let found: Vec<_> =
            tree.mailboxes.iter().map(|one| (one.name.as_str(), one.location.as_ref())).collect();
        let expected: [(&str, &[u8]); 2] = [("A&B", b"A&-B"), ("Entwürfe", b"[Gmail]/Entw&APw-rfe")];
        assert_eq!(found, expected);
        assert_eq!(tree.mailboxes.iter().map(|one| one.subscribed).collect::<Vec<_>>(), [true, false]);
        assert_eq!(tree.mailboxes[1].special_use, SpecialUse::SENT);
        assert_eq!(tree.subscriptions.iter().map(MailboxName::as_str).collect::<Vec<_>>(), ["Gone"]);
    }

    /// A local separator inside a remote name does not create a hierarchy level.
    #[test]
    fn colliding_names_are_reported() {
        let mailbox =
            |name: &'static str| Listed { attributes: Vec::new(), delimiter: Some(b'.'), name: name.into() };
        let listed = ["INBOX", "a.b", "&AOk-", "e&AwE-"].map(mailbox).into();
        let renamed = Tree::of(&Namespaces::default(), listed, &[]).renamed;
        let names: Vec<&str> = renamed.iter().map(|(_, name)| name.as_str()).collect();
        assert_eq!(names, ["é (2)"]);
    }

    #[test]
    fn hierarchy_follows_the_remote_delimiter() {
        check(&Namespaces::default(), &["- . a/b.c", "- . a"], &["a_b/c", "a"]);
    }
}
