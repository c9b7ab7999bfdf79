//! Commits a complete message and produces one reply per recipient. The commit runs in its own task, which outlives the
//! connection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use lmtp_wire::{Reply, ReplyCode};
use mailstore::ErrorKind;
use mailstore::StoreError;
use mailstore::ports::{DeliveryEnvelope, DeliveryOutcome, DeliveryUpload};
use tokio::sync::mpsc;
use tokio::time::Instant;
use trace_context::{end_call, storage_span};
use tracing::{Instrument, Span};

use super::incoming::{Incoming, Upload};
use crate::mail_log::Mail;
use crate::role::Shared;
use crate::session::Transaction;
use crate::status::{Failure, with_support_code};
use crate::transaction_id::TransactionId;

/// How long a refusal waits for the histories of its recipients.
const HISTORY_WAIT_MAX: Duration = Duration::from_secs(2);

/// A complete message ready for delivery, or the reason it cannot be delivered.
pub(super) struct Commit {
    name: TransactionId,
    span: Span,
    /// The size of the message as received.
    bytes: u64,
    transaction: Transaction,
    upload: Result<Box<dyn DeliveryUpload>, Failure>,
}

impl Commit {
    pub(super) fn new(incoming: Incoming, transaction: Transaction) -> Self {
        Self {
            name: incoming.name,
            span: incoming.span,
            bytes: incoming.received,
            upload: incoming.upload.and_then(Upload::begun),
            transaction,
        }
    }
}

/// Starts the delivery. The receiver yields each recipient's reply with the recipient's index among the accepted ones;
/// it may be dropped.
pub(super) fn start(shared: &Arc<Shared>, commit: Commit) -> mpsc::Receiver<(usize, Reply)> {
    let (replies, receiver) = mpsc::channel(commit.transaction.recipients.len().max(1));
    let span = commit.span.clone();
    let shared = Arc::clone(shared);
    let tasks = shared.connections.tasks.clone();
    tasks.spawn(
        async move {
            let started = Instant::now();
            deliver(&shared, commit, started, &replies).await;
            shared.instruments.delivered(started.elapsed());
        }
        .instrument(span),
    );
    receiver
}

async fn deliver(shared: &Shared, commit: Commit, started: Instant, replies: &mpsc::Sender<(usize, Reply)>) {
    let (distinct, result_indexes) = commit.transaction.distinct();
    let mut report = Report {
        shared,
        name: commit.name,
        bytes: commit.bytes,
        started,
        sender: commit.transaction.sender(),
        transaction: &commit.transaction,
        result_indexes: &result_indexes,
        open: vec![true; distinct.len()],
        is_delivered: true,
        replies,
    };
    let envelope = DeliveryEnvelope {
        sender: commit.transaction.sender(),
        transaction: commit.name.commit_id(shared.environment.steady_now()),
        ..DeliveryEnvelope::default()
    };
    let call = storage_span!("deliver");
    let delivered = match commit.upload {
        Ok(upload) => upload.deliver(envelope).instrument(call.clone()).await.map_err(Failure::Store),
        Err(failure) => Err(failure),
    };
    let mut has_failed =
        matches!(&delivered, Err(Failure::Store(error)) if error.kind() != ErrorKind::Client);
    match delivered {
        Ok(mut results) => {
            while let Some((result_index, delivered)) = results.next().instrument(call.clone()).await {
                has_failed |= matches!(&delivered, DeliveryOutcome::Deferred(error) if error.kind() != ErrorKind::Client);
                report.report_result(result_index, &shared.rules.status.delivered(&delivered));
            }
            let none = DeliveryOutcome::Deferred(StoreError::OutcomeUnknown);
            report.report_remaining(&shared.rules.status.delivered(&none));
        }
        Err(failure) => {
            if let Some(reason) = failure.lasting_reason() {
                report.record_refusal(reason).await;
            }
            report.report_remaining(&shared.rules.status.failure(&failure));
        }
    }
    end_call(&call, has_failed.then_some("unavailable"));
    commit.span.record("outcome", if report.is_delivered { "ok" } else { "no" });
}

/// Reports each recipient's result once to the connection, the log and the metrics.
struct Report<'a> {
    shared: &'a Shared,
    name: TransactionId,
    bytes: u64,
    /// When the message was fully received.
    started: Instant,
    sender: String,
    transaction: &'a Transaction,
    /// The index of each recipient's result.
    result_indexes: &'a [usize],
    /// Which results are still pending.
    open: Vec<bool>,
    /// Whether every result so far is a success.
    is_delivered: bool,
    replies: &'a mpsc::Sender<(usize, Reply)>,
}

impl Report<'_> {
    fn report_result(&mut self, result_index: usize, reply: &Reply) {
        match self.open.get_mut(result_index) {
            Some(open) if *open => *open = false,
            _ => {
                tracing::error!(
                    place = result_index,
                    "storage returned an unexpected delivery result; ignoring it"
                );
                return;
            }
        }
        let recipients = self.transaction.recipients.iter().enumerate().zip(self.result_indexes);
        for ((index, accepted), _) in recipients.filter(|(_, of)| **of == result_index) {
            let mail = Mail {
                transaction: self.name,
                origin: Some(&self.transaction.origin),
                sender: &self.sender,
                recipient: accepted.recipient.address.as_str(),
                account: Some(accepted.recipient.account),
                bytes: Some(self.bytes),
                elapsed: Some(self.started.elapsed()),
            };
            mail.answered(reply);
            self.shared.instruments.answered(reply);
            self.is_delivered &= reply.code() == ReplyCode::OK;
            let reply = with_support_code(reply.clone(), &Span::current());
            // The channel has capacity for every reply, and none is needed if the client has disconnected.
            let _ = self.replies.try_send((index, reply.with_id(self.name)));
        }
    }

    async fn record_refusal(&self, reason: &str) {
        let recipients = self.transaction.recipients.iter().map(|accepted| &accepted.recipient);
        let accounts: BTreeSet<_> = recipients
            .filter(|recipient| recipient.backend.is_none())
            .map(|recipient| recipient.account)
            .collect();
        let recorded = accounts
            .into_iter()
            .map(|account| self.shared.delivery.record_refusal(account, &self.sender, reason));
        let _ = tokio::time::timeout(HISTORY_WAIT_MAX, futures::future::join_all(recorded)).await;
    }

    fn report_remaining(&mut self, reply: &Reply) {
        let open = self.open.iter().enumerate().filter(|(_, open)| **open);
        let result_indexes: Vec<usize> = open.map(|(result_index, _)| result_index).collect();
        for result_index in result_indexes {
            self.report_result(result_index, reply);
        }
    }
}
