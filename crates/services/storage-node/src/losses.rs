//! Finds out whether a body that a client cannot read is lost, and brings it back from the backup if only the replicas lack it.
//!
//! A client is disconnected until an unreadable body returns, and gives up on a lost one for good. So a body is lost only once every
//! replica, the bucket and the backup have said that they lack it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::OptionFuture;
use mailstore::ports::store_content;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use offload::Offloader;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};

use crate::node::Node;

/// Readers wait for an examination only while it is younger than this. Later ones find its result.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a finding holds: that a body is lost, and that it may not be.
const LOST_FOR: Duration = Duration::from_mins(10);
const UNKNOWN_FOR: Duration = Duration::from_secs(10);
/// Time limit of an account's examination, which may read the backup's indexes.
const EXAMINATION_TIME_MAX: Duration = Duration::from_mins(10);
/// Maximum number of remembered bodies, and of those that are read from the backup at once.
const BODIES_MAX: usize = 100_000;
const BATCH_BODIES: usize = 16;

type Owner = (GroupId, AccountId);

/// What is known of a body that could not be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Finding {
    /// It may return.
    Unknown,
    /// It is on the replicas again.
    Restored,
    Lost,
}

/// The bodies that are being examined, and the recent findings.
#[derive(Default)]
pub(crate) struct Losses {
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
    pub(crate) async fn finding(&self, owner: Owner, blob: BlobId) -> Finding {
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
    fn next(&self) -> Option<(Owner, Vec<BlobId>)> {
        let queued = &self.state.lock().queued;
        let (first @ (owner, _), _) = queued.iter().min_by_key(|(_, since)| **since)?;
        let own = queued.range(first..).take_while(|((other, _), _)| other == owner);
        Some((
            *owner,
            own.take(BATCH_BODIES).map(|((_, blob), _)| *blob).collect(),
        ))
    }

    fn record(&self, owner: Owner, findings: impl Iterator<Item = (BlobId, Finding)>) {
        let (state, now) = (&mut *self.state.lock(), Instant::now());
        if state.findings.len() >= BODIES_MAX {
            state.findings.clear();
        }
        for (blob, finding) in findings {
            let holds = if finding == Finding::Lost {
                LOST_FOR
            } else {
                UNKNOWN_FOR
            };
            state.queued.remove(&(owner, blob));
            state.findings.insert((owner, blob), (finding, now + holds));
        }
        self.examined.send_replace(());
    }
}

impl Node {
    /// Examines the bodies that readers ask about, one account at a time. Never returns.
    pub(crate) async fn examine_losses(&self) {
        loop {
            while let Some((owner, blobs)) = self.losses.next() {
                let examined = timeout(EXAMINATION_TIME_MAX, self.examine(owner, &blobs)).await;
                let found = examined.unwrap_or(Err(StoreError::OutcomeUnknown)).unwrap_or_else(|error| {
                    tracing::warn!(account = %owner.1, %error, "failed to look for unreadable mail in the backup; clients are told to come back");
                    BTreeMap::new()
                });
                let finding = |blob| (blob, found.get(&blob).copied().unwrap_or(Finding::Unknown));
                self.losses.record(owner, blobs.into_iter().map(finding));
            }
            // Also wakes up without a request.
            drop(timeout(LOST_FOR, self.losses.requested.notified()).await);
            self.backups.forget_old_index();
        }
    }

    async fn examine(&self, owner: Owner, blobs: &[BlobId]) -> Result<BTreeMap<BlobId, Finding>, StoreError> {
        let (content, (group, account)) = (self.store.content_store(), owner);
        let (mut findings, mut absent) = (BTreeMap::new(), Vec::new());
        for blob in blobs.iter().copied() {
            if content.is_on_no_replica(group, blob).await {
                absent.push(blob);
            } else if content.has(group, blob) {
                findings.insert(blob, Finding::Restored);
            }
        }
        for (blob, saved) in absent
            .iter()
            .copied()
            .zip(self.backups.bodies(owner, &absent).await?)
        {
            let finding = match (self.store.is_offloaded(owner, blob).await?, saved) {
                // The repair of its pack brings it back.
                (true, Some(_)) => Finding::Unknown,
                (true, None) if !self.is_absent_from_own_bucket(blob).await => Finding::Unknown,
                (false, Some(body)) => {
                    store_content(content.begin(group, body.len() as u64).await?, body).await?;
                    tracing::warn!(%account, %blob, "no replica had a message body; restored it from the backup");
                    Finding::Restored
                }
                (_, None) => {
                    tracing::error!(%account, %blob, "a message body is lost: no replica, bucket or backup has it");
                    Finding::Lost
                }
            };
            findings.insert(blob, finding);
        }
        Ok(findings)
    }

    /// Without the claim, the bucket may be the wrong one, or not refilled yet.
    async fn is_absent_from_own_bucket(&self, blob: BlobId) -> bool {
        let claim = OptionFuture::from(self.offloader().map(Offloader::check_claim));
        claim.await == Some(Ok(())) && self.store.is_absent_from_bucket(blob)
    }
}
