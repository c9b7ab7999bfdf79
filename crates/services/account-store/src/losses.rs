//! What readers learn about bodies that they cannot read. The node examines those in the background.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::OptionFuture;
use mailstore::{BlobId, Rejection, StoreError};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::offloaded::Fetched;
use crate::owner::Owner;
use crate::store::AccountStore;

/// Readers wait for an examination only while it is younger than this. Later ones find its result.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a finding holds: that a body is lost, and that it may not be.
const LOST_FOR: Duration = Duration::from_mins(10);
const UNKNOWN_FOR: Duration = Duration::from_secs(10);
/// Maximum number of remembered bodies, and of those that are read from the backup at once.
const BODIES_MAX: usize = 100_000;
const BATCH_BODIES: usize = 16;

/// What is known of a body that could not be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    /// The body may return.
    Unknown,
    /// The body is on the replicas again.
    Restored,
    /// No replica, bucket or backup has the body.
    Lost,
}

/// The bodies that are being examined, and the recent findings.
#[derive(Default)]
pub struct Losses {
    state: Mutex<State>,
    requested: Notify,
    examined: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    /// Since when each has waited.
    queued: BTreeMap<(Owner, BlobId), Instant>,
    /// Until when each holds.
    findings: BTreeMap<(Owner, BlobId), (Finding, Instant)>,
}

impl Losses {
    /// Returns what is known of a body that the leader has just failed to read, after a short wait for its examination.
    async fn finding(&self, owner: Owner, blob: BlobId) -> Finding {
        let mut examined = self.examined.subscribe();
        loop {
            let oldest = {
                let mut state = self.state.lock();
                match state.findings.get(&(owner, blob)) {
                    Some((finding, until)) if *until > Instant::now() => return *finding,
                    _ if state.queued.len() >= BODIES_MAX => return Finding::Unknown,
                    _ => state.queued.entry((owner, blob)).or_insert_with(Instant::now),
                };
                state.queued.values().copied().fold(Instant::now(), Instant::min)
            };
            self.requested.notify_one();
            if timeout_at(oldest + WAIT_MAX, examined.changed()).await.is_err() {
                return Finding::Unknown;
            }
        }
    }

    /// Returns some bodies of the account that has waited longest.
    #[must_use]
    pub fn next(&self) -> Option<(Owner, Vec<BlobId>)> {
        let queued = &self.state.lock().queued;
        let (first @ (owner, _), _) = queued.iter().min_by_key(|(_, since)| **since)?;
        let own = queued.range(first..).take_while(|((other, _), _)| other == owner);
        Some((*owner, own.take(BATCH_BODIES).map(|((_, blob), _)| *blob).collect()))
    }

    /// Waits until a reader asks about a body.
    pub async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Records the results of an examination, and wakes the readers.
    pub fn record(&self, owner: Owner, findings: impl Iterator<Item = (BlobId, Finding)>) {
        let state = &mut *self.state.lock();
        let now = Instant::now();
        if state.findings.len() >= BODIES_MAX {
            state.findings.clear();
        }
        for (blob, finding) in findings {
            let holds = if finding == Finding::Lost { LOST_FOR } else { UNKNOWN_FOR };
            state.queued.remove(&(owner, blob));
            state.findings.insert((owner, blob), (finding, now + holds));
        }
        self.examined.send_replace(());
    }
}

impl AccountStore {
    /// Refines the outcome of fetching a body for a client, once the body has been looked for everywhere.
    ///
    /// # Errors
    /// [`Rejection::ContentLost`] if it is lost, and the given error while it may return.
    pub async fn examined(
        &self,
        owner: Owner,
        blob: BlobId,
        fetched: Result<Fetched, StoreError>,
    ) -> Result<Fetched, StoreError> {
        let may_be_lost = match &fetched {
            Err(StoreError::ContentUnavailable) => true,
            Err(StoreError::OffloadUnavailable) => {
                self.replication().leads(owner.group) && self.is_absent_from_bucket(blob)
            }
            Ok(_) | Err(_) => false,
        };
        match OptionFuture::from(may_be_lost.then(|| self.losses().finding(owner, blob))).await {
            Some(Finding::Lost) => Err(Rejection::ContentLost.into()),
            Some(Finding::Restored) => Ok(Fetched::FromReplica),
            Some(Finding::Unknown) | None => fetched,
        }
    }
}
