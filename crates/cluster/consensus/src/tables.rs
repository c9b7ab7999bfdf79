//! A group's rows in the key-value tables.
//!
//! Each group's rows live under its own [`kv::TableId`]: one row holds the applied state, one row per subject holds its
//! last-modified index, and the rest belong to the state machine. An entry's changes and the applied state are always
//! written in one batch, so the tables never reflect a partial entry.

mod capture;
mod changes;
mod keys;
mod subject_rows;

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use kv::{Batch, Direction, KeyRange, KvError, Pending, ShardId, Table, View};
use parking_lot::{Mutex, MutexGuard};
use prost::Message;

use crate::machine::Subject;
use crate::mail::text_in_key;
use crate::types::{LogId, StoredMembership};
use crate::wire::{self, DecodeError, WireLogId, WireStoredMembership};
use capture::Capture;
pub(crate) use capture::CapturedRows;
use changes::ChangeNotes;
pub(crate) use keys::name_in;
pub use subject_rows::SubjectRows;

/// What a group has applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AppliedState {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WireApplied {
    #[prost(message, optional, tag = "1")]
    last: Option<WireLogId>,
    #[prost(message, optional, tag = "2")]
    membership: Option<WireStoredMembership>,
}

/// An error from a group's tables.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum TablesError {
    #[error(transparent)]
    Engine(#[from] KvError),
    #[error("a consensus metadata row is corrupt: {0}")]
    Damaged(#[from] DecodeError),
}

/// The tables of one group.
pub(crate) struct GroupTables {
    table: Arc<dyn Table>,
    // Held while a batch is applied, so that any other holder sees the tables between two batches.
    capture: Mutex<Option<Capture>>,
    // Never held while a batch is written, so the holder of a view may take it.
    changes: Mutex<ChangeNotes>,
    // Until the replica has started, the work on its tables is the progress of the start.
    is_starting: AtomicBool,
}

impl GroupTables {
    pub(crate) fn new(table: Arc<dyn Table>) -> Self {
        Self {
            table,
            capture: Mutex::default(),
            changes: Mutex::default(),
            is_starting: AtomicBool::new(true),
        }
    }

    /// Records that the replica serves from now on.
    pub(crate) fn mark_started(&self) {
        self.is_starting.store(false, Ordering::Relaxed);
    }

    fn record_progress(&self, bytes: impl FnOnce() -> usize) {
        if self.is_starting.load(Ordering::Relaxed) {
            kv::progress::record(bytes());
        }
    }

    pub(crate) fn shard(&self) -> ShardId {
        self.table.shard()
    }

    pub(crate) fn table(&self) -> &dyn Table {
        &*self.table
    }

    /// Returns the applied state; the default if the tables are empty or partially loaded.
    pub(crate) fn applied(&self) -> Result<AppliedState, TablesError> {
        match self.table.get(keys::APPLIED)? {
            None => Ok(AppliedState::default()),
            Some(row) => decode_applied(row),
        }
    }

    /// Applies a batch, preserving the rows that a running capture still needs.
    pub(crate) fn commit(&self, batch: &Batch) -> Result<(), TablesError> {
        let mut capture = self.capture.lock();
        if let Some(capture) = capture.as_mut() {
            capture.save_originals(&*self.table, batch)?;
        }
        // First, so that whoever sees a change also finds its note.
        self.changes.lock().note(batch);
        self.record_progress(|| batch.bytes());
        Ok(self.table.apply_batch(batch)?)
    }

    /// Makes sure that the changes of a subject are noted for a reader from now on. The caller must hold no view.
    pub(crate) fn follow_changes(&self, reader: u64, subject: &Subject) -> Result<(), TablesError> {
        if self.changes.lock().follows(reader, subject) {
            return Ok(());
        }
        let _between_batches = self.capture.lock();
        if let Some(index) = self.subject_index(subject, &Batch::new())? {
            self.changes.lock().follow(subject, index);
        }
        Ok(())
    }

    /// Returns at least the keys of a followed subject that have changed after an index, ascending; `None` if they are not known.
    pub(crate) fn changed_keys(&self, subject: &Subject, index: u64) -> Option<Vec<Bytes>> {
        self.changes.lock().changed_after(subject, index)
    }

    /// Keeps the notes of changes from expiring.
    pub(crate) fn keep_changes(&self) {
        self.changes.lock().keep();
    }

    pub(crate) fn forget_changes(&self) {
        *self.changes.lock() = ChangeNotes::default();
    }

    /// Removes all rows. After a crash midway, the tables report that nothing is applied.
    pub(crate) fn reset(&self) -> Result<(), TablesError> {
        let mut unapplied = Batch::new();
        unapplied.delete(keys::APPLIED);
        let mut capture = self.capture.lock();
        *capture = None;
        self.forget_changes();
        self.table.apply_batch(&unapplied)?;
        self.table.wipe()?;
        // Nothing would remove the rows of an erased replica a second time.
        self.sync()
    }

    /// Makes the applied batches durable, as far as the engine can. Tables that a crash leaves behind the snapshot are
    /// replaced by it, which takes as long as a rebuild.
    pub(crate) fn sync(&self) -> Result<(), TablesError> {
        Ok(self.table.checkpoint()?)
    }

    /// Returns the index of the entry that last changed the subject, as `pending` would leave it.
    pub(crate) fn subject_index(
        &self,
        subject: &Subject,
        pending: &Batch,
    ) -> Result<Option<u64>, TablesError> {
        let key = keys::subject(subject);
        let row = match pending.lookup(&key) {
            Pending::Put(row) => Some(row),
            Pending::Deleted => None,
            Pending::Untouched => self.table.get(&key)?,
        };
        Ok(row.map(|row| keys::decode_index(&row)).transpose()?)
    }

    /// Returns the subjects, other than the header, that changed after the index `behind`, each with the index of the
    /// entry that last changed it.
    pub(crate) fn subjects(&self, behind: Option<u64>) -> Result<Vec<(Subject, u64)>, TablesError> {
        let mut found = Vec::new();
        for row in self.table.range(&KeyRange::prefix(keys::SUBJECTS), Direction::Forward)? {
            let row = row?;
            let index = keys::decode_index(&row.value)?;
            if Some(index) > behind {
                // The engine's key may share the buffer of a whole page.
                let subject = keys::parse_subject(&Bytes::copy_from_slice(&row.key))?;
                found.extend(subject.map(|subject| (subject, index)));
            }
        }
        Ok(found)
    }

    /// Scans at least `count_min` subjects after `after`. Returns those that are `wanted`, and the last one scanned
    /// unless the scan has reached the end.
    ///
    /// It does not stop at an address: encrypted ones are stored in no order, so continuing among them would decrypt
    /// them all again.
    pub(crate) fn subjects_after(
        &self,
        after: &Subject,
        count_min: usize,
        wanted: &dyn Fn(&Subject) -> bool,
    ) -> Result<(Vec<Subject>, Option<Subject>), TablesError> {
        let after = keys::subject(after);
        let all = KeyRange::prefix(keys::SUBJECTS);
        let range = KeyRange::between(Bound::Excluded(&after), all.to());
        let mut found = Vec::new();
        for (row, count) in self.table.range(&range, Direction::Forward)?.zip(1..) {
            // The engine's key may share the buffer of a whole page.
            let key = Bytes::copy_from_slice(&row?.key);
            let subject = keys::parse_subject(&key)?;
            found.extend(subject.clone().filter(wanted));
            if count >= count_min && text_in_key(&key).is_none() {
                return Ok((found, subject));
            }
        }
        Ok((found, None))
    }

    /// Returns up to `count_max` subjects from `first` to `last` inclusive.
    pub(crate) fn subjects_between(
        &self,
        first: &Subject,
        last: &Subject,
        count_max: usize,
    ) -> Result<Vec<Subject>, TablesError> {
        let first = keys::subject(first);
        let last = keys::subject(last);
        let range = KeyRange::between(Bound::Included(&first), Bound::Included(&last));
        let mut found = Vec::new();
        for row in self.table.range(&range, Direction::Forward)?.take(count_max) {
            found.extend(keys::parse_subject(&row?.key)?);
        }
        Ok(found)
    }

    /// Returns every subject except the header that changed after the given index.
    pub(crate) fn subjects_changed(&self, behind: Option<u64>) -> Result<Vec<Subject>, TablesError> {
        let changed = self.subjects(behind)?.into_iter();
        Ok(changed.map(|(subject, _)| subject).collect())
    }

    /// Captures the header and the applied state atomically.
    pub(crate) fn capture_header(&self) -> Result<(AppliedState, Option<u64>, Vec<kv::Row>), TablesError> {
        let _between_batches = self.capture.lock();
        let state = self.applied()?;
        let index = self.subject_index(&Subject::header(), &Batch::new())?;
        let prefix = keys::rows(&Subject::header());
        let rows = self.table.range(&KeyRange::prefix(&prefix), Direction::Forward)?;
        let strip = |row: kv::Row| kv::Row { key: row.key.slice(prefix.len()..), value: row.value };
        let rows = rows.map(|row| row.map(strip)).collect::<Result<_, KvError>>()?;
        Ok((state, index, rows))
    }

    /// Starts a point-in-time capture of a subject. Returns its last-modified index, or `None` if it does not exist.
    /// Only one capture runs at a time; a new one replaces the old.
    pub(crate) fn begin_capture(&self, subject: &Subject) -> Result<Option<u64>, TablesError> {
        let mut capture = self.capture.lock();
        let index = self.subject_index(subject, &Batch::new())?;
        *capture = index.map(|_| Capture::new(keys::rows(subject)));
        Ok(index)
    }

    /// Returns the next rows of the capture, up to about `bytes_max`; `None` when no capture is running
    /// because the tables have been replaced.
    pub(crate) fn captured_rows(&self, bytes_max: usize) -> Result<Option<CapturedRows>, TablesError> {
        let mut capture = self.capture.lock();
        let Some(running) = capture.as_mut() else {
            return Ok(None);
        };
        let captured = running.advance(&*self.table, bytes_max)?;
        self.record_progress(|| captured.rows.iter().map(|row| row.value.len()).sum());
        if captured.is_last {
            *capture = None;
        }
        // The snapshot asks for its next rows at once, and must not overtake a waiting batch.
        MutexGuard::unlock_fair(capture);
        Ok(Some(captured))
    }
}

/// Returns the index of the entry that last changed the subject, as a view shows it.
pub(crate) fn subject_index_in(view: &dyn View, subject: &Subject) -> Result<Option<u64>, TablesError> {
    let row = view.get(&keys::subject(subject))?;
    Ok(row.map(|row| keys::decode_index(&row)).transpose()?)
}

/// Adds the applied state to `batch`.
pub(crate) fn put_applied(batch: &mut Batch, state: &AppliedState) {
    let last = state.last.as_ref().map(WireLogId::from);
    let wire = WireApplied { last, membership: Some(WireStoredMembership::from(&state.membership)) };
    batch.put(keys::APPLIED, wire.encode_to_vec());
}

/// Adds a subject's last-modified index to `batch`.
pub(crate) fn put_subject_index(batch: &mut Batch, subject: &Subject, index: u64) {
    batch.put(keys::subject(subject), keys::encode_index(index));
}

/// Adds a subject's row from a snapshot to `batch`.
pub(crate) fn put_row(batch: &mut Batch, subject: &Subject, key: &[u8], value: Bytes) {
    batch.put([&keys::rows(subject), key].concat(), value);
}

fn decode_applied(row: Bytes) -> Result<AppliedState, TablesError> {
    let wire: WireApplied = wire::decode(row, "the applied state")?;
    let membership = wire.membership.ok_or(DecodeError::MissingField("the applied state"))?;
    Ok(AppliedState { last: wire.last.map(LogId::from), membership: membership.try_into()? })
}

#[cfg(test)]
mod tests;
