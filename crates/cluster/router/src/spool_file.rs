//! An unlinked temporary file for content that is too large for memory.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use encryption::TransientKey;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

/// Size of one read, and of one encrypted chunk.
const CHUNK_BYTES: usize = 64 * 1024;

/// Written sequentially, and read sequentially any number of times.
pub(crate) struct SpoolFile {
    file: File,
    encryption: Option<Encryption>,
}

/// State of an encrypted file: length-prefixed chunks of at most [`CHUNK_BYTES`].
#[derive(Clone, Default)]
struct Encryption {
    key: Arc<TransientKey>,
    written: u64,
    read: u64,
}

impl SpoolFile {
    pub(crate) fn create(directory: &Path, is_encrypted: bool) -> io::Result<Self> {
        Ok(Self {
            file: File::from_std(tempfile::tempfile_in(directory)?),
            encryption: is_encrypted.then(Encryption::default),
        })
    }

    /// Appends bytes.
    pub(crate) async fn write(&mut self, data: &[u8]) -> io::Result<()> {
        let Some(encryption) = &mut self.encryption else {
            return self.file.write_all(data).await;
        };
        for chunk in data.chunks(CHUNK_BYTES) {
            let ciphertext = encryption.key.seal(encryption.written, chunk);
            encryption.written += 1;
            self.file.write_u32_le(u32::try_from(ciphertext.len()).unwrap_or(u32::MAX)).await?;
            self.file.write_all(&ciphertext).await?;
        }
        Ok(())
    }

    /// Restarts [`read_next`](Self::read_next) from the beginning. The caller must read to the end before writing
    /// again.
    pub(crate) async fn rewind(&mut self) -> io::Result<()> {
        self.file.flush().await?;
        self.file.rewind().await?;
        if let Some(encryption) = &mut self.encryption {
            encryption.read = 0;
        }
        Ok(())
    }

    /// Returns a second handle that reads from the start. It shares the file offset, so do not use `self` until it has
    /// reached the end.
    pub(crate) async fn reader(&mut self) -> io::Result<Self> {
        self.rewind().await?;
        Ok(Self { file: self.file.try_clone().await?, encryption: self.encryption.clone() })
    }

    /// Returns the next chunk, or `None` at the end.
    pub(crate) async fn read_next(&mut self) -> io::Result<Option<Bytes>> {
        let Some(encryption) = &mut self.encryption else {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let length = self.file.read_buf(&mut chunk).await?;
            return Ok((length > 0).then(|| chunk.freeze()));
        };
        if encryption.read == encryption.written {
            return Ok(None);
        }
        let length = usize::try_from(self.file.read_u32_le().await?).unwrap_or(usize::MAX);
        let corrupt = || io::Error::from(io::ErrorKind::InvalidData);
        if length > CHUNK_BYTES + TransientKey::OVERHEAD_BYTES {
            return Err(corrupt());
        }
        let mut ciphertext = vec![0; length];
        self.file.read_exact(&mut ciphertext).await?;
        let chunk = encryption.key.open(encryption.read, ciphertext).ok_or_else(corrupt)?;
        encryption.read += 1;
        Ok(Some(chunk.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn all(file: &mut SpoolFile) -> Vec<u8> {
        file.rewind().await.expect("rewound");
        let mut found = Vec::new();
        while let Some(chunk) = file.read_next().await.expect("read") {
            found.extend_from_slice(&chunk);
        }
        found
    }

    #[tokio::test]
    async fn content_can_be_reread_while_it_grows() {
        for is_encrypted in [false, true] {
            let mut file = SpoolFile::create(&std::env::temp_dir(), is_encrypted).expect("made");
            let mut written = Vec::new();
            for length in [1, 3 * CHUNK_BYTES + 7, 0, 500] {
                let data = b"a marked message ".iter().copied().cycle().take(length);
                let data: Vec<u8> = data.collect();
                file.write(&data).await.expect("written");
                written.extend(data);
                assert!(all(&mut file).await == written);
            }
            file.file.rewind().await.expect("rewound");
            let mut stored = Vec::new();
            file.file.read_to_end(&mut stored).await.expect("read");
            let is_shown = stored.windows(6).any(|part| part == b"marked");
            assert_eq!(is_shown, !is_encrypted);
        }
    }
}
