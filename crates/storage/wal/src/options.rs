//! Options of the write-ahead log.

/// Sizes and limits of a log. Every queue and cache of the crate is bounded by one of these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalOptions {
    /// Size at which a segment is sealed, in bytes. At most 1 GiB.
    pub segment_bytes: u64,
    /// Bytes by which the active segment is preallocated with zeros at a time, so that most syncs need no metadata
    /// update.
    pub grow_bytes: u64,
    /// Approximate maximum size of a group-commit batch, in bytes.
    pub batch_bytes_max: usize,
    /// Maximum size of an entry, in bytes.
    pub record_bytes_max: usize,
    /// Maximum number of queued operations; further appends wait.
    pub queue_operations_max: usize,
    /// Maximum bytes of queued operations; further appends wait.
    pub queue_bytes_max: usize,
    /// Bytes of the newest entries kept in memory for each group.
    pub cache_bytes_per_group: usize,
    /// Bytes of entries kept in memory for all groups together. Each gets less if there are many.
    pub cache_bytes_max: usize,
    /// Free bytes below which appends are rejected, to keep space for votes, truncation and purging.
    pub reserve_bytes: u64,
    /// Bytes of live entries that one compaction step may copy.
    pub compaction_step_bytes: usize,
}

impl Default for WalOptions {
    fn default() -> Self {
        const MIB: usize = 1024 * 1024;
        Self {
            segment_bytes: 64 * MIB as u64,
            grow_bytes: 4 * MIB as u64,
            batch_bytes_max: 4 * MIB,
            record_bytes_max: 16 * MIB,
            queue_operations_max: 8192,
            queue_bytes_max: 64 * MIB,
            cache_bytes_per_group: MIB / 2,
            cache_bytes_max: 8 * MIB,
            reserve_bytes: 256 * MIB as u64,
            compaction_step_bytes: MIB,
        }
    }
}
