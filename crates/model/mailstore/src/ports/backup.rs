//! The backup port: creating, listing, verifying and restoring backups.

use std::collections::BTreeSet;
use std::time::Duration;

pub use bytes::Bytes;

use super::declare::port;
pub use super::{AccountSelector, BoxStream};
use crate::address::Address;
use crate::domain::DomainName;
pub use crate::error::StoreError;
use crate::ids::Uid;
pub use crate::ids::{AccountId, ClusterId, GroupId, NodeId};
use crate::name::MailboxName;
use crate::slots::SlotSet;
use crate::time::{InternalDate, Timestamp};
use crate::uid_set::UidSet;
use crate::undelete::PointInTime;

/// Why a node refuses to begin a destination. The doctor recognizes the problem by this text.
pub const KEY_REQUIRED: &str =
    "this node encrypts its disk, so it begins no new backup without `backup.key_file`";

/// What the destination shows before a takeover.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObservedDestination {
    /// Whether the site that is believed to be lost writes there.
    pub is_in_use: bool,
    /// The last saved log index of each group.
    pub ends: Vec<(GroupId, u64)>,
}

/// A request to back up one or all accounts of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BackupRequest {
    /// The backup must reflect the state at this time or later.
    pub since: Timestamp,
    /// The account to back up; `None` for all.
    pub account: Option<AccountId>,
}

/// The progress of a backup request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupProgress {
    /// Whether the backup is complete.
    pub is_done: bool,
    /// The number of accounts processed.
    pub accounts: u64,
    /// Bytes of mail newly added to the backup.
    pub bytes: u64,
    /// Why the last attempt failed, or what the backup lacks. It will be retried.
    pub failure: Option<String>,
}

/// The contents of a backup destination.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupList {
    /// The cluster that was queried.
    pub cluster: ClusterId,
    /// The destination's backups, by group.
    pub groups: Vec<GroupBackups>,
    /// Other clusters with backups at the destination, such as a lost one.
    pub others: Vec<ClusterBackups>,
}

/// A cluster that has backups at a destination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterBackups {
    /// The cluster.
    pub cluster: ClusterId,
    /// The time of the cluster's latest backup.
    pub saved: Timestamp,
}

/// The backups of one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupBackups {
    /// The group.
    pub group: GroupId,
    /// The windows available for point-in-time recovery, oldest first.
    pub pitr_windows: Vec<(Timestamp, Timestamp)>,
    /// The times of other full backup runs, oldest first.
    pub states: Vec<Timestamp>,
    /// The number of accounts in the latest backup run.
    pub accounts: u64,
    /// The number of messages in those accounts.
    pub messages: u64,
    /// The size of the group's backup, in bytes.
    pub bytes: u64,
}

/// The accounts in the newest state of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SavedAccounts {
    /// The accounts' login addresses.
    pub addresses: Vec<Address>,
    /// The time of the last backed-up change; `None` if the backup has no state of the group.
    pub as_of: Option<Timestamp>,
}

/// A query for the backed-up state of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupQuery {
    /// The cluster whose backups are read; `None` for this one.
    pub from: Option<ClusterId>,
    /// The account, by its address at that time.
    pub account: AccountSelector,
    /// The point in time; `None` for the latest.
    pub at: Option<PointInTime>,
    /// The mailbox whose messages to list; `None` lists the mailboxes.
    pub mailbox: Option<MailboxName>,
}

/// An account as it appears in a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackedUpAccount {
    /// The account's login address at that time.
    pub address: Address,
    /// The time of the last backed-up change that is included.
    pub as_of: Timestamp,
    /// The account's mailboxes, or only the requested one, by name.
    pub mailboxes: Vec<BackedUpMailbox>,
    /// The newest messages of the requested mailbox, ascending by UID.
    pub messages: Vec<BackedUpMessage>,
    /// The files that could not be read, with the reason. If there are any, the state may be older than requested.
    pub damage: Vec<String>,
}

/// A mailbox as it appears in a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackedUpMailbox {
    /// The name.
    pub name: MailboxName,
    /// The number of messages.
    pub messages: u64,
    /// The messages' total size, in bytes.
    pub bytes: u64,
}

/// A message as it appears in a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackedUpMessage {
    /// The message's UID at that time.
    pub uid: Uid,
    /// INTERNALDATE.
    pub internal_date: InternalDate,
    /// The size, in bytes.
    pub size: u32,
    /// The sender, from the message header.
    pub sender: String,
    /// The message's subject.
    pub subject: String,
}

