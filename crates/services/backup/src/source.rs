//! The data source of a backup.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::command::{Entry, Subject};
use mailstore::domain::Domain;
use mailstore::log_tail::Logged;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};

use crate::names::Position;

/// One replica of a group. Data is read locally, bypassing the path that serves clients.
#[async_trait]
pub trait Source: Send + Sync {
    /// Returns the position of the last applied entry.
    ///
    /// # Errors
    /// When the replica is not running on this node.
    async fn position(&self) -> Result<Position, StoreError>;

    /// Returns up to about `bytes_max` bytes of committed entries after a position, in order, and at least one if there
    /// are any. Returns `None` if the log does not continue from there, because it was purged or has a different entry
    /// at that position.
    async fn entries(&self, after: Position, bytes_max: usize) -> Result<Option<Vec<Committed>>, StoreError>;

    /// Returns what the replica has committed at an index.
    async fn logged(&self, index: u64) -> Logged;

    /// Returns the next page of accounts after `after`, in ascending order; empty at the end.
    async fn accounts(&self, after: Option<AccountId>) -> Result<Vec<AccountId>, StoreError>;

    /// Returns the group's domains.
    async fn domains(&self) -> Result<Vec<Domain>, StoreError>;

    /// Returns the names of the cluster's valid API tokens, so that a restore can list them. Only one group saves them.
    fn api_token_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns a consistent snapshot of the rows of an account or the header, unless `known` is the index of their last
    /// change.
    async fn rows(&self, subject: Subject, known: Option<u64>) -> Result<SubjectState, StoreError>;

    /// Returns a body that an account references.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] when no replica has it, or when it cannot be read now.
    async fn body(&self, account: AccountId, blob: BlobId) -> Result<Bytes, StoreError>;

    /// Returns the cluster's highest group, for the manifest. While it is unknown, no manifest is written.
    fn last_group(&self) -> Option<GroupId>;

    /// Returns the groups that were removed before they had any account, and that a backup therefore need not have.
    fn retired_groups(&self) -> Vec<GroupId>;

    /// Returns the current time from the clock that timestamps entries.
    fn now(&self) -> Timestamp;
}

/// A committed entry.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The entry's log position.
    pub at: Position,
    /// The state change; `None` for entries that concern only the group itself.
    pub entry: Option<Entry>,
}

/// The rows of an account or of the header.
#[derive(Clone, Debug)]
pub enum SubjectState {
    /// The rows have not changed since the known index.
    Unchanged,
    /// There are none, or another group owns the account.
    Gone,
    /// The current rows, sorted by key.
    Rows {
        /// The entry that last changed them.
        index: u64,
        /// Keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
}
