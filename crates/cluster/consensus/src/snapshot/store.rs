//! One replica's snapshot directory, which holds only the current manifest and its packs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use disk::{Disk, DiskPath};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::SnapshotError;
use super::manifest::Part;
use super::pack::{self, PackWriter};
use super::reader::ManifestFile;
use crate::ErrorKind;
use crate::format_version::Formats;
use crate::tables::AppliedState;
use crate::types::LogId;

const MANIFEST: &str = "manifest";
/// Earlier releases write a new manifest under this name, and may have left one behind.
const MANIFEST_NEW: &str = "manifest.new";
const MISSING: &str = "the file is missing";

/// Stores the snapshot of one replica.
pub(crate) struct SnapshotStore {
    disk: Arc<dyn Disk>,
    directory: DiskPath,
    pub(super) formats: Formats,
    next_pack: AtomicU64,
    inner: Mutex<Inner>,
    // Held while the manifest is being replaced.
    publishing: Mutex<()>,
    /// Why the manifest could not be read at the start. The store then has no current snapshot.
    pub(crate) manifest_damage: Option<SnapshotError>,
    /// Whether the next snapshot must take nothing from the current one.
    is_damaged: AtomicBool,
    damaged: Notify,
}

#[derive(Default)]
struct Inner {
    current: Option<Arc<StoredSnapshot>>,
    // Replaced snapshots that may still have readers, so their packs must be kept.
    replaced: Vec<std::sync::Weak<StoredSnapshot>>,
    writing: BTreeSet<u64>,
    is_closed: bool,
}

/// A snapshot on disk. Its packs are kept as long as a reference to it exists.
#[derive(Debug)]
pub(crate) struct StoredSnapshot {
    pub(crate) state: AppliedState,
    pub(super) packs: BTreeSet<u64>,
    pub(super) manifest: ManifestFile,
}

/// A snapshot whose files are complete and synced, but which is not the current one yet.
pub(super) struct StagedSnapshot {
    pub(super) stored: Arc<StoredSnapshot>,
    pub(super) manifest: Draft,
    pub(super) pack: Option<Draft>,
}

/// Keeps a new file until it is published, and otherwise removes it. A manifest is also drafted under a pack's name, so
/// that every release removes one that a crash has left behind.
pub(super) struct Draft {
    store: Arc<SnapshotStore>,
    id: u64,
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.store.abandon_pack(self.id);
    }
}

