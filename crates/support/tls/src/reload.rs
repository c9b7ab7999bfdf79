//! Detects changes to certificate files, for hot reload.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::error::TlsError;

/// The result of a reload check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reload {
    /// The certificates have not changed.
    Unchanged,
    /// New certificates, which handshakes use from now on.
    Replaced,
}

/// Metadata that detects a changed file without reading it. Uses ctime, because a copy may preserve mtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    file: (u64, u64),
    changed: (i64, i64),
    bytes: u64,
}

/// The stamps of a set of files; `None` for a missing file, which the loader deals with.
pub(crate) type Stamps = Vec<Option<Stamp>>;

impl Stamp {
    /// Follows symbolic links, because mounted secrets are swapped by renaming a link.
    fn of(path: &Path) -> Result<Option<Self>, TlsError> {
        let stamp = fs::metadata(path).map(|metadata| Self {
            file: (metadata.dev(), metadata.ino()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
            bytes: metadata.len(),
        });
        match stamp {
            Ok(stamp) => Ok(Some(stamp)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(TlsError::ReadFile { path: path.to_owned(), source }),
        }
    }

    pub(crate) fn of_all(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> Result<Stamps, TlsError> {
        paths.into_iter().map(|path| Self::of(path.as_ref())).collect()
    }
}
