//! How far the slow background work is: the first backups, the garbage and the scrub.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::plural::counted;
use rpc::{ProcessReport, ScrubReport};

use crate::verdict::Diagnosis;
use crate::wording::span;

/// Which groups have their first backup. The new group of a split does not count: its accounts are in the backup of the
/// old one, and the split does not end before its first backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FirstBackups {
    /// The number of groups.
    pub groups: usize,
    /// The number of groups that have their first backup.
    pub complete: usize,
    /// The groups that are known to lack their first backup, ascending.
    pub pending: Vec<GroupId>,
}

impl FirstBackups {
    /// Describes the first backups as a clause.
    #[must_use]
    pub fn describe(&self) -> String {
        let counts = format!("{} of {}", self.complete, counted(self.groups, "group"));
        let have = if self.groups == 1 { "has its" } else { "have their" };
        match self.groups - self.complete - self.pending.len() {
            0 => format!("{counts} {have} first backup"),
            unknown => format!("{counts} {have} first backup; no report yet on {unknown}"),
        }
    }
}

/// The garbage and the scrub of a storage node, where known.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Upkeep {
    /// The node.
    pub node: NodeId,
    /// The disk space that sweeps and compaction can free.
    pub garbage_bytes: Option<u64>,
    /// How far the node's scrub is.
    pub scrub: Option<ScrubReport>,
}

impl Upkeep {
    /// Describes the scrub for a table.
    #[must_use]
    pub fn describe_scrub(&self) -> Option<String> {
        let scrub = self.scrub?;
        Some(match (scrub.finished_seconds, scrub.verified_bytes) {
            (Some(seconds), _) => format!("finished {} ago", span(Duration::from_mins(seconds / 60))),
            (None, 0) => "not begun".to_owned(),
            (None, verified) => {
                let all = u128::from(verified) + u128::from(scrub.remaining_bytes);
                format!("{}% done", u128::from(verified) * 100 / all)
            }
        })
    }
}

impl Diagnosis {
    /// Returns which groups have their first backup, if a node has a destination.
    #[must_use]
    pub fn first_backups(&self) -> Option<FirstBackups> {
        self.processes.iter().find(|process| process.last_backup.is_some())?;
        let reported = |list: fn(&ProcessReport) -> &[GroupId]| -> BTreeSet<GroupId> {
            self.processes.iter().flat_map(list).copied().collect()
        };
        // For a moment after an election, the former leader reports a group too.
        let saved = reported(|process| &process.saved_groups);
        let unsaved = reported(|process| &process.unsaved_groups);
        let topology = &self.state.topology;
        let groups = topology.groups.keys().copied();
        let groups = groups.filter(|id| id.0 != 0 && !topology.layout.splits.contains_key(id));
        let (complete, mut pending): (Vec<_>, Vec<_>) = groups.partition(|id| saved.contains(id));
        let groups = complete.len() + pending.len();
        pending.retain(|id| unsaved.contains(id));
        Some(FirstBackups { groups, complete: complete.len(), pending })
    }

    /// Returns the garbage and the scrub of each storage node that reports either.
    #[must_use]
    pub fn upkeep(&self) -> Vec<Upkeep> {
        let disks = self.state.observed().disks;
        let nodes = self.state.topology.nodes.keys().map(|node| {
            let disk = disks.get(node).filter(|disk| disk.usage.is_some());
            Upkeep {
                node: *node,
                garbage_bytes: disk.map(|disk| disk.garbage_bytes()),
                scrub: self.report_of(*node).and_then(|process| process.scrub),
            }
        });
        nodes.filter(|node| node.garbage_bytes.is_some() || node.scrub.is_some()).collect()
    }
}
