//! The backup destination, as a storage node opens it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use mailstore::time::Timestamp;
use mailstore::{ClusterId, NodeId};

use super::node_marker::NODES;
use super::{CLUSTERS, Found, MARKER, Repository, Writer, WriterId};
use crate::BackupKey;
use crate::BackupLocation;
use crate::error::{Error, Result};

/// File in the data directory that names the backup directory in use. It distinguishes an unmounted share from a new,
/// empty directory after a restart.
const RECORD: &str = "backup-directory";
/// File in the data directory that names the destination at which the node has last looked for a lost cluster.
const EXAMINED: &str = "backup-examined";
const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";

/// Where a storage node keeps backups.
#[derive(Clone, Debug)]
pub struct Destination {
    /// The directory or bucket; the same for all nodes of a cluster.
    pub location: BackupLocation,
    /// The encryption key.
    pub key: Option<BackupKey>,
    /// Whether the node encrypts its disk. It then begins no destination without a key.
    pub encrypts_disk: bool,
    /// The node's data directory.
    pub data_dir: PathBuf,
}

impl Destination {
    /// Opens the repository, and creates it at a new destination. An existing one may be read-only.
    ///
    /// # Errors
    /// [`Error::Vanished`] for a directory that has lost its backups, [`Error::KeyRequired`], or as [`Repository::open`].
    pub async fn open(&self, cluster: ClusterId) -> Result<Repository> {
        let files = self.blocking(|this| {
            this.check_not_vanished()?;
            Ok(this.location.open()?)
        });
        let repository = Repository::of(files.await?, self.key.clone(), cluster);
        if self.lacks_key() && matches!(repository.inspect().await?, Found::Nothing) {
            return Err(Error::KeyRequired);
        }
        repository.existing_or_created().await
    }

    /// Returns whether a new backup would be less private than the node's disk.
    pub(super) fn lacks_key(&self) -> bool {
        self.encrypts_disk && self.key.is_none()
    }

    /// Opens the repository for a node to write to, and writes that node's rank and marker.
    ///
    /// # Errors
    /// As [`open`](Self::open), [`Error::Superseded`], or when the destination is not writable.
    pub async fn attach(&self, cluster: ClusterId, node: NodeId, writer: Writer) -> Result<Repository> {
        let mut repository = self.open(cluster).await?.written_by(writer).await?;
        let id = self.blocking(Self::writer_id).await?;
        repository.writer_id = Some(id);
        if writer.claim > Timestamp(0) {
            repository.withdraw_yield(id).await;
        }
        let repository = repository.with_node_marker(node, &place(id), self.directory().is_some()).await?;
        if let Err(error) = self.blocking(Self::record).await {
            tracing::warn!(%error, "failed to record the backup directory; an unmounted share may go unnoticed");
        }
        Ok(repository)
    }

    /// Records that this node has yielded to a copy. Where both have extended a timeline, readers then follow the copy.
    pub async fn record_yield(&self, cluster: ClusterId) -> Result<()> {
        self.open(cluster).await?.record_yield(self.blocking(Self::writer_id).await?).await
    }

    /// Returns whether a node last wrote to the repository from another place. In the same place, the lock of the data directory proves that
    /// the earlier process has ended.
    pub async fn has_moved(&self, repository: &Repository, node: NodeId, writer: Writer) -> Result<bool> {
        let place = place(self.blocking(Self::writer_id).await?);
        let prefix = format!("{}-{writer}-", node.0);
        let markers = repository.node_markers().await?;
        Ok(markers.iter().filter_map(|name| name.strip_prefix(&prefix)).any(|rest| !rest.starts_with(&place)))
    }

    /// Returns whether this destination is not the one that was last [marked as examined](Self::mark_examined); `None` if none was.
    pub async fn differs_from_examined(&self) -> Result<Option<bool>> {
        self.blocking(|this| {
            let file = this.data_dir.join(EXAMINED);
            match fs::read_to_string(&file) {
                // A crash can leave the file empty.
                Ok(name) if name.is_empty() => Ok(None),
                // As paths, so that a trailing slash is no change.
                Ok(name) => Ok(Some(Path::new(&name) != Path::new(&this.location.to_string()))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(source) => Err(Error::io(&file, source)),
            }
        })
        .await
    }

    /// Records that the cluster knows which other cluster has saved to this destination.
    pub async fn mark_examined(&self) -> Result<()> {
        self.blocking(|this| this.write_record(EXAMINED, this.location.to_string().as_bytes())).await
    }

    /// Where the machine's boot is unknown, every ID is a new one.
    fn writer_id(&self) -> Result<WriterId> {
        let directory = fs::metadata(&self.data_dir).map_err(|source| Error::io(&self.data_dir, source))?;
        let boot = fs::read(BOOT_ID_FILE).unwrap_or_else(|_| packs::file::new_id().to_vec());
        let parts = [&boot[..], &directory.dev().to_be_bytes(), &directory.ino().to_be_bytes()];
        let hash = blake3::hash(&parts.concat());
        Ok(WriterId(u64::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default())))
    }

