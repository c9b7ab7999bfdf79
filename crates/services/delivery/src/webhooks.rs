//! Sends the queued events ([`mailstore::webhook`]) of the accounts whose groups this node leads.
//!
//! An account's events go one at a time, in order. What the receiver has confirmed is kept in memory and committed every few
//! seconds, so the next leader may repeat some; while its slot moves, at once. A failed attempt costs no log entry, and nothing here can delay mail.
//!
//! Retries after the first have their own senders, so accounts whose events the receiver rejects delay no other account.

mod health;
mod next;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use account_store::AccountStore;
use futures::future::{BoxFuture, join_all};
use mailstore::StoreError;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::time::Timestamp;
use mailstore::webhook::{EventNumber, WebhookCommand};
use parking_lot::Mutex;
use throttle::Backoff;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use webhook::{Notice, Receiver, WebhookError};

use health::Attempts;
pub use health::WebhookHealth;
use next::{Gap, Unconfirmed};

use crate::queues::{AccountQueue, AllQueuesDue, QueueStatus, Schedule, SenderPool, find_queues};

/// Number of concurrent requests in each pool, each for another account.
const SENDERS: u32 = 16;
/// Maximum number of discovered accounts waiting to be scheduled.
const FOUND_MAX: usize = 64;
/// How long confirmed events stay queued before one entry removes them, and how many may.
const COMMIT_DELAY: Duration = Duration::from_secs(10);
const UNCOMMITTED_MAX: u32 = 1_000;
/// The age at which an event is dropped.
const LIFETIME: Duration = Duration::from_hours(3 * 24);
/// How long the receiver may reject an event while it accepts others.
const REJECTION_TIME_MAX: Duration = Duration::from_hours(1);
/// Changes without events are announced once they have paused for this long, so that an import causes one notice.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// Events that expire this soon are dropped with the oldest.
const EXPIRY_SLACK: Duration = Duration::from_millis(250);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(15));

/// Where events go.
#[derive(Clone)]
pub struct WebhookOptions {
    /// The receiver.
    pub receiver: Arc<dyn Receiver>,
    /// Whether the receiver is told the sender and subject of new messages.
    pub includes_headers: bool,
}

/// Sends events to the operator's receiver.
pub struct Webhooks {
    store: AccountStore,
    options: OnceLock<WebhookOptions>,
    schedule: Schedule,
    progress: Mutex<BTreeMap<AccountQueue, Progress>>,
    attempts: Attempts,
}

/// What this node knows of a queue beyond its rows.
#[derive(Clone, Copy, Default)]
struct Progress {
    /// The last event that the receiver has confirmed.
    confirmed: EventNumber,
    /// How many confirmed events are still queued, and when they are to be removed.
    uncommitted: Option<(u32, Timestamp)>,
    /// The failures since the last success, and when the next attempt is due.
    failures: u32,
    retry: Timestamp,
    /// The event that the receiver rejects, and since when.
    rejected: Option<(EventNumber, Timestamp)>,
    /// The dropped events that the metric has counted.
    counted_lost: u64,
    /// When this progress was last read or changed.
    updated: Timestamp,
}

impl Webhooks {
    pub(crate) fn new(store: AccountStore) -> Self {
        Self {
            store,
            options: OnceLock::new(),
            schedule: Schedule::default(),
            progress: Mutex::default(),
            attempts: Attempts::default(),
        }
    }

    /// Sets the receiver. Call it before [`run`](Self::run); only the first call has an effect.
    pub fn enable(&self, options: WebhookOptions) {
        self.options.get_or_init(|| options);
    }

