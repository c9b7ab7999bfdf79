//! An in-memory disk that simulates power loss.

mod contents;
mod names;
mod random;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, DiskFile, DiskPath, Error, Operation, Result};
use parking_lot::{Mutex, MutexGuard};

use contents::Contents;
use names::Names;
use random::Random;

/// A deterministic in-memory [`Disk`]. Clones share the same medium.
///
/// It tracks which bytes and names have been synced. [`SimDisk::crash`] keeps those, plus a seeded part of the rest:
/// all, nothing, a prefix with a torn end, or any subset of sectors and names. [`SimDisk::restart`] ends only the
/// process: all its writes remain, and a later crash can still lose the unsynced ones. Faults are injected by operation
/// count, so that a seed determines a history.
#[derive(Debug, Clone)]
pub struct SimDisk {
    medium: Arc<Mutex<Medium>>,
    /// The generation that this handle belongs to; `None` is valid in all of them.
    mount_generation: Option<u64>,
}

#[derive(Debug)]
struct Medium {
    inodes: BTreeMap<u64, Contents>,
    names: Names,
    directories: BTreeSet<DiskPath>,
    random: Random,
    /// Incremented by every crash; handles of an earlier generation fail.
    generation: u64,
    next_inode: u64,
    capacity_bytes: u64,
    syncs_until_failure: Option<u64>,
    steps_until_end: Option<(u64, Termination)>,
    /// How the current generation's process has ended, if it has.
    ended: Option<Termination>,
    counts: Counts,
    stall: Stall,
}

struct Stall(Box<dyn Fn() -> Duration + Send>);

impl std::fmt::Debug for Stall {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0().fmt(formatter)
    }
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Termination {
    /// Power loss: unsynced changes may be lost.
    PowerCut,
    /// Process kill: everything that reached the operating system remains.
    Killed,
}

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    reads: u64,
    syncs: u64,
    steps: u64,
}

