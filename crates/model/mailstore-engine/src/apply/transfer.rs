//! Transfers of messages between accounts, at either end.

use std::cmp::Ordering;

use super::expunge::remove_messages;
use super::messages::Incoming;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, copy_move, keywords, mailbox, rights, undelete, virtual_mailbox};
use crate::layout::row::Counters;
use crate::layout::{key, transfer as rows_of_transfers};
use mailstore::codec::Outcome;
use mailstore::command::{Command, SharedCopy};
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::flags::{FlagBits, KEYWORDS_MAX};
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::limits::{
    EARLIER_TRANSFER_COPY_MESSAGES_MAX, SHARED_COPIES_MAX, TRANSFER_BYTES_MAX, TRANSFER_COPY_MESSAGES_MAX,
    TRANSFER_MESSAGES_MAX, TRANSFER_OUTCOMES_MAX, TRANSFERS_MAX,
};
use mailstore::mailbox::SpecialUse;
use mailstore::message::MessageState;
use mailstore::reply::{Copied, Reply, TransferBegun};
use mailstore::transfer::{
    Filing, NewTransfer, Transfer, TransferCommand, TransferId, TransferKind, TransferMessage,
    TransferNumber, TransferOutcome, TransferPayload,
};
use mailstore::uid_set::UidSet;
use mailstore::undelete::SelfServicePolicy;

pub(super) fn run(work: &mut Workspace<'_>, command: &TransferCommand) -> Result<Reply, Abort> {
    match command {
        TransferCommand::Begin(new) => {
            work.check_not_removed()?;
            begin(work, new)
        }
        TransferCommand::Receive { payload, .. } => {
            work.check_not_removed()?;
            receive(work, payload)
        }
        TransferCommand::Refuse { reason, .. } => Err(reason.clone().into()),
        // Allowed in every account state.
        TransferCommand::Settle { number, outcome, undelete } => {
            settle(work, *number, outcome, undelete.as_ref())
        }
        TransferCommand::RecordSharing(notice) => rights::record_notice(work, notice),
        TransferCommand::SharingAcknowledged { account, number } => {
            rights::acknowledged(work, *account, *number)
        }
        TransferCommand::RemoveGrantee(account) => rights::remove_grantee(work, *account),
    }
}

/// Queues a transfer.
fn begin(work: &mut Workspace<'_>, new: &NewTransfer) -> Result<Reply, Abort> {
    if work.counters.transfers >= TRANSFERS_MAX && requested_transfers(work)? >= TRANSFERS_MAX {
        return Err(Rejection::TransferQueueFull.into());
    }
    if new.kind == TransferKind::Move {
        // The source messages could be moved by another command before the transfer completes.
        virtual_mailbox::check_real(work, new.mailbox)?;
    }
    let (payload, more) = build_payload(work, new)?;
    if more && is_atomic(new) {
        return Err(Rejection::TooManyMessages.into());
    }
    if new.requires_all && is_atomic(new) {
        copy_move::check_all_exist(work, &new.uids, payload.messages.len())?;
    }
    let number = next_number(&mut work.counters)?;
    let transfer =
        Transfer { number, kind: new.kind, mailbox: new.mailbox, to: new.to, payload, fallback: None };
    enqueue(work, &transfer);
    let uids = transfer.uids();
    Ok(Reply::TransferBegun(TransferBegun { number, uids, more }))
}

/// Queues a copy that a Sieve script files into a mailbox of another account.
pub(super) fn file(work: &mut Workspace<'_>, shared: &SharedCopy) -> Result<(), Abort> {
    if work.counters.transfers >= SHARED_COPIES_MAX {
        return Err(Rejection::TransferQueueFull.into());
    }
    let message = &shared.copy.message;
    let keywords: Vec<_> = message.flags.keywords.iter().take(KEYWORDS_MAX).cloned().collect();
    let flags = (0..keywords.len()).map(FlagBits::keyword);
    let payload = TransferPayload {
        mailbox: shared.copy.mailbox.clone(),
        messages: vec![TransferMessage {
            joined_thread: None,
            uid: Uid::MIN,
            blob: message.blob,
            size: message.size,
            flags: flags.fold(message.flags.system, FlagBits::with),
            internal_date: message.internal_date,
            email_id: message.email_id,
        }],
        keywords,
        sender: Some(work.profile.id),
        filing: Some(Filing { create: shared.copy.create }),
    };
    let transfer = Transfer {
        number: next_number(&mut work.counters)?,
        kind: TransferKind::Copy,
        // Only a move reads its source mailbox.
        mailbox: MailboxId(0),
        to: shared.owner,
        payload,
        fallback: Some(shared.fallback.clone()),
    };
    enqueue(work, &transfer);
    Ok(())
}

