//! Reads the histories that a takeover has abandoned. They are found by terms and indexes alone, since a clock may be wrong.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::command::{AddressCommand, Command, Subject};
use mailstore::log_tail::{Fingerprint, LogTail};
use mailstore::{AccountId, Takeover};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use crate::catalog::Catalog;
use crate::error::{Damage, Error, Result};
use crate::log::SavedEntry;
use crate::names::{Position, SegmentName, Timeline};
use crate::reader::GroupReader;
use crate::repository::{GroupFiles, REQUESTS_MAX};
use crate::state::{Accounts, GroupState, StateQuery};

/// The index of the fork of a group that had no command yet. Every log begins with a membership and its first leader's blank entry.
pub const EMPTY_GROUP_INDEX: u64 = 1;

const EVERYTHING: StateQuery = StateQuery { at: None, accounts: Accounts::All };

impl GroupFiles {
    /// Returns where a takeover has left the backup behind: the last term before it, and the last index up to which both logs agree. Returns
    /// `None` if the backup has nothing that the takeover has lost. Without the log's tail, no entry is known to agree.
    pub async fn fork(&self, takeover: Takeover, tail: Option<&LogTail>) -> Result<Option<Position>> {
        let Some(tail) = tail.filter(|tail| tail.term < takeover.0) else {
            let term = self.last_terms(takeover).await?.pop_last();
            return Ok(term.map(|term| Position { term, index: 0 }));
        };
        let histories = self.abandoned_histories(takeover, tail.term).await?;
        let Some(newest) = histories.first() else {
            return Ok(None);
        };
        let own = self.history(tail.term, u64::MAX).await?;
        let mut index = self.last_common_index(&own, tail).await?;
        // Only Raft's own entries follow. The one run of a quiet group may have begun among them.
        if index == tail.last_change()
            && let Some(run) = own
                .runs()
                .into_iter()
                .map(|(_, run)| run.from.index)
                .find(|from| (index + 1..=tail.end).contains(from))
            && !self.has_changes_after(&self.history(tail.term, run).await?, index, tail.end).await?
        {
            index = run;
        }
        // A later history is that of another recovery from the same data.
        let is_ahead = tail.has_discards
            || newest.0 > tail.term
            || self.has_changes_after(&own, index, tail.end).await?;
        Ok(is_ahead.then_some(Position { term: tail.term, index }))
    }

    /// Returns the histories that a takeover from this term has abandoned, the newest first.
    pub async fn abandoned_histories(&self, takeover: Takeover, term: u64) -> Result<Vec<Takeover>> {
        let takeovers = self.takeovers().await?;
        let terms = self
            .last_terms(takeover)
            .await?
            .into_iter()
            .rev()
            .filter(|last| !Takeover::lies_between(*last, term));
        let mut histories: Vec<_> = terms.map(|last| takeovers.of_term(last)).collect();
        histories.dedup();
        let newest = histories.first().copied();
        histories.retain(|history| Some(*history) == newest || !takeovers.is_settled(*history, takeover));
        Ok(histories)
    }

    /// Returns the last state of a history.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if it has no readable run, or when the destination does not respond.
    pub async fn last_state_of(&self, history: Takeover) -> Result<GroupState> {
        let catalog = self.history(history.0, u64::MAX).await?;
        let newest = catalog.lines.keys().next_back().copied();
        let without_run =
            self.damage("lines", "the newest changes cannot be read, because no run precedes them");
        let state = GroupReader::of(catalog, self.clone()).state(EVERYTHING).await?;
        let mut state = state.ok_or_else(|| Error::Unrestorable(vec![without_run.clone()]))?;
        if Some(state.line) != newest {
            state.damage.insert(without_run);
        }
        Ok(state)
    }

    /// Returns the state at a fork, or the last one before it that the backup still has.
    pub async fn state_at_fork(&self, fork: Position) -> Result<Option<GroupState>> {
        let catalog = self.history(fork.term, fork.index).await?;
        match GroupReader::of(catalog, self.clone()).state(EVERYTHING).await {
            Err(error) if error.is_loss() => Ok(None),
            state => state,
        }
    }

    /// Returns the addresses that a history has taken from their holders after an index, as far as its log is still there.
    pub async fn released_after(&self, history: Takeover, index: u64) -> Result<BTreeSet<Address>> {
        let lines = self.history(history.0, u64::MAX).await?.lines;
        let mut segments = Vec::new();
        for (line, files) in lines {
            let later = files.segments.into_iter().filter(|name| name.last.index > index);
            segments.extend(later.map(|name| (line, name)));
        }
        let reads = stream::iter(segments)
            .map(|(line, name)| async move { self.readable_segment(line, &name).await });
        let mut reads = reads.buffered(REQUESTS_MAX).boxed();
        let mut released = BTreeSet::new();
        while let Some(entries) = reads.next().await {
            for saved in entries?.into_iter().flatten() {
                if saved.index > index
                    && let Subject::Address(address) = saved.subject()?
                    && let Command::Address(AddressCommand::Release { .. }) =
                        saved.entry()?.command.without_context()
                {
                    released.insert(address);
                }
            }
        }
        Ok(released)
    }

