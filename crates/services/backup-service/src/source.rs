//! A group's local replica as a backup source.

use async_trait::async_trait;
use backup::{Committed, Position, Source, SubjectState};
use bytes::Bytes;
use consensus::{CallCost, LogPosition};
use mailstore::command::Subject;
use mailstore::domain::Domain;
use mailstore::log_tail::Logged;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::is_not_here;
use throttle::{DiskJob, DiskPace};

use crate::agent::BackupAgent;

/// The group whose runs list the API tokens. Every cluster has it.
pub(crate) const TOKEN_GROUP: GroupId = GroupId(1);

/// Sorts after every key.
const AFTER_ALL_KEYS: [u8; 1] = [u8::MAX];

pub(crate) struct GroupSource<'a> {
    agent: &'a BackupAgent,
    group: GroupId,
    pace: DiskPace,
}

impl BackupAgent {
    /// Returns a source that never pauses, as the log's backup needs it.
    pub(crate) fn source(&self, group: GroupId) -> GroupSource<'_> {
        self.source_as(group, None)
    }

    /// Returns a source that yields the disk to users.
    pub(crate) fn paced_source(&self, group: GroupId) -> GroupSource<'_> {
        self.source_as(group, Some(DiskJob::Backup))
    }

    fn source_as(&self, group: GroupId, job: Option<DiskJob>) -> GroupSource<'_> {
        GroupSource { agent: self, group, pace: self.store.content_store().pacer().pace(job) }
    }
}

impl GroupSource<'_> {
    async fn read_body(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        let store = self.agent.store.clone();
        let group = self.group;
        let pace = self.pace.clone();
        pace.ready().await;
        // Backups have their own thread, and most bodies are read faster than another thread can be woken.
        self.agent
            .pool
            .run_as(CallCost::Short, move || pace.step(|| store.content_store().read_as_stored(group, blob)))
            .await?
    }

    /// Reads a body that is missing here from its pack, or else from another replica.
    async fn fetch_body(&self, account: AccountId, blob: BlobId) -> Result<Bytes, StoreError> {
        let store = &self.agent.store;
        match store.read_offloaded(self.group, account, blob).await {
            Ok(Some(body)) => return Ok(body),
            Err(error) if !is_not_here(&error) => return Err(error),
            Ok(None) | Err(_) => {}
        }
        store.content_store().repair(self.group, blob).await?;
        self.read_body(blob).await
    }

    /// Queries a subject's local rows. Returns `None` if another group owns it or it is being moved.
    async fn query<T: Send + 'static>(
        &self,
        effort: CallCost,
        subject: &Subject,
        read_rows: fn(&dyn ReadRows) -> Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        let query = self.agent.store.query_local(effort, self.group, subject.clone(), read_rows);
        match self.pace.query(query).await {
            Err(error) if is_not_here(&error) => Ok(None),
            result => result.map(Some),
        }
    }
}

#[async_trait]
impl Source for GroupSource<'_> {
    async fn position(&self) -> Result<Position, StoreError> {
        self.agent.replicas.check_unfenced()?;
        if self.agent.has_yielded() {
            return Err(StoreError::unavailable("a copy of this cluster uses the backup"));
        }
        let applied = self.agent.store.replication().applied(self.group);
        let LogPosition { term, index } =
            applied.ok_or(StoreError::unavailable("no replica is running on this node"))?;
        Ok(Position { term, index })
    }

    async fn entries(&self, after: Position, bytes_max: usize) -> Result<Option<Vec<Committed>>, StoreError> {
        let Position { term, index } = after;
        let replication = self.agent.store.replication();
        let read = replication.applied_after(self.group, LogPosition { term, index }, bytes_max);
        let committed =
            |(LogPosition { term, index }, entry)| Committed { at: Position { term, index }, entry };
        Ok(read.await?.map(|entries| entries.into_iter().map(committed).collect()))
    }

    async fn logged(&self, index: u64) -> Logged {
        self.agent.replicas.logged(self.group, index).await
    }

    async fn accounts(&self, after: Option<AccountId>) -> Result<Vec<AccountId>, StoreError> {
        self.agent.store.accounts_after(self.group, after).await
    }

    async fn domains(&self) -> Result<Vec<Domain>, StoreError> {
        self.agent.store.local_domains(self.group).await
    }

    fn api_token_names(&self) -> Vec<String> {
        if self.group != TOKEN_GROUP {
            return Vec::new();
        }
        let Some(topology) = self.agent.replicas.topology_cache().get() else {
            return Vec::new();
        };
        let now = self.now();
        topology
            .api_tokens
            .values()
            .filter(|token| token.expires > now)
            .map(|token| token.name.clone())
            .collect()
    }

    async fn rows(&self, subject: Subject, known: Option<u64>) -> Result<SubjectState, StoreError> {
        if known.is_some() {
            // Most accounts are unchanged, so only one row is read.
            let index = self.query(CallCost::Short, &subject, index_of).await?;
            if index.flatten() == known {
                return Ok(SubjectState::Unchanged);
            }
        }
        let copied = self.query(CallCost::Long, &subject, copied).await?.flatten();
        Ok(copied.map_or(SubjectState::Gone, |(index, rows)| SubjectState::Rows { index, rows }))
    }

    async fn body(&self, account: AccountId, blob: BlobId) -> Result<Bytes, StoreError> {
        let read = match self.read_body(blob).await {
            Err(StoreError::ContentUnavailable) => self.fetch_body(account, blob).await,
            read => read,
        };
        if let Ok(body) = &read {
            self.agent.rate_limiter.consume(body.len() as u64).await;
        }
        read
    }

    fn last_group(&self) -> Option<GroupId> {
        self.agent.last_group()
    }

    fn retired_groups(&self) -> Vec<GroupId> {
        let known = self.agent.replicas.topology_cache().get();
        known.map_or_else(Vec::new, |known| known.layout.retired.iter().copied().collect())
    }

    fn now(&self) -> Timestamp {
        self.agent.store.steady_now()
    }
}

fn index_of(rows: &dyn ReadRows) -> Result<Option<u64>, StoreError> {
    read::applied_index(rows).map_err(StoreError::from)
}

/// The entry that last changed a subject, and its rows.
type Copied = (u64, Vec<(Bytes, Bytes)>);

fn copied(rows: &dyn ReadRows) -> Result<Option<Copied>, StoreError> {
    let Some(index) = index_of(rows)? else {
        return Ok(None);
    };
    let mut all = Vec::new();
    let scanned = rows.scan(&[], &AFTER_ALL_KEYS, &mut |key, value| {
        if !mailstore_engine::rows::is_of_history(key) {
            all.push((Bytes::copy_from_slice(key), value.clone()));
        }
        true
    });
    scanned.map_err(|error| StoreError::Internal(error.to_string()))?;
    Ok(Some((index, all)))
}
