//! Tells the owner of a secured account which of their messages have been stopped.

use std::time::Duration;

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::outgoing::ENDED_BY_SECURING;
use mailstore::plural::counted;
use mailstore::script::TrackingKey;
use mailstore::support::{SubmissionRecord, SubmissionSelection};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use super::Outbox;
use crate::owner_notices::{OwnerNotice, date};

/// For how long a repetition of the request causes no second summary.
const REPETITION_MAX: Duration = Duration::from_hours(1);
/// The most messages that a summary lists, and the most recipients of each.
const MESSAGES_MAX: usize = 200;
const RECIPIENTS_MAX: usize = 10;

impl Outbox {
    /// Stores one summary in INBOX of the submissions that the last securing has ended, if there are any. It may be repeated.
    pub fn report_secured(&self, account: AccountId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let found = self.store.read_messages(account, u64::MAX, |rows| {
                let all = SubmissionSelection { is_all: true, ids: Vec::new() };
                let secured = read::safeguards(rows)?.secured.unwrap_or_default();
                let mut ended = read::submissions(rows, &all)?.records;
                ended.retain(|record| record.ended == Some(secured.0) && stopped(record).next().is_some());
                Ok((tables::account(rows)?.address, secured, ended))
            });
            let (address, secured, ended) = found.await?;
            if ended.is_empty() {
                return Ok(());
            }
            let notice = OwnerNotice {
                bytes: self.notifier.compose_notice(
                    &address,
                    "Mail from your account was not sent",
                    &summary(&ended),
                ),
                about: TrackingKey::of(&[b"secured", &secured.0.to_be_bytes()]),
                pause: REPETITION_MAX,
            };
            self.notifier.notify_owner(account, notice).await.map(drop)
        })
    }
}

fn stopped(record: &SubmissionRecord) -> impl Iterator<Item = &str> {
    let stopped = record.recipients.iter().filter(|to| to.reason == ENDED_BY_SECURING);
    stopped.map(|to| to.address.as_str())
}

fn summary(ended: &[SubmissionRecord]) -> String {
    let lines = ended.iter().map(|record| {
        let due = record.label.as_ref().map_or(0, |label| label.hold_until.unwrap_or(label.submitted));
        let recipients = first(stopped(record).map(str::to_owned), RECIPIENTS_MAX);
        format!("{}: to {}", date(Timestamp(due)), recipients.join(", "))
    });
    format!(
        "Securing your account has stopped {} that had not left yet. Your Sent folder may still show such a message. \
         Send it again if it is yours.\n\n{}",
        counted(ended.len(), "message"),
        first(lines, MESSAGES_MAX).join("\n")
    )
}

/// Returns the first items, followed by the number of the others.
fn first(mut items: impl Iterator<Item = String>, count: usize) -> Vec<String> {
    let mut shown: Vec<_> = items.by_ref().take(count).collect();
    let others = items.count();
    if others > 0 {
        shown.push(format!("and {others} more"));
    }
    shown
}