fn enqueue(work: &mut Workspace<'_>, transfer: &Transfer) {
    work.counters.transfers += 1;
    work.put(key::transfer(transfer.number), rows_of_transfers::encode(transfer));
    work.notify(WorkEvent::TransferBegun);
}

/// Counts the queued transfers that users and administrators requested, so that a burst of filed mail does not block COPY.
fn requested_transfers(work: &Workspace<'_>) -> Result<u32, TableError> {
    let mut count = 0;
    each_transfer(work, |transfer| count += u32::from(transfer.payload.filing.is_none()))?;
    Ok(count)
}

fn each_transfer(work: &Workspace<'_>, mut visit: impl FnMut(Transfer)) -> Result<(), TableError> {
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_transfers();
    work.stored().scan(&range.start, &range.end, &mut |_, row| {
        failed = rows_of_transfers::decode(row).map(&mut visit);
        failed.is_ok()
    })?;
    Ok(failed?)
}

/// Returns whether all messages must go in one transfer, because a user's COPY is atomic (RFC 3501 §6.4.7).
fn is_atomic(new: &NewTransfer) -> bool {
    new.sender.is_some() && new.kind == TransferKind::Copy
}

fn copy_messages_max(work: &Workspace<'_>) -> usize {
    if work.has_wide_limits { TRANSFER_COPY_MESSAGES_MAX } else { EARLIER_TRANSFER_COPY_MESSAGES_MAX }
}

pub(super) fn next_number(counters: &mut Counters) -> Result<TransferNumber, Rejection> {
    let next = counters.transfer_newest.0.checked_add(1);
    let next = next.ok_or(Rejection::TransferQueueFull)?;
    counters.transfer_newest = TransferNumber(next.max(counters.log_time.0));
    Ok(counters.transfer_newest)
}

/// Returns a payload with as many of the messages as one transfer holds, and whether more remain.
fn build_payload(work: &mut Workspace<'_>, new: &NewTransfer) -> Result<(TransferPayload, bool), Abort> {
    let keywords = work.mailbox(new.mailbox)?.mailbox.keywords.clone();
    let staying = match new.kind {
        TransferKind::Copy => existing(work, new)?,
        TransferKind::Move => new.uids.difference(&leaving(work, new.mailbox)?),
    };
    let (messages_max, mut capacity) = if is_atomic(new) {
        (copy_messages_max(work), u64::MAX)
    } else {
        (TRANSFER_MESSAGES_MAX, TRANSFER_BYTES_MAX)
    };
    let states = work.select_first(new.mailbox, &staying, messages_max + 1)?;
    let mut messages = Vec::new();
    for state in &states {
        let record = work.record(new.mailbox, state.uid)?;
        let size = u64::from(record.size);
        if messages.len() == messages_max || (size > capacity && !messages.is_empty()) {
            break;
        }
        capacity = capacity.saturating_sub(size);
        messages.push(TransferMessage {
            joined_thread: record.joined_thread,
            uid: state.uid,
            blob: record.blob,
            size: record.size,
            flags: state.flags,
            internal_date: record.internal_date,
            email_id: record.email_id,
        });
    }
    let more = messages.len() < states.len();
    let mailbox = new.target.clone();
    Ok((TransferPayload { mailbox, keywords, messages, sender: new.sender, filing: None }, more))
}

/// Returns the messages to copy. For a virtual mailbox, omits those whose source message was expunged.
fn existing(work: &mut Workspace<'_>, new: &NewTransfer) -> Result<UidSet, Abort> {
    if !work.mailbox(new.mailbox)?.mailbox.is_saved_search() {
        return Ok(new.uids.clone());
    }
    let states = work.select(new.mailbox, &new.uids)?;
    let states = virtual_mailbox::current(work, new.mailbox, states)?;
    Ok(states.iter().map(|state| state.uid).collect())
}

