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
use jobs::{JobHealth, JobName, RoundError};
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
    /// Makes the rotation yield the disks to users.
    pub pace: DiskPace,
    /// Receives the outcomes of its rounds. It has no runner, because a disk error makes it end the process.
    pub health: JobHealth,
}

/// What the earlier rounds have completed.
#[derive(Default)]
struct Completed {
    /// The data keys with which all blobs, and all files, have been rewritten.
    bodies: Option<DataKeyNumber>,
    all: Option<DataKeyNumber>,
    /// Whether the pending request has got its key, so that a marker which cannot be removed yields no further one.
    has_new_key: bool,
}

impl KeyRotation {
    /// Keeps all files encrypted with the newest data key, and the data keys wrapped with the first master key, until
    /// `stop`. Once the replicas have `started`, it also drops the data keys that no file needs. `has_complete_logs` then tells
    /// whether all of them can do without a snapshot.
    ///
    /// # Errors
    ///
    /// Fails on a disk error while rewriting a file. What is durable is then unknown until a restart.
    pub fn run(
        self,
        started: CancellationToken,
        has_complete_logs: impl FnOnce() -> bool + Send + 'static,
        stop: CancellationToken,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let both = futures::future::try_join(
                self.drop_unused_keys(started, has_complete_logs),
                self.keep_current(),
            );
            // Interrupted work resumes at the next start.
            stop.run_until_cancelled(both).await.transpose().map(drop)
        })
    }

    async fn drop_unused_keys(
        &self,
        started: CancellationToken,
        has_complete_logs: impl FnOnce() -> bool,
    ) -> Result<(), Failure> {
        if self.encryption.used_at_start.is_none() {
            return Ok(());
        }
        started.cancelled().await;
        let has_complete_logs = has_complete_logs();
        let bodies = self.inventory(&[BODIES]).await?;
        self.blocking(move |this| this.encryption.drop_unused_keys(&bodies, has_complete_logs)).await
    }

    async fn keep_current(&self) -> Result<(), Failure> {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut completed = Completed::default();
        loop {
            ticks.tick().await;
            let mut has_new_key = completed.has_new_key;
            let refresh = self.blocking(move |this| (this.refresh_keys(&mut has_new_key), has_new_key));
            let refreshed;
            (refreshed, completed.has_new_key) = self.health.watch(JobName::KeyRotation, refresh).await?;
            if let Err(error) = &refreshed {
                tracing::warn!(%error, "failed to rotate the keys; will retry");
            }
            if self.health.watch(JobName::KeyRotation, self.reencrypt(&mut completed)).await? {
                self.health.record(JobName::KeyRotation, refreshed);
            } else {
                tracing::warn!("disk is nearly full; postponing re-encryption");
                let error = RoundError::of("re-encryption is postponed", "the disk is nearly full");
                self.health.record(JobName::KeyRotation, refreshed.and(Err(error)));
                tokio::time::sleep(FULL_DISK_PAUSE).await;
            }
        }
    }

    /// Reloads the master keys and adds a data key if one is requested. The request stays until its key is durable.
    fn refresh_keys(&self, has_new_key: &mut bool) -> Result<(), RoundError> {
        let keys = &self.encryption.keys;
        let is_requested = is_requested(&self.data).map_err(|error| RoundError::of(REQUEST_FILE, error))?;
        *has_new_key &= is_requested;
        let masters = match masters(&self.settings) {
            Ok(Some(masters)) => masters,
            // An operator may provide the keys file only during startup.
            Ok(None) | Err(_) if !is_requested => return Ok(()),
            Ok(None) | Err(_) => {
                return Err(RoundError::of(
                    "the new data key is postponed",
                    "`encryption.keys_file` cannot be read",
                ));
            }
        };
        let not_written = |error| RoundError::of("failed to write the data keys", with_causes(&error));
        if keys.rewrap(&masters).map_err(not_written)? {
            tracing::info!(master = %masters.first(), "rewrapped the data keys with a new master key");
        }
        if !is_requested {
            return Ok(());
        }
        if !*has_new_key {
            let key = keys.add(&masters).map_err(not_written)?;
            tracing::info!(key = key.0, "rotated the data key");
            *has_new_key = true;
        }
        fs::remove_file(self.data.join(REQUEST_FILE)).map_err(|error| RoundError::of(REQUEST_FILE, error))?;
        *has_new_key = false;
        Ok(())
    }

    /// Rewrites the files that have an older data key. Returns `false` if the disk lacks the space.
    async fn reencrypt(&self, completed: &mut Completed) -> Result<bool, Failure> {
        let newest = self.encryption.keys.newest();
        if completed.all == Some(newest) {
            return Ok(true);
        }
        let outdated = self.outdated(newest).await?;
        if outdated.is_empty() {
            tracing::info!(key = newest.0, "all files are encrypted with the newest data key");
            completed.all = Some(newest);
            return Ok(true);
        }
        self.renew(outdated, newest, &mut completed.bodies).await
    }

    /// Reads the headers of the files in these parts.
    async fn inventory(&self, parts: &'static [&str]) -> Result<Vec<StoredFile>, Failure> {
        let paths = self.step(move |this| inventory::paths(&this.data, parts)).await?;
        let mut files = Vec::new();
        for some in paths.or_exit(Exit::Io, "data directory")?.chunks(STEP_FILES) {
            let some = some.to_vec();
            let found = self.step(move |this| inventory::inspect(&this.data, &some)).await?;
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

    /// Re-encrypts files, and returns `false` if the disk lacks the space. Blob segments are compacted first, so that only live blobs
    /// are rewritten.
    async fn renew(
        &self,
        outdated: Vec<StoredFile>,
        newest: DataKeyNumber,
        bodies: &mut Option<DataKeyNumber>,
    ) -> Result<bool, Failure> {
        let has_bodies = outdated.iter().any(|file| file.part() == BODIES);
        for file in outdated.into_iter().filter(|file| file.part() != BODIES) {
            if !self.renew_file(file).await? {
                return Ok(false);
            }
        }
        if has_bodies && *bodies != Some(newest) {
            self.replace_bodies().await?;
            *bodies = Some(newest);
        }
        // Whatever compaction left, such as a segment with a damaged blob.
        for file in self.outdated(newest).await? {
            if !self.renew_file(file).await? {
                return Ok(false);
            }
        }
        Ok(true)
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
            Ok(false) | Err(disk::Error::NoSpace { .. }) => Ok(false),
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

#[cfg(test)]
mod tests {
    use blobstore::{BlobStoreOptions, Engine};
    use disk::{Disk, RealDisk};
    use encryption::MasterKeys;
    use sim_disk::SimDisk;
    use throttle::DiskPacer;

    use super::*;
    use crate::at_rest::{KEYS_FILE, Opener, SETTING};
    use crate::disk_path;

    #[tokio::test(start_paused = true)]
    async fn failing_rotation_is_reported_and_yields_one_key_after_the_repair() {
        for broken in ["master", KEYS_FILE] {
            let directory = tempfile::tempdir().expect("a directory");
            let data = directory.path().to_owned();
            fs::write(data.join("master"), MasterKeys::generate_line()).expect("written");
            let settings = testkit::settings_of(&[(SETTING, data.join("master").display().to_string())]);
            let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(&data).expect("opened"));
            let encryption = Encryption::open(&data, &disk, &settings, Opener::Server).expect("opened");
            let blobs =
                Engine::open(Arc::new(SimDisk::new(1)), disk_path("blobs"), BlobStoreOptions::default());
            let rotation = KeyRotation {
                encryption: encryption.expect("encrypted"),
                settings: Arc::new(settings),
                data: data.clone(),
                blobs: BlobStore::inline(blobs.expect("opened").0),
                reserves: Reserves::new(0),
                pace: DiskPacer::default().pace(None),
                health: JobHealth::default(),
            };
            let mut running =
                rotation.clone().run(CancellationToken::new(), || false, CancellationToken::new());
            let mut state_after = async |time| {
                assert!(tokio::time::timeout(time, &mut running).await.is_err());
                let status = rotation.health.statuses().pop().expect("the job");
                (
                    status.failing_for >= jobs::FAILING_AFTER,
                    is_requested(&data).expect("read"),
                    rotation.encryption.keys.newest().0,
                )
            };
            // Not even root can read or replace a file that is a directory.
            fs::rename(data.join(broken), data.join("aside")).expect("moved");
            fs::create_dir(data.join(broken)).expect("made");
            fs::write(data.join(REQUEST_FILE), "").expect("written");
            assert_eq!(state_after(Duration::from_secs(65)).await, (true, true, 1), "{broken}");

            fs::remove_dir(data.join(broken)).expect("removed");
            fs::rename(data.join("aside"), data.join(broken)).expect("moved");
            assert_eq!(state_after(3 * POLL_INTERVAL).await, (false, false, 2), "{broken}");
        }
    }
}
