//! Turns files into the chunks of a ZIP stream. They are stored without compression, which would take more time than all the rest.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rawzip::time::UtcDateTime;
use rawzip::{DataDescriptorOutput, ZipArchiveWriter, ZipEntryWriter};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;

use crate::error::ImportError;

const CHUNK_BYTES: usize = 64 * 1024;
/// Extracted mail is for its owner alone.
const FILE_MODE: u32 = 0o100_600;
const DIRECTORY_MODE: u32 = 0o040_700;

/// The bytes that `rawzip` has written, and that are not sent yet. Clones share them.
#[derive(Clone, Default)]
struct Unsent(Arc<Mutex<Vec<u8>>>);

impl Write for Unsent {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Output {
    unsent: Unsent,
    chunks: mpsc::Sender<Bytes>,
    stall_max: Duration,
}

impl Output {
    /// Sends the unsent bytes, unless they are fewer than `bytes_min`.
    async fn send(&self, bytes_min: usize) -> Result<(), ImportError> {
        if self.unsent.0.lock().len() < bytes_min {
            return Ok(());
        }
        let mut rest = Bytes::from(std::mem::take(&mut *self.unsent.0.lock()));
        while !rest.is_empty() {
            let chunk = rest.split_to(rest.len().min(2 * CHUNK_BYTES));
            let sent = tokio::time::timeout(self.stall_max, self.chunks.send(chunk)).await;
            sent.map_err(|_| ImportError::Timeout(self.stall_max))?
                .map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        }
        Ok(())
    }
}

/// A ZIP stream. It has a central directory only after [`finish`](Self::finish).
pub(super) struct ZipStream {
    writer: ZipArchiveWriter<Unsent>,
    output: Output,
}

/// An open file. If it is dropped, the central directory does not list it.
pub(super) struct ZipFile<'a> {
    writer: ZipEntryWriter<'a, Unsent>,
    output: &'a Output,
    crc: flate2::Crc,
    digest: Sha256,
}

impl ZipStream {
    pub(super) fn new(chunks: mpsc::Sender<Bytes>, stall_max: Duration) -> Self {
        let unsent = Unsent::default();
        Self { writer: ZipArchiveWriter::new(unsent.clone()), output: Output { unsent, chunks, stall_max } }
    }

    pub(super) fn add_directory(&mut self, path: &str, second: i64) -> Result<(), ImportError> {
        let directory = self.writer.new_dir(format!("{path}/"));
        let created =
            directory.last_modified(UtcDateTime::from_unix(second)).unix_permissions(DIRECTORY_MODE).create();
        created.map_err(io::Error::other)?;
        Ok(())
    }

    pub(super) fn open(&mut self, path: &str, second: i64) -> Result<ZipFile<'_>, ImportError> {
        let file = self.writer.new_file(path);
        let started = file.last_modified(UtcDateTime::from_unix(second)).unix_permissions(FILE_MODE).start();
        let (writer, _) = started.map_err(io::Error::other)?;
        Ok(ZipFile { writer, output: &self.output, crc: flate2::Crc::new(), digest: Sha256::new() })
    }

    pub(super) async fn finish(self) -> Result<(), ImportError> {
        let Self { writer, output } = self;
        writer.finish().map_err(io::Error::other)?;
        output.send(0).await
    }
}

impl ZipFile<'_> {
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), ImportError> {
        for chunk in bytes.chunks(CHUNK_BYTES) {
            self.crc.update(chunk);
            self.digest.update(chunk);
            self.writer.write_all(chunk)?;
            self.output.send(CHUNK_BYTES).await?;
        }
        Ok(())
    }

    /// Returns the file's SHA-256 digest.
    pub(super) fn close(self) -> Result<[u8; 32], ImportError> {
        let descriptor = DataDescriptorOutput::new(self.crc.sum(), self.writer.compressed_bytes());
        self.writer.finish(descriptor).map_err(io::Error::other)?;
        Ok(self.digest.finalize().into())
    }
}
