//! Why offloading fails.

use mailstore::offload::PackId;
use mailstore::{AccountId, StoreError};
use packs::BucketError;

/// Why a step of offloading has failed. None loses mail.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OffloadError {
    /// A request has failed.
    #[error("the bucket has failed: {0}")]
    Bucket(#[from] BucketError),
    /// The bucket is not known to be this cluster's.
    #[error("the bucket holds no current claim of this cluster; its name or prefix may be wrong")]
    Unclaimed,
    /// Another cluster has the same ID and objects.
    #[error(
        "a cluster that was started from a copy of the same data uses this bucket; both have stopped offloading and deleting"
    )]
    Conflict,
    /// The object of a pack does not hold what its row says.
    #[error("the object of pack {1} of account {0} is missing or damaged, and the backup cannot replace it")]
    Damaged(AccountId, PackId),
    /// Reading or changing an account has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}
