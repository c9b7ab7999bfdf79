//! Starts a disposable view of a damaged storage node with all that can be read of it, for `facteur salvage`.
//!
//! A group is rebuilt from its snapshot and its log. If either is damaged, it starts from a copy of its tables, or else from the intact
//! part of its snapshot, and continues with every entry that can be read.

mod tables_copy;

use std::collections::BTreeMap;
use std::sync::Arc;

use consensus::rescue::{self, LogLoss};
use consensus::{GapPolicy, LogGap, ReplicaId, verify_snapshot};
use data_dir::completeness::{MissingPart, missing_parts};
use data_dir::{DataDir, disk_path};
use futures::future::LocalBoxFuture;
use host::exit::{Exit, Failure, OrExit};
use log_lines::with_causes;
use mailstore::{AccountId, GroupId};
use replicas::Placement;
use settings::Settings;
use topology::NodeState;
use wal::{Log, RepairPlan, Wal, WalOptions};

use super::clients::Clients;
use super::static_topology::node_name;
use super::storage::Storage;
use super::tables::{AHEAD_FILE, read_ahead};
use super::{ProcessContext, last_node};
use crate::options::storage as options;

pub use super::tables::record_ahead;
pub use tables_copy::TablesCopy;

/// What a salvage has found.
#[derive(Default)]
pub struct Findings {
    /// The damaged files, whether or not they have cost anything.
    pub damage: Vec<String>,
    /// What each group lacks. Most lack nothing.
    pub groups: BTreeMap<GroupId, GroupLoss>,
}

/// What cannot be read of a group.
#[derive(Default)]
pub struct GroupLoss {
    /// The entries that are lost.
    pub gaps: Vec<LogGap>,
    /// Whether entries may be lost after the last one.
    pub may_lack_end: bool,
    /// The accounts whose part of the snapshot is damaged.
    pub accounts: Vec<AccountId>,
    /// Why the group cannot be read at all.
    pub failure: Option<String>,
}

/// What is known of a replica before its tables are filled.
struct Remains {
    group: GroupId,
    replica: ReplicaId,
    log: LogLoss,
    is_snapshot_intact: bool,
    /// Whether the log begins with the group's first entry.
    has_whole_log: bool,
    /// The entries that a repair has cut from the log because the tables had them.
    cut: Option<LogGap>,
}

/// Returns the placement of the node in `data`, after removing its corrupt small files from the `view`.
///
/// # Errors
///
/// Fails if no storage node has run there.
pub fn placement(
    data: &DataDir,
    view: &DataDir,
    configured: &Settings,
    findings: &mut Findings,
) -> Result<Placement, Failure> {
    let disk = view.disk();
    let removed = replicas::remove_damaged_files(&*disk).or_exit(Exit::Io, "placement")?;
    findings.damage.extend(removed.iter().map(ToString::to_string));
    let mut kept = replicas::persisted_placement(&*disk).or_exit(Exit::Io, "placement")?;
    if kept.is_none()
        && let Some(topology) = replicas::persisted_topology(&*disk).or_exit(Exit::Io, "placement")?
    {
        let name = node_name(configured.cluster.node_id);
        let this = topology.nodes.iter().find(|(_, node)| node.name == name && node.state != NodeState::Lost);
        kept = this.map(|(id, _)| Placement::of(&topology, *id));
    }
    last_node::or_initial_placement(kept, data, configured)
}

/// Starts each replica that can be read as the only voter of its group. The context must have a read-only view of the data directory.
///
/// # Errors
///
/// Fails on errors that are no damage, and if the blob store does not open.
pub fn start<'a>(
    context: &'a ProcessContext,
    placement: Placement,
    mut tables: TablesCopy,
    findings: &'a mut Findings,
) -> LocalBoxFuture<'a, Result<Storage, Failure>> {
    Box::pin(async move {
        let damaged = examine(context, &placement, tables.data(), &mut findings.damage)?;
        let clients = Clients::new(&context.settings, None)?;
        let storage = Storage::open_with(context, &clients, placement, true).await?;
        for remains in damaged {
            let group = remains.group;
            let loss = fill_tables(context, &storage, remains, &mut tables, &mut findings.damage);
            let loss = loss.unwrap_or_else(|error| GroupLoss {
                failure: Some(with_causes(&error)),
                ..GroupLoss::default()
            });
            findings.groups.insert(group, loss);
        }
        drop(tables);
        let witnessed = Default::default();
        let (storage, losses, _) = last_node::start_opened(storage, GapPolicy::Skip, &witnessed).await?;
        for (group, gap) in losses.gaps {
            let gaps = &mut findings.groups.entry(group).or_default().gaps;
            gaps.retain(|other| other.last > gap.last);
            gaps.insert(0, gap);
        }
        for (group, error) in losses.unreadable {
            findings.groups.entry(group).or_default().failure = Some(with_causes(&error));
        }
        // The topology's group has no mail.
        findings.groups.remove(&replicas::TOPOLOGY);
        Ok(storage)
    })
}

