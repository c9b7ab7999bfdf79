//! One replica's snapshot directory, which holds only the current manifest and its packs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use disk::{Disk, DiskPath};
use parking_lot::Mutex;

use super::SnapshotError;
use super::manifest::{Manifest, Part};
use super::pack::{self, PackWriter};
use crate::format_version::Formats;
use crate::types::LogId;
use crate::wire::DecodeError;

const MANIFEST: &str = "manifest";
const MANIFEST_NEW: &str = "manifest.new";

/// Stores the snapshot of one replica.
pub(crate) struct SnapshotStore {
    disk: Arc<dyn Disk>,
    directory: DiskPath,
    formats: Formats,
    next_pack: AtomicU64,
    inner: Mutex<Inner>,
    // Held while the manifest is being replaced.
    publishing: Mutex<()>,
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
    pub(crate) manifest: Manifest,
}

impl StoredSnapshot {
    fn packs(&self) -> impl Iterator<Item = u64> {
        self.manifest
            .sections
            .values()
            .flat_map(|section| section.parts.iter().map(|part| part.pack))
    }
}

impl SnapshotStore {
    /// Opens the directory, creating it when absent, and reads the current manifest.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: DiskPath,
        formats: Formats,
    ) -> Result<Self, SnapshotError> {
        disk.create_dir_all(&directory)?;
        let names = disk.list(&directory)?;
        let current = read_manifest(&*disk, &directory, formats.snapshot_version_max())?;
        let current = current.map(|manifest| Arc::new(StoredSnapshot { manifest }));
        let newest = names.iter().filter_map(|name| pack::parse_pack_name(name)).max();
        let store = Self {
            disk,
            directory,
            formats,
            next_pack: AtomicU64::new(newest.map_or(1, |id| id.saturating_add(1))),
            inner: Mutex::new(Inner {
                current,
                ..Inner::default()
            }),
            publishing: Mutex::default(),
        };
        store.collect()?;
        Ok(store)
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

    /// Encodes a manifest for sending to another replica.
    pub(crate) fn encode_manifest(&self, manifest: &Manifest) -> Bytes {
        manifest.encode(self.formats.snapshot_version()).into()
    }

    /// Decodes a manifest received from another replica.
    pub(crate) fn decode_manifest(&self, manifest: Bytes) -> Result<Manifest, DecodeError> {
        Manifest::decode(manifest, self.formats.snapshot_version_max())
    }

    pub(crate) fn current(&self) -> Option<Arc<StoredSnapshot>> {
        self.inner.lock().current.clone()
    }

    /// Returns the last entry that the current snapshot covers.
    pub(crate) fn position(&self) -> Option<LogId> {
        self.current()?.manifest.state.last
    }

    /// Stops removing abandoned packs, because the next store in this directory may reuse their names.
    pub(crate) fn close(&self) {
        self.inner.lock().is_closed = true;
    }

    pub(super) fn check_space(&self, reserve_bytes: u64) -> Result<(), SnapshotError> {
        if self.disk.free_bytes()? >= reserve_bytes {
            return Ok(());
        }
        let (operation, path) = (disk::Operation::Write, self.directory.clone());
        Err(disk::Error::NoSpace { operation, path }.into())
    }

    /// Creates a pack. It is kept while it is being written, and afterwards only if a published manifest references it.
    pub(super) fn create_pack(&self) -> Result<PackWriter, SnapshotError> {
        let id = self.next_pack.fetch_add(1, Ordering::Relaxed);
        self.inner.lock().writing.insert(id);
        PackWriter::create(&*self.disk, &self.directory, id).inspect_err(|_| {
            self.inner.lock().writing.remove(&id);
        })
    }

    /// Removes a pack unless it has been published. If that fails, the next snapshot or start removes it.
    pub(super) fn abandon_pack(&self, id: u64) {
        let mut inner = self.inner.lock();
        if inner.writing.remove(&id) && !inner.is_closed {
            let removed =
                pack::pack_path(&self.directory, id).and_then(|path| remove_if_exists(&*self.disk, &path));
            tracing::debug!(directory = %self.directory, id, ?removed, "removing an unused snapshot pack");
        }
    }

    pub(crate) fn read_part(&self, part: &Part) -> Result<Bytes, SnapshotError> {
        pack::read_part(&*self.disk, &self.directory, part)
    }

    pub(super) fn damaged(&self, part: &Part, detail: String) -> SnapshotError {
        match pack::pack_path(&self.directory, part.pack) {
            Ok(path) => SnapshotError::damaged(&path, detail),
            Err(error) => error,
        }
    }

    /// Durably makes `manifest` the current snapshot and returns the current one. The pack must be finished. Changes
    /// nothing if a newer snapshot has been received meanwhile.
    pub(super) fn publish(
        &self,
        manifest: Manifest,
        pack: u64,
    ) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        let _one_at_a_time = self.publishing.lock();
        if let Some(newer) = self
            .current()
            .filter(|current| current.manifest.state.last > manifest.state.last)
        {
            self.abandon_pack(pack);
            return Ok(newer);
        }
        let staged = self.directory.join(MANIFEST_NEW)?;
        remove_if_exists(&*self.disk, &staged)?;
        let file = self.disk.create_new(&staged)?;
        file.write_all_at(&manifest.encode_file(self.formats.snapshot_version()), 0)?;
        file.sync_data()?;
        // The packs' directory entries must be durable before the manifest that references them.
        self.disk.sync_dir(&self.directory)?;
        // Even if a later step fails, the manifest on disk may reference the pack.
        self.inner.lock().writing.remove(&pack);
        self.disk.rename(&staged, &self.directory.join(MANIFEST)?)?;
        self.disk.sync_dir(&self.directory)?;
        let published = Arc::new(StoredSnapshot { manifest });
        {
            let mut inner = self.inner.lock();
            if let Some(old) = inner.current.replace(Arc::clone(&published)) {
                inner.replaced.push(Arc::downgrade(&old));
            }
        }
        self.collect()?;
        Ok(published)
    }

    /// Returns how many bytes of each pack the manifest uses.
    pub(super) fn live_bytes(manifest: &Manifest) -> BTreeMap<u64, u64> {
        let mut live = BTreeMap::new();
        for part in manifest.sections.values().flat_map(|section| &section.parts) {
            *live.entry(part.pack).or_default() += u64::from(part.length);
        }
        live
    }

    pub(super) fn pack_bytes(&self, id: u64) -> Result<u64, SnapshotError> {
        Ok(self.disk.open(&pack::pack_path(&self.directory, id)?)?.len()?)
    }

    /// Removes every file that no snapshot in use references.
    fn collect(&self) -> Result<(), SnapshotError> {
        // Hold the lock throughout, so that no pack is created between the decision and the removal.
        let mut inner = self.inner.lock();
        inner.replaced.retain(|snapshot| snapshot.strong_count() > 0);
        let mut kept = inner.writing.clone();
        let replaced = inner.replaced.iter().filter_map(std::sync::Weak::upgrade);
        for snapshot in inner.current.iter().cloned().chain(replaced) {
            kept.extend(snapshot.packs());
        }
        for name in self.disk.list(&self.directory)? {
            let stale = match pack::parse_pack_name(&name) {
                Some(id) => !kept.contains(&id),
                None => name == MANIFEST_NEW,
            };
            if stale {
                remove_if_exists(&*self.disk, &self.directory.join(&name)?)?;
            }
        }
        Ok(())
    }
}

fn read_manifest(
    disk: &dyn Disk,
    directory: &DiskPath,
    version_max: u32,
) -> Result<Option<Manifest>, SnapshotError> {
    let path = directory.join(MANIFEST)?;
    let file = match disk.open(&path) {
        Ok(file) => file,
        Err(disk::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let length = usize::try_from(file.len()?).map_err(|_| SnapshotError::damaged(&path, "too long"))?;
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, 0)?;
    Manifest::decode_file(&path, &bytes.into(), version_max).map(Some)
}

fn remove_if_exists(disk: &dyn Disk, path: &DiskPath) -> Result<(), SnapshotError> {
    match disk.remove(path) {
        Ok(()) | Err(disk::Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
