//! Retry deadline and backoff for one call.

use std::time::Duration;

use mailstore::ids::SessionId;
use mailstore::{AccountId, GroupId, Outage, StoreError};
use throttle::{Backoff, Wait, WaitLog};
use tokio::time::Instant;

use crate::deferral::AWAITED;
use crate::group_gate::Subscription;
use crate::lanes::Work;
use crate::request_limiter::LoginStep;

/// How long an outage may last before reads of another user's account no longer wait for its end. That is enough for an election. Clients
/// send such reads between those for their own mail: Roundcube sends three for one click, and mbsync gives up after 20 seconds.
const GUEST_PATIENCE: Duration = Duration::from_secs(10);

/// How long a call is retried before it fails as unavailable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RetryPolicy {
    /// Overall deadline.
    pub total: Duration,
    /// Initial backoff. It doubles, with jitter, after each round in which all nodes failed.
    pub pause_min: Duration,
    /// Maximum backoff.
    pub pause_max: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            total: Duration::from_secs(30),
            pause_min: Duration::from_millis(20),
            pause_max: Duration::from_millis(500),
        }
    }
}

/// Returns whether the call may succeed on another node or on a retry within its deadline.
pub(crate) fn should_retry(error: &StoreError) -> bool {
    (error.is_retryable() && *error != AWAITED) || matches!(error, StoreError::NotLeader { .. })
}

/// Returns why no replica of a group served a call, from the failures of the last round. Redirects are not among them.
pub(crate) fn group_unavailable(group: GroupId, failures: &[(String, StoreError)]) -> StoreError {
    let group = group.0;
    let (silent, responded): (Vec<_>, Vec<_>) = failures.iter().partition(|(_, error)| is_no_response(error));
    let mut silent: Vec<&str> = silent.iter().map(|(node, _)| node.as_str()).collect();
    silent.sort_unstable();
    let silent = (!silent.is_empty()).then(|| format!("no response from {}", silent.join(", ")));
    let cause = match (responded.first(), silent) {
        (None, None) => format!("group {group} has no leader yet"),
        (None, Some(silent)) => format!("group {group} has no leader yet ({silent})"),
        (Some((node, error)), silent) => {
            let cause = match error {
                StoreError::Unavailable(cause) => cause.to_string(),
                StoreError::Overloaded => "overloaded".to_owned(),
                _ => "its slots are moving".to_owned(),
            };
            let silent = silent.map(|silent| format!("; {silent}")).unwrap_or_default();
            format!("group {group}: {cause} ({node}){silent}")
        }
    };
    StoreError::Unavailable(cause.into())
}

/// Returns whether an error means that the node did not respond.
pub(crate) fn is_no_response(error: &StoreError) -> bool {
    matches!(error, StoreError::Unavailable(Outage::Unreachable) | StoreError::OutcomeUnknown)
}

/// The retry state of one call.
pub struct Attempts {
    deadline: Instant,
    /// How long after the deadline a request in flight may still be answered.
    overtime: Duration,
    pauses: u32,
    retry_policy: RetryPolicy,
    /// The calling session, if any.
    session: Option<SessionId>,
    /// Set if the caller is a newcomer, whose requests can be shed.
    pub(crate) login_step: Option<LoginStep>,
    /// The lane in which the call waits at a busy node, and whose turn it takes.
    pub(crate) work: Option<(Work, AccountId)>,
    /// Whether the node responds quickly unless it is busy.
    pub(crate) is_light: bool,
    /// Whether the node lets the call wait while it is busy.
    pub(crate) is_delivery: bool,
    /// Set if the call waits at its group's gate.
    pub(crate) subscription: Option<Subscription>,
    /// Whether only a leader with a quorum serves the call, so that an answer shows that its group is available.
    pub(crate) needs_quorum: bool,
    /// When the call began, if it concerns another user's account.
    guest_since: Option<Instant>,
    /// Set if no person waits for the call.
    is_unattended: bool,
    /// Counts the call if its retries take long or fail.
    waits: WaitLog,
    is_long: bool,
}

