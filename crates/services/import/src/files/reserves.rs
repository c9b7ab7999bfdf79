//! Keeps exports out of the free space that a storage node needs for incoming mail.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::ImportError;

/// The free space to keep on each file system of a storage node. Clones share the writes in progress.
#[derive(Clone, Debug, Default)]
pub struct NodeReserves {
    bytes_by_device: BTreeMap<u64, u64>,
    claimed_bytes: Arc<AtomicU64>,
}

/// Space for a write in progress, which the file system does not count as used yet.
pub(crate) struct Claim(Arc<AtomicU64>, u64);

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl NodeReserves {
    /// Keeps `bytes` free on the file system of a directory, if that exists.
    pub fn add(&mut self, directory: &Path, bytes: u64) {
        self.bytes_by_device.extend(fs::metadata(directory).ok().map(|found| (found.dev(), bytes)));
    }

    /// Returns whether a path is, or would be created, on one of the node's file systems.
    #[must_use]
    pub fn covers(&self, path: &Path) -> bool {
        self.spare_bytes(path).is_some()
    }

    /// Checks that exports fit, given the directory and the final size of each. Files that are already there count towards it.
    ///
    /// # Errors
    /// [`ImportError::NoRoom`].
    pub fn check(&self, exports: &[(PathBuf, u64)]) -> Result<(), ImportError> {
        let mut by_device = BTreeMap::<u64, (u64, Vec<&(PathBuf, u64)>)>::new();
        for export in exports {
            if let Some((device, spare)) = self.spare_bytes(&export.0) {
                by_device.entry(device).or_insert((spare, Vec::new())).1.push(export);
            }
        }
        for (spare, exports) in by_device.into_values() {
            // Measuring an earlier export takes a call for each of its files.
            if exports.iter().map(|(_, bytes)| *bytes).sum::<u64>() <= spare {
                continue;
            }
            let needed: u64 =
                exports.iter().map(|(root, bytes)| bytes.saturating_sub(used_bytes(root))).sum();
            if needed > spare
                && let Some((path, _)) = exports.first()
            {
                return Err(ImportError::NoRoom { path: path.clone(), needed, spare });
            }
        }
        Ok(())
    }

    /// Claims the space for a write below `path`.
    pub(crate) fn claim(&self, path: &Path, needed: u64) -> Result<Claim, ImportError> {
        let of_others = self.claimed_bytes.fetch_add(needed, Ordering::Relaxed);
        let claim = Claim(Arc::clone(&self.claimed_bytes), needed);
        match self.spare_bytes(path).map(|(_, spare)| spare.saturating_sub(of_others)) {
            Some(spare) if needed > spare => {
                Err(ImportError::NoRoom { path: path.to_owned(), needed, spare })
            }
            Some(_) | None => Ok(claim),
        }
    }

    /// Returns the device of a path and its free bytes above the reserve; `None` if it is not the node's.
    fn spare_bytes(&self, path: &Path) -> Option<(u64, u64)> {
        let path = std::path::absolute(path).ok()?;
        let (existing, found) = path.ancestors().find_map(|path| Some((path, fs::metadata(path).ok()?)))?;
        let reserve = self.bytes_by_device.get(&found.dev())?;
        let space = rustix::fs::statvfs(existing).ok()?;
        Some((found.dev(), space.f_bavail.saturating_mul(space.f_frsize).saturating_sub(*reserve)))
    }
}

/// Returns the disk space of a file or a tree, without what cannot be read.
fn used_bytes(path: &Path) -> u64 {
    const BLOCK_BYTES: u64 = 512;
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => {
            fs::read_dir(path).into_iter().flatten().flatten().map(|entry| used_bytes(&entry.path())).sum()
        }
        Ok(found) => found.len().max(found.blocks() * BLOCK_BYTES),
        Err(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_new_must_fit_above_the_reserve() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().join("export");
        let mut reserves = NodeReserves::default();
        assert!(reserves.claim(&root, u64::MAX).is_ok(), "not the node's file system");
        reserves.add(directory.path(), u64::MAX);
        assert!(matches!(reserves.claim(&root, 1), Err(ImportError::NoRoom { needed: 1, spare: 0, .. })));
        let exports = [(root.clone(), 5)];
        assert!(reserves.check(&exports).is_err());
        fs::create_dir(&root).expect("created");
        fs::write(root.join("message"), "12345").expect("written");
        assert!(reserves.check(&exports).is_ok());
    }

    #[test]
    fn concurrent_writes_share_the_spare_space() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut reserves = NodeReserves::default();
        reserves.add(directory.path(), 0);
        let (_, spare) = reserves.spare_bytes(directory.path()).expect("covered");
        let claim = || reserves.claim(directory.path(), spare / 3 * 2);
        let first = claim().expect("fits");
        assert!(claim().is_err());
        drop(first);
        assert!(claim().is_ok());
    }
}
