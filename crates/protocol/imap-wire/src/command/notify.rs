//! The NOTIFY command, which subscribes to unsolicited event notifications (RFC 5465).

use crate::encode::{self, LiteralForm};
use crate::types::{Atom, FetchItem, MailboxName, NameEncoding, encode_text_as};

/// The arguments of NOTIFY.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notify {
    /// `NONE`: no notifications.
    None,
    /// `SET`
    Set {
        /// `STATUS`: send the current status of the mailboxes first.
        status: bool,
        /// The event groups; at least one.
        groups: Vec<EventGroup>,
    },
}

/// The events to report for a set of mailboxes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventGroup {
    /// The mailboxes.
    pub mailboxes: MailboxFilter,
    /// The events; empty for `NONE`.
    pub events: Vec<NotifyEvent>,
}

/// A mailbox specifier (RFC 5465 §6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MailboxFilter {
    /// `selected`: the selected mailbox, with all events reported immediately.
    Selected,
    /// `selected-delayed`: the selected mailbox, with expunges delayed until a command allows them.
    SelectedDelayed,
    /// `inboxes`: the mailboxes that may receive deliveries.
    Inboxes,
    /// `personal`: the user's own mailboxes.
    Personal,
    /// `subscribed`: the subscribed mailboxes.
    Subscribed,
    /// `subtree`: these mailboxes and all their descendants.
    Subtree(Vec<MailboxName>),
    /// `subtree-one`: these mailboxes and their direct children (RFC 7377 §2.2).
    SubtreeOne(Vec<MailboxName>),
    /// `mailboxes`: exactly these mailboxes.
    Mailboxes(Vec<MailboxName>),
}

/// An event type (RFC 5465 §5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotifyEvent {
    /// `MessageNew`, with the FETCH items to send for new messages in the selected mailbox.
    MessageNew(Vec<FetchItem>),
    /// `MessageExpunge`
    MessageExpunge,
    /// `FlagChange`
    FlagChange,
    /// `AnnotationChange`
    AnnotationChange,
    /// `MailboxName`
    MailboxName,
    /// `SubscriptionChange`
    SubscriptionChange,
    /// `MailboxMetadataChange`
    MailboxMetadataChange,
    /// `ServerMetadataChange`
    ServerMetadataChange,
    /// An unknown event, which the server refuses with NO (RFC 5465 §3.1).
    Other(Atom),
}

impl MailboxFilter {
    /// Returns whether this refers to the selected mailbox.
    pub fn is_selected(&self) -> bool {
        matches!(self, Self::Selected | Self::SelectedDelayed)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        let (word, mailboxes): (&str, &[MailboxName]) = match self {
            Self::Selected => ("selected", &[]),
            Self::SelectedDelayed => ("selected-delayed", &[]),
            Self::Inboxes => ("inboxes", &[]),
            Self::Personal => ("personal", &[]),
            Self::Subscribed => ("subscribed", &[]),
            Self::Subtree(mailboxes) => ("subtree", mailboxes),
            Self::SubtreeOne(mailboxes) => ("subtree-one", mailboxes),
            Self::Mailboxes(mailboxes) => ("mailboxes", mailboxes),
        };
        out.extend_from_slice(word.as_bytes());
        if mailboxes.is_empty() {
            return;
        }
        out.push(b' ');
        let one = |out: &mut Vec<u8>, name: &MailboxName| {
            encode_text_as(out, name.as_str(), names, LiteralForm::NonSynchronising);
        };
        match mailboxes {
            [name] => one(out, name),
            several => encode::list(out, several, one),
        }
    }
}

impl NotifyEvent {
    /// The events that have no arguments.
    pub(crate) const PLAIN: [Self; 7] = [
        Self::MessageExpunge,
        Self::FlagChange,
        Self::AnnotationChange,
        Self::MailboxName,
        Self::SubscriptionChange,
        Self::MailboxMetadataChange,
        Self::ServerMetadataChange,
    ];

    /// Returns the event's name.
    pub fn name(&self) -> &str {
        match self {
            Self::MessageNew(_) => "MessageNew",
            Self::MessageExpunge => "MessageExpunge",
            Self::FlagChange => "FlagChange",
            Self::AnnotationChange => "AnnotationChange",
            Self::MailboxName => "MailboxName",
            Self::SubscriptionChange => "SubscriptionChange",
            Self::MailboxMetadataChange => "MailboxMetadataChange",
            Self::ServerMetadataChange => "ServerMetadataChange",
            Self::Other(name) => name.as_str(),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.name().as_bytes());
        if let Self::MessageNew(items) = self
            && !items.is_empty()
        {
            out.push(b' ');
            encode::list(out, items, |out, item| item.encode(out));
        }
    }
}

impl Notify {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        let Self::Set { status, groups } = self else {
            out.extend_from_slice(b" NONE");
            return;
        };
        out.extend_from_slice(if *status { b" SET STATUS".as_slice() } else { b" SET" });
        for group in groups {
            out.extend_from_slice(b" (");
            group.mailboxes.encode(out, names);
            out.push(b' ');
            if group.events.is_empty() {
                out.extend_from_slice(b"NONE");
            } else {
                encode::list(out, &group.events, |out, event| event.encode(out));
            }
            out.push(b')');
        }
    }
}
