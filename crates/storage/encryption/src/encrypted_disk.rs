//! A disk wrapper that encrypts files.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use disk::{Disk, DiskFile, DiskPath, Error, Operation, Result};
use parking_lot::Mutex;

use crate::DataKeys;
use crate::header::{FileHeader, HEADER_BYTES};
use crate::open_file::{BackingFile, OpenFile};
use crate::pages::{Pages, plaintext_len};

/// Suffix of temporary files.
const DRAFT_SUFFIX: &str = ".sealing";

/// Encrypts everything written to an underlying disk.
///
/// A new file is encrypted from the start, and its header is durable before it gets its name. An existing plaintext
/// file is read as it is, and encrypted before the first write or by [`reencrypt`](Self::reencrypt).
#[derive(Debug, Clone)]
pub struct EncryptedDisk {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    inner: Arc<dyn Disk>,
    keys: Arc<DataKeys>,
    /// The open files. Locked while files are created, renamed or removed.
    open: Mutex<HashMap<DiskPath, Weak<OpenFile>>>,
    drafts: Mutex<BTreeSet<DiskPath>>,
    next_draft: AtomicU64,
}

/// Returns whether this is the name of a temporary file, either in use or left behind by a process killed during
/// re-encryption.
#[must_use]
pub fn is_temp_file(name: &str) -> bool {
    name.ends_with(DRAFT_SUFFIX)
}

impl EncryptedDisk {
    /// Returns a disk that encrypts with the newest of these keys.
    #[must_use]
    pub fn new(inner: Arc<dyn Disk>, keys: Arc<DataKeys>) -> Self {
        let shared = Shared {
            inner,
            keys,
            open: Mutex::default(),
            drafts: Mutex::default(),
            next_draft: AtomicU64::new(0),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Re-encrypts a file with the newest data key, if necessary, while it stays readable and writable. A leftover
    /// temporary file (see [`is_temp_file`]) is removed instead. Blocks for a time proportional to the file size.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and [`Error::NotFound`] change nothing. After any other error it is unknown what is durable.
    pub fn reencrypt(&self, path: &DiskPath) -> Result<()> {
        if is_temp_file(path.file_name()) {
            return self.shared.remove_left_behind(path);
        }
        let file = self.shared.open(path)?;
        self.shared.reencrypt(&file)
    }
}

impl Shared {
    fn open(&self, path: &DiskPath) -> Result<Arc<OpenFile>> {
        let mut open = self.open.lock();
        if let Some(known) = open.get(path).and_then(Weak::upgrade) {
            return Ok(known);
        }
        let file = OpenFile::new(path, self.body(path)?);
        open.insert(path.clone(), Arc::downgrade(&file));
        Ok(file)
    }

    /// Opens the underlying file and detects whether it is encrypted.
    fn body(&self, path: &DiskPath) -> Result<BackingFile> {
        let file = self.inner.open(path)?;
        let mut beginning = [0; HEADER_BYTES];
        let header = match file.read_exact_at(&mut beginning, 0) {
            Err(Error::PastEnd { .. }) => None,
            read => read.map(|()| FileHeader::read(&beginning))?,
        };
        let sealed = match header {
            None => None,
            Some(header) => match self.keys.get(header.key()) {
                Some(key) => Some((header.key(), Pages::new(&header.file_key(&key)))),
                None => return Err(unknown_key(path, &header)),
            },
        };
        Ok(BackingFile { file, sealed })
    }

    /// Creates an encrypted temporary file.
    fn draft(&self, path: &DiskPath) -> Result<(DiskPath, BackingFile)> {
        let number = self.next_draft.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}.{number}{DRAFT_SUFFIX}", path.file_name());
        let draft = path.parent().join(&name)?;
        self.drafts.lock().insert(draft.clone());
        let begun = self.begin(&draft);
        if begun.is_err() {
            self.discard_temp(&draft);
        }
        begun.map(|body| (draft, body))
    }

    fn begin(&self, draft: &DiskPath) -> Result<BackingFile> {
        remove_if_there(&*self.inner, draft)?;
        let file = self.inner.create_new(draft)?;
        let (number, key) = self.keys.current();
        let header = FileHeader::new(number);
        file.write_all_at(&header.encode(), 0)?;
        let pages = Pages::new(&header.file_key(&key));
        Ok(BackingFile { file, sealed: Some((number, pages)) })
    }

    /// Removes a temporary file. If that fails, [`EncryptedDisk::reencrypt`] removes it later.
    fn discard_temp(&self, draft: &DiskPath) {
        let _ = remove_if_there(&*self.inner, draft);
        self.drafts.lock().remove(draft);
    }

    fn remove_left_behind(&self, path: &DiskPath) -> Result<()> {
        let drafts = self.drafts.lock();
        if drafts.contains(path) { Ok(()) } else { remove_if_there(&*self.inner, path) }
    }

    fn reencrypt(&self, file: &Arc<OpenFile>) -> Result<()> {
        let _one_at_a_time = file.reencrypting.lock();
        if file.key() == Some(self.keys.newest()) {
            return Ok(());
        }
        let path = file.path.lock().clone();
        let (draft, body) = self.draft(&path)?;
        let renewed = file.copy_to(&body).and_then(|()| self.replace(file, body, &draft, &path));
        self.discard_temp(&draft);
        renewed
    }

    /// Replaces a file with its copy, unless the file has since been removed or renamed.
    fn replace(
        &self,
        file: &Arc<OpenFile>,
        copy: BackingFile,
        draft: &DiskPath,
        path: &DiskPath,
    ) -> Result<()> {
        let open = self.open.lock();
        let there = open.get(path).and_then(Weak::upgrade);
        if !there.is_some_and(|there| Arc::ptr_eq(&there, file)) {
            return Ok(());
        }
        file.replace(copy, || self.inner.rename(draft, path))?;
        self.inner.sync_dir(&path.parent())
    }
}

fn unknown_key(path: &DiskPath, header: &FileHeader) -> Error {
    let reason = format!(
        "the file is encrypted with data key {}, which is not among the keys of the data directory",
        header.key()
    );
    Error::Io { operation: Operation::Open, path: path.clone(), source: io::Error::other(reason) }
}

fn remove_if_there(disk: &dyn Disk, path: &DiskPath) -> Result<()> {
    match disk.remove(path) {
        Err(Error::NotFound { .. }) => Ok(()),
        removed => removed,
    }
}

impl Disk for EncryptedDisk {
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        let shared = &self.shared;
        let mut open = shared.open.lock();
        match shared.inner.open(path) {
            Ok(_) => return Err(Error::AlreadyExists { path: path.clone() }),
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let (draft, body) = shared.draft(path)?;
        let made = body.file.sync_data();
        let made = made.and_then(|()| shared.inner.rename(&draft, path));
        shared.discard_temp(&draft);
        made?;
        let file = OpenFile::new(path, body);
        open.insert(path.clone(), Arc::downgrade(&file));
        Ok(self.handle(file))
    }

    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        Ok(self.handle(self.shared.open(path)?))
    }