/// Mends the log in the view, and returns the replicas that their snapshots and the log may not rebuild completely.
fn examine(
    context: &ProcessContext,
    placement: &Placement,
    data: &DataDir,
    damage: &mut Vec<String>,
) -> Result<Vec<Remains>, Failure> {
    let disk = context.data.disk();
    let options = WalOptions { reserve_bytes: 0, ..options::wal(&context.settings) };
    disk.create_dir_all(&disk_path("log")).or_exit(Exit::Io, "log")?;
    let plan =
        RepairPlan::prepare(Arc::clone(&disk), disk_path("log"), options.clone()).or_exit(Exit::Io, "log")?;
    let missing = missing_parts(data.path());
    let lacks_files = missing.contains(&MissingPart::Log) || missing.contains(&MissingPart::Watermark);
    let ahead = read_ahead(data.path()).inspect_err(|error| damage.push(format!("{AHEAD_FILE}: {error}")));
    // Bad sectors in a log that seems intact may have held its last batch.
    let has_bad_sectors = data.unreadable().iter().any(|(file, _)| file.parent() == disk_path("log"));
    let is_end_unknown = ahead.is_err() || (has_bad_sectors && plan.is_none());
    let ahead = ahead.unwrap_or_default();
    let is_log_suspect = lacks_files || is_end_unknown || !ahead.is_empty() || plan.is_some();
    let mut losses = BTreeMap::new();
    if let Some(plan) = plan {
        damage.extend(plan.report().damages.iter().map(|damage| format!("log: {damage}")));
        let replicas: Vec<_> = placement.here().map(|(_, replica)| replica).collect();
        losses = rescue::mend_log(plan, Arc::clone(&disk), disk_path("log"), options.clone(), &replicas)
            .or_exit(Exit::Io, "log")?;
    }
    let log = Log::inline(Wal::open(Arc::clone(&disk), disk_path("log"), options).or_exit(Exit::Io, "log")?);
    let mut damaged = Vec::new();
    for (group, replica) in placement.here() {
        let verified = verify_snapshot(Arc::clone(&disk), &log, context.formats.clone(), replica);
        if let Err(error) = &verified {
            damage.push(format!("group {}: {}", group.0, with_causes(error)));
        }
        if is_log_suspect || verified.is_err() {
            let state = log.group(wal::GroupId(replica.0)).state().or_exit(Exit::Io, "log")?;
            let mut loss = losses.remove(&replica).unwrap_or_default();
            loss.may_lack_end |= is_end_unknown;
            let log_end = state.last.as_ref().map_or(0, |last| last.index.0 + 1);
            let reached = ahead.iter().filter(|(other, _)| *other == replica).map(|(_, end)| *end).max();
            damaged.push(Remains {
                group,
                replica,
                log: loss,
                cut: reached.filter(|end| *end > log_end).map(|end| LogGap { first: log_end, last: end - 1 }),
                is_snapshot_intact: verified.is_ok(),
                has_whole_log: state.purged.is_none() && state.last.is_some() && !is_log_suspect,
            });
        }
    }
    Ok(damaged)
}

/// Gives a replica the newest rows that can be read, and returns what it lacks then.
fn fill_tables(
    context: &ProcessContext,
    storage: &Storage,
    remains: Remains,
    tables: &mut TablesCopy,
    damage: &mut Vec<String>,
) -> Result<GroupLoss, consensus::Error> {
    let Remains { group, replica, log, is_snapshot_intact, has_whole_log, cut } = remains;
    let disk = context.data.disk();
    let engine = &*storage.tables.engine;
    let mut end = rescue::snapshot_end(&disk, context.formats.clone(), replica)?;
    let stored = tables
        .read(replica)
        .inspect_err(|cause| damage.push(format!("tables of group {}: {cause}", group.0)));
    let mut accounts = Vec::new();
    match stored {
        Ok((stored, tables_end)) if tables_end >= end.max(1) => {
            tracing::info!(group = group.0, tables_end, "reading a group from its tables");
            rescue::copy_tables(&*stored, engine, replica)?;
            end = tables_end;
        }
        _ if is_snapshot_intact => {}
        _ if has_whole_log => rescue::remove_snapshot(&*disk, replica)?,
        _ => {
            let unreadable = rescue::load_readable(disk, context.formats.clone(), engine, replica)?;
            accounts.extend(unreadable.iter().filter_map(consensus::account_of));
        }
    }
    let gaps = log.gaps.into_iter().chain(cut).filter(|gap| gap.last >= end);
    Ok(GroupLoss {
        gaps: gaps.map(|gap| LogGap { first: gap.first.max(end), ..gap }).collect(),
        may_lack_end: log.may_lack_end,
        accounts,
        failure: None,
    })
}
