//! A node's offloading, and its access to the rows and the bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use account_store::{AccountStore, Owner};
use bytes::Bytes;
use consensus::CallCost;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::offload::{PackCommand, PackId};
use mailstore::{AccountId, GroupId, StoreError, TableError};
use mailstore_engine::rows::ReadRows;
use packs::{BucketError, ObjectName};
use parking_lot::Mutex;
use throttle::Pacer;

use crate::error::OffloadError;
use crate::options::OffloadOptions;
use crate::scrub::SavedBodies;
use crate::survey::GroupState;

/// Time limit of a request.
const REQUEST_TIME: Duration = Duration::from_secs(300);

/// A node's offloading.
pub struct Offloader {
    pub(crate) store: AccountStore,
    pub(crate) options: OffloadOptions,
    pub(crate) backup: Box<dyn SavedBodies>,
    /// How long the nodes keep a body that nothing references.
    pub(crate) blob_grace: Duration,
    pub(crate) rate: Pacer,
    /// Held during the work on an account, so that two runs do not pack the same bodies, and one pack is in memory.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) state: Mutex<State>,
}

/// What a node remembers. A restart or a new leader finds it out again.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) groups: BTreeMap<GroupId, GroupState>,
    /// Packs that could not be repaired. Every run tries again.
    pub(crate) damaged: BTreeSet<(AccountId, PackId)>,
    /// Nodes that found the claim when they last responded.
    pub(crate) confirmed: BTreeSet<String>,
    /// Why the claim was not renewed, on the leader of group 0.
    pub(crate) claim_failure: Option<OffloadError>,
    pub(crate) failures: u64,
    /// Why offloading frees no more of this node's disk, which is short of space.
    pub(crate) stalled_by: Option<String>,
}

impl Offloader {
    /// Creates an offloader, which does nothing yet.
    #[must_use]
    pub fn new(
        store: AccountStore,
        options: OffloadOptions,
        backup: Box<dyn SavedBodies>,
        blob_grace: Duration,
    ) -> Self {
        let rate = Pacer::new(options.bytes_per_second_max);
        Self {
            store,
            options,
            backup,
            blob_grace,
            rate,
            turn: tokio::sync::Mutex::default(),
            state: Mutex::default(),
        }
    }

    /// Queries this replica's rows, which may be stale.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        owner: Owner,
        query: impl FnOnce(&dyn ReadRows) -> Result<T, TableError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let Owner { group, account } = owner;
        let query = |rows: &dyn ReadRows| Ok(query(rows)?);
        self.store.query_local(CallCost::Long, group, Subject::Account(account), query).await
    }

    pub(crate) async fn change(&self, account: AccountId, command: PackCommand) -> Result<(), StoreError> {
        let command = Command::Account(AccountCommand::Pack(command));
        self.store.propose_for(Subject::Account(account), None, command).await.map(drop)
    }

    pub(crate) async fn put(&self, name: ObjectName, object: Bytes) -> Result<(), OffloadError> {
        self.pace(name, object.len() as u64).await;
        self.request(self.options.tier.bucket.put(name, object)).await
    }

    pub(crate) async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes, OffloadError> {
        self.pace(name, range.end - range.start).await;
        self.request(self.options.tier.bucket.get(name, range)).await
    }

    async fn pace(&self, name: ObjectName, bytes: u64) {
        if matches!(name, ObjectName::Pack(..)) {
            self.rate.consume(bytes).await;
        }
    }

    pub(crate) async fn request<T>(
        &self,
        request: impl Future<Output = Result<T, BucketError>>,
    ) -> Result<T, OffloadError> {
        let response = tokio::time::timeout(REQUEST_TIME, request).await;
        Ok(response.unwrap_or_else(|_| Err(BucketError::Failed("the request timed out".to_owned())))?)
    }
}
