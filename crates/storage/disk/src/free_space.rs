//! Caches the free space, to avoid a system call per query.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use crate::{DiskPath, Result};

/// How long a sample is cached. Every incoming message queries it several times.
const CACHE_TTL: Duration = Duration::from_millis(100);

/// The last sample for each directory, minus the bytes written since in any of them.
#[derive(Debug, Default)]
pub(crate) struct FreeSpace(Mutex<BTreeMap<DiskPath, Sample>>);

#[derive(Debug, Clone, Copy)]
struct Sample {
    bytes: u64,
    /// When the sample was taken, on the caller's clock.
    at: Duration,
}

impl FreeSpace {
    /// Returns the free bytes, calling `query` if the cached sample has expired.
    pub(crate) fn bytes(
        &self,
        dir: &DiskPath,
        now: Duration,
        query: impl FnOnce() -> Result<u64>,
    ) -> Result<u64> {
        let mut samples = self.0.lock();
        match samples.get(dir) {
            Some(sample) if now.saturating_sub(sample.at) < CACHE_TTL => Ok(sample.bytes),
            _ => {
                let bytes = query()?;
                samples.insert(dir.clone(), Sample { bytes, at: now });
                Ok(bytes)
            }
        }
    }

    /// Records written bytes, which may have consumed space.
    pub(crate) fn wrote(&self, bytes: usize) {
        for sample in self.0.lock().values_mut() {
            sample.bytes = sample.bytes.saturating_sub(bytes as u64);
        }
    }

    /// Invalidates the cache because space may have been freed.
    pub(crate) fn released(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(7);

    #[test]
    fn cached_sample_is_reduced_by_writes_until_it_expires() {
        let free = FreeSpace::default();
        assert_eq!(free.bytes(&DiskPath::root(), NOW, || Ok(1000)).unwrap(), 1000);
        free.wrote(300);
        let soon = NOW + CACHE_TTL / 2;
        assert_eq!(free.bytes(&DiskPath::root(), soon, || panic!("the cache was bypassed")).unwrap(), 700);
        free.wrote(800);
        assert_eq!(free.bytes(&DiskPath::root(), soon, || panic!("the cache was bypassed")).unwrap(), 0);
        assert_eq!(free.bytes(&DiskPath::root(), NOW + CACHE_TTL, || Ok(400)).unwrap(), 400);
    }

    #[test]
    fn freeing_space_invalidates_the_cache() {
        let free = FreeSpace::default();
        assert_eq!(free.bytes(&DiskPath::root(), NOW, || Ok(0)).unwrap(), 0);
        free.released();
        assert_eq!(free.bytes(&DiskPath::root(), NOW, || Ok(5)).unwrap(), 5);
    }
}
