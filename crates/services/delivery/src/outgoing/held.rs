//! Holds the queued mail that another cluster also has: the original of this copy, or the source of a restore.

use std::time::Duration;

use futures::future::BoxFuture;
use mailstore::command::{Command, Subject};
use mailstore::outgoing::{Outgoing, OutgoingCommand};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};

use super::{Outbox, ThrottledProblem};

/// How long postponed mail waits. The mail behind it leaves meanwhile.
const PAUSE: Duration = Duration::from_secs(30);
const HELD: &str = "held: another cluster may send it; see `facteur doctor`";

/// Knows whether this cluster may be a copy.
pub trait CopyCheck: Send + Sync {
    /// Returns whether a copy of this cluster may also have mail that was queued at this time.
    fn may_share_mail(&self, queued: Timestamp) -> BoxFuture<'_, bool>;
}

impl Outbox {
    /// Returns whether another cluster has this entry in its queue too, so that its recipients could get it twice.
    pub(super) async fn may_be_sent_elsewhere(&self, outgoing: &Outgoing) -> bool {
        let known = self.store.replication().known_topology();
        let restored_until = known.and_then(|known| known.backup.restored_mail_until);
        // A restore queues mail without its fallback copy, which tells it from the mail that this cluster has queued.
        let is_restored = outgoing.mail.fallback.is_none() && Some(outgoing.created) <= restored_until;
        is_restored || self.copy_check.may_share_mail(outgoing.created).await
    }

    /// Postpones an entry that another cluster may send, and returns whether it is one.
    pub(super) async fn hold_for_other_cluster(
        &self,
        account: AccountId,
        outgoing: &Outgoing,
    ) -> Result<bool, StoreError> {
        if !self.may_be_sent_elsewhere(outgoing).await {
            return Ok(false);
        }
        *self.last_held.lock() = Some(self.store.steady_now());
        if let Some(suppressed) = self.suppressed(ThrottledProblem::Held) {
            tracing::warn!(%account, suppressed, "holding outgoing mail that another cluster may send, until `facteur backup claim`");
        }
        self.postpone(account, outgoing, HELD).await.map(|()| true)
    }

    /// Makes an entry wait without counting an attempt.
    pub(super) async fn postpone(
        &self,
        account: AccountId,
        outgoing: &Outgoing,
        reason: &str,
    ) -> Result<(), StoreError> {
        let postpone = OutgoingCommand::RecordAttempt {
            number: outgoing.number,
            attempts: outgoing.attempts,
            due: self.store.steady_now().after(PAUSE),
            last_result: Some(reason.to_owned()),
        };
        self.store.propose_for(Subject::Account(account), None, Command::Outgoing(postpone)).await.map(drop)
    }

    /// Begins an entry's lifetime no earlier than the last claim, which may have ended its hold.
    pub(super) fn discount_hold(&self, outgoing: &mut Outgoing) {
        if let Some(known) = self.store.replication().known_topology() {
            outgoing.lifetime_start = outgoing.lifetime_start.max(known.backup.claim);
        }
    }

    /// Returns whether due mail is being held.
    #[must_use]
    pub fn is_holding_mail(&self) -> bool {
        self.last_held.lock().is_some_and(|held| self.store.steady_now() < held.after(4 * PAUSE))
    }
}
