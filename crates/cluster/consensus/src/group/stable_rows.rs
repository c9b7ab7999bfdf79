//! Detects whether a running replica's rows can be scanned without racing a snapshot installation.

use super::Group;
use crate::machine::Machine;
use crate::{LogPosition, Result, wire};

/// Rows that are not being replaced by a snapshot.
///
/// An installed snapshot becomes the current one before it replaces the rows. A caller that sees the same snapshot
/// before and after a scan therefore did not see a partial installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StableRows {
    /// The last entry applied to the rows.
    pub applied: LogPosition,
    /// The newest snapshot.
    pub snapshot: Option<LogPosition>,
}

impl<M: Machine> Group<M> {
    /// Returns the position of the rows, or `None` while a snapshot is replacing them or nothing has been applied.
    pub async fn stable_rows(&self) -> Result<Option<StableRows>> {
        let snapshot = self.machine.snapshots.position();
        let snapshot = snapshot.as_ref().map(wire::position);
        let tables = self.machine.applier.share_tables();
        let state = self.machine.blocking.run(move || tables.applied()).await??;
        let applied = state.last.as_ref().map(wire::position);
        let settled = applied.filter(|applied| Some(*applied) >= snapshot);
        Ok(settled.map(|applied| StableRows { applied, snapshot }))
    }
}
