//! The events that a client requested with NOTIFY (RFC 5465).

pub(crate) mod notices;
pub(crate) mod own;

use imap_wire::command::{EventGroup, MailboxFilter, NotifyEvent};
use imap_wire::types::FetchItem;
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore::query::TreeEntry;

use super::mailboxes::Mailboxes;

/// Which message events of a mailbox are reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum MessageEvents {
    /// None.
    Nothing,
    /// New and expunged messages.
    Counts,
    /// Flag changes as well; the default without NOTIFY.
    All,
}

/// The events requested for the selected mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct SelectedEvents {
    pub(crate) messages: MessageEvents,
    /// Expunges are sent at any time (RFC 5465 §6.1.1), not only where a command allows it.
    pub(crate) immediate: bool,
    /// The FETCH items sent for new messages.
    pub(crate) items: Vec<FetchItem>,
}

/// The events requested for an unselected mailbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Events {
    pub(crate) messages: MessageEvents,
    /// Creation, deletion and renaming.
    pub(crate) names: bool,
    pub(crate) subscriptions: bool,
    /// Changes to the mailbox's annotations.
    pub(crate) annotations: bool,
    /// Changes to server annotations, whichever mailboxes they were requested with (RFC 5465 §5.7).
    server_annotations: bool,
}

/// The events requested for each group of unselected mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Interest {
    groups: Vec<Group>,
    /// Top-level names of the non-personal namespaces (RFC 2342).
    others: &'static [&'static str],
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Group {
    mailboxes: Mailboxes,
    /// `None` if the client specified NONE.
    events: Option<Events>,
}

impl SelectedEvents {
    /// The result of NOTIFY NONE, or of a NOTIFY SET that omits the selected mailbox (RFC 5465 §3.1).
    pub(crate) const NOTHING: Self =
        Self { messages: MessageEvents::Nothing, immediate: false, items: Vec::new() };

    pub(crate) fn new(groups: &[EventGroup]) -> Self {
        let Some(group) = groups.iter().find(|group| group.mailboxes.is_selected()) else {
            return Self::NOTHING;
        };
        let items = group.events.iter().find_map(|event| match event {
            NotifyEvent::MessageNew(items) => Some(items.clone()),
            _ => None,
        });
        Self {
            messages: message_events(&group.events),
            immediate: group.mailboxes == MailboxFilter::Selected,
            items: items.unwrap_or_default(),
        }
    }
}

impl Events {
    const NOTHING: Self = Self {
        messages: MessageEvents::Nothing,
        names: false,
        subscriptions: false,
        annotations: false,
        server_annotations: false,
    };

    fn new(events: &[NotifyEvent]) -> Self {
        Self {
            messages: message_events(events),
            names: events.contains(&NotifyEvent::MailboxName),
            subscriptions: events.contains(&NotifyEvent::SubscriptionChange),
            annotations: events.contains(&NotifyEvent::MailboxMetadataChange),
            server_annotations: events.contains(&NotifyEvent::ServerMetadataChange),
        }
    }

    fn and(self, other: Self) -> Self {
        Self {
            messages: self.messages.max(other.messages),
            names: self.names || other.names,
            subscriptions: self.subscriptions || other.subscriptions,
            annotations: self.annotations || other.annotations,
            server_annotations: self.server_annotations || other.server_annotations,
        }
    }
}

/// The parser accepts MessageNew and MessageExpunge only together, and FlagChange only with both (RFC 5465 §5).
fn message_events(events: &[NotifyEvent]) -> MessageEvents {
    if events.contains(&NotifyEvent::FlagChange) {
        MessageEvents::All
    } else if events.contains(&NotifyEvent::MessageExpunge) {
        MessageEvents::Counts
    } else {
        MessageEvents::Nothing
    }
}

impl Interest {
    /// Extracts the groups for unselected mailboxes; `None` if there are none.
    pub(crate) fn new(groups: &[EventGroup], style: &NameStyle) -> Option<Self> {
        let groups = groups.iter().filter_map(|group| {
            Some(Group {
                mailboxes: Mailboxes::new(&group.mailboxes, style)?,
                events: (!group.events.is_empty()).then(|| Events::new(&group.events)),
            })
        });
        let groups: Vec<_> = groups.collect();
        (!groups.is_empty()).then_some(Self { groups, others: &[] })
    }