impl SimDisk {
    /// Creates an empty disk without a capacity limit; all later choices follow from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let medium = Medium {
            inodes: BTreeMap::new(),
            names: Names::default(),
            directories: BTreeSet::from([DiskPath::root()]),
            random: Random::new(seed),
            generation: 0,
            next_inode: 0,
            capacity_bytes: u64::MAX / 2,
            syncs_until_failure: None,
            steps_until_end: None,
            ended: None,
            counts: Counts::default(),
            stall: Stall(Box::new(Duration::default)),
        };
        Self { medium: Arc::new(Mutex::new(medium)), mount_generation: None }
    }

    /// Returns a handle for one process lifetime. After the next [`SimDisk::crash`] or [`SimDisk::restart`] every
    /// operation through it fails, so that remnants of the old process cannot write to the new one's disk.
    #[must_use]
    pub fn mount(&self) -> Self {
        let mount_generation = Some(self.medium.lock().generation);
        Self { medium: Arc::clone(&self.medium), mount_generation }
    }

    /// Returns a separate disk with the same files, like a volume snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        let (source, copy) = (self.medium.lock(), Self::new(0));
        let mut medium = copy.medium.lock();
        medium.inodes.clone_from(&source.inodes);
        medium.names.clone_from(&source.names);
        medium.directories.clone_from(&source.directories);
        medium.next_inode = source.next_inode;
        drop(medium);
        copy
    }

    fn lock(&self, operation: Operation, path: &DiskPath) -> Result<MutexGuard<'_, Medium>> {
        let medium = self.medium.lock();
        medium.check_alive(operation, path)?;
        if self.mount_generation.is_some_and(|mount_generation| mount_generation != medium.generation) {
            return Err(fault(operation, path, "stale handle from before a restart"));
        }
        Ok(medium)
    }

    /// Simulates a power loss and reboot: synced bytes and names remain, plus some of the unsynced ones. Open handles
    /// fail from now on; pending faults are cleared.
    pub fn crash(&self) {
        self.medium.lock().crash();
    }

    /// Simulates a restart after a process kill: all writes remain, synced or not. Open handles fail from now on;
    /// pending faults are cleared.
    pub fn restart(&self) {
        self.medium.lock().next_generation();
    }

    /// Cuts the power during the `steps`-th mutating operation from now (1 is the next one). That operation and all
    /// later ones fail until [`SimDisk::crash`].
    pub fn cut_power_after(&self, steps: u64) {
        self.medium.lock().steps_until_end = Some((steps, Termination::PowerCut));
    }

    /// Kills the process during the `steps`-th mutating operation from now (1 is the next one). A write takes effect up
    /// to some prefix, any other operation fully or not at all. That operation and all later ones fail until
    /// [`SimDisk::restart`].
    pub fn kill_after(&self, steps: u64) {
        self.medium.lock().steps_until_end = Some((steps, Termination::Killed));
    }

    /// Makes the `nth` sync from now (1 is the next one) fail with an I/O error. As on Linux, the file's unsynced bytes
    /// then never reach the medium, although reads still return them.
    pub fn fail_sync_after(&self, nth: u64) {
        self.medium.lock().syncs_until_failure = Some(nth);
    }

    /// Sets what [`Disk::stall`] returns. No call really waits: a simulation delays the caller instead.
    pub fn report_stall(&self, stall: impl Fn() -> Duration + Send + 'static) {
        self.medium.lock().stall = Stall(Box::new(stall));
    }

    /// Limits the total length of all files; writes that exceed it fail with [`Error::NoSpace`].
    pub fn set_capacity_bytes(&self, capacity_bytes: u64) {
        self.medium.lock().capacity_bytes = capacity_bytes;
    }

    /// Inverts the bits of `mask` in one byte of a file, on the medium and in the cache. Returns whether the
    /// byte exists.
    #[must_use]
    pub fn flip_bits(&self, path: &DiskPath, offset: u64, mask: u8) -> bool {
        let mut medium = self.medium.lock();
        let Some(inode) = medium.names.get(path) else {
            return false;
        };
        medium.inodes.get_mut(&inode).is_some_and(|contents| contents.flip_bits(offset, mask))
    }

    /// Returns the number of reads of files so far. There is no cache, so each would reach a cold disk.
    #[must_use]
    pub fn read_count(&self) -> u64 {
        self.medium.lock().counts.reads
    }

    /// Returns the number of file and directory syncs requested so far.
    #[must_use]
    pub fn sync_count(&self) -> u64 {
        self.medium.lock().counts.syncs
    }

    /// Returns the number of mutating operations requested so far. After a dry run it gives a test the range of crash
    /// points.
    #[must_use]
    pub fn step_count(&self) -> u64 {
        self.medium.lock().counts.steps
    }
}

impl Medium {
    fn crash(&mut self) {
        self.names.crash(&mut self.random);
        let named = self.names.inodes();
        self.inodes.retain(|inode, _| named.contains(inode));
        for contents in self.inodes.values_mut() {
            contents.crash(&mut self.random);
        }
        self.next_generation();
    }

    fn next_generation(&mut self) {
        self.generation += 1;
        self.ended = None;
        self.steps_until_end = None;
        self.syncs_until_failure = None;
    }

    fn check_alive(&self, operation: Operation, path: &DiskPath) -> Result<()> {
        match self.ended {
            None => Ok(()),
            Some(end) => Err(end.fault(operation, path)),
        }
    }

    /// Counts a mutating operation. Returns how the process ends during it, if it does.
    fn step(&mut self, operation: Operation, path: &DiskPath) -> Result<Option<Termination>> {
        self.check_alive(operation, path)?;
        self.counts.steps += 1;
        if let Some((left, end)) = self.steps_until_end.as_mut() {
            *left = left.saturating_sub(1);
            if *left == 0 {
                self.ended = Some(*end);
            }
        }
        Ok(self.ended)
    }

