//! Derives NOTIFY events for unselected mailboxes by comparing two views of the account.

use std::collections::{BTreeMap, BTreeSet};

use imap_wire::types::StatusItem;
use mailstore::mailbox::Mailbox;
use mailstore::name::{MailboxName, SEPARATOR};

use super::own::OwnChanges;
use super::{Interest, MessageEvents};
use crate::cache::account_view::AccountView;
use crate::cache::annotations::{Entries, Fingerprint, SPECIAL_USE};
use crate::connection::location::MailboxKey;

/// One notification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Notice<'a> {
    /// A LIST response for a name, with the old name after a rename (RFC 5465 §5.4, §5.5).
    Name(&'a str, Option<&'a str>),
    /// A STATUS response for a mailbox (RFC 5465 §5.1 to §5.3).
    Status(&'a Mailbox, Vec<StatusItem>),
    /// Changed or removed entries of a mailbox, or of the server if the name is empty (RFC 5465 §5.6, §5.7).
    Annotations(&'a str, Vec<&'a str>),
}

/// Two views of an account, and the events that the client requested.
#[derive(Clone, Copy)]
pub(crate) struct Comparison<'a> {
    /// The view last reported to the client.
    pub(crate) before: &'a AccountView,
    pub(crate) now: &'a AccountView,
    pub(crate) interest: &'a Interest,
    pub(crate) own: &'a OwnChanges,
    /// The selected mailbox, whose message events are reported separately (RFC 5465 §3.1).
    pub(crate) selected: Option<MailboxKey>,
    /// The client has enabled CONDSTORE.
    pub(crate) condstore: bool,
}

/// Names to report, each with its old name if renamed.
type Names<'a> = BTreeMap<&'a str, Option<&'a str>>;

