//! Fetches the blobs that rows in arriving slots reference. Blobs are stored per group, so every replica of the target
//! needs its own copy from a node of the source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Follower, Group, MailMachine, ReplicaId, mail_subject};
use futures::{StreamExt, stream};
use mailstore::command::Subject;
use mailstore::{AccountId, BlobId, Outage, StoreError};
use mailstore_engine::read;
use rpc::{ContentProgress, FetchPurpose, SlotMove};
use tokio::time::Instant;

use crate::replicas::Replicas;
use crate::stored_content::FetchFailure;

/// How long a replica waits to apply committed entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Time budget of one call for scanning and fetching.
const FETCH_TIME_MAX: Duration = Duration::from_secs(3);
/// Maximum concurrent blob fetches.
const FETCHES_MAX: usize = 4;

/// The scan state of one move.
#[derive(Default)]
pub(super) struct ArrivalScan {
    /// The replica whose rows were scanned.
    replica: ReplicaId,
    /// For each account, the index of the last entry that had changed it when it was scanned.
    accounts: BTreeMap<AccountId, u64>,
    /// Referenced blobs that were missing.
    missing: BTreeSet<BlobId>,
}

impl Replicas {
    /// See [`rpc::SlotControl::fetch_slot_content`].
    pub(super) async fn fetch_arriving(
        &self,
        slots: &SlotMove,
        upto: u64,
        purpose: FetchPurpose,
    ) -> Result<ContentProgress, StoreError> {
        let until = Instant::now() + FETCH_TIME_MAX;
        let group = self.group(slots.to)?;
        let mut watch = group.watch();
        let applied = watch.wait_for(|status| status.applied.is_some_and(|applied| applied.index >= upto));
        let applied = tokio::time::timeout(APPLY_TIMEOUT, applied).await.is_ok();
        let scan = self.slot_work().scans(slots.to, slots.moving);
        let mut scan = scan.lock().await;
        if scan.replica != group.replica() {
            *scan = ArrivalScan { replica: group.replica(), ..ArrivalScan::default() };
        }
        let all = self.scan_arriving(&group, slots, &mut scan, until).await?;
        self.fetch_missing_of(slots, &mut scan, purpose, until).await;
        Ok(ContentProgress { is_scanned: applied && all, missing: scan.missing.len() as u64 })
    }

    /// Scans the accounts changed since their last scan. Returns whether it finished before the deadline.
    async fn scan_arriving(
        &self,
        group: &Arc<Group<MailMachine>>,
        slots: &SlotMove,
        scan: &mut ArrivalScan,
        until: Instant,
    ) -> Result<bool, StoreError> {
        let settled = async || {
            let settled = group.stable_rows().await;
            settled.map_err(|error| self.store_error(&error))
        };
        let unsettled = StoreError::from(Outage::ReplicaBehind);
        let before = settled().await?.ok_or_else(|| unsettled.clone())?;
        let found = self.subjects_in(group, slots.slots.clone(), |_| Ok(())).await?;
        let mut seen = Vec::new();
        let mut missing = BTreeSet::new();
        let mut all = true;
        for (subject, index, ()) in found {
            let Subject::Account(account) = subject else {
                continue;
            };
            if scan.accounts.get(&account) == Some(&index) {
                continue;
            }
            if Instant::now() >= until {
                all = false;
                break;
            }
            if seen.is_empty() {
                self.announce_arrival(slots.to).await?;
            }
            let follower = Follower { id: slots.moving.0, since: scan.accounts.get(&account).copied() };
            let (index, named) = self.blobs_of_changes(group, account, follower).await?;
            missing.extend(self.missing_among(slots.to, named).await?);
            seen.push((account, index));
        }
        // The replica may have been restarted after a failure, or a snapshot may have replaced the rows.
        let same = Arc::ptr_eq(group, &self.group(slots.to)?);
        if !same || settled().await?.is_none_or(|after| after.snapshot != before.snapshot) {
            return Err(unsettled);
        }
        scan.accounts.extend(seen);
        scan.missing.extend(missing);
        Ok(all)
    }

    /// Returns at least the blobs that an account has come to reference since the follower's last scan, and the account's index now.
    async fn blobs_of_changes(
        &self,
        group: &Group<MailMachine>,
        account: AccountId,
        follower: Follower,
    ) -> Result<(u64, Vec<BlobId>), StoreError> {
        let subject = mail_subject(&Subject::Account(account));
        let found = group.read_changes(subject, follower, |index, rows, changed| {
            let mut found = Vec::new();
            let visit = &mut |blob| found.push(blob);
            match changed {
                Some(keys) => read::local_blobs_of_changes(rows, keys, visit),
                None => read::local_blobs(rows, visit),
            }
            .map(|()| (index.unwrap_or(0), found))
        });
        Ok(found.await.map_err(|error| self.store_error(&error))??)
    }

    async fn fetch_missing_of(
        &self,
        slots: &SlotMove,
        scan: &mut ArrivalScan,
        purpose: FetchPurpose,
        until: Instant,
    ) {
        let from = slots.from;
        let to = slots.to;
        let missing: Vec<BlobId> = scan.missing.iter().copied().collect();
        let fetches = stream::iter(missing).map(|blob| async move {
            if Instant::now() >= until {
                return (blob, None);
            }
            let fetched = self.content().fetch_copy(to, blob, from, purpose).await;
            let size = self.content().size_of(to, blob).ok().flatten().unwrap_or(0);
            self.throttle_fetch(size).await;
            (blob, Some(fetched))
        });
        let mut fetches = std::pin::pin!(fetches.buffer_unordered(FETCHES_MAX));
        // Without the source's placement, this node has asked nobody.
        let knows_source = self.placement().groups.contains_key(&from);
        while let Some((blob, fetched)) = fetches.next().await {
            match fetched {
                Some(Ok(())) => {
                    scan.missing.remove(&blob);
                }
                // It may have been expunged. Otherwise the backfill reports it, as it did in the source.
                Some(Err(FetchFailure::Lost)) if knows_source => {
                    scan.missing.remove(&blob);
                }
                Some(Err(_)) => {
                    tracing::debug!(group = to.0, %blob, "failed to fetch a blob of a moving account")
                }
                None => {}
            }
        }
    }
}
