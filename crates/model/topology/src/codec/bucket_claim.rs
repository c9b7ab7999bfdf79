//! The encoding of the claim to a bucket.

use bytes::Bytes;

use super::{DecodeError, proto};
use crate::bucket_claim::{BucketClaim, ClaimToken, OffloadPhase, RecallStep};
use crate::command::Command;
use crate::model::Epoch;

const INVALID: DecodeError = DecodeError::Field("bucket claim");

/// Returns `None` for a cluster that offloads nothing, whose topology is then encoded as by earlier versions.
pub(super) fn write(claim: &BucketClaim) -> Option<proto::BucketClaim> {
    (*claim != BucketClaim::default()).then(|| proto::BucketClaim {
        recalling_since: match claim.phase {
            OffloadPhase::Recalling(since) => Some(since.0),
            OffloadPhase::Offloading | OffloadPhase::Recalled => None,
        },
        recalled: claim.phase == OffloadPhase::Recalled,
        ..tokens(claim.found, &claim.issued)
    })
}

pub(super) fn tokens(found: Option<ClaimToken>, issued: &[ClaimToken]) -> proto::BucketClaim {
    let bytes = |token: &ClaimToken| Bytes::copy_from_slice(&token.0);
    proto::BucketClaim {
        found: found.as_ref().map(bytes),
        issued: issued.iter().map(bytes).collect(),
        ..proto::BucketClaim::default()
    }
}

pub(super) fn read(wire: proto::BucketClaim) -> Result<BucketClaim, DecodeError> {
    let token = |bytes: Bytes| bytes[..].try_into().map(ClaimToken).map_err(|_| INVALID);
    Ok(BucketClaim {
        found: wire.found.map(token).transpose()?,
        issued: wire.issued.into_iter().map(token).collect::<Result<_, _>>()?,
        phase: match (wire.recalled, wire.recalling_since) {
            (true, _) => OffloadPhase::Recalled,
            (false, Some(since)) => OffloadPhase::Recalling(Epoch(since)),
            (false, None) => OffloadPhase::Offloading,
        },
    })
}

pub(super) fn read_renewal(wire: proto::BucketClaim) -> Result<Command, DecodeError> {
    let BucketClaim { found, issued, .. } = read(wire)?;
    let [new] = issued.try_into().map_err(|_| INVALID)?;
    Ok(Command::RenewBucketClaim { found, new })
}

pub(super) fn write_step(step: RecallStep) -> proto::RecallStep {
    let step = match step {
        RecallStep::Begin => proto::recall_step::Step::Begin(true),
        RecallStep::Finish(scanned) => proto::recall_step::Step::Finish(scanned.0),
        RecallStep::Cancel => proto::recall_step::Step::Cancel(true),
    };
    proto::RecallStep { step: Some(step) }
}

pub(super) fn read_step(wire: proto::RecallStep) -> Result<RecallStep, DecodeError> {
    Ok(match wire.step.ok_or(INVALID)? {
        proto::recall_step::Step::Begin(_) => RecallStep::Begin,
        proto::recall_step::Step::Finish(scanned) => RecallStep::Finish(Epoch(scanned)),
        proto::recall_step::Step::Cancel(_) => RecallStep::Cancel,
    })
}
