//! Which bodies are offloaded, where to, and when.

use std::num::NonZeroU64;
use std::time::Duration;

use account_store::ColdTier;

/// The options of an [`Offloader`](crate::Offloader).
#[derive(Clone, Debug)]
pub struct OffloadOptions {
    /// The bucket and its cache.
    pub tier: ColdTier,
    /// The age of a message, by its INTERNALDATE, at which its body is offloaded.
    pub after: Duration,
    /// Whether bodies stay on the nodes while their group has no working backup.
    pub needs_backup: bool,
    /// Bodies stay on the nodes until an account has this many bytes to pack.
    pub pack_bytes_min: u64,
    /// A pack is closed when its bodies have this many bytes.
    pub pack_bytes_max: u64,
    /// Maximum rate at which packs are uploaded and read.
    pub bytes_per_second_max: NonZeroU64,
    /// The schedule.
    pub times: OffloadTimes,
}

/// The schedule of offloading. By default, a body leaves the bucket within 33 days after its last reference.
#[derive(Clone, Copy, Debug)]
pub struct OffloadTimes {
    /// Interval between the runs over all accounts.
    pub run_pause: Duration,
    /// Interval at which the claim to the bucket is renewed, and a failed run is repeated.
    pub claim_interval: Duration,
    /// How long a pack stays pending, and how long retired. Late writes, reads and the discovery of another cluster end within it.
    pub settle_time: Duration,
    /// The age at which a pack is rewritten for a single dead body.
    pub rewrite_after: Duration,
    /// The time in which every pack is read and verified once.
    pub scrub_period: Duration,
}

impl Default for OffloadTimes {
    fn default() -> Self {
        Self {
            run_pause: Duration::from_hours(24),
            claim_interval: Duration::from_hours(1),
            settle_time: Duration::from_hours(24),
            rewrite_after: Duration::from_hours(30 * 24),
            scrub_period: Duration::from_hours(90 * 24),
        }
    }
}
