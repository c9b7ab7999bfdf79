//! Opens the tables, and decides whether those of the last run may be discarded.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bulkhead::Bulkhead;
use consensus::{KEY_TEXT_VERSION, ReplicaId, text_in_key, verify_snapshot};
use data_dir::{DataDir, at_rest, disk_path};
use host::exit::{Exit, Failure, OrExit};
use kv::{
    BootId, BufferOptions, BufferedEngine, DiscardCheck, EncryptedEngine, Engine, FjallEngine, KvError,
    Layout, MemoryEngine, RebuildReason, ShardCount, ShardId, ShardState, SledEngine, TableId,
};
use log_lines::with_causes;
use replicas::Placement;
use settings::{Settings, TableEngine};
use wal::Log;

use super::ProcessContext;
use super::storage::or_exit_on_start_error;
use crate::options::memory::MemoryBudget;
use crate::options::storage as options;
use crate::options::table_format::{TABLES, TableFormat, TableKey};

/// Identifies the current boot; see `random(4)`.
pub(super) const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";
/// With less free space, the tables are not written.
const FLUSH_SPACE_BYTES: u64 = 4 * 1024 * 1024;
/// A report that cannot measure the tables in this time leaves their size out.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(1);

/// Lists the replicas whose tables have entries that a repair has cut from the log, each with the number of entries that its log must
/// reach again. It does at the next start.
pub(super) const AHEAD_FILE: &str = "tables.ahead";

/// Finds out, at most once, which replicas could not rebuild their tables.
struct RebuildCheck<'a> {
    context: &'a ProcessContext,
    log: &'a Log,
    replicas: Vec<ReplicaId>,
    /// The replicas that [`AHEAD_FILE`] still applies to.
    ahead: Vec<ReplicaId>,
    unrebuildable: OnceLock<Vec<ReplicaId>>,
    /// Why tables should have been discarded, and were not.
    refused: OnceLock<RebuildReason>,
}

impl<'a> RebuildCheck<'a> {
    fn new(context: &'a ProcessContext, log: &'a Log, placement: &Placement) -> Result<Self, Failure> {
        let persisted =
            or_exit_on_start_error(replicas::persisted_placement(&*context.data.disk()), "cannot start")?;
        let replicas: Vec<_> =
            persisted.as_ref().unwrap_or(placement).here().map(|(_, replica)| replica).collect();
        let ahead = replicas_ahead(context.data.path(), log, &replicas).or_exit(Exit::Io, AHEAD_FILE)?;
        Ok(Self { context, log, replicas, ahead, unrebuildable: OnceLock::new(), refused: OnceLock::new() })
    }

    fn unrebuildable(&self) -> &[ReplicaId] {
        self.unrebuildable.get_or_init(|| {
            tracing::info!("verifying the snapshots and the log before a rebuild of the tables");
            self.replicas.iter().copied().filter(|replica| !self.can_rebuild(*replica)).collect()
        })
    }

    fn can_rebuild(&self, replica: ReplicaId) -> bool {
        if self.ahead.contains(&replica) {
            tracing::warn!(%replica, "only the tables have the entries that a repair has cut from the log");
            return false;
        }
        let verified =
            verify_snapshot(self.context.data.disk(), self.log, self.context.formats.clone(), replica);
        if let Err(error) = &verified {
            tracing::error!(%replica, error = with_causes(error), "a snapshot is damaged; only intact tables can replace it");
        }
        verified.is_ok()
    }

    /// Returns whether a shard's files may be deleted. A cause that concerns all shards deletes either all or none.
    fn may_discard(&self, layout: Layout, shard: ShardId, reason: &RebuildReason) -> bool {
        let own_shards: Option<ShardCount> = match (layout, reason) {
            (Layout::Sled(shards), RebuildReason::FilesDamaged | RebuildReason::OpenFailed(_)) => {
                Some(shards)
            }
            _ => None,
        };
        let is_needed = self
            .unrebuildable()
            .iter()
            .any(|replica| own_shards.is_none_or(|shards| TableId::new(replica.0).shard(shards) == shard));
        if is_needed {
            self.refused.get_or_init(|| reason.clone());
        }
        !is_needed
    }
}

/// Records that only the tables have some entries, so that the next start does not discard them.
///
/// # Errors
///
/// Fails if the file cannot be written.
pub fn record_ahead(data: &Path, ends: &[(ReplicaId, u64)]) -> io::Result<()> {
    let mut lines = read_ahead(data)?;
    lines.extend(ends);
    let lines: Vec<_> = lines.iter().map(|(replica, end)| format!("{} {end}\n", replica.0)).collect();
    host::durable_file::replace(&data.join(AHEAD_FILE), lines.concat().as_bytes())
}

