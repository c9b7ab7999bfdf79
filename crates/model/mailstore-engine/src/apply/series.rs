//! Runs commands in sequence within one entry. A command reads only stored rows, so each gets a workspace of its own, on top of the
//! rows of those before it.

use mailstore::command::Command;
use mailstore::error::{Rejection, TableError};
use mailstore::policy::{EntryPolicy, Guard};
use mailstore::reply::Reply;

use super::workspace::{Effects, Workspace};
use super::{Abort, run_with_policy};
use crate::layout::key;
use crate::rows::{Overlay, ReadRows, Rows, Writes};

/// The rows and the effects of the commands that have run so far.
pub(super) struct Series<'a> {
    rows: Overlay<'a>,
    effects: Vec<Effects>,
}

/// What the commands of a [branch](Series::branch) have done.
pub(super) struct BranchResults {
    writes: Writes,
    effects: Vec<Effects>,
}

/// Returns the policy for the commands of a series. The guard has been checked for the whole entry.
pub(super) fn without_guard(policy: &EntryPolicy) -> EntryPolicy {
    EntryPolicy { guard: Guard::default(), ..policy.clone() }
}

impl<'a> Series<'a> {
    pub(super) fn begin<'w: 'a>(work: &Workspace<'w>) -> Self {
        let mut series = Self::on(work.stored());
        // The counters already have the index and the time of the entry.
        series.rows.put(key::COUNTERS.to_vec(), work.counters.encode());
        series
    }

    fn on(rows: &'a dyn ReadRows) -> Self {
        Self { rows: Overlay::on(rows), effects: Vec::new() }
    }

    pub(super) fn rows(&self) -> &dyn Rows {
        &self.rows
    }

    /// Runs a command as if it had an entry of its own, after `prepare` has set up its workspace. A rejected one has no effect.
    pub(super) fn run(
        &mut self,
        command: &Command,
        policy: Option<&EntryPolicy>,
        prepare: impl FnOnce(&mut Workspace<'_>),
    ) -> Result<Reply, Abort> {
        let mut work = Workspace::load(&self.rows)?.ok_or(Rejection::NoSuchAccount)?;
        prepare(&mut work);
        let reply = run_with_policy(&mut work, command, policy)?;
        self.effects.push(work.take_effects());
        let changes = work.finish();
        changes.write(&mut self.rows)?;
        Ok(reply)
    }

    /// Starts a series on top of this one, which has no effect unless its results are [merged](Self::merge).
    pub(super) fn branch(&self) -> Series<'_> {
        Series::on(&self.rows)
    }

    pub(super) fn into_results(self) -> BranchResults {
        BranchResults { writes: self.rows.writes, effects: self.effects }
    }

    pub(super) fn merge(&mut self, results: BranchResults) {
        self.rows.writes.extend(results.writes);
        self.effects.extend(results.effects);
    }

    /// Hands the results to the workspace of the entry.
    pub(super) fn finish(self, work: &mut Workspace<'_>) -> Result<(), TableError> {
        work.absorb(self.rows.writes, self.effects)
    }
}
