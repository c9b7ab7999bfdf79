//! The file in which a message is put together, so that only one piece of it is in memory.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mailstore::StoreError;

use crate::error::ImportError;
use crate::files::write::{create_private, remove_if_present, temporary};
use crate::files::{blocking, make_private};

/// A temporary file in an export. A message gets its final name only once it is whole.
#[derive(Clone)]
pub(super) struct Spool(PathBuf);

impl Spool {
    pub(super) fn new(root: &Path) -> Self {
        Self(temporary(&root.join("message")))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Replaces the file by a message of `size` bytes: `first`, and then the pieces that `read` returns for each offset.
    pub(super) async fn fill(
        &self,
        size: u32,
        first: Bytes,
        mut read: impl AsyncFnMut(u32) -> Result<Bytes, ImportError>,
    ) -> Result<(), ImportError> {
        let mut written = first.len();
        let mut file = self.append(None, first).await?;
        while let Some(offset) = u32::try_from(written).ok().filter(|offset| *offset < size) {
            let piece = read(offset).await?;
            if piece.is_empty() {
                return Err(StoreError::ContentUnavailable.into());
            }
            written += piece.len();
            file = self.append(Some(file), piece).await?;
        }
        debug_assert_eq!(written, size as usize, "the pieces end with the message");
        Ok(())
    }

    /// Gives the message its final name.
    pub(super) async fn move_to(&self, path: PathBuf) -> Result<(), ImportError> {
        let spool = self.0.clone();
        blocking(move || {
            let directory = path.parent().map_or(Ok(()), make_private);
            let moved = directory.and_then(|()| fs::rename(spool, &path));
            moved.map_err(ImportError::file(&path))
        })
        .await
    }

    /// Removes what a message that could not be read to its end has left.
    pub(super) async fn remove(&self) -> Result<(), ImportError> {
        let path = self.0.clone();
        blocking(move || remove_if_present(&path).map_err(ImportError::file(&path))).await
    }

    /// Appends to the open file, or to a new one.
    async fn append(&self, file: Option<File>, piece: Bytes) -> Result<File, ImportError> {
        let path = self.0.clone();
        blocking(move || {
            let file = file.map_or_else(|| create_private(&path), Ok);
            let written = file.and_then(|mut file| file.write_all(&piece).map(|()| file));
            written.map_err(ImportError::file(&path))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_piece_is_on_disk_before_the_next_is_read() {
        let directory = tempfile::tempdir().expect("a directory");
        let spool = Spool::new(directory.path());
        let read = async |offset: u32| {
            let on_disk = fs::metadata(spool.path()).expect("a file").len();
            assert_eq!(on_disk, u64::from(offset));
            Ok(Bytes::from(offset.to_string()))
        };
        spool.fill(5, "ab".into(), read).await.expect("filled");
        assert_eq!(fs::read(spool.path()).expect("a file"), b"ab234");
    }

    #[tokio::test]
    async fn truncated_message_fails_and_leaves_nothing_to_the_next() {
        let directory = tempfile::tempdir().expect("a directory");
        let spool = Spool::new(directory.path());
        let nothing = async |_: u32| Ok(Bytes::new());
        let error = spool.fill(5, "abc".into(), nothing).await.expect_err("too short");
        assert!(matches!(error, ImportError::Store(StoreError::ContentUnavailable)));
        let nothing = async |_: u32| Ok(Bytes::new());
        spool.fill(1, "x".into(), nothing).await.expect("filled");
        assert_eq!(fs::read(spool.path()).expect("a file"), b"x");
    }
}
