//! The port: engines, their shards and the tables on them.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::{Batch, Direction, KeyRange, KvError, LossCause, Rows};

/// Maximum number of shards in an engine.
const SHARDS_MAX: u16 = 64;

/// Identifies a table. Tables are independent: no key of one is visible through another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableId(u64);

impl TableId {
    /// Returns the table of this number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number of the table.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the shard that holds this table, given the shard count. Ids that differ in only a few bits, at any
    /// position, still spread over all shards.
    pub fn shard(self, shards: ShardCount) -> ShardId {
        let at = mix(self.0) % u64::from(shards.0);
        ShardId(u16::try_from(at).expect("invariant: a remainder is smaller than its 16-bit divisor"))
    }
}

/// Mixes all bits of a number (the SplitMix64 finalizer; Steele, Lea and Flood 2014).
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// Identifies a shard: one engine instance with its own files, cache and failure domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(u16);

impl ShardId {
    /// Returns the shard with this zero-based number.
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the number of the shard.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The number of shards in an engine; at least one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardCount(u16);

impl ShardCount {
    /// Validates a shard count.
    ///
    /// # Errors
    /// Rejects zero and counts above 64 with [`KvError::ShardCount`].
    pub fn new(count: u16) -> Result<Self, KvError> {
        if count == 0 || count > SHARDS_MAX {
            return Err(KvError::ShardCount { count, max: SHARDS_MAX });
        }
        Ok(Self(count))
    }

    /// Returns the count as a number.
    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns every shard, in order.
    pub fn shards(self) -> impl Iterator<Item = ShardId> {
        (0..self.0).map(ShardId)
    }
}

/// Whether the rows of a shard may be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShardState {
    /// The rows are those that the last run applied, up to a batch boundary in each table.
    Trusted,
    /// The shard is empty and its tables must be refilled from the log and snapshots.
    Rebuild(RebuildReason),
    /// The shard failed at run time. Every call fails until it is wiped.
    Lost(LossCause),
}

/// Why a shard was opened empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RebuildReason {
    /// The shard did not exist before.
    New,
    /// The last run did not shut down cleanly and the machine has rebooted since, so unsynced writes may be torn.
    UncleanShutdown,
    /// The shard count has changed, so its tables map to other shards.
    ShardCountChanged,
    /// The files are those of another engine.
    EngineChanged,
    /// The shutdown marker is missing or corrupt.
    MarkerDamaged,
    /// Files are missing, or do not match their checksums.
    FilesDamaged,
    /// The engine failed to open its files, or the rows do not match their checksum.
    OpenFailed(LossCause),
    /// The shard was wiped by [`Engine::wipe_shard`].
    Wiped,
}

impl fmt::Display for RebuildReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::New => "there were none",
            Self::UncleanShutdown => "the machine has rebooted since an unclean shutdown",
            Self::ShardCountChanged => "the number of shards has changed",
            Self::EngineChanged => "the engine has changed",
            Self::MarkerDamaged => "the marker file is damaged",
            Self::FilesDamaged => "files are damaged",
            Self::OpenFailed(cause) => return write!(formatter, "{cause}"),
            Self::Wiped => "the shard was lost",
        })
    }
}

/// The state and size of a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardReport {
    /// The shard.
    pub shard: ShardId,
    /// Whether the shard's rows may be used.
    pub state: ShardState,
    /// The size of the shard's files; zero for an engine without files.
    pub bytes_on_disk: u64,
}

/// A set of shards. All calls block; run them on a blocking pool.
pub trait Engine: Send + Sync + 'static {
    /// Returns the number of shards.
    fn shard_count(&self) -> ShardCount;

    /// Returns a handle on a table, which is created empty on first use. With sled, the first call for a table after
    /// an unclean shutdown verifies all its rows, and the shard is lost if that fails.
    fn table(&self, id: TableId) -> Arc<dyn Table>;

    /// Reports the state and size of a shard, for deciding whether to rebuild it.
    ///
    /// # Errors
    /// Fails only with [`KvError::Closed`]; a lost shard is reported, not an error.
    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError>;

    /// Discards every row of a shard, whatever its state, and reopens it empty.
    ///
    /// The caller must first stop everything that relies on the rows of its tables.
    ///
    /// # Errors
    /// Fails with [`KvError::Open`] if even an empty shard cannot be opened.
    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError>;

    /// Flushes and fsyncs everything and marks each shard as cleanly shut down, so that the next start trusts it. A
    /// shard is not marked if some of its tables have not been verified since an earlier unclean shutdown. Later calls
    /// return [`KvError::Closed`].
    ///
    /// # Errors
    /// Returns the first failure after trying every shard. A shard that failed is rebuilt at the next start.
    fn close(&self) -> Result<(), KvError>;
}

/// An ordered map from keys to values.
///
/// Any call may return [`KvError::ShardLost`], after which all tables of that shard are gone.
pub trait Table: Send + Sync {
    /// Returns the shard that holds the table.
    fn shard(&self) -> ShardId;

    /// Applies the batch atomically, even across a crash. It is not synced.
    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError>;

    /// Returns whether even a small batch may have to wait until earlier ones are written.
    fn is_congested(&self) -> bool {
        false
    }

    /// Returns the value under `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError>;

    /// Iterates over a range without isolation: each row is intact, but batches may be applied between two rows. Use
    /// [`Table::view`] for a consistent read.
    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError>;

    /// Opens a consistent view of the table as of a batch boundary.
    ///
    /// An engine without multi-version reads (sled) achieves that by blocking the table's writers, so a view must be
    /// short-lived and its holder must not write to the same table.
    fn view(&self) -> Result<Box<dyn View + '_>, KvError>;

    /// Makes the table's batches survive a process crash and, with an engine that is trusted after one, a power loss.
    fn checkpoint(&self) -> Result<(), KvError>;

    /// Removes every row of this table. Not atomic: a crash may leave some rows, so the caller must first delete any
    /// row that vouches for the others.
    fn wipe(&self) -> Result<(), KvError>;
}

/// A consistent point-in-time view of a table.
pub trait View {
    /// Returns the value under `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError>;

    /// Returns the rows of a range.
    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError>;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn tables_spread_over_all_shards() {
        let shards = ShardCount::new(8).expect("eight shards are allowed");
        // A replica id consists of its group's number and, in the low half, its node's.
        for low in [0, 1, 7] {
            let used: BTreeSet<_> =
                (1..=64_u64).map(|group| TableId::new((group << 32) | low).shard(shards).get()).collect();
            assert_eq!(used.len(), 8, "{low}");
        }
        assert_eq!(shards.shards().count(), 8);
    }

    #[test]
    fn shard_count_is_bounded() {
        assert!(ShardCount::new(0).is_err());
        assert!(ShardCount::new(SHARDS_MAX).is_ok());
        assert!(ShardCount::new(SHARDS_MAX + 1).is_err());
    }
}
