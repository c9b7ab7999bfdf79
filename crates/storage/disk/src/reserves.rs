//! The free space to keep on each file system of a disk.

use std::collections::BTreeMap;

use crate::{Disk, DiskPath, Result};

/// The free space of one file system, and how much of it is to be kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Space {
    /// Free bytes, including the reserve.
    pub free_bytes: u64,
    /// Nothing may grow while less is free.
    pub reserve_bytes: u64,
}

impl Space {
    /// Returns the free bytes above the reserve.
    #[must_use]
    pub fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes)
    }

    /// Returns whether less than the reserve is free.
    #[must_use]
    pub fn is_below_reserve(self) -> bool {
        self.free_bytes < self.reserve_bytes
    }

    /// Returns whether the free space is well above the reserve.
    #[must_use]
    pub fn has_room(self) -> bool {
        self.free_bytes >= self.reserve_bytes.saturating_add(self.reserve_bytes / 2)
    }

    /// Returns whether this file system has a smaller multiple of its reserve free than the other.
    fn is_tighter_than(self, other: Self) -> bool {
        u128::from(self.free_bytes) * u128::from(other.reserve_bytes)
            < u128::from(other.free_bytes) * u128::from(self.reserve_bytes)
    }
}

/// The reserves of a disk's root, and of those directories in it that are on other file systems.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reserves {
    root_bytes: u64,
    mounted: BTreeMap<DiskPath, u64>,
}

impl Reserves {
    /// Returns the reserve of a disk with one file system.
    #[must_use]
    pub fn new(root_bytes: u64) -> Self {
        Self { root_bytes, mounted: BTreeMap::new() }
    }

    /// Adds a directory of the root that is on another file system.
    pub fn add(&mut self, directory: DiskPath, bytes: u64) {
        debug_assert_eq!(directory, directory.top(), "only the root's directories are mounted");
        self.mounted.insert(directory, bytes);
    }

    /// Returns whether there are several file systems.
    #[must_use]
    pub fn are_several(&self) -> bool {
        !self.mounted.is_empty()
    }

    /// Returns the reserve of the file system that holds a path.
    #[must_use]
    pub fn of(&self, path: &DiskPath) -> u64 {
        self.mounted.get(&path.top()).copied().unwrap_or(self.root_bytes)
    }

    /// Returns reserves that are derived from these.
    #[must_use]
    pub fn map(&self, derive: impl Fn(u64) -> u64) -> Self {
        let mounted = self.mounted.iter();
        Self {
            root_bytes: derive(self.root_bytes),
            mounted: mounted.map(|(path, bytes)| (path.clone(), derive(*bytes))).collect(),
        }
    }

    /// Returns the space of the file system that holds a directory.
    ///
    /// # Errors
    /// As [`Disk::free_bytes`].
    pub fn space(&self, disk: &dyn Disk, directory: &DiskPath) -> Result<Space> {
        Ok(Space { free_bytes: disk.free_bytes(directory)?, reserve_bytes: self.of(directory) })
    }

    /// Returns the file system with the smallest multiple of its reserve free. It is the first to fall below any share of that.
    ///
    /// # Errors
    /// As [`Disk::free_bytes`].
    pub fn tightest(&self, disk: &dyn Disk) -> Result<(DiskPath, Space)> {
        let root = DiskPath::root();
        let mut tightest = (&root, self.space(disk, &root)?);
        for directory in self.mounted.keys() {
            let space = self.space(disk, directory)?;
            if space.is_tighter_than(tightest.1) {
                tightest = (directory, space);
            }
        }
        Ok((tightest.0.clone(), tightest.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(free_bytes: u64, reserve_bytes: u64) -> Space {
        Space { free_bytes, reserve_bytes }
    }

    #[test]
    fn file_systems_are_compared_by_multiples_of_their_reserves() {
        assert!(space(900, 1000).is_tighter_than(space(20, 10)));
        assert!(space(9, 10).is_tighter_than(space(2000, 1000)));
        assert!(!space(0, 0).is_tighter_than(space(2000, 1000)), "no reserve");
    }

    #[test]
    fn path_has_the_reserve_of_its_file_system() {
        let path = |path| DiskPath::new(path).unwrap();
        let mut reserves = Reserves::new(10);
        reserves.add(path("snapshots"), 800);
        let halves = reserves.map(|bytes| bytes / 2);
        assert_eq!(halves.of(&path("snapshots/replica-1")), 400);
        assert_eq!(halves.of(&path("log")), 5);
        assert_eq!(halves.of(&DiskPath::root()), 5);
    }
}
