//! Sends the outgoing mail of the accounts whose groups this node leads.
//!
//! Mail is queued in the account (`mailstore::outgoing`) until the smarthost accepts it or it is given up, so the next
//! leader resumes where this node stops. Each attempt is committed first, with a period during which no other attempt
//! starts. A leader that crashes mid-attempt therefore causes at most one duplicate. The result is reported to the
//! group's current leader.
//!
//! An unreachable smarthost costs nothing: without a connection there is no attempt. Start reading in `send.rs`.

mod admin;
mod bounce;
mod fallback;
mod held;
mod original;
mod purge;
mod report;
mod scheduled;
mod secured;
mod send;
mod size_limit;
mod stall;
mod status;
mod team_copies;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use account_store::AccountStore;
use accounts::AccountRouter;
use futures::future::BoxFuture;
use log_lines::{LogRate, LogThrottle};
use mailstore::command::Subject;
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::outgoing::{OutgoingNumber, OutgoingQueue, Route};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};
use parking_lot::Mutex;
use smarthost::{Connection, Smarthost, SmarthostError};
use throttle::Backoff;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub use self::held::CopyCheck;
use self::purge::Hold;
use self::size_limit::SizeLimit;
use self::stall::Stall;
use crate::fallback::Fallbacks;
use crate::owner_notices::OwnerNotifier;
use crate::queues::{AccountQueue, AllQueuesDue, QueuesDue, find_queues};
use crate::queues::{QueueStatus, Schedule, SenderPool};
use crate::srs::SenderRewriting;

/// Maximum number of discovered accounts waiting to be scheduled.
const FOUND_MAX: usize = 64;
/// How long an idle connection is kept open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// No attempt takes longer. Mail that is due later than this and the longest pause was scheduled by a wrong clock, and is due at once.
const PAUSE_PLAUSIBLE: Duration = Duration::from_hours(2);
/// The pause of a sender task that has no connection or no quorum.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// How long shutdown waits for outstanding SMTP replies. Without them, the next leader sends duplicates.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// Maximum number of problems whose log lines are throttled separately.
const PROBLEMS_MAX: usize = 10_000;

/// Options for outgoing mail.
#[derive(Clone, Debug)]
pub struct OutgoingOptions {
    /// The host name that delivery status notifications come from.
    pub host_name: String,
    /// Number of messages sent concurrently.
    pub senders: usize,
    /// Retry delay after the first attempt; doubled after each one.
    pub pause_min: Duration,
    /// Maximum retry delay.
    pub pause_max: Duration,
    /// How long mail is retried before it is given up.
    pub lifetime: Duration,
    /// Rewrites the envelope sender of redirects; `None` leaves it unchanged.
    pub sender_rewriting: Option<SenderRewriting>,
}

/// Sends and administers the outgoing mail of accounts.
pub struct Outbox {
    /// The accounts that may have kept a message that they could not pass on.
    pub kept_mail: QueuesDue,
    store: AccountStore,
    options: OutgoingOptions,
    smarthost: Option<Arc<dyn Smarthost>>,
    fallbacks: Fallbacks,
    notifier: OwnerNotifier,
    copy_check: Box<dyn CopyCheck>,
    /// When this node last held an entry that another cluster may send.
    last_held: Mutex<Option<Timestamp>>,
    /// The accounts whose scheduled mail waits for the sending limit.
    limited: Mutex<BTreeSet<AccountId>>,
    /// The queues with mail for the smarthost.
    schedule: Schedule,
    /// The queues with copies for targets that may be local.
    local_schedule: Schedule,
    /// The entries that this node is sending to the smarthost.
    sending: Mutex<BTreeSet<(AccountId, OutgoingNumber)>>,
    recipients: OnceLock<Counter<u64>>,
    returned: OnceLock<Counter<u64>>,
    /// The last connection error, for administrators.
    send_error: Mutex<Option<String>>,
    stall: Mutex<Stall>,
    size_limit: SizeLimit,
    log_throttle: LogThrottle<ThrottledProblem>,
}

/// A problem whose log lines are throttled.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum ThrottledProblem {
    NoSmarthost,
    QueueFull(AccountId),
    SmarthostUnreachable,
    Held,
}

impl Outbox {
    pub(crate) fn new(
        store: AccountStore,
        options: OutgoingOptions,
        smarthost: Option<Arc<dyn Smarthost>>,
        fallbacks: Fallbacks,
        notifier: OwnerNotifier,
        copy_check: Box<dyn CopyCheck>,
    ) -> Self {
        Self {
            kept_mail: QueuesDue::default(),
            store,
            options,
            smarthost,
            fallbacks,
            notifier,
            copy_check,
            last_held: Mutex::default(),
            limited: Mutex::default(),
            schedule: Schedule::default(),
            local_schedule: Schedule::default(),
            sending: Mutex::default(),
            recipients: OnceLock::new(),
            returned: OnceLock::new(),
            send_error: Mutex::default(),
            stall: Mutex::default(),
            size_limit: SizeLimit::default(),
            log_throttle: LogThrottle::new(PROBLEMS_MAX),
        }
    }

