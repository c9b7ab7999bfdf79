//! The port through which the mail service uses the consensus layer.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use consensus::{CallCost, LogPosition, MailEntries};
use jobs::JobHealth;
use mailstore::address::AddressRecord;
use mailstore::command::{Entry, Subject};
use mailstore::ports::GroupStatus;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, BlobId, GroupId, Reply, StoreError, TableError};
use mailstore_engine::rows::{MemoryRows, ReadRows};
use tokio::sync::watch;
use topology::{FeatureLevel, Topology};

use crate::content::ReferencedBlobs;
use crate::slots::Departures;

/// A query over rows. The closure stores its own result.
pub type RowQuery = Box<dyn FnOnce(&dyn ReadRows) + Send>;

/// A predicate over an account's rows, such as whether it has pending work.
pub type AccountPredicate = fn(&dyn ReadRows) -> Result<bool, TableError>;

/// The term of each group, and whether this node leads it in that term.
pub type Leadership = BTreeMap<GroupId, (u64, bool)>;

/// The replicas of one node.
#[async_trait]
pub trait Replication: Send + Sync + 'static {
    /// Lists the groups with a replica on this node.
    fn groups(&self) -> Vec<GroupId>;

    /// Returns the outcomes of this node's periodic jobs.
    fn jobs(&self) -> &JobHealth;

    /// Returns whether this node believes that it leads the group.
    fn leads(&self, group: GroupId) -> bool;

    /// Returns the feature level that this node has persisted. It writes no entries in a newer format.
    fn feature_level(&self) -> FeatureLevel;

    /// Completes once that level is at least [`FeatureLevel::FLOOR`]. Before, the mail groups refuse all reads and proposals. Cancel-safe.
    async fn reach_floor(&self);

    /// Returns the newest topology seen, if any.
    fn known_topology(&self) -> Option<Arc<Topology>>;

    /// Returns a watch on the slots that are about to leave this node's groups. What is known of them only in memory must be committed soon.
    fn departures(&self) -> watch::Receiver<Departures>;

    /// Reads the topology linearizably; `None` before bootstrap.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`] unless this node leads group 0.
    async fn current_topology(&self) -> Result<Option<Topology>, StoreError>;

    /// Commits a command to the topology.
    ///
    /// # Errors
    /// As [`propose`](Self::propose) in group 0. A rejection is [`StoreError::Unavailable`].
    async fn propose_topology(&self, command: &topology::Command) -> Result<(), StoreError>;

    /// Returns whether this node leads a group, and knows that the log of every voter and learner has this entry.
    fn is_logged_everywhere(&self, group: GroupId, index: u64) -> bool;

    /// Waits for at most two seconds until the second site has everything that a group has committed, including the bodies, and returns
    /// whether it does. The group may be led elsewhere. Returns `false` at once if its standby is behind, and `true` if there is one site.
    async fn is_on_standby(&self, group: GroupId) -> bool;

    /// Returns whether so many other voters of a group are out of disk space that no quorum can store a message.
    async fn has_full_followers(&self, group: GroupId) -> bool;

    /// Commits an entry and returns the reply of `apply`. The entry is durable on a quorum when this returns.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`], [`StoreError::Rejected`], or [`StoreError::OutcomeUnknown`].
    async fn propose(&self, group: GroupId, entry: Entry) -> Result<Reply, StoreError>;

    /// Waits until this node has confirmed its leadership and applied everything committed before the call, so that
    /// subsequent reads are linearizable.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`] or [`StoreError::Unavailable`].
    async fn read_barrier(&self, group: GroupId) -> Result<(), StoreError>;

    /// Runs a query over one subject's rows. `effort` decides whether it runs inline or on a blocking thread.
    async fn query_rows(
        &self,
        group: GroupId,
        subject: &Subject,
        effort: CallCost,
        query: RowQuery,
    ) -> Result<(), StoreError>;

    /// As [`query_rows`](Self::query_rows), but calls the query once on the caller's thread. Blocks.
    fn query_rows_blocking(
        &self,
        group: GroupId,
        subject: &Subject,
        query: &mut dyn FnMut(&dyn ReadRows),
    ) -> Result<(), StoreError>;

    /// Lists up to `limit` accounts of the group after `after`, in ascending order.
    async fn accounts(
        &self,
        group: GroupId,
        after: Option<AccountId>,
        limit: usize,
    ) -> Result<Vec<AccountId>, StoreError>;

    /// Lists the domains of the group. Some may be removed, or belong to a slot that is moving.
    async fn domains(&self, group: GroupId) -> Result<Vec<Subject>, StoreError>;

    /// Lists the address records of the group.
    async fn addresses(&self, group: GroupId) -> Result<Vec<AddressRecord>, StoreError>;

    /// Lists the group's accounts whose rows match a predicate, optionally only in the given slots.
    async fn accounts_where(
        &self,
        group: GroupId,
        slots: Option<SlotSet>,
        query: AccountPredicate,
    ) -> Result<Vec<AccountId>, StoreError>;

    /// Returns the blobs that the group's rows reference, in a range of ids that starts after `after` and holds at most
    /// `count_max` of them. Every call reads all rows. Each account is read at a single point no older than what this
    /// replica knows to be committed.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] while the rows may be incomplete, and when they cannot be read.
    async fn referenced_blobs(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        count_max: usize,
    ) -> Result<ReferencedBlobs, StoreError>;

    /// Deletes the content of groups without a local replica: uploads that were in flight when the last one was
    /// removed.
    ///
    /// # Errors
    /// Disk errors; the next call deletes the rest.
    async fn remove_stray_content(&self) -> Result<(), StoreError>;

    /// Returns a group's last locally applied entry.
    fn applied(&self, group: GroupId) -> Option<LogPosition> {
        let _ = group;
        None
    }

    /// Returns about `bytes_max` of a group's applied entries after a position. `None` if the log does not continue
    /// from there.
    async fn applied_after(
        &self,
        _group: GroupId,
        _after: LogPosition,
        _bytes_max: usize,
    ) -> Result<Option<MailEntries>, StoreError> {
        Err(StoreError::unavailable("this storage has no log"))
    }

    /// Returns an account's rows as stored on its group's leader, which may be remote.
    ///
    /// # Errors
    /// When no leader responds.
    async fn rows_at_leader(&self, _group: GroupId, _account: AccountId) -> Result<MemoryRows, StoreError> {
        Err(StoreError::unavailable("this storage has no peers"))
    }

    /// Returns which groups this node leads with quorum contact. Called frequently.
    fn leadership(&self) -> Leadership;

    /// Returns the state of every replica that is not a standby.
    fn status(&self) -> Vec<GroupStatus>;
}
