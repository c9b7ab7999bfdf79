//! Establishes that the bucket is this cluster's, and that no copy of the cluster uses it too; see [`BucketClaim`].

use std::sync::Arc;
use std::time::Duration;

use account_store::Owner;
use bytes::Bytes;
use jobs::{JobName, Round, Runner, Schedule};
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::{BlobId, GroupId, StoreError};
use packs::{Bucket, BucketError, ObjectName};
use replicas::random;
use topology::{BucketClaim, ClaimToken, Command};

use crate::error::OffloadError;
use crate::offloader::Offloader;

/// Pause between checks whether the claim is due. Only the leader of group 0 can renew it.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The number of polls for which an operator's command waits for the claim.
const AWAITED_POLLS: u32 = 4;
/// How long a task waits for the backup to find out whether this cluster is a copy.
const COPY_CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause after a failed renewal.
const RETRY_PAUSE: Duration = Duration::from_secs(30);
/// A claim is current for this many intervals. Two clusters that have both stopped renewing it would not notice each other.
const CURRENT_INTERVALS: u32 = 3;
/// The object holds a token and its hash, so that damage does not look like another cluster.
const CLAIM_BYTES: u64 = 24 + 32;

const CONFLICT_TEXT: &str =
    "Two clusters with the same ID use these objects, so neither offloads or deletes.\n";

/// What the bucket holds.
pub(crate) enum Found {
    Nothing,
    Damage,
    Token(ClaimToken),
}

impl Offloader {
    pub(crate) fn spawn_claim(self: &Arc<Self>, runner: &mut Runner) {
        let retry = self.retry_interval().min(RETRY_PAUSE) + self.poll_interval();
        self.spawn(runner, Schedule::new(JobName::OffloadClaim, retry, retry), Self::keep_claim);
    }

    /// Renews the claim if it is due.
    async fn keep_claim(self: Arc<Self>) -> Round {
        let interval = self.options.times.claim_interval;
        let claim = self.known_claim();
        let now = self.store.steady_now();
        let is_fresh = |token: &ClaimToken| {
            now.before(interval) < token.time() && token.time() < now.after(CLOCK_ERROR_MAX)
        };
        let is_recent = claim.found.is_some() && claim.issued.last().is_some_and(is_fresh);
        let is_due = !is_recent && !self.backup.may_be_copy();
        let renewed = if is_due { self.renew_claim().await } else { Ok(()) };
        // The first token counts once it has been read back.
        let is_first =
            is_due && renewed.is_ok() && self.known_claim().found.is_none() && claim.issued.is_empty();
        // Every node but the leader of group 0 gets an error of the store.
        let failure = renewed.err().filter(|error| !matches!(error, OffloadError::Store(_)));
        self.state.lock().claim_failure.clone_from(&failure);
        match failure {
            None if is_first => Ok(Duration::ZERO),
            None | Some(OffloadError::NotClaimedYet) => Ok(self.poll_interval()),
            Some(error) => {
                tracing::error!(%error, "failed to renew the claim to the bucket of offloaded mail");
                Err(error.into())
            }
        }
    }

    /// Replaces the token in the bucket, or marks a conflict if another cluster has issued it.
    async fn renew_claim(&self) -> Result<(), OffloadError> {
        self.current_claim().await?;
        let found = self.read_claim().await?;
        // Read after the bucket: every token that this cluster has written there is in the topology by now.
        let claim = self.current_claim().await?;
        let found = match found {
            Found::Token(token) if claim.knows(token) => Some(token),
            Found::Token(token) if self.is_of_lost_site(token) => None,
            Found::Token(_) => {
                self.put(ObjectName::Conflict, Bytes::from_static(CONFLICT_TEXT.as_bytes())).await?;
                return Err(OffloadError::Conflict);
            }
            Found::Nothing if claim.found.is_some() => return Err(OffloadError::Unclaimed),
            Found::Nothing => {
                self.check_unused().await?;
                // A node without the bucket could not serve old mail, and could not start once the claim exists.
                let nodes = self.store.router()?.bucket_access(None, false).await;
                if !nodes.iter().all(|(_, access)| access.as_ref().is_ok_and(|access| access.is_configured)) {
                    return Err(OffloadError::NotClaimedYet);
                }
                None
            }
            Found::Damage => None,
        };
        self.issue_token(found).await
    }

    /// Returns whether a token is from the time whose changes a takeover has lost.
    fn is_of_lost_site(&self, token: ClaimToken) -> bool {
        self.store.replication().known_topology().is_some_and(|known| {
            let since = known.sites.salvage_since;
            since.is_some_and(|since| since <= token.time()) && token.time().seconds() <= known.takeover.0
        })
    }

    /// Declares the bucket this cluster's, if this node leads group 0. A copy of the cluster that still runs notices that, and marks
    /// the conflict again.
    pub(crate) async fn take_over(&self) -> Result<(), OffloadError> {
        self.current_claim().await?;
        self.issue_token(None).await?;
        self.request(self.options.tier.bucket.delete(ObjectName::Conflict)).await?;
        self.renew_claim().await?;
        self.state.lock().claim_failure = None;
        tracing::warn!("took over the bucket of offloaded mail on request");
        Ok(())
    }

