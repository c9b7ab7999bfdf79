//! What cutting the log at its damage costs each group. The snapshot and the tables may have the entries too.

use std::sync::Arc;

use consensus::{Formats, ReplicaId, rescue};
use data_dir::DataDir;
use disk::{Disk, OverlayDisk};
use server::compose::last_node;
use server::compose::rescue::TablesCopy;
use settings::Settings;
use wal::RepairPlan;

/// Where the tables are copied to be read.
const TABLES_COPY: &str = "tables.copy";

pub(super) struct Losses {
    /// One line for each corrupt range, and one for each affected group.
    pub(super) text: String,
    /// The replicas whose tables will be ahead of their log, with the number of entries that the tables reflect.
    pub(super) only_in_tables: Vec<(ReplicaId, u64)>,
}

pub(super) fn assess(plan: &RepairPlan, data: &DataDir, settings: &Settings) -> Losses {
    let mut lines: Vec<_> =
        plan.report().damages.iter().map(|damage| format!("damage: {damage}\n")).collect();
    let placement = last_node::placement(data, settings).ok();
    let view: Arc<dyn Disk> = Arc::new(OverlayDisk::new(data.disk()));
    let mut tables = TablesCopy::new(settings, data, data.join(TABLES_COPY));
    let mut only_in_tables = Vec::new();
    for damage in &plan.report().groups {
        let replica = ReplicaId(damage.group.0);
        let placed = placement.iter().flat_map(|placement| placement.here()).find(|(_, own)| *own == replica);
        let name =
            placed.map_or_else(|| format!("replica {replica}"), |(group, _)| format!("group {}", group.0));
        let snapshot_end = rescue::snapshot_end(&view, Formats::default(), replica).unwrap_or(0);
        let kept_end = damage.last_before.map_or(0, |last| last.0 + 1).max(snapshot_end);
        let known_end = damage.highest_after.map_or(0, |last| last.0 + 1);
        let tables_end = tables.read(replica).map(|(_, end)| end);
        if let Ok(end) = tables_end
            && end > kept_end
        {
            only_in_tables.push((replica, end));
        }
        let first_lost = kept_end.max(tables_end.clone().unwrap_or(0));
        let last = known_end.saturating_sub(1);
        let verdict = match tables_end {
            Err(cause) if known_end > first_lost => {
                format!("loses entries {first_lost} to {last}; its tables cannot be read: {cause}")
            }
            _ if known_end > first_lost => format!("loses entries {first_lost} to {last}"),
            _ if plan.may_lack_end(damage.group) => {
                format!("may have lost entries from {first_lost} on, if it had any")
            }
            _ if known_end > kept_end => {
                format!("loses nothing: the tables have entries {kept_end} to {last}")
            }
            _ => "loses no entry".to_owned(),
        };
        lines.push(format!("{name} {verdict}\n"));
    }
    if plan.report().groups.is_empty() {
        lines.push("no group loses an entry\n".to_owned());
    }
    Losses { text: lines.concat(), only_in_tables }
}
