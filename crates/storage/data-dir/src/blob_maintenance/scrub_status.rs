//! Tells how far the scrub is, from the state that it saves for the next start.

use std::time::Duration;

use blobstore::BlobStore;
use mailstore::time::Timestamp;
use tokio::sync::watch;

use super::ScrubState;

/// A copy of the scrub's saved state, so that a report reads nothing from a disk that may be hung. Cheap to clone.
#[derive(Clone, Default)]
pub struct ScrubStatus(watch::Sender<Option<Vec<u8>>>);

/// How far the scrub is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubExtent {
    /// The bytes that the current or last pass has verified; zero before the first.
    pub verified_bytes: u64,
    /// The bytes that the scrub has yet to verify.
    pub remaining_bytes: u64,
    /// Time since the last pass ended, unless the next has begun.
    pub since_end: Option<Duration>,
}

impl ScrubStatus {
    /// Records the state with which the scrub starts, or which it has saved.
    pub fn record(&self, saved: &[u8]) {
        self.0.send_replace(Some(saved.to_vec()));
    }

    /// Returns how far the scrub is; `None` if none runs.
    #[must_use]
    pub fn extent(&self, blobs: &BlobStore, now: Timestamp) -> Option<ScrubExtent> {
        let state = ScrubState::decode(self.0.borrow().as_deref()?);
        let live_bytes = blobs.live_bytes();
        let (remaining_bytes, since_end) = match state {
            None => (live_bytes, None),
            Some(ScrubState::After(segment, offset)) => (blobs.live_bytes_after(segment, offset), None),
            Some(ScrubState::Finished(time)) => {
                (0, Some(Duration::from_millis(now.0.saturating_sub(time.0))))
            }
        };
        Some(ScrubExtent {
            verified_bytes: live_bytes.saturating_sub(remaining_bytes),
            remaining_bytes,
            since_end,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use blobstore::{BlobStoreOptions, Engine, GroupId, UnixSeconds};
    use sim_disk::SimDisk;

    use super::*;
    use crate::disk_path;

    #[test]
    fn extent_follows_a_pass_through_the_segments() {
        const BLOB_BYTES: u64 = 100_000;
        let options = BlobStoreOptions { segment_bytes: 1 << 20, ..BlobStoreOptions::default() };
        let opened = Engine::open(Arc::new(SimDisk::new(7)), disk_path("blobs"), options);
        let blobs = BlobStore::inline(opened.expect("opened").0);
        let mut noise = blake3::Hasher::new().finalize_xof();
        let mut body = vec![0; BLOB_BYTES.try_into().expect("small")];
        for _ in 0..40 {
            noise.fill(&mut body);
            blobs.put(GroupId(1), &body, UnixSeconds(1)).expect("stored");
        }
        let status = ScrubStatus::default();
        let extent = || status.extent(&blobs, Timestamp(9_000));
        assert_eq!(extent(), None);
        status.record(&[]);
        let unbegun = extent().expect("a scrub");
        assert_eq!((unbegun.verified_bytes, unbegun.remaining_bytes), (0, blobs.live_bytes()));
        let mut scrub = blobs.scrub(None);
        let mut read = 0;
        for _ in 0..7 {
            read += scrub.step(5 * BLOB_BYTES).expect("a step").bytes;
            let (segment, offset) = scrub.position().expect("a position");
            status.record(&ScrubState::After(segment, offset).encode());
            let verified = extent().expect("a scrub").verified_bytes;
            // The position is the start of the last complete blob, and the step has also read into the next one.
            assert!(verified.abs_diff(read) < 3 * BLOB_BYTES, "{verified} after reading {read}");
        }
        status.record(&ScrubState::Finished(Timestamp(2_000)).encode());
        let finished = extent().expect("a scrub");
        assert_eq!((finished.remaining_bytes, finished.since_end), (0, Some(Duration::from_secs(7))));
    }
}
