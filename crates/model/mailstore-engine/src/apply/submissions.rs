//! Keeps the record of a user's message in step with its entry in the outgoing queue (RFC 8621 §7).

use mailstore::limits::SUBMISSION_RETENTION;
use mailstore::outgoing::{Outgoing, OutgoingMail, OutgoingNumber};
use mailstore::support::submission_change::Kind;
use mailstore::support::{
    ExpiredSubmission, RecipientOutcome, RecipientReport, SubmissionChange, SubmissionLog, SubmissionRecord,
    SubmissionStage,
};
use mailstore::{Rejection, TableError};

use super::workspace::Workspace;
use super::{Abort, outgoing, retention};
use crate::layout::key;
use crate::layout::row::write;
use crate::read;

/// How many records one entry prunes, and how many pruned ones the log remembers.
const EXPIRED_MAX: usize = 64;

pub(super) fn run(work: &mut Workspace<'_>, change: &SubmissionChange) -> Result<(), Abort> {
    let record = match change.kind.as_ref().ok_or(Rejection::NoSuchMessage)? {
        Kind::Destroy(id) => SubmissionRecord { is_destroyed: true, ..visible(work, id)? },
        Kind::Cancel(id) => {
            let mut record = visible(work, id)?;
            match record.stage() {
                SubmissionStage::Cancelled => return Ok(()),
                SubmissionStage::Pending => dequeue(work, &record)?,
                SubmissionStage::Final | SubmissionStage::Lost | SubmissionStage::Unspecified => {
                    return Err(Rejection::NotPermitted.into());
                }
            }
            record.set_stage(SubmissionStage::Cancelled);
            fail_queued(&mut record, "cancelled by the sender");
            record
        }
        Kind::Adopt(saved) => match read::submission(work.stored(), saved.id())? {
            None => SubmissionRecord { created: 0, ..saved.clone() },
            Some(present) if present.stage() == SubmissionStage::Pending => {
                dequeue(work, &present)?;
                SubmissionRecord {
                    created: present.created,
                    is_destroyed: present.is_destroyed || saved.is_destroyed,
                    ..saved.clone()
                }
            }
            Some(_) => return Ok(()),
        },
    };
    Ok(save(work, record)?)
}

fn visible(work: &Workspace<'_>, id: &[u8]) -> Result<SubmissionRecord, Abort> {
    Ok(read::submission(work.stored(), id)?
        .filter(|record| !record.is_destroyed)
        .ok_or(Rejection::NoSuchMessage)?)
}

fn dequeue(work: &mut Workspace<'_>, pending: &SubmissionRecord) -> Result<(), TableError> {
    if let Some(queued) = outgoing::stored(work, OutgoingNumber(pending.number))? {
        debug_assert_eq!(queued.attempts, 0, "an attempt makes a submission final");
        outgoing::remove(work, &queued);
    }
    Ok(())
}

fn record_of(work: &Workspace<'_>, mail: &OutgoingMail) -> Result<Option<SubmissionRecord>, TableError> {
    mail.submission.as_ref().map_or(Ok(None), |label| read::submission(work.stored(), &label.id))
}

/// Returns whether mail from a backup or an old node is queued, sent or cancelled here already.
pub(super) fn is_known(work: &Workspace<'_>, mail: &OutgoingMail) -> Result<bool, TableError> {
    Ok(record_of(work, mail)?.is_some_and(|record| record.stage() != SubmissionStage::Lost))
}

pub(super) fn queued(work: &mut Workspace<'_>, outgoing: &Outgoing) -> Result<(), TableError> {
    let mail = &outgoing.mail;
    let Some(label) = mail.submission.as_deref() else {
        return Ok(());
    };
    let stage = label.hold_until.map_or(SubmissionStage::Final, |_| SubmissionStage::Pending);
    let recipients = mail.recipients.iter().map(|to| RecipientReport {
        address: to.address.clone(),
        outcome: RecipientOutcome::Queued.into(),
        reason: String::new(),
    });
    let record = SubmissionRecord {
        label: Some(label.clone()),
        number: outgoing.number.0,
        sender: mail.sender.clone(),
        recipients: recipients.collect(),
        stage: stage.into(),
        ended: None,
        ..record_of(work, mail)?.unwrap_or_default()
    };
    save(work, record)
}

