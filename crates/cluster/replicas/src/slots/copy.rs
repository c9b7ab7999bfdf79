//! Copies accounts and address records to the target group, driven by its leader.
//!
//! Each call compares the slots in both groups and copies the differences, so a pass needs no state from earlier passes
//! or earlier leaders. A subject may change during its copy, and the next pass
//! sends only the rows that the source has noted as changed.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use consensus::{Group, MailMachine};
use futures::{StreamExt, stream};
use mailstore::command::{Command, Subject};
use mailstore::slots::{Amendment, InstallRows, MoveId, RowsCommand};
use mailstore::{Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::into_chunks;
use rpc::{CopyProgress, SlotMove, SubjectRows};
use tokio::time::Instant;

use super::pass_fence::{PassFence, PassPermit};
use crate::replicas::Replicas;

/// Time budget of one call.
const COPY_TIME_MAX: Duration = Duration::from_secs(3);
/// Maximum subjects copied concurrently.
const COPIES_MAX: usize = 8;

/// One call's work on a move.
struct Pass<'a> {
    replicas: &'a Replicas,
    target: &'a Group<MailMachine>,
    /// The target's term. In a later one, another leader may have made the last pass.
    term: u64,
    fence: &'a PassFence,
    permit: &'a PassPermit<'a>,
    slots: &'a SlotMove,
    /// Whether the source is frozen.
    is_urgent: bool,
    until: Instant,
}

/// How far the copy of a subject has come.
pub(super) struct Cursor {
    moving: MoveId,
    copy: u64,
    next_piece: u32,
    /// The last key that has been installed.
    after: Option<Bytes>,
    /// The subject's index in the first chunk.
    source_index: u64,
    /// The source index of the copy that this one amends.
    base: Option<u64>,
}

/// What a pass has achieved for one subject.
enum Outcome {
    /// The pass has installed the subject in this many entries. If the source is frozen, the copy is exact.
    Copied(u32),
    /// Another pass must look at it.
    Unfinished,
}

impl Replicas {
    /// See [`rpc::SlotControl::copy_slots`].
    pub(super) async fn copy_arriving(
        &self,
        slots: &SlotMove,
        urgent: bool,
    ) -> Result<CopyProgress, StoreError> {
        let fence = self.slot_work().fence(slots.to, slots.moving);
        let permit = if urgent { fence.exclusive().await } else { fence.shared().await };
        let target = self.leading(slots.to).await?;
        let term = target.status().term;
        if urgent {
            let settled = fence.settle(&target).await;
            settled.map_err(|error| self.store_error(&error))?;
        }
        let work = self.differing(&target, slots).await?;
        let pass = &Pass {
            replicas: self,
            target: &target,
            term,
            fence: &fence,
            permit: &permit,
            slots,
            is_urgent: urgent,
            until: Instant::now() + COPY_TIME_MAX,
        };
        let copies = stream::iter(work).map(|(subject, base)| pass.copy_subject(subject, base));
        let outcomes: Vec<_> = copies.buffer_unordered(COPIES_MAX).collect().await;
        let mut progress = CopyProgress::default();
        for outcome in outcomes {
            match outcome? {
                Outcome::Copied(pieces) => progress.copied += u64::from(pieces),
                Outcome::Unfinished => progress.remaining += 1,
            }
        }
        // The status may not show the last copy yet.
        progress.upto = target.applied().map_or(0, |applied| applied.index);
        Ok(progress)
    }

    /// Returns the subjects that are missing, outdated or surplus in the target. An outdated one has the source index of its copy.
    async fn differing(
        &self,
        group: &Group<MailMachine>,
        slots: &SlotMove,
    ) -> Result<Vec<(Subject, Option<u64>)>, StoreError> {
        let there = self.at_slot_leader(slots.from, |source| async move {
            source.slot_subjects(slots.from, slots.slots.clone()).await
        });
        let there = there.await?;
        let moving = slots.moving;
        let here = self.subjects_in(group, slots.slots.clone(), move |rows| {
            let arrival = read::arrival(rows)?.filter(|arrival| arrival.move_id == moving);
            let exists = read::exists(rows)?;
            // A complete copy of an empty subject leaves only its progress, which is neither a surplus nor a base for changes.
            let complete = arrival.filter(|arrival| arrival.complete && exists);
            let has_rows = exists || arrival.is_some_and(|arrival| !arrival.complete);
            Ok((complete.map(|arrival| arrival.source_index), has_rows))
        });
        let here = here.await?.into_iter();
        let mut here: BTreeMap<Subject, (Option<u64>, bool)> =
            here.map(|(subject, _, found)| (subject, found)).collect();
        let mut differing = Vec::new();
        for listed in there {
            let copied = here.remove(&listed.subject).and_then(|(index, _)| index);
            if copied != Some(listed.index) {
                differing.push((listed.subject, copied));
            }
        }
        let surplus = here.into_iter().filter(|(_, (_, has_rows))| *has_rows);
        differing.extend(surplus.map(|(subject, _)| (subject, None)));
        // The first copies come first, or busy subjects could use up every pass.
        differing.sort_by_key(|(_, copied)| copied.is_some());
        Ok(differing)
    }
}

