//! A shard on disk, for any engine: its directory, its generations of files, and how it is lost, wiped and closed.
//!
//! ```text
//! shelf-00/marker          names the engine and the current generation
//! shelf-00/generation-1/   the engine's own files
//! ```
//!
//! All engines use these names. An engine that finds another's marker discards the files, also in versions that do not
//! know the other engine, so that no tables outlive a change of engine and are trusted after a change back.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use parking_lot::RwLock;

use crate::engine::{RebuildReason, ShardId, ShardReport, ShardState};
use crate::guard::guarded;
use crate::obstacle::require_access;
use crate::{KvError, LossCause};

pub(crate) const DIRECTORY_PREFIX: &str = "shelf-";
const GENERATION_PREFIX: &str = "generation-";
pub(crate) const MARKER_FILE: &str = "marker";

/// The first word of each engine's marker.
pub(crate) const SLED_MAGIC: &str = "facteur-shelf-2";
pub(crate) const FJALL_MAGIC: &str = "facteur-fjall-1";

/// How much must be writable for a disk not to count as full.
const PROBE_BYTES: usize = 1024 * 1024;

/// Asked before an engine deletes the files of a shard that it does not trust. `false` keeps them, and fails the opening.
pub type DiscardCheck<'a> = dyn Fn(ShardId, &RebuildReason) -> bool + Sync + 'a;

/// An engine's open database.
pub(crate) trait Database: Send + Sync + 'static {
    /// Whether the database may be dropped after a failure. Otherwise its memory stays allocated until the process ends.
    const IS_DROPPED_AFTER_FAILURE: bool;
}

/// A shard in any state, whose open database is a `D`.
pub(crate) struct Shard<D> {
    id: ShardId,
    directory: PathBuf,
    create: Create<D>,
    slot: RwLock<Slot<D>>,
}

/// Creates an empty generation in a shard's directory, and writes the marker.
type Create<D> = Box<dyn Fn(&Path, u64) -> Result<D, LossCause> + Send + Sync>;

enum Slot<D> {
    Open { instance: Arc<Instance<D>>, state: ShardState },
    Lost { cause: LossCause, generation: u64 },
    Closed,
}

/// The open files of one generation.
pub(crate) struct Instance<D> {
    pub(crate) db: D,
    pub(crate) generation: u64,
}

/// The files of the last run, opened, or the reason to discard them.
pub(crate) type Reopened<D> = Result<Instance<D>, RebuildReason>;

impl<D: Database> Shard<D> {
    /// Opens a shard below `root`, empty unless `reopen` trusts the files in its directory. `reopen` fails for an error that is no
    /// damage.
    pub(crate) fn open(
        id: ShardId,
        root: &Path,
        reopen: impl FnOnce(&Path) -> io::Result<Reopened<D>>,
        create: Create<D>,
        may_discard: &DiscardCheck<'_>,
    ) -> Result<Self, KvError> {
        let directory = shard_directory(root, id);
        let failed = |error: io::Error| KvError::Open { shard: id, detail: error.to_string() };
        fs::create_dir_all(&directory).map_err(failed)?;
        let mut shard = Self { id, directory, create, slot: RwLock::new(Slot::Closed) };
        let reopened = reopen(&shard.directory);
        if !matches!(reopened, Ok(Ok(_))) {
            require_access(&shard.directory).map_err(failed)?;
        }
        *shard.slot.get_mut() = match reopened.map_err(failed)? {
            Ok(instance) => Slot::Open { instance: Arc::new(instance), state: ShardState::Trusted },
            Err(reason) => {
                let newest = newest_generation(&shard.directory).map_err(failed)?;
                if newest > 0 && !may_discard(id, &reason) {
                    return Err(failed(io::Error::other(reason.to_string())));
                }
                shard.open_empty(newest, reason)?
            }
        };
        Ok(shard)
    }

