//! Lists and removes queued outgoing mail for administrators.

use std::sync::Arc;

use account_store::tables;
use futures::future::BoxFuture;
use futures::stream::try_unfold;
use futures::{StreamExt, TryStreamExt};
use mailstore::command::{Command, Subject};
use mailstore::outgoing::Route;
use mailstore::outgoing::{Outgoing, OutgoingCommand, OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{BoxStream, QueueScope};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::is_not_here;
use smarthost::Refusal;

use super::Outbox;
use super::purge::Hold;
use super::report::STOPPED;
use super::send::LOG_TARGET;
use super::status::{RecipientStatus, failures};
use crate::queues::AccountQueue;
use crate::srs::with_a_labels;

/// Number of messages read per page. Each may include inline content.
const PAGE_MESSAGES: usize = 64;

/// Shown in place of the last reply for mail that is held.
const HELD: &str = "held: the account is not active";
const LIMITED: &str = "held: the account has reached its sending limit";

/// Cursor in the listing of an account's queue.
#[derive(Clone, Copy)]
struct QueueCursor {
    account: AccountId,
    after: Option<OutgoingNumber>,
}

impl Outbox {
    /// Lists the queued mail of a group or an account, page by page.
    ///
    /// # Errors
    /// If this node does not lead the group, or the tables cannot be read.
    pub fn list(
        self: &Arc<Self>,
        scope: QueueScope,
        filter: QueueFilter,
    ) -> BoxFuture<'_, Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError>> {
        Box::pin(async move {
            let accounts = match scope {
                QueueScope::Account(account) => {
                    vec![self.store.read_account(account, tables::account).await?.id]
                }
                QueueScope::Group(group) => {
                    self.store.replication().read_barrier(group).await?;
                    let waiting = self.store.replication().accounts_where(group, None, read::has_outgoing);
                    waiting.await?
                }
            };
            let after = filter.number.map(before);
            let mut cursors = accounts.into_iter().map(move |account| QueueCursor { account, after });
            let first = cursors.next();
            let begin = (Arc::clone(self), filter, cursors, first);
            let pages = try_unfold(begin, |(outbox, filter, mut cursors, position)| async move {
                let Some(position) = position else {
                    return Ok::<_, StoreError>(None);
                };
                let (page, next) = outbox.outgoing_page(position, filter.clone()).await?;
                let next = next.or_else(|| cursors.next());
                let page = futures::stream::iter(page.into_iter().map(Ok));
                Ok(Some((page, (outbox, filter, cursors, next))))
            });
            Ok(pages.try_flatten().boxed())
        })
    }

    /// Returns a page of an account's queued mail and the cursor of the next page.
    async fn outgoing_page(
        &self,
        QueueCursor { account, after }: QueueCursor,
        filter: QueueFilter,
    ) -> Result<(Vec<QueuedMail>, Option<QueueCursor>), StoreError> {
        let now = self.store.steady_now();
        let send_error = self.send_error.lock().clone();
        let reached = self.store.environment().expiry_now();
        let limited = self.limited.lock().contains(&account).then(|| LIMITED.to_owned());
        // Redirects and forwards are queued with A-labels.
        let in_a_labels =
            QueueFilter { number: filter.number, domain: filter.domain.as_deref().map(with_a_labels) };
        let query = move |rows: &dyn ReadRows| {
            let address = tables::account(rows)?.address;
            let hold = (Hold::read(rows)? == Hold::InForce).then(|| HELD.to_owned());
            let found = read::outgoing_after(rows, after, PAGE_MESSAGES)?;
            let is_full = found.len() == PAGE_MESSAGES && filter.number.is_none();
            let next = match found.last() {
                Some(last) if is_full => Some(QueueCursor { account, after: Some(last.number) }),
                Some(_) | None => None,
            };
            let page = found
                .into_iter()
                .filter(|outgoing| filter.matches(outgoing) || in_a_labels.matches(outgoing))
                .map(|outgoing| {
                    // Mail that is due is only waiting for a connection.
                    let obstacle = if outgoing.mail.route() != Route::Smarthost {
                        None
                    } else if hold.is_some() || outgoing.due > now {
                        hold.clone()
                    } else if limited.is_some() && outgoing.awaits_release() {
                        limited.clone()
                    } else {
                        send_error.clone()
                    };
                    QueuedMail {
                        account,
                        address: address.clone(),
                        number: outgoing.number,
                        is_scheduled: outgoing.mail.earliest(reached) > reached,
                        is_own: outgoing.mail.is_own(),
                        sender: outgoing.mail.sender,
                        recipients: outgoing.mail.recipients.into_iter().map(|to| to.address).collect(),
                        created: outgoing.created,
                        attempts: outgoing.attempts,
                        due: outgoing.due,
                        last_result: obstacle.or(outgoing.last_result),
                    }
                });
            Ok::<_, StoreError>((page.collect(), next))
        };
        let page = self.store.query_group(self.store.group_of(account), Subject::Account(account), query);
        match page.await {
            // Purged since it was found, or listed by the group that owns it.
            Err(error) if is_not_here(&error) => Ok((Vec::new(), None)),
            page => page,
        }
    }

    /// Removes what securing an account has left in its queue: reports, and old entries that have no fallback.
    pub async fn remove_remainder(&self, account: AccountId) -> Result<(), StoreError> {
        let next = |rows: &dyn ReadRows| {
            Ok(read::outgoing_after(rows, None, 1)?.pop().filter(|oldest| oldest.mail.fallback.is_none()))
        };
        while let Some(outgoing) = self.store.read_account(account, next).await? {
            self.remove(account, outgoing.number, QueueRemoval::default()).await?;
        }
        self.count_removal(account, None);
        Ok(())
    }

    /// Keeps the metrics true after one entry, or all, have been taken out of a queue.
    fn count_removal(&self, account: AccountId, number: Option<OutgoingNumber>) {
        self.stall.lock().forget(account, number);
        let group = self.store.group_of(account);
        for schedule in [&self.schedule, &self.local_schedule] {
            schedule.review(AccountQueue { group, account }, self.store.steady_now());
        }
    }

    /// Ends an attempt that an earlier leader has begun, so that the mail can be retried before its claim expires.
    pub async fn end_lost_attempt(
        &self,
        account: AccountId,
        number: OutgoingNumber,
    ) -> Result<(), StoreError> {
        let claimed = self.entry(account, number).await?;
        let Some(outgoing) =
            claimed.filter(|outgoing| outgoing.attempts > 0 && outgoing.last_result.is_none())
        else {
            return Ok(());
        };
        if self.sending.lock().contains(&(account, number)) {
            return Ok(());
        }
        tracing::info!(%account, number = number.0, "retrying mail whose attempt was interrupted; it may arrive twice");
        let record = OutgoingCommand::RecordAttempt {
            number,
            attempts: outgoing.attempts,
            due: outgoing.due,
            last_result: Some("the attempt was interrupted".to_owned()),
        };
        self.store.propose_for(Subject::Account(account), None, Command::Outgoing(record)).await.map(drop)
    }

    pub(super) async fn entry(
        &self,
        account: AccountId,
        number: OutgoingNumber,
    ) -> Result<Option<Outgoing>, StoreError> {
        let found = self
            .store
            .read_account(account, move |rows| Ok(read::outgoing_after(rows, Some(before(number)), 1)?));
        Ok(found.await?.pop().filter(|outgoing| outgoing.number == number))
    }

    /// Removes mail from the queue as a permanent failure. An attempt that is in progress may still deliver it.
    pub fn remove(
        &self,
        account: AccountId,
        number: OutgoingNumber,
        removal: QueueRemoval,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let Some(outgoing) = self.entry(account, number).await? else {
                return Ok(());
            };
            let stopped = RecipientStatus::Refused(Refusal::local(STOPPED));
            let recipients = outgoing.mail.recipients.iter();
            let statuses: Vec<_> = recipients.map(|to| (to, stopped.clone())).collect();
            if !removal.discard {
                self.keep_if_failed(account, &outgoing, &statuses).await?;
                self.kept_mail.account(account);
            }
            let group = self.store.group_of(account);
            let queue = AccountQueue { group, account };
            let report = if removal.report && !outgoing.mail.sender.is_empty() {
                self.report(queue, &outgoing, &statuses).await
            } else {
                None
            };
            // Otherwise the message would stay in Sent as if it had left. If another cluster has it too, it probably has.
            if report.is_none()
                && outgoing.mail.submission.is_some()
                && !self.may_be_sent_elsewhere(&outgoing).await
            {
                self.report_to_owner(queue, &outgoing, &statuses).await?;
            }
            let failures = failures(&outgoing.mail, &statuses);
            let Outgoing { mail, .. } = outgoing;
            let settle = OutgoingCommand::Settle {
                number,
                recipients: mail.recipients.into_iter().map(|to| to.address).collect(),
                report: report.map(Box::new),
                failures,
            };
            self.store.propose_for(Subject::Account(account), None, Command::Outgoing(settle)).await?;
            self.count_removal(account, Some(number));
            let number = number.0;
            let sender = mail.sender.as_str();
            tracing::info!(
                target: LOG_TARGET, %account, number, sender, discarded = removal.discard,
                "an administrator removed a message from the outgoing queue"
            );
            Ok(())
        })
    }
}

/// Returns the exclusive lower bound for a listing that starts at `number`.
fn before(number: OutgoingNumber) -> OutgoingNumber {
    OutgoingNumber(number.0.saturating_sub(1))
}