    pub(crate) fn sender_rewriting(&self) -> Option<&SenderRewriting> {
        self.options.sender_rewriting.as_ref()
    }

    /// If the problem should be logged now, returns how many occurrences were suppressed since its last line.
    fn suppressed(&self, problem: ThrottledProblem) -> Option<u64> {
        let pace = LogRate::once_per(Duration::from_secs(600));
        self.log_throttle.record(problem, pace).map(|line| line.suppressed)
    }

    /// Records the result of a connection attempt.
    fn record_connection(&self, error: Option<&SmarthostError>) {
        *self.send_error.lock() = error.map(SmarthostError::detail);
        self.stall.lock().record_connection(error.is_some(), self.store.steady_now());
    }

    /// Counts a bounce that was stored for the account's owner because it could not be sent.
    fn count_returned(&self) {
        if let Some(returned) = self.returned.get() {
            returned.add(1, &[]);
        }
    }

    /// Logs that a script's mail was not queued because the account's queue is full.
    fn log_full_queue(&self, account: AccountId) {
        if let Some(suppressed) = self.suppressed(ThrottledProblem::QueueFull(account)) {
            tracing::warn!(
                %account, suppressed,
                "the outgoing queue of the account is full; the message is kept and nothing is sent"
            );
        }
    }

    /// Logs that a script's mail cannot be sent because no smarthost is configured.
    fn log_missing_smarthost(&self) {
        if let Some(suppressed) = self.suppressed(ThrottledProblem::NoSmarthost) {
            tracing::warn!(
                suppressed,
                "a script sends mail but no smarthost is configured; nothing is sent or queued, and the account keeps \
                 the incoming message (set \
                 `submission.smarthost`)"
            );
        }
    }

    /// Registers the metrics of outgoing mail.
    pub fn measure(self: &Arc<Self>, meter: &Meter) {
        let Self { recipients, returned, .. } = &**self;
        // Exported from the start, so that the first increase is visible.
        let counter = |name| meter.u64_counter(name).build();
        returned.get_or_init(|| counter("facteur_outgoing_returned")).add(0, &[]);
        let recipients = recipients.get_or_init(|| counter("facteur_outgoing_recipients"));
        for outcome in status::LABELS {
            recipients.add(0, &[KeyValue::new("outcome", outcome)]);
        }
        let outbox = Arc::clone(self);
        meter
            .u64_observable_gauge("facteur_outgoing_waiting")
            .with_callback(move |observer| observer.observe(outbox.outgoing_waiting().0, &[]))
            .build();
        let outbox = Arc::clone(self);
        meter
            .f64_observable_gauge("facteur_outgoing_age")
            .with_callback(move |observer| observer.observe(outbox.outgoing_waiting().1.as_secs_f64(), &[]))
            .build();
        let outbox = Arc::clone(self);
        meter
            .u64_observable_gauge("facteur_outgoing_held")
            .with_callback(move |observer| observer.observe(outbox.is_holding_mail().into(), &[]))
            .build();
        let outbox = Arc::clone(self);
        meter
            .f64_observable_gauge("facteur_outgoing_stalled")
            .with_callback(move |observer| observer.observe(outbox.stalled_for().as_secs_f64(), &[]))
            .build();
    }

    /// Returns for how long the smarthost has failed to take this node's mail.
    #[must_use]
    pub fn stalled_for(&self) -> Duration {
        let (waiting, _) = self.schedule.waiting(|group| self.store.replication().leads(group));
        let mut stall = self.stall.lock();
        if waiting == 0 {
            stall.forget_queued();
        }
        stall.duration(self.store.steady_now())
    }

    /// Returns whether mail can leave at all.
    #[must_use]
    pub fn has_smarthost(&self) -> bool {
        self.smarthost.is_some()
    }

    /// Returns the maximum size of a submitted message, as the smarthost last announced it to this node (RFC 1870 §4). It applies
    /// to the content as it is queued: the queue adds no header field to a submission.
    ///
    /// Returns `None` if the smarthost has no limit, or this node has sent nothing recently.
    #[must_use]
    pub fn message_bytes_max(&self) -> Option<u64> {
        self.size_limit.bytes_max(self.store.steady_now())
    }

    /// Returns the number of queued messages and the age of the oldest in a queue with mail for the smarthost. A full mailbox is no outage.
    #[must_use]
    pub fn outgoing_waiting(&self) -> (u64, Duration) {
        let leads = |group| self.store.replication().leads(group);
        let (waiting, oldest) = self.schedule.waiting(leads);
        let waiting = waiting + self.local_schedule.waiting_outside(&self.schedule, leads);
        let now = self.store.steady_now();
        let age = oldest.map_or(0, |oldest| now.0.saturating_sub(oldest.0));
        (waiting, Duration::from_millis(age))
    }

