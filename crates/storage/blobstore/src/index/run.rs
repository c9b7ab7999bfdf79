//! Runs: immutable files of sorted index entries, which are searched in place.
//!
//! ```text
//! file        pages | directory
//! page        up to 48 entries
//! directory   for each page: its last group u64 | last blob 32 bytes | bytes u32 | crc32c u32 | filter 64 bytes
//! ```
//!
//! The checkpoint holds the checksum of the directory, so a file of another store or time is never accepted. The
//! directory stays in memory. Its Bloom filters answer 99 % of the lookups of absent keys, and every new blob needs one
//! such lookup in each run.

use std::collections::BTreeSet;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, OnceLock};

use disk::{Disk, DiskFile, DiskPath};

use super::entry::{Blob, Entry, Key, put_entry, read_entries};
use crate::atomic_replace::remove_if_there;
use crate::format::Reader;
use crate::{BlobId, Error, GroupId, Result};

/// About 3 KiB, and over ten bits of the filter for each entry.
pub(super) const PAGE_ENTRIES: usize = 48;
const FILTER_BYTES: usize = 64;
/// Size of a page's entry in the directory.
const PAGE_INFO_BYTES: usize = 48 + FILTER_BYTES;
/// Number of directory entries read at a time.
const DIRECTORY_STEP: usize = 512;
const WRITE_BUFFER_BYTES: usize = 256 * 1024;
const PREFIX: &str = "index-";

/// Access to a store's runs.
#[derive(Debug)]
pub(crate) struct RunFiles {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: DiskPath,
    /// The first failure to read a run.
    damage: OnceLock<Arc<disk::Error>>,
}

/// What a checkpoint records of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RunInfo {
    pub(super) number: u64,
    /// Size of the pages, and thereby the offset of the directory.
    pub(super) bytes: u64,
    pub(super) directory_crc: u32,
    /// Groups that are removed from all older runs.
    pub(super) forgotten: BTreeSet<GroupId>,
}

/// An open run.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) info: RunInfo,
    files: Arc<RunFiles>,
    file: Arc<dyn DiskFile>,
    directory: Vec<PageInfo>,
}

#[derive(Debug)]
struct PageInfo {
    last: Key,
    offset: u64,
    len: u32,
    crc: u32,
    filter: [u8; FILTER_BYTES],
}

/// A run that is being written.
#[derive(Debug)]
pub(super) struct RunWriter {
    run: Run,
    /// The entries of the unfinished page.
    page: Vec<Entry>,
    buffer: Vec<u8>,
    /// The offset of `buffer` in the file.
    written: u64,
}

impl RunFiles {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: DiskPath) -> Arc<Self> {
        let damage = OnceLock::new();
        Arc::new(Self { disk, dir, damage })
    }

    /// Returns the numbers of all run files.
    pub(super) fn list(&self) -> disk::Result<Vec<u64>> {
        let names = self.disk.list(&self.dir)?;
        let digits = names.iter().filter_map(|name| name.strip_prefix(PREFIX));
        let digits = digits.filter(|digits| digits.len() == 16);
        Ok(digits.filter_map(|digits| u64::from_str_radix(digits, 16).ok()).collect())
    }

    pub(super) fn remove(&self, number: u64) -> disk::Result<()> {
        remove_if_there(&*self.disk, &self.path(number)?)
    }

    pub(super) fn check_intact(&self) -> Result<()> {
        match self.damage.get().cloned() {
            None => Ok(()),
            Some(cause) => Err(Error::Poisoned { cause }),
        }
    }

    fn path(&self, number: u64) -> disk::Result<DiskPath> {
        self.dir.join(&format!("{PREFIX}{number:016x}"))
    }

    /// Deletes an unreadable run, which invalidates every checkpoint that names it, and poisons the store.
    fn condemn(&self, number: u64, error: disk::Error) -> Error {
        let cause = self.damage.get_or_init(|| {
            tracing::error!(
                run = number,
                error = &error as &dyn std::error::Error,
                "the blob index is damaged; no mail is lost, and the next start rebuilds it from the segments"
            );
            // If this fails, the damage is found again after the next start.
            let _ = self.remove(number).and_then(|()| self.disk.sync_dir(&self.dir));
            Arc::new(error)
        });
        Error::Poisoned { cause: Arc::clone(cause) }
    }
}