    async fn issue_token(&self, found: Option<ClaimToken>) -> Result<(), OffloadError> {
        let new = ClaimToken::new(self.store.steady_now(), random(self.store.environment()));
        self.store.replication().propose_topology(&Command::RenewBucketClaim { found, new }).await?;
        self.put(ObjectName::Claim, [&new.0[..], blake3::hash(&new.0).as_bytes()].concat().into()).await
    }

    /// Fails unless this node may write and delete packs.
    ///
    /// # Errors
    /// Also if the bucket fails.
    pub async fn check_claim(&self) -> Result<(), OffloadError> {
        // Without an answer in time, the next check refuses.
        let _ = tokio::time::timeout(COPY_CHECK_TIMEOUT, self.backup.await_copy_check()).await;
        if self.backup.may_be_copy() {
            return Err(OffloadError::Paused(
                "a copy of this cluster may use the backup and the bucket".to_owned(),
            ));
        }
        let found = self.read_claim().await?;
        let claim = self.known_claim();
        let oldest = self.store.steady_now().before(self.options.times.claim_interval * CURRENT_INTERVALS);
        match found {
            Found::Token(token) if claim.found.is_some() && claim.knows(token) && token.time() > oldest => {
                Ok(())
            }
            _ if claim.found.is_none() => self.check_unused().await.and(Err(OffloadError::NotClaimedYet)),
            Found::Token(_) | Found::Damage => Err(OffloadError::NotCurrent),
            Found::Nothing => Err(OffloadError::Unclaimed),
        }
    }

    /// As [`check_claim`](Self::check_claim), but waits for a renewal that is about to happen, as after a start.
    pub(crate) async fn await_claim(&self) -> Result<(), OffloadError> {
        for _ in 0..AWAITED_POLLS {
            match self.check_claim().await {
                Err(OffloadError::NotCurrent | OffloadError::NotClaimedYet) => {
                    tokio::time::sleep(self.poll_interval()).await
                }
                checked => return checked,
            }
        }
        self.check_claim().await
    }

    fn poll_interval(&self) -> Duration {
        POLL_INTERVAL.min(self.options.times.claim_interval / 4)
    }

    /// Saves the log of a group up to now, so that no body leaves the nodes before the backup has it.
    pub(crate) async fn save_first(&self, group: GroupId) -> Result<(), OffloadError> {
        if self.options.needs_backup {
            self.backup.catch_up(group).await.map_err(OffloadError::Paused)
        } else {
            Ok(())
        }
    }

    /// Returns those of some bodies that the backup does not hold, even after it has saved them again.
    pub(crate) async fn secure(&self, owner: Owner, blobs: &[BlobId]) -> Result<Vec<BlobId>, OffloadError> {
        if !self.options.needs_backup {
            return Ok(Vec::new());
        }
        let unsaved = self.backup.secure(owner, blobs).await;
        unsaved.map_err(|error| OffloadError::Paused(format!("the backup cannot be read back: {error}")))
    }

    /// Fails unless more of a group's mail may leave the nodes, because each replica could read it. That also detects a directory
    /// that is not shared.
    pub(crate) async fn check_replicas(&self, group: GroupId) -> Result<(), OffloadError> {
        let nodes = self.store.router()?.bucket_access(Some(group), true).await;
        let confirmed = &mut self.state.lock().confirmed;
        for (node, access) in nodes {
            let problem = match access {
                Ok(access) if !access.is_configured => Some("has no `offload.destination`".to_owned()),
                Ok(access) => access.problem.map(|problem| format!("cannot use the bucket: {problem}")),
                Err(_) => (!confirmed.contains(&node)).then(|| "does not respond".to_owned()),
            };
            if let Some(problem) = problem {
                confirmed.remove(&node);
                return Err(OffloadError::Paused(format!("{node} {problem}")));
            }
            confirmed.insert(node);
        }
        Ok(())
    }

    async fn check_unused(&self) -> Result<(), OffloadError> {
        let other = self.request(self.options.tier.bucket.other_cluster()).await?;
        other.map_or(Ok(()), |other| Err(OffloadError::Foreign(other)))
    }

    async fn read_claim(&self) -> Result<Found, OffloadError> {
        self.request(async { Ok(read_claim(&*self.options.tier.bucket).await) }).await?
    }

    pub(crate) fn known_claim(&self) -> BucketClaim {
        let topology = self.store.replication().known_topology();
        topology.map(|topology| topology.bucket_claim.clone()).unwrap_or_default()
    }

    async fn current_claim(&self) -> Result<BucketClaim, StoreError> {
        let topology = self.store.replication().current_topology().await?;
        topology
            .map(|topology| topology.bucket_claim)
            .ok_or(StoreError::unavailable("there is no cluster yet"))
    }
}

/// Reads the token, unless a conflict is marked.
pub(crate) async fn read_claim(bucket: &dyn Bucket) -> Result<Found, OffloadError> {
    match bucket.get(ObjectName::Conflict, 0..1).await {
        Ok(_) => return Err(OffloadError::Conflict),
        Err(BucketError::Missing) => {}
        Err(error) => return Err(error.into()),
    }
    let object = match bucket.get(ObjectName::Claim, 0..CLAIM_BYTES).await {
        Err(BucketError::Missing) => return Ok(Found::Nothing),
        object => object?,
    };
    let intact = object.split_first_chunk().filter(|(token, hash)| blake3::hash(*token) == **hash);
    Ok(intact.map_or(Found::Damage, |(token, _)| Found::Token(ClaimToken(*token))))
}
