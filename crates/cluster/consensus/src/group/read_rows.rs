//! Reads a replica's rows, in chunks for copying or together with the group's header.

use std::ops::Bound;

use bytes::Bytes;
use kv::View;

use super::Group;
use crate::machine::{Machine, Subject};
use crate::tables::{self, GroupTables, SubjectRows};
use crate::{CallCost, Error, Result};

/// Subjects scanned per view. An open view blocks writes to the tables.
const SUBJECTS_PER_VIEW: usize = 256;
/// Maximum size of the keys in a chunk of changes, so that its deletions fit into one entry beside its rows.
const CHANGED_KEY_BYTES_MAX: usize = 64 * 1024;

/// What a reader that follows the changes of a subject has of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Follower {
    /// Identifies the reader. A replica notes changes for one at a time.
    pub id: u64,
    /// The subject's last-modified index when it last read it.
    pub since: Option<u64>,
}

/// A consistent chunk of a subject's rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SubjectChunk {
    /// The entry that last changed the subject; `None` when no entry has.
    pub index: Option<u64>,
    /// Keys and values, ascending.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether this is the last chunk.
    pub is_last: bool,
    /// Whether the chunk has only rows that have changed.
    pub amends: bool,
    /// The keys of the rows that have been deleted, ascending.
    pub removed: Vec<Bytes>,
}

impl<M: Machine> Group<M> {
    /// Runs a query on the rows of the header and of one subject, both as of the same boundary between two batches of
    /// entries. Call [`Group::read_barrier`] first for a linearizable read.
    pub async fn read_with_header<T, F>(&self, subject: Subject, cost: CallCost, query: F) -> Result<T>
    where
        T: Send + 'static,
        F: FnOnce(&SubjectRows<'_>, &SubjectRows<'_>) -> T + Send + 'static,
    {
        self.with_view(cost, move |view| run_query(view, &subject, query)).await
    }

    /// Like [`read_with_header`](Self::read_with_header), but blocks the calling thread.
    pub fn read_blocking<T, F>(&self, subject: &Subject, query: F) -> Result<T>
    where
        F: FnOnce(&SubjectRows<'_>, &SubjectRows<'_>) -> T,
    {
        let tables = self.machine.applier.share_tables();
        self.fail_if_shard_lost(in_view(&tables, |view| run_query(view, subject, query)))
    }

    /// Returns up to about `bytes_max` bytes of a subject's rows after the key `after`. Chunks with the same
    /// last-modified index belong to the same state of the subject.
    pub async fn subject_chunk(
        &self,
        subject: Subject,
        after: Option<Bytes>,
        bytes_max: usize,
    ) -> Result<SubjectChunk> {
        self.with_view(CallCost::Long, move |view| {
            let index = tables::subject_index_in(view, &subject)?;
            chunk_of_all(index, &SubjectRows::reading(view, &subject), after.as_ref(), bytes_max)
        })
        .await
    }

