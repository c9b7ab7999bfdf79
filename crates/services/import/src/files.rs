//! What Maildir and mbox have in common: walking a source tree, and owning an export directory.

pub(crate) mod checksums;
mod extras;
pub(crate) mod inventory;
mod layout;
pub(crate) mod manifest;
pub(crate) mod path;
pub(crate) mod reader;
mod reserves;
pub(crate) mod scripts;
mod target;
#[cfg(test)]
mod tests;
pub(crate) mod walk;
pub(crate) mod write;

use std::io;

use tokio::task::spawn_blocking;

pub use layout::Layout;
pub use path::file_name;
pub use reserves::NodeReserves;
pub use target::FileTarget;
pub(crate) use target::{FileWriter, is_empty, refuse};
pub use write::make_private;

use crate::error::ImportError;

/// Maximum size of a message until a reader is given the target's own limit.
pub(crate) const MESSAGE_BYTES_MAX: u64 = 1 << 30;

/// Refuses a file, or a part of one, that is too long for a message of at most `max` bytes. The target checks the exact size,
/// because a file can have quoting and header fields that are not part of the message.
pub(crate) fn check_length(length: u64, max: u64) -> Result<(), ImportError> {
    const HEADER_BYTES: u64 = 64 * 1024;
    if length > max.saturating_add(max / 4 + HEADER_BYTES) {
        Err(ImportError::TooLarge { max })
    } else {
        Ok(())
    }
}

/// Runs file I/O on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ImportError> + Send + 'static,
) -> Result<T, ImportError> {
    spawn_blocking(work).await.map_err(io::Error::other)?
}
