//! Detects an incomplete copy of a data directory, or a part that is not mounted, before anything is written to it.
//!
//! A first start creates the parts in a fixed order, so a later part proves that the earlier ones have existed. Missing
//! files within a part are found by the engine that owns it.

use std::fmt;
use std::fs;
use std::path::Path;

use host::exit::{Exit, Failure};

use crate::mounts;

/// What to do about a missing file.
pub const REMEDY: &str =
    "put it back or mount its disk, and start again; if it is lost, see `facteur repair`";

/// A part that a data directory must have, given its other parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingPart {
    /// The id of the directory.
    Id,
    /// All segments of the log.
    Log,
    /// The record of how far the log extends.
    Watermark,
    /// All segments of the blob store.
    Blobs,
    /// The file system of this part.
    Mount(&'static str),
}

impl fmt::Display for MissingPart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Id => "the file `disk` is missing",
            Self::Log => "`log/` is missing or empty",
            Self::Watermark => "the file `log/synced` is missing, so the end of the log may be missing too",
            Self::Blobs => "`blobs/` is missing or empty",
            Self::Mount(part) => {
                return write!(formatter, "`{part}/` was on another file system, which is not mounted");
            }
        })
    }
}

/// Returns the parts that the directory lacks. A directory that has never been used lacks none.
pub fn missing_parts(data: &Path) -> Vec<MissingPart> {
    let has = |directory: &str, part_of_name: &str| {
        let entries = fs::read_dir(data.join(directory));
        // A directory that cannot be read is reported by the engine that opens it.
        let is_unreadable = entries.is_err() && data.join(directory).exists();
        let mut entries = entries.into_iter().flatten().flatten();
        is_unreadable || entries.any(|entry| entry.file_name().to_string_lossy().contains(part_of_name))
    };
    let has_log = has("log", ".wal");
    let has_blobs = has("blobs", ".blobs");
    let has_replicas = has("snapshots", "replica-") || has("placement", "current");
    let rules = [
        (MissingPart::Id, has_replicas, data.join("disk").exists()),
        (MissingPart::Log, has_replicas || has_blobs, has_log),
        (MissingPart::Watermark, has_log, has("log", "synced")),
        (MissingPart::Blobs, has_replicas, has_blobs),
    ];
    let broken = rules.into_iter().filter(|(_, is_needed, exists)| *is_needed && !exists);
    let unmounted = mounts::missing(data).map(MissingPart::Mount);
    broken.map(|(part, ..)| part).chain(unmounted).collect()
}

/// Returns what to do if nothing but mounts is missing.
pub fn remedy_for_mounts(data: &Path, missing: &[MissingPart]) -> Option<String> {
    let records = missing.iter().map(|part| match part {
        MissingPart::Mount(part) => Some(mounts::record_path(data, part).display().to_string()),
        MissingPart::Id | MissingPart::Log | MissingPart::Watermark | MissingPart::Blobs => None,
    });
    Some(match &records.collect::<Option<Vec<_>>>()?[..] {
        [record] => format!(
            "mount it, and start again. To give the mount up, copy its files into that directory. If they are lost, the node can rebuild \
             the tables from the snapshots, or the snapshots from the tables, once you remove {record}"
        ),
        _ => "mount both, and start again. To give the mounts up, copy their files into those directories. If both are lost, neither can be \
              rebuilt: replace the node (`facteur node replace`), or restore a backup"
            .to_owned(),
    })
}

/// Checks that the directory lacks no part other than the `tolerated` ones.
///
/// # Errors
///
/// Names the missing parts.
pub fn check(data: &Path, tolerated: &[MissingPart]) -> Result<(), Failure> {
    let mut parts = missing_parts(data);
    parts.retain(|part| !tolerated.contains(part));
    let missing: Vec<_> = parts.iter().map(ToString::to_string).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let line = format!("{}: the data directory is incomplete: {}", data.display(), missing.join("; "));
    let remedy = remedy_for_mounts(data, &parts).unwrap_or_else(|| REMEDY.to_owned());
    Err(Failure::new(Exit::Gone, line).advise(remedy))
}

#[cfg(test)]
mod tests {
    use super::MissingPart::{Blobs, Id, Log, Watermark};
    use super::*;

    /// In the order in which a first start creates them.
    const FILES: [&str; 6] = [
        "disk",
        "log/synced",
        "log/1.wal",
        "blobs/1.blobs",
        "snapshots/replica-1/manifest",
        "placement/current",
    ];

    fn missing_among<'a>(files: impl IntoIterator<Item = &'a &'a str>) -> Vec<MissingPart> {
        let data = tempfile::tempdir().expect("a directory");
        for file in files.into_iter().chain(&["log/lost+found/x", "blobs/lost+found/x"]) {
            let path = data.path().join(file);
            fs::create_dir_all(path.parent().expect("a parent")).expect("made");
            fs::write(path, "").expect("written");
        }
        missing_parts(data.path())
    }

    #[test]
    fn interrupted_first_start_lacks_nothing() {
        for count in 0..=FILES.len() {
            assert_eq!(missing_among(&FILES[..count]), []);
        }
    }

    #[test]
    fn later_parts_reveal_a_missing_one() {
        for (gone, part) in FILES.iter().zip([Id, Watermark, Log, Blobs]) {
            assert_eq!(missing_among(FILES.iter().filter(|file| *file != gone)), [part]);
        }
        assert_eq!(missing_among(&["blobs/1.blobs"]), [Log]);
    }

    #[test]
    fn only_one_missing_mount_can_be_rebuilt_from_the_other() {
        let both = ["tables", "snapshots"].map(MissingPart::Mount);
        let remedy = |parts| remedy_for_mounts(Path::new("data"), parts).expect("a remedy");
        assert!(remedy(&both[..1]).ends_with("remove data/tables.mounted"));
        assert!(remedy(&both).contains("node replace") && !remedy(&both).contains(".mounted"));
    }
}
