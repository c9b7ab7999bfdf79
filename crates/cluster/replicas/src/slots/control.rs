//! Serves the slot mover's requests on a node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use consensus::{Follower, Group, MailMachine, Subject as SubjectName, mail_subject, subject_of};
use mailstore::command::{Command, Entry, Subject};
use mailstore::slots::{MoveId, RowsCommand, SlotCommand, SlotSet, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Reply, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use rpc::{ContentProgress, CopyProgress, FetchPurpose, SlotControl, SlotMove, SlotSubject, SubjectRows};
use tokio::time::Instant;

use crate::replicas::Replicas;

/// Maximum bytes of rows per response. A subject within this size is read atomically.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Time budget of one call for clearing slots.
const CLEAR_TIME_MAX: Duration = Duration::from_secs(2);

impl Replicas {
    /// Returns the local replica after a read barrier, if it leads its group.
    pub(super) async fn leading(&self, id: GroupId) -> Result<Arc<Group<MailMachine>>, StoreError> {
        let group = self.group(id)?;
        let barrier = group.read_barrier().await;
        barrier.map_err(|error| self.store_error(&error))?;
        Ok(group)
    }

    /// Commits a command that does not depend on the time.
    pub(crate) async fn commit(
        &self,
        group: &Group<MailMachine>,
        subject: Subject,
        command: Command,
    ) -> Result<Reply, StoreError> {
        self.commit_in_term(group, None, subject, command).await
    }

    /// Like [`commit`](Self::commit), but only as the leader of `term`, if one is given.
    pub(super) async fn commit_in_term(
        &self,
        group: &Group<MailMachine>,
        term: Option<u64>,
        subject: Subject,
        command: Command,
    ) -> Result<Reply, StoreError> {
        let entry = Entry {
            subject,
            request: None,
            time: Timestamp(0),
            command,
            inline_blobs: Vec::new(),
            policy: None,
        };
        let committed = group.propose_in(term, group.machine().encode(&entry)).await;
        let committed = committed.map_err(|error| self.store_error(&error))?;
        committed.reply.map_err(StoreError::from)
    }

    /// Lists the subjects in the slots, each with the result of a query over its rows.
    pub(super) async fn subjects_in<T, Q>(
        &self,
        group: &Group<MailMachine>,
        slots: SlotSet,
        query: Q,
    ) -> Result<Vec<(Subject, u64, T)>, StoreError>
    where
        T: Send + 'static,
        Q: Fn(&dyn ReadRows) -> Result<T, TableError> + Send + 'static,
    {
        // Each pass of a move lists the subjects, even if none has changed.
        group.keep_changes();
        let wanted = move |name: &SubjectName| slot_of(name).is_some_and(|slot| slots.contains(slot));
        let found = group.subjects_where(wanted, move |rows| query(rows)).await;
        let found = found.map_err(|error| self.store_error(&error))?;
        let subjects = found.into_iter().filter_map(|(name, index, result)| {
            let subject = subject_of(&name)?;
            Some(result.map(|result| (subject, index, result)))
        });
        subjects.collect::<Result<_, TableError>>().map_err(StoreError::from)
    }

    /// Deletes all rows of a subject in batches. A rejection does not undo earlier batches.
    async fn clear(&self, group: &Group<MailMachine>, subject: &Subject) -> Result<(), StoreError> {
        loop {
            let remove = Command::Rows(RowsCommand::Remove);
            let reply = self.commit(group, subject.clone(), remove).await?;
            if reply != (Reply::RowsRemoved { more: true }) {
                return Ok(());
            }
        }
    }
}

fn slot_of(name: &SubjectName) -> Option<mailstore::Slot> {
    subject_of(name)?.slot()
}

#[async_trait]
impl SlotControl for Replicas {
    async fn take_slot_step(&self, group: GroupId, command: SlotCommand) -> Result<(), StoreError> {
        let group = self.group(group)?;
        let ends_copy = !matches!(command.step, SlotStep::Accept { .. } | SlotStep::Freeze { .. });
        self.commit(&group, Subject::Header, Command::Slots(command)).await?;
        if ends_copy {
            group.forget_changes();
            self.slot_work().end_copy(group.id());
        }
        Ok(())
    }

    async fn slot_subjects(&self, group: GroupId, slots: SlotSet) -> Result<Vec<SlotSubject>, StoreError> {
        let group = self.leading(group).await?;
        self.slot_work().note_departure(group.id(), &slots);
        let found = self.subjects_in(&group, slots, |rows| read::exists(rows)).await?;
        let there = found.into_iter().filter(|(_, _, exists)| *exists);
        Ok(there.map(|(subject, index, _)| SlotSubject { subject, index }).collect())
    }

    async fn subject_rows(
        &self,
        group: GroupId,
        subject: Subject,
        after: Option<Bytes>,
        moving: Option<MoveId>,
        since: Option<u64>,
    ) -> Result<SubjectRows, StoreError> {
        let group = self.leading(group).await?;
        let subject = mail_subject(&subject);
        let chunk = match moving {
            Some(MoveId(id)) => {
                group.changed_chunk(subject, Follower { id, since }, after, RESPONSE_BYTES_MAX).await
            }
            None => group.subject_chunk(subject, after, RESPONSE_BYTES_MAX).await,
        };
        let chunk = chunk.map_err(|error| self.store_error(&error))?;
        Ok(SubjectRows {
            index: chunk.index,
            rows: chunk.rows,
            is_last: chunk.is_last,
            amends: chunk.amends,
            removed: chunk.removed,
        })
    }

    async fn copy_slots(&self, slots: SlotMove, urgent: bool) -> Result<CopyProgress, StoreError> {
        self.copy_arriving(&slots, urgent).await
    }

    async fn fetch_slot_content(
        &self,
        slots: SlotMove,
        upto: u64,
        may_yield: bool,
    ) -> Result<ContentProgress, StoreError> {
        let purpose = if may_yield { FetchPurpose::Move } else { FetchPurpose::Urgent };
        self.fetch_arriving(&slots, upto, purpose).await
    }

    async fn clear_slots(&self, group: GroupId, slots: SlotSet) -> Result<bool, StoreError> {
        let until = Instant::now() + CLEAR_TIME_MAX;
        let group = self.leading(group).await?;
        let has_rows = |rows: &dyn ReadRows| Ok(read::exists(rows)? || read::arrival(rows)?.is_some());
        for (subject, _, has_rows) in self.subjects_in(&group, slots, has_rows).await? {
            if has_rows {
                if Instant::now() >= until {
                    return Ok(false);
                }
                self.clear(&group, &subject).await?;
            }
        }
        Ok(true)
    }
}
