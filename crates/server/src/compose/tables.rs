//! Opens the tables, and decides whether those of the last run may be discarded.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bulkhead::Bulkhead;
use consensus::{KEY_TEXT_VERSION, ReplicaId, text_in_key, verify_snapshot};
use data_dir::{at_rest, disk_path};
use host::exit::{Exit, Failure, OrExit};
use kv::{
    BootId, BufferOptions, BufferedEngine, EncryptedEngine, Engine, FjallEngine, Layout, MemoryEngine,
    RebuildReason, ShardState, SledEngine,
};
use log_lines::with_causes;
use replicas::Placement;
use settings::TableEngine;
use wal::Log;

use super::ProcessContext;
use crate::options::memory::MemoryBudget;
use crate::options::storage as options;
use crate::options::table_format::{TABLES, TableFormat, TableKey};

/// Identifies the current boot; see `random(4)`.
pub(super) const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";
/// With less free space, the tables are not written.
const FLUSH_SPACE_BYTES: u64 = 4 * 1024 * 1024;
/// A report that cannot measure the tables in this time leaves their size out.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(1);

/// Fails if tables that are about to be discarded could not be rebuilt.
type RebuildCheck<'a> = dyn Fn() -> Result<(), Failure> + 'a;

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

/// Opens the tables. Damaged ones are discarded. Those of another engine, key or shard count, and sled's after a power cut, are discarded
/// only if the snapshots are intact.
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
    if let Some(stored) = stored.filter(|stored| *stored != format) {
        tracing::info!(
            "the tables have another engine, data key or number of shards; verifying the snapshots before a rebuild"
        );
        let replicas = log.groups().into_iter().map(|logged| ReplicaId(logged.0));
        damaged_snapshots = with_damaged_snapshot(context, log, replicas);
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
    let check_rebuild = || {
        tracing::info!(
            "sled's tables were in use when the machine stopped; verifying the snapshots before a rebuild"
        );
        let placed = placement.here().map(|(_, replica)| replica);
        if with_damaged_snapshot(context, log, placed).is_empty() {
            Ok(())
        } else {
            Err(interrupted_tables(context))
        }
    };
    Ok(Tables {
        engine: open_on_disk(context, format, &check_rebuild)?,
        kind: format.engine(),
        measuring: Bulkhead::new(1),
        damaged_snapshots,
    })
}

/// Reads the snapshots of these replicas, and returns those whose tables cannot be rebuilt.
fn with_damaged_snapshot(
    context: &ProcessContext,
    log: &Log,
    replicas: impl Iterator<Item = ReplicaId>,
) -> Vec<ReplicaId> {
    let is_damaged = |replica: &ReplicaId| {
        let verified = verify_snapshot(context.data.disk(), log, context.formats.clone(), *replica);
        if let Err(error) = &verified {
            tracing::error!(%replica, error = with_causes(error), "a snapshot is damaged; only intact tables can replace it");
        }
        verified.is_err()
    };
    replicas.filter(is_damaged).collect()
}

/// Opens an engine in the data directory, behind encryption and the write buffer.
fn open_on_disk(
    context: &ProcessContext,
    format: TableFormat,
    check_rebuild: &RebuildCheck<'_>,
) -> Result<Arc<dyn Engine>, Failure> {
    let directory = context.data.private(TABLES)?;
    let engine: Arc<dyn Engine> = match format.key {
        TableKey::None => open_engine(context, format, directory, check_rebuild)?,
        TableKey::Foreign => return Err(unreadable_tables(context)),
        TableKey::Data(key) => {
            let ciphers = context.data.encryption().and_then(|encryption| encryption.use_for_tables(key));
            let ciphers = ciphers.ok_or_else(|| unreadable_tables(context))?;
            let key = format_args!("{key}-v{KEY_TEXT_VERSION}");
            let directory = at_rest::directory_for_key(&directory, key).or_exit(Exit::Io, TABLES)?;
            let engine = open_engine(context, format, directory, check_rebuild)?;
            Arc::new(EncryptedEngine::new(engine, Arc::new(ciphers), text_in_key))
        }
    };
    log_rebuilds(&*engine);
    let disk = context.data.disk();
    let tables = disk_path(TABLES);
    let has_space = move || !disk.free_bytes(&tables).is_ok_and(|free| free < FLUSH_SPACE_BYTES);
    let buffered = BufferedEngine::with_space_check(engine, BufferOptions::default(), has_space);
    let buffered = buffered.or_exit(Exit::TemporaryFailure, "failed to spawn the table writer thread")?;
    Ok(Arc::new(buffered))
}

fn open_engine(
    context: &ProcessContext,
    format: TableFormat,
    directory: PathBuf,
    check_rebuild: &RebuildCheck<'_>,
) -> Result<Arc<dyn Engine>, Failure> {
    // The size of the cache depends on the engine, which may not be the configured one.
    let mut settings = context.settings.clone();
    settings.storage.engine = format.engine();
    Ok(match format.layout {
        Layout::Sled(shards) => {
            settings.storage.kv_shards = shards.get().into();
            let sled = options::sled(&settings, directory, boot_id()).or_exit(Exit::Config, TABLES)?;
            if SledEngine::was_interrupted(&sled).or_exit(Exit::Io, TABLES)? {
                check_rebuild()?;
            }
            Arc::new(SledEngine::open(sled).or_exit(Exit::Io, TABLES)?)
        }
        Layout::Fjall => {
            Arc::new(FjallEngine::open(&options::fjall(&settings, directory)).or_exit(Exit::Io, TABLES)?)
        }
    })
}

fn unreadable_tables(context: &ProcessContext) -> Failure {
    let line = format!(
        "{}: another version or a lost data key has encrypted these tables, and a snapshot that would rebuild them is damaged; nothing was deleted",
        context.data.join(TABLES).display()
    );
    Failure::new(Exit::Software, line).advise(
        "start the version that wrote them, or replace the node (`facteur node replace`); to try a rebuild anyway, move the contents of that directory aside",
    )
}

fn interrupted_tables(context: &ProcessContext) -> Failure {
    let line = format!(
        "{}: these tables cannot be trusted after the machine's sudden stop, and a snapshot that would rebuild them is damaged; nothing was deleted",
        context.data.join(TABLES).display()
    );
    Failure::new(Exit::Software, line).advise(
        "if other nodes are healthy, replace this one (`facteur node replace`). Otherwise restore a backup; `facteur salvage --to DIR` exports \
         the mail of this node's other groups",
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
