//! Decides what the receiver is told of an entry: its events, the state of the quota, or to read the account again.

use super::journal::{self, Journal};
use super::{enqueue, mark_unreported, put_queue};
use crate::apply::Abort;
use crate::apply::workspace::Workspace;
use crate::layout::key;
use crate::read;
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::command::{AccountCommand, Command};
use mailstore::error::{Rejection, TableError};
use mailstore::ids::ModSeq;
use mailstore::policy::EntryPolicy;
use mailstore::webhook::{EventKind, EventQueue, WebhookEvent};

/// The MODSEQ of an account that has not changed since its creation.
const UNUSED: ModSeq = ModSeq(1);

/// What is compared before and after a command.
#[derive(Clone, Copy)]
pub(in crate::apply) struct Outline {
    modseq: ModSeq,
    limits: QuotaLimits,
    usage: QuotaUsage,
    is_full: bool,
    is_removed: bool,
    is_being_restored: bool,
}

impl Outline {
    pub(in crate::apply) fn of(work: &Workspace<'_>) -> Self {
        Self {
            modseq: work.counters.modseq,
            limits: work.profile.limits,
            usage: work.counters.usage,
            is_full: work.has_reached_quota(),
            is_removed: work.check_not_removed().is_err(),
            is_being_restored: work.is_being_restored(),
        }
    }

    /// Returns whether an earlier refusal says nothing any more: mail was added or removed, or a limit was raised.
    fn has_moved_on_from(&self, before: &Self) -> bool {
        let is_raised =
            |new: Option<u64>, old: Option<u64>| new.unwrap_or(u64::MAX) > old.unwrap_or(u64::MAX);
        self.usage != before.usage
            || is_raised(self.limits.storage_bytes, before.limits.storage_bytes)
            || is_raised(self.limits.messages, before.limits.messages)
    }
}

/// Queues what an accepted command has to tell the receiver.
pub(in crate::apply) fn accepted(
    work: &mut Workspace<'_>,
    before: &Outline,
    command: &Command,
    policy: Option<&EntryPolicy>,
) -> Result<(), Abort> {
    let has_receiver = policy.is_some_and(|policy| !policy.events.is_empty());
    let is_complete = work.journal.is_complete;
    if work.is_new() {
        // The row tells a leader without a webhook that there is a receiver.
        if has_receiver && is_complete {
            put_queue(work, &EventQueue::default());
        }
        return Ok(());
    }
    let is_unreported = is_complete && has_no_event(&work.journal, before, &Outline::of(work), command);
    if work.journal.kinds.is_empty() && !is_unreported {
        return Ok(());
    }
    if !has_receiver && !has_queue(work)? {
        return Ok(());
    }
    let events = journal::events(work)?;
    Ok(queue_all(work, before, events, is_unreported)?)
}

/// Returns whether a rejection means that the quota has refused a command.
pub(in crate::apply) fn is_of_quota(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::OverQuota | Rejection::ImpliedMessageLimit)
}

/// Queues the event for a command that was refused because of the quota, and has been rolled back.
pub(in crate::apply) fn refused(work: &mut Workspace<'_>, command: &Command) -> Result<(), TableError> {
    let adds_messages = matches!(command, Command::Message(_) | Command::Transfer(_));
    if !adds_messages || !work.journal.is_complete || work.journal.kinds.is_empty() {
        return Ok(());
    }
    work.journal.has_refusal = true;
    queue_all(work, &Outline::of(work), Vec::new(), false)
}

/// Queues an event of the account itself, for a command that has no other.
pub(in crate::apply) fn plain(work: &mut Workspace<'_>, kind: EventKind) -> Result<(), TableError> {
    let event = work.journal.kinds.contains(kind).then(|| journal::bare_event(work, kind));
    queue_all(work, &Outline::of(work), event.into_iter().collect::<Vec<_>>(), false)
}

fn queue_all(
    work: &mut Workspace<'_>,
    before: &Outline,
    mut events: Vec<WebhookEvent>,
    is_unreported: bool,
) -> Result<(), TableError> {
    let stored = read::event_queue(work.stored())?;
    let mut queue = stored;
    events.extend(quota_event(work, before, &mut queue));
    // Until its first event, the account may have changed without a receiver.
    let has_history = work.journal.is_complete && before.modseq > UNUSED;
    if is_unreported || (has_history && !events.is_empty() && !has_queue(work)?) {
        mark_unreported(work, &mut queue);
    }
    if queue != stored || !events.is_empty() {
        enqueue(work, queue, events)?;
    }
    Ok(())
}

fn has_queue(work: &Workspace<'_>) -> Result<bool, TableError> {
    Ok(work.stored().get(key::WEBHOOK_QUEUE)?.is_some())
}

/// Returns whether a command has changed the mail, or the access to it, in a way that no event describes.
fn has_no_event(journal: &Journal, before: &Outline, now: &Outline, command: &Command) -> bool {
    // A purge leaves no row for the queue.
    if before.is_removed && now.is_removed {
        return false;
    }
    let has_changed = now.modseq != before.modseq || now.limits != before.limits;
    (has_changed && journal.kinds.is_empty())
        || now.is_removed != before.is_removed
        || now.is_being_restored != before.is_being_restored
        || matches!(
            command,
            Command::Account(AccountCommand::RenewUidValidity | AccountCommand::Numbering(_))
        )
}

fn quota_event(work: &Workspace<'_>, before: &Outline, queue: &mut EventQueue) -> Option<WebhookEvent> {
    let now = Outline::of(work);
    let journal = &work.journal;
    let is_exceeded = journal.has_refusal || (now.is_full && !before.is_full);
    let was_exceeded = before.is_full || (queue.is_over_quota && now.has_moved_on_from(before));
    let kind = match (is_exceeded, was_exceeded) {
        _ if now.is_removed => return None,
        (true, _) if !queue.is_over_quota => EventKind::QuotaExceed,
        (false, true) if !now.is_full => EventKind::QuotaWithin,
        _ => return None,
    };
    let is_selected = journal.kinds.contains(kind);
    queue.is_over_quota = kind == EventKind::QuotaExceed && is_selected && journal.is_complete;
    is_selected
        .then(|| WebhookEvent { quota: Some((now.limits, now.usage)), ..journal::bare_event(work, kind) })
}
