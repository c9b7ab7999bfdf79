//! Keeps a node's cache of offloaded mail small and recent.

use std::sync::Arc;
use std::time::Duration;

use jobs::{JobName, Round, Runner, Schedule};

use crate::offloader::Offloader;

/// Interval between checks whether the cache must give way to mail.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
const TRIM: Schedule =
    Schedule::new(JobName::OffloadCacheTrim, TRIM_INTERVAL, TRIM_INTERVAL).starting_after(TRIM_INTERVAL);

impl Offloader {
    pub(crate) fn spawn_cache_jobs(self: &Arc<Self>, runner: &mut Runner) {
        self.spawn(runner, TRIM, Self::trim_cache);
        let delay = self.options.times.claim_interval;
        let ageing =
            Schedule::new(JobName::OffloadCacheAgeing, self.retry_interval(), delay).starting_after(delay);
        self.spawn(runner, ageing, Self::age_cache);
    }

    /// Keeps the cache off a disk that mail has nearly filled.
    async fn trim_cache(self: Arc<Self>) -> Round {
        let store = self.store.clone();
        let trim = move || store.content_store().trim_cache();
        self.store.content_pool().run(trim).await??;
        Ok(TRIM_INTERVAL)
    }

    /// Drops cached bodies within two rounds, so that deleted mail does not stay on the nodes.
    async fn age_cache(self: Arc<Self>) -> Round {
        let store = self.store.clone();
        let age = move || store.content_store().age_cache();
        self.store.content_pool().run(age).await??;
        Ok(self.options.times.run_pause)
    }
}
