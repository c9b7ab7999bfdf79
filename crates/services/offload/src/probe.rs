//! Tests a bucket for `facteur config check --connect` and the doctor.

use std::time::Duration;

use bytes::Bytes;
use packs::{Bucket, BucketError, ObjectName};
use topology::BucketClaim;

use crate::claim::{Found, read_claim};
use crate::error::OffloadError;

const PROBE_TIME: Duration = Duration::from_secs(15);

/// Writes, reads, lists and deletes, and checks that the cluster with this claim may use the bucket. `number` is random.
pub async fn probe(bucket: &dyn Bucket, claim: &BucketClaim, number: u64) -> Result<(), OffloadError> {
    let steps = async {
        let name = ObjectName::Probe(number);
        let content = Bytes::copy_from_slice(&number.to_be_bytes());
        bucket.put(name, content.clone()).await?;
        let read = bucket.get(name, 0..content.len() as u64).await;
        bucket.delete(name).await?;
        if read? != content {
            return Err(BucketError::Failed("a test object could not be read back".to_owned()).into());
        }
        let other = bucket.other_cluster().await?;
        match (read_claim(bucket).await?, other) {
            (Found::Nothing, _) if claim.found.is_some() => Err(OffloadError::Unclaimed),
            (Found::Nothing, Some(other)) => Err(OffloadError::Foreign(other)),
            (Found::Nothing | Found::Damage | Found::Token(_), _) => Ok(()),
        }
    };
    let late = || BucketError::Failed(format!("no response within {PROBE_TIME:?}"));
    tokio::time::timeout(PROBE_TIME, steps).await.map_err(|_| late())?
}
