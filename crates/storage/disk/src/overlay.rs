//! A copy-on-write disk that keeps all changes in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::{Disk, DiskFile, DiskPath, Error, Result};

/// Granularity of copy-on-write.
const PAGE_BYTES: usize = 64 * 1024;

/// Overlays another disk and keeps every change in memory, leaving that disk unmodified. Lets engines that repair what
/// they open inspect data that must not change. Writes are discarded on drop.
#[derive(Debug)]
pub struct OverlayDisk {
    below: Arc<dyn Disk>,
    changed: Mutex<Changed>,
}

#[derive(Debug, Default)]
struct Changed {
    /// Files that were opened, created or renamed; `None` for removed names.
    files: BTreeMap<DiskPath, Option<Arc<OverlayFile>>>,
    directories: BTreeSet<DiskPath>,
}

impl OverlayDisk {
    /// Returns an overlay of `below`.
    #[must_use]
    pub fn new(below: Arc<dyn Disk>) -> Self {
        Self { below, changed: Mutex::default() }
    }

    fn find(&self, changed: &mut Changed, path: &DiskPath) -> Result<Arc<OverlayFile>> {
        let missing = || Error::NotFound { path: path.clone() };
        if let Some(known) = changed.files.get(path) {
            return known.clone().ok_or_else(missing);
        }
        let file = Arc::new(OverlayFile::over(path, self.below.open(path)?)?);
        changed.files.insert(path.clone(), Some(Arc::clone(&file)));
        Ok(file)
    }
}

impl Disk for OverlayDisk {
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        let mut changed = self.changed.lock();
        match self.find(&mut changed, path) {
            Ok(_) => return Err(Error::AlreadyExists { path: path.clone() }),
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let file = Arc::new(OverlayFile::empty(path));
        changed.files.insert(path.clone(), Some(Arc::clone(&file)));
        Ok(file)
    }

    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        Ok(self.find(&mut self.changed.lock(), path)?)
    }

    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()> {
        let mut changed = self.changed.lock();
        let file = self.find(&mut changed, from)?;
        changed.files.insert(from.clone(), None);
        changed.files.insert(to.clone(), Some(file));
        Ok(())
    }

    fn remove(&self, path: &DiskPath) -> Result<()> {
        let mut changed = self.changed.lock();
        self.find(&mut changed, path)?;
        changed.files.insert(path.clone(), None);
        Ok(())
    }

    fn list(&self, dir: &DiskPath) -> Result<Vec<String>> {
        let changed = self.changed.lock();
        let mut names: BTreeSet<String> = match self.below.list(dir) {
            Ok(names) => names.into_iter().collect(),
            Err(Error::NotFound { .. }) if changed.directories.contains(dir) => BTreeSet::new(),
            Err(error) => return Err(error),
        };
        for (path, file) in changed.files.iter().filter(|(path, _)| path.parent() == *dir) {
            match file {
                Some(_) => names.insert(path.file_name().to_owned()),
                None => names.remove(path.file_name()),
            };
        }
        Ok(names.into_iter().collect())
    }

    fn create_dir_all(&self, dir: &DiskPath) -> Result<()> {
        let mut changed = self.changed.lock();
        let mut made = dir.clone();
        while made != DiskPath::root() {
            let parent = made.parent();
            changed.directories.insert(made);
            made = parent;
        }
        Ok(())
    }

    fn sync_dir(&self, _dir: &DiskPath) -> Result<()> {
        Ok(())
    }

    fn free_bytes(&self, _dir: &DiskPath) -> Result<u64> {
        // Nothing is written to a real disk, so space never runs out.
        Ok(u64::MAX)
    }
}

#[derive(Debug)]
struct OverlayFile {
    path: DiskPath,
    below: Option<Arc<dyn DiskFile>>,
    content: Mutex<Content>,
}

#[derive(Debug, Default)]
struct Content {
    len: u64,
    /// Length of the underlying file that is still visible; zeros follow it.
    below_len: u64,
    /// Pages that were written to, by number.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl OverlayFile {
    fn empty(path: &DiskPath) -> Self {
        Self { path: path.clone(), below: None, content: Mutex::default() }
    }

    fn over(path: &DiskPath, below: Arc<dyn DiskFile>) -> Result<Self> {
        let len = below.len()?;
        let content = Content { len, below_len: len, pages: BTreeMap::new() };
        Ok(Self { path: path.clone(), below: Some(below), content: Mutex::new(content) })
    }

    /// Fills `buffer` from the underlying file, and with zeros past its end.
    fn read_below(&self, content: &Content, buffer: &mut [u8], offset: u64) -> Result<()> {
        let shown = usize::try_from(content.below_len.saturating_sub(offset)).unwrap_or(usize::MAX);
        let (shown, hidden) = buffer.split_at_mut(shown.min(buffer.len()));
        hidden.fill(0);
        match &self.below {
            Some(below) if !shown.is_empty() => below.read_exact_at(shown, offset),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns a page for writing, copying it on first use.
    fn page<'a>(&self, content: &'a mut Content, number: u64) -> Result<&'a mut Vec<u8>> {
        if !content.pages.contains_key(&number) {
            let mut page = vec![0; PAGE_BYTES];
            self.read_below(content, &mut page, number * PAGE_BYTES as u64)?;
            content.pages.insert(number, page);
        }
        Ok(content.pages.entry(number).or_default())
    }
}

