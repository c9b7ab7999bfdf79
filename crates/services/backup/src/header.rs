//! A group's header at each log index since a run began. A lookup costs the same however many slots have moved.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use mailstore::command::Command;
use mailstore::slots::{MoveId, SlotSet, SlotState, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Slot};
use mailstore_engine::rows::{MemoryRows, ReadRows, Rows, RowsError};
use mailstore_engine::{apply, read};

use crate::error::Result;
use crate::log::SavedEntry;
use crate::rows::WireRows;

/// By key, each value with the index of the entry that wrote it, ascending. The run's values have index zero.
type Versions = BTreeMap<Vec<u8>, Vec<(u64, Option<Bytes>)>>;

/// The header of a run, and the steps of moves in the log after it.
#[derive(Default)]
pub(crate) struct HeaderLog {
    versions: Versions,
    /// By slot, ascending.
    arrivals: BTreeMap<Slot, Vec<Arrival>>,
    pub(crate) releases: Vec<LoggedRelease>,
    /// The time of the last step.
    time: Timestamp,
}

/// The end of a move in its target.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) move_id: MoveId,
    pub(crate) from: GroupId,
    /// The index of the entry with which the group took the slot.
    pub(crate) index: u64,
    /// Whether the copy began before the run, so that the log may lack accounts.
    pub(crate) spans_run: bool,
}

/// The end of a move in its source.
pub(crate) struct LoggedRelease {
    pub(crate) slots: SlotSet,
    pub(crate) epoch: u64,
    pub(crate) index: u64,
    pub(crate) time: Timestamp,
    /// The time of the step before it, since which the slots had not changed.
    pub(crate) frozen: Timestamp,
}

/// The header as the entry with an index finds it.
pub(crate) struct HeaderBefore<'a> {
    versions: &'a Versions,
    index: u64,
}

/// The header while an entry is applied to it.
struct Recorder<'a> {
    versions: &'a mut Versions,
    index: u64,
}

impl HeaderLog {
    pub(crate) fn of(header: &WireRows) -> Self {
        let mut rows = MemoryRows::new();
        header.clone().add_to(&mut rows);
        let versions = rows.iter().map(|(key, value)| (key.to_vec(), vec![(0, Some(value.clone()))]));
        Self { versions: versions.collect(), ..Self::default() }
    }

    /// Applies the next entry of the header.
    pub(crate) fn apply(&mut self, saved: &SavedEntry) -> Result<()> {
        let index = saved.index;
        let entry = saved.entry()?;
        let versions = &mut self.versions;
        let is_accepted = apply(&mut Recorder { versions, index }, index, &entry)?.reply.is_ok();
        let frozen = std::mem::replace(&mut self.time, saved.time);
        let Command::Slots(command) = entry.command else {
            return Ok(());
        };
        if let SlotStep::Release { epoch, .. } = command.step {
            self.releases.push(LoggedRelease {
                slots: command.slots,
                epoch,
                index,
                time: saved.time,
                frozen,
            });
        } else if command.step == SlotStep::Own && is_accepted {
            for slot in command.slots.iter() {
                let before = read::slot_state(&self.before(index), slot)?;
                // Otherwise the step is a repetition.
                if let Some(SlotState::Arriving { move_id, from }) = before {
                    let spans_run = read::slot_state(&self.at_start(), slot)? == before;
                    self.arrivals.entry(slot).or_default().push(Arrival { move_id, from, index, spans_run });
                }
            }
        }
        Ok(())
    }

    pub(crate) fn at_start(&self) -> HeaderBefore<'_> {
        self.before(1)
    }

    pub(crate) fn before(&self, index: u64) -> HeaderBefore<'_> {
        HeaderBefore { versions: &self.versions, index }
    }

    /// Returns the slots that have arrived, ascending.
    pub(crate) fn arrived_slots(&self) -> impl Iterator<Item = Slot> {
        self.arrivals.keys().copied()
    }

    /// Returns the last arrival of a slot before an index.
    pub(crate) fn arrival_before(&self, slot: Slot, index: u64) -> Option<Arrival> {
        let arrivals = self.arrivals.get(&slot)?;
        let count = arrivals.partition_point(|arrival| arrival.index < index);
        arrivals[..count].last().copied()
    }

    /// Returns the state of a slot after its last release in the log, or else that at the start.
    pub(crate) fn after_last_release(&self, slot: Slot) -> Result<Option<SlotState>> {
        let release = self.releases.iter().rfind(|release| release.slots.contains(slot));
        let header = release.map_or_else(|| self.at_start(), |release| self.before(release.index + 1));
        Ok(read::slot_state(&header, slot)?)
    }
}

impl HeaderBefore<'_> {
    fn value_of<'a>(&self, versions: &'a [(u64, Option<Bytes>)]) -> Option<&'a Bytes> {
        let count = versions.partition_point(|(index, _)| *index < self.index);
        versions[..count].last()?.1.as_ref()
    }
}

impl ReadRows for HeaderBefore<'_> {
    fn get(&self, key: &[u8]) -> std::result::Result<Option<Bytes>, RowsError> {
        Ok(self.versions.get(key).and_then(|versions| self.value_of(versions)).cloned())
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> std::result::Result<(), RowsError> {
        let rows = self.versions.range::<[u8], _>((Bound::Included(start), Bound::Unbounded));
        for (key, versions) in rows.take_while(|(key, _)| key.as_slice() < end) {
            if self.value_of(versions).is_some_and(|value| !visit(key, value)) {
                break;
            }
        }
        Ok(())
    }
}

impl Recorder<'_> {
    fn newest(&self) -> HeaderBefore<'_> {
        HeaderBefore { versions: self.versions, index: u64::MAX }
    }
}

impl ReadRows for Recorder<'_> {
    fn get(&self, key: &[u8]) -> std::result::Result<Option<Bytes>, RowsError> {
        self.newest().get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> std::result::Result<(), RowsError> {
        self.newest().scan(start, end, visit)
    }
}

impl Rows for Recorder<'_> {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.versions.entry(key).or_default().push((self.index, Some(value)));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.versions.entry(key).or_default().push((self.index, None));
    }
}
