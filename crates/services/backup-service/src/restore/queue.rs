//! Restores the messages that an account had accepted and still had to pass on. Its queue may have their only copy.

use mailstore::command::{Command, DeliveredCopy, MessageCommand, NewDelivery};
use mailstore::name::MailboxName;
use mailstore::numbering::discarded_outgoing_key;
use mailstore::outgoing::{Outgoing, OutgoingCommand, OutgoingMail, REQUEUED_RETENTION, requeued_key};
use mailstore::plural::counted;
use mailstore::ports::{DeliveryContent, StoredBlob};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::support::{
    SubmissionChange, SubmissionRecord, SubmissionSelection, SubmissionStage, submission_change,
};
use mailstore::{Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use replicas::decrypt_body;

use super::secured::is_secured_since;
use super::target::Target;
use super::{Restorer, Saved};
use crate::error::store_error;

/// Entries that are read at once.
const PAGE_ENTRIES: usize = 64;

impl Restorer {
    /// Queues the saved copies of team addresses, forwards and redirects again, and lists the other entries. Those that an `earlier`
    /// state had are left out, unless a takeover has discarded them.
    pub(super) async fn add_queue(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        earlier: Option<&MemoryRows>,
    ) -> Result<(), StoreError> {
        let known = earlier.map(|rows| read::outgoing_after(rows, None, usize::MAX)).transpose()?;
        Box::pin(self.end_submissions(target, saved, known.as_deref().unwrap_or_default())).await?;
        let last_known = known.and_then(|known| Some(known.last()?.number));
        let is_secured = is_secured_since(&saved.state.rows, target)?;
        let mut after = None;
        let mut restored = 0;
        let mut omitted = 0;
        loop {
            let page = read::outgoing_after(&saved.state.rows, after, PAGE_ENTRIES)?;
            let Some(last) = page.last() else { break };
            after = Some(last.number);
            for outgoing in page {
                if Some(outgoing.number) <= last_known
                    && !read::is_tracked(&target.rows, discarded_outgoing_key(outgoing.number), self.began)?
                {
                    continue;
                }
                let mail = &outgoing.mail;
                let passes_on = mail.expansion.is_some()
                    || mail.submission.is_some()
                    || (mail.notify_owner && mail.fallback.is_some());
                // What was queued at an earlier time has been sent since, or is in the newest state.
                if !(passes_on && self.at.is_none()) {
                    omitted += 1;
                } else if is_secured {
                    self.keep_entry(target, saved, outgoing).await?;
                } else {
                    restored += u32::from(self.add_entry(target, saved, outgoing).await?);
                }
            }
        }
        if restored > 0 {
            target.note(&format!(
                "queued {} again; an external recipient may get one twice",
                counted(u64::from(restored), "waiting message")
            ));
        }
        if omitted > 0 {
            target.fail(format!(
                "{omitted} queued outgoing messages not restored: they may have been sent already"
            ));
        }
        Ok(())
    }

    /// Stops the scheduled mail that the saved history has cancelled or sent. `earlier` is the queue that both histories had.
    async fn end_submissions(
        &self,
        target: &Target,
        saved: Saved<'_>,
        earlier: &[Outgoing],
    ) -> Result<(), StoreError> {
        let all = SubmissionSelection { is_all: true, ids: Vec::new() };
        let mut ended = read::submissions(&saved.state.rows, &all)?.records;
        ended.retain(|record| record.ended.is_some() && record.stage() != SubmissionStage::Lost);
        for mail in earlier.iter().map(|queued| &queued.mail) {
            // The record has expired, so the mail left that queue more than a day before the end of the history.
            if let Some(label) = mail.submission.as_deref()
                && read::submission(&saved.state.rows, &label.id)?.is_none()
            {
                ended.push(SubmissionRecord {
                    label: Some(label.clone()),
                    sender: mail.sender.clone(),
                    stage: SubmissionStage::Final.into(),
                    is_destroyed: true,
                    ..SubmissionRecord::default()
                });
            }
        }
        ended.retain(|record| record.label.as_ref().is_some_and(|label| label.hold_until.is_some()));
        for record in ended {
            tracing::info!(account = %target.id, number = record.number, stage = ?record.stage(), "scheduled mail stays as the backup has ended it");
            let change = SubmissionChange { kind: Some(submission_change::Kind::Adopt(record)) };
            self.change(target, Command::Outgoing(OutgoingCommand::Submission(Box::new(change)))).await?;
        }
        Ok(())
    }

    /// Returns whether the entry is queued. Otherwise the report has the reason.
    async fn add_entry(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        outgoing: Outgoing,
    ) -> Result<bool, StoreError> {
        let number = outgoing.number.0;
        let mut content = outgoing.mail.content.clone();
        if let DeliveryContent::Stored(stored) = content {
            let Some(stored) = self.restore_queued_body(target, saved, number, stored).await? else {
                return Ok(false);
            };
            content = DeliveryContent::Stored(stored);
        }
        Box::pin(self.hold_if_source_runs(target)).await?;
        let delivery = NewDelivery {
            // If it fails, the account is searched for the message, and keeps it unless it is there.
            outgoing: vec![OutgoingMail { content, fallback: None, ..outgoing.mail }],
            ..self.once(requeued_key(saved.id, outgoing.number, outgoing.created))
        };
        self.deliver_entry(target, number, delivery).await
    }

    /// Does with an entry what securing its account would have done: it is not sent, and an only copy goes to INBOX.
    async fn keep_entry(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        outgoing: Outgoing,
    ) -> Result<(), StoreError> {
        let number = outgoing.number.0;
        target.fail(format!("queued message {number}: not sent, because the account was secured later"));
        let Some(mut copy) = outgoing.mail.fallback.and_then(|fallback| fallback.copy) else {
            return Ok(());
        };
        let stored = StoredBlob { blob: copy.message.blob, size: copy.message.size };
        let Some(stored) = self.restore_queued_body(target, saved, number, stored).await? else {
            return Ok(());
        };
        copy.message.blob = stored.blob;
        let delivery = NewDelivery {
            copies: vec![DeliveredCopy {
                mailbox: MailboxName::inbox(),
                message: copy.message,
                create: true,
            }],
            beyond_quota: true,
            ..self.once(copy.key)
        };
        self.deliver_entry(target, number, delivery).await.map(drop)
    }

    /// Stores a saved body in the target account. If that fails, the report has the reason.
    async fn restore_queued_body(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        number: u64,
        stored: StoredBlob,
    ) -> Result<Option<StoredBlob>, StoreError> {
        let keys = read::body_keys(&saved.state.rows)?;
        let mut bodies = saved.group.bodies(&[stored.blob]).await.map_err(store_error)?;
        let Some(body) = bodies.pop().flatten().and_then(|body| decrypt_body(body, &keys)) else {
            target.fail(format!("queued message {number}: damaged or missing in the backup"));
            target.is_partial = true;
            return Ok(None);
        };
        if self.request.is_dry_run {
            Ok(Some(stored))
        } else {
            self.service.router.restore_content(target.id, body).await.map(Some)
        }
    }

    /// Returns an empty delivery that takes effect once for this key.
    fn once(&self, key: TrackingKey) -> NewDelivery {
        let until = self.began.after(REQUEUED_RETENTION);
        NewDelivery {
            tracking_records: vec![TrackingRecord { key, until, was_known: false }],
            ..NewDelivery::default()
        }
    }

    async fn deliver_entry(
        &self,
        target: &mut Target,
        number: u64,
        delivery: NewDelivery,
    ) -> Result<bool, StoreError> {
        match self.change(target, Command::Message(MessageCommand::Deliver(delivery))).await {
            Ok(()) | Err(StoreError::Rejected(Rejection::DecisionConflict)) => Ok(true),
            Err(StoreError::Rejected(rejection)) => {
                target.fail(format!("queued message {number}: {rejection}"));
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}
