//! One restore at a time for each account, through whichever node. Two at once would both find a message missing, and both
//! store it.
//!
//! The lease is a tracking record of the account, as Sieve's `duplicate` writes: it is replicated, it expires, and it is
//! applied as a compare-and-set.

use std::time::Duration;

use mailstore::command::{Command, MessageCommand, NewDelivery};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};
use throttle::Backoff;
use tokio::time::{Instant, sleep, timeout_at};

use super::Restorer;
use super::target::Target;
use crate::service::PROGRESS_INTERVAL;

/// The keys of Sieve's records are hashes, so none equals this one.
pub(super) const LEASE_KEY: TrackingKey = TrackingKey(*b"lease of restore");

/// How long the lease of an interrupted restore delays the next one.
const LEASE_DURATION: Duration = Duration::from_secs(30);
/// How long the holder relies on its lease. The rest allows for clock skew and for writes in flight.
const TRUSTED_DURATION: Duration = Duration::from_secs(25);
/// Each write, even a rejected one, restarts the holder's copy of the account's rows, so writes must be rare.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

const WAITING: &str = "waiting for another restore of the account, or up to 30 s for an interrupted one";

/// The exclusive right to restore into an account.
pub(super) struct RestoreLease<'a> {
    restorer: &'a Restorer,
    account: AccountId,
    /// When the last successful write was sent.
    renewed: Instant,
}

impl<'a> RestoreLease<'a> {
    /// Waits for the lease, and reports progress meanwhile so that the client keeps waiting.
    pub(super) async fn acquire(
        restorer: &'a Restorer,
        account: AccountId,
        target: &mut Target,
    ) -> Result<Self, StoreError> {
        let mut lease = Self { restorer, account, renewed: Instant::now() };
        let mut pauses = 0;
        while !lease.extend(false).await? {
            tracing::debug!(%account, "waiting for another restore of the account");
            target.report_waiting(WAITING).await?;
            sleep(Backoff::new(PROGRESS_INTERVAL, RENEWAL_INTERVAL).pause(pauses)).await;
            pauses += 1;
        }
        Ok(lease)
    }

    /// Runs `work`, then releases the lease, unless `work` returns that it has done so. Cancels `work` if the lease cannot be renewed.
    pub(super) async fn hold(
        mut self,
        work: impl Future<Output = Result<bool, StoreError>>,
    ) -> Result<(), StoreError> {
        // A restore can be cancelled at any point, and repeating it resumes it.
        let outcome = tokio::select! {
            biased;
            error = self.renew_until_lost() => return Err(error),
            outcome = work => outcome,
        };
        if outcome != Ok(true)
            && let Err(error) = self.write(Timestamp(0), true).await
        {
            tracing::debug!(account = %self.account, %error, "failed to release the restore lease; it will expire");
        }
        outcome.map(drop)
    }

    async fn renew_until_lost(&mut self) -> StoreError {
        loop {
            let deadline = self.renewed + TRUSTED_DURATION;
            let renewal = async {
                sleep(RENEWAL_INTERVAL).await;
                // An account at its limit of tracking records evicts the lease.
                Ok::<_, StoreError>(self.extend(true).await? || self.extend(false).await?)
            };
            match timeout_at(deadline, renewal).await {
                Ok(Ok(true)) => {}
                Ok(Err(error)) => tracing::debug!(%error, "failed to renew the restore lease; retrying"),
                Ok(Ok(false)) | Err(_) => {
                    return StoreError::unavailable("the restore's lease on the account expired");
                }
            }
        }
    }

    async fn extend(&mut self, is_held: bool) -> Result<bool, StoreError> {
        let sent = Instant::now();
        let now = self.restorer.service.backups.store.steady_now();
        let is_written = self.write(now.after(LEASE_DURATION), is_held).await?;
        if is_written {
            self.renewed = sent;
        }
        Ok(is_written)
    }

    /// Sets the expiry time. Returns false, without effect, if `was_known` does not match whether the lease is held.
    async fn write(&self, until: Timestamp, was_known: bool) -> Result<bool, StoreError> {
        let command = Command::Message(MessageCommand::Deliver(NewDelivery {
            tracking_records: vec![TrackingRecord { key: LEASE_KEY, until, was_known }],
            ..NewDelivery::default()
        }));
        match self.restorer.service.router.restore_part(self.account, command).await {
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => Ok(false),
            written => written.map(|()| true),
        }
    }
}
