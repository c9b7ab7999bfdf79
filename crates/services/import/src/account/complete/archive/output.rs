//! Writes an archive to a file or to standard output.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::Archive;
use crate::account::CompleteReport;
use crate::error::ImportError;
use crate::files::{NodeReserves, blocking, refuse};

/// The number of chunks that wait for the disk while the next batch is read.
const CHUNKS_MAX: usize = 16;

impl Archive {
    /// Writes a new file, which only its owner can read. It is removed after a failure.
    ///
    /// # Errors
    /// Fails if the file exists or cannot be written, or as [`stream`](Self::stream).
    pub async fn save(self, path: &Path, reserves: NodeReserves) -> Result<CompleteReport, ImportError> {
        let file = match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                return Err(refuse(path, "the file exists"));
            }
            created => created.map_err(ImportError::file(path))?,
        };
        let owned = path.to_owned();
        let saved = self.drain(move |chunks| fill(file, &owned, &reserves, chunks)).await;
        // The first error is the one to report.
        saved.inspect_err(|_| drop(fs::remove_file(path)))
    }

    /// Writes to standard output.
    ///
    /// # Errors
    /// Fails if that cannot be written, or as [`stream`](Self::stream).
    pub async fn print(self) -> Result<CompleteReport, ImportError> {
        self.drain(|mut chunks| {
            let mut output = io::stdout().lock();
            std::iter::from_fn(|| chunks.blocking_recv())
                .try_for_each(|chunk| output.write_all(&chunk))
                .and_then(|()| output.flush())
                .map_err(ImportError::file(Path::new("standard output")))
        })
        .await
    }

    /// Runs `write` on a thread that may block.
    async fn drain(
        self,
        write: impl FnOnce(mpsc::Receiver<Bytes>) -> Result<(), ImportError> + Send + 'static,
    ) -> Result<CompleteReport, ImportError> {
        let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
        let (streamed, written) =
            tokio::join!(self.stream(sender, Duration::MAX), blocking(move || write(receiver)));
        // A failed write also ends the stream, which does not know the cause.
        written.and(streamed)
    }
}

fn fill(
    mut file: File,
    path: &Path,
    reserves: &NodeReserves,
    mut chunks: mpsc::Receiver<Bytes>,
) -> Result<(), ImportError> {
    while let Some(chunk) = chunks.blocking_recv() {
        let _claim = reserves.claim(path, chunk.len() as u64)?;
        file.write_all(&chunk).map_err(ImportError::file(path))?;
    }
    file.sync_all().map_err(ImportError::file(path))
}
