//! A Tantivy directory backed by a `Disk`, which may encrypt the files. They are read on demand rather than
//! memory-mapped.

use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath};
use tantivy::HasLen;
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, Directory, DirectoryLock, FileHandle, Lock, OwnedBytes, TerminatingWrite, WatchCallback,
    WatchHandle, WritePtr,
};

/// A directory of one index.
#[derive(Clone, Debug)]
pub(crate) struct DiskDirectory {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) path: DiskPath,
}

impl DiskDirectory {
    fn path_of(&self, file: &Path) -> disk::Result<DiskPath> {
        self.path.join(&file.to_string_lossy())
    }

    fn open(&self, file: &Path) -> disk::Result<Arc<dyn DiskFile>> {
        self.disk.open(&self.path_of(file)?)
    }

    /// Replaces a file atomically by writing a temporary file and renaming it.
    fn replace(&self, file: &Path, bytes: &[u8]) -> disk::Result<()> {
        let path = self.path_of(file)?;
        let draft = path.parent().join(&format!("{}.new", path.file_name()))?;
        match self.disk.remove(&draft) {
            Ok(()) | Err(disk::Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let written = self.disk.create_new(&draft)?;
        written.write_all_at(bytes, 0)?;
        written.sync_data()?;
        self.disk.rename(&draft, &path)
    }
}

impl Directory for DiskDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        let opened = self.open(path).and_then(|file| {
            let len = usize::try_from(file.len()?).unwrap_or(usize::MAX);
            Ok(StoredFile { file, len })
        });
        match opened {
            Ok(file) => Ok(Arc::new(file)),
            Err(disk::Error::NotFound { .. }) => Err(OpenReadError::FileDoesNotExist(path.to_owned())),
            Err(error) => Err(OpenReadError::wrap_io_error(io_error(error), path.to_owned())),
        }
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        let removed = self.path_of(path).and_then(|path| self.disk.remove(&path));
        removed.map_err(|error| match error {
            disk::Error::NotFound { .. } => DeleteError::FileDoesNotExist(path.to_owned()),
            error => DeleteError::IoError { io_error: Arc::new(io_error(error)), filepath: path.to_owned() },
        })
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        match self.open(path) {
            Ok(_) => Ok(true),
            Err(disk::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(OpenReadError::wrap_io_error(io_error(error), path.to_owned())),
        }
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let created = self.path_of(path).and_then(|path| self.disk.create_new(&path));
        match created {
            Ok(file) => Ok(BufWriter::new(Box::new(Writer { file, written: 0 }))),
            Err(disk::Error::AlreadyExists { .. }) => Err(OpenWriteError::FileAlreadyExists(path.to_owned())),
            Err(error) => Err(OpenWriteError::wrap_io_error(io_error(error), path.to_owned())),
        }
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        let file = self.get_file_handle(path)?;
        let bytes = file.read_bytes(0..file.len());
        let bytes = bytes.map_err(|error| OpenReadError::wrap_io_error(error, path.to_owned()))?;
        Ok(bytes.as_slice().to_vec())
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        self.replace(path, data).map_err(io_error)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.disk.sync_dir(&self.path).map_err(io_error)
    }

    fn acquire_lock(&self, _: &Lock) -> Result<DirectoryLock, LockError> {
        // This process owns the data directory and runs one batch at a time.
        Ok(DirectoryLock::from(Box::new(())))
    }

    fn watch(&self, _: WatchCallback) -> tantivy::Result<WatchHandle> {
        // Readers are reloaded explicitly.
        Ok(WatchHandle::empty())
    }
}

#[derive(Debug)]
struct StoredFile {
    file: Arc<dyn DiskFile>,
    len: usize,
}

impl HasLen for StoredFile {
    fn len(&self) -> usize {
        self.len
    }
}

impl FileHandle for StoredFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        let mut bytes = vec![0; range.len()];
        self.file.read_exact_at(&mut bytes, range.start as u64).map_err(io_error)?;
        Ok(OwnedBytes::new(bytes))
    }
}

struct Writer {
    file: Arc<dyn DiskFile>,
    written: u64,
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all_at(bytes, self.written).map_err(io_error)?;
        self.written += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TerminatingWrite for Writer {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.file.sync_data().map_err(io_error)
    }
}

fn io_error(error: disk::Error) -> io::Error {
    match error {
        disk::Error::NoSpace { .. } => io::Error::new(io::ErrorKind::StorageFull, error),
        error => io::Error::other(error),
    }
}