impl Pass<'_> {
    /// Copies a subject, or what has changed in it since the copy of the index `base`, until the time is up.
    async fn copy_subject(&self, subject: Subject, base: Option<u64>) -> Result<Outcome, StoreError> {
        if Instant::now() >= self.until {
            return Ok(Outcome::Unfinished);
        }
        let cursors = &self.replicas.slot_work().cursors;
        let key = (self.slots.to, subject.clone());
        let paused = cursors.lock().remove(&key);
        let paused = paused.filter(|cursor| cursor.moving == self.slots.moving);
        // The chunks of an earlier call may be from before the source was frozen.
        let mut is_exact = paused.is_none();
        let mut cursor = paused.unwrap_or_else(|| self.new_cursor(base));
        loop {
            let read = self.read(&subject, &cursor).await?;
            let index = read.index.unwrap_or(0);
            if cursor.next_piece == 0 {
                cursor.source_index = index;
                if !read.amends {
                    cursor.base = None;
                }
                if base.is_some() && !read.amends {
                    tracing::debug!(
                        ?subject,
                        "the source does not know what has changed; copying all rows again"
                    );
                }
            }
            let has_changed = index != cursor.source_index;
            if read.amends != cursor.base.is_some() {
                return Ok(Outcome::Unfinished);
            }
            is_exact &= !(has_changed && self.is_urgent);
            let is_last = read.is_last;
            if !self.install(&subject, &mut cursor, read).await? || (is_last && !is_exact) {
                return Ok(Outcome::Unfinished);
            }
            if is_last {
                return Ok(Outcome::Copied(cursor.next_piece));
            }
            if Instant::now() >= self.until {
                cursors.lock().insert(key, cursor);
                return Ok(Outcome::Unfinished);
            }
        }
    }

    fn new_cursor(&self, base: Option<u64>) -> Cursor {
        Cursor {
            moving: self.slots.moving,
            copy: self.replicas.slot_work().new_copy(self.term),
            next_piece: 0,
            after: None,
            source_index: 0,
            base,
        }
    }

    async fn read(&self, subject: &Subject, cursor: &Cursor) -> Result<SubjectRows, StoreError> {
        let from = self.slots.from;
        let moving = Some(self.slots.moving);
        let read = self.replicas.at_slot_leader(from, |source| async move {
            source.subject_rows(from, subject.clone(), cursor.after.clone(), moving, cursor.base).await
        });
        let read = read.await?;
        if !self.is_urgent {
            let bytes = read.rows.iter().map(|(key, value)| key.len() + value.len());
            self.replicas.throttle_fetch(bytes.sum::<usize>() as u64).await;
        }
        Ok(read)
    }

    /// Commits a chunk, and advances the cursor. Returns `false` if another copy has interfered.
    async fn install(
        &self,
        subject: &Subject,
        cursor: &mut Cursor,
        read: SubjectRows,
    ) -> Result<bool, StoreError> {
        cursor.after = read.rows.last().map(|(key, _)| key).max(read.removed.last()).cloned();
        let mut removed = read.removed;
        removed.retain(|key| mailstore_engine::rows::is_copied(key));
        let pieces = into_chunks(read.rows);
        let count = pieces.len();
        for (rows, number) in pieces.into_iter().zip(1..) {
            let piece = InstallRows {
                move_id: cursor.moving,
                copy: cursor.copy,
                source_index: cursor.source_index,
                piece: cursor.next_piece,
                last: read.is_last && number == count,
                rows,
                amends: cursor.base.map(|base| Amendment { base, removed: std::mem::take(&mut removed) }),
                is_ordered: true,
            };
            // The first chunk of a whole copy only gets `SlotStep` when the slot is not arriving.
            let may_be_overtaken = cursor.next_piece > 0 || cursor.base.is_some();
            let install = Command::Rows(RowsCommand::Install(piece));
            let commit = self.replicas.commit_in_term(self.target, Some(self.term), subject.clone(), install);
            let Some(committed) = self.fence.admit(self.permit, Box::pin(commit)).await else {
                tracing::debug!(?subject, "dropping a chunk that was read before the source froze");
                return Ok(false);
            };
            match committed {
                Ok(_) => cursor.next_piece += 1,
                Err(StoreError::Rejected(Rejection::SlotStep)) if may_be_overtaken => return Ok(false),
                Err(StoreError::Rejected(Rejection::DecisionConflict)) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}
