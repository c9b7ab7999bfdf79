//! Finds out which engine wrote a directory, without opening or changing it.

use std::fs;
use std::io;
use std::path::Path;

use crate::ShardCount;
use crate::shard::{DIRECTORY_PREFIX, FJALL_MAGIC, MARKER_FILE, SLED_MAGIC, numbered_entries};

/// How tables are stored. Opening a directory with another layout discards its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// By sled, in this many shards.
    Sled(ShardCount),
    /// By fjall.
    Fjall,
}

impl Layout {
    /// Returns the layout of the tables in a directory, or `None` if no shard has an intact marker.
    ///
    /// # Errors
    /// Fails if the directory or a marker exists, but cannot be read.
    pub fn of(directory: &Path) -> io::Result<Option<Self>> {
        let mut shards = match numbered_entries(directory, DIRECTORY_PREFIX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            shards => shards?,
        };
        // The higher shards may be left over from a run with more of them.
        shards.sort();
        for (_, shard) in shards {
            let marker = match fs::read(shard.join(MARKER_FILE)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                marker => marker?,
            };
            if let Some(layout) = Self::parse(&String::from_utf8_lossy(&marker)) {
                return Ok(Some(layout));
            }
        }
        Ok(None)
    }

    fn parse(marker: &str) -> Option<Self> {
        let words: Vec<_> = marker.split(' ').collect();
        match words[..] {
            [SLED_MAGIC, _state, _fingerprint, _generation, shards, ..] => {
                ShardCount::new(shards.parse().ok()?).ok().map(Self::Sled)
            }
            [FJALL_MAGIC, ..] => Some(Self::Fjall),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BootId, Engine, FjallEngine, FjallOptions, SledEngine, SledOptions};

    #[test]
    fn layout_is_that_of_the_last_run() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = root.path().join("tables");
        let found = || Layout::of(&directory).expect("readable");
        assert_eq!(found(), None);
        for count in [3, 2] {
            let shards = ShardCount::new(count).expect("a count");
            let options = SledOptions {
                directory: directory.clone(),
                shards,
                cache_bytes_per_shard: 1 << 20,
                flush_interval: None,
                boot_id: BootId::new("boot"),
            };
            let sled = SledEngine::open(options).expect("opened");
            assert_eq!(found(), Some(Layout::Sled(shards)), "while it runs");
            sled.close().expect("closed");
            assert_eq!(found(), Some(Layout::Sled(shards)));
            fs::write(directory.join("shelf-00/marker"), [0xff; 9]).expect("damaged");
            assert_eq!(found(), Some(Layout::Sled(shards)), "from another shard");
        }
        let options =
            FjallOptions { directory: directory.clone(), cache_bytes: 1 << 20, memtable_bytes: 1 << 20 };
        let _fjall = FjallEngine::open(&options).expect("opened");
        assert_eq!(found(), Some(Layout::Fjall));
    }
}