impl Attempts {
    pub(crate) fn new(retry_policy: RetryPolicy, waits: WaitLog) -> Self {
        Self {
            deadline: Instant::now() + retry_policy.total,
            overtime: Duration::ZERO,
            pauses: 0,
            retry_policy,
            session: None,
            login_step: None,
            work: None,
            is_light: false,
            is_delivery: false,
            subscription: None,
            needs_quorum: true,
            guest_since: None,
            is_unattended: false,
            waits,
            is_long: false,
        }
    }

    /// Attributes the attempts to a session.
    pub(crate) fn of_session(self, session: SessionId) -> Self {
        Self { session: Some(session), ..self }
    }

    /// Makes these the attempts of a call that concerns another user's account.
    pub(crate) fn of_guest(self) -> Self {
        Self { guest_since: Some(Instant::now()), ..self }
    }

    /// Returns when a guest's call stops waiting for a leader, given the start of the group's outage.
    pub(crate) fn end_of_patience(&self, down_since: Option<Instant>) -> Option<Instant> {
        let since = self.guest_since?;
        Some(down_since.unwrap_or(since).min(since) + GUEST_PATIENCE)
    }

    /// Makes these the attempts of a call for which no person waits, so that its waits are not counted.
    pub(crate) fn unattended(self) -> Self {
        Self { is_unattended: true, waits: WaitLog::default(), ..self }
    }

    /// Makes these the attempts of a call that any replica answers from its memory.
    pub(crate) fn without_quorum(self) -> Self {
        Self { needs_quorum: false, ..self }
    }

    /// Makes these the attempts of a subscription.
    pub(crate) fn of_subscription(self, kind: Subscription) -> Self {
        Self { subscription: Some(kind), ..self.unattended() }
    }

    /// Makes these the attempts of a delivery, for which no person waits. The last one may still wait for its turn at the node. Abandoning
    /// it would defer a message that is then stored, and so duplicate it.
    pub(crate) fn of_delivery(self) -> Self {
        Self { is_delivery: true, overtime: self.retry_policy.total * 5 / 6, ..self.unattended() }
    }

    /// Returns the log for this call's waits at a node: the node's own, if a person waits.
    pub(crate) fn log_at(&self, of_node: &WaitLog) -> WaitLog {
        if self.is_unattended { &self.waits } else { of_node }.clone()
    }

    pub(crate) fn in_lane(self, work: Work, account: AccountId) -> Self {
        Self { work: Some((work, account)), ..self }
    }

    pub(crate) fn with_overtime(self, overtime: Duration) -> Self {
        Self { overtime, ..self }
    }

    /// Returns when a request in flight is abandoned.
    pub(crate) fn response_deadline(&self) -> Instant {
        self.deadline + self.overtime
    }

    /// Returns whether the node may take long by the nature of the request.
    pub(crate) fn has_overtime(&self) -> bool {
        !self.overtime.is_zero()
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        self.session
    }

    /// Returns the deadline of the call.
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Extends the deadline by time that was not spent waiting for the storage.
    pub(crate) fn extend(&mut self, time: Duration) {
        self.deadline += time;
    }

    /// Returns the longest time that the next pause takes.
    pub(crate) fn backoff(&self) -> Duration {
        Backoff::new(self.retry_policy.pause_min, self.retry_policy.pause_max).pause(self.pauses)
    }

    /// Sleeps for half of the current backoff plus the fraction `jitter` of the other half.
    ///
    /// # Errors
    /// When the sleep would reach the deadline.
    pub(crate) async fn pause(&mut self, jitter: f64) -> Result<(), StoreError> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        if !self.is_long && self.retry_policy.total.saturating_sub(left) >= WaitLog::LONG {
            self.is_long = true;
            self.waits.record(Wait::Long);
        }
        let pause = self.backoff();
        if pause >= left {
            self.waits.record(Wait::TimedOut);
            return Err(StoreError::unavailable("timed out waiting for a leader"));
        }
        tokio::time::sleep(pause.mul_f64(0.5 + 0.5 * jitter)).await;
        self.pauses += 1;
        Ok(())
    }
}
