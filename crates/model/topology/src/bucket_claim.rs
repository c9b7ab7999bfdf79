//! The cluster's claim to its bucket of offloaded mail.
//!
//! The cluster keeps replacing a token in the bucket, and records each one here first. A cluster that was started from a copy of the
//! same data has the same ID, but soon finds a token that it has not issued.

use mailstore::time::Timestamp;

use crate::command::Rejection;
use crate::model::{Epoch, Topology};

/// Number of tokens that stay known, because a write may take effect after later ones.
const ISSUED_MAX: usize = 16;

/// A token: the time at which it was issued, then random bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClaimToken(pub [u8; 24]);

impl ClaimToken {
    /// Combines a time with random bytes.
    #[must_use]
    pub fn new(time: Timestamp, random: [u8; 16]) -> Self {
        let mut token = [0; 24];
        token[..8].copy_from_slice(&time.0.to_be_bytes());
        token[8..].copy_from_slice(&random);
        Self(token)
    }

    /// Returns when the token was issued.
    #[must_use]
    pub fn time(self) -> Timestamp {
        Timestamp(u64::from_be_bytes(std::array::from_fn(|index| self.0[index])))
    }
}

/// The tokens that may be in the bucket.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BucketClaim {
    /// The token last seen there. Once there is one, a bucket without a token is the wrong one.
    pub found: Option<ClaimToken>,
    /// The latest tokens, newest last.
    pub issued: Vec<ClaimToken>,
    /// Whether mail is offloaded or brought back.
    pub phase: OffloadPhase,
}

/// The direction in which a cluster moves old mail.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OffloadPhase {
    /// To the bucket, if the nodes have one.
    #[default]
    Offloading,
    /// Back to the nodes. No slot has moved after this epoch.
    Recalling(Epoch),
    /// No body is in the bucket alone.
    Recalled,
}

/// A change of the [`OffloadPhase`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecallStep {
    /// Stops offloading.
    Begin,
    /// Records that a scan of all groups, begun at this epoch, has left no pack. Rejected if it may have missed one.
    Finish(Epoch),
    /// Resumes offloading.
    Cancel,
}

impl Topology {
    pub(crate) fn step_recall(&mut self, step: RecallStep) -> Result<(), Rejection> {
        let phase = &mut self.bucket_claim.phase;
        *phase = match (step, *phase) {
            (RecallStep::Begin, OffloadPhase::Offloading) => OffloadPhase::Recalling(Epoch(self.epoch.0 + 1)),
            (RecallStep::Begin, phase) | (RecallStep::Finish(_), phase @ OffloadPhase::Recalled) => phase,
            (RecallStep::Finish(scanned), OffloadPhase::Recalling(since))
                if since <= scanned && self.moves.is_empty() =>
            {
                OffloadPhase::Recalled
            }
            (RecallStep::Finish(_), _) => return Err(Rejection::Busy),
            (RecallStep::Cancel, _) => OffloadPhase::Offloading,
        };
        Ok(())
    }

    /// Invalidates the running scans of a recall: an account that moves could be missed in both groups.
    pub(crate) fn note_slot_move(&mut self) {
        if let OffloadPhase::Recalling(since) = &mut self.bucket_claim.phase {
            *since = self.epoch;
        }
    }
}

impl BucketClaim {
    /// Returns whether some mail may be readable only from the bucket.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.found.is_some() && self.phase != OffloadPhase::Recalled
    }

    /// Returns whether this cluster has issued a token.
    #[must_use]
    pub fn knows(&self, token: ClaimToken) -> bool {
        self.found == Some(token) || self.issued.contains(&token)
    }

    pub(crate) fn renew(&mut self, found: Option<ClaimToken>, new: ClaimToken) {
        self.found = found.filter(|found| self.knows(*found)).or(self.found);
        self.issued.push(new);
        self.issued.drain(..self.issued.len().saturating_sub(ISSUED_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_in_the_bucket_stays_known_however_many_writes_fail() {
        let token = |time| ClaimToken::new(Timestamp(time), [1; 16]);
        let mut claim = BucketClaim::default();
        claim.renew(None, token(0));
        for time in 1..100 {
            claim.renew(Some(token(0)), token(time));
        }
        claim.renew(Some(token(500)), token(100));
        assert_eq!([0, 1, 100, 500].map(|time| claim.knows(token(time))), [true, false, true, false]);
        assert_eq!((claim.issued.len(), token(7).time()), (ISSUED_MAX, Timestamp(7)));
    }
}
