//! Queues IMAPSIEVE events (RFC 6785) and applies the scripts' decisions.

use std::collections::BTreeMap;

use super::store::{Change, store};
use super::transfer::next_number;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, append};
use crate::layout::{imapsieve_event as event_row, key};
use crate::read;
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::error::{Rejection, TableError};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::ids::MailboxId;
use mailstore::imapsieve_event::{
    ImapSieveCause, ImapSieveCommand, ImapSieveContext, ImapSieveEvent, ImapSieveEventNumber,
    MessageDisposition, ScriptDecision,
};
use mailstore::limits::IMAPSIEVE_EVENTS_MAX;
use mailstore::message::MessageState;
use mailstore::reply::Reply;
use mailstore::transfer::TransferCommand;
use mailstore::uid_set::UidSet;

/// The context of a command that may trigger IMAPSIEVE events.
#[derive(Clone, Copy)]
pub(super) struct Trigger {
    context: ImapSieveContext,
    /// The cause to record if the command adds messages.
    adding: ImapSieveCause,
}

impl Trigger {
    /// Returns the context of a command, if it is a kind that clients issue.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) fn of(command: &Command) -> Option<Self> {
        let mut explicit = None;
        if let Command::ImapSieveEvent(ImapSieveCommand::Trigger(context, _)) = command {
            explicit = Some(*context);
        }
        let mut context = explicit.unwrap_or_default();
        let adding = match command.without_context() {
            Command::Message(MessageCommand::Append { .. } | MessageCommand::Replace { .. }) => {
                ImapSieveCause::Append
            }
            Command::Message(
                MessageCommand::Copy { .. }
                | MessageCommand::Move { .. }
                | MessageCommand::Store { .. }
                | MessageCommand::StoreBatch { .. },
            ) => ImapSieveCause::Copy,
            Command::Transfer(TransferCommand::Receive { payload, .. }) if payload.filing.is_none() => {
                context.user = Some(payload.sender?);
                ImapSieveCause::Copy
            }
            // In entries from earlier versions, an annotation that names a script has no effect.
            Command::Mailbox(MailboxCommand::Annotate(_)) if explicit.is_some() => ImapSieveCause::Copy,
            // Each of its steps has a trigger of its own.
            Command::Emails(_) => return None,
            Command::Message(
                MessageCommand::Deliver(_)
                | MessageCommand::Expunge { .. }
                | MessageCommand::Expire(_)
                | MessageCommand::ClaimRecent { .. }
                | MessageCommand::PinUidls { .. }
                | MessageCommand::RefreshVirtual(_),
            )
            | Command::Address(_)
            | Command::Domain(_)
            | Command::Account(_)
            | Command::Mailbox(_)
            | Command::Transfer(_)
            | Command::Script(_)
            | Command::Outgoing(_)
            | Command::ImapSieveEvent(_)
            | Command::Import(_)
            | Command::Undelete(_)
            | Command::Slots(_)
            | Command::Rows(_) => return None,
        };
        Some(Self { context, adding })
    }
}

pub(super) fn run(work: &mut Workspace<'_>, command: &ImapSieveCommand) -> Result<Reply, Abort> {
    match command {
        // The caller has already unwrapped the outer command, so this one is nested.
        ImapSieveCommand::Trigger(..) => return Err(Rejection::NotPermitted.into()),
        ImapSieveCommand::Settle { number, uids } => {
            remove_from_event(work, *number, uids)?;
        }
        ImapSieveCommand::ScriptDecision(decided) => apply_decision(work, decided)?,
    }
    Ok(Reply::Done)
}

/// Queues an event for added messages, if a script applies.
pub(super) fn queue_added(work: &mut Workspace<'_>, id: MailboxId, uids: &UidSet) -> Result<(), Abort> {
    match active_trigger(work, id)? {
        Some(trigger) => queue_event(work, id, uids.clone(), trigger.adding, trigger.context),
        None => Ok(()),
    }
}

/// Queues events for changed flags, if a script applies.
pub(super) fn queue_flag_changes<'s>(
    work: &mut Workspace<'_>,
    id: MailboxId,
    changes: impl Iterator<Item = (FlagBits, &'s MessageState)>,
) -> Result<(), Abort> {
    let Some(Trigger { context, .. }) = active_trigger(work, id)? else {
        return Ok(());
    };
    let mut changed: BTreeMap<FlagBits, UidSet> = BTreeMap::new();
    for (before, now) in changes {
        let flags = FlagBits(before.0 ^ now.flags.0);
        changed.entry(flags).or_default().insert(now.uid);
    }
    for (flags, uids) in changed {
        queue_event(work, id, uids, ImapSieveCause::Flags(flags), context)?;
    }
    Ok(())
}

