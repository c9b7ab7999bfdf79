//! Keeps a node's cache of offloaded mail small and recent.

use std::time::Duration;

use crate::offloader::Offloader;

/// Interval between checks whether the cache must give way to mail.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);

impl Offloader {
    /// Keeps the cache off a disk that mail has nearly filled. Never returns.
    pub(crate) async fn trim_cache(&self) {
        loop {
            tokio::time::sleep(TRIM_INTERVAL).await;
            let store = self.store.clone();
            let trim = move || store.content_store().trim_cache();
            if let Err(error) = self.store.content_pool().run(trim).await.flatten() {
                tracing::debug!(%error, "failed to trim the cache of offloaded mail; will retry");
            }
        }
    }

    /// Drops cached bodies within two intervals, so that deleted mail does not stay on the nodes. Never returns.
    pub(crate) async fn age_cache(&self) {
        let mut pause = self.options.times.claim_interval;
        loop {
            tokio::time::sleep(pause).await;
            let store = self.store.clone();
            let aged = self
                .store
                .content_pool()
                .run(move || store.content_store().age_cache());
            if let Err(error) = aged.await.flatten() {
                tracing::warn!(%error, "failed to age the cache of offloaded mail");
            }
            pause = self.options.times.run_pause;
        }
    }
}
