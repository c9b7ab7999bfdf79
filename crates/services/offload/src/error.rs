//! Why offloading fails.

use mailstore::offload::PackId;
use mailstore::{AccountId, ClusterId, StoreError};
use packs::BucketError;

/// Why a step of offloading has failed. None loses mail.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OffloadError {
    /// A request has failed.
    #[error("a request to the bucket failed: {0}")]
    Bucket(#[from] BucketError),
    /// The cluster has used a bucket, and this is not known to be it.
    #[error(
        "the bucket holds no claim of this cluster; correct `offload.destination`, or run \
         `facteur offload resume --force` if the bucket was lost or replaced"
    )]
    Unclaimed,
    /// The bucket has been this cluster's, but its claim is overdue, or newer than this node knows.
    #[error(
        "the claim to the bucket has not been renewed yet; the leader of group 0 does so within a minute"
    )]
    NotCurrent,
    /// The cluster has never used a bucket.
    #[error(
        "the cluster has not claimed the bucket yet; it does so once every storage node runs with `offload.destination`"
    )]
    NotClaimedYet,
    /// The cluster has never used a bucket, and another one uses this.
    #[error(
        "the destination holds the offloaded mail of cluster {0}; choose another, or share it with `facteur offload resume --force`"
    )]
    Foreign(ClusterId),
    /// Another cluster has the same ID and objects.
    #[error(
        "a cluster that was started from a copy of the same data uses this bucket, so both have stopped offloading and deleting; \
         shut one down permanently, then run `facteur offload resume --force` on the other"
    )]
    Conflict,
    /// The backup, or another node, is not ready for more mail to leave the nodes.
    #[error("nothing is offloaded while {0}")]
    Paused(String),
    /// A node is too full to take mail back.
    #[error("the disk of {0} is close to its reserve; add space or nodes, then repeat the recall")]
    NoRoom(String),
    /// This node is short of space, and imports are refused.
    #[error("the disk is close to its reserve, and {0}")]
    Stalled(String),
    /// The object of a pack does not hold what its row says.
    #[error(
        "the object of pack {1} of account {0} is missing or damaged, and the backup cannot replace it; `facteur offload verify` \
         names the messages, which must be uploaded again or deleted"
    )]
    Damaged(AccountId, PackId),
    /// Reading or changing an account has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl OffloadError {
    /// Returns whether other accounts may succeed nevertheless.
    pub(crate) fn is_local(&self) -> bool {
        matches!(self, Self::Store(_) | Self::Damaged(..))
    }

    /// Returns whether a current claim proves that it is over.
    pub(crate) fn concerns_claim(&self) -> bool {
        matches!(
            self,
            Self::Unclaimed | Self::NotCurrent | Self::NotClaimedYet | Self::Foreign(_) | Self::Conflict
        )
    }

    /// Turns a rejected command, which a daily run may skip, into a failure.
    pub(crate) fn insisting(self, account: AccountId) -> Self {
        match self {
            Self::Store(StoreError::Rejected(_)) => {
                let cause = format!(
                    "account {account} has a transfer queued, or has changed meanwhile; repeat the command"
                );
                StoreError::Unavailable(cause.into()).into()
            }
            error => error,
        }
    }
}
