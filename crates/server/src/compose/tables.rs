//! Opens the table engine that the settings select.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use consensus::{KEY_TEXT_VERSION, text_in_key};
use data_dir::{at_rest, disk_path};
use host::exit::{Exit, Failure, OrExit};
use kv::{
    BootId, BufferOptions, BufferedEngine, EncryptedEngine, Engine, FjallEngine, MemoryEngine, RebuildReason,
    ShardState, SledEngine,
};
use settings::TableEngine;

use super::ProcessContext;
use crate::options::storage as options;

/// Identifies the current boot; see `random(4)`.
pub(super) const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";
/// With less free space, the tables are not written.
const FLUSH_SPACE_BYTES: u64 = 4 * 1024 * 1024;

/// Opens the tables. Those that are damaged or belong to another engine or key are discarded.
///
/// # Errors
///
/// Fails if even empty tables cannot be created.
pub fn open(context: &ProcessContext) -> Result<Arc<dyn Engine>, Failure> {
    let settings = &context.settings;
    let shards = format!("settings: `{}`", settings.written_key("storage.kv_shards"));
    match settings.storage.engine {
        TableEngine::Memory => {
            let partitions = options::partitions(settings).or_exit(Exit::Config, shards)?;
            Ok(Arc::new(MemoryEngine::new(partitions)))
        }
        TableEngine::Sled => open_on_disk(context, |directory| {
            let sled = options::sled(settings, directory, boot_id()).or_exit(Exit::Config, shards)?;
            SledEngine::open(sled).or_exit(Exit::Io, "tables")
        }),
        TableEngine::Fjall => open_on_disk(context, |directory| {
            FjallEngine::open(&options::fjall(settings, directory)).or_exit(Exit::Io, "tables")
        }),
    }
}

/// Opens an engine in the data directory, behind encryption and the write buffer.
fn open_on_disk<E: Engine>(
    context: &ProcessContext,
    open: impl FnOnce(PathBuf) -> Result<E, Failure>,
) -> Result<Arc<dyn Engine>, Failure> {
    let directory = context.data.private("tables")?;
    let engine: Arc<dyn Engine> = match context.data.encryption() {
        Some(encryption) => {
            let (key, ciphers) = encryption.keys.table_ciphers();
            let key = format_args!("{key}-v{KEY_TEXT_VERSION}");
            let engine = open(at_rest::directory_for_key(&directory, key).or_exit(Exit::Io, "tables")?)?;
            Arc::new(EncryptedEngine::new(
                Arc::new(engine),
                Arc::new(ciphers),
                text_in_key,
            ))
        }
        None => Arc::new(open(directory)?),
    };
    log_rebuilds(&*engine);
    let disk = context.data.disk();
    let tables = disk_path("tables");
    let has_space = move || {
        !disk
            .free_bytes(&tables)
            .is_ok_and(|free| free < FLUSH_SPACE_BYTES)
    };
    let buffered = BufferedEngine::with_space_check(engine, BufferOptions::default(), has_space);
    let buffered = buffered.or_exit(Exit::TemporaryFailure, "failed to spawn the table writer thread")?;
    Ok(Arc::new(buffered))
}

/// Logs why this start takes longer than usual, if it does.
fn log_rebuilds(engine: &dyn Engine) {
    let reports = engine
        .shard_count()
        .shards()
        .filter_map(|shard| engine.report(shard).ok());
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
