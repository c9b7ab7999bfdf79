//! A repository and its files.

mod destination;
mod forks;
mod node_marker;
mod probe;
mod reports;
mod takeovers;

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::time::Timestamp;
use mailstore::{ClusterId, GroupId};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore, ObjectStoreExt};
use packs::file::{self, FileId, FrameReader, Kind, TRAILER_BYTES};
use tokio::sync::Mutex;

use crate::BackupKey;
use crate::BackupLocation;
use crate::error::{Damage, Error, Result};
use crate::names::{self, RunName, SegmentName, Timeline};
use crate::pack::{Index, PackIndex};
use crate::verify::Fault;
use node_marker::NodeMarker;

pub use destination::Destination;
pub use forks::RecordedForks;
pub use reports::ReportName;
pub(crate) use takeovers::WriterId;
pub use takeovers::{Takeovers, Writer};

/// The format version that is written. Later versions can read it.
pub(crate) const FORMAT: u32 = 1;

/// The marker file that identifies a repository.
const MARKER: &str = "facteur-backup";
/// Next to the marker: holds one directory per cluster, which only that cluster writes to.
const CLUSTERS: &str = "clusters";

/// Maximum number of concurrent requests.
pub(crate) const REQUESTS_MAX: usize = 16;

/// Size of the initial read of a pack's tail, which holds its index. A typical index has 4 kB, and a longer one gets a second request.
const TAIL_BYTES: u64 = 16 * 1024;

const MANIFEST_LOCKS: usize = 32;

/// The backups of one cluster, at a destination that other clusters may share. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Repository {
    files: Arc<dyn ObjectStore>,
    key: Option<BackupKey>,
    cluster: ClusterId,
    /// The cluster's number of groups according to the operator.
    pub(crate) stated_groups: Option<u32>,
    /// Serialize updates of manifests within this process. Groups share them by number.
    manifest_locks: Arc<[Mutex<()>; MANIFEST_LOCKS]>,
    /// The marker of the node that writes through this handle.
    node_marker: Option<NodeMarker>,
    /// The cluster that this node belongs to.
    writer: Option<Writer>,
    /// The ID by which written files name this node.
    pub(crate) writer_id: Option<WriterId>,
}

/// What a destination contains.
enum Found {
    /// A repository with the expected marker.
    Ours,
    /// Backups without a readable marker.
    Unmarked,
    /// Other files.
    Others,
    Nothing,
}

impl Repository {
    /// Opens an existing repository.
    ///
    /// # Errors
    /// [`Error::NoRepository`], [`Error::Foreign`], [`Error::NewerFormat`] and key errors.
    pub async fn open(location: &BackupLocation, key: Option<BackupKey>, cluster: ClusterId) -> Result<Self> {
        Self::of(location.open()?, key, cluster).existing().await
    }