    /// Sends events until the token is cancelled. Without a receiver it returns at once.
    pub fn run<'a>(&'a self, due: &'a AllQueuesDue, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(options) = self.options.get() else { return };
            let (found, queues) = mpsc::channel(FOUND_MAX);
            let work = async {
                tokio::join!(
                    find_queues(&self.store, &due.webhook_events, found),
                    self.schedule_found(queues),
                    self.commit_departing(),
                    join_all((0..SENDERS).map(|_| self.run_sender(options, SenderPool::Main))),
                    join_all((0..SENDERS).map(|_| self.run_sender(options, SenderPool::Retry)))
                )
            };
            // The next leader repeats what is not committed.
            let _ = stop.run_until_cancelled(work).await;
        })
    }

    async fn schedule_found(&self, mut found: mpsc::Receiver<AccountQueue>) {
        while let Some(queue) = found.recv().await {
            if self.store.replication().leads(queue.group)
                && let Some(status) = self.status(queue).await
            {
                self.schedule.found(queue, status);
            }
        }
    }

    /// Commits what the receiver has confirmed of the accounts whose slots begin to move, so that their new group does not repeat it.
    async fn commit_departing(&self) {
        let mut departures = self.store.replication().departures();
        while departures.changed().await.is_ok() {
            let mut queues: Vec<_> =
                self.progress.lock().iter().map(|(queue, progress)| (*queue, *progress)).collect();
            queues.retain(|(queue, progress)| progress.uncommitted.is_some() && self.is_departing(*queue));
            let commit = |(queue, progress): (AccountQueue, Progress)| async move {
                if let Err(error) = self.commit(queue, WebhookCommand::Acknowledge(progress.confirmed)).await
                {
                    tracing::debug!(account = %queue.account, %error, "failed to dequeue webhook events before a move");
                }
            };
            for some in queues.chunks(SENDERS as usize) {
                join_all(some.iter().copied().map(commit)).await;
            }
        }
    }

    fn is_departing(&self, queue: AccountQueue) -> bool {
        let departures = self.store.replication().departures();
        let departures = departures.borrow();
        departures.get(&queue.group).is_some_and(|slots| slots.contains(queue.account.slot()))
    }

    async fn run_sender(&self, options: &WebhookOptions, pool: SenderPool) {
        loop {
            let queue = self.schedule.next_in(pool, || self.store.steady_now()).await;
            if self.update(queue, |_| {}).retry > self.store.steady_now() {
                // A new event does not shorten the pause after a failure.
                self.release(queue).await;
                continue;
            }
            let stepped = self.step(options, queue).await;
            let now = self.store.steady_now();
            if let Err(error) = &stepped {
                tracing::debug!(account = %queue.account, %error, "failed to read or commit webhook events; will retry");
            }
            let has_failed = stepped != Ok(true);
            self.update(queue, |progress| {
                progress.failures = if has_failed { progress.failures.saturating_add(1) } else { 0 };
                progress.retry = if has_failed {
                    progress.retry.max(now.after(BACKOFF.pause(progress.failures)))
                } else {
                    now
                };
            });
            self.release(queue).await;
            // A million accounts must not each keep finding out that the receiver is down.
            if has_failed
                && pool == SenderPool::Retry
                && let Some(failures) = self.attempts.failures_while_down()
            {
                tokio::time::sleep(BACKOFF.pause(failures / SENDERS)).await;
            }
        }
    }

    async fn release(&self, queue: AccountQueue) {
        let status = self.status(queue).await;
        if status.is_none() {
            self.progress.lock().remove(&queue);
        }
        self.schedule.release(queue, status, self.store.steady_now());
    }

    /// Commits what is confirmed if that is due, and makes one attempt. Returns `false` if the receiver has failed.
    async fn step(&self, options: &WebhookOptions, queue: AccountQueue) -> Result<bool, StoreError> {
        let progress = self.update(queue, |_| {});
        let now = self.store.steady_now();
        if progress.uncommitted.is_some_and(|(count, due)| due <= now || count >= UNCOMMITTED_MAX) {
            self.commit(queue, WebhookCommand::Acknowledge(progress.confirmed)).await?;
            tracing::debug!(account = %queue.account, through = progress.confirmed.0, "dequeued webhook events that the receiver has");
            self.update(queue, |progress| progress.uncommitted = None);
        }
        let Unconfirmed { queued, gap, first } = self.unconfirmed(queue, progress.confirmed).await?;
        if queued.lost.is_none() {
            self.update(queue, |progress| progress.counted_lost = 0);
        }
        let account = queue.account;
        let expiry_now = self.store.environment().expiry_now();
        let (number, notice) = match (gap, first) {
            (_, Some(event)) if event.time.after(LIFETIME) <= expiry_now => {
                let expire = WebhookCommand::Expire(expiry_now.before(LIFETIME).after(EXPIRY_SLACK));
                tracing::info!(%account, event = event.number.0, "dropping webhook events that are three days old");
                return self.commit(queue, expire).await.map(|()| true);
            }
            (Some((_, Gap::Unreported(changes))), None) if changes.time.after(QUIET_TIME) > now => {
                return Ok(true);
            }
            (Some((address, Gap::Unreported(changes))), _) => {
                (changes.through, Notice::Unreported(account, address, changes))
            }
            (Some((address, Gap::Dropped(lost))), _) => (lost.through, Notice::Lost(account, address, lost)),
            (None, Some(event)) => {
                let headers = if options.includes_headers { self.headers(queue, &event).await } else { None };
                (event.number, Notice::of_event(account, event, headers))
            }
            (None, None) => return Ok(true),
        };
        let sent = options.receiver.send(&notice, self.store.environment().now()).await;
        self.attempts.record(sent.as_ref().err(), progress.failures > 0, now);
        if let Err(error) = sent {
            return self.handle_failure(queue, &notice, &error).await;
        }
        if matches!(notice, Notice::Lost(..)) && queued.lost.is_none_or(|lost| lost.through != number) {
            tracing::warn!(%account, event = number.0, "dropped a webhook event that is too large");
            self.attempts.count_dropped(1, now);
        }
        let is_departing = self.is_departing(queue);
        self.update(queue, |progress| {
            let (count, due) = progress.uncommitted.unwrap_or((0, now.after(COMMIT_DELAY)));
            let due = if is_departing { now } else { due };
            progress.confirmed = number;
            progress.uncommitted = Some((count + 1, due));
        });
        Ok(true)
    }

    /// Honours a request for a pause, and drops an event that the receiver will not take. Returns whether it was dropped.
    async fn handle_failure(
        &self,
        queue: AccountQueue,
        notice: &Notice,
        error: &WebhookError,
    ) -> Result<bool, StoreError> {
        let now = self.store.steady_now();
        if let WebhookError::RetryAfter(_, pause) = error {
            self.update(queue, |progress| progress.retry = now.after(*pause));
        }
        let (Notice::Event(_, event, _), true) = (notice, error.is_rejection()) else {
            return Ok(false);
        };
        let progress = self.update(queue, |progress| {
            let earlier = progress.rejected.filter(|(number, _)| *number == event.number);
            progress.rejected = earlier.or(Some((event.number, now)));
        });
        let limit = now.before(REJECTION_TIME_MAX);
        let is_hopeless = progress.rejected.is_some_and(|(_, since)| since <= limit)
            && self.attempts.has_accepted_since(limit);
        if is_hopeless {
            tracing::warn!(account = %queue.account, event = event.number.0, %error, "dropping a webhook event that has been rejected for an hour");
            let with_siblings = event.time.after(Duration::from_millis(1));
            self.commit(queue, WebhookCommand::Expire(with_siblings)).await?;
        }
        Ok(is_hopeless)
    }

    /// Returns when a queue next needs a sender; `None` if it is empty, or another node leads it.
    async fn status(&self, queue: AccountQueue) -> Option<QueueStatus> {
        let progress = self.progress.lock().get(&queue).copied().unwrap_or_default();
        let now = self.store.steady_now();
        let never = Timestamp(u64::MAX);
        let pool = match progress.failures {
            // A single failure must not put an account behind those that are always rejected.
            0 | 1 => SenderPool::Main,
            _ => SenderPool::Retry,
        };
        let Unconfirmed { queued, gap, first } = match self.unconfirmed(queue, progress.confirmed).await {
            Ok(found) => found,
            Err(StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => return None,
            Err(_) => {
                return Some(QueueStatus {
                    pool,
                    due: now.after(BACKOFF.pause(progress.failures)),
                    waiting: 0,
                    oldest: never,
                });
            }
        };
        let (uncommitted, commit_due) = progress.uncommitted.unwrap_or((0, now));
        let (due, oldest) = match (gap, first) {
            (None, None) if queued.is_empty() => return None,
            (None, None) => (commit_due, never),
            (None, Some(event)) => (now, event.time),
            (Some((_, Gap::Unreported(changes))), None) => (changes.time.after(QUIET_TIME), changes.time),
            (Some((_, Gap::Unreported(changes))), Some(_)) => (now, changes.time),
            (Some((_, Gap::Dropped(lost))), _) => {
                if progress.counted_lost == 0 {
                    tracing::warn!(account = %queue.account, through = lost.through.0, "dropped webhook events: they were too many, too old or rejected");
                }
                self.update(queue, |progress| {
                    self.attempts.count_dropped(lost.count.saturating_sub(progress.counted_lost), now);
                    progress.counted_lost = progress.counted_lost.max(lost.count);
                });
                (now, lost.time)
            }
        };
        Some(QueueStatus {
            pool,
            due: due.max(progress.retry),
            waiting: queued.waiting.saturating_sub(uncommitted),
            oldest,
        })
    }

    fn update(&self, queue: AccountQueue, change: impl FnOnce(&mut Progress)) -> Progress {
        let mut all = self.progress.lock();
        let progress = all.entry(queue).or_default();
        let now = self.store.steady_now();
        if std::mem::replace(&mut progress.updated, now) > now.after(CLOCK_ERROR_MAX) {
            // The clock has been set back.
            progress.retry = now;
            progress.uncommitted = progress.uncommitted.map(|(count, _)| (count, now));
            progress.rejected = None;
        }
        change(progress);
        *progress
    }

    async fn commit(&self, queue: AccountQueue, command: WebhookCommand) -> Result<(), StoreError> {
        let command = Command::Account(AccountCommand::Webhook(command));
        self.store.propose_for(Subject::Account(queue.account), None, command).await.map(drop)
    }
}
