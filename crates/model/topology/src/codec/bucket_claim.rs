//! The encoding of the claim to a bucket.

use bytes::Bytes;

use super::{DecodeError, proto};
use crate::bucket_claim::{BucketClaim, ClaimToken};
use crate::command::Command;

const INVALID: DecodeError = DecodeError::Field("bucket claim");

/// Returns `None` for a cluster that offloads nothing, whose topology is then encoded as by earlier versions.
pub(super) fn write(claim: &BucketClaim) -> Option<proto::BucketClaim> {
    (!claim.issued.is_empty()).then(|| tokens(claim.found, &claim.issued))
}

pub(super) fn tokens(found: Option<ClaimToken>, issued: &[ClaimToken]) -> proto::BucketClaim {
    let bytes = |token: &ClaimToken| Bytes::copy_from_slice(&token.0);
    proto::BucketClaim {
        found: found.as_ref().map(bytes),
        issued: issued.iter().map(bytes).collect(),
    }
}

pub(super) fn read(wire: proto::BucketClaim) -> Result<BucketClaim, DecodeError> {
    let token = |bytes: Bytes| bytes[..].try_into().map(ClaimToken).map_err(|_| INVALID);
    Ok(BucketClaim {
        found: wire.found.map(token).transpose()?,
        issued: wire.issued.into_iter().map(token).collect::<Result<_, _>>()?,
    })
}

pub(super) fn read_renewal(wire: proto::BucketClaim) -> Result<Command, DecodeError> {
    let BucketClaim { found, issued } = read(wire)?;
    let [new] = issued.try_into().map_err(|_| INVALID)?;
    Ok(Command::RenewBucketClaim { found, new })
}