/// A problem found in a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupFault {
    /// A file is corrupt or missing.
    File {
        /// The name.
        name: String,
        /// What is wrong.
        detail: String,
        /// Whether every account can still be restored to every offered point in time.
        is_harmless: bool,
    },
    /// An account cannot be restored completely.
    Account {
        /// The account's login address at that time.
        address: Address,
        /// How many messages are known to be lost; `None` for all. Zero if the log has a gap whose content is unknown.
        messages: Option<u64>,
        /// The latest point in time that is affected; `None` for the newest state.
        at: Option<Timestamp>,
    },
}

/// A progress item from verifying a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VerifyStep {
    /// This many bytes have been read.
    Read(u64),
    /// A problem was found.
    Fault(BackupFault),
}

/// Selects the accounts to restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RestoreSelection {
    /// One account, by its address at that time, restored under its current address or another one.
    One(AccountSelector, Option<Address>),
    /// All accounts that no longer exist.
    Missing,
}

/// Where mail is restored in an account that is in use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoreDestination {
    /// Into mailboxes below `Restored`.
    Separate,
    /// Into its original mailboxes.
    Original,
}

/// A request to restore mail. Missing accounts are created, and messages that are already present are skipped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoreRequest {
    /// The cluster whose backups are read; `None` for this one.
    pub from: Option<ClusterId>,
    /// The saved cluster's number of groups, for a backup that does not record it.
    pub groups: Option<u32>,
    /// The accounts to restore.
    pub accounts: RestoreSelection,
    /// The point in time; `None` for the latest.
    pub at: Option<PointInTime>,
    /// Restricts the restore to this mailbox.
    pub mailbox: Option<MailboxName>,
    /// Restricts the restore to these original UIDs of that mailbox; empty for all.
    pub uids: UidSet,
    /// Where the mail is restored.
    pub destination: RestoreDestination,
    /// Whether to read the backup and report the totals without changing anything.
    pub is_dry_run: bool,
}

/// The progress of one account's restore, and finally its totals. Every message that was found is in exactly one of the
/// counts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RestoreProgress {
    /// The target account; `None` for failures whose accounts are unknown, such as a missing group.
    pub address: Option<Address>,
    /// The time of the last backed-up change that is included.
    pub as_of: Timestamp,
    /// Whether this is the last step of the account.
    pub is_done: bool,
    /// Messages that were stored.
    pub messages: u64,
    /// Messages that were already present.
    pub present: u64,
    /// Messages that were skipped because another account has the address.
    pub skipped: u64,
    /// Messages that are damaged or missing in the backup.
    pub lost: u64,
    /// Messages that the target account did not accept, or that an error kept from being tried.
    pub refused: u64,
    /// Messages that have not been tried yet.
    pub waiting: u64,
    /// What was not restored, with the reason.
    pub failures: Vec<String>,
    /// What a restore of this kind changes or leaves out by design.
    pub notes: Vec<String>,
    /// How far a restore of all accounts has come.
    pub outlook: Option<RestoreOutlook>,
    /// What a catch-up has changed, apart from storing messages.
    pub changes: Vec<String>,
    /// The changes of the abandoned history that a catch-up leaves to the operator.
    pub conflicts: Vec<String>,
}

/// A stage of a restore of all accounts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoreStage {
    /// The accounts are created.
    Accounts,
    /// The accounts' mail is stored.
    Mail,
}

/// The progress of the current stage of a restore of all accounts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestoreOutlook {
    /// The stage.
    pub stage: RestoreStage,
    /// The number of accounts that have passed it.
    pub done: u64,
    /// About how many have to.
    pub total: u64,
    /// The time that the rest takes at the rate so far.
    pub remaining: Option<Duration>,
}

/// The accounts of a saved group that one node takes through a stage, on behalf of the node that runs the restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoreShare {
    /// The administrator's request, with an absolute time.
    pub request: RestoreRequest,
    /// When the restore began.
    pub began: Timestamp,
    /// The stage.
    pub stage: RestoreStage,
    /// The group in the backup.
    pub group: GroupId,
    /// The time of the group's state. A node that finds an older one reads another copy of the backup.
    pub as_of: Timestamp,
    /// The slots of the accounts.
    pub slots: SlotSet,
    /// Accounts to leave out.
    pub except: BTreeSet<AccountId>,
}

