//! Reads committed mail entries, for callers that archive them beyond the log's retention.

use mailstore::Entry;
use wal::LogIndex;

use super::Group;
use crate::log_store::{position_from, read_after};
use crate::machine::Machine;
use crate::types::EntryPayload;
use crate::{Error, LogPosition, MailMachine, Result, wire};

/// Entries with their log positions; `None` for Raft-internal (blank and membership) entries.
pub type MailEntries = Vec<(LogPosition, Option<Entry>)>;

impl Group<MailMachine> {
    /// Returns the position of the last entry applied to the tables.
    pub fn applied(&self) -> Option<LogPosition> {
        let state = self.machine.applier.state();
        state.last.as_ref().map(wire::position)
    }

    /// Returns the position of an applied entry, or of the last purged one if that is later.
    pub async fn position_from(&self, index: u64) -> Result<LogPosition> {
        let log = self.log.clone();
        Ok(self.machine.blocking.run(move || position_from(&log, LogIndex(index))).await??)
    }

    /// Returns applied entries after a position: about `bytes_max` bytes, but at least one entry if there is any.
    /// Returns `None` if the log does not continue from that position, because it was purged or has a different entry
    /// there. The default position means the start of the log.
    ///
    /// # Errors
    /// [`Error::Log`], and [`Error::Failed`] for an entry that cannot be decoded.
    pub async fn applied_after(&self, after: LogPosition, bytes_max: usize) -> Result<Option<MailEntries>> {
        let end = self.applied().map_or(0, |applied| applied.index + 1);
        self.entries_between(after, end, bytes_max).await
    }

    /// As [`applied_after`](Self::applied_after), but up to the end of the log, which may not be committed.
    pub async fn logged_after(&self, after: LogPosition, bytes_max: usize) -> Result<Option<MailEntries>> {
        let end = self.status().last_index.map_or(0, |last| last + 1);
        self.entries_between(after, end, bytes_max).await
    }

    async fn entries_between(
        &self,
        after: LogPosition,
        end: u64,
        bytes_max: usize,
    ) -> Result<Option<MailEntries>> {
        let log = self.log.clone();
        let machine = self.share_machine();
        let read = move || -> Result<Option<MailEntries>> {
            let Some(records) = read_after(&log, after, LogIndex(end), bytes_max)? else {
                return Ok(None);
            };
            let entries = records.into_iter().map(|record| {
                let entry = record.map_err(|error| Error::Failed { detail: error.to_string() })?;
                let command = match entry.payload {
                    EntryPayload::Normal(command) => Some(machine.read(&command.bytes)?.1),
                    EntryPayload::Blank | EntryPayload::Membership(_) => None,
                };
                Ok((wire::position(&entry.log_id), command))
            });
            entries.collect::<Result<_>>().map(Some)
        };
        self.machine.blocking.run(read).await?
    }
}
