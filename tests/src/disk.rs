//! Loop-mounted disks that can lose power and fill up.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate, major, minor, statvfs};

use crate::{Program, Scratch};

/// The supported file systems.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileSystem {
    /// ext4.
    Ext4,
    /// XFS.
    Xfs,
}

/// A file system in an image file; requires root. It is unmounted on drop.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    mount: PathBuf,
    _scratch: Scratch,
}

/// Operations of the block device.
#[derive(Clone, Copy, Debug)]
pub struct Counts {
    /// Reads, after the kernel has merged them.
    pub reads: u64,
    /// Their size.
    pub read_bytes: u64,
    /// Writes.
    pub writes: u64,
    /// Flushes of its cache.
    pub flushes: u64,
}

impl Disk {
    /// Creates and mounts a file system of the given size in MiB. XFS needs at least 300.
    ///
    /// # Panics
    /// If that fails, for example without root.
    #[must_use]
    pub fn make(kind: FileSystem, size_mib: u64) -> Self {
        let scratch = Scratch::new();
        let image = scratch.join("image");
        let file = File::create(&image).expect("a file for the image");
        file.set_len(size_mib << 20).expect("a sparse file");
        let make = match kind {
            FileSystem::Ext4 => Program::new("mkfs.ext4").arguments(["-q", "-F", "-m", "0"]),
            FileSystem::Xfs => Program::new("mkfs.xfs").arguments(["-q", "-f"]),
        };
        make.arguments([&image]).succeed();
        let disk = Self { mount: scratch.folder("mount"), image, _scratch: scratch };
        disk.mount();
        disk
    }

    /// Returns the mount point.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.mount
    }

    /// Stops all writes immediately, like a power cut: unflushed data and the unwritten part of the file system journal
    /// are lost.
    ///
    /// # Panics
    /// If that fails.
    pub fn cut_power(&self) {
        Program::new("xfs_io").arguments(["-x", "-c", "shutdown"]).arguments([&self.mount]).succeed();
    }

    /// Remounts it after a power cut. No file on it may be open.
    ///
    /// # Panics
    /// If the file system cannot be recovered.
    pub fn power_up(&self) {
        Program::new("umount").arguments([&self.mount]).succeed();
        self.mount();
    }

    /// Drops the image from the page cache, so that reads after a power cut reach the real disk.
    ///
    /// # Panics
    /// If that fails.
    pub fn evict_image(&self) {
        let image = File::open(&self.image).expect("the image");
        image.sync_data().expect("a synced image");
        fadvise(&image, 0, None, Advice::DontNeed).expect("an evicted image");
    }

    /// Returns its `MAJOR:MINOR`.
    ///
    /// # Panics
    /// If it is not mounted.
    #[must_use]
    pub fn device(&self) -> String {
        let device = fs::metadata(&self.mount).expect("a mount").dev();
        format!("{}:{}", major(device), minor(device))
    }

    /// Gives it the usual read-ahead of 128 KiB, whatever this machine's default is.
    ///
    /// # Panics
    /// If that fails.
    pub fn limit_read_ahead(&self) {
        fs::write(format!("/sys/dev/block/{}/queue/read_ahead_kb", self.device()), "128")
            .expect("a loop device");
    }

    /// Returns the result of `work`, and the operations that the disk has done meanwhile.
    ///
    /// # Panics
    /// If they cannot be read.
    pub fn count<T>(&self, work: impl FnOnce() -> T) -> (T, Counts) {
        let statistics = || -> Vec<u64> {
            let text =
                fs::read_to_string(format!("/sys/dev/block/{}/stat", self.device())).expect("a block device");
            text.split_whitespace().map(|field| field.parse().expect("a number")).collect()
        };
        let (before, result, after) = (statistics(), work(), statistics());
        // The fields are described in the kernel's `Documentation/block/stat.rst`.
        let field = |index: usize| after[index] - before[index];
        let counts =
            Counts { reads: field(0), read_bytes: 512 * field(2), writes: field(4), flushes: field(15) };
        (result, counts)
    }

    /// Returns its free space.
    ///
    /// # Panics
    /// If that cannot be read.
    #[must_use]
    pub fn free_bytes(&self) -> u64 {
        let space = statvfs(&self.mount).expect("file system statistics");
        space.f_bavail.saturating_mul(space.f_frsize)
    }

    /// Fills it until only `bytes_left` bytes are free.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn fill_up_to(&self, bytes_left: u64) -> Filler {
        let path = self.mount.join("filler");
        let file = File::create(&path).expect("a file to fill the disk with");
        let length = self.free_bytes().saturating_sub(bytes_left);
        allocate(&file, length);
        Filler { path }
    }

    fn mount(&self) {
        Program::new("mount").arguments(["-o", "loop"]).arguments([&self.image, &self.mount]).succeed();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily: an exiting process may still have files open.
        let unmount = Program::new("umount").arguments(["-l"]).arguments([&self.mount]);
        drop(unmount.run());
    }
}

/// Drops the files below a directory from the kernel's cache. Their names and inodes stay, which favours a server with many files.
///
/// # Errors
/// If a directory cannot be read.
pub fn evict(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            evict(&entry.path())?;
        } else if entry.file_type()?.is_file()
            && let Ok(file) = File::open(entry.path())
        {
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
    }
    Ok(())
}

/// Allocates `length` bytes, or as many as fit: not all of the reported free space can be allocated.
fn allocate(file: &File, length: u64) {
    let mut taken = 0;
    let mut step = length;
    while taken < length && step > 0 {
        match fallocate(file, FallocateFlags::empty(), taken, step.min(length - taken)) {
            Ok(()) => taken += step,
            Err(_) => step /= 2,
        }
    }
}

/// A file that occupies a disk's space; deleted on drop.
#[derive(Debug)]
pub struct Filler {
    path: PathBuf,
}

impl Drop for Filler {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.path));
    }
}
