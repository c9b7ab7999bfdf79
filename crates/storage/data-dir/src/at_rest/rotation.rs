//! Background key rotation and re-encryption.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use blobstore::{BlobStore, CompactionStep, Error as BlobError};
use disk::Reserves;
use encryption::DataKeyNumber;
use futures::future::BoxFuture;
use host::exit::{Exit, Failure, OrExit};
use log_lines::with_causes;
use settings::Settings;
use throttle::DiskPace;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::inventory::{self, BODIES, StoredFile};
use super::{Encryption, REQUEST_FILE, is_requested, masters};
use crate::blob_maintenance::pause_after;

/// Poll interval for changed master keys and rotation requests.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before retrying on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(10 * 60);
/// Rate limit for re-encryption, which leaves I/O capacity for clients.
const BYTES_PER_SECOND_MAX: u64 = 32 * 1024 * 1024;
/// Number of files whose headers are read in one step.
const STEP_FILES: usize = 16;

/// The key rotation task.
#[derive(Clone)]
pub struct KeyRotation {
    pub encryption: Encryption,
    pub settings: Arc<Settings>,
    /// The data directory.
    pub data: PathBuf,
    pub blobs: BlobStore,
    /// Free space to preserve.
    pub reserves: Reserves,
    /// Makes it yield the disks to users.
    pub pace: DiskPace,
}

