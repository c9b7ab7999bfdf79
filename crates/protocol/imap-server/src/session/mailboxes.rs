//! Mailbox specifiers for NOTIFY and ESEARCH (RFC 5465 §6, RFC 7377 §2.2).

use std::collections::HashSet;

use imap_wire::command::MailboxFilter;
use imap_wire::types as wire;
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;

use crate::connection::location::is_below;
use crate::convert;

/// A set of mailboxes by name, regardless of which is selected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Mailboxes {
    /// The user's own.
    Personal,
    Subscribed,
    Subtrees(HashSet<MailboxName>),
    /// The named mailboxes and their direct children.
    WithChildren(HashSet<MailboxName>),
    Named(HashSet<MailboxName>),
    /// A `Subtrees` or `WithChildren` that also names the prefix of the personal namespace.
    WithRoot(Box<Self>),
}

impl Mailboxes {
    /// Converts a filter; returns `None` if it specifies the selected mailbox.
    pub(crate) fn new(filter: &MailboxFilter, style: &NameStyle) -> Option<Self> {
        // Invalid names are ignored, like nonexistent ones (RFC 5465 §3.1).
        let named = |names: &[wire::MailboxName]| {
            names.iter().filter_map(|name| convert::mailbox_name(name, style).ok()).collect()
        };
        let below = |names: &[wire::MailboxName], set| {
            if names.iter().any(|name| style.is_root(name.as_str())) {
                Self::WithRoot(Box::new(set))
            } else {
                set
            }
        };
        match filter {
            MailboxFilter::Selected | MailboxFilter::SelectedDelayed => None,
            // Any mailbox can receive deliveries through `name+mailbox`.
            MailboxFilter::Inboxes | MailboxFilter::Personal => Some(Self::Personal),
            MailboxFilter::Subscribed => Some(Self::Subscribed),
            MailboxFilter::Subtree(names) => Some(below(names, Self::Subtrees(named(names)))),
            MailboxFilter::SubtreeOne(names) => Some(below(names, Self::WithChildren(named(names)))),
            MailboxFilter::Mailboxes(names) => Some(Self::Named(named(names))),
        }
    }

    /// Returns whether the set contains a mailbox. `others` lists the top-level names of the shared namespaces.
    pub(crate) fn contain(&self, name: &MailboxName, subscribed: bool, others: &[&str]) -> bool {
        match self {
            Self::Personal => !is_below(name, others),
            Self::Subscribed => subscribed,
            Self::Subtrees(roots) => {
                let mut levels = std::iter::successors(Some(name.clone()), MailboxName::parent);
                levels.any(|level| roots.contains(&level))
            }
            Self::WithChildren(heads) => {
                heads.contains(name) || name.parent().is_some_and(|above| heads.contains(&above))
            }
            Self::Named(names) => names.contains(name),
            Self::WithRoot(named) => {
                let is_within_depth = matches!(**named, Self::Subtrees(_)) || name.parent().is_none();
                (is_within_depth && !name.is_inbox() && !is_below(name, others))
                    || named.contain(name, subscribed, others)
            }
        }
    }

    /// Returns whether the set can include other users' mailboxes.
    pub(crate) fn include_others(&self, others: &[&str]) -> bool {
        match self {
            Self::Personal => false,
            Self::Subscribed => true,
            Self::WithRoot(named) => named.include_others(others),
            Self::Subtrees(names) | Self::WithChildren(names) | Self::Named(names) => {
                names.iter().any(|name| is_below(name, others))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5465 §6.5, §6.6, RFC 7377 §2.2.
    #[test]
    fn subtree_filters_include_descendants() {
        let name = |text| wire::MailboxName::new(text).expect("a name");
        let check = |filter: fn(Vec<wire::MailboxName>) -> MailboxFilter, expected: [bool; 5]| {
            let mailboxes = Mailboxes::new(&filter(vec![name("Lists"), name("x")]), &NameStyle::default())
                .expect("others");
            let names = ["Lists", "Lists/a", "Lists/a/b", "Listserver", "INBOX"];
            let contained = names.map(|text| {
                let name = MailboxName::parse(text).expect("a name");
                mailboxes.contain(&name, true, &[])
            });
            assert_eq!(contained, expected, "{mailboxes:?}");
        };
        check(MailboxFilter::Mailboxes, [true, false, false, false, false]);
        check(MailboxFilter::SubtreeOne, [true, true, false, false, false]);
        check(MailboxFilter::Subtree, [true, true, true, false, false]);
    }

    /// RFC 2342: mailboxes in other namespaces are not personal.
    #[test]
    fn shared_mailboxes_are_not_personal() {
        let shared = MailboxName::parse("Other Users/ada/Work").expect("a name");
        let above = wire::MailboxName::new("Other Users").expect("a name");
        let check = |filter: &MailboxFilter, expected: (bool, bool)| {
            let (mailboxes, others) =
                (Mailboxes::new(filter, &NameStyle::default()).expect("others"), ["Other Users"]);
            let contained = mailboxes.contain(&shared, false, &others);
            assert_eq!((mailboxes.include_others(&others), contained), expected, "{mailboxes:?}");
        };
        check(&MailboxFilter::Personal, (false, false));
        check(&MailboxFilter::Subscribed, (true, false));
        check(&MailboxFilter::Subtree(vec![above.clone()]), (true, true));
        check(&MailboxFilter::SubtreeOne(vec![above]), (true, false));
        let own = wire::MailboxName::new("Work").expect("a name");
        check(&MailboxFilter::Mailboxes(vec![own]), (false, false));
    }
}