impl SnapshotStore {
    /// Opens the directory, creating it when absent, and verifies the current manifest. A damaged one counts as missing.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: DiskPath,
        formats: Formats,
    ) -> Result<Self, SnapshotError> {
        disk.create_dir_all(&directory)?;
        let names = disk.list(&directory)?;
        let (current, manifest_damage) =
            match read_manifest(&*disk, &directory, formats.snapshot_version_max()) {
                Err(error @ SnapshotError::Damaged { .. }) => (None, Some(error)),
                current => (current?, None),
            };
        let current = current.map(Arc::new);
        let present = names.iter().filter_map(|name| pack::parse_pack_name(name));
        let newest = present.chain(current.iter().flat_map(|stored| &stored.packs).copied()).max();
        let store = Self {
            disk,
            directory,
            formats,
            next_pack: AtomicU64::new(newest.map_or(1, |id| id.saturating_add(1))),
            inner: Mutex::new(Inner { current, ..Inner::default() }),
            publishing: Mutex::default(),
            is_damaged: AtomicBool::new(manifest_damage.is_some()),
            manifest_damage,
            damaged: Notify::new(),
        };
        // Without a manifest, the packs are either drafts or a snapshot whose manifest is missing. The next one removes them.
        if store.current().is_some() {
            store.collect()?;
        }
        Ok(store)
    }

    /// Returns the error that names a missing file of the snapshot, if there is one. A replica that never needed a
    /// snapshot has no manifest.
    pub(crate) fn missing_file(&self, is_needed: bool) -> Result<Option<SnapshotError>, SnapshotError> {
        let Some(current) = self.current() else {
            let missing = SnapshotError::damaged(&self.manifest_path()?, MISSING);
            let error = self.manifest_damage.clone().unwrap_or(missing);
            return Ok(is_needed.then_some(error));
        };
        match current.packs.iter().try_for_each(|id| self.pack_bytes(*id).map(drop)) {
            Err(error @ SnapshotError::Damaged { .. }) => Ok(Some(error)),
            checked => checked.map(|()| None),
        }
    }

    /// Removes every file from a directory that is not in use. The manifest is removed first, so that a crash leaves no
    /// partial snapshot.
    pub(crate) fn erase(disk: &dyn Disk, directory: &DiskPath) -> Result<(), SnapshotError> {
        let names = match disk.list(directory) {
            Ok(names) => names,
            Err(disk::Error::NotFound { .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        if names.iter().any(|name| name == MANIFEST) {
            remove_if_exists(disk, &directory.join(MANIFEST)?)?;
            disk.sync_dir(directory)?;
        }
        for name in names.iter().filter(|name| *name != MANIFEST) {
            remove_if_exists(disk, &directory.join(name)?)?;
        }
        Ok(disk.sync_dir(directory)?)
    }

    pub(super) fn manifest_path(&self) -> Result<DiskPath, SnapshotError> {
        Ok(self.directory.join(MANIFEST)?)
    }

    pub(crate) fn current(&self) -> Option<Arc<StoredSnapshot>> {
        self.inner.lock().current.clone()
    }

    /// Returns the current snapshot, after checking that the next start would find its manifest and accept the header.
    pub(super) fn reopen_current(&self) -> Result<Option<Arc<StoredSnapshot>>, SnapshotError> {
        let _unchanged = self.publishing.lock();
        let Some(current) = self.current() else {
            return Ok(None);
        };
        let path = self.manifest_path()?;
        let file = match self.disk.open(&path) {
            Err(disk::Error::NotFound { .. }) => return Err(SnapshotError::damaged(&path, MISSING)),
            file => file?,
        };
        let found = ManifestFile::open(path, file, self.formats.snapshot_version_max())?;
        if found.crc != current.manifest.crc || found.length != current.manifest.length {
            return Err(SnapshotError::damaged(&found.path, "its header or length has changed"));
        }
        Ok(Some(current))
    }

    /// Marks the snapshot as damaged if that is why a read has failed, and returns whether it is.
    pub(crate) fn report_failed_read(&self, error: &SnapshotError) -> bool {
        let is_damage = error.kind() == ErrorKind::Fault;
        if is_damage && !self.is_damaged() {
            tracing::error!(
                error = error as &dyn std::error::Error,
                "a snapshot is damaged; writing it again from the tables"
            );
            self.mark_damaged();
        }
        is_damage
    }

    pub(super) fn mark_damaged(&self) {
        self.is_damaged.store(true, Ordering::Relaxed);
        self.damaged.notify_one();
    }

    /// Records that a snapshot which takes nothing from earlier ones has been published.
    pub(super) fn mark_intact(&self) {
        if self.is_damaged.swap(false, Ordering::Relaxed) {
            tracing::info!(directory = %self.directory, "replaced a damaged snapshot");
        }
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// Waits until the snapshot is marked as damaged.
    pub(crate) async fn damage_found(&self) {
        while !self.is_damaged() {
            self.damaged.notified().await;
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.inner.lock().is_closed
    }

    /// Returns the last entry that the current snapshot covers.
    pub(crate) fn position(&self) -> Option<LogId> {
        self.current()?.state.last
    }

    /// Stops removing abandoned packs, because the next store in this directory may reuse their names.
    pub(crate) fn close(&self) {
        self.inner.lock().is_closed = true;
    }

    pub(crate) fn check_space(&self, reserve_bytes: u64) -> Result<(), SnapshotError> {
        if self.disk.free_bytes(&self.directory)? >= reserve_bytes {
            return Ok(());
        }
        let operation = disk::Operation::Write;
        let path = self.directory.clone();
        Err(disk::Error::NoSpace { operation, path }.into())
    }

    /// Creates a file under the next pack id.
    pub(super) fn create_draft(self: &Arc<Self>) -> Result<(PackWriter, Draft), SnapshotError> {
        let id = self.next_pack.fetch_add(1, Ordering::Relaxed);
        self.inner.lock().writing.insert(id);
        let draft = Draft { store: Arc::clone(self), id };
        Ok((PackWriter::create(&*self.disk, &self.directory, id)?, draft))
    }

    /// Removes a pack unless it has been published. If that fails, the next snapshot or start removes it.
    fn abandon_pack(&self, id: u64) {
        let mut inner = self.inner.lock();
        if inner.writing.remove(&id) && !inner.is_closed {
            let removed =
                pack::pack_path(&self.directory, id).and_then(|path| remove_if_exists(&*self.disk, &path));
            tracing::debug!(directory = %self.directory, id, ?removed, "removing an unused snapshot pack");
        }
    }

    pub(super) fn read_part(&self, part: &Part) -> Result<Bytes, SnapshotError> {
        pack::read_part(&*self.disk, &self.directory, part)
    }

    pub(super) fn damaged(&self, part: &Part, detail: String) -> SnapshotError {
        match pack::pack_path(&self.directory, part.pack) {
            Ok(path) => SnapshotError::damaged(&path, detail),
            Err(error) => error,
        }
    }

    /// Durably makes a snapshot the current one, unless a newer one has been received meanwhile. Returns the current one.
    pub(super) fn publish(&self, staged: &StagedSnapshot) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        let _one_at_a_time = self.publishing.lock();
        let published = Arc::clone(&staged.stored);
        let stays = |current: &Arc<StoredSnapshot>| {
            current.state.last > published.state.last || Arc::ptr_eq(current, &published)
        };
        if let Some(current) = self.current().filter(stays) {
            return Ok(current);
        }
        // The packs' directory entries must be durable before the manifest that references them.
        self.disk.sync_dir(&self.directory)?;
        // Even if a later step fails, the manifest on disk may reference the pack.
        for draft in staged.pack.iter().chain([&staged.manifest]) {
            self.inner.lock().writing.remove(&draft.id);
        }
        let draft = pack::pack_path(&self.directory, staged.manifest.id)?;
        self.disk.rename(&draft, &self.manifest_path()?)?;
        self.disk.sync_dir(&self.directory)?;
        {
            let mut inner = self.inner.lock();
            if let Some(old) = inner.current.replace(Arc::clone(&published)) {
                inner.replaced.push(Arc::downgrade(&old));
            }
        }
        self.collect()?;
        Ok(published)
    }

    pub(super) fn pack_bytes(&self, id: u64) -> Result<u64, SnapshotError> {
        let path = pack::pack_path(&self.directory, id)?;
        match self.disk.open(&path) {
            Err(disk::Error::NotFound { .. }) => Err(SnapshotError::damaged(&path, MISSING)),
            opened => Ok(opened?.len()?),
        }
    }

    /// Removes every file that no snapshot in use references.
    fn collect(&self) -> Result<(), SnapshotError> {
        // Hold the lock throughout, so that no pack is created between the decision and the removal.
        let mut inner = self.inner.lock();
        inner.replaced.retain(|snapshot| snapshot.strong_count() > 0);
        let mut kept = inner.writing.clone();
        let replaced = inner.replaced.iter().filter_map(std::sync::Weak::upgrade);
        for snapshot in inner.current.iter().cloned().chain(replaced) {
            kept.extend(&snapshot.packs);
        }
        for name in self.disk.list(&self.directory)? {
            let stale = match pack::parse_pack_name(&name) {
                Some(id) => !kept.contains(&id),
                None => name == MANIFEST_NEW,
            };
            if stale {
                let file = self.directory.join(&name)?;
                remove_if_exists(&*self.disk, &file)?;
                tracing::debug!(%file, "deleted a file that no snapshot uses");
            }
        }
        Ok(())
    }
}

fn read_manifest(
    disk: &dyn Disk,
    directory: &DiskPath,
    version_max: u32,
) -> Result<Option<StoredSnapshot>, SnapshotError> {
    let path = directory.join(MANIFEST)?;
    let file = match disk.open(&path) {
        Ok(file) => file,
        Err(disk::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let manifest = ManifestFile::open(path, file, version_max)?;
    let mut packs = BTreeSet::new();
    let head = manifest.scan(|_, section| {
        packs.extend(section.parts.iter().map(|part| part.pack));
        Ok(())
    })?;
    Ok(Some(StoredSnapshot { state: head.state, packs, manifest }))
}

fn remove_if_exists(disk: &dyn Disk, path: &DiskPath) -> Result<(), SnapshotError> {
    match disk.remove(path) {
        Ok(()) | Err(disk::Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
