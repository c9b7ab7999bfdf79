//! Decides what the receiver is told of an entry: its events, the state of the quota, or to read the account again.

use super::journal::{self, Journal};
use super::{enqueue, mark_unreported, put_queue};
use crate::apply::Abort;
use crate::apply::workspace::Workspace;
use crate::layout::key;
use crate::read;
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::command::{AccountCommand, Command};
use mailstore::error::TableError;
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

    /// Returns whether a message that was refused before may fit now.
    fn is_relieved_since(&self, before: &Self) -> bool {
        self.limits != before.limits
            || self.usage.storage_bytes < before.usage.storage_bytes
            || self.usage.messages < before.usage.messages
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
    let now = Outline::of(work);
    let is_unreported = is_complete && has_no_event(&work.journal, before, &now, command);
    if work.journal.kinds.is_empty() && !is_unreported {
        return Ok(());
    }
    let is_known = work.stored().get(key::WEBHOOK_QUEUE)?.is_some();
    if !is_known && !has_receiver {
        return Ok(());
    }
    let stored = read::event_queue(work.stored())?;
    let mut queue = stored;
    let mut events = journal::events(work)?;
    events.extend(quota_event(work, before, &mut queue));
    // Until now, the account may have changed without a receiver.
    let is_first = is_complete && !is_known && !events.is_empty() && before.modseq > UNUSED;
    if is_unreported || is_first {
        mark_unreported(work, &mut queue);
    }
    if queue != stored || !events.is_empty() {
        enqueue(work, queue, events)?;
    }
    Ok(())
}

/// Queues the event for a command that was refused because of the quota, and has been rolled back.
pub(in crate::apply) fn refused(work: &mut Workspace<'_>, command: &Command) -> Result<(), TableError> {
    let adds_messages = matches!(command, Command::Message(_) | Command::Transfer(_));
    if !adds_messages || !work.journal.is_complete || work.journal.kinds.is_empty() {
        return Ok(());
    }
    work.journal.has_refusal = true;
    let mut queue = read::event_queue(work.stored())?;
    match quota_event(work, &Outline::of(work), &mut queue) {
        Some(event) => enqueue(work, queue, vec![event]),
        None => Ok(()),
    }
}

/// Returns whether a command has changed the mail, or the access to it, in a way that no event describes.
fn has_no_event(journal: &Journal, before: &Outline, now: &Outline, command: &Command) -> bool {
    // A purge leaves no row for the queue.
    if before.is_removed && now.is_removed {
        return false;
    }
    let has_changed = now.modseq != before.modseq || now.is_full != before.is_full;
    (has_changed && journal.kinds.is_empty())
        || now.is_removed != before.is_removed
        || now.is_being_restored != before.is_being_restored
        || matches!(
            command,
            Command::Account(AccountCommand::RenewUidValidity | AccountCommand::Numbering(_))
        )
}

fn quota_event(work: &Workspace<'_>, before: &Outline, queue: &mut EventQueue) -> Option<WebhookEvent> {
    let (now, journal) = (Outline::of(work), &work.journal);
    let is_exceeded = journal.has_refusal || (now.is_full && !before.is_full);
    let was_exceeded = before.is_full || (queue.is_over_quota && now.is_relieved_since(before));
    let kind = match (is_exceeded, was_exceeded) {
        _ if now.is_removed => return None,
        (true, _) if !queue.is_over_quota => EventKind::QuotaExceed,
        (false, true) if !now.is_full => EventKind::QuotaWithin,
        _ => return None,
    };
    let is_selected = journal.kinds.contains(kind);
    queue.is_over_quota = kind == EventKind::QuotaExceed && is_selected && journal.is_complete;
    is_selected.then(|| WebhookEvent {
        quota: Some((now.limits, now.usage)),
        ..journal::bare_event(work, kind)
    })
}
