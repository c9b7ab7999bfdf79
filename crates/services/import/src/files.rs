//! What Maildir and mbox have in common: walking a source tree, and owning an export directory.

pub(crate) mod checksums;
mod extras;
pub(crate) mod inventory;
mod layout;
pub(crate) mod manifest;
pub(crate) mod path;
pub(crate) mod reader;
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
pub use target::FileTarget;
pub(crate) use target::{FileWriter, is_empty, refuse};
pub use write::make_private;

use crate::error::ImportError;

/// Maximum size of a message, also after decompression. Storage accepts no larger one.
pub(crate) const MESSAGE_BYTES_MAX: u64 = 1 << 30;
pub(crate) const TOO_LARGE: ImportError = ImportError::Unreadable("larger than 1 GiB");

/// Runs file I/O on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ImportError> + Send + 'static,
) -> Result<T, ImportError> {
    spawn_blocking(work).await.map_err(io::Error::other)?
}