    /// Opens a repository, creating it if the destination is empty.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn open_or_create(
        location: &BackupLocation,
        key: Option<BackupKey>,
        cluster: ClusterId,
    ) -> Result<Self> {
        Self::of(location.open()?, key, cluster).existing_or_created().await
    }

    pub(crate) fn of(files: Arc<dyn ObjectStore>, key: Option<BackupKey>, cluster: ClusterId) -> Self {
        Self {
            files,
            key,
            cluster,
            stated_groups: None,
            manifest_locks: Arc::default(),
            node_marker: None,
            writer: None,
            writer_id: None,
        }
    }

    /// Returns the cluster that these backups belong to.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns a handle for each cluster that has backups at this destination.
    pub async fn clusters(&self) -> Result<Vec<Self>> {
        let names = self.directories(&Path::from(CLUSTERS)).await?;
        Ok(names
            .iter()
            .filter_map(|name| ClusterId::from_hex(name))
            .map(|cluster| Self { cluster, ..self.clone() })
            .collect())
    }

    /// Returns the path of the cluster's groups, relative to the destination.
    fn groups_path(&self) -> String {
        format!("{CLUSTERS}/{}/groups", self.cluster)
    }

    /// Reads the marker file again, as a node that starts would, and returns what is wrong with it.
    pub(crate) async fn verify_marker(&self) -> Result<Option<Fault>> {
        let damage = |detail: String| Damage { file: MARKER.to_owned(), detail };
        match self.inspect().await {
            Ok(Found::Ours) => Ok(None),
            Ok(Found::Unmarked | Found::Others | Found::Nothing) => Ok(Some(Fault::Harmless(damage(
                "damaged or missing; the next start of a node writes it again".to_owned(),
            )))),
            Err(
                error @ (Error::NewerFormat(_) | Error::WrongKey | Error::KeyNeeded | Error::NotEncrypted),
            ) => Ok(Some(Fault::File(damage(format!(
                "prevents a starting node from opening the backup: {error}"
            ))))),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn existing(self) -> Result<Self> {
        match self.inspect().await? {
            Found::Ours => Ok(self),
            Found::Unmarked => {
                tracing::warn!(file = MARKER, "the backup's marker file is damaged or missing");
                Ok(self)
            }
            Found::Others => Err(Error::Foreign),
            Found::Nothing => Err(Error::NoRepository),
        }
    }

    pub(crate) async fn existing_or_created(self) -> Result<Self> {
        match self.inspect().await? {
            // Concurrent creators write identical content.
            Found::Nothing | Found::Unmarked => {
                // A marker written for the wrong key would lock the right one out.
                self.check_key_against_runs().await?;
                self.put(&Path::from(MARKER), self.mark().into()).await?;
                Ok(self)
            }
            Found::Ours | Found::Others => self.existing().await,
        }
    }

    /// Returns the marker's content, which depends only on the key.
    fn mark(&self) -> String {
        let key = match &self.key {
            None => "not encrypted".to_owned(),
            Some(key) => format!("encrypted with key {}", hex::encode(key.fingerprint())),
        };
        format!("A backup of Facteur, format {FORMAT}, {key}\n")
    }

    async fn inspect(&self) -> Result<Found> {
        let mark = match self.get(&Path::from(MARKER)).await {
            Ok(mark) => Some(mark),
            Err(Error::Missing { .. }) => None,
            Err(error) => return Err(error),
        };
        if let Some(mark) = &mark {
            if mark[..] == *self.mark().as_bytes() {
                return Ok(Found::Ours);
            }
            self.check_other(mark)?;
        }
        // S3 consoles represent the folder itself as an empty object.
        let mut names = self
            .files
            .list(None)
            .try_filter(|file| std::future::ready(file.size > 0 || file.location != Path::default()));
        let first = names.try_next().await.map_err(|source| unreachable("", source))?;
        let mut saved = self.files.list(Some(&Path::from(CLUSTERS)));
        let saved = saved.try_next().await.map_err(|source| unreachable(CLUSTERS, source))?;
        Ok(match (saved, first) {
            (Some(_), _) => Found::Unmarked,
            (None, Some(_)) if mark.is_none() => Found::Others,
            _ => Found::Nothing,
        })
    }

    /// Returns the error that explains an unexpected marker, or `Ok` if it is merely damaged.
    fn check_other(&self, mark: &[u8]) -> Result<()> {
        let text = std::str::from_utf8(mark).unwrap_or_default();
        let rest = text.strip_prefix("A backup of Facteur, format ");
        let Some((format, key)) = rest.and_then(|rest| rest.split_once(", ")) else {
            return Ok(());
        };
        match (format.parse::<u32>(), key.trim_end(), &self.key) {
            (Ok(format), _, _) if format > FORMAT => Err(Error::NewerFormat(format)),
            (Ok(_), "not encrypted", Some(_)) => Err(Error::NotEncrypted),
            (Ok(_), key, None) if key.starts_with("encrypted") => Err(Error::KeyNeeded),
            (Ok(_), key, Some(_)) if key.starts_with("encrypted") => Err(Error::WrongKey),
            _ => Ok(()),
        }
    }

    /// Returns the groups that have backup data.
    pub async fn groups(&self) -> Result<Vec<GroupId>> {
        let names = self.directories(&Path::from(self.groups_path())).await?;
        let mut groups: Vec<_> = names.iter().filter_map(|name| name.parse().ok().map(GroupId)).collect();
        groups.sort_unstable();
        Ok(groups)
    }

    /// Returns a handle to a group's files.
    #[must_use]
    pub fn group(&self, group: GroupId) -> GroupFiles {
        GroupFiles { repository: self.clone(), group }
    }

    pub(crate) fn key(&self) -> Option<&BackupKey> {
        self.key.as_ref()
    }

    async fn directories(&self, below: &Path) -> Result<Vec<String>> {
        let listed = self.files.list_with_delimiter(Some(below)).await;
        let listed = listed.map_err(|source| unreachable(below, source))?;
        self.check_mounted().await?;
        Ok(listed.common_prefixes.iter().filter_map(|path| path.filename()).map(str::to_owned).collect())
    }

    async fn put(&self, path: &Path, data: Bytes) -> Result<()> {
        self.check_mounted().await?;
        let put = self.files.put(path, data.into()).await;
        put.map_err(|source| unreachable(path, source))?;
        self.check_mounted().await
    }

    async fn get(&self, path: &Path) -> Result<Bytes> {
        self.get_with(path, GetOptions::new()).await
    }

    async fn get_with(&self, path: &Path, options: GetOptions) -> Result<Bytes> {
        let read = async { self.files.get_opts(path, options).await?.bytes().await };
        self.explain_missing(read.await.map_err(|source| unreachable(path, source))).await
    }
}

/// Converts an object store error for a file.
fn unreachable(path: impl ToString, source: object_store::Error) -> Error {
    let object = path.to_string();
    match source {
        // S3 answers 404 for a missing bucket too.
        object_store::Error::NotFound { .. } if !source.to_string().contains("NoSuchBucket") => {
            Error::Missing { object }
        }
        source => Error::Unreachable { object, source },
    }
}

/// A pack's entry in a listing.
#[derive(Clone, Debug)]
pub(crate) struct PackFile {
    pub(crate) id: FileId,
    pub(crate) bytes: u64,
    pub(crate) written: Timestamp,
}

/// The files of one group. Cheap to clone.
#[derive(Clone, Debug)]
pub struct GroupFiles {
    repository: Repository,
    group: GroupId,
}

impl GroupFiles {
    /// Returns the group.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.group
    }

    pub(crate) fn key(&self) -> Option<&BackupKey> {
        self.repository.key()
    }

    pub(crate) fn writer_id(&self) -> Option<WriterId> {
        self.repository.writer_id
    }

    /// Returns the files of another group of the same cluster.
    pub(crate) fn sibling(&self, group: GroupId) -> Self {
        self.repository.group(group)
    }

    /// Returns the groups of the same cluster that have files.
    pub(crate) async fn all_groups(&self) -> Result<Vec<GroupId>> {
        self.repository.groups().await
    }

    pub(crate) fn manifest_lock(&self) -> &Mutex<()> {
        &self.repository.manifest_locks[self.group.0 as usize % MANIFEST_LOCKS]
    }

    /// Returns the path of one of the group's files, relative to the destination.
    #[must_use]
    pub fn full_name(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.repository.groups_path(), self.group.0)
    }

    pub(crate) fn path(&self, name: &str) -> Path {
        Path::from(self.full_name(name))
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        self.repository.put(&self.path(name), data).await
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Bytes> {
        self.repository.get(&self.path(name)).await
    }

    pub(crate) async fn get_ranges(&self, name: &str, ranges: &[std::ops::Range<u64>]) -> Result<Vec<Bytes>> {
        let path = self.path(name);
        let read = self.repository.files.get_ranges(&path, ranges).await;
        self.repository.explain_missing(read.map_err(|source| unreachable(path, source))).await
    }

    /// Deletes a file. A missing file is not an error.
    pub(crate) async fn delete(&self, name: &str, reason: &str) -> Result<()> {
        let path = self.path(name);
        self.repository.check_mounted().await?;
        match self.repository.files.delete(&path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {
                tracing::info!(file = %path, reason, "deleted a backup file");
                Ok(())
            }
            Err(source) => Err(unreachable(path, source)),
        }
    }

    /// Returns a file's modification time, or `None` if it is missing.
    pub(crate) async fn modified(&self, name: &str) -> Result<Option<Timestamp>> {
        let path = self.path(name);
        match self.repository.files.head(&path).await {
            Ok(file) => Ok(u64::try_from(file.last_modified.timestamp_millis()).ok().map(Timestamp)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(source) => Err(unreachable(path, source)),
        }
    }

    /// Lists the files under a prefix.
    pub(crate) async fn list(&self, below: &str) -> Result<Vec<ObjectMeta>> {
        let path = self.path(below);
        let listed = self.repository.files.list(Some(&path)).try_collect().await;
        self.repository.check_mounted().await?;
        listed.map_err(|source| unreachable(path, source))
    }

    /// Returns the total size of the group's files in bytes.
    pub async fn bytes(&self) -> Result<u64> {
        let path = self.path("");
        let listed = self.repository.files.list(Some(&path));
        let sum = listed.try_fold(0, |sum, file| std::future::ready(Ok(sum + file.size)));
        sum.await.map_err(|source| unreachable(path, source))
    }

    /// Returns the group's timelines, oldest first.
    pub async fn timelines(&self) -> Result<Vec<Timeline>> {
        let names = self.repository.directories(&self.path("lines")).await?;
        let mut timelines: Vec<_> = names.iter().filter_map(|name| Timeline::parse(name)).collect();
        timelines.sort_unstable();
        Ok(timelines)
    }

    /// Returns a timeline's runs, oldest first.
    pub async fn runs(&self, line: Timeline) -> Result<Vec<RunName>> {
        self.names_below(&format!("lines/{line}/runs"), RunName::parse).await
    }

    /// Returns a timeline's log segments, in order.
    pub async fn segments(&self, line: Timeline) -> Result<Vec<SegmentName>> {
        self.names_below(&format!("lines/{line}/log"), SegmentName::parse).await
    }

    async fn names_below<T: Ord>(&self, below: &str, parse: fn(&str) -> Option<T>) -> Result<Vec<T>> {
        let mut names: Vec<T> =
            self.list(below).await?.into_iter().filter_map(|file| parse(file.location.filename()?)).collect();
        names.sort_unstable();
        Ok(names)
    }

    pub(crate) async fn packs(&self) -> Result<Vec<PackFile>> {
        let packs = self.list("packs").await?.into_iter().filter_map(|file| {
            let written = u64::try_from(file.last_modified.timestamp_millis()).unwrap_or_default();
            Some(PackFile {
                id: names::pack_id(file.location.filename()?)?,
                bytes: file.size,
                written: Timestamp(written),
            })
        });
        Ok(packs.collect())
    }

    /// Reads pack indexes. Unreadable ones are skipped and reported, so their items are backed up again.
    pub(crate) async fn index(&self, packs: Vec<PackFile>) -> Result<(Index, Vec<Error>)> {
        let mut index = Index::default();
        let lost = self.add_indexes(&mut index, packs).await?;
        Ok((index, lost))
    }

    /// Adds packs to an index, and returns the errors of those whose own is lost.
    pub(crate) async fn add_indexes(&self, index: &mut Index, packs: Vec<PackFile>) -> Result<Vec<Error>> {
        let read = stream::iter(packs).map(|pack| async move { self.pack_index(&pack).await });
        let mut read = read.buffer_unordered(REQUESTS_MAX);
        let mut lost = Vec::new();
        while let Some(pack) = read.next().await {
            match pack {
                Ok(pack) => index.add(&pack),
                Err(error) if error.is_loss() => lost.push(error),
                Err(error) => return Err(error),
            }
        }
        Ok(lost)
    }

    /// Reads a pack's index from its tail.
    pub(crate) async fn pack_index(&self, pack: &PackFile) -> Result<PackIndex> {
        let name = names::pack(pack.id);
        let damaged = |detail| Error::damaged(&name, detail);
        if pack.bytes < TRAILER_BYTES as u64 {
            // An empty range would be refused as a bad request.
            return Err(damaged("too short"));
        }
        let path = self.path(&name);
        let tail = GetOptions::new().with_range(Some(GetRange::Suffix(TAIL_BYTES.min(pack.bytes))));
        let mut tail = self.repository.get_with(&path, tail).await?;
        let trailer = tail.last_chunk::<TRAILER_BYTES>().ok_or_else(|| damaged("too short"))?;
        let (length, number) = file::last_frame(*trailer);
        let wanted = u64::from(length) + TRAILER_BYTES as u64;
        if wanted > pack.bytes {
            return Err(damaged("end"));
        }
        if wanted > tail.len() as u64 {
            let tail_again = GetOptions::new().with_range(Some(GetRange::Suffix(wanted)));
            tail = self.repository.get_with(&path, tail_again).await?;
        }
        let begin = usize::try_from(wanted).ok().and_then(|wanted| tail.len().checked_sub(wanted));
        let begin = begin.ok_or_else(|| damaged("end"))?;
        let frame = tail.slice(begin..tail.len() - TRAILER_BYTES);
        let index = FrameReader::new(self.key(), Kind::Pack, pack.id).open(frame, number, true);
        let index = index.and_then(|index| PackIndex::decode(pack.id, index));
        index.ok_or_else(|| damaged("index"))
    }
}
