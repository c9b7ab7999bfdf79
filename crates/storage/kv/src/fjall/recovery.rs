//! Decides whether the files of the last run are trusted. The cost does not depend on the number of rows.

use std::fs;
use std::io;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_128;

use super::FjallOptions;
use super::store::Store;
use crate::LossCause;
use crate::engine::RebuildReason;
use crate::guard::guarded;
use crate::obstacle::fail_on_obstacle;
use crate::shard::{self, FJALL_MAGIC, Instance, Reopened, attempt, generation_directory};

/// After this many consecutive starts have died while opening the files, they count as damaged. One is not enough: the
/// process may have been killed.
const UNFINISHED_OPENS_MAX: u32 = 3;

/// The contents of the marker file. It is first written when its generation is complete on disk.
#[derive(Debug, Clone, Copy)]
struct Marker {
    generation: u64,
    unfinished_opens: u32,
}

impl Marker {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let line = std::str::from_utf8(bytes).ok()?.strip_suffix('\n')?;
        let (generation, opens) = line.strip_prefix(FJALL_MAGIC)?.strip_prefix(' ')?.split_once(' ')?;
        Some(Self { generation: generation.parse().ok()?, unfinished_opens: opens.parse().ok()? })
    }

    fn write(self, directory: &Path) -> io::Result<()> {
        let text = format!("{FJALL_MAGIC} {} {}\n", self.generation, self.unfinished_opens);
        shard::write_marker(directory, &text)
    }
}

/// Creates an empty generation.
pub(super) fn create(directory: &Path, generation: u64, options: &FjallOptions) -> Result<Store, LossCause> {
    let store = attempt(|| Store::create(&generation_directory(directory, generation), options))?;
    let marker = Marker { generation, unfinished_opens: 0 };
    attempt(|| marker.write(directory))?;
    Ok(store)
}

/// Opens the files of the last run, however it ended, unless they are damaged. Fails if they may be intact, and something else is
/// the obstacle.
pub(super) fn reopen(directory: &Path, options: &FjallOptions) -> io::Result<Reopened<Store>> {
    let marker = match shard::read_marker(directory, FJALL_MAGIC, Marker::parse)? {
        Ok(marker) => marker,
        Err(reason) => return Ok(Err(reason)),
    };
    let generation = marker.generation;
    let files = generation_directory(directory, generation);
    if marker.unfinished_opens >= UNFINISHED_OPENS_MAX {
        return Ok(Err(RebuildReason::FilesDamaged));
    }
    if let Err(error) = verify_manifests(&files) {
        fail_on_obstacle(&files, &error)?;
        return Ok(Err(RebuildReason::FilesDamaged));
    }
    let count_opens = |unfinished_opens| {
        let marker = Marker { generation, unfinished_opens };
        // A full disk is no reason to discard the tables.
        if let Err(error) = marker.write(directory) {
            tracing::warn!(%error, "failed to update the marker of the tables; opening them anyway");
        }
    };
    count_opens(marker.unfinished_opens + 1);
    let opened = guarded(|| Store::reopen(&files, options));
    count_opens(0);
    let cause = match opened {
        Ok(Ok(db)) => return Ok(Ok(Instance { db, generation })),
        Ok(Err(error)) => {
            fail_on_obstacle(&files, &error)?;
            LossCause::Failed(error.to_string())
        }
        Err(panic) => panic,
    };
    shard::require_space(directory)?;
    Ok(Err(RebuildReason::OpenFailed(cause)))
}

/// Verifies the manifest of each tree. A damaged one could omit a file, and with it rows.
fn verify_manifests(files: &Path) -> io::Result<()> {
    for tree in fs::read_dir(files.join("keyspaces"))? {
        let tree = tree?.path();
        // The number of the current manifest, and its checksum.
        let current = fs::read(tree.join("current"))?;
        let (number, rest) = current.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
        let manifest = fs::read(tree.join(format!("v{}", u64::from_le_bytes(*number))))?;
        if rest.first_chunk() != Some(&xxh3_128(&manifest).to_le_bytes()) {
            return Err(io::ErrorKind::InvalidData.into());
        }
    }
    Ok(())
}