/// Returns the messages of a mailbox that queued transfers will move out.
fn leaving(work: &Workspace<'_>, mailbox: MailboxId) -> Result<UidSet, TableError> {
    let mut leaving = UidSet::new();
    if work.counters.transfers == 0 {
        return Ok(leaving);
    }
    each_transfer(work, |transfer| {
        if transfer.kind == TransferKind::Move && transfer.mailbox == mailbox {
            let uids = transfer.uids();
            uids.ranges().for_each(|(first, last)| leaving.insert_range(first, last));
        }
    })?;
    Ok(leaving)
}

/// Rejects moving messages that are being moved to another account, which would duplicate them.
pub(super) fn check_not_in_transfer(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    states: &[MessageState],
) -> Result<(), Abort> {
    if work.counters.transfers == 0 {
        return Ok(());
    }
    let uids = states.iter().map(|state| state.uid).collect();
    for (mailbox, uids) in virtual_mailbox::locations(work, mailbox, &uids)? {
        if !leaving(work, mailbox)?.intersection(&uids).is_empty() {
            return Err(Rejection::MessagesInTransfer.into());
        }
    }
    Ok(())
}

/// Atomically adds messages from another account. Flags, keywords, INTERNALDATE and EMAILID are preserved.
fn receive(work: &mut Workspace<'_>, payload: &TransferPayload) -> Result<Reply, Abort> {
    let messages_max = match payload.sender {
        Some(_) => copy_messages_max(work),
        None => TRANSFER_MESSAGES_MAX,
    };
    if payload.messages.len() > messages_max {
        return Err(Rejection::TooManyMessages.into());
    }
    let (target, modseq) = destination(work, payload)?;
    let bytes = payload.messages.iter().map(|message| u64::from(message.size)).sum();
    work.charge(payload.messages.len(), bytes)?;
    let mut incoming = Vec::with_capacity(payload.messages.len());
    for message in &payload.messages {
        incoming.push(Incoming {
            joined_thread: message.joined_thread,
            blob: message.blob,
            size: message.size,
            internal_date: message.internal_date,
            email_id: message.email_id,
            flags: match payload.filing {
                Some(_) => keywords::translated_lossy(work, &payload.keywords, target, message.flags)?,
                None => keywords::translated(work, &payload.keywords, target, message.flags)?,
            },
            saved: None,
        });
    }
    let uids = if incoming.is_empty() { UidSet::new() } else { work.add(target, incoming, modseq)? };
    Ok(Reply::Copied(Copied {
        target,
        uid_validity: work.mailbox(target)?.mailbox.uid_validity,
        source: payload.messages.iter().map(|message| message.uid).collect(),
        uids,
        modseq,
        quota_reached: work.has_reached_quota(),
    }))
}

/// Returns the target mailbox, created and subscribed if missing, and the modification sequence of the change.
fn destination(work: &mut Workspace<'_>, payload: &TransferPayload) -> Result<(MailboxId, ModSeq), Abort> {
    let known = work.name(&payload.mailbox)?.mailbox;
    if let Some(id) = known {
        virtual_mailbox::check_real(work, id)?;
    }
    match known {
        Some(id) if payload.messages.is_empty() => Ok((id, work.mailbox(id)?.mailbox.highest_modseq)),
        Some(id) => Ok((id, work.next_modseq()?)),
        None if payload.filing.is_some_and(|filing| filing.create) => {
            let modseq = work.next_modseq()?;
            Ok((mailbox::make(work, &payload.mailbox, SpecialUse::NONE, modseq)?, modseq))
        }
        // RFC 3501 §6.4.7: the client is asked to create it.
        None if payload.sender.is_some() => Err(Rejection::NoSuchMailbox.into()),
        None => {
            let modseq = work.next_modseq()?;
            let id = mailbox::make(work, &payload.mailbox, SpecialUse::NONE, modseq)?;
            mailbox::subscribe(work, &payload.mailbox, true)?;
            Ok((id, modseq))
        }
    }
}