    /// Sets the top-level names of the shared namespaces.
    pub(crate) fn with_shared_namespaces(self, others: &'static [&'static str]) -> Self {
        Self { others, ..self }
    }

    /// Returns a mailbox's events: the union of all matching groups, unless one of them says NONE.
    pub(crate) fn events(&self, entry: &TreeEntry) -> Events {
        self.events_of(&entry.name, entry.subscribed)
    }

    /// Like [`events`](Self::events), for any name.
    pub(crate) fn events_of(&self, name: &MailboxName, subscribed: bool) -> Events {
        let mut matching = self.matching(name, subscribed);
        let events = matching.try_fold(Events::NOTHING, |all, group| Some(all.and(group.events?)));
        events.unwrap_or(Events::NOTHING)
    }

    /// Returns whether any event is requested for this name.
    pub(crate) fn wants_events(&self, name: &MailboxName, subscribed: bool) -> bool {
        self.events_of(name, subscribed) != Events::NOTHING
    }

    /// Returns whether server annotation changes are requested.
    pub(crate) fn wants_server_annotations(&self) -> bool {
        self.has_events(|events| events.server_annotations)
    }

    /// Returns whether other users' mailboxes must be watched.
    pub(crate) fn needs_others(&self) -> bool {
        self.groups.iter().any(|group| group.mailboxes.include_others(self.others))
    }

    /// Returns whether annotations must be watched.
    pub(crate) fn needs_annotations(&self) -> bool {
        self.has_events(|events| events.annotations || events.server_annotations)
    }

    fn has_events(&self, test: fn(Events) -> bool) -> bool {
        self.groups.iter().filter_map(|group| group.events).any(test)
    }

    /// Returns what SET STATUS initially reports for a mailbox. With NONE, this is a one-time query (RFC 5465 §5).
    pub(crate) fn initial_status(&self, entry: &TreeEntry) -> MessageEvents {
        let of_group = |group: &Group| group.events.map_or(MessageEvents::Counts, |events| events.messages);
        let matching = self.matching(&entry.name, entry.subscribed);
        matching.map(of_group).max().unwrap_or(MessageEvents::Nothing)
    }

    fn matching(&self, name: &MailboxName, subscribed: bool) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(move |group| group.mailboxes.contain(name, subscribed, self.others))
    }
}

#[cfg(test)]
mod tests {
    use imap_wire::types as wire;

    use super::*;

    fn group(mailboxes: MailboxFilter, events: &[NotifyEvent]) -> EventGroup {
        EventGroup { mailboxes, events: events.to_vec() }
    }

    fn names(names: &[&str]) -> Vec<wire::MailboxName> {
        let name = |name: &&str| wire::MailboxName::new(name).expect("a name");
        names.iter().map(name).collect()
    }

    const NEW: NotifyEvent = NotifyEvent::MessageNew(Vec::new());

    /// RFC 5465 §6: several groups may apply to a mailbox; §6.5 and §6.6 define which names match.
    #[test]
    fn groups_combine_and_none_overrides() {
        let counts = [NEW, NotifyEvent::MessageExpunge];
        let interest = Interest::new(
            &[
                group(MailboxFilter::Mailboxes(names(&["inbox"])), &counts),
                group(MailboxFilter::Personal, &[NotifyEvent::SubscriptionChange]),
                group(MailboxFilter::Subtree(names(&["Lists"])), &counts),
                group(MailboxFilter::Mailboxes(names(&["Lists/Spam"])), &[]),
            ],
            &NameStyle::default(),
        );
        let interest = interest.expect("some");
        let events = |name: &str| {
            let events = interest.events_of(&MailboxName::parse(name).expect("a name"), false);
            (events.messages, events.subscriptions)
        };
        assert_eq!(events("INBOX"), (MessageEvents::Counts, true));
        assert_eq!(events("INBOX/below"), (MessageEvents::Nothing, true));
        assert_eq!(events("Lists"), (MessageEvents::Counts, true));
        assert_eq!(events("Lists/a/b"), (MessageEvents::Counts, true));
        assert_eq!(events("Listserver"), (MessageEvents::Nothing, true));
        assert_eq!(events("Lists/Spam"), (MessageEvents::Nothing, false));
    }

    /// RFC 5465 §3.1: omitting the selected mailbox disables its events.
    #[test]
    fn selected_mailbox_has_separate_events() {
        let all = [NEW, NotifyEvent::MessageExpunge, NotifyEvent::FlagChange];
        let personal = group(MailboxFilter::Personal, &all);
        let selected = group(MailboxFilter::Selected, &all);
        assert_eq!(SelectedEvents::new(std::slice::from_ref(&personal)), SelectedEvents::NOTHING);
        assert_eq!(Interest::new(std::slice::from_ref(&selected), &NameStyle::default()), None);
        let events = SelectedEvents::new(&[personal, selected]);
        assert_eq!((events.messages, events.immediate), (MessageEvents::All, true));
    }
}
