//! Helpers shared by the encrypted disk tests.

use std::sync::Arc;

use disk::{Disk, DiskPath};
use encryption::{DataKeys, EncryptedDisk, MasterKeys};
use sim_disk::SimDisk;

/// A simulated disk with its own master keys.
pub struct DiskFixture {
    pub disk: SimDisk,
    pub masters: MasterKeys,
}

impl DiskFixture {
    pub fn new(seed: u64) -> Self {
        Self { disk: SimDisk::new(seed), masters: MasterKeys::parse(&MasterKeys::generate_line()).unwrap() }
    }

    /// Opens the disk as a freshly started process would.
    pub fn mount(&self) -> (EncryptedDisk, Arc<DataKeys>) {
        let below: Arc<dyn Disk> = Arc::new(self.disk.mount());
        let keys = Arc::new(DataKeys::open(Arc::clone(&below), &self.masters).unwrap());
        (EncryptedDisk::new(below, Arc::clone(&keys)), keys)
    }

    /// Asserts that no file in a directory contains `marker` in plaintext.
    pub fn assert_hidden(&self, dir: &DiskPath, marker: &[u8]) {
        for name in self.disk.list(dir).unwrap() {
            let bytes = whole(&self.disk, &dir.join(&name).unwrap());
            let mut found = bytes.windows(marker.len());
            assert!(!found.any(|part| part == marker), "{name} contains plaintext");
        }
    }
}

pub fn path(text: &str) -> DiskPath {
    DiskPath::new(text).unwrap()
}

pub fn whole(disk: &dyn Disk, path: &DiskPath) -> Vec<u8> {
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}
