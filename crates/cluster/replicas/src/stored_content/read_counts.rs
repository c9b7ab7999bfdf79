//! Counts the reads of content and their time, for metrics and for the pacer.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use throttle::DiskPacer;
use tokio::time::Instant;

/// What a read fetches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadKind {
    /// A piece of a body.
    Body,
    /// The summary of one message.
    Summary,
    /// A page of summaries.
    Page,
}

/// The reads of a node since its start.
#[derive(Default)]
pub struct ReadCounts {
    body: Total,
    summary: Total,
    page: Total,
    /// The reads of any kind that have waited for the disk, and those waits.
    disk: Total,
    page_hits: AtomicU64,
    pub(super) pacer: DiskPacer,
}

#[derive(Default)]
struct Total {
    reads: AtomicU64,
    nanoseconds: AtomicU64,
}

impl Total {
    fn add(&self, time: Duration) {
        let nanoseconds = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.nanoseconds.fetch_add(nanoseconds, Ordering::Relaxed);
    }
}

impl ReadCounts {
    /// Returns the number of reads of one kind.
    pub fn reads(&self, kind: ReadKind) -> u64 {
        self.total(kind).reads.load(Ordering::Relaxed)
    }

    /// Returns the time that they have taken.
    pub fn time(&self, kind: ReadKind) -> Duration {
        Duration::from_nanos(self.total(kind).nanoseconds.load(Ordering::Relaxed))
    }

    /// Returns the number of reads that have waited for the disk. Those that the kernel's cache or the index has answered do not count.
    pub fn disk_reads(&self) -> u64 {
        self.disk.reads.load(Ordering::Relaxed)
    }

    /// Returns how long reads have waited for the disk, without the time for decrypting and decompressing.
    pub fn disk_time(&self) -> Duration {
        Duration::from_nanos(self.disk.nanoseconds.load(Ordering::Relaxed))
    }

    /// Returns the number of summaries that were found in pages.
    pub fn page_hits(&self) -> u64 {
        self.page_hits.load(Ordering::Relaxed)
    }

    pub(super) fn measure<T>(&self, kind: ReadKind, read: impl FnOnce() -> T) -> T {
        self.measure_lookup(kind, read, |_| false)
    }

    /// Measures a lookup, which is no read of its kind if the index has no entry. Its wait for the disk counts either way.
    pub(super) fn measure_lookup<T>(
        &self,
        kind: ReadKind,
        read: impl FnOnce() -> T,
        is_absent: fn(&T) -> bool,
    ) -> T {
        let began = Instant::now();
        let (result, waited) = disk::with_io_time(read);
        self.pacer.note_read(waited);
        if !is_absent(&result) {
            self.total(kind).add(began.elapsed());
        }
        if !waited.is_zero() {
            self.disk.add(waited);
        }
        result
    }

    pub(super) fn add_page_hits(&self, hits: usize) {
        self.page_hits.fetch_add(hits as u64, Ordering::Relaxed);
    }

    fn total(&self, kind: ReadKind) -> &Total {
        match kind {
            ReadKind::Body => &self.body,
            ReadKind::Summary => &self.summary,
            ReadKind::Page => &self.page,
        }
    }
}