    /// Returns whether an atomic change still takes effect when the process ends during it. Whether a power loss undoes
    /// it is decided at reboot.
    fn happens(&mut self, end: Option<Termination>) -> bool {
        end != Some(Termination::Killed) || self.random.coin()
    }

    /// Counts a sync. Returns an error if it is the one that fails.
    fn step_sync(&mut self, path: &DiskPath) -> Result<()> {
        let end = self.step(Operation::Sync, path)?;
        self.counts.syncs += 1;
        if let Some(end) = end {
            return Err(end.fault(Operation::Sync, path));
        }
        if let Some(left) = self.syncs_until_failure.as_mut() {
            *left = left.saturating_sub(1);
            if *left == 0 {
                self.syncs_until_failure = None;
                return Err(fault(Operation::Sync, path, "injected sync failure"));
            }
        }
        Ok(())
    }

    fn used_bytes(&self) -> u64 {
        let named = self.names.inodes();
        named.iter().filter_map(|inode| self.inodes.get(inode)).map(Contents::len).sum()
    }

    fn free_bytes(&self) -> u64 {
        self.capacity_bytes.saturating_sub(self.used_bytes())
    }
}

impl SimDisk {
    fn handle(&self, generation: u64, inode: u64, path: &DiskPath) -> Arc<dyn DiskFile> {
        Arc::new(SimFile { medium: Arc::clone(&self.medium), generation, inode, path: path.clone() })
    }

    fn change_name(
        &self,
        operation: Operation,
        path: &DiskPath,
        change: impl FnOnce(&mut Medium) -> Result<()>,
    ) -> Result<()> {
        let mut medium = self.lock(operation, path)?;
        let end = medium.step(operation, path)?;
        if medium.happens(end) {
            change(&mut medium)?;
        }
        end.map_or(Ok(()), |end| Err(end.fault(operation, path)))
    }
}

impl Termination {
    fn fault(self, operation: Operation, path: &DiskPath) -> Error {
        let what = match self {
            Self::PowerCut => "no power",
            Self::Killed => "the process has been killed",
        };
        fault(operation, path, what)
    }
}

impl Disk for SimDisk {
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        self.change_name(Operation::Create, path, |medium| {
            if medium.names.get(path).is_some() {
                return Err(Error::AlreadyExists { path: path.clone() });
            }
            if !medium.directories.contains(&path.parent()) {
                return Err(Error::NotFound { path: path.parent() });
            }
            let inode = medium.next_inode;
            medium.next_inode += 1;
            medium.inodes.insert(inode, Contents::default());
            medium.names.insert(path, inode);
            Ok(())
        })?;
        self.open(path)
    }

    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        let medium = self.lock(Operation::Open, path)?;
        let inode = medium.names.get(path).ok_or_else(|| Error::NotFound { path: path.clone() })?;
        Ok(self.handle(medium.generation, inode, path))
    }

    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()> {
        self.change_name(Operation::Rename, from, |medium| {
            let inode = medium.names.get(from).ok_or_else(|| Error::NotFound { path: from.clone() })?;
            medium.names.rename(from, to, inode);
            Ok(())
        })
    }

    fn remove(&self, path: &DiskPath) -> Result<()> {
        self.change_name(Operation::Remove, path, |medium| {
            medium.names.get(path).ok_or_else(|| Error::NotFound { path: path.clone() })?;
            medium.names.remove(path);
            Ok(())
        })
    }

    fn list(&self, dir: &DiskPath) -> Result<Vec<String>> {
        let medium = self.lock(Operation::Directory, dir)?;
        if !medium.directories.contains(dir) {
            return Err(Error::NotFound { path: dir.clone() });
        }
        Ok(medium.names.list(dir))
    }

    fn create_dir_all(&self, dir: &DiskPath) -> Result<()> {
        self.change_name(Operation::Directory, dir, |medium| {
            let mut dir = dir.clone();
            while medium.directories.insert(dir.clone()) {
                dir = dir.parent();
            }
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &DiskPath) -> Result<()> {
        let mut medium = self.lock(Operation::Sync, dir)?;
        medium.step_sync(dir)?;
        medium.names.sync(dir);
        Ok(())
    }

    fn stall(&self) -> Duration {
        self.medium.lock().stall.0()
    }

    fn free_bytes(&self, dir: &DiskPath) -> Result<u64> {
        let medium = self.lock(Operation::FreeSpace, dir)?;
        Ok(medium.free_bytes())
    }
}

#[derive(Debug)]
struct SimFile {
    medium: Arc<Mutex<Medium>>,
    generation: u64,
    inode: u64,
    path: DiskPath,
}

impl SimFile {
    fn with<T>(
        &self,
        operation: Operation,
        use_contents: impl FnOnce(&mut Medium, u64) -> Result<T>,
    ) -> Result<T> {
        let mut medium = self.medium.lock();
        medium.check_alive(operation, &self.path)?;
        if medium.generation != self.generation {
            return Err(fault(operation, &self.path, "stale handle from before a restart"));
        }
        use_contents(&mut medium, self.inode)
    }

    fn contents<'m>(&self, medium: &'m mut Medium) -> Result<&'m mut Contents> {
        medium.inodes.get_mut(&self.inode).ok_or_else(|| Error::NotFound { path: self.path.clone() })
    }
}

