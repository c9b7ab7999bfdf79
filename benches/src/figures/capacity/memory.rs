//! Samples the memory of a server across its restarts.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cluster_tests::wait;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// Samples the anonymous memory of the process whose PID is in a file. The kernel's own peak includes mapped files.
pub(super) struct MemorySampler {
    pid_file: PathBuf,
    peak: AtomicU64,
}

impl MemorySampler {
    /// Starts a thread that samples until the result is dropped.
    pub(super) fn start(pid_file: PathBuf) -> Arc<Self> {
        let sampler = Arc::new(Self { pid_file, peak: AtomicU64::new(0) });
        let weak = Arc::downgrade(&sampler);
        std::thread::spawn(move || {
            while weak.upgrade().map(|sampler| sampler.sample()).is_some() {
                wait::pass(SAMPLE_INTERVAL);
            }
        });
        sampler
    }

    /// Returns the current size in bytes, or `None` if the process is not running.
    pub(super) fn sample(&self) -> Option<u64> {
        let pid = fs::read_to_string(&self.pid_file).ok()?;
        let status = fs::read_to_string(format!("/proc/{}/status", pid.trim())).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
        let bytes = line.split_whitespace().next()?.parse::<u64>().ok()? * 1024;
        self.peak.fetch_max(bytes, Ordering::Relaxed);
        Some(bytes)
    }

    /// Returns the largest sample since the last reset.
    pub(super) fn peak(&self) -> u64 {
        self.peak.load(Ordering::Relaxed)
    }

    pub(super) fn reset_peak(&self) {
        self.peak.store(0, Ordering::Relaxed);
    }
}
