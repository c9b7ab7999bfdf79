//! Reading and writing certificate files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use crate::error::TlsError;

/// Who may read a file that we write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// Only the server's own user: private keys.
    Owner,
    /// Everybody: certificates.
    World,
}

/// Reads a whole file into a buffer that is zeroized on drop.
pub(crate) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, TlsError> {
    read_bounded(path)
        .map(Zeroizing::new)
        .map_err(|source| TlsError::ReadFile { path: path.to_owned(), source })
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    const MEBIBYTES_MAX: u64 = 4;
    let file = File::open(path)?;
    let size = file.metadata()?.len().min(MEBIBYTES_MAX << 20);
    // A reallocation would leave a copy of a key in memory.
    let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or(0) + 1);
    let mut file = file.take((MEBIBYTES_MAX << 20) + 1);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::Error::other(format!("larger than the limit of {MEBIBYTES_MAX} MiB")));
    }
    Ok(bytes)
}

/// Returns the whole file, or `None` when there is none.
pub(crate) fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, TlsError> {
    match read_bounded(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(TlsError::ReadFile { path: path.to_owned(), source }),
    }
}

/// Replaces `path` atomically and durably: a reader, or a restart after power loss, sees either the old or the new
/// content.
pub(crate) fn replace(path: &Path, content: &[u8], visibility: Visibility) -> Result<(), TlsError> {
    write_and_rename(path, content, visibility)
        .map_err(|source| TlsError::WriteFile { path: path.to_owned(), source })
}

fn write_and_rename(path: &Path, content: &[u8], visibility: Visibility) -> io::Result<()> {
    let temporary = temporary_beside(path);
    // A leftover of a crash may have other permissions; `mode` applies to new files only.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mode = match visibility {
        Visibility::Owner => 0o600,
        Visibility::World => 0o644,
    };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), sync_directory)
}

/// Locks the directory against other processes that write certificates, until the result is dropped. Returns `None` if
/// the file system cannot lock directories, which must not prevent a single process from starting.
pub(crate) fn lock_directory(directory: &Path) -> Option<File> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    let locked = locked.inspect_err(|error| {
        let directory = directory.display();
        tracing::warn!(%directory, %error, "failed to lock the CA directory; start processes that share it one at a time");
    });
    locked.ok()
}

/// Fsyncs a directory.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    File::open(directory)?.sync_all()
}

fn temporary_beside(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    path.with_file_name(name)
}