/// Records the outcome of a transfer. Idempotent.
fn settle(
    work: &mut Workspace<'_>,
    number: TransferNumber,
    outcome: &TransferOutcome,
    self_service: Option<&SelfServicePolicy>,
) -> Result<Reply, Abort> {
    let Some(row) = work.stored().get(&key::transfer(number))? else {
        return Ok(Reply::Done);
    };
    let transfer = rows_of_transfers::decode(&row)?;
    if outcome.is_ok() && transfer.kind == TransferKind::Move {
        let states = work.select(transfer.mailbox, &transfer.uids())?;
        // Some of the messages, or the whole mailbox, may have been removed since.
        let gone: UidSet = states.iter().map(|state| state.uid).collect();
        match self_service {
            _ if gone.is_empty() => {}
            Some(policy) => undelete::retain_after(work, transfer.mailbox, &gone, policy, |work| {
                remove_messages(work, transfer.mailbox, &gone).map(drop)
            })?,
            None => {
                remove_messages(work, transfer.mailbox, &gone)?;
            }
        }
    }
    work.delete(key::transfer(number));
    work.counters.transfers = work.counters.transfers.saturating_sub(1);
    if transfer.payload.filing.is_some() {
        // No client waits for this outcome, and it must not evict one that a client does wait for.
        return Ok(Reply::Done);
    }
    evict_outcomes(work)?;
    work.put(key::outcome(number), rows_of_transfers::encode_outcome(number, outcome));
    Ok(Reply::Done)
}

/// Evicts the oldest outcomes so that one more fits.
fn evict_outcomes(work: &mut Workspace<'_>) -> Result<(), TableError> {
    let mut known = Vec::new();
    let range = key::all_outcomes();
    work.stored().scan(&range.start, &range.end, &mut |key, _| {
        known.push(key.to_vec());
        true
    })?;
    let surplus = (known.len() + 1).saturating_sub(TRANSFER_OUTCOMES_MAX);
    known.into_iter().take(surplus).for_each(|key| work.delete(key));
    Ok(())
}

/// Returns the id of the incoming transfer that a command refers to.
fn arriving(command: &Command) -> Option<&TransferId> {
    match command {
        Command::Transfer(
            TransferCommand::Receive { transfer, .. } | TransferCommand::Refuse { transfer, .. },
        ) => Some(transfer),
        Command::Transfer(
            TransferCommand::Begin(_)
            | TransferCommand::Settle { .. }
            | TransferCommand::RecordSharing(_)
            | TransferCommand::SharingAcknowledged { .. }
            | TransferCommand::RemoveGrantee(_),
        )
        | Command::Address(_)
        | Command::Domain(_)
        | Command::Account(_)
        | Command::Mailbox(_)
        | Command::Message(_)
        | Command::Emails(_)
        | Command::Script(_)
        | Command::Outgoing(_)
        | Command::ImapSieveEvent(_)
        | Command::Import(_)
        | Command::Undelete(_)
        | Command::Slots(_)
        | Command::Rows(_) => None,
    }
}

/// Returns the recorded outcome of a repeated transfer; `None` for a new one. A transfer that arrives after a later one
/// is a stale duplicate whose sender already has the outcome.
pub(super) fn recorded_outcome(
    work: &Workspace<'_>,
    command: &Command,
) -> Result<Option<Outcome>, TableError> {
    let Some(transfer) = arriving(command) else {
        return Ok(None);
    };
    let Some(row) = work.stored().get(&key::receipt(transfer.from))? else {
        return Ok(None);
    };
    let (newest, outcome) = rows_of_transfers::decode_outcome(&row)?;
    Ok(match transfer.number.cmp(&newest) {
        Ordering::Less => Some(Err(Rejection::OutcomeUnknown)),
        Ordering::Equal => Some(outcome.map(Reply::Copied)),
        Ordering::Greater => None,
    })
}

/// Records the outcome of a transfer, including a rejection: once the source has seen that, a retry must not succeed.
pub(super) fn record_outcome(work: &mut Workspace<'_>, command: &Command, reply: &Outcome) {
    let Some(transfer) = arriving(command) else {
        return;
    };
    let outcome = match reply {
        Ok(Reply::Copied(copied)) => Ok(copied.clone()),
        Err(rejection) => Err(rejection.clone()),
        Ok(_) => return,
    };
    let row = rows_of_transfers::encode_outcome(transfer.number, &outcome);
    work.put(key::receipt(transfer.from), row);
}
