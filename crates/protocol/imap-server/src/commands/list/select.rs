//! Selects the names for a LIST response in one pass over the sorted tree.

use std::borrow::Cow;
use std::collections::BTreeMap;

use imap_wire::list_match::Pattern;
use imap_wire::types::ListSelection;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name_style::NameStyle;
use mailstore::query::{MailboxTree, TreeEntry};

/// The client's patterns and selection options.
pub(super) struct ListQuery {
    pub(super) patterns: Vec<Pattern>,
    pub(super) selection: ListSelection,
}

/// The entries of a tree with their names as clients spell them.
pub(super) struct ShownTree<'a> {
    entries: Vec<(Cow<'a, str>, &'a TreeEntry)>,
    separator: char,
}

impl<'a> ShownTree<'a> {
    pub(super) fn new(tree: &'a MailboxTree, style: &NameStyle) -> Self {
        let entries = tree.entries.iter();
        Self {
            entries: entries.map(|entry| (style.show(entry.name.as_str()), entry)).collect(),
            separator: style.separator(),
        }
    }
}

/// One name to be listed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Listed<'a> {
    pub(super) name: &'a str,
    /// The mailbox, if one with that name exists.
    pub(super) mailbox: Option<&'a Mailbox>,
    /// Whether the name meets the selection criteria itself, and is not listed only for its children.
    pub(super) selected: bool,
    pub(super) subscribed: bool,
    pub(super) has_children: bool,
    /// A descendant was selected that the client might not otherwise see (RFC 5258 §3.5).
    pub(super) child_info: bool,
}

/// A name, with aggregate information about its descendants.
#[derive(Default)]
struct Node<'a> {
    entry: Option<&'a TreeEntry>,
    has_children: bool,
    /// A descendant meets the selection criteria.
    selected_below: bool,
    /// A descendant meets the selection criteria but matches no pattern.
    hidden_below: bool,
}

impl ListQuery {
    /// Returns whether a pattern can match a level or a name below it.
    pub(super) fn reaches(&self, level: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(level) || pattern.may_match_below(level))
    }

    /// Returns a prefix that covers all stored names on which the response depends: the matching ones and their descendants.
    /// The prefix `a/` also covers `a`. Returns `None` if the whole tree is needed.
    pub(super) fn stored_prefix(&self, style: &NameStyle) -> Option<String> {
        // In other styles, stored names with different prefixes can be shown with the same one.
        if !style.is_native() {
            return None;
        }
        let mut common: Option<String> = None;
        for pattern in &self.patterns {
            let mut prefix = pattern.literal_prefix();
            if pattern.is_literal() {
                // `F1` does not depend on `F10`.
                prefix.push(style.separator());
            }
            while common.as_ref().is_some_and(|common| !common.starts_with(prefix.as_str())) {
                prefix.pop();
            }
            common = Some(prefix);
        }
        common.filter(|prefix| !prefix.is_empty())
    }

    /// Returns the names, sorted.
    pub(super) fn select<'a>(&self, tree: &'a ShownTree<'_>) -> Vec<Listed<'a>> {
        let nodes = self.nodes(tree);
        nodes.iter().filter_map(|(name, node)| self.listed(name, node)).collect()
    }

    /// Builds a node for every name that may be listed and its ancestors, propagating descendant information upwards.
    fn nodes<'a>(&self, tree: &'a ShownTree<'_>) -> BTreeMap<&'a str, Node<'a>> {
        let mut nodes: BTreeMap<&str, Node<'_>> = BTreeMap::new();
        let prefixes: Vec<String> = self.patterns.iter().map(Pattern::literal_prefix).collect();
        for (name, entry) in &tree.entries {
            // A matching name starts with a prefix, and so do the descendants that its attributes depend on.
            if !prefixes.iter().any(|prefix| name.starts_with(prefix.as_str())) {
                continue;
            }
            nodes.entry(name).or_default().entry = Some(entry);
            let selected = self.selects(entry);
            let exists = entry.mailbox.is_some();
            let hidden = selected && !self.matches(name);
            for (end, _) in name.match_indices(tree.separator) {
                let Some(level) = name.get(..end) else { continue };
                let above = nodes.entry(level).or_default();
                above.has_children |= exists;
                above.selected_below |= selected;
                above.hidden_below |= hidden;
            }
        }
        nodes
    }

    fn listed<'a>(&self, name: &'a str, node: &Node<'a>) -> Option<Listed<'a>> {
        let recursive = self.selection.recursive_match;
        let own = node.entry.is_some_and(|entry| self.selects(entry));
        // Without RECURSIVEMATCH, a level with child mailboxes is listed even if it is not a mailbox itself
        // (RFC 3501 §6.3.8, `%`).
        let level = !self.is_selective() && node.has_children;
        let shown = own || level || (recursive && node.hidden_below);
        if !shown || !self.matches(name) {
            return None;
        }
        Some(Listed {
            name,
            mailbox: node.entry.and_then(|entry| entry.mailbox.as_ref()),
            selected: own,
            subscribed: node.entry.is_some_and(|entry| entry.subscribed),
            has_children: node.has_children,
            child_info: recursive && node.selected_below,
        })
    }

    fn matches(&self, name: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(name))
    }

    fn is_selective(&self) -> bool {
        self.selection.subscribed || self.selection.special_use
    }

    /// Returns whether an entry meets all selection options or, if there are none, is an existing mailbox.
    fn selects(&self, entry: &TreeEntry) -> bool {
        let special = |mailbox: &Mailbox| mailbox.special_use != SpecialUse::NONE;
        let used = !self.selection.special_use || entry.mailbox.as_ref().is_some_and(special);
        let subscribed = !self.selection.subscribed || entry.subscribed;
        used && subscribed && (self.is_selective() || entry.mailbox.is_some())
    }
}

