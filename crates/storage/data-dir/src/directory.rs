//! Opens and locks the data directory, and detects its removal.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, DiskPath, OverlayDisk, RealDisk, TolerantDisk};
use host::exit::{Exit, Failure, OrExit};
use log_lines::with_causes;
use settings::Settings;
use tokio_util::sync::CancellationToken;

use crate::at_rest::{Encryption, Opener};

/// The file that a process locks while it uses the data directory.
pub const LOCK_FILE: &str = "LOCK";

/// Entries that exist for as long as a process runs. Each directory may be a separate mount.
const PERMANENT_ENTRIES: [&str; 4] = [LOCK_FILE, "log", "snapshots", "blobs"];

/// Interval between checks that the data directory still exists.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(2);

/// The data directory, locked by this process until dropped.
#[derive(Clone)]
pub struct DataDir {
    path: PathBuf,
    /// The disk that the engines write to; it encrypts if that is enabled.
    disk: Arc<dyn Disk>,
    encryption: Option<Encryption>,
    /// The layer below the encryption, in a directory that was opened for a salvage.
    tolerant: Option<Arc<TolerantDisk>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BadSectors {
    Fail,
    ReadAsZeros,
}

impl DataDir {
    /// Opens and locks the directory, creating it if necessary.
    ///
    /// # Errors
    ///
    /// Fails if another process holds the lock, the directory cannot be created, or it is encrypted with other keys.
    pub fn open(settings: &Settings) -> Result<Self, Failure> {
        Self::open_as(settings, Opener::Server, BadSectors::Fail)
    }

    fn open_as(settings: &Settings, opener: Opener, bad_sectors: BadSectors) -> Result<Self, Failure> {
        let named = &settings.server.data_dir;
        let path = std::path::absolute(named).or_exit(Exit::CannotCreate, named.display())?;
        let disk = RealDisk::open(&path).map_err(|error| open_failure(&path, &error))?;
        let mut disk: Arc<dyn Disk> = Arc::new(disk);
        let mut tolerant = None;
        if bad_sectors == BadSectors::ReadAsZeros {
            let layer = Arc::new(TolerantDisk::new(disk));
            tolerant = Some(Arc::clone(&layer));
            disk = layer;
        }
        let encryption = Encryption::open(&path, &disk, settings, opener)?;
        Ok(Self {
            path,
            disk: match &encryption {
                Some(encryption) => Arc::new(encryption.disk.clone()),
                None => disk,
            },
            encryption,
            tolerant,
        })
    }

    /// Opens an existing data directory, for offline tools.
    ///
    /// # Errors
    ///
    /// As [`DataDir::open`], and if no server has used the directory.
    pub fn existing(settings: &Settings) -> Result<Self, Failure> {
        Self::existing_with(settings, BadSectors::Fail)
    }

    /// As [`DataDir::existing`], but bad sectors read as zeros. Only for a tool that changes nothing, because a failure may be temporary.
    ///
    /// # Errors
    ///
    /// As [`DataDir::existing`].
    pub fn for_salvage(settings: &Settings) -> Result<Self, Failure> {
        Self::existing_with(settings, BadSectors::ReadAsZeros)
    }

    /// Returns each file in which a salvage has met bad sectors so far, with the bytes that they cover.
    #[must_use]
    pub fn unreadable(&self) -> Vec<(DiskPath, usize)> {
        self.tolerant.as_ref().map(|disk| disk.unreadable()).unwrap_or_default()
    }

    fn existing_with(settings: &Settings, bad_sectors: BadSectors) -> Result<Self, Failure> {
        let named = &settings.server.data_dir;
        let path = std::path::absolute(named).or_exit(Exit::CannotCreate, named.display())?;
        if path.join(LOCK_FILE).exists() || path.join("log/synced").exists() {
            return Self::open_as(settings, Opener::Tool, bad_sectors);
        }
        let failure = Failure::new(Exit::Data, format!("{}: no data directory found", path.display()));
        Err(failure
            .advise("pass the server's data directory with --data-dir, or its settings file with --config"))
    }

    /// Returns a read-only view of a directory that a server has used, and may be using.
    ///
    /// # Errors
    ///
    /// Fails if it is encrypted with other keys.
    pub fn peek(settings: &Settings) -> Result<Option<Arc<dyn Disk>>, Failure> {
        let path = &settings.server.data_dir;
        if !path.join(LOCK_FILE).exists() {
            return Ok(None);
        }
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::unlocked(path));
        let encryption = Encryption::open(path, &disk, settings, Opener::Tool)?;
        Ok(Some(encryption.map_or(disk, |encryption| Arc::new(encryption.disk))))
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the directory as the engines see it.
    pub fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk)
    }

    /// Returns the encryption state, if the directory is encrypted.
    pub fn encryption(&self) -> Option<&Encryption> {
        self.encryption.as_ref()
    }

    /// Returns a read-only view for the storage components: their disk writes stay in memory, and any other files go to
    /// `scratch`.
    pub fn read_only_view(&self, scratch: PathBuf) -> Self {
        Self {
            path: scratch,
            disk: Arc::new(OverlayDisk::new(self.disk())),
            encryption: None,
            tolerant: self.tolerant.clone(),
        }
    }

    /// Returns a check that the directory still exists.
    pub fn presence(&self) -> Presence {
        let known = PERMANENT_ENTRIES.iter().map(|name| self.path.join(name));
        let known = known.filter_map(|path| Some((identity(&path).ok()?, path)));
        Presence { known: known.collect() }
    }

    /// Resolves a path relative to the directory; an absolute path is returned unchanged.
    pub fn join(&self, path: impl AsRef<Path>) -> PathBuf {
        self.path.join(path)
    }

    /// Returns a subdirectory, creating it with mode 0700 if necessary.
    pub fn private(&self, name: &str) -> Result<PathBuf, Failure> {
        let path = self.join(name);
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&path);
        made.or_exit(Exit::CannotCreate, path.display())?;
        Ok(path)
    }
}

