//! Remembers that `tables/` or `snapshots/` is on a file system of its own, so that a start notices when that is not mounted.
//!
//! Unlike the log and the bodies, these parts may be empty in a directory that is in use, so only a record tells a missing mount from
//! a part that is to be rebuilt. The record is the file `PART.mounted` in the data directory.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use host::durable_file;

use crate::file_systems::LOST_AND_FOUND;

const PARTS: [&str; 2] = ["snapshots", "tables"];

/// The contents of a record: the part, or the target of its link, is the top of its file system, or lies below that.
const MOUNT_POINT: &str = "a mount point\n";
const BELOW_MOUNT_POINT: &str = "on another file system\n";

/// Returns the parts that were on another file system, and are now missing, or empty without it. Changes nothing.
pub(crate) fn missing(data: &Path) -> impl Iterator<Item = &'static str> {
    PARTS.into_iter().filter(move |part| {
        let Ok(recorded) = fs::read_to_string(record_path(data, part)) else {
            return false;
        };
        let is_mounted = match place(data, part) {
            // A link to a bare mount point may lead to yet another file system, such as the machine's root.
            Ok(Some(place)) => place == MOUNT_POINT || recorded != MOUNT_POINT,
            Ok(None) | Err(_) => false,
        };
        !is_mounted && is_empty(&data.join(part))
    })
}

/// Records where the parts are now. Call it only if none is missing, because it forgets where they were.
pub fn record(data: &Path) {
    for part in PARTS {
        let path = record_path(data, part);
        // A part that does not exist yet will be created in the data directory.
        let place = place(data, part).unwrap_or_default();
        if fs::read_to_string(&path).ok().as_deref() == place {
            continue;
        }
        let written = match place {
            Some(place) => durable_file::replace(&path, place.as_bytes()),
            None => {
                tracing::info!(part, "a part is on the file system of the data directory again");
                fs::remove_file(&path)
            }
        };
        if let Err(error) = written {
            tracing::warn!(part, %error, "failed to record the file system of a part; the next start may misjudge whether it is mounted");
        }
    }
}

/// Returns the file that records a part's mount.
pub fn record_path(data: &Path, part: &str) -> PathBuf {
    data.join(format!("{part}.mounted"))
}

/// Returns what the record of a part should contain, or `None` if the part is on the data directory's file system.
fn place(data: &Path, part: &str) -> io::Result<Option<&'static str>> {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev());
    let path = data.join(part);
    let own = device(&path)?;
    if own == device(data)? {
        return Ok(None);
    }
    // The kernel resolves a link before `..`.
    let is_mount_point = device(&path.join("..")).is_ok_and(|parent| parent != own);
    Ok(Some(if is_mount_point { MOUNT_POINT } else { BELOW_MOUNT_POINT }))
}

/// A part that cannot be read is reported by the engine that opens it.
fn is_empty(part: &Path) -> bool {
    match fs::read_dir(part) {
        Ok(mut entries) => entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND)),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_part_is_missing_until_it_has_files() {
        let data = tempfile::tempdir().expect("a directory");
        let data = data.path();
        let tables = data.join("tables");
        let missing = || missing(data).collect::<Vec<_>>();
        assert_eq!(missing(), [""; 0]);
        fs::write(record_path(data, "tables"), BELOW_MOUNT_POINT).expect("written");
        assert_eq!(missing(), ["tables"]);
        std::os::unix::fs::symlink(data.join("away"), &tables).expect("linked");
        assert_eq!(missing(), ["tables"], "a dangling link");
        fs::create_dir_all(data.join("away").join(LOST_AND_FOUND)).expect("made");
        assert_eq!(missing(), ["tables"], "an empty directory");

        fs::create_dir(tables.join("shelf-00")).expect("moved here");
        assert_eq!(missing(), [""; 0]);
        record(data);
        assert!(!record_path(data, "tables").exists());
    }
}
