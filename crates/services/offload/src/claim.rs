//! Establishes that the bucket is this cluster's, and that no copy of the cluster uses it too; see [`BucketClaim`].

use std::time::Duration;

use bytes::Bytes;
use mailstore::StoreError;
use packs::{BucketError, ObjectName};
use replicas::random;
use topology::{BucketClaim, ClaimToken, Command};

use crate::error::OffloadError;
use crate::offloader::Offloader;

/// Pause between checks whether the claim is due. Only the leader of group 0 can renew it.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A claim is current for this many intervals. Two clusters that have both stopped renewing it would not notice each other.
const CURRENT_INTERVALS: u32 = 3;
/// The object holds a token and its hash, so that damage does not look like another cluster.
const CLAIM_BYTES: u64 = 24 + 32;

const CONFLICT_TEXT: &str =
    "Two clusters with the same ID use these objects, so neither offloads or deletes.\n";

/// What the bucket holds.
enum Found {
    Nothing,
    Damage,
    Token(ClaimToken),
}

impl Offloader {
    /// Renews the claim whenever it is due. Never returns.
    pub(crate) async fn keep_claim(&self) {
        let interval = self.options.times.claim_interval;
        loop {
            let (claim, due) = (self.known_claim(), self.store.steady_now().before(interval));
            let is_recent =
                claim.found.is_some() && claim.issued.last().is_some_and(|last| last.time() > due);
            if self.is_finalized() && !is_recent {
                match self.renew_claim().await {
                    Ok(()) | Err(OffloadError::Store(_)) => {}
                    Err(error) => {
                        tracing::error!(%error, "failed to renew the claim to the bucket of offloaded mail");
                        tokio::time::sleep(interval / 12).await;
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL.min(interval / 4)).await;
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
            Found::Token(_) => {
                self.put(ObjectName::Conflict, Bytes::from_static(CONFLICT_TEXT.as_bytes()))
                    .await?;
                return Err(OffloadError::Conflict);
            }
            Found::Nothing if claim.found.is_some() => return Err(OffloadError::Unclaimed),
            Found::Nothing | Found::Damage => None,
        };
        let new = ClaimToken::new(self.store.steady_now(), random(self.store.environment()));
        self.store
            .replication()
            .propose_topology(&Command::RenewBucketClaim { found, new })
            .await?;
        self.put(
            ObjectName::Claim,
            [&new.0[..], blake3::hash(&new.0).as_bytes()].concat().into(),
        )
        .await
    }

    /// Fails unless this node may write and delete packs.
    pub(crate) async fn check_claim(&self) -> Result<(), OffloadError> {
        let (found, claim) = (self.read_claim().await?, self.known_claim());
        let oldest = self
            .store
            .steady_now()
            .before(self.options.times.claim_interval * CURRENT_INTERVALS);
        match found {
            Found::Token(token) if claim.found.is_some() && claim.knows(token) && token.time() > oldest => {
                Ok(())
            }
            Found::Token(_) | Found::Nothing | Found::Damage => Err(OffloadError::Unclaimed),
        }
    }

    /// Reads the token, unless a conflict is marked.
    async fn read_claim(&self) -> Result<Found, OffloadError> {
        let is_missing = |error: &OffloadError| *error == OffloadError::Bucket(BucketError::Missing);
        match self.get(ObjectName::Conflict, 0..1).await {
            Ok(_) => return Err(OffloadError::Conflict),
            Err(error) if is_missing(&error) => {}
            Err(error) => return Err(error),
        }
        let object = match self.get(ObjectName::Claim, 0..CLAIM_BYTES).await {
            Err(error) if is_missing(&error) => return Ok(Found::Nothing),
            object => object?,
        };
        let intact = object
            .split_first_chunk()
            .filter(|(token, hash)| blake3::hash(*token) == **hash);
        Ok(intact.map_or(Found::Damage, |(token, _)| Found::Token(ClaimToken(*token))))
    }

    fn known_claim(&self) -> BucketClaim {
        let topology = self.store.replication().known_topology();
        topology
            .map(|topology| topology.bucket_claim.clone())
            .unwrap_or_default()
    }

    async fn current_claim(&self) -> Result<BucketClaim, StoreError> {
        let topology = self.store.replication().current_topology().await?;
        topology
            .map(|topology| topology.bucket_claim)
            .ok_or(StoreError::unavailable("there is no cluster yet"))
    }
}