impl<'a> Comparison<'a> {
    /// Returns the notifications: names first, then messages, then annotations.
    pub(crate) fn notices(self) -> Vec<Notice<'a>> {
        let mut names = Names::new();
        if !self.now.has_same_tree(self.before) {
            self.add_created_and_renamed(&mut names);
            self.add_deleted(&mut names);
            self.add_subscriptions(&mut names);
        }
        let names = names.into_iter().map(|(name, old)| Notice::Name(name, old));
        names.chain(self.statuses()).chain(self.annotations()).collect()
    }

    fn add_created_and_renamed(self, names: &mut Names<'a>) {
        for entry in self.now.entries() {
            let Some(mailbox) = &entry.mailbox else { continue };
            let old = self.before.entry_of(self.now.key(mailbox));
            let is_known = old.is_some_and(|old| old.name == entry.name);
            // RFC 5465 §5.4: the new INBOX that replaces a renamed one is not reported.
            if is_known || entry.name.is_inbox() || self.own.explain_name(&entry.name, true) {
                continue;
            }
            match old {
                None => self.add_with_parent(&entry.name, names),
                Some(old) if self.has_moved_with_parent(&old.name, &entry.name) => {}
                Some(old) => {
                    if self.interest.events(entry).names || self.interest.events(old).names {
                        names.insert(entry.name.as_str(), Some(old.name.as_str()));
                    }
                }
            }
        }
    }

    fn add_deleted(self, names: &mut Names<'a>) {
        for entry in self.before.entries() {
            let Some(mailbox) = &entry.mailbox else { continue };
            let successor = self.now.entry(entry.name.as_str());
            let is_renamed = self.now.entry_of(self.before.key(mailbox)).is_some();
            let is_replaced = successor.is_some_and(|successor| successor.mailbox.is_some());
            if !is_renamed && !is_replaced && !self.own.explain_name(&entry.name, false) {
                self.add_with_parent(&entry.name, names);
            }
        }
    }

    /// RFC 5465 §5.4: the direct parent is affected too, whether it exists or not.
    fn add_with_parent(self, name: &'a MailboxName, names: &mut Names<'a>) {
        if self.interest.events_of(name, self.is_subscribed(name)).names {
            names.entry(name.as_str()).or_default();
        }
        if let (Some(parent), Some((text, _))) = (name.parent(), name.as_str().rsplit_once(SEPARATOR))
            && self.interest.events_of(&parent, self.is_subscribed(&parent)).names
        {
            names.entry(text).or_default();
        }
    }

    fn add_subscriptions(self, names: &mut Names<'a>) {
        for entry in self.now.entries().iter().chain(self.before.entries()) {
            let text = entry.name.as_str();
            let is_subscribed = |view: &AccountView| view.entry(text).is_some_and(|entry| entry.subscribed);
            let subscribed = is_subscribed(self.now);
            if subscribed != is_subscribed(self.before)
                && self.interest.events_of(&entry.name, true).subscriptions
                && !self.own.explain_subscription(&entry.name, subscribed)
            {
                names.entry(text).or_default();
            }
        }
    }

    fn is_subscribed(self, name: &MailboxName) -> bool {
        let views = [self.before, self.now];
        views.into_iter().any(|view| {
            let entry = view.entry(name.as_str());
            entry.is_some_and(|entry| entry.subscribed)
        })
    }

    /// Returns whether a mailbox's name changed only because an ancestor was renamed (RFC 5465 §5.4).
    fn has_moved_with_parent(self, old: &MailboxName, new: &MailboxName) -> bool {
        let last = |name: &MailboxName| name.as_str().rsplit(SEPARATOR).next().map(str::to_owned);
        let mut old = old.clone();
        let mut new = new.clone();
        while last(&old) == last(&new) {
            let (Some(old_parent), Some(new_parent)) = (old.parent(), new.parent()) else {
                return false;
            };
            let parent = self.now.entry(new_parent.as_str());
            let parent = parent.and_then(|entry| self.before.entry_of(self.now.key(entry.mailbox.as_ref()?)));
            if parent.is_some_and(|parent| parent.name == old_parent) {
                return true;
            }
            old = old_parent;
            new = new_parent;
        }
        false
    }

    fn statuses(self) -> impl Iterator<Item = Notice<'a>> {
        let others = self
            .now
            .mailboxes_differing_from(self.before)
            .into_iter()
            .filter(move |(_, mailbox)| self.selected != Some(self.now.key(mailbox)));
        others.filter_map(move |(entry, mailbox)| {
            let events = self.interest.events(entry).messages;
            let before = self.mailbox_before(&entry.name, mailbox);
            let items = self.items(before, mailbox, events);
            (!items.is_empty()).then_some(Notice::Status(mailbox, items))
        })
    }

    /// Returns a mailbox's previous state or, if it was re-created, that of its predecessor with the same name.
    fn mailbox_before(self, name: &MailboxName, mailbox: &Mailbox) -> Option<&'a Mailbox> {
        let same_name = || self.before.entry(name.as_str())?.mailbox.as_ref();
        self.before.mailbox(self.now.key(mailbox)).or_else(same_name)
    }

    fn annotations(self) -> Vec<Notice<'a>> {
        let mut notices = Vec::new();
        if self.now.has_same_tree(self.before) {
            return notices;
        }
        if self.interest.wants_server_annotations() {
            let before = self.before.annotations(None);
            let now = self.now.annotations(None);
            notices.push(Notice::Annotations("", self.changed_entries(None, before, now)));
        }
        for entry in self.now.entries() {
            let Some(mailbox) = &entry.mailbox else { continue };
            if !self.interest.events(entry).annotations {
                continue;
            }
            let known = self.mailbox_before(&entry.name, mailbox);
            let before = known.and_then(|known| self.before.annotations(Some(known)));
            let now = self.now.annotations(Some(mailbox));
            let mut changed = self.changed_entries(Some(&entry.name), before, now);
            if known.is_some_and(|known| known.special_use != mailbox.special_use) {
                let value = Some(Fingerprint::of(&[mailbox.special_use.0]));
                let is_own = self.own.explain_annotation(Some(&entry.name), SPECIAL_USE, value);
                if !is_own {
                    changed.push(SPECIAL_USE);
                }
            }
            notices.push(Notice::Annotations(entry.name.as_str(), changed));
        }
        notices.retain(|notice| !matches!(notice, Notice::Annotations(_, changed) if changed.is_empty()));
        notices
    }

    /// Returns the entries that changed or were removed.
    fn changed_entries(
        self,
        mailbox: Option<&MailboxName>,
        before: Option<&'a Entries>,
        now: Option<&'a Entries>,
    ) -> Vec<&'a str> {
        let mut changed = BTreeSet::new();
        for entry in before.into_iter().chain(now).flat_map(BTreeMap::keys) {
            let value = |entries: Option<&Entries>| entries.and_then(|entries| entries.get(entry).copied());
            let is_own = || self.own.explain_annotation(mailbox, entry.as_str(), value(now));
            if value(before) != value(now) && !is_own() {
                changed.insert(entry.as_str());
            }
        }
        changed.into_iter().collect()
    }

    /// Returns the STATUS items to report for a mailbox, based on what changed.
    fn items(self, before: Option<&Mailbox>, now: &Mailbox, events: MessageEvents) -> Vec<StatusItem> {
        let is_new = before.is_none() && now.messages > 0;
        let differs = |test: fn(&Mailbox, &Mailbox) -> bool| before.is_some_and(|before| test(before, now));
        if differs(|before, now| before.highest_modseq > now.highest_modseq) {
            // While the mailbox was selected, the client saw a newer state than this view has.
            return Vec::new();
        }
        let renewed = differs(|before, now| before.uid_validity != now.uid_validity);
        let counted = is_new
            || renewed
            || differs(|before, now| (before.messages, before.uid_next) != (now.messages, now.uid_next));
        let changed = differs(|before, now| before.highest_modseq != now.highest_modseq);
        let key = self.now.key(now);
        let is_own = || before.is_some_and(|before| self.own.explain_counts(key, before, now));
        let flags = match events {
            MessageEvents::Nothing => return Vec::new(),
            MessageEvents::Counts if !counted || is_own() => return Vec::new(),
            MessageEvents::Counts => false,
            MessageEvents::All => changed,
        };
        let mut items = Vec::new();
        if counted {
            items.extend([StatusItem::UidNext, StatusItem::Messages]);
        }
        if renewed || (flags && self.condstore) {
            items.push(StatusItem::UidValidity);
        }
        if self.condstore && (counted || flags) {
            items.push(StatusItem::HighestModSeq);
        }
        // RFC 5465 §5.1: without CONDSTORE, this is the only way to report flag changes.
        if items.is_empty() && flags && differs(|before, now| before.unseen != now.unseen) {
            items.push(StatusItem::Unseen);
        }
        items
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use imap_wire::command::{EventGroup, MailboxFilter, NotifyEvent};
    use mailstore::annotation::EntryName;
    use mailstore::mailbox::SpecialUse;
    use mailstore::query::{MailboxTree, TreeEntry};
    use mailstore::time::Timestamp;
    use mailstore::{AccountId, MailboxId, ModSeq, Uid, UidValidity};

    use super::super::own::OwnName;
    use super::*;
    use crate::cache::account_view::Names;
    use crate::cache::annotations::Annotations;

    const OWNER: AccountId = AccountId([1; 16]);

    fn name(text: &str) -> MailboxName {
        MailboxName::parse(text).expect("a name")
    }

    fn mailbox(id: u32, text: &str, messages: u32, modseq: u64) -> Mailbox {
        let uid_validity = UidValidity::new(id).expect("not zero");
        Mailbox {
            uid_next: Uid::new(messages + 1),
            highest_modseq: ModSeq(modseq),
            messages,
            unseen: messages,
            ..Mailbox::empty(MailboxId(id), name(text), uid_validity, ModSeq(1), Timestamp(0))
        }
    }

    /// Builds a tree from mailboxes and subscribed names.
    fn tree(mailboxes: &[(u32, &str)], subscribed: &[&str]) -> Arc<MailboxTree> {
        let mut entries = BTreeMap::new();
        for (id, text) in mailboxes {
            entries.insert(name(text), Some(mailbox(*id, text, 0, 1)));
        }
        for text in subscribed {
            entries.entry(name(text)).or_default();
        }
        let entries = entries.into_iter().map(|(name, mailbox)| TreeEntry {
            subscribed: subscribed.contains(&name.as_str()),
            name,
            mailbox,
        });
        Arc::new(MailboxTree { entries: entries.collect(), ..MailboxTree::default() })
    }

    fn view(mailboxes: &[(u32, &str)], subscribed: &[&str]) -> AccountView {
        AccountView::new(Names::own(OWNER, tree(mailboxes, subscribed)), Annotations::default())
    }

    fn interest(events: &[NotifyEvent]) -> Interest {
        let group = EventGroup { mailboxes: MailboxFilter::Personal, events: events.to_vec() };
        Interest::new(&[group], &Default::default()).expect("some")
    }

    /// Compares two views and writes each notice as `new<old` or `name (items)`.
    fn reported(
        before: &AccountView,
        now: &AccountView,
        interest: &Interest,
        own: &OwnChanges,
    ) -> Vec<String> {
        let comparison = Comparison {
            before,
            now,
            interest,
            own,
            selected: Some((OWNER, MailboxId(9))),
            condstore: false,
        };
        let show = |notice: Notice<'_>| match notice {
            Notice::Name(name, None) => name.to_owned(),
            Notice::Name(name, Some(old)) => format!("{name}<{old}"),
            Notice::Status(mailbox, items) => format!("{} {items:?}", mailbox.name.as_str()),
            Notice::Annotations(name, entries) => format!("{name} {}", entries.join(" ")),
        };
        comparison.notices().into_iter().map(show).collect()
    }

    const NAMES: [NotifyEvent; 2] = [NotifyEvent::MailboxName, NotifyEvent::SubscriptionChange];

    /// RFC 5465 §5.4: creation and deletion affect the direct parent; a rename does not report the children.
    #[test]
    fn created_deleted_and_renamed_names_are_reported() {
        let check = |before: &[(u32, &str)], now: &[(u32, &str)], expected: &[&str]| {
            let (before, now) = (view(before, &[]), view(now, &[]));
            let events_sent = reported(&before, &now, &interest(&NAMES), &OwnChanges::default());
            assert_eq!(events_sent, expected);
        };
        check(&[(1, "INBOX")], &[(1, "INBOX")], &[]);
        check(&[], &[(2, "a/b/c")], &["a/b", "a/b/c"]);
        check(&[(2, "a"), (3, "a/b")], &[(2, "a")], &["a", "a/b"]);
        check(&[(2, "a"), (3, "a/b/c")], &[(2, "x"), (3, "x/b/c")], &["x<a"]);
        check(&[(2, "a"), (3, "a/b")], &[(2, "x"), (3, "x/c")], &["x<a", "x/c<a/b"]);
        // Another mailbox took over the name.
        check(&[(2, "a")], &[(3, "a"), (2, "b")], &["a", "b<a"]);
        check(&[(1, "INBOX")], &[(1, "Old"), (2, "INBOX")], &["Old<INBOX"]);
    }

    #[test]
    fn subscription_changes_are_reported() {
        let mailboxes = [(2, "a"), (3, "b")];
        let (before, now) = (view(&mailboxes, &["a", "gone"]), view(&mailboxes, &["b"]));
        let all = interest(&NAMES);
        assert_eq!(reported(&before, &now, &all, &OwnChanges::default()), ["a", "b", "gone"]);
        let names = interest(&[NotifyEvent::MailboxName]);
        assert!(reported(&before, &now, &names, &OwnChanges::default()).is_empty());
    }

    /// RFC 5465 §5: only the client's own changes are omitted.
    #[test]
    fn own_changes_are_omitted() {
        let mut own = OwnChanges::default();
        own.add_name(OwnName::Created(name("a/mine")));
        own.add_name(OwnName::Deleted(name("old")));
        own.add_name(OwnName::Subscribed(name("a/mine")));
        let before = view(&[(2, "old")], &[]);
        let now = view(&[(3, "a/mine"), (4, "b/other")], &["a/mine", "b/other"]);
        assert_eq!(reported(&before, &now, &interest(&NAMES), &own), ["b", "b/other"]);
        // Another session has since undone these changes.
        let undone = view(&[(5, "old")], &[]);
        assert_eq!(reported(&before, &undone, &interest(&NAMES), &own), ["old"]);
    }

    const COUNTS: [NotifyEvent; 2] = [NotifyEvent::MessageNew(Vec::new()), NotifyEvent::MessageExpunge];

    #[test]
    fn counts_are_reported_for_unselected_mailboxes() {
        let before = view(&[(2, "a"), (3, "b"), (9, "selected")], &[]);
        let mut now = before.clone();
        now.put(Arc::new(mailbox(3, "b", 2, 7)));
        now.put(Arc::new(mailbox(9, "selected", 2, 8)));
        let events_sent = |now: &AccountView, events: &[NotifyEvent], own: &OwnChanges| {
            reported(&before, now, &interest(events), own)
        };
        let mut own = OwnChanges::default();
        assert_eq!(events_sent(&now, &COUNTS, &own), ["b [UidNext, Messages]"]);
        assert!(events_sent(&now, &NAMES, &own).is_empty());
        own.add_messages((OWNER, MailboxId(3)), ModSeq(6), 1);
        assert_eq!(
            events_sent(&now, &COUNTS, &own),
            ["b [UidNext, Messages]"],
            "another session added one too"
        );
        own.add_messages((OWNER, MailboxId(3)), ModSeq(7), 1);
        assert!(events_sent(&now, &COUNTS, &own).is_empty());
        // The same after a full refresh.
        let mut reloaded = view(&[(2, "a"), (3, "b"), (9, "selected")], &[]);
        reloaded.put(Arc::new(mailbox(2, "a", 1, 9)));
        assert_eq!(events_sent(&reloaded, &COUNTS, &own), ["a [UidNext, Messages]"]);
    }

    /// RFC 5465 §5.4: gaining the right to see a mailbox counts as its creation. Its id may equal that of one of the
    /// user's own.
    #[test]
    fn shared_and_own_mailboxes_are_distinguished() {
        let shared = "Other Users/ada/Work";
        let mut names = Names::own(OWNER, tree(&[(2, "a"), (2, shared)], &[]));
        names.others.insert(name(shared), AccountId([2; 16]));
        let now = AccountView::new(names, Annotations::default());
        let (before, none) = (view(&[(2, "a")], &[]), OwnChanges::default());
        let personal = interest(&NAMES).with_shared_namespaces(&["Other Users"]);
        assert!(reported(&before, &now, &personal, &none).is_empty());
        let above = imap_wire::types::MailboxName::new("Other Users").expect("a name");
        let subtree = Interest::new(
            &[EventGroup { mailboxes: MailboxFilter::Subtree(vec![above]), events: NAMES.to_vec() }],
            &Default::default(),
        );
        let subtree = subtree.expect("some");
        assert_eq!(reported(&before, &now, &subtree, &none), ["Other Users/ada", shared]);
        assert_eq!(reported(&now, &before, &subtree, &none), ["Other Users/ada", shared]);
    }

    /// The mailbox was selected, and the client got updates newer than this view.
    #[test]
    fn stale_view_is_not_reported() {
        let older = view(&[(2, "a")], &[]);
        let mut known = older.clone();
        known.put(Arc::new(mailbox(2, "a", 2, 7)));
        let counts = interest(&COUNTS);
        assert!(reported(&known, &older, &counts, &OwnChanges::default()).is_empty());
        assert_eq!(known.ahead_of(&older), [Arc::new(mailbox(2, "a", 2, 7))]);
        assert!(older.ahead_of(&known).is_empty());
    }

    /// RFC 5465 §5.6, §5.7.
    #[test]
    fn annotation_changes_are_reported_by_entry_name() {
        let annotated = |values: &[(Option<u32>, &str, &str)]| {
            let mut annotations = Annotations::default();
            for (mailbox, entry, value) in values {
                let entry = EntryName::parse(entry).expect("an entry");
                annotations.put(mailbox.map(MailboxId), entry, Fingerprint::of(value.as_bytes()));
            }
            let entries = view(&[(2, "a"), (3, "b")], &[]).entries().to_vec();
            let tree = MailboxTree { entries, ..MailboxTree::default() };
            AccountView::new(Names::own(OWNER, Arc::new(tree)), annotations)
        };
        let before = annotated(&[
            (Some(2), "/shared/comment", "x"),
            (Some(2), "/shared/same", "x"),
            (None, "/private/comment", "x"),
        ]);
        let now = annotated(&[
            (Some(2), "/shared/same", "x"),
            (Some(2), "/private/new", "x"),
            (Some(3), "/private/comment", "x"),
            (None, "/private/comment", "y"),
        ]);
        let mailboxes = interest(&[NotifyEvent::MailboxMetadataChange]);
        let server = interest(&[NotifyEvent::ServerMetadataChange]);
        let events_sent = |interest: &Interest, own: &OwnChanges| reported(&before, &now, interest, own);
        let none = OwnChanges::default();
        let expected = ["a /private/new /shared/comment", "b /private/comment"];
        assert_eq!(events_sent(&mailboxes, &none), expected);
        assert_eq!(events_sent(&server, &none), [" /private/comment"]);
        assert!(events_sent(&interest(&NAMES), &none).is_empty());
        let mut own = OwnChanges::default();
        let comment = EntryName::parse("/private/comment").expect("an entry");
        let value = Some(Fingerprint::of(b"x"));
        own.add_name(OwnName::Annotated(Some(name("b")), comment, value));
        assert_eq!(events_sent(&mailboxes, &own), expected[..1]);
    }

    /// A mailbox's special use is reported only to its owner.
    #[test]
    fn shared_mailbox_has_no_special_use() {
        let (ada, sent) = (AccountId([2; 16]), "Other Users/ada/Sent");
        let mut names = Names::own(OWNER, tree(&[(2, sent)], &[]));
        names.others.insert(name(sent), ada);
        let mut before = AccountView::new(names.clone(), Annotations::default());
        let changed = Mailbox { special_use: SpecialUse::SENT, ..mailbox(2, "Sent", 1, 7) };
        before.put_named_by(ada, Arc::new(changed));
        let now = AccountView::new(names, Annotations::default());
        let annotations = interest(&[NotifyEvent::MailboxMetadataChange]);
        assert!(reported(&before, &now, &annotations, &OwnChanges::default()).is_empty());
    }

    /// RFC 5465 §5.1: how flag changes are reported depends on CONDSTORE.
    #[test]
    fn flag_reports_depend_on_condstore() {
        let before = view(&[(2, "a")], &[]);
        let mut now = before.clone();
        let changed = Mailbox { unseen: 1, ..mailbox(2, "a", 0, 5) };
        now.put(Arc::new(changed));
        let all = [COUNTS.as_slice(), &[NotifyEvent::FlagChange]].concat();
        let (interest, own) = (interest(&all), OwnChanges::default());
        let items = |condstore| {
            let comparison = Comparison {
                before: &before,
                now: &now,
                interest: &interest,
                own: &own,
                selected: None,
                condstore,
            };
            match comparison.notices().pop() {
                Some(Notice::Status(_, items)) => items,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(items(false), [StatusItem::Unseen]);
        assert_eq!(items(true), [StatusItem::UidValidity, StatusItem::HighestModSeq]);
    }
}
