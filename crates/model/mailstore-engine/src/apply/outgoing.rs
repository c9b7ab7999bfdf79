//! Commands on the outgoing queue.

use super::transfer::next_number;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, submissions, tracking};
use crate::layout::{key, outgoing as rows_of_mail, raw_value};
use mailstore::account::AccountState;
use mailstore::error::{Rejection, TableError};
use mailstore::limits::{OUTGOING_BYTES_MAX, OUTGOING_MAX, SCHEDULED_MAX};
use mailstore::numbering::discarded_outgoing_key;
use mailstore::outgoing::{
    Outgoing, OutgoingCommand, OutgoingMail, OutgoingNumber, REQUEUED_RETENTION, SalvageOrigin, requeued_key,
};
use mailstore::reply::Reply;
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::support::{RecipientReport, SubmissionStage};

pub(super) fn run(work: &mut Workspace<'_>, command: &OutgoingCommand) -> Result<Reply, Abort> {
    match command {
        OutgoingCommand::RecordAttempt { number, attempts, due, last_result: answer } => {
            if let Some(outgoing) = stored(work, *number)? {
                // Without an attempt, the leader only postpones scheduled mail.
                if *attempts > 0 {
                    submissions::attempted(work, &outgoing.mail, answer.as_deref())?;
                }
                remove(work, &outgoing);
                put(
                    work,
                    &Outgoing { attempts: *attempts, due: *due, last_result: answer.clone(), ..outgoing },
                );
            }
        }
        OutgoingCommand::Submission(change) => submissions::run(work, change)?,
        OutgoingCommand::Retry(number) => retry(work, *number)?,
        OutgoingCommand::Salvage { origin, mail } => salvage(work, origin, mail)?,
        OutgoingCommand::Settle { number, recipients, report, failures } => {
            settle(work, *number, recipients, failures, report.as_deref())?
        }
        OutgoingCommand::Requeue { number, mail } => {
            let moved: Vec<_> = mail.recipients.iter().map(|to| to.address.clone()).collect();
            settle(work, *number, &moved, &[], Some(mail))?;
        }
    }
    Ok(Reply::Done)
}

/// Queues mail that a delivery generates.
pub(super) fn add(work: &mut Workspace<'_>, mail: &OutgoingMail) -> Result<(), Abort> {
    if submissions::is_known(work, mail)? {
        return Ok(());
    }
    if work.counters.outgoing >= mail.hold_until().map_or(OUTGOING_MAX, |_| SCHEDULED_MAX) {
        return Err(Rejection::OutgoingQueueFull.into());
    }
    enqueue(work, mail)
}

fn salvage(work: &mut Workspace<'_>, origin: &SalvageOrigin, mail: &OutgoingMail) -> Result<(), Abort> {
    // Of the mail from before the takeover, only what it has discarded is missing.
    if origin.has_survived || origin.number.0 <= work.counters.outgoing_at_takeover {
        tracking::end(work, discarded_outgoing_key(origin.number))?;
    }
    remember(work, requeued_key(work.profile.id, origin.number, origin.created))?;
    if work.profile.state != AccountState::Active
        || TrackingKey::of(&[&work.profile.credentials.0]) != origin.credentials
    {
        return Err(Rejection::NotPermitted.into());
    }
    add(work, mail)
}

/// Removes mail whose body a takeover has lost.
pub(super) fn discard(work: &mut Workspace<'_>, outgoing: &Outgoing) -> Result<(), Abort> {
    remove(work, outgoing);
    submissions::dropped(work, &outgoing.mail, SubmissionStage::Lost, "lost with a data centre")?;
    if work.has_remedies { remember(work, discarded_outgoing_key(outgoing.number)) } else { Ok(()) }
}

/// Rejects the command if the key is known.
pub(super) fn remember(work: &mut Workspace<'_>, key: TrackingKey) -> Result<(), Abort> {
    let until = work.counters.log_time.after(REQUEUED_RETENTION);
    tracking::record(work, &[TrackingRecord { key, until, was_known: false }])
}

fn enqueue(work: &mut Workspace<'_>, mail: &OutgoingMail) -> Result<(), Abort> {
    if mail.inline_bytes() > OUTGOING_BYTES_MAX {
        return Err(Rejection::MessageTooLarge.into());
    }
    if mail.recipients.is_empty() {
        // It would never be dequeued.
        return Ok(());
    }
    let number = OutgoingNumber(next_number(&mut work.counters)?.0);
    let now = work.counters.log_time;
    let outgoing = Outgoing {
        number,
        mail: mail.clone(),
        created: now,
        lifetime_start: mail.earliest(now),
        attempts: 0,
        due: mail.earliest(now),
        last_result: None,
    };
    submissions::queued(work, &outgoing)?;
    put(work, &outgoing);
    work.notify(WorkEvent::OutgoingAdded);
    Ok(())
}

/// Makes mail due now. Does nothing while an attempt is in progress, because a second one could send a duplicate.
fn retry(work: &mut Workspace<'_>, number: OutgoingNumber) -> Result<(), TableError> {
    let waiting = stored(work, number)?.filter(|outgoing| outgoing.last_result.is_some());
    if let Some(outgoing) = waiting {
        let due = outgoing.mail.earliest(work.counters.log_time).min(outgoing.due);
        remove(work, &outgoing);
        put(work, &Outgoing { due, ..outgoing });
        work.notify(WorkEvent::OutgoingAdded);
    }
    Ok(())
}

/// Removes recipients, and dequeues the mail if none remain. The new mail is queued only the first time.
fn settle(
    work: &mut Workspace<'_>,
    number: OutgoingNumber,
    settled: &[String],
    failures: &[RecipientReport],
    new: Option<&OutgoingMail>,
) -> Result<(), Abort> {
    let Some(mut outgoing) = stored(work, number)? else {
        return Ok(());
    };
    let recipients = &mut outgoing.mail.recipients;
    let count = recipients.len();
    recipients.retain(|recipient| !settled.contains(&recipient.address));
    if recipients.len() == count {
        return Ok(());
    }
    let is_over = recipients.is_empty();
    submissions::settled(work, &outgoing.mail, settled, failures)?;
    remove(work, &outgoing);
    if !is_over {
        put(work, &outgoing);
    }
    new.map_or(Ok(()), |new| enqueue(work, new))
}

pub(super) fn stored(work: &Workspace<'_>, number: OutgoingNumber) -> Result<Option<Outgoing>, TableError> {
    let row = work.stored().get(&key::outgoing(number))?;
    Ok(row.map(|row| rows_of_mail::decode(&row)).transpose()?)
}

pub(super) fn put(work: &mut Workspace<'_>, outgoing: &Outgoing) {
    work.counters.outgoing += 1;
    work.put(key::outgoing(outgoing.number), rows_of_mail::encode(outgoing));
    work.put(key::outgoing_due(outgoing.mail.route(), outgoing.due, outgoing.number), raw_value::encode(&[]));
}

pub(super) fn remove(work: &mut Workspace<'_>, outgoing: &Outgoing) {
    work.counters.outgoing = work.counters.outgoing.saturating_sub(1);
    work.delete(key::outgoing(outgoing.number));
    work.delete(key::outgoing_due(outgoing.mail.route(), outgoing.due, outgoing.number));
}
