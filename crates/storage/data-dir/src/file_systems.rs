//! Finds the file systems of a data directory, any part of which may be a mount or a link to another disk.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use disk::DiskPath;

use crate::disk_path;

/// The directories that grow.
const PARTS: [&str; 5] = ["blobs", "log", "snapshots", "tables", "text"];
/// The directory that `mkfs` makes at the top of a file system. Only root may read it.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// The file system of a directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileSystem {
    /// The data directory itself, or one of its parts.
    pub directory: DiskPath,
    /// The file system's size.
    pub total_bytes: u64,
    /// The bytes that are available to an unprivileged writer.
    pub free_bytes: u64,
}

impl FileSystem {
    /// Returns that of the data directory, or of a part that exists.
    pub fn of(data: &Path, directory: DiskPath) -> io::Result<Self> {
        let stat = rustix::fs::statvfs(data.join(directory.as_str()))?;
        Ok(Self {
            directory,
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        })
    }

    /// Returns the file systems of the parts that are not on the data directory's own.
    pub fn mounted_in(data: &Path) -> io::Result<Vec<Self>> {
        let own = fs::metadata(data)?.dev();
        // A part that cannot be read is reported by the engine that opens it.
        let is_mounted = |part: &&str| fs::metadata(data.join(part)).is_ok_and(|found| found.dev() != own);
        let mounted = PARTS.into_iter().filter(is_mounted);
        mounted.map(|part| Self::of(data, disk_path(part))).collect()
    }
}

/// Removes what a part contains, except for the entry `kept`. The part itself stays, since it may be a mount or a link.
pub fn clear(part: &Path, kept: Option<&str>) -> io::Result<()> {
    for entry in fs::read_dir(part)? {
        let entry = entry?;
        let name = entry.file_name();
        if name == LOST_AND_FOUND || kept.is_some_and(|kept| name == kept) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::at_rest::inventory;

    #[test]
    fn linked_part_keeps_its_link_and_what_belongs_to_its_file_system() {
        let root = tempfile::tempdir().expect("a directory");
        let disk = root.path().join("disk");
        for directory in [LOST_AND_FOUND, "ours"] {
            fs::create_dir_all(disk.join(directory)).expect("made");
            fs::write(disk.join(directory).join("file"), "").expect("written");
        }
        let part = root.path().join("blobs");
        std::os::unix::fs::symlink(&disk, &part).expect("linked");
        let listed = || inventory::paths(root.path(), &["blobs"]).expect("a list");
        assert_eq!(listed(), [disk_path("blobs/ours/file")]);

        clear(&part, None).expect("cleared");

        assert_eq!(listed(), []);
        assert!(part.join(LOST_AND_FOUND).join("file").exists());
    }
}