/// A report on a [`RestoreShare`]. There is one at least every second.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShareStep {
    /// The progress of an account.
    Progress(RestoreProgress),
    /// There is nothing new.
    Running,
    /// The share is finished.
    Done(RestoreInventory),
}

/// What a restore has found in a backup while it created the accounts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RestoreInventory {
    /// Whether there is any account.
    pub has_accounts: bool,
    /// The number of accounts that lack mail here.
    pub missing_accounts: u64,
    /// The number of the accounts' messages.
    pub messages: u64,
    /// The domains that have settings, or an account that is not removed. Of the others, the backup does not tell whether they exist.
    pub domains: BTreeSet<DomainName>,
    /// The removed accounts.
    pub removed: BTreeSet<AccountId>,
    /// The names of API tokens.
    pub tokens: BTreeSet<String>,
    /// Whether an account or one of its aliases could not be created, although its address may be free.
    pub has_uncreated: bool,
}

impl RestoreInventory {
    /// Adds what another node has found.
    pub fn merge(&mut self, other: Self) {
        self.has_accounts |= other.has_accounts;
        self.missing_accounts += other.missing_accounts;
        self.messages += other.messages;
        self.domains.extend(other.domains);
        self.removed.extend(other.removed);
        self.tokens.extend(other.tokens);
        self.has_uncreated |= other.has_uncreated;
    }
}

port! {
    pub macro backup_calls in backup;

    /// Administrative operations on backups. Dropping a stream cancels the work; completed work is kept, and the next call
    /// resumes.
    pub trait Backups: Send + Sync {
        /// Backs up the current state of one or all accounts. Reports progress every second.
        ///
        /// # Errors
        /// [`Outage::NoBackups`](crate::Outage::NoBackups); the stream may end with an error as well.
        async fn back_up(&self, account: Option<&AccountSelector>)
            -> Result<BoxStream<Result<BackupProgress, StoreError>>, StoreError>;

        /// Lists the backups of this or another cluster, by group. With an account, lists only the groups that contain it.
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn backup_list(&self, from: Option<ClusterId>, account: Option<&AccountSelector>) -> Result<BackupList, StoreError>;

        /// Lists the accounts in the backup of one of this cluster's groups, which need not be running.
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn saved_accounts(&self, group: GroupId) -> Result<SavedAccounts, StoreError>;

        /// Watches for up to ten seconds whether one of these nodes answers at the destination, or one of these groups grows there.
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn observe_destination(&self, nodes: Vec<NodeId>, groups: Vec<GroupId>) -> Result<ObservedDestination, StoreError>;

        /// Queues outgoing mail from the two files that a salvage has written. Returns `false` if this cluster has had it.
        ///
        /// # Errors
        /// [`Rejection::NotPermitted`](crate::Rejection::NotPermitted) if the account is suspended or has another password.
        async fn queue_salvaged(&self, account: AccountId, envelope: Bytes, message: Bytes) -> Result<bool, StoreError>;

        /// Returns the backed-up state of an account.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount) when no backup has it, or as
        /// [`back_up`](Self::back_up).
        async fn backup_show(&self, query: &BackupQuery) -> Result<BackedUpAccount, StoreError>;

        /// Reads all backups of this or another cluster and reports the problems found. For `groups`, see
        /// [`RestoreRequest::groups`].
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn backup_verify(&self, from: Option<ClusterId>, groups: Option<u32>)
            -> Result<BoxStream<Result<VerifyStep, StoreError>>, StoreError>;

        /// Restores mail. A failure in one account does not stop the others.
        ///
        /// # Errors
        /// As [`backup_show`](Self::backup_show).
        async fn restore(&self, request: RestoreRequest) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError>;

        /// Applies the changes that a recovery or takeover has lost and the backup has. An account has a last step in each stage that
        /// concerns it.
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn backup_catch_up(&self, is_dry_run: bool) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError>;

        /// Stops waiting for the accounts of an unfinished catch-up or restore.
        async fn backup_give_up(&self) -> Result<(), StoreError>;

        /// Makes this cluster the writer of its backup, in place of any copy of it.
        ///
        /// # Errors
        /// As [`back_up`](Self::back_up).
        async fn backup_claim(&self) -> Result<(), StoreError>;
    }
}
