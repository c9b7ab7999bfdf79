//! A disk that counts the bytes read and the open files, and can hold up syncs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use disk::{Disk, DiskFile, DiskPath, Result};
use parking_lot::Mutex;
use sim_disk::SimDisk;

/// Bytes read, by file type.
#[derive(Debug, Default)]
pub struct Reads {
    segments: AtomicU64,
    indexes: AtomicU64,
    opened: Mutex<Vec<DiskPath>>,
    positions: Mutex<Vec<(DiskPath, u64)>>,
    /// If set, each sync of a segment sends a channel here, and returns when that is dropped.
    pub syncs: Mutex<Option<SyncSender<SyncSender<()>>>>,
}

impl Reads {
    /// Returns the number of open files. Each holds a reference, as do the disk and the caller.
    pub fn open_files(self: &Arc<Self>) -> usize {
        Arc::strong_count(self) - 2
    }

    /// Returns the files that were opened since the last call.
    pub fn take_opened(&self) -> Vec<DiskPath> {
        std::mem::take(&mut self.opened.lock())
    }

    /// Returns where each read has begun since the last call.
    pub fn take_positions(&self) -> Vec<(DiskPath, u64)> {
        std::mem::take(&mut self.positions.lock())
    }

    /// Returns the bytes read from segments and from all other files since the last call.
    pub fn take(&self) -> (u64, u64) {
        let take = |counted: &AtomicU64| counted.swap(0, Ordering::Relaxed);
        (take(&self.segments), take(&self.indexes))
    }
}

/// Wraps a disk and counts its reads.
#[derive(Debug)]
pub struct CountingDisk {
    disk: SimDisk,
    reads: Arc<Reads>,
}

impl CountingDisk {
    pub fn new(disk: &SimDisk) -> (Arc<Self>, Arc<Reads>) {
        let (disk, reads) = (disk.mount(), Arc::<Reads>::default());
        let counting = Self { disk, reads: Arc::clone(&reads) };
        (Arc::new(counting), reads)
    }

    fn counted(&self, path: &DiskPath, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(CountingFile {
            file,
            path: path.clone(),
            reads: Arc::clone(&self.reads),
            is_segment: path.to_string().ends_with(".blobs"),
        })
    }
}

impl Disk for CountingDisk {
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        self.disk.create_new(path).map(|file| self.counted(path, file))
    }

    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        self.reads.opened.lock().push(path.clone());
        self.disk.open(path).map(|file| self.counted(path, file))
    }

    fn len_hint(&self, path: &DiskPath) -> Result<u64> {
        self.disk.len_hint(path)
    }

    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &DiskPath) -> Result<()> {
        self.disk.remove(path)
    }

    fn list(&self, dir: &DiskPath) -> Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn create_dir_all(&self, dir: &DiskPath) -> Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &DiskPath) -> Result<()> {
        self.disk.sync_dir(dir)
    }

    fn free_bytes(&self, dir: &DiskPath) -> Result<u64> {
        self.disk.free_bytes(dir)
    }
}

#[derive(Debug)]
struct CountingFile {
    file: Arc<dyn DiskFile>,
    path: DiskPath,
    reads: Arc<Reads>,
    is_segment: bool,
}

impl DiskFile for CountingFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        let counted = if self.is_segment { &self.reads.segments } else { &self.reads.indexes };
        counted.fetch_add(buf.len() as u64, Ordering::Relaxed);
        self.reads.positions.lock().push((self.path.clone(), offset));
        self.file.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        self.file.write_all_at(buf, offset)
    }

    fn sync_data(&self) -> Result<()> {
        let synced = self.file.sync_data();
        let observer = self.reads.syncs.lock().clone();
        if let Some(observer) = observer.filter(|_| self.is_segment) {
            let (hold, released) = sync_channel(1);
            drop(observer.send(hold));
            let _ = released.recv();
        }
        synced
    }

    fn len(&self) -> Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.file.set_len(len)
    }
}