/// Returns the command's context if a script applies to this mailbox. Most accounts have no script and need no lookup.
fn active_trigger(work: &mut Workspace<'_>, id: MailboxId) -> Result<Option<Trigger>, Abort> {
    let Some(trigger) = work.trigger else {
        return Ok(None);
    };
    let has_site_script = trigger.context.has_site_script;
    if !(has_site_script || work.counters.has_imapsieve_script) {
        return Ok(None);
    }
    // Changes through a virtual mailbox trigger events in the source mailbox.
    let is_awaited = !work.mailbox(id)?.mailbox.is_virtual
        && (has_site_script || read::imapsieve_script(work.stored(), id)?.is_some());
    Ok(is_awaited.then_some(trigger))
}

fn queue_event(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    uids: UidSet,
    cause: ImapSieveCause,
    context: ImapSieveContext,
) -> Result<(), Abort> {
    if work.counters.imapsieve_events >= IMAPSIEVE_EVENTS_MAX {
        return Err(Rejection::ImapSieveQueueFull.into());
    }
    let owner = work.profile.id;
    let imapsieve_event = ImapSieveEvent {
        number: ImapSieveEventNumber(next_number(&mut work.counters)?.0),
        mailbox,
        uids,
        cause,
        user: context.user.filter(|user| *user != owner),
    };
    work.counters.imapsieve_events += 1;
    work.put(key::imapsieve_event(imapsieve_event.number), event_row::encode(&imapsieve_event));
    work.notify(WorkEvent::ImapSieveEventQueued);
    Ok(())
}

/// Removes messages from an event. Returns the event as it was, or `None` if it contained none of them.
fn remove_from_event(
    work: &mut Workspace<'_>,
    number: ImapSieveEventNumber,
    uids: &UidSet,
) -> Result<Option<ImapSieveEvent>, Abort> {
    let Some(row) = work.stored().get(&key::imapsieve_event(number))? else {
        return Ok(None);
    };
    let imapsieve_event = event_row::decode(&row)?;
    if imapsieve_event.uids.intersection(uids).is_empty() {
        return Ok(None);
    }
    let left = ImapSieveEvent { uids: imapsieve_event.uids.difference(uids), ..imapsieve_event.clone() };
    if left.uids.is_empty() {
        work.counters.imapsieve_events = work.counters.imapsieve_events.saturating_sub(1);
        work.delete(key::imapsieve_event(number));
    } else {
        work.put(key::imapsieve_event(number), event_row::encode(&left));
    }
    Ok(Some(imapsieve_event))
}

/// Atomically applies the scripts' decision for a message.
fn apply_decision(work: &mut Workspace<'_>, decision: &ScriptDecision) -> Result<(), Abort> {
    work.check_not_removed()?;
    let this = UidSet::range(decision.uid, decision.uid);
    let cause = match decision.imapsieve_event {
        Some(number) => match remove_from_event(work, number, &this)? {
            Some(imapsieve_event) => Some(imapsieve_event.cause),
            None => return Ok(()),
        },
        None => None,
    };
    append::deliver(work, &decision.delivery)?;
    let deleted = NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
    let change = match &decision.disposition {
        MessageDisposition::Kept => return Ok(()),
        MessageDisposition::Flagged(flags, since) => {
            Change { operation: FlagOperation::Replace, flags, unchanged_since: Some(*since) }
        }
        MessageDisposition::Deleted => {
            Change { operation: FlagOperation::Add, flags: &deleted, unchanged_since: None }
        }
    };
    if work.stored().get(&key::mailbox(decision.mailbox))?.is_none() {
        // The mailbox has been deleted since.
        return Ok(());
    }
    // RFC 6785 §2.2.3, §2.2.4: neither a script's response to a flag change nor `\Deleted` triggers another event.
    let triggers_event = matches!(decision.disposition, MessageDisposition::Flagged(..))
        && !matches!(cause, Some(ImapSieveCause::Flags(_)));
    work.trigger =
        triggers_event.then_some(Trigger { context: decision.context, adding: ImapSieveCause::Copy });
    match store(work, decision.mailbox, &this, &change)? {
        Reply::Stored(stored) if !stored.modified.is_empty() => Err(Rejection::DecisionConflict.into()),
        _ => Ok(()),
    }
}

/// Updates whether any annotation names a script, after this mailbox's or the server's annotation has changed.
/// `is_named` is its new state, which is not in the stored rows yet.
pub(super) fn update_script_flag(
    work: &mut Workspace<'_>,
    mailbox: Option<MailboxId>,
    is_named: bool,
) -> Result<(), TableError> {
    work.counters.has_imapsieve_script =
        is_named || read::has_other_imapsieve_script(work.stored(), mailbox)?;
    Ok(())
}