    pub(crate) fn id(&self) -> ShardId {
        self.id
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the open instance, for reading.
    pub(crate) fn instance(&self) -> Result<Arc<Instance<D>>, KvError> {
        match &*self.slot.read() {
            Slot::Open { instance, .. } => Ok(Arc::clone(instance)),
            Slot::Lost { cause, .. } => Err(KvError::ShardLost { shard: self.id, cause: cause.clone() }),
            Slot::Closed => Err(KvError::Closed),
        }
    }

    /// Runs a read. Any error or panic loses the shard.
    pub(crate) fn read<T, E: Display>(
        &self,
        instance: &Instance<D>,
        call: impl FnOnce(&D) -> Result<T, E>,
    ) -> Result<T, KvError> {
        attempt(|| call(&instance.db)).map_err(|cause| self.lose(instance.generation, cause))
    }

    /// Runs a write. It blocks [`Shard::close`], so that nothing is written after the final fsync.
    pub(crate) fn write<T, E: Display>(&self, call: impl FnOnce(&D) -> Result<T, E>) -> Result<T, KvError> {
        let slot = self.slot.read();
        let (outcome, generation) = match &*slot {
            Slot::Open { instance, .. } => (attempt(|| call(&instance.db)), instance.generation),
            Slot::Lost { cause, generation } => (Err(cause.clone()), *generation),
            Slot::Closed => return Err(KvError::Closed),
        };
        drop(slot);
        outcome.map_err(|cause| self.lose(generation, cause))
    }

    pub(crate) fn report(&self) -> Result<ShardReport, KvError> {
        let state = match &*self.slot.read() {
            Slot::Open { state, .. } => state.clone(),
            Slot::Lost { cause, .. } => ShardState::Lost(cause.clone()),
            Slot::Closed => return Err(KvError::Closed),
        };
        Ok(ShardReport { shard: self.id, state, bytes_on_disk: bytes_below(&self.directory) })
    }

    /// Advances the shard to a new, empty generation of files. On a full disk, or without access to the old ones, it fails
    /// and keeps them: the next start may be able to use them.
    pub(crate) fn wipe(&self) -> Result<(), KvError> {
        let mut slot = self.slot.write();
        let generation = match &*slot {
            Slot::Open { instance, .. } => instance.generation,
            Slot::Lost { generation, .. } => *generation,
            Slot::Closed => return Err(KvError::Closed),
        };
        require_space(&self.directory)
            .and_then(|()| require_access(&self.directory))
            .map_err(|error| KvError::Open { shard: self.id, detail: error.to_string() })?;
        let fresh = self.open_empty(generation, RebuildReason::Wiped)?;
        drop_in_background(std::mem::replace(&mut *slot, fresh));
        Ok(())
    }

    /// Rejects all further calls. Returns the instance, unless the shard was lost or closed.
    pub(crate) fn close(&self) -> Option<Arc<Instance<D>>> {
        match std::mem::replace(&mut *self.slot.write(), Slot::Closed) {
            Slot::Open { instance, .. } => Some(instance),
            Slot::Lost { .. } | Slot::Closed => None,
        }
    }

    /// Marks the shard as lost, unless the generation that failed has since been wiped.
    pub(crate) fn lose(&self, failed: u64, cause: LossCause) -> KvError {
        let mut slot = self.slot.write();
        if matches!(&*slot, Slot::Open { instance, .. } if instance.generation == failed) {
            let lost = Slot::Lost { cause: cause.clone(), generation: failed };
            match std::mem::replace(&mut *slot, lost) {
                failed if D::IS_DROPPED_AFTER_FAILURE => drop_in_background(failed),
                failed => std::mem::forget(failed),
            }
        }
        KvError::ShardLost { shard: self.id, cause }
    }

    /// Opens the generation after `last` and removes all others.
    fn open_empty(&self, last: u64, reason: RebuildReason) -> Result<Slot<D>, KvError> {
        let generation = last.saturating_add(1);
        // Remove older files first, so that a disk filled by a bloated shard has space for its successor. A stray thread
        // of a lost instance may still create files there: whatever cannot be removed is left for the next start and
        // never opened again.
        for (_, old) in generations(&self.directory).unwrap_or_default() {
            drop(fs::remove_dir_all(old));
        }
        let db = (self.create)(&self.directory, generation)
            .map_err(|cause| KvError::Open { shard: self.id, detail: cause.to_string() })?;
        Ok(Slot::Open { instance: Arc::new(Instance { db, generation }), state: ShardState::Rebuild(reason) })
    }
}

/// Runs a call into an engine, and converts its error or panic.
pub(crate) fn attempt<T, E: Display>(call: impl FnOnce() -> Result<T, E>) -> Result<T, LossCause> {
    guarded(call)?.map_err(|error| LossCause::Failed(error.to_string()))
}

/// Fails if the disk of a directory is full.
pub(crate) fn require_space(directory: &Path) -> io::Result<()> {
    let probe = directory.join("probe");
    let written = fs::write(&probe, vec![1; PROBE_BYTES]);
    // A leftover is overwritten by the next check.
    drop(fs::remove_file(probe));
    match written {
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
            Err(error)
        }
        _ => Ok(()),
    }
}