/// Splits a range at page boundaries into (page number, offset in the page, length).
fn in_pages(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let at = offset + done as u64;
        let within = usize::try_from(at % PAGE_BYTES as u64).ok()?;
        let part = (len - done).min(PAGE_BYTES - within);
        done += part;
        (part > 0).then_some((at / PAGE_BYTES as u64, within, part))
    })
}

impl DiskFile for OverlayFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        let content = self.content.lock();
        if offset.saturating_add(buf.len() as u64) > content.len {
            return Err(Error::PastEnd { path: self.path.clone(), offset, len: buf.len() });
        }
        let mut rest = buf;
        for (number, within, len) in in_pages(offset, rest.len()) {
            let (part, tail) = rest.split_at_mut(len);
            match content.pages.get(&number).and_then(|page| page.get(within..within + len)) {
                Some(written) => part.copy_from_slice(written),
                None => self.read_below(&content, part, number * PAGE_BYTES as u64 + within as u64)?,
            }
            rest = tail;
        }
        Ok(())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        let mut content = self.content.lock();
        let mut rest = buf;
        for (number, within, len) in in_pages(offset, buf.len()) {
            let (part, tail) = rest.split_at(len);
            let page = self.page(&mut content, number)?;
            if let Some(target) = page.get_mut(within..within + len) {
                target.copy_from_slice(part);
            }
            rest = tail;
        }
        content.len = content.len.max(offset.saturating_add(buf.len() as u64));
        Ok(())
    }

    fn sync_data(&self) -> Result<()> {
        Ok(())
    }

    fn len(&self) -> Result<u64> {
        Ok(self.content.lock().len)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let mut content = self.content.lock();
        let last = len / PAGE_BYTES as u64;
        let within = usize::try_from(len % PAGE_BYTES as u64).unwrap_or(0);
        content.pages.retain(|number, _| *number <= last);
        if let Some(cut) = content.pages.get_mut(&last).and_then(|page| page.get_mut(within..)) {
            cut.fill(0);
        }
        content.below_len = content.below_len.min(len);
        content.len = len;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tempfile::TempDir;

    use super::*;
    use crate::RealDisk;

    fn real_disk(root: &TempDir) -> RealDisk {
        RealDisk::open(root.path()).expect("a disk")
    }

    fn path(text: &str) -> DiskPath {
        DiskPath::new(text).expect("a plain path")
    }

    fn whole(disk: &dyn Disk, name: &str) -> Vec<u8> {
        let file = disk.open(&path(name)).expect("a file");
        let mut bytes = vec![0; usize::try_from(file.len().expect("a length")).expect("small")];
        file.read_exact_at(&mut bytes, 0).expect("read");
        bytes
    }

    #[test]
    fn namespace_changes_do_not_reach_underlying_disk() {
        let root = TempDir::new().expect("a directory");
        let below = Arc::new(real_disk(&root));
        below.create_dir_all(&path("log")).expect("made");
        for name in ["log/1", "log/2"] {
            below.create_new(&path(name)).expect("made");
        }
        let overlay = OverlayDisk::new(Arc::clone(&below) as Arc<dyn Disk>);
        overlay.remove(&path("log/1")).expect("removed");
        overlay.rename(&path("log/2"), &path("log/3")).expect("renamed");
        overlay.create_new(&path("log/1")).expect("recreated");
        assert!(matches!(overlay.create_new(&path("log/3")), Err(Error::AlreadyExists { .. })));
        assert!(matches!(overlay.open(&path("log/2")), Err(Error::NotFound { .. })));
        assert_eq!(overlay.list(&path("log")).expect("listed"), ["1", "3"]);
        assert_eq!(below.list(&path("log")).expect("listed"), ["1", "2"]);
        assert!(overlay.list(&path("new/deep")).is_err());
        overlay.create_dir_all(&path("new/deep")).expect("made");
        assert!(overlay.list(&path("new")).expect("a directory").is_empty());
        assert!(below.list(&path("new")).is_err());
    }

    proptest! {
        /// Writes to the overlay read back as on any disk, and the underlying file is unchanged.
        #[test]
        fn overlay_reads_like_a_modified_disk(
            first in proptest::collection::vec(any::<u8>(), 0..100),
            changes in proptest::collection::vec((any::<bool>(), 0..3 * PAGE_BYTES as u64, any::<u8>(), 0..70_000_usize), 1..8),
        ) {
            let roots = [(); 2].map(|()| TempDir::new().expect("a directory"));
            let (below, plain) = (Arc::new(real_disk(&roots[0])), real_disk(&roots[1]));
            for disk in [&*below, &plain] {
                disk.create_new(&path("a")).expect("made").write_all_at(&first, 0).expect("written");
            }
            let overlay = OverlayDisk::new(Arc::clone(&below) as Arc<dyn Disk>);
            for (truncates, at, byte, len) in changes {
                for disk in [&overlay as &dyn Disk, &plain] {
                    let file = disk.open(&path("a")).expect("a file");
                    if truncates {
                        file.set_len(at).expect("cut");
                    } else {
                        file.write_all_at(&vec![byte; len], at).expect("written");
                    }
                }
            }
            prop_assert!(whole(&overlay, "a") == whole(&plain, "a"));
            prop_assert_eq!(whole(&*below, "a"), first);
        }
    }
}