/// The device and inode numbers of the directory's entries at startup.
pub struct Presence {
    known: Vec<((u64, u64), PathBuf)>,
}

impl Presence {
    /// Periodically checks that the directory still exists, until `stop`.
    ///
    /// # Errors
    ///
    /// Fails if it is gone, because writes acknowledged afterwards would be lost.
    pub async fn watch(self: Arc<Self>, stop: CancellationToken) -> Result<(), Failure> {
        let mut ticks = tokio::time::interval(PRESENCE_INTERVAL);
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                _ = ticks.tick() => {}
            }
            let presence = Arc::clone(&self);
            let checked = tokio::task::spawn_blocking(move || presence.check()).await;
            checked.or_exit(Exit::TemporaryFailure, "data directory check")??;
        }
    }

    /// Returns the loss of the directory if that has caused an I/O failure, and otherwise the failure.
    pub async fn explain(self: Arc<Self>, failure: Failure) -> Failure {
        if failure.exit() != Exit::Io {
            return failure;
        }
        // The disk may hang, and the process must still exit.
        let checked =
            tokio::time::timeout(PRESENCE_INTERVAL, tokio::task::spawn_blocking(move || self.check()));
        match checked.await {
            Ok(Ok(Err(gone))) => gone,
            Ok(Ok(Ok(())) | Err(_)) | Err(_) => failure,
        }
    }

    /// Detects entries that were removed, moved, unmounted or hidden by another mount. Open files survive all of these,
    /// so nothing else would notice until a new file is created. Blocks.
    ///
    /// # Errors
    ///
    /// Names the entry that changed.
    fn check(&self) -> Result<(), Failure> {
        for (known, path) in &self.known {
            let reason = match identity(path) {
                Ok(found) if found == *known => continue,
                Ok(_) => "it was replaced".to_owned(),
                Err(error) => error.to_string(),
            };
            let line = format!(
                "{}: part of the data directory is gone while the server is running: {reason}",
                path.display()
            );
            return Err(Failure::new(Exit::Gone, line).advise(
                "restore it or mount its disk; if the whole directory is gone, a server started manually \
                 before that would create an empty one",
            ));
        }
        Ok(())
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = fs::metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

/// Returns the disk path of a subdirectory.
pub fn disk_path(name: &str) -> DiskPath {
    DiskPath::new(name).expect("invariant: directory names are valid constants")
}

fn open_failure(path: &Path, error: &disk::Error) -> Failure {
    match error {
        disk::Error::Locked => Failure::new(
            Exit::TemporaryFailure,
            format!("{}: the data directory is in use by another process", path.display()),
        )
        .advise("stop that process, or choose another directory with --data-dir"),
        _ => Failure::new(
            Exit::CannotCreate,
            format!("data directory {}: {}", path.display(), with_causes(error)),
        )
        .advise("set `server.data_dir` (or --data-dir, or FACTEUR_DATA_DIR) to a writable directory"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings_in(directory: &Path) -> Settings {
        let mut settings = Settings::default();
        settings.server.data_dir = directory.join("data");
        settings
    }

    #[test]
    fn directory_is_locked_by_one_process() {
        let directory = tempfile::tempdir().expect("a directory");
        let settings = settings_in(directory.path());
        let first = DataDir::open(&settings).expect("made and locked");
        let second = DataDir::open(&settings).err().expect("refused");
        assert_eq!(second.exit(), Exit::TemporaryFailure);
        assert!(second.lines()[0].ends_with("data: the data directory is in use by another process"));
        drop(first);
        assert!(DataDir::open(&settings).is_ok());
    }

    #[test]
    fn removed_or_replaced_directory_is_detected() {
        let directory = tempfile::tempdir().expect("a directory");
        let settings = settings_in(directory.path());
        let check = |goes: &dyn Fn(&Path), expected: &str| {
            let data = DataDir::open(&settings).expect("opened");
            data.private("blobs").expect("made");
            let presence = data.presence();
            presence.check().expect("all there");
            goes(data.path());
            let failure = presence.check().expect_err("gone");
            assert_eq!(failure.exit(), Exit::Gone);
            assert!(failure.lines()[0].contains(expected), "{:?}", failure.lines());
        };
        let aside = directory.path().join("aside");
        check(&|data| fs::remove_dir_all(data).expect("removed"), "LOCK: ");
        check(&|data| fs::rename(data, &aside).expect("moved"), "LOCK: ");
        let replace = |data: &Path| {
            let kept = data.join("blobs.old");
            fs::rename(data.join("blobs"), kept).expect("moved");
            fs::create_dir(data.join("blobs")).expect("another");
        };
        check(&replace, "blobs: ");
    }

    #[test]
    fn existing_does_not_create_the_directory() {
        let directory = tempfile::tempdir().expect("a directory");
        let settings = settings_in(directory.path());
        let failure = DataDir::existing(&settings).err().expect("refused");
        assert!(failure.lines()[0].contains("no data directory"), "{:?}", failure.lines());
        assert!(!settings.server.data_dir.exists());
        drop(DataDir::open(&settings).expect("made"));
        DataDir::existing(&settings).expect("there");
    }

    #[test]
    fn join_resolves_only_relative_paths() {
        let directory = tempfile::tempdir().expect("a directory");
        let data = DataDir::open(&settings_in(directory.path())).expect("opened");
        assert_eq!(data.join("admin.sock"), directory.path().join("data/admin.sock"));
        assert_eq!(data.join("/run/admin.sock"), Path::new("/run/admin.sock"));
    }
}