/// Drops an untrusted instance on a background thread: on drop an engine flushes and joins threads, which after a
/// failure may panic or take long.
fn drop_in_background<D: Send + Sync + 'static>(slot: Slot<D>) {
    let Slot::Open { instance, .. } = slot else {
        return;
    };
    let dropper =
        thread::Builder::new().name("bury-partition".to_owned()).spawn(|| guarded(|| drop(instance)));
    // If spawning failed, the closure and with it the instance were dropped on this thread.
    drop(dropper);
}

/// Reads and parses a shard's marker, or returns why its files must be discarded. `magic` is the engine's own.
pub(crate) fn read_marker<M>(
    directory: &Path,
    magic: &str,
    parse: impl FnOnce(&[u8]) -> Option<M>,
) -> io::Result<Result<M, RebuildReason>> {
    let bytes = match fs::read(directory.join(MARKER_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    let is_foreign = |other: &&str| *other != magic && bytes.starts_with(other.as_bytes());
    Ok(match parse(&bytes) {
        Some(marker) => Ok(marker),
        None if [SLED_MAGIC, FJALL_MAGIC].iter().any(is_foreign) => Err(RebuildReason::EngineChanged),
        None if newest_generation(directory)? == 0 => Err(RebuildReason::New),
        None => Err(RebuildReason::MarkerDamaged),
    })
}

/// Durably replaces a shard's marker.
pub(crate) fn write_marker(directory: &Path, text: &str) -> io::Result<()> {
    let staged = directory.join("marker.new");
    let mut file = File::create(&staged)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&staged, directory.join(MARKER_FILE))?;
    File::open(directory)?.sync_all()
}

/// Durably removes all shards below `root` except one.
pub(crate) fn remove_other_shards(
    root: &Path,
    id: ShardId,
    may_discard: &DiscardCheck<'_>,
) -> io::Result<()> {
    let kept = shard_directory(root, id);
    fs::create_dir_all(&kept)?;
    for (_, path) in numbered_entries(root, DIRECTORY_PREFIX)? {
        if path != kept {
            if !may_discard(id, &RebuildReason::EngineChanged) {
                return Err(io::Error::other(RebuildReason::EngineChanged.to_string()));
            }
            fs::remove_dir_all(path)?;
        }
    }
    File::open(root)?.sync_all()
}

/// Returns the total size of the files below `path`. Files removed concurrently count as zero.
pub(crate) fn bytes_below(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_below(&entry.path()),
        Ok(metadata) => metadata.len(),
        Err(_) => 0,
    };
    entries.map(bytes).sum()
}

pub(crate) fn generation_directory(shard: &Path, generation: u64) -> PathBuf {
    shard.join(format!("{GENERATION_PREFIX}{generation}"))
}

pub(crate) fn shard_directory(root: &Path, id: ShardId) -> PathBuf {
    root.join(format!("{DIRECTORY_PREFIX}{:02}", id.get()))
}

fn generations(shard: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    numbered_entries(shard, GENERATION_PREFIX)
}

fn newest_generation(shard: &Path) -> io::Result<u64> {
    let numbers = generations(shard)?.into_iter().map(|(generation, _)| generation);
    Ok(numbers.max().unwrap_or(0))
}

/// Returns the entries of a directory whose names are `prefix` and a number.
pub(crate) fn numbered_entries(directory: &Path, prefix: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(prefix));
        if let Some(Ok(number)) = number.map(str::parse) {
            found.push((number, entry.path()));
        }
    }
    Ok(found)
}
