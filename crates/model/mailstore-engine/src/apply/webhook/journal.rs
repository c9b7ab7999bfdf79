//! Notes what a command does to messages and mailboxes, and turns that into events (RFC 5423 §4).

use crate::apply::Abort;
use crate::apply::workspace::Workspace;
use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::ids::{MailboxId, Uid};
use mailstore::limits::WEBHOOK_EVENT_RANGES_MAX;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::policy::EntryPolicy;
use mailstore::transfer::TransferCommand;
use mailstore::uid_set::UidSet;
use mailstore::webhook::{EventKind, EventKinds, EventMailbox, EventNumber, WebhookEvent};

const SEEN: FlagBits = FlagBits::system(SystemFlag::Seen);
const DELETED: FlagBits = FlagBits::system(SystemFlag::Deleted);

/// The changes of one command, in order. It notes nothing unless the entry's policy selects events.
#[derive(Default)]
pub(in crate::apply) struct Journal {
    pub(in crate::apply) kinds: EventKinds,
    /// Whether the [rules of feature level 12](EntryPolicy::has_complete_events) apply.
    pub(in crate::apply) is_complete: bool,
    /// Whether a message was refused because of the quota.
    pub(in crate::apply) has_refusal: bool,
    is_delivery: bool,
    is_expiry: bool,
    notes: Vec<Note>,
}

struct Note {
    kind: EventKind,
    mailbox: MailboxId,
    uids: UidSet,
    flags: FlagBits,
    old_name: Option<MailboxName>,
    /// A deleted mailbox, which cannot be read afterwards.
    deleted: Option<Mailbox>,
}

impl Journal {
    /// Starts the journal of a command. The creation of an account, imports and restores cause no events.
    pub(in crate::apply) fn begin(
        work: &Workspace<'_>,
        command: &Command,
        policy: Option<&EntryPolicy>,
    ) -> Self {
        let is_silent = work.is_new() || work.is_being_restored() || matches!(command, Command::Import(_));
        Self {
            kinds: match policy {
                Some(policy) if !is_silent => policy.events,
                _ => EventKinds::default(),
            },
            is_complete: policy.is_some_and(|policy| policy.has_complete_events),
            has_refusal: false,
            is_delivery: match command {
                Command::Transfer(TransferCommand::Receive { payload, .. }) => payload.filing.is_some(),
                command => matches!(command, Command::Message(MessageCommand::Deliver(_))),
            },
            is_expiry: matches!(command, Command::Message(MessageCommand::Expire(_))),
            notes: Vec::new(),
        }
    }

    pub(in crate::apply) fn added(&mut self, mailbox: MailboxId, uids: &UidSet) {
        let kind = if self.is_delivery { EventKind::MessageNew } else { EventKind::MessageAppend };
        self.messages(kind, mailbox, uids);
    }

    pub(in crate::apply) fn removed(&mut self, mailbox: MailboxId, uids: &UidSet) {
        let kind = if self.is_expiry { EventKind::MessageExpire } else { EventKind::MessageExpunge };
        self.messages(kind, mailbox, uids);
    }

    /// Notes the flags of messages before and after a change.
    pub(in crate::apply) fn reflagged(
        &mut self,
        mailbox: MailboxId,
        changes: impl Iterator<Item = (Uid, FlagBits, FlagBits)>,
    ) {
        if self.kinds.is_empty() {
            return;
        }
        let kinds =
            [EventKind::MessageRead, EventKind::MessageTrash, EventKind::FlagsSet, EventKind::FlagsClear];
        let mut found = kinds.map(|kind| (kind, UidSet::new(), FlagBits::EMPTY));
        for (uid, old, new) in changes {
            let set = new.without(old);
            let bits =
                [set.0 & SEEN.0, set.0 & DELETED.0, set.without(SEEN).without(DELETED).0, old.without(new).0];
            for ((_, uids, flags), bits) in found.iter_mut().zip(bits).filter(|(_, bits)| *bits != 0) {
                uids.insert(uid);
                *flags = flags.with(FlagBits(bits));
            }
        }
        for (kind, uids, flags) in found {
            if let Some(note) = self.messages(kind, mailbox, &uids) {
                note.flags = note.flags.with(flags);
            }
        }
    }