#[cfg(test)]
mod tests {
    use mailstore::name::MailboxName;
    use mailstore::{MailboxId, ModSeq, UidValidity};

    use super::*;

    /// Makes a tree of `name`, `name!` (subscribed), `(name)!` (subscribed only).
    fn tree(names: &[&str]) -> MailboxTree {
        let mut entries: Vec<TreeEntry> = names.iter().map(|name| entry(name)).collect();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        MailboxTree { entries, ..MailboxTree::default() }
    }

    fn entry(text: &str) -> TreeEntry {
        let subscribed = text.ends_with('!');
        let exists = !text.starts_with('(');
        let name = MailboxName::parse(text.trim_matches(['!', '(', ')'])).unwrap();
        TreeEntry { mailbox: exists.then(|| mailbox(name.clone())), name, subscribed }
    }

    fn mailbox(name: MailboxName) -> Mailbox {
        Mailbox::empty(MailboxId(1), name, UidValidity::MIN, ModSeq(1), mailstore::time::Timestamp(0))
    }

    /// Lists `pattern` and writes each name with `-` (no mailbox), `!` (subscribed), `+` (children),
    /// `?` (CHILDINFO).
    fn check(names: &[&str], pattern: &str, selection: ListSelection, expected: &[&str]) {
        let wanted = ListQuery { patterns: vec![Pattern::new(pattern).unwrap()], selection };
        let tree = tree(names);
        let tree = ShownTree::new(&tree, &NameStyle::default());
        let show = |listed: &Listed<'_>| {
            let mark = |set: bool, mark: &'static str| if set { mark } else { "" };
            [
                listed.name,
                mark(listed.mailbox.is_none(), "-"),
                mark(listed.subscribed, "!"),
                mark(listed.has_children, "+"),
                mark(listed.child_info, "?"),
            ]
            .concat()
        };
        let listed: Vec<String> = wanted.select(&tree).iter().map(show).collect();
        assert_eq!(listed, expected, "{pattern}");
    }

    const ALL: ListSelection =
        ListSelection { subscribed: false, remote: false, recursive_match: false, special_use: false };
    const SUBSCRIBED: ListSelection = ListSelection { subscribed: true, ..ALL };
    const RECURSIVE: ListSelection = ListSelection { recursive_match: true, ..SUBSCRIBED };

    #[test]
    fn wildcards_respect_hierarchy() {
        let names = ["INBOX", "a", "a/b", "a/b/c"];
        check(&names, "*", ALL, &["INBOX", "a+", "a/b+", "a/b/c"]);
        check(&names, "%", ALL, &["INBOX", "a+"]);
        check(&names, "a/%", ALL, &["a/b+"]);
        check(&names, "inbox", ALL, &["INBOX"]);
    }

    #[test]
    fn narrow_pattern_builds_no_nodes_for_other_names() {
        let names = ["INBOX", "INBOX/x", "a/b/c!", "a/d", "e", "e/f"];
        check(&names, "inbox", ALL, &["INBOX+"]);
        check(&names, "a/b", ALL, &["a/b-+"]);
        check(&names, "a/b", RECURSIVE, &["a/b-+?"]);
        let wanted = ListQuery { patterns: vec![Pattern::new("a/b").unwrap()], selection: ALL };
        let tree = tree(&names);
        let tree = ShownTree::new(&tree, &NameStyle::default());
        assert_eq!(wanted.nodes(&tree).into_keys().collect::<Vec<_>>(), ["a", "a/b", "a/b/c"]);
    }

    #[test]
    fn narrow_tree_gives_the_same_response_as_the_whole_tree() {
        let whole = tree(&["INBOX", "INBOX/x!", "a!", "a b", "a/b/c!", "(a/d)!", "ab", "(e/f)!", "é", "è/x"]);
        let style = NameStyle::default();
        let cases: [(&[&str], &str); 10] = [
            (&["inbox"], "INBOX/"),
            (&["inbox/%"], "INBOX/"),
            (&["a"], "a/"),
            (&["a/b"], "a/b/"),
            (&["a/%"], "a/"),
            (&["a%"], "a"),
            (&["e"], "e/"),
            (&["a/b", "a"], "a/"),
            (&["a", "ab"], "a"),
            (&["é", "è"], ""),
        ];
        for (texts, expected) in cases {
            for selection in [ALL, SUBSCRIBED, RECURSIVE] {
                let patterns = texts.iter().map(|text| Pattern::new(text).unwrap()).collect();
                let wanted = ListQuery { patterns, selection };
                assert_eq!(wanted.stored_prefix(&style).unwrap_or_default(), expected, "{texts:?}");
                let mut narrow = whole.clone();
                narrow.entries.retain(|entry| format!("{}/", entry.name).starts_with(expected));
                assert_eq!(
                    wanted.select(&ShownTree::new(&narrow, &style)),
                    wanted.select(&ShownTree::new(&whole, &style)),
                    "{texts:?}"
                );
            }
        }
    }

    #[test]
    fn other_name_styles_need_the_whole_tree() {
        let wanted = ListQuery { patterns: vec![Pattern::new("INBOX").unwrap()], selection: ALL };
        for (prefix, separator) in [("INBOX.", "."), ("INBOX/", "/"), ("", ".")] {
            assert_eq!(wanted.stored_prefix(&NameStyle::new(prefix, separator, false).unwrap()), None);
        }
    }

    #[test]
    fn patterns_reach_level_and_descendants() {
        for (pattern, expected) in [
            ("*", true),
            ("%", true),
            ("Other Users/%/Work", true),
            ("INBOX", false),
            ("Work/*", false),
            ("Other Users Too/*", false),
        ] {
            let wanted = ListQuery { patterns: vec![Pattern::new(pattern).unwrap()], selection: ALL };
            assert_eq!(wanted.reaches("Other Users"), expected, "{pattern}");
        }
    }

    /// RFC 3501 §6.3.8: levels without a mailbox are listed where `%` stops at them.
    #[test]
    fn levels_without_a_mailbox_are_listed() {
        check(&["a/b", "INBOX"], "%", ALL, &["INBOX", "a-+"]);
    }

    #[test]
    fn subscriptions_outlive_mailboxes() {
        let names = ["a", "b!", "(gone)!"];
        check(&names, "*", SUBSCRIBED, &["b!", "gone-!"]);
        check(&names, "*", ALL, &["a", "b!"]);
    }

    /// Adapted from RFC 5258 §5, examples 7 to 9.
    #[test]
    fn parents_are_listed_for_selected_children() {
        let names = ["Foo", "Foo/Bar!", "Moo!"];
        check(&names, "%", RECURSIVE, &["Foo+?", "Moo!"]);
        check(&names, "*", RECURSIVE, &["Foo/Bar!", "Moo!"]);
        check(&["Foo!", "Foo/Bar!"], "%", RECURSIVE, &["Foo!+?"]);
        check(&["(Foo/Baz)!"], "%", RECURSIVE, &["Foo-?"]);
    }
}