    fn len_hint(&self, path: &DiskPath) -> Result<u64> {
        self.shared.inner.len_hint(path).map(plaintext_len)
    }

    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()> {
        let mut open = self.shared.open.lock();
        self.shared.inner.rename(from, to)?;
        open.remove(to);
        if let Some(moved) = open.remove(from) {
            if let Some(file) = moved.upgrade() {
                *file.path.lock() = to.clone();
            }
            open.insert(to.clone(), moved);
        }
        Ok(())
    }

    fn remove(&self, path: &DiskPath) -> Result<()> {
        let mut open = self.shared.open.lock();
        self.shared.inner.remove(path)?;
        open.remove(path);
        Ok(())
    }

    fn list(&self, dir: &DiskPath) -> Result<Vec<String>> {
        let mut names = self.shared.inner.list(dir)?;
        names.retain(|name| !is_temp_file(name));
        Ok(names)
    }

    fn create_dir_all(&self, dir: &DiskPath) -> Result<()> {
        self.shared.inner.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &DiskPath) -> Result<()> {
        self.shared.inner.sync_dir(dir)
    }

    fn stall(&self) -> std::time::Duration {
        self.shared.inner.stall()
    }

    fn free_bytes(&self, dir: &DiskPath) -> Result<u64> {
        self.shared.inner.free_bytes(dir)
    }
}

impl EncryptedDisk {
    fn handle(&self, file: Arc<OpenFile>) -> Arc<dyn DiskFile> {
        Arc::new(EncryptedFile { shared: Arc::clone(&self.shared), file })
    }
}

/// A file handle.
#[derive(Debug)]
struct EncryptedFile {
    shared: Arc<Shared>,
    file: Arc<OpenFile>,
}

impl EncryptedFile {
    /// Encrypts a plaintext file first, so that nothing is ever written in plaintext.
    fn ensure_encrypted(&self) -> Result<&OpenFile> {
        if self.file.key().is_none() {
            self.shared.reencrypt(&self.file)?;
        }
        Ok(&self.file)
    }
}

impl DiskFile for EncryptedFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        self.file.read(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        if buf.is_empty() {
            return Ok(());
        }
        self.ensure_encrypted()?.change(offset, |pages, file| pages.write(file, buf, offset))
    }

    fn sync_data(&self) -> Result<()> {
        self.file.sync_data()
    }

    fn len(&self) -> Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.ensure_encrypted()?.change(len, |pages, file| pages.set_len(file, len))
    }
}