pub(super) fn attempted(
    work: &mut Workspace<'_>,
    mail: &OutgoingMail,
    failure: Option<&str>,
) -> Result<(), TableError> {
    update(work, mail, |record| {
        record.set_stage(SubmissionStage::Final);
        if let Some(failure) = failure {
            still_queued(record).for_each(|recipient| failure.clone_into(&mut recipient.reason));
        }
    })
}

pub(super) fn settled(
    work: &mut Workspace<'_>,
    mail: &OutgoingMail,
    addresses: &[String],
    failures: &[RecipientReport],
) -> Result<(), TableError> {
    update(work, mail, |record| {
        record.set_stage(SubmissionStage::Final);
        for recipient in still_queued(record).filter(|recipient| addresses.contains(&recipient.address)) {
            recipient.set_outcome(RecipientOutcome::Relayed);
            recipient.reason.clear();
            if let Some(failure) = failures.iter().find(|failure| failure.address == recipient.address) {
                recipient.clone_from(failure);
            }
        }
    })
}

/// Records that mail has left the queue without being sent.
pub(super) fn dropped(
    work: &mut Workspace<'_>,
    mail: &OutgoingMail,
    stage: SubmissionStage,
    reason: &str,
) -> Result<(), TableError> {
    update(work, mail, |record| {
        record.set_stage(stage);
        fail_queued(record, reason);
    })
}

fn still_queued(record: &mut SubmissionRecord) -> impl Iterator<Item = &mut RecipientReport> {
    record.recipients.iter_mut().filter(|recipient| recipient.outcome() == RecipientOutcome::Queued)
}

fn fail_queued(record: &mut SubmissionRecord, reason: &str) {
    for recipient in still_queued(record) {
        recipient.set_outcome(RecipientOutcome::Failed);
        reason.clone_into(&mut recipient.reason);
    }
}

fn update(
    work: &mut Workspace<'_>,
    mail: &OutgoingMail,
    change: impl FnOnce(&mut SubmissionRecord),
) -> Result<(), TableError> {
    let Some(before) = record_of(work, mail)? else {
        return Ok(());
    };
    let mut record = before.clone();
    change(&mut record);
    if record == before { Ok(()) } else { save(work, record) }
}

fn save(work: &mut Workspace<'_>, mut record: SubmissionRecord) -> Result<(), TableError> {
    let mut expired = expired(work)?;
    expired.retain(|old| old.id() != record.id());
    record.changed = advance(work, &expired)?;
    if record.created == 0 {
        record.created = record.changed;
    }
    if still_queued(&mut record).next().is_none() {
        record.ended.get_or_insert(work.counters.log_time.0);
    }
    work.put(key::submission(record.id()), write(&record));
    Ok(())
}

/// Removes the old records of an account that may send nothing more.
pub(super) fn prune(work: &mut Workspace<'_>) -> Result<(), TableError> {
    let expired = expired(work)?;
    if !expired.is_empty() {
        advance(work, &expired)?;
    }
    Ok(())
}

fn expired(work: &Workspace<'_>) -> Result<Vec<SubmissionRecord>, TableError> {
    read::ended_submissions(
        work.stored(),
        retention::expiry_time(work).before(SUBMISSION_RETENTION),
        EXPIRED_MAX,
    )
}

/// Removes these records, and returns the state after this entry. States follow the clock, so a recovery does not assign one again.
fn advance(work: &mut Workspace<'_>, expired: &[SubmissionRecord]) -> Result<u64, TableError> {
    let mut log: SubmissionLog = read::submission_log(work.stored())?;
    log.state = log.state.saturating_add(1).max(work.counters.log_time.0);
    for record in expired {
        work.delete(key::submission(record.id()));
        log.expired.push(ExpiredSubmission {
            id: record.id().to_vec().into(),
            created: record.created,
            changed: log.state,
        });
    }
    for forgotten in log.expired.drain(..log.expired.len().saturating_sub(EXPIRED_MAX)) {
        log.oldest_state = forgotten.changed;
    }
    work.put(key::SUBMISSION_LOG.to_vec(), write(&log));
    Ok(log.state)
}