    pub(in crate::apply) fn created(&mut self, mailbox: MailboxId) {
        self.note(EventKind::MailboxCreate, mailbox);
    }

    pub(in crate::apply) fn renamed(&mut self, mailbox: MailboxId, old_name: MailboxName) {
        if let Some(note) = self.note(EventKind::MailboxRename, mailbox) {
            note.old_name = Some(old_name);
        }
    }

    pub(in crate::apply) fn deleted(&mut self, mailbox: Mailbox) {
        if let Some(note) = self.note(EventKind::MailboxDelete, mailbox.id) {
            note.deleted = Some(mailbox);
        }
    }

    fn messages(&mut self, kind: EventKind, mailbox: MailboxId, uids: &UidSet) -> Option<&mut Note> {
        if uids.is_empty() {
            return None;
        }
        let note = self.note(kind, mailbox)?;
        uids.ranges().for_each(|(first, last)| note.uids.insert_range(first, last));
        Some(note)
    }

    /// Returns the note for a change, if its kind is selected. Consecutive changes of one kind and mailbox share it.
    fn note(&mut self, kind: EventKind, mailbox: MailboxId) -> Option<&mut Note> {
        if !self.kinds.contains(kind) || mailbox == MailboxId::DELETED {
            return None;
        }
        if self.notes.last().is_none_or(|last| (last.kind, last.mailbox) != (kind, mailbox)) {
            self.notes.push(Note {
                kind,
                mailbox,
                uids: UidSet::new(),
                flags: FlagBits::EMPTY,
                old_name: None,
                deleted: None,
            });
        }
        self.notes.last_mut()
    }
}

/// Returns the events of mailboxes and messages, without numbers. The messages of a virtual mailbox have theirs in its sources.
pub(super) fn events(work: &mut Workspace<'_>) -> Result<Vec<WebhookEvent>, Abort> {
    let mut events = Vec::new();
    for note in std::mem::take(&mut work.journal.notes) {
        let event = bare_event(work, note.kind);
        let splits = work.journal.is_complete;
        let mailbox = match &note.deleted {
            Some(deleted) => deleted,
            None => &work.mailbox(note.mailbox)?.mailbox,
        };
        if mailbox.is_virtual && !note.uids.is_empty() {
            continue;
        }
        let event = WebhookEvent {
            mailbox: Some(EventMailbox {
                id: mailbox.id,
                name: mailbox.name.clone(),
                uid_validity: mailbox.uid_validity,
                messages: mailbox.messages,
                unseen: mailbox.unseen,
            }),
            flags: note.flags.named(&mailbox.keywords),
            old_name: note.old_name,
            ..event
        };
        let parts = if splits { split(note.uids) } else { vec![note.uids] };
        events.extend(parts.into_iter().map(|uids| WebhookEvent { uids, ..event.clone() }));
    }
    Ok(events)
}

/// Divides UIDs among as few events as can hold them, but at least one.
fn split(uids: UidSet) -> Vec<UidSet> {
    if uids.ranges().len() <= WEBHOOK_EVENT_RANGES_MAX {
        return vec![uids];
    }
    let ranges: Vec<_> = uids.ranges().collect();
    let part = |ranges: &[(Uid, Uid)]| {
        let mut part = UidSet::new();
        ranges.iter().for_each(|(first, last)| part.insert_range(*first, *last));
        part
    };
    ranges.chunks(WEBHOOK_EVENT_RANGES_MAX).map(part).collect()
}

pub(super) fn bare_event(work: &Workspace<'_>, kind: EventKind) -> WebhookEvent {
    WebhookEvent {
        number: EventNumber::default(),
        kind,
        time: work.counters.log_time,
        address: work.profile.address.clone(),
        mailbox: None,
        uids: UidSet::new(),
        flags: Default::default(),
        old_name: None,
        quota: None,
    }
}
