//! Reads what is left of a stopped replica whose log or snapshot is damaged. Every function blocks.
//!
//! The disk must be a disposable view: these functions rewrite the log, and remove snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, DiskPath};
use kv::{Batch, Direction, Engine, KeyRange, TableId};
use wal::{Entry, LogIndex, LogPosition, Operation, Record, RepairPlan, RepairPolicy, Wal, WalOptions};

use crate::group::snapshot_directory;
use crate::snapshot::{self, SnapshotStore};
use crate::tables::GroupTables;
use crate::types::EntryPayload;
use crate::{Formats, LogGap, ReplicaId, Result, Subject, wire};

/// The size at which a batch of copied rows is written.
const COPY_BATCH_BYTES: usize = 1024 * 1024;

/// Entries in one batch of the mended log.
const MEND_BATCH_ENTRIES: usize = 64;

/// What a replica's log has lost.
#[derive(Debug, Default, Clone)]
pub struct LogLoss {
    /// The entries that blank ones have replaced.
    pub gaps: Vec<LogGap>,
    /// Whether entries may be lost after the last one.
    pub may_lack_end: bool,
}

/// Repairs a log so that it has every readable entry, also those after the damage. Returns what each of the `replicas` has lost.
///
/// # Errors
/// Disk errors.
pub fn mend_log(
    plan: RepairPlan,
    disk: Arc<dyn Disk>,
    directory: DiskPath,
    options: WalOptions,
    replicas: &[ReplicaId],
) -> Result<BTreeMap<ReplicaId, LogLoss>> {
    let mut remains = Vec::new();
    for replica in replicas {
        let group = wal::GroupId(replica.0);
        let damage = plan.report().groups.iter().find(|damage| damage.group == group);
        let highest = damage.and_then(|damage| damage.highest_after);
        remains.push((*replica, plan.entries_after_prefix(group), highest, plan.may_lack_end(group)));
    }
    plan.apply(RepairPolicy::KeepPrefix)?;
    let prefixes = wal::Log::inline(Wal::open(Arc::clone(&disk), directory.clone(), options.clone())?);
    let mut losses = BTreeMap::new();
    let mut records = Vec::new();
    for (replica, entries, highest, may_lack_end) in remains {
        let group = wal::GroupId(replica.0);
        let end = prefixes.group(group).state()?.last.map(|last| last.index.next());
        let (operations, gaps) = continue_log(end, entries, highest);
        records.extend(operations.into_iter().map(|operation| Record { group, operation }));
        losses.insert(replica, LogLoss { gaps, may_lack_end });
    }
    drop(prefixes);
    let mut log = Wal::open(disk, directory, options)?;
    for batch in records.chunks(MEND_BATCH_ENTRIES) {
        log.write_batch(batch)?;
    }
    Ok(losses)
}

/// Returns the operations that append `entries` to a log that ends before `end`, and the entries up to `highest` that are missing.
fn continue_log(
    end: Option<LogIndex>,
    entries: Vec<Entry>,
    highest: Option<LogIndex>,
) -> (Vec<Operation>, Vec<LogGap>) {
    let mut operations = Vec::new();
    let mut gaps = Vec::new();
    let mut next = end.map_or(0, |end| end.0);
    for entry in entries {
        let LogPosition { term, index, .. } = entry.position;
        if index.0 < next {
            continue;
        }
        if let Some(gap) = LogGap::between(next, index.0) {
            let position = |index| LogPosition { term, index: LogIndex(index), id: Bytes::new() };
            if next == 0 && gap.last > 0 {
                // The record of the last purge is lost too, and millions of entries may have come before.
                operations.push(Operation::Purge(position(gap.last)));
            } else {
                let payload = wire::encode_payload(&EntryPayload::Blank);
                let blank =
                    |index| Operation::Append(Entry { position: position(index), payload: payload.clone() });
                operations.extend((gap.first..=gap.last).map(blank));
            }
            gaps.push(gap);
        }
        next = index.0 + 1;
        operations.push(Operation::Append(entry));
    }
    gaps.extend(highest.and_then(|highest| LogGap::between(next, highest.0 + 1)));
    (operations, gaps)
}

/// Returns the number of entries that a replica's snapshot covers. Removes the snapshot if its manifest cannot be read.
///
/// # Errors
/// Fails if that is not possible.
pub fn snapshot_end(disk: &Arc<dyn Disk>, formats: Formats, replica: ReplicaId) -> Result<u64> {
    let opened = SnapshotStore::open(Arc::clone(disk), snapshot_directory(replica)?, formats);
    if let Some(last) = opened.ok().and_then(|store| store.position()) {
        return Ok(last.index + 1);
    }
    remove_snapshot(&**disk, replica)?;
    Ok(0)
}

/// Removes a replica's snapshot, so that it starts from its log alone.
///
/// # Errors
/// Disk errors.
pub fn remove_snapshot(disk: &dyn Disk, replica: ReplicaId) -> Result<()> {
    Ok(SnapshotStore::erase(disk, &snapshot_directory(replica)?)?)
}

/// Fills a replica's tables with the intact part of its snapshot. Returns the subjects that are left out.
///
/// # Errors
/// Fails if the manifest or the tables do.
pub fn load_readable(
    disk: Arc<dyn Disk>,
    formats: Formats,
    engine: &dyn Engine,
    replica: ReplicaId,
) -> Result<Vec<Subject>> {
    let store = SnapshotStore::open(disk, snapshot_directory(replica)?, formats)?;
    match store.current() {
        Some(stored) => Ok(snapshot::load_readable(&store, &stored, &tables_of(engine, replica))?),
        None => Ok(Vec::new()),
    }
}

/// Reads all rows of a replica, and returns the number of entries that they reflect.
///
/// # Errors
/// Fails if a row cannot be read.
pub fn tables_end(engine: &dyn Engine, replica: ReplicaId) -> Result<u64> {
    let tables = tables_of(engine, replica);
    for row in tables.table().range(&KeyRange::all(), Direction::Forward)? {
        row?;
    }
    Ok(tables.applied()?.last.map_or(0, |last| last.index + 1))
}

/// Copies the rows of a replica to another engine.
///
/// # Errors
/// Fails if either engine does. The copy is then incomplete.
pub fn copy_tables(from: &dyn Engine, to: &dyn Engine, replica: ReplicaId) -> Result<()> {
    let source = from.table(TableId::new(replica.0));
    let target = to.table(TableId::new(replica.0));
    let mut batch = Batch::new();
    for row in source.range(&KeyRange::all(), Direction::Forward)? {
        let row = row?;
        batch.put(row.key, row.value);
        if batch.bytes() >= COPY_BATCH_BYTES {
            target.apply_batch(&std::mem::take(&mut batch))?;
        }
    }
    Ok(target.apply_batch(&batch)?)
}

fn tables_of(engine: &dyn Engine, replica: ReplicaId) -> GroupTables {
    GroupTables::new(engine.table(TableId::new(replica.0)))
}