impl DiskFile for SimFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        let len = buf.len();
        self.with(Operation::Read, |medium, _| {
            medium.counts.reads += 1;
            let whole = self.contents(medium)?.read_exact_at(buf, offset);
            whole.ok_or_else(|| Error::PastEnd { path: self.path.clone(), offset, len })
        })
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        self.with(Operation::Write, |medium, _| {
            let end = medium.step(Operation::Write, &self.path)?;
            let free = medium.free_bytes();
            let requested = match end {
                Some(Termination::Killed) => medium.random.below(buf.len() + 1),
                Some(Termination::PowerCut) | None => buf.len(),
            };
            let contents = self.contents(medium)?;
            // Like pwrite, fill what is left before reporting that the rest did not fit.
            let available = free.saturating_add(contents.len()).saturating_sub(offset);
            let fits = usize::try_from(available).unwrap_or(usize::MAX).min(requested);
            let (written, refused) = buf.split_at(fits);
            contents.write(written, offset);
            match end {
                Some(end) => Err(end.fault(Operation::Write, &self.path)),
                None if refused.is_empty() => Ok(()),
                None => Err(no_space(Operation::Write, &self.path)),
            }
        })
    }

    fn sync_data(&self) -> Result<()> {
        self.with(Operation::Sync, |medium, _| {
            let outcome = medium.step_sync(&self.path);
            let ended = medium.ended;
            let reached = ended == Some(Termination::Killed) && medium.random.coin();
            let contents = self.contents(medium)?;
            match (&outcome, ended) {
                (Ok(()), _) => contents.sync(),
                (Err(_), None) => contents.forget_unsynced(),
                (Err(_), Some(_)) if reached => contents.sync(),
                (Err(_), Some(_)) => (),
            }
            outcome
        })
    }

    fn len(&self) -> Result<u64> {
        self.with(Operation::Length, |medium, _| Ok(self.contents(medium)?.len()))
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.with(Operation::Length, |medium, _| {
            let end = medium.step(Operation::Length, &self.path)?;
            let (free, happens) = (medium.free_bytes(), medium.happens(end));
            let contents = self.contents(medium)?;
            if len > contents.len().saturating_add(free) {
                return Err(no_space(Operation::Length, &self.path));
            }
            if happens {
                contents.set_len(len);
            }
            end.map_or(Ok(()), |end| Err(end.fault(Operation::Length, &self.path)))
        })
    }
}

fn fault(operation: Operation, path: &DiskPath, what: &'static str) -> Error {
    Error::Io { operation, path: path.clone(), source: io::Error::other(what) }
}

fn no_space(operation: Operation, path: &DiskPath) -> Error {
    Error::NoSpace { operation, path: path.clone() }
}

#[cfg(test)]
mod tests;
