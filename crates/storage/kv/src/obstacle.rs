//! Tells errors that say nothing about the content of a shard's files, such as a missing permission, from damage.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// `ENOMEM`, `ENFILE` and `EMFILE`. The kind `OutOfMemory` would also match the allocation for a corrupt length.
const EXHAUSTION_CODES: [i32; 3] = [12, 23, 24];

/// Returns whether intact files could have caused an error, or one of its sources.
pub(crate) fn is_obstacle(error: &(dyn Error + 'static)) -> bool {
    std::iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| {
            error.raw_os_error().is_some_and(|code| EXHAUSTION_CODES.contains(&code))
                || matches!(
                    error.kind(),
                    ErrorKind::PermissionDenied
                        | ErrorKind::ReadOnlyFilesystem
                        | ErrorKind::StorageFull
                        | ErrorKind::QuotaExceeded
                )
        })
}

/// Fails, and names the file, if an obstacle keeps a file below `directory` from being opened for writing. The engines' own errors
/// name no file.
pub(crate) fn require_access(directory: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) => return fail_on_obstacle(directory, &error),
    };
    for entry in entries.flatten() {
        let path = entry.path();
        if path.is_dir() {
            require_access(&path)?;
        } else if let Err(error) = File::options().read(true).write(true).open(&path) {
            fail_on_obstacle(&path, &error)?;
        }
    }
    Ok(())
}

/// Returns an error with the path if it is an obstacle.
pub(crate) fn fail_on_obstacle(path: &Path, error: &(dyn Error + 'static)) -> io::Result<()> {
    if is_obstacle(error) { Err(io::Error::other(format!("{}: {error}", path.display()))) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exhaustion_and_permissions_are_no_damage() {
        // EACCES, EMFILE, ENOSPC; ENOENT, EIO.
        for (code, expected) in [(13, true), (24, true), (28, true), (2, false), (5, false)] {
            let error = fjall::Error::Storage(io::Error::from_raw_os_error(code).into());
            assert_eq!(is_obstacle(&error), expected, "{error}");
        }
        assert!(!is_obstacle(&io::Error::other("the journal has a gap")));
    }
}
