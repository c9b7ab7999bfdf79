//! Salvages a corrupt log.

use std::collections::BTreeMap;
use std::sync::Arc;

use disk::{Disk, DiskPath};

use crate::damage::{DamageReport, GroupDamage, LossCertainty};
use crate::log::{Wal, read_entry};
use crate::recovery::RecoveryScan;
use crate::segment::{base_path, segment_path};
use crate::{Entry, GroupId, LogIndex, Result, WalOptions};

/// What to do with the groups affected by corruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairPolicy {
    /// Drop the affected groups. Appropriate if each has other voters: a replica that has lost acknowledged state must not vote again
    /// under its old id, and is replaced by a new one.
    DropAffected,
    /// Keep the intact prefix. Appropriate only for a single-voter group whose operator accepts the loss of
    /// acknowledged entries after it.
    KeepPrefix,
}

/// An analysis of a corrupt log that shows what a repair would lose before it runs.
#[derive(Debug)]
pub struct RepairPlan {
    disk: Arc<dyn Disk>,
    dir: DiskPath,
    options: WalOptions,
    scan: RecoveryScan,
    report: DamageReport,
}

impl RepairPlan {
    /// Scans the log without changing it. Returns `None` if it is not corrupt.
    pub fn prepare(disk: Arc<dyn Disk>, dir: DiskPath, options: WalOptions) -> Result<Option<Self>> {
        let scan = RecoveryScan::take(&*disk, &dir)?;
        let report = scan.report();
        Ok(report.map(|report| Self { disk, dir, options, scan, report }))
    }

    /// Returns the corruption report.
    #[must_use]
    pub fn report(&self) -> &DamageReport {
        &self.report
    }

    /// Returns every group with the last entry that it would have after the repair. Dropped groups are omitted.
    #[must_use]
    pub fn outcome(&self, policy: RepairPolicy) -> Vec<(GroupId, Option<LogIndex>)> {
        let groups = &self.scan.replay.index.groups;
        let kept = groups.iter().filter_map(|(group, state)| match (self.damage_of(*group), policy) {
            (None, _) => Some((*group, state.last())),
            (Some(_), RepairPolicy::DropAffected) => None,
            (Some(damage), RepairPolicy::KeepPrefix) => Some((*group, damage.last_before)),
        });
        kept.collect()
    }

    /// Returns whether a group may have lost records after the last one that can be read.
    #[must_use]
    pub fn may_lack_end(&self, group: GroupId) -> bool {
        self.scan.replay.may_lack_end(group)
    }

    /// Returns the readable entries that follow a group's intact prefix, ascending and with gaps. A repair discards them.
    #[must_use]
    pub fn entries_after_prefix(&self, group: GroupId) -> Vec<Entry> {
        let Some(damage) = self.damage_of(group) else {
            return Vec::new();
        };
        let replay = &self.scan.replay;
        let mut locations = BTreeMap::new();
        if let Some(state) = replay.index.groups.get(&group) {
            locations.extend(state.locations());
        }
        locations.extend(replay.after_gap.get(&group).cloned().unwrap_or_default());
        locations
            .into_iter()
            .filter(|(index, _)| Some(*index) > damage.last_before)
            .filter_map(|(index, location)| {
                let segment = replay.index.segments.get(&location.segment)?;
                read_entry(&*segment.file, group, index, location).ok()
            })
            .collect()
    }

    fn damage_of(&self, group: GroupId) -> Option<&GroupDamage> {
        self.report.groups.iter().find(|damage| damage.group == group)
    }

    /// Writes the salvaged records to a new log and removes the old one only once that is durable. A crash at any point
    /// leaves either the corrupt log or the repaired one.
    ///
    /// # Errors
    /// Disk errors; the corrupt log is then still in place.
    pub fn apply(mut self, policy: RepairPolicy) -> Result<()> {
        self.scan.remove_obsolete(&*self.disk, &self.dir)?;
        for damage in &self.report.groups {
            let index = &mut self.scan.replay.index;
            match policy {
                RepairPolicy::DropAffected => index.remove(damage.group),
                RepairPolicy::KeepPrefix => {
                    let from = damage.last_before.map_or(LogIndex(0), LogIndex::next);
                    index.truncate_from(damage.group, from);
                    if let Some(state) = index.groups.get_mut(&damage.group)
                        && damage.certainty == LossCertainty::Certain
                    {
                        // The commit marker may refer to lost entries; consensus determines it again.
                        state.committed = bytes::Bytes::new();
                    }
                }
            }
        }
        let first = self.scan.next_segment;
        let old_base = self.scan.bases.last().copied();
        let mut store = self.scan.into_store(Arc::clone(&self.disk), self.dir.clone(), self.options)?;
        store.repair = Some(first);
        let old: Vec<_> = store.index.read().segments.keys().copied().collect();
        let mut wal = Wal::start(store, first, None)?;
        for segment in &old {
            while wal.carry(*segment)? > 0 {}
        }
        let done = self.disk.create_new(&base_path(&self.dir, first)?)?;
        done.sync_data()?;
        self.disk.sync_dir(&self.dir)?;
        for segment in old {
            self.disk.remove(&segment_path(&self.dir, segment)?)?;
            tracing::info!(segment = segment.0, "deleted a log segment that the repair has replaced");
        }
        if let Some(base) = old_base {
            self.disk.remove(&base_path(&self.dir, base)?)?;
        }
        self.disk.sync_dir(&self.dir)?;
        Ok(())
    }
}
