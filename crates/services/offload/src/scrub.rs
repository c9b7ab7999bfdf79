//! Finds missing and damaged objects, and replaces their packs with the help of the backup.

use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::offload::{PackId, PackState};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use packs::mail::open;

use crate::error::OffloadError;
use crate::offloader::{Offloader, Owner};
use crate::options::OffloadTimes;
use crate::plan::{Source, live_packs};
use crate::run::Tally;

/// The backup, which holds every body whether or not it is offloaded.
pub trait SavedBodies: Send + Sync + 'static {
    /// Saves all that a group which this node leads has applied. Fails with a clause that says why it has no working backup.
    fn catch_up(&self, group: GroupId) -> BoxFuture<'_, Result<(), String>>;

    /// Returns bodies of an account as they were stored; `None` for those that it lacks.
    fn bodies<'a>(
        &'a self,
        account: AccountId,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, StoreError>>;
}

/// Returns whether a run at this time scrubs a pack. The random end of its ID gives it one run in each period, so no state is needed.
pub(crate) fn is_due(id: PackId, now: Timestamp, times: OffloadTimes) -> bool {
    let pause = times.run_pause.as_millis().max(1);
    let runs = (times.scrub_period.as_millis() / pause).max(1);
    u128::from_be_bytes(id.0) % runs == u128::from(now.0) / pause % runs
}

impl Offloader {
    /// Verifies some packs of an account, and replaces the damaged ones. That includes damage to a dead body, which the account may
    /// reference again at any time.
    pub(crate) async fn scrub(
        &self,
        owner: Owner,
        is_chosen: impl Fn(PackId) -> bool + Send + 'static,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let (mut outcome, account) = (Ok(()), owner.1);
        let (chosen, all) = self
            .query(owner, move |rows| {
                Ok((live_packs(rows, &is_chosen)?, read::packs(rows)?))
            })
            .await?;
        let is_live = |id| {
            all.iter()
                .any(|pack| pack.id == id && matches!(pack.state, PackState::Live(_)))
        };
        self.forget_damage(account, |id| !is_live(id));
        for (pack, _) in chosen {
            self.check_claim().await?;
            let (id, contents) = (pack.id, pack.contents.clone());
            let frames = self.read_frames(owner, id, &contents).await?;
            let verify =
                move || open((id, &contents.key), (0, &contents.bodies), frames).all(|body| body.is_some());
            tally.lock().verified += 1;
            if self.store.content_pool().run(verify).await? {
                self.forget_damage(account, |damaged| damaged == id);
                continue;
            }
            tracing::error!(account = %owner.1, pack = %id, "an object of offloaded mail is missing or damaged; repairing it");
            match self.write_pack(owner, Source::Packs(vec![pack])).await {
                Ok(_) => {
                    tally.lock().repaired += 1;
                    self.forget_damage(account, |damaged| damaged == id);
                }
                Err(error @ OffloadError::Damaged(..)) => {
                    self.state.lock().damaged.insert((account, id));
                    tally.lock().fail(error.to_string());
                    outcome = Err(error);
                }
                Err(error) => return Err(error),
            }
        }
        outcome
    }

    pub(crate) fn forget_damage(&self, account: AccountId, is_over: impl Fn(PackId) -> bool) {
        for id in self.damaged_packs(account).filter(|id| is_over(*id)) {
            self.state.lock().damaged.remove(&(account, id));
        }
    }

    /// Scrubs the packs that readers could not use. One that is not repaired comes back with its next reader. Never returns.
    pub(crate) async fn scrub_suspects(&self) {
        loop {
            tokio::time::sleep(self.options.times.claim_interval / 12).await;
            for (account, suspect) in self.store.take_suspect_packs() {
                let (owner, _turn) = ((self.store.group_of(account), account), self.turn.lock().await);
                if self.store.replication().leads(owner.0)
                    && let Err(error) = self
                        .scrub(owner, move |id| id == suspect, &Tally::default())
                        .await
                {
                    tracing::error!(%account, pack = %suspect, %error, "failed to verify or repair offloaded mail");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pack_is_due_once_in_a_period() {
        let times = OffloadTimes::default();
        for id in [PackId::new(1, [7; 12]), PackId::new(2, [200; 12])] {
            let days = (0..180).map(|day| Timestamp(1_700_000_000_000).after(times.run_pause * day));
            assert_eq!(days.filter(|now| is_due(id, *now, times)).count(), 2);
        }
    }
}