impl Run {
    /// Opens a run and reads its directory; `None` if it is missing or invalid.
    pub(super) fn open(files: &Arc<RunFiles>, info: RunInfo) -> Result<Option<Self>> {
        let file = match files.disk.open(&files.path(info.number)?) {
            Err(disk::Error::NotFound { .. }) => return Ok(None),
            opened => opened?,
        };
        Ok(read_directory(&*file, &info).map(|directory| Self {
            info,
            files: Arc::clone(files),
            file,
            directory,
        }))
    }

    pub(super) fn pages(&self) -> usize {
        self.directory.len()
    }

    /// Reads every page, and returns whether all are intact.
    pub(super) fn verify(&self) -> bool {
        self.directory.iter().all(|page| self.try_read(page, |_| false).is_ok())
    }

    /// Returns the entry of a key, if there is one.
    pub(super) fn get(&self, key: &Key) -> Result<Option<Option<Blob>>> {
        let at = self.directory.partition_point(|page| page.last < *key);
        match self.directory.get(at) {
            Some(page) if filter_bits(&key.1).all(|(byte, bit)| page.filter[byte] & bit != 0) => {
                Ok(self.read(page, |found| found == key)?.pop().map(|(_, blob)| blob))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Returns the entries from `start` to the end of their page; none only at the end of the run.
    pub(super) fn entries_from(&self, start: Bound<Key>) -> Result<Vec<Entry>> {
        let is_wanted = |key: &Key| (start, Bound::Unbounded).contains(key);
        let at = self.directory.partition_point(|page| !is_wanted(&page.last));
        let page = self.directory.get(at);
        page.map_or(Ok(Vec::new()), |page| self.read(page, is_wanted))
    }

    fn read(&self, page: &PageInfo, is_wanted: impl Fn(&Key) -> bool) -> Result<Vec<Entry>> {
        let entries = self.try_read(page, is_wanted);
        entries.map_err(|error| self.files.condemn(self.info.number, error))
    }

    fn try_read(&self, page: &PageInfo, is_wanted: impl Fn(&Key) -> bool) -> disk::Result<Vec<Entry>> {
        let mut bytes = vec![0; page.len as usize];
        self.file.read_exact_at(&mut bytes, page.offset)?;
        if crc32c::crc32c(&bytes) == page.crc
            && let Some(entries) = read_entries(&bytes, is_wanted)
        {
            return Ok(entries);
        }
        let problem = format!("the blob index is damaged at offset {}; a restart rebuilds it", page.offset);
        Err(disk::Error::Io {
            operation: disk::Operation::Read,
            path: self.files.path(self.info.number)?,
            source: io::Error::new(io::ErrorKind::InvalidData, problem),
        })
    }
}

impl RunWriter {
    /// Creates a run of at most `pages` pages.
    pub(super) fn create(files: &Arc<RunFiles>, info: RunInfo, pages: usize) -> disk::Result<Self> {
        let run = Run {
            file: files.disk.create_new(&files.path(info.number)?)?,
            info,
            files: Arc::clone(files),
            directory: Vec::with_capacity(pages),
        };
        Ok(Self { run, page: Vec::with_capacity(PAGE_ENTRIES), buffer: Vec::new(), written: 0 })
    }

    pub(super) fn number(&self) -> u64 {
        self.run.info.number
    }

    /// Appends an entry, whose key must be the greatest so far.
    pub(super) fn push(&mut self, entry: Entry) -> disk::Result<()> {
        debug_assert!(self.page.last().is_none_or(|(last, _)| *last < entry.0));
        self.page.push(entry);
        if self.page.len() == PAGE_ENTRIES {
            self.end_page();
        }
        self.flush_above(WRITE_BUFFER_BYTES)
    }

    /// Makes the complete pages durable.
    pub(super) fn sync(&mut self) -> disk::Result<()> {
        self.flush_above(0)?;
        self.run.file.sync_data()
    }

    /// Writes the directory, and makes the file and its name durable.
    pub(super) fn finish(mut self) -> disk::Result<Run> {
        self.end_page();
        let directory = std::mem::take(&mut self.run.directory);
        for page in &directory {
            let bytes = page.encode();
            self.run.info.directory_crc = crc32c::crc32c_append(self.run.info.directory_crc, &bytes);
            self.buffer.extend_from_slice(&bytes);
            self.flush_above(WRITE_BUFFER_BYTES)?;
        }
        self.sync()?;
        self.run.files.disk.sync_dir(&self.run.files.dir)?;
        Ok(Run { directory, ..self.run })
    }

    fn end_page(&mut self) {
        let Some(&(last, _)) = self.page.last() else {
            return;
        };
        let start = self.buffer.len();
        let mut filter = [0; FILTER_BYTES];
        for entry in self.page.drain(..) {
            filter_bits(&entry.0.1).for_each(|(byte, bit)| filter[byte] |= bit);
            put_entry(&mut self.buffer, &entry);
        }
        let bytes = &self.buffer[start..];
        self.run.directory.push(PageInfo {
            last,
            offset: self.run.info.bytes,
            len: u32::try_from(bytes.len()).expect("invariant: blobs, and thereby entries, are limited"),
            crc: crc32c::crc32c(bytes),
            filter,
        });
        self.run.info.bytes += bytes.len() as u64;
    }

    fn flush_above(&mut self, bytes: usize) -> disk::Result<()> {
        if self.buffer.len() > bytes {
            self.run.file.write_all_at(&self.buffer, self.written)?;
            self.written += self.buffer.len() as u64;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl PageInfo {
    fn encode(&self) -> Vec<u8> {
        let (group, blob) = self.last;
        let len = self.len.to_le_bytes();
        let crc = self.crc.to_le_bytes();
        [&group.0.to_le_bytes()[..], &blob.0, &len, &crc, &self.filter].concat()
    }

    fn decode(reader: &mut Reader<'_>, offset: u64) -> Option<Self> {
        Some(Self {
            last: (GroupId(reader.u64()?), BlobId(reader.array()?)),
            offset,
            len: reader.u32()?,
            crc: reader.u32()?,
            filter: reader.array()?,
        })
    }
}

/// Reads a directory; `None` if it is unreadable or not that of this run.
fn read_directory(file: &dyn DiskFile, info: &RunInfo) -> Option<Vec<PageInfo>> {
    let pages = usize::try_from(file.len().ok()?.checked_sub(info.bytes)?).ok()? / PAGE_INFO_BYTES;
    if pages as u64 > info.bytes {
        return None;
    }
    let mut directory = Vec::with_capacity(pages);
    let mut offset = 0;
    let mut crc = 0;
    while directory.len() < pages {
        let mut bytes = vec![0; (pages - directory.len()).min(DIRECTORY_STEP) * PAGE_INFO_BYTES];
        let start = info.bytes + (directory.len() * PAGE_INFO_BYTES) as u64;
        file.read_exact_at(&mut bytes, start).ok()?;
        crc = crc32c::crc32c_append(crc, &bytes);
        let mut reader = Reader::new(&bytes);
        while let Some(page) = PageInfo::decode(&mut reader, offset) {
            offset += u64::from(page.len);
            directory.push(page);
        }
    }
    ((offset, crc) == (info.bytes, info.directory_crc)).then_some(directory)
}

/// Returns the bytes and masks of a blob's bits in a filter. They come from the end of its hash, because the blobs of
/// one page begin alike.
fn filter_bits(blob: &BlobId) -> impl Iterator<Item = (usize, u8)> {
    let pairs = blob.0.rchunks_exact(2).take(6);
    pairs.map(|pair| (usize::from(pair[0]) % FILTER_BYTES, 1 << (pair[1] % 8)))
}
