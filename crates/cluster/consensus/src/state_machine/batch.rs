//! Decodes committed entries and applies them as one batch of row changes.
//!
//! This is the only part of the state machine that is generic over [`Machine`]. Behind these two trait objects, openraft
//! is instantiated once, in this crate, instead of once per machine type in every crate that starts a group.

use std::sync::Arc;

use kv::Batch;
use mailstore::GroupId;
use openraft::EntryPayload;

use super::Applier;
use crate::machine::{Applied, Machine, MachineError, Subject};
use crate::tables::{self, AppliedState, GroupTables, SubjectRows};
use crate::types::{Entry, LogId, Membership, Outcome, StoredMembership};
use crate::{CallCost, Error, LogGap, wire};

/// Fixed cost per entry towards the next snapshot, so that empty entries count too.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// Row changes of this size are committed before the next entry is applied. The size of the entries does not bound them: a
/// replay applies many at once, and a COPY of a few bytes writes megabytes.
const PENDING_BYTES_MAX: usize = 1024 * 1024;

/// A [`Machine`] without its associated types.
pub(crate) trait ErasedMachine: Send + Sync {
    fn decode(self: Arc<Self>, entries: Vec<Entry>) -> Result<Box<dyn DecodedBatch>, Error>;

    /// Restores any missing inline blobs of applied entries.
    fn restore_missing_blobs(&self, group: GroupId, entries: &[Entry]) -> Result<(), MachineError>;

    /// Makes the inline blobs of all applied entries durable.
    fn sync_stored_blobs(&self) -> Result<(), MachineError>;
}

/// Entries whose commands have been decoded.
pub(crate) trait DecodedBatch: Send {
    /// Returns the expected cost of applying the entries.
    fn cost(&self) -> CallCost;

    /// Applies the entries, each atomically, and returns their outcomes. With a short budget, it returns `None` and does
    /// nothing rather than wait for the disk.
    fn apply(&mut self, applier: &Applier, budget: CallCost) -> Result<Option<Vec<Outcome>>, Error>;
}

struct TypedBatch<M: Machine> {
    machine: Arc<M>,
    entries: Vec<(LogId, Payload<M>)>,
    /// The bytes that these entries add to the replay after a restart.
    log_bytes: u64,
}

enum Payload<M: Machine> {
    Blank,
    Membership(Membership),
    Command(Subject, M::Entry),
}

impl<M: Machine> ErasedMachine for M {
    fn decode(self: Arc<Self>, entries: Vec<Entry>) -> Result<Box<dyn DecodedBatch>, Error> {
        let mut batch =
            TypedBatch { machine: self, entries: Vec::with_capacity(entries.len()), log_bytes: 0 };
        for entry in entries {
            batch.log_bytes += ENTRY_OVERHEAD_BYTES;
            let payload = match entry.payload {
                EntryPayload::Blank => Payload::Blank,
                EntryPayload::Membership(membership) => Payload::Membership(membership),
                EntryPayload::Normal(command) => {
                    batch.log_bytes += command.bytes.len() as u64;
                    let (subject, command) = batch.machine.read(&command.bytes)?;
                    Payload::Command(subject, command)
                }
            };
            batch.entries.push((entry.log_id, payload));
        }
        Ok(Box::new(batch))
    }

    fn restore_missing_blobs(&self, group: GroupId, entries: &[Entry]) -> Result<(), MachineError> {
        for entry in entries {
            if let EntryPayload::Normal(command) = &entry.payload {
                let (_, command) = self.read(&command.bytes)?;
                self.restore_blobs(group, &command)?;
            }
        }
        Ok(())
    }

    fn sync_stored_blobs(&self) -> Result<(), MachineError> {
        self.sync_blobs()
    }
}

impl<M: Machine> TypedBatch<M> {
    fn commands(&self) -> impl Iterator<Item = &M::Entry> {
        self.entries.iter().filter_map(|(_, payload)| match payload {
            Payload::Command(_, command) => Some(command),
            Payload::Blank | Payload::Membership(_) => None,
        })
    }
}

impl<M: Machine> DecodedBatch for TypedBatch<M> {
    fn cost(&self) -> CallCost {
        let is_short = |command| self.machine.cost(command) == CallCost::Short;
        if self.commands().all(is_short) { CallCost::Short } else { CallCost::Long }
    }

    fn apply(&mut self, applier: &Applier, budget: CallCost) -> Result<Option<Vec<Outcome>>, Error> {
        let commands: Vec<&M::Entry> = self.commands().collect();
        let would_wait = budget == CallCost::Short && applier.tables().table().is_congested();
        if would_wait || !self.machine.store_blobs(applier.group, &commands, budget)? {
            return Ok(None);
        }
        let mut state = applier.state();
        let mut changes = PendingChanges {
            machine: &*self.machine,
            tables: applier.tables(),
            rows: Batch::new(),
            events: Vec::new(),
        };
        let mut outcomes = Vec::with_capacity(self.entries.len());
        for (id, payload) in self.entries.drain(..) {
            if let Some(gap) = state.last.and_then(|last| LogGap::between(last.index + 1, id.index)) {
                return Err(Error::LogGap(gap));
            }
            if changes.rows.bytes() >= PENDING_BYTES_MAX {
                changes.commit(applier, state.clone(), 0)?;
            }
            outcomes.push(match payload {
                Payload::Blank => Outcome::Internal,
                Payload::Membership(membership) => {
                    state.membership = StoredMembership::new(Some(id), membership);
                    Outcome::Internal
                }
                Payload::Command(subject, command) => changes.apply_command(&id, &subject, command)?,
            });
            state.last = Some(id);
        }
        changes.commit(applier, state, self.log_bytes)?;
        Ok(Some(outcomes))
    }
}

/// The uncommitted effects of the commands that have been applied so far.
struct PendingChanges<'a, M: Machine> {
    machine: &'a M,
    tables: &'a GroupTables,
    rows: Batch,
    events: Vec<M::Event>,
}

impl<M: Machine> PendingChanges<'_, M> {
    /// Commits the rows with the state that they reflect, and then publishes their events.
    fn commit(&mut self, applier: &Applier, state: AppliedState, log_bytes: u64) -> Result<(), Error> {
        applier.commit(std::mem::take(&mut self.rows), state, log_bytes)?;
        if !self.events.is_empty() {
            self.machine.publish(std::mem::take(&mut self.events));
        }
        Ok(())
    }

    fn apply_command(&mut self, id: &LogId, subject: &Subject, command: M::Entry) -> Result<Outcome, Error> {
        let changed_last = self.tables.subject_index(subject, &self.rows)?;
        if changed_last.is_some_and(|index| index >= id.index) {
            // The snapshot captured this subject at a later entry than the rest of the group.
            return Ok(Outcome::Skipped);
        }
        let mut rows = SubjectRows::writing(self.tables.table(), &self.rows, subject);
        let Applied { reply, events } = self.machine.apply(wire::position(id), command, &mut rows)?;
        let mut changes = rows.into_changes();
        if !changes.is_empty() {
            tables::put_subject_index(&mut changes, subject, id.index);
            self.rows.append(changes);
        }
        self.events.extend(events);
        Ok(Outcome::Reply(Box::new(reply)))
    }
}
