//! The leader's settings that affect an entry. They travel with it, so that all replicas apply the same ones.

use std::time::Duration;

use bytes::Bytes;

use crate::annotation::EntryName;
use crate::command::{Command, MailboxCommand};
use crate::ids::{MailboxId, ModSeq};
use crate::mailbox::SpecialUse;
use crate::name::MailboxName;
use crate::support::Attribution;
use crate::threading::Lineage;
use crate::time::Timestamp;
use crate::undelete::{Deletion, UndeleteCommand};
use crate::webhook::EventKinds;

/// The policy of an entry. Only old entries lack it, and its presence also selects these rules:
///
/// - A full keyword table reuses the places of keywords that no message has.
/// - A keyword that still does not fit is dropped if a script sets it, or if its message goes to Trash.
/// - Subscriptions to deleted mailboxes do not prevent one to an existing mailbox.
/// - A copy with `requires_all` fails if a message is missing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EntryPolicy {
    /// The names to which special uses are bound.
    pub special_names: Vec<(MailboxName, SpecialUse)>,
    /// Who caused the entry. Only old entries lack it, and its presence also selects the limits that depend on the origin.
    pub origin: Option<Origin>,
    /// Whether the wide limits apply: deleted drafts are evicted before other deleted mail, and a COPY to another
    /// account may have [more messages](crate::limits::TRANSFER_COPY_MESSAGES_MAX).
    pub has_wide_limits: bool,
    /// The events that the entry queues for the webhook.
    pub events: EventKinds,
    /// Whether the end of a hold on the outgoing queue is recorded.
    pub records_release: bool,
    /// Whether the webhook gets complete events: large events are split, refusals and changes without an event are
    /// reported, and no event delays a purge.
    pub has_complete_events: bool,
    /// How far the entry's time can be trusted. Only old entries lack it, and its presence lets an account's time follow a
    /// corrected clock back.
    pub clock: Option<ClockTrust>,
    /// What must hold, or the command is rejected with `DecisionConflict`.
    pub guard: Guard,
    /// The replies among the new messages that may join a thread.
    pub lineages: Vec<Lineage>,
    /// The retention of the account's history; zero erases it.
    pub history: Option<Duration>,
    /// Whether the history names what securing disables, and prefers the owner's failed logins.
    pub has_full_history: bool,
    /// Whether a device with many addresses displaces its own logins from the history, and not the oldest.
    pub keeps_unusual_logins: bool,
    /// Whether a grant leaves the entry of another account that had the same address.
    pub keeps_former_holders: bool,
    /// Whether the rows that the entry writes keep the hints that spare later scans. Otherwise they lose them, as they do on a
    /// replica whose version has no hints.
    pub keeps_scan_hints: bool,
    /// Who or what caused the entry.
    pub attribution: Option<Box<Attribution>>,
    /// When the leader started, if nothing would tell it that its data has been put back from a copy. The counters that the entry
    /// uses then skip the numbers that a lost run may have assigned.
    pub started: Option<Timestamp>,
}

/// How far a leader trusts its clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClockTrust {
    /// Rows expire by it.
    Trusted,
    /// The clock may yet be corrected, so the entry removes nothing by age.
    Doubted,
}

/// What a command expects of its account. The default expects nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Guard {
    /// The account's modification sequence, which any change of its mail raises.
    pub modseq: Option<ModSeq>,
    /// Facts that only related changes affect.
    pub conditions: Vec<Condition>,
}

impl Guard {
    /// Returns the guard that expects only a modification sequence, if there is one.
    #[must_use]
    pub fn at(modseq: Option<ModSeq>) -> Self {
        let conditions = Vec::new();
        Self { modseq, conditions }
    }
}

/// A fact about an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Condition {
    /// This name is that of this mailbox. A rename that identifies its mailbox in this way takes the subscriptions along.
    Named(MailboxName, MailboxId),
    /// No mailbox is below this name, except virtual ones.
    Childless(MailboxName),
    /// This mailbox has no message without `\Deleted`.
    Empty(MailboxId),
    /// The owner sees this value in an annotation of the account.
    Annotation(EntryName, Option<Bytes>),
}

/// Who caused an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A user, or their script on a stored message. The implied message limit and the annotation limits of other users apply.
    User,
    /// A delivery, an administrator or a background job. They are exempt, so that no incoming or restored mail is refused.
    System,
}

impl EntryPolicy {
    /// Returns the part of the policy that affects a command of this origin.
    #[must_use]
    pub fn for_command(&self, command: &Command, origin: Option<Origin>) -> Self {
        let changes_tree = matches!(
            command.without_context(),
            Command::Mailbox(
                MailboxCommand::Create { .. }
                    | MailboxCommand::Delete { .. }
                    | MailboxCommand::Rename { .. }
                    | MailboxCommand::MoveInbox { .. }
            ) | Command::Undelete(UndeleteCommand::Keep { deletion: Deletion::Mailbox(_), .. })
        );
        let special_names = if changes_tree { self.special_names.clone() } else { Vec::new() };
        Self {
            special_names,
            origin,
            has_wide_limits: self.has_wide_limits,
            events: self.events,
            records_release: self.records_release,
            has_complete_events: self.has_complete_events,
            clock: self.clock,
            guard: Guard::default(),
            lineages: Vec::new(),
            history: self.history,
            has_full_history: self.has_full_history,
            keeps_unusual_logins: self.keeps_unusual_logins,
            keeps_former_holders: self.keeps_former_holders,
            keeps_scan_hints: self.keeps_scan_hints,
            attribution: None,
            started: self.started,
        }
    }
}