pub(super) fn read_ahead(data: &Path) -> io::Result<Vec<(ReplicaId, u64)>> {
    let text = match fs::read_to_string(data.join(AHEAD_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text?,
    };
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    Ok(lines
        .filter_map(|(replica, end)| Some((ReplicaId(replica.parse().ok()?), end.parse().ok()?)))
        .collect())
}

/// Returns the replicas whose log is still behind what [`AHEAD_FILE`] records. Removes the file if there are none.
fn replicas_ahead(data: &Path, log: &Log, placed: &[ReplicaId]) -> io::Result<Vec<ReplicaId>> {
    let recorded = read_ahead(data)?;
    let mut ahead = Vec::new();
    for (replica, end) in &recorded {
        let last = log.group(wal::GroupId(replica.0)).state().map_err(io::Error::other)?.last;
        if placed.contains(replica) && last.map_or(0, |last| last.index.0 + 1) < *end && has_files(data) {
            ahead.push(*replica);
        }
    }
    if ahead.is_empty() && !recorded.is_empty() {
        fs::remove_file(data.join(AHEAD_FILE))?;
    }
    Ok(ahead)
}

/// Returns whether an engine has left anything in the directory of the tables.
fn has_files(data: &Path) -> bool {
    let mut entries = fs::read_dir(data.join(TABLES)).into_iter().flatten().flatten();
    entries.any(|entry| {
        ["shelf-", "key-"].iter().any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
    })
}

/// The open tables.
#[derive(Clone)]
pub(crate) struct Tables {
    pub(crate) engine: Arc<dyn Engine>,
    kind: TableEngine,
    /// Keeps a hung disk from taking a thread for each report.
    measuring: Bulkhead,
    /// The replicas that could not have rebuilt theirs. If there are any, the tables are in the format of the last run, which
    /// differs from the configured one.
    pub(crate) damaged_snapshots: Vec<ReplicaId>,
}

impl Tables {
    /// Returns the size of the files, if the engine is sled.
    pub(crate) async fn sled_bytes(&self) -> Option<u64> {
        if self.kind != TableEngine::Sled {
            return None;
        }
        let engine = Arc::clone(&self.engine);
        let measured = self.measuring.run_blocking(move || {
            let reports = engine.shard_count().shards().filter_map(|shard| engine.report(shard).ok());
            reports.map(|report| report.bytes_on_disk).sum()
        });
        tokio::time::timeout(MEASURE_TIMEOUT, measured).await.ok()?.ok()
    }
}

/// Opens the tables. Whatever the reason, those of the last run are discarded only if the snapshots and the log can replace them.
///
/// # Errors
///
/// Fails if even empty tables cannot be created, or if the old ones can neither be read nor rebuilt.
pub(super) fn open(context: &ProcessContext, log: &Log, placement: &Placement) -> Result<Tables, Failure> {
    let settings = &context.settings;
    let setting = "settings: `storage.kv_shards`";
    let shards = options::partitions(settings).or_exit(Exit::Config, setting)?;
    let stored = TableFormat::of(context.data.path()).or_exit(Exit::Io, TABLES)?;
    let engine = match (settings.storage.engine, stored) {
        (TableEngine::Auto, Some(stored)) => stored.engine(),
        _ => MemoryBudget::of(settings).engine,
    };
    let layout = match engine {
        TableEngine::Sled => Layout::Sled(shards),
        TableEngine::Fjall | TableEngine::Auto => Layout::Fjall,
        TableEngine::Memory => {
            return Ok(Tables {
                engine: Arc::new(MemoryEngine::new(shards)),
                kind: TableEngine::Memory,
                measuring: Bulkhead::new(1),
                damaged_snapshots: Vec::new(),
            });
        }
    };
    let encryption = context.data.encryption();
    let key = encryption.map_or(TableKey::None, |encryption| TableKey::Data(encryption.keys.newest()));
    let mut format = TableFormat { layout, key };
    let mut damaged_snapshots = Vec::new();
    let check = RebuildCheck::new(context, log, placement)?;
    if stored.is_none() && has_files(context.data.path()) && !check.unrebuildable().is_empty() {
        return Err(irreplaceable_tables(context, &RebuildReason::MarkerDamaged));
    }
    if let Some(stored) = stored.filter(|stored| *stored != format) {
        tracing::info!("the tables have another engine, data key or number of shards");
        damaged_snapshots = check.unrebuildable().to_vec();
        if damaged_snapshots.is_empty() {
            tracing::info!(old = %stored, new = %format, "the snapshots are intact; rebuilding the tables from them and the log");
        } else {
            tracing::warn!(
                kept = %stored,
                configured = %format,
                "keeping the old tables, because a snapshot is damaged; a start after it has been written again rebuilds them"
            );
            format = stored;
        }
    }
    Ok(Tables {
        engine: open_on_disk(context, format, &check)?,
        kind: format.engine(),
        measuring: Bulkhead::new(1),
        damaged_snapshots,
    })
}

/// Opens an engine in the data directory, behind encryption and the write buffer.
fn open_on_disk(
    context: &ProcessContext,
    format: TableFormat,
    check: &RebuildCheck<'_>,
) -> Result<Arc<dyn Engine>, Failure> {
    let may_discard =
        |shard: ShardId, reason: &RebuildReason| check.may_discard(format.layout, shard, reason);
    let directory = context.data.private(TABLES)?;
    let opened = open_in(&directory, &context.settings, &context.data, format, &may_discard);
    let engine = match check.refused.get() {
        Some(reason) => return Err(irreplaceable_tables(context, reason)),
        None => opened?,
    };
    log_rebuilds(&*engine);
    let disk = context.data.disk();
    let tables = disk_path(TABLES);
    let has_space = move || !disk.free_bytes(&tables).is_ok_and(|free| free < FLUSH_SPACE_BYTES);
    let buffered = BufferedEngine::with_space_check(engine, BufferOptions::default(), has_space);
    let buffered = buffered.or_exit(Exit::TemporaryFailure, "failed to spawn the table writer thread")?;
    Ok(Arc::new(buffered))
}

/// Opens the tables in `directory`, with the keys of a data directory.
pub(super) fn open_in(
    directory: &Path,
    settings: &Settings,
    data: &DataDir,
    format: TableFormat,
    may_discard: &DiscardCheck<'_>,
) -> Result<Arc<dyn Engine>, Failure> {
    let open = |directory| open_engine(settings, format, directory, may_discard).or_exit(Exit::Io, TABLES);
    match format.key {
        TableKey::None => open(directory.to_owned()),
        TableKey::Foreign => Err(unreadable_tables(data)),
        TableKey::Data(key) => {
            let ciphers = data.encryption().and_then(|encryption| encryption.use_for_tables(key));
            let ciphers = ciphers.ok_or_else(|| unreadable_tables(data))?;
            let key = format_args!("{key}-v{KEY_TEXT_VERSION}");
            let engine = open(at_rest::directory_for_key(directory, key).or_exit(Exit::Io, TABLES)?)?;
            Ok(Arc::new(EncryptedEngine::new(engine, Arc::new(ciphers), text_in_key)))
        }
    }
}

fn open_engine(
    settings: &Settings,
    format: TableFormat,
    directory: PathBuf,
    may_discard: &DiscardCheck<'_>,
) -> Result<Arc<dyn Engine>, KvError> {
    // The size of the cache depends on the engine, which may not be the configured one.
    let mut settings = settings.clone();
    settings.storage.engine = format.engine();
    Ok(match format.layout {
        Layout::Sled(shards) => {
            settings.storage.kv_shards = shards.get().into();
            Arc::new(SledEngine::open_checked(options::sled(&settings, directory, boot_id())?, may_discard)?)
        }
        Layout::Fjall => {
            Arc::new(FjallEngine::open_checked(&options::fjall(&settings, directory), may_discard)?)
        }
    })
}

fn unreadable_tables(data: &DataDir) -> Failure {
    let line = format!(
        "{}: another version or a lost data key has encrypted these tables, and a snapshot that would rebuild them is damaged; nothing was deleted",
        data.join(TABLES).display()
    );
    Failure::new(Exit::Software, line).advise(
        "start the version that wrote them, or replace the node (`facteur node replace`); to try a rebuild anyway, move the contents of that directory aside",
    )
}

fn irreplaceable_tables(context: &ProcessContext, reason: &RebuildReason) -> Failure {
    let line = format!(
        "{}: these tables cannot be used ({reason}), and the snapshots and the log cannot replace them; nothing was deleted",
        context.data.join(TABLES).display()
    );
    Failure::new(Exit::Software, line).advise(
        "if other nodes are healthy, replace this one (`facteur node replace`). Otherwise restore a backup; `facteur salvage --to DIR` exports \
         the mail that this node can still read. To try a rebuild anyway, move the contents of that directory aside",
    )
}

/// Logs why this start takes longer than usual, if it does.
fn log_rebuilds(engine: &dyn Engine) {
    let reports = engine.shard_count().shards().filter_map(|shard| engine.report(shard).ok());
    let mut reasons = reports.filter_map(|report| match report.state {
        ShardState::Rebuild(RebuildReason::New) | ShardState::Trusted | ShardState::Lost(_) => None,
        ShardState::Rebuild(reason) => Some(reason),
    });
    if let Some(reason) = reasons.next() {
        tracing::warn!(%reason, "discarded the tables; rebuilding them from the snapshots and the log");
    }
}

/// Returns the kernel's boot id. Without it, sled's tables are rebuilt after an unclean shutdown.
fn boot_id() -> BootId {
    let text = fs::read_to_string(BOOT_ID_FILE).inspect_err(|error| {
        tracing::warn!(%error, "failed to read boot_id; tables will be rebuilt after an unclean shutdown");
    });
    BootId::new(&text.unwrap_or_default())
}