    /// Like [`subject_chunk`](Self::subject_chunk), but returns only what has changed since the follower's last read, if that is known.
    pub async fn changed_chunk(
        &self,
        subject: Subject,
        follower: Follower,
        after: Option<Bytes>,
        bytes_max: usize,
    ) -> Result<SubjectChunk> {
        let read = move |index, rows: &SubjectRows<'_>, changed: Option<&[Bytes]>| match changed {
            Some(keys) => {
                let first = keys.partition_point(|key| Some(key) <= after.as_ref());
                chunk_of_keys(index, rows, &keys[first..], bytes_max)
            }
            None => chunk_of_all(index, rows, after.as_ref(), bytes_max),
        };
        self.read_changes(subject, follower, read).await?
    }

    /// Runs a query on a subject's last-modified index, its rows, and the keys that have changed since the follower's last read, if
    /// those are known. From then on, the replica notes the subject's changes.
    pub async fn read_changes<T, F>(&self, subject: Subject, follower: Follower, query: F) -> Result<T>
    where
        T: Send + 'static,
        F: FnOnce(Option<u64>, &SubjectRows<'_>, Option<&[Bytes]>) -> T + Send + 'static,
    {
        let tables = self.machine.applier.share_tables();
        let read = move || {
            tables.follow_changes(follower.id, &subject)?;
            in_view(&tables, |view| {
                let index = tables::subject_index_in(view, &subject)?;
                // After the view has been opened, so that the keys include all changes that it shows.
                let since = follower.since.filter(|since| Some(*since) <= index);
                let changed = since.and_then(|since| tables.changed_keys(&subject, since));
                run_query(view, &subject, |_, rows| query(index, rows, changed.as_deref()))
            })
        };
        self.fail_if_shard_lost(self.machine.blocking.run(read).await?)
    }

    /// Keeps the notes of changes, which otherwise expire ten minutes after their last use.
    pub fn keep_changes(&self) {
        self.machine.applier.tables().keep_changes();
    }

    /// Stops noting changes.
    pub fn forget_changes(&self) {
        self.machine.applier.tables().forget_changes();
    }

    /// Returns the subjects selected by `wanted`, excluding the header, each with its last-modified index and the
    /// result of a query on its rows. Each subject is read consistently, but not all at the same point in time: a
    /// single view over all of them could block entries and other queries for too long.
    pub async fn subjects_where<T, W, Q>(&self, wanted: W, query: Q) -> Result<Vec<(Subject, u64, T)>>
    where
        T: Send + 'static,
        W: Fn(&Subject) -> bool + Send + 'static,
        Q: Fn(&SubjectRows<'_>) -> T + Send + 'static,
    {
        let mut results = Vec::new();
        let mut next = Some(Subject::header());
        let mut wanted = wanted;
        let mut query = query;
        while let Some(after) = next {
            let tables = self.machine.applier.share_tables();
            let list = move || (tables.subjects_after(&after, SUBJECTS_PER_VIEW, &wanted), wanted);
            let (listed, subjects);
            (listed, wanted) = self.machine.blocking.run(list).await?;
            (subjects, next) = self.fail_if_shard_lost(listed.map_err(Error::from))?;
            for subjects in subjects.chunks(SUBJECTS_PER_VIEW).map(<[Subject]>::to_vec) {
                let ask = move |view: &dyn View| Ok((query_each(view, subjects, &query)?, query));
                let page;
                (page, query) = self.with_view(CallCost::Long, ask).await?;
                results.extend(page);
            }
        }
        Ok(results)
    }

    async fn with_view<T, F>(&self, cost: CallCost, ask: F) -> Result<T>
    where
        T: Send + 'static,
        F: FnOnce(&dyn View) -> Result<T> + Send + 'static,
    {
        let tables = self.machine.applier.share_tables();
        let ask = move || in_view(&tables, ask);
        self.fail_if_shard_lost(self.machine.blocking.run_as(cost, ask).await?)
    }

    /// Fails the replica if a result shows that its shard is lost.
    fn fail_if_shard_lost<T>(&self, result: Result<T>) -> Result<T> {
        result.inspect_err(|error| {
            if error.lost_shard().is_some() {
                // openraft would notice only when it applies the next entry, which may never come.
                drop(self.machine.applier.fail(error.clone()));
            }
        })
    }
}

fn chunk_of_all(
    index: Option<u64>,
    rows: &SubjectRows<'_>,
    after: Option<&Bytes>,
    bytes_max: usize,
) -> Result<SubjectChunk> {
    let mut chunk = SubjectChunk { index, is_last: true, ..SubjectChunk::default() };
    let mut bytes = 0;
    let from = after.map_or(Bound::Unbounded, |key| Bound::Excluded(&key[..]));
    rows.scan(from, Bound::Unbounded, &mut |key, value| {
        chunk.is_last = bytes < bytes_max;
        if chunk.is_last {
            bytes += key.len() + value.len();
            chunk.rows.push((Bytes::copy_from_slice(key), value.clone()));
        }
        chunk.is_last
    })?;
    Ok(chunk)
}

fn chunk_of_keys(
    index: Option<u64>,
    rows: &SubjectRows<'_>,
    keys: &[Bytes],
    bytes_max: usize,
) -> Result<SubjectChunk> {
    let mut chunk = SubjectChunk { index, amends: true, ..SubjectChunk::default() };
    let mut key_bytes = 0;
    let mut value_bytes = 0;
    for key in keys {
        if key_bytes >= CHANGED_KEY_BYTES_MAX || value_bytes >= bytes_max {
            return Ok(chunk);
        }
        key_bytes += key.len();
        match rows.get(key)? {
            Some(value) => {
                value_bytes += value.len();
                chunk.rows.push((key.clone(), value));
            }
            None => chunk.removed.push(key.clone()),
        }
    }
    chunk.is_last = true;
    Ok(chunk)
}

/// Runs a closure on a consistent view of the tables.
fn in_view<T>(tables: &GroupTables, ask: impl FnOnce(&dyn View) -> Result<T>) -> Result<T> {
    let view = tables.table().view().map_err(Error::Tables)?;
    ask(&*view)
}

/// Runs a query on each of the subjects that a view has.
fn query_each<T>(
    view: &dyn View,
    subjects: Vec<Subject>,
    query: &dyn Fn(&SubjectRows<'_>) -> T,
) -> Result<Vec<(Subject, u64, T)>> {
    let mut results = Vec::with_capacity(subjects.len());
    for subject in subjects {
        if let Some(index) = tables::subject_index_in(view, &subject)? {
            let rows = SubjectRows::reading(view, &subject);
            let result = query(&rows);
            rows.take_failure().map_or(Ok(()), Err)?;
            results.push((subject, index, result));
        }
    }
    Ok(results)
}

/// Runs a query on the rows of the header and of a subject.
fn run_query<T>(
    view: &dyn View,
    subject: &Subject,
    query: impl FnOnce(&SubjectRows<'_>, &SubjectRows<'_>) -> T,
) -> Result<T> {
    let rows = SubjectRows::reading(view, subject);
    let header = rows.header();
    let result = query(&header, &rows);
    let failure = rows.take_failure().or(header.take_failure());
    failure.map_or(Ok(result), |failure| Err(Error::Tables(failure)))
}
