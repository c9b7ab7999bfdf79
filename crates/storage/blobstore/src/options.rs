//! Blob store configuration.

/// Sizes and limits of a store. Every queue and buffer of the crate is bounded by one of these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobStoreOptions {
    /// A segment is sealed when it would grow past this size, in bytes. At most 1 GiB.
    pub segment_bytes: u64,
    /// The active segment is pre-zeroed in steps of this many bytes, so that most fsyncs need no metadata update; 0
    /// disables this.
    pub grow_bytes: u64,
    /// Uploads up to this size are buffered in memory and written in one piece; larger ones are streamed to disk.
    pub upload_buffer_bytes_max: usize,
    /// The largest blob accepted, in bytes.
    pub blob_bytes_max: u64,
    /// Maximum number of queued changes; further callers block.
    pub queue_changes_max: usize,
    /// Maximum number of queued bytes; further callers block. A larger change is admitted only to an empty queue.
    pub queue_bytes_max: usize,
    /// Uploads are refused while the disk has fewer free bytes than this, so that deletion and compaction still have
    /// space.
    pub reserve_bytes: u64,
    /// A sealed segment is compacted when less than this share of it is live, in percent.
    pub compact_below_percent: u8,
    /// Number of changes of the index after which they are written to disk. Each takes up to 250 bytes of memory until
    /// then, and startup replays them after a crash.
    pub index_changes_max: usize,
    /// Startup verifies the newest files of the index up to this many bytes, and rebuilds it if they are damaged. Damage
    /// in the others poisons the store when it is found.
    pub index_verified_bytes_max: u64,
    /// Maximum number of sealed segments that are kept open. Readers keep theirs open in addition.
    pub open_segments_max: usize,
    /// Whether the store opens although segments are missing, and forgets their blobs. Otherwise it fails with
    /// [`Error::MissingSegments`](crate::Error::MissingSegments).
    pub accepts_missing_segments: bool,
    /// A number that senders of mail cannot know. It is mixed into the checksums, so that a message cannot forge a
    /// record. Used only when the store is created; afterwards it is read from disk.
    pub salt: u64,
}

impl Default for BlobStoreOptions {
    fn default() -> Self {
        const MIB: u64 = 1024 * 1024;
        Self {
            segment_bytes: 128 * MIB,
            // At full load, writing every byte twice costs more than the metadata updates.
            grow_bytes: 0,
            upload_buffer_bytes_max: 256 * 1024,
            blob_bytes_max: 1024 * MIB,
            queue_changes_max: 1024,
            queue_bytes_max: 4 * 1024 * 1024,
            reserve_bytes: 512 * MIB,
            compact_below_percent: 60,
            index_changes_max: 100_000,
            index_verified_bytes_max: 64 * MIB,
            open_segments_max: 256,
            accepts_missing_segments: true,
            salt: 0,
        }
    }
}