    /// Returns the last term of each timeline before a takeover.
    async fn last_terms(&self, takeover: Takeover) -> Result<BTreeSet<u64>> {
        Ok(self
            .all_files()
            .await?
            .lines
            .into_values()
            .filter_map(|files| Some(files.end()?.term))
            .filter(|term| *term < takeover.0)
            .collect())
    }

    /// Returns the files of the history that a term belongs to, up to an index.
    async fn history(&self, term: u64, last_index: u64) -> Result<Catalog> {
        let mut catalog = self.all_files().await?;
        let takeovers = self.takeovers().await?;
        catalog.lines.retain(|_, files| {
            files.runs.retain(|run| run.from.index <= last_index);
            files.segments.retain(|segment| segment.first <= last_index);
            files.end().is_some_and(|end| takeovers.of_term(end.term) == takeovers.of_term(term))
        });
        catalog.last_index = Some(last_index);
        catalog.normalize();
        Ok(catalog)
    }

    async fn last_common_index(&self, history: &Catalog, tail: &LogTail) -> Result<u64> {
        let last = tail.last_change().max(EMPTY_GROUP_INDEX);
        let mut has_diverged = false;
        for (line, files) in history.lines.iter().rev() {
            for name in files.segments.iter().rev() {
                if name.first > last || name.last.index <= tail.after {
                    continue;
                }
                let mut entries = self.readable_segment(*line, name).await?.unwrap_or_default();
                entries.retain(|saved| tail.after < saved.index && saved.index <= last);
                for saved in entries.iter().rev() {
                    if tail.entries.get(&saved.index) == Some(&Fingerprint::of(&saved.entry()?)) {
                        return Ok(if has_diverged { saved.index } else { last });
                    }
                    has_diverged = true;
                }
            }
        }
        Ok(if has_diverged { 0 } else { last })
    }

    /// Returns whether a history has, or may have had, a command after an index. The recovered log ends at `end`.
    async fn has_changes_after(&self, history: &Catalog, index: u64, end: u64) -> Result<bool> {
        let Some((line, files)) = history.lines.last_key_value() else {
            return Ok(false);
        };
        let later = index + 1..=history.last_index.unwrap_or(u64::MAX);
        for name in files.segments.iter().filter(|name| name.last.index > index) {
            let entries = self.readable_segment(*line, name).await?;
            if entries.is_none_or(|entries| entries.iter().any(|saved| later.contains(&saved.index))) {
                return Ok(true);
            }
        }
        // A run can have changes whose log has not been saved.
        let Some(name) = files.runs.iter().max_by_key(|name| name.from.index) else {
            return Ok(false);
        };
        match self.run(*line, name).await {
            Err(error) if error.is_loss() => Ok(name.from.index > index),
            run => Ok(name.from.index > end || run?.accounts.iter().any(|account| account.index > index)),
        }
    }

    pub(crate) async fn readable_segment(
        &self,
        line: Timeline,
        name: &SegmentName,
    ) -> Result<Option<Vec<SavedEntry>>> {
        match self.segment(line, name).await {
            Err(error) if error.is_loss() => Ok(None),
            entries => entries.map(Some),
        }
    }
}

impl GroupState {
    /// Returns the files that should have gone into this state and could not be read.
    #[must_use]
    pub fn damage(&self) -> &BTreeSet<Damage> {
        &self.damage
    }

    /// Returns whether an account exists, and no entry after an index has changed it.
    #[must_use]
    pub fn is_unchanged_since(&self, id: AccountId, index: u64) -> bool {
        self.last_index_of(id).is_some_and(|last| last <= index)
    }

    /// Returns whether the log reaches the fork in a [state at a fork](GroupFiles::state_at_fork).
    #[must_use]
    pub fn reaches_fork(&self) -> bool {
        let catalog = &self.reader.catalog;
        let log = catalog.log_after(self.line, &self.name);
        let end = log.iter().map(|segment| segment.last.index).fold(self.name.from.index, u64::max);
        !self.is_truncated && Some(end) >= catalog.last_index
    }

    /// Returns an account in a [state at a fork](GroupFiles::state_at_fork), if the group had it and it can be read.
    pub async fn account_at_fork(&self, id: AccountId) -> Result<Option<MemoryRows>> {
        let fork = self.reader.catalog.last_index.unwrap_or(u64::MAX);
        let mut current = Some(self);
        while let Some(state) = current {
            // A run that began before the fork may have read the account after it.
            let saved = state.run.account(id);
            if saved.is_none_or(|saved| saved.index <= fork) {
                match state.rows_of(saved).await {
                    Err(Error::Unrestorable(_)) => {}
                    rows => {
                        let (rows, _) = state.replay(id, rows?, fork)?;
                        return Ok(read::account(&rows)?.map(|_| rows));
                    }
                }
            }
            current = state.fallback().await?;
        }
        Ok(None)
    }
}
