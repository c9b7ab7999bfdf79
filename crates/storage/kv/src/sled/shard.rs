//! One shard as a sled instance: when its files are trusted, and how it is closed so that they are.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;

use super::SledOptions;
use super::checksums::{self, Prefix};
use super::files;
use super::marker::{Marker, ShutdownState};
use crate::engine::{RebuildReason, ShardId};
use crate::guard::message;
use crate::obstacle::fail_on_obstacle;
use crate::shard::{Database, DiscardCheck, Instance, Reopened, Shard, attempt, generation_directory};
use crate::{KvError, LossCause};

/// A shard in any state.
pub(super) type SledShard = Shard<SledStore>;

/// An open sled instance.
pub(super) struct SledStore {
    pub(super) tree: sled::Db,
    /// The tables whose checksums are still to be verified; `None` if none need to be.
    unverified: Option<Mutex<BTreeSet<Prefix>>>,
}

impl Database for SledStore {
    // Dropping flushes. After a failed write that can wait forever, under a lock that all instances in the process share.
    const IS_DROPPED_AFTER_FAILURE: bool = false;
}

/// Whether a table's checksum is verified before its rows are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Check {
    /// The files are known to be unchanged since a clean shutdown.
    Unneeded,
    /// The last run did not shut down cleanly.
    VerifyChecksums,
}

/// Opens a shard, empty if its contents cannot be trusted.
pub(super) fn open(
    id: ShardId,
    options: &Arc<SledOptions>,
    may_discard: &DiscardCheck<'_>,
) -> Result<SledShard, KvError> {
    let owned = Arc::clone(options);
    let create = move |directory: &Path, generation| {
        open_store(directory, &owned, generation, Check::Unneeded)
            .map_err(|error| LossCause::Failed(error.to_string()))?
    };
    let reopen = |directory: &Path| reopen(directory, options);
    Shard::open(id, &options.directory, reopen, Box::new(create), may_discard)
}

/// Verifies the checksum of a table that the last run may have left corrupt. A mismatch loses the shard. Call it before
/// handing out the table.
pub(super) fn check(shard: &SledShard, table: &Prefix) {
    // Readers of the table get the reason why the shard is not open.
    let Ok(instance) = shard.instance() else {
        return;
    };
    let Some(unverified) = &instance.db.unverified else {
        return;
    };
    match shard.read(&instance, |store| checksums::verify(&store.tree, table)) {
        Ok(true) => {
            unverified.lock().remove(table);
        }
        Ok(false) => {
            let cause = LossCause::Failed("table checksum mismatch".to_owned());
            shard.lose(instance.generation, cause);
        }
        // The shard is already lost.
        Err(_) => {}
    }
}

/// Closes the instance, fsyncs its files and only then marks it as clean. It stays unmarked if some tables have not been
/// verified since an unclean shutdown, so that the next start verifies them.
pub(super) fn close(shard: &SledShard, options: &SledOptions) -> Result<(), KvError> {
    let Some(instance) = shard.close() else {
        return Ok(());
    };
    let directory = shard.directory();
    let shard = shard.id();
    let Instance { db, generation } = Arc::into_inner(instance).ok_or(KvError::InUse { shard })?;
    let SledStore { tree, unverified } = db;
    let flushed = attempt(|| {
        let outcome = tree.flush();
        drop(tree);
        outcome
    });
    flushed.map_err(|cause| KvError::ShardLost { shard, cause })?;
    if unverified.is_some_and(|tables| !tables.into_inner().is_empty()) {
        return Ok(());
    }
    mark_clean(directory, options, generation)
        .map_err(|error| KvError::Unavailable { shard, detail: error.to_string() })
}

fn mark_clean(directory: &Path, options: &SledOptions, generation: u64) -> io::Result<()> {
    let fingerprint = files::sync_and_fingerprint(&generation_directory(directory, generation))?;
    Marker {
        shutdown_state: ShutdownState::Clean { fingerprint },
        ..Marker::running(generation, options.shards, &options.boot_id)
    }
    .write(directory)
}

/// Opens the files of the last run if they can be trusted.
fn reopen(directory: &Path, options: &SledOptions) -> io::Result<Reopened<SledStore>> {
    let marker = match Marker::read(directory)? {
        Ok(marker) => marker,
        Err(reason) => return Ok(Err(reason)),
    };
    if let Some(reason) = rebuild_reason(directory, &marker, options)? {
        return Ok(Err(reason));
    }
    let check = match marker.shutdown_state {
        ShutdownState::Clean { .. } => Check::Unneeded,
        ShutdownState::Running => Check::VerifyChecksums,
    };
    let generation = marker.generation;
    let opened = open_store(directory, options, generation, check)?;
    Ok(opened.map(|db| Instance { db, generation }).map_err(RebuildReason::OpenFailed))
}

/// Returns why the files that `marker` describes cannot be trusted, if they cannot.
fn rebuild_reason(
    directory: &Path,
    marker: &Marker,
    options: &SledOptions,
) -> io::Result<Option<RebuildReason>> {
    let files = generation_directory(directory, marker.generation);
    if marker.shards != options.shards.get() {
        return Ok(Some(RebuildReason::ShardCountChanged));
    }
    if !files.is_dir() {
        return Ok(Some(RebuildReason::FilesDamaged));
    }
    match marker.shutdown_state {
        ShutdownState::Clean { fingerprint } => {
            let whole = files::fingerprint(&files)? == fingerprint;
            Ok((!whole).then_some(RebuildReason::FilesDamaged))
        }
        ShutdownState::Running if marker.boot_id.is_same_boot(&options.boot_id) => Ok(None),
        ShutdownState::Running => Ok(Some(RebuildReason::UncleanShutdown)),
    }
}

/// Marks the shard as running and opens one generation on a separate thread, which contains any panic along with sled's
/// thread-local state. The inner error is damage, and the outer one is not.
fn open_store(
    directory: &Path,
    options: &SledOptions,
    generation: u64,
    check: Check,
) -> io::Result<Result<SledStore, LossCause>> {
    let files = generation_directory(directory, generation);
    fs::create_dir_all(&files)?;
    Marker::running(generation, options.shards, &options.boot_id).write(directory)?;
    let config =
        sled::Config::new().path(&files).cache_capacity(options.cache_bytes_per_shard).flush_every_ms(
            options.flush_interval.map(|every| u64::try_from(every.as_millis()).unwrap_or(u64::MAX)),
        );
    let opener = thread::Builder::new().name("open-shard".to_owned()).spawn(move || {
        let tree = config.open()?;
        let unverified = match check {
            Check::Unneeded => None,
            Check::VerifyChecksums => Some(Mutex::new(checksums::tables_with_rows(&tree)?)),
        };
        Ok::<_, sled::Error>(SledStore { tree, unverified })
    });
    Ok(match opener?.join() {
        Ok(Ok(store)) => Ok(store),
        Ok(Err(error)) => {
            if let sled::Error::Io(error) = &error {
                fail_on_obstacle(&files, error)?;
            }
            Err(LossCause::Failed(error.to_string()))
        }
        Err(payload) => Err(LossCause::Panicked(message(payload.as_ref()))),
    })
}
