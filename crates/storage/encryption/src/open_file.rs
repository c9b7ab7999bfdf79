//! An open file, encrypted or still in plaintext.

use std::ops::Range;
use std::sync::Arc;

use disk::{DiskFile, DiskPath, Error, Result};
use parking_lot::{Mutex, RwLock};

use crate::DataKeyNumber;
use crate::pages::{Pages, ReadOutcome, plaintext_len};

/// Buffer size for copying.
const PIECE_BYTES: u64 = 1024 * 1024;

/// State shared by all handles of a file.
#[derive(Debug)]
pub(crate) struct OpenFile {
    /// The file's path, until it is removed.
    pub(crate) path: Mutex<DiskPath>,
    /// Replaced when the file is re-encrypted.
    body: RwLock<BackingFile>,
    /// Held during writes; acquired before `body`.
    changes: Mutex<Changes>,
    /// Held while the file is re-encrypted.
    pub(crate) reencrypting: Mutex<()>,
}

/// The underlying file on disk.
#[derive(Debug)]
pub(crate) struct BackingFile {
    pub(crate) file: Arc<dyn DiskFile>,
    /// `None` for a file that is not encrypted.
    pub(crate) sealed: Option<(DataKeyNumber, Pages)>,
}

/// Tracks writes since a copy of the file began.
#[derive(Debug, Default)]
struct Changes {
    /// The lowest modified offset.
    from: Option<u64>,
}

impl BackingFile {
    fn read(&self, bytes: &mut [u8], offset: u64) -> Result<ReadOutcome> {
        match &self.sealed {
            Some((_, pages)) => pages.read(&*self.file, bytes, offset),
            None => match self.file.read_exact_at(bytes, offset) {
                Err(Error::PastEnd { .. }) => Ok(ReadOutcome::PastEnd),
                read => read.map(|()| ReadOutcome::Intact),
            },
        }
    }

    fn len(&self) -> Result<u64> {
        let len = self.file.len()?;
        Ok(match self.sealed {
            Some(_) => plaintext_len(len),
            None => len,
        })
    }

    /// Copies a range from another file. Unreadable pages stay unreadable in the copy.
    fn copy(&self, other: &OpenFile, part: Range<u64>) -> Result<()> {
        let Some((_, pages)) = &self.sealed else {
            return Ok(());
        };
        let mut at = part.start;
        let mut buffer = Vec::new();
        while at < part.end {
            let len = usize::try_from((part.end - at).min(PIECE_BYTES)).unwrap_or(usize::MAX);
            buffer.resize(len, 0);
            if other.body.read().read(&mut buffer, at)? == ReadOutcome::PastEnd {
                // The source was truncated concurrently, which is tracked as a change.
                return Ok(());
            }
            pages.write(&*self.file, &buffer, at)?;
            at += len as u64;
        }
        Ok(())
    }
}

impl OpenFile {
    pub(crate) fn new(path: &DiskPath, body: BackingFile) -> Arc<Self> {
        Arc::new(Self {
            path: Mutex::new(path.clone()),
            body: RwLock::new(body),
            changes: Mutex::default(),
            reencrypting: Mutex::default(),
        })
    }

    /// Returns the data key that the file needs, if it is encrypted.
    pub(crate) fn key(&self) -> Option<DataKeyNumber> {
        self.body.read().sealed.as_ref().map(|(key, _)| *key)
    }

    pub(crate) fn len(&self) -> Result<u64> {
        self.body.read().len()
    }

    pub(crate) fn sync_data(&self) -> Result<()> {
        self.body.read().file.sync_data()
    }

    pub(crate) fn read(&self, bytes: &mut [u8], offset: u64) -> Result<()> {
        let mut found = self.body.read().read(bytes, offset)?;
        if found == ReadOutcome::Unreadable {
            // The read may have raced with a write.
            let _nothing_changes = self.changes.lock();
            found = self.body.read().read(bytes, offset)?;
        }
        match found {
            ReadOutcome::Intact | ReadOutcome::Unreadable => Ok(()),
            ReadOutcome::PastEnd => {
                Err(Error::PastEnd { path: self.path.lock().clone(), offset, len: bytes.len() })
            }
        }
    }

    /// Modifies an encrypted file at or after offset `from`.
    ///
    /// # Errors
    /// [`Error::NotFound`] for a plaintext file, which was removed before it could be encrypted, and disk errors.
    pub(crate) fn change(
        &self,
        from: u64,
        change: impl FnOnce(&Pages, &dyn DiskFile) -> Result<()>,
    ) -> Result<()> {
        let mut changes = self.changes.lock();
        let body = self.body.read();
        let Some((_, pages)) = &body.sealed else {
            let path = self.path.lock().clone();
            return Err(Error::NotFound { path });
        };
        changes.from = changes.from.map(|known| known.min(from));
        change(pages, &*body.file)
    }

    /// Copies the file without blocking readers or writers. [`replace`](Self::replace) catches up with concurrent
    /// writes.
    pub(crate) fn copy_to(&self, copy: &BackingFile) -> Result<()> {
        self.changes.lock().from = Some(u64::MAX);
        let len = self.len()?;
        copy.copy(self, 0..len)?;
        copy.file.sync_data()
    }

    /// Replaces the file with the copy for all open handles. `adopt` renames the copy to the file's name.
    pub(crate) fn replace(&self, copy: BackingFile, adopt: impl FnOnce() -> Result<()>) -> Result<()> {
        let mut changes = self.changes.lock();
        let len = self.len()?;
        let from = changes.from.take().unwrap_or(0);
        copy.copy(self, from.min(len)..len)?;
        if let Some((_, pages)) = &copy.sealed {
            pages.set_len(&*copy.file, len)?;
        }
        copy.file.sync_data()?;
        adopt()?;
        *self.body.write() = copy;
        Ok(())
    }
}
