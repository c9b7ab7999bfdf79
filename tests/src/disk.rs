//! Loop-mounted disks that can lose power and fill up.

use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate, statvfs};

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
        let disk = Self {
            mount: scratch.folder("mount"),
            image,
            _scratch: scratch,
        };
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
        Program::new("xfs_io")
            .arguments(["-x", "-c", "shutdown"])
            .arguments([&self.mount])
            .succeed();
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
        Program::new("mount")
            .arguments(["-o", "loop"])
            .arguments([&self.image, &self.mount])
            .succeed();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily: an exiting process may still have files open.
        let unmount = Program::new("umount").arguments(["-l"]).arguments([&self.mount]);
        drop(unmount.run());
    }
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