    /// Sends outgoing mail until the token is cancelled. The router reaches accounts whose leader changed while their
    /// mail was being sent.
    pub fn run<'a>(
        &'a self,
        due: &'a AllQueuesDue,
        router: &'a AccountRouter,
        stop: &'a CancellationToken,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (found, queues) = mpsc::channel(FOUND_MAX);
            let finding = async {
                tokio::join!(find_queues(&self.store, &due.outgoing, found), self.schedule_found(queues))
            };
            let senders = (0..self.options.senders).map(|_| {
                futures::future::join(self.run_sender(router, stop), self.run_local_sender(router, stop))
            });
            let shutdown_deadline = async {
                stop.cancelled().await;
                tokio::time::sleep(SHUTDOWN_GRACE).await;
            };
            // All branches are cancel-safe: mail whose result was not committed is sent again.
            tokio::select! {
                _ = finding => {}
                _ = futures::future::join_all(senders) => {}
                () = shutdown_deadline => {}
            }
        })
    }

    async fn schedule_found(&self, mut found: mpsc::Receiver<AccountQueue>) {
        while let Some(queue) = found.recv().await {
            for (route, schedule) in
                [(Route::Smarthost, &self.schedule), (Route::Local, &self.local_schedule)]
            {
                if let Some(queue_status) = self.queue_status(queue, route).await {
                    schedule.found(queue, queue_status);
                }
            }
        }
    }

    /// Returns when a queue is next due, or `None` if it is empty or held, or another node leads it.
    async fn queue_status(&self, queue: AccountQueue, route: Route) -> Option<QueueStatus> {
        match self.outgoing_in(queue, route).await {
            Ok(found) => found.map(|found| QueueStatus {
                due: self.due_within_budget(queue, &found.next),
                ..QueueStatus::from(&found)
            }),
            Err(error) => {
                tracing::info!(account = %queue.account, %error, "failed to read an outgoing queue; will retry");
                let now = self.store.steady_now();
                Some(QueueStatus {
                    pool: SenderPool::Main,
                    due: now.after(BACKOFF.pause(0)),
                    waiting: 0,
                    oldest: now,
                })
            }
        }
    }

    /// Returns the state of a queue, if this node leads it. A [held](Hold) queue sends nothing to the smarthost.
    async fn outgoing_in(
        &self,
        queue: AccountQueue,
        route: Route,
    ) -> Result<Option<OutgoingQueue>, StoreError> {
        let query = move |rows: &dyn ReadRows| {
            let hold = if route == Route::Smarthost { Hold::read(rows)? } else { Hold::None };
            if hold == Hold::InForce {
                return Ok(None);
            }
            let mut found = read::outgoing_queue(rows, route)?;
            if let Some(found) = &mut found {
                hold.discount(&mut found.next);
            }
            Ok(found)
        };
        let found = self.store.query_group(queue.group, Subject::Account(queue.account), query);
        match found.await {
            Ok(None) | Err(StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => {
                if route == Route::Smarthost {
                    self.limited.lock().remove(&queue.account);
                    self.stall.lock().forget(queue.account, None);
                }
                Ok(None)
            }
            Ok(Some(mut found)) => {
                let now = self.store.steady_now();
                if found.next.due
                    > now.after(self.options.pause_max.max(PAUSE_PLAUSIBLE)).after(CLOCK_ERROR_MAX)
                {
                    found.next.due = found.next.mail.earliest(now);
                }
                self.discount_hold(&mut found.next);
                match route {
                    Route::Smarthost => {
                        Box::pin(self.pass_over_waiting(queue.account, found)).await.map(Some)
                    }
                    Route::Local => Ok(Some(found)),
                }
            }
            Err(error) => Err(error),
        }
    }

    /// Sends messages one at a time, earliest due first, until the token is cancelled. The connection is reused while
    /// there is more to send.
    async fn run_sender(&self, router: &AccountRouter, stop: &CancellationToken) {
        let mut connection = None::<Box<dyn Connection>>;
        let mut failures = 0_u32;
        while !stop.is_cancelled() {
            let kept = connection.as_ref().map_or(Duration::MAX, |_| IDLE_TIMEOUT);
            let next = self.schedule.next(|| self.store.steady_now());
            let next = stop.run_until_cancelled(tokio::time::timeout(kept, next));
            let Some(Ok(queue)) = next.await else {
                if let Some(connection) = connection.take() {
                    connection.quit().await;
                }
                continue;
            };
            let sent = self.send_next(router, queue, &mut connection).await;
            let queue_status = self.queue_status(queue, Route::Smarthost).await;
            let schedule = &self.schedule;
            schedule.release(queue, queue_status, self.store.steady_now());
            let Err(send_error) = sent else {
                failures = 0;
                continue;
            };
            self.log_send_failure(&send_error);
            let pause = tokio::time::sleep(BACKOFF.pause(failures));
            failures += 1;
            let _ = stop.run_until_cancelled(pause).await;
        }
    }
}