    pub(super) fn directory(&self) -> Option<&Path> {
        match &self.location {
            BackupLocation::Directory(directory) => Some(directory),
            BackupLocation::S3(_) | BackupLocation::Memory(_) => None,
        }
    }

    /// Runs file system calls off the executor: on a network share they can hang.
    pub(super) async fn blocking<T: Send + 'static>(&self, work: fn(&Self) -> Result<T>) -> Result<T> {
        if matches!(self.location, BackupLocation::Memory(_)) {
            return work(self);
        }
        let this = self.clone();
        self.location.bulkhead().run_blocking(move || work(&this)).await?
    }

    pub(super) fn check_not_vanished(&self) -> Result<()> {
        let Some(directory) = self.directory().filter(|directory| self.is_recorded(directory)) else {
            return Ok(());
        };
        // Any other error is reported when the directory is opened.
        let lacks_marker = matches!(directory.join(MARKER).try_exists(), Ok(false));
        // Packs prove nothing: a write that raced with the unmount can leave one below the mount point.
        let mut clusters = fs::read_dir(directory.join(CLUSTERS)).into_iter().flatten().flatten();
        if lacks_marker && !clusters.any(|cluster| cluster.path().join(NODES).exists()) {
            Err(Error::Vanished(directory.display().to_string()))
        } else {
            Ok(())
        }
    }

    /// Returns whether backups are on the same file system as the mail.
    pub(super) fn shares_data_disk(&self) -> bool {
        let device = |path: &Path| Some(fs::metadata(path).ok()?.dev());
        let backups = self.directory().and_then(device);
        backups.is_some() && backups == device(&self.data_dir)
    }

    fn is_recorded(&self, directory: &Path) -> bool {
        let recorded = fs::read(self.data_dir.join(RECORD));
        recorded.is_ok_and(|recorded| Path::new(std::ffi::OsStr::from_bytes(&recorded)) == directory)
    }

    fn record(&self) -> Result<()> {
        let Some(directory) = self.directory() else {
            return Ok(());
        };
        if self.shares_data_disk() {
            tracing::warn!(
                directory = %directory.display(),
                "backups are on the same file system as the data directory; is the share mounted?"
            );
        }
        if let Err(error) = make_private(&directory.join(CLUSTERS)) {
            tracing::warn!(%error, "failed to restrict the backup directory; other local users may be able to read it");
        }
        if self.is_recorded(directory) {
            return Ok(());
        }
        self.write_record(RECORD, directory.as_os_str().as_bytes())
    }

    fn write_record(&self, name: &str, content: &[u8]) -> Result<()> {
        let record = self.data_dir.join(name);
        let write = || -> io::Result<()> {
            let mut file = File::create(&record)?;
            file.write_all(content)?;
            file.sync_all()?;
            File::open(&self.data_dir)?.sync_all()
        };
        write().map_err(|source| Error::io(&record, source))
    }
}

/// Closes a directory to other users, and with it the files that earlier versions wrote there under a wide umask.
fn make_private(directory: &Path) -> io::Result<()> {
    const OTHERS: u32 = 0o077;
    let mode = fs::metadata(directory)?.mode();
    if mode & OTHERS != 0 {
        fs::set_permissions(directory, fs::Permissions::from_mode(mode & !OTHERS))?;
        tracing::info!(directory = %directory.display(), "restricted the backup directory to its owner");
    }
    Ok(())
}

/// Returns the *place* in a node marker's name.
fn place(id: WriterId) -> String {
    format!("{:016x}", id.0)
}

impl Repository {
    /// Checks that the key opens at least one run, of any cluster, if there are runs.
    pub(super) async fn check_key_against_runs(&self) -> Result<()> {
        let mut verdict = Ok(());
        for cluster in self.clusters().await? {
            for group in cluster.groups().await? {
                let files = cluster.group(group);
                for line in files.timelines().await? {
                    for run in files.runs(line).await? {
                        match files.run(line, &run).await {
                            Err(error) if error.is_loss() => verdict = Err(Error::Unreadable),
                            read => return read.map(drop),
                        }
                    }
                }
            }
        }
        verdict
    }
}
