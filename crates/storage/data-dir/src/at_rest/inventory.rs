//! Lists the files of a data directory with their data keys, read from the plaintext file headers.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use disk::DiskPath;
use encryption::{DataKeyNumber, FileHeader, HEADER_BYTES};

use crate::file_systems::LOST_AND_FOUND;

/// Directories that hold storage engine files.
pub const PARTS: [&str; 4] = [LOG, SNAPSHOTS, BODIES, "placement"];
/// The part with the message bodies, which has too many files for a start to read.
pub const BODIES: &str = "blobs";
/// The part with the Raft log.
pub const LOG: &str = "log";
/// The part with the snapshots, of which a young server has none.
pub const SNAPSHOTS: &str = "snapshots";

/// A storage engine file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    pub path: DiskPath,
    pub bytes: u64,
    /// The file's data key, or `None` if it is not encrypted.
    pub key: Option<DataKeyNumber>,
}

impl StoredFile {
    /// Returns the top-level directory of the file.
    pub fn part(&self) -> &str {
        self.path.as_str().split('/').next().unwrap_or_default()
    }
}

/// Scans all storage engine files, skipping those deleted during the scan.
///
/// # Errors
///
/// Fails if an existing file or directory cannot be read.
pub fn files(data: &Path) -> io::Result<Vec<StoredFile>> {
    inspect(data, &paths(data, &PARTS)?)
}

/// Lists the files in these parts, without reading them.
///
/// # Errors
///
/// Fails if an existing directory cannot be read.
pub fn paths(data: &Path, parts: &[&str]) -> io::Result<Vec<DiskPath>> {
    let mut found = Vec::new();
    let mut directories: Vec<PathBuf> = parts.iter().map(PathBuf::from).collect();
    while let Some(directory) = directories.pop() {
        let Some(entries) = unless_missing(fs::read_dir(data.join(&directory)))? else {
            continue;
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_name() == LOST_AND_FOUND {
                continue;
            }
            let path = directory.join(entry.file_name());
            if !entry.file_type().is_ok_and(|kind| kind.is_file()) && data.join(&path).is_dir() {
                directories.push(path);
            } else {
                // No engine creates another name.
                found.extend(path.to_str().and_then(|path| DiskPath::new(path).ok()));
            }
        }
    }
    Ok(found)
}

/// Reads the headers of files, skipping those that have been deleted.
///
/// # Errors
///
/// Fails if an existing file cannot be read.
pub fn inspect(data: &Path, paths: &[DiskPath]) -> io::Result<Vec<StoredFile>> {
    let found = paths.iter().map(|path| unless_missing(read_header(data, path)));
    found.filter_map(Result::transpose).collect()
}

/// Returns the data keys that the files use.
pub fn keys(files: &[StoredFile]) -> BTreeSet<DataKeyNumber> {
    files.iter().filter_map(|file| file.key).collect()
}

fn read_header(data: &Path, path: &DiskPath) -> io::Result<StoredFile> {
    let file = File::open(data.join(path.as_str()))?;
    let bytes = file.metadata()?.len();
    let mut beginning = Vec::with_capacity(HEADER_BYTES);
    file.take(HEADER_BYTES as u64).read_to_end(&mut beginning)?;
    Ok(StoredFile { path: path.clone(), bytes, key: FileHeader::read(&beginning).map(|header| header.key()) })
}

fn unless_missing<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}
