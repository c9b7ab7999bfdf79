//! Options for offloading old mail.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use host::exit::{Exit, Failure};
use packs::{Location, ObjectBucket};
use router::TopologyCache;
use settings::Settings;
use storage_node::{ColdTier, OffloadOptions, OffloadTimes};
use topology::Topology;

use super::destination;

/// A pack is built in memory, and a rewrite reads it whole.
const PACK_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// For uploads. Readers have a shorter limit of their own.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns where old mail goes, if anywhere.
///
/// # Errors
///
/// Fails if a configured file is unusable or the access key is missing.
pub fn location(settings: &Settings) -> Result<Option<Location>, Failure> {
    let [_, own] = settings.destinations();
    destination::location(&own, STALL_TIMEOUT)
}

/// Returns the options, if a destination is configured.
///
/// # Errors
///
/// As [`location`].
pub fn offload(settings: &Settings, known: &TopologyCache) -> Result<Option<OffloadOptions>, Failure> {
    let offload = &settings.offload;
    let known = known.clone();
    Ok(location(settings)?.map(|location| OffloadOptions {
        tier: ColdTier {
            bucket: Arc::new(ObjectBucket::new(location, move || Some(known.get()?.cluster))),
            cache_bytes: offload.cache_bytes.bytes(),
        },
        after: offload.after,
        needs_backup: true,
        pack_bytes_min: offload.pack_bytes_min.bytes(),
        pack_bytes_max: PACK_BYTES_MAX,
        bytes_per_second_max: NonZeroU64::new(offload.bytes_per_second_max.bytes())
            .unwrap_or(NonZeroU64::MIN),
        times: OffloadTimes::default(),
    }))
}

/// Refuses a storage node that could not serve the cluster's offloaded mail.
///
/// # Errors
///
/// Fails if the cluster needs a bucket and none is configured.
pub fn check_configured(settings: &Settings, known: Option<&Topology>) -> Result<(), Failure> {
    if settings.offload.destination.is_none() && known.is_some_and(|known| known.bucket_claim.is_needed()) {
        let line = "settings: `offload.destination` is not set, but this cluster keeps old mail in a bucket";
        return Err(Failure::new(Exit::Config, line)
            .advise("restore `[offload]`; it can be removed after `facteur offload recall` has succeeded"));
    }
    Ok(())
}