impl KeyRotation {
    /// Keeps all files encrypted with the newest data key, and the data keys wrapped with the first master key, until
    /// `stop`. Once the replicas have `started`, it also drops the data keys that no file needs.
    ///
    /// # Errors
    ///
    /// Fails on a disk error while rewriting a file. What is durable is then unknown until a restart.
    pub fn run(
        self,
        started: CancellationToken,
        stop: CancellationToken,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let both = futures::future::try_join(self.drop_unused_keys(started), self.keep_current());
            // Interrupted work resumes at the next start.
            stop.run_until_cancelled(both).await.transpose().map(drop)
        })
    }

    async fn drop_unused_keys(&self, started: CancellationToken) -> Result<(), Failure> {
        if self.encryption.used_at_start.is_none() {
            return Ok(());
        }
        started.cancelled().await;
        let bodies = self.inventory(&[BODIES]).await?;
        self.blocking(move |this| this.encryption.drop_unused_keys(&bodies))
            .await
    }

    async fn keep_current(&self) -> Result<(), Failure> {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The data keys with which all blobs, and all files, have been rewritten.
        let mut bodies = None;
        let mut all = None;
        loop {
            ticks.tick().await;
            let newest = self.blocking(|this| this.refresh_keys()).await?;
            if all == Some(newest) {
                continue;
            }
            let outdated = self.outdated(newest).await?;
            if outdated.is_empty() {
                tracing::info!(key = newest.0, "all files are encrypted with the newest data key");
                all = Some(newest);
                continue;
            }
            self.renew(outdated, newest, &mut bodies).await?;
        }
    }

    /// Reloads the master keys and adds a data key if one is requested. Returns the newest data key.
    fn refresh_keys(&self) -> DataKeyNumber {
        let keys = &self.encryption.keys;
        let is_requested = is_requested(&self.data).unwrap_or(false);
        match masters(&self.settings) {
            Ok(Some(masters)) => {
                match keys.rewrap(&masters) {
                    Ok(false) => {}
                    Ok(true) => {
                        tracing::info!(master = %masters.first(), "rewrapped the data keys with a new master key");
                    }
                    Err(error) => {
                        tracing::warn!(error = with_causes(&error), "failed to write the data keys")
                    }
                }
                // Remove the marker first, so that each request yields one key.
                if is_requested && fs::remove_file(self.data.join(REQUEST_FILE)).is_ok() {
                    match keys.add(&masters) {
                        Ok(key) => tracing::info!(key = key.0, "rotated the data key"),
                        Err(error) => {
                            tracing::error!(error = with_causes(&error), "failed to rotate the data key")
                        }
                    }
                }
            }
            // An operator may provide the keys file only during startup.
            Ok(None) | Err(_) if !is_requested => {}
            Ok(None) | Err(_) => {
                tracing::warn!("failed to read `encryption.keys_file`; postponing data key rotation")
            }
        }
        keys.newest()
    }

    /// Reads the headers of the files in these parts.
    async fn inventory(&self, parts: &'static [&str]) -> Result<Vec<StoredFile>, Failure> {
        let paths = self.step(move |this| inventory::paths(&this.data, parts)).await?;
        let mut files = Vec::new();
        for some in paths.or_exit(Exit::Io, "data directory")?.chunks(STEP_FILES) {
            let some = some.to_vec();
            let found = self
                .step(move |this| inventory::inspect(&this.data, &some))
                .await?;
            files.extend(found.or_exit(Exit::Io, "data directory")?);
        }
        Ok(files)
    }

    /// Returns the files that are not encrypted with the newest data key.
    async fn outdated(&self, newest: DataKeyNumber) -> Result<Vec<StoredFile>, Failure> {
        let mut files = self.inventory(&inventory::PARTS).await?;
        files.retain(|file| file.key != Some(newest));
        let bytes = files.iter().map(|file| file.bytes).sum();
        self.encryption.waiting_bytes.store(bytes, Ordering::Relaxed);
        Ok(files)
    }

    /// Re-encrypts files. Blob segments are compacted first, so that only live blobs are rewritten.
    async fn renew(
        &self,
        outdated: Vec<StoredFile>,
        newest: DataKeyNumber,
        bodies: &mut Option<DataKeyNumber>,
    ) -> Result<(), Failure> {
        let has_bodies = outdated.iter().any(|file| file.part() == BODIES);
        for file in outdated.into_iter().filter(|file| file.part() != BODIES) {
            if !self.renew_file(file).await? {
                return Ok(());
            }
        }
        if has_bodies && *bodies != Some(newest) {
            self.replace_bodies().await?;
            *bodies = Some(newest);
        }
        // Whatever compaction left, such as a segment with a damaged blob.
        for file in self.outdated(newest).await? {
            if !self.renew_file(file).await? {
                return Ok(());
            }
        }
        Ok(())
    }

    async fn replace_bodies(&self) -> Result<(), Failure> {
        let last = match self.blocking(|this| this.blobs.seal()).await? {
            Ok(last) => last,
            Err(error) => return compaction_failed(error),
        };
        loop {
            let step = self.step(move |this| this.blobs.rewrite_step(last));
            match step.await? {
                Ok(CompactionStep::Copied(bytes)) => self.record_progress(bytes).await,
                Ok(CompactionStep::Removed(_)) => {}
                Ok(CompactionStep::Idle) => return Ok(()),
                Err(error) => return compaction_failed(error),
            }
        }
    }

    /// Re-encrypts one file. Returns `false` if the disk lacks the space.
    async fn renew_file(&self, file: StoredFile) -> Result<bool, Failure> {
        let bytes = file.bytes;
        let renewed = self.step(move |this| {
            let disk = &this.encryption.disk;
            let space = this.reserves.space(disk, &file.path.parent())?;
            if space.free_bytes < space.reserve_bytes.saturating_add(file.bytes) {
                Ok(false)
            } else {
                disk.reencrypt(&file.path).map(|()| true)
            }
        });
        match renewed.await? {
            Ok(true) | Err(disk::Error::NotFound { .. }) => {
                self.record_progress(bytes).await;
                Ok(true)
            }
            Ok(false) | Err(disk::Error::NoSpace { .. }) => {
                tracing::warn!("disk is nearly full; postponing re-encryption");
                tokio::time::sleep(FULL_DISK_PAUSE).await;
                Ok(false)
            }
            Err(error) => Err(error).or_exit(Exit::Io, "encryption"),
        }
    }

    /// Records re-encrypted bytes and sleeps to honour the rate limit.
    async fn record_progress(&self, bytes: u64) {
        let waiting = &self.encryption.waiting_bytes;
        let left = waiting.load(Ordering::Relaxed).saturating_sub(bytes);
        waiting.store(left, Ordering::Relaxed);
        tokio::time::sleep(pause_after(bytes, BYTES_PER_SECOND_MAX)).await;
    }

    /// Runs blocking work on the disks, after any pause for users.
    async fn step<T: Send + 'static>(
        &self,
        act: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        self.pace.ready().await;
        self.blocking(|this| this.pace.step(|| act(this))).await
    }

    /// Runs `act` on the blocking thread pool.
    async fn blocking<T: Send + 'static>(
        &self,
        act: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let this = self.clone();
        let done = tokio::task::spawn_blocking(move || act(&this)).await;
        done.or_exit(Exit::TemporaryFailure, "encryption")
    }
}

/// Falls back to re-encrypting whole segments, unless the blob store is poisoned.
fn compaction_failed(error: BlobError) -> Result<(), Failure> {
    if let BlobError::Poisoned { .. } = error {
        return Err(error).or_exit(Exit::Io, "blobs");
    }
    tracing::warn!(
        error = with_causes(&error),
        "failed to compact blob segments; re-encrypting unreferenced blobs too"
    );
    Ok(())
}
