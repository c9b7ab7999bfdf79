//! Atomic file replacement.

use disk::{Disk, DiskFile, DiskPath};

/// Suffix of the temporary file.
const NEW_SUFFIX: &str = ".new";

/// Atomically creates or replaces a file and syncs the directory. `write` must sync the file. On a full disk the
/// temporary file is removed, since the next deletion may need its space.
pub(crate) fn replace(
    disk: &dyn Disk,
    dir: &DiskPath,
    name: &str,
    write: impl FnOnce(&dyn DiskFile) -> disk::Result<()>,
) -> disk::Result<()> {
    let new = dir.join(&format!("{name}{NEW_SUFFIX}"))?;
    remove_if_there(disk, &new)?;
    let written = disk.create_new(&new).and_then(|file| write(&*file));
    if matches!(written, Err(disk::Error::NoSpace { .. })) {
        remove_if_there(disk, &new)?;
    }
    written?;
    disk.rename(&new, &dir.join(name)?)?;
    disk.sync_dir(dir)
}

/// Returns the target name if `name` is a leftover temporary file.
pub(crate) fn unfinished(name: &str) -> Option<&str> {
    name.strip_suffix(NEW_SUFFIX)
}

pub(crate) fn remove_if_there(disk: &dyn Disk, path: &DiskPath) -> disk::Result<()> {
    match disk.remove(path) {
        Err(disk::Error::NotFound { .. }) => Ok(()),
        removed => removed,
    }
}
