//! The administration port. Called by the gRPC admin service, and by nothing that faces mail clients.

pub use std::time::Duration;

pub use zeroize::Zeroizing;

pub use super::BoxStream;
use super::declare::port;
pub use super::offload::{OffloadProgress, OffloadTask};
use super::{ForwardingAdministration, ScriptAdministration, SupportAdministration, TenantAdministration};
pub use crate::account::{QuotaChange, QuotaLimits};
pub use crate::address::Address;
pub use crate::backend::BackendChange;
use crate::backend::BackendServer;
pub use crate::error::StoreError;
use crate::ids::Uid;
pub use crate::ids::{AccountId, GroupId, MailboxId, SessionId};
pub use crate::login::{AppPasswordName, LoginRules, ProtocolSwitch, Protocols, RulesChange};
pub use crate::mailbox::SpecialUse;
pub use crate::name::MailboxName;
pub use crate::query::{AccountInfo, MailboxTree};
pub use crate::reply::Restored;
pub use crate::time::Timestamp;
use crate::transfer::TransferKind;
pub use crate::transfer::TransferNumber;
pub use crate::undelete::{DeletedMail, DeletedQuery};

/// How an administrator identifies an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccountSelector {
    /// By login address.
    Address(Address),
    /// By id; the only way to identify a removed account whose address was reassigned.
    Id(AccountId),
}

/// A new password, as supplied by an administrator.
#[derive(Clone)]
pub enum SecretChange {
    /// In plain text; hashed with the configured scheme.
    Password(Zeroizing<String>),
    /// A precomputed hash in Dovecot or crypt(3) format: `{SSHA512}…`, `$6$…`.
    Hash(String),
}

impl SecretChange {
    /// Wraps a plaintext password, which is zeroised on drop.
    #[must_use]
    pub fn password(text: impl Into<String>) -> Self {
        Self::Password(Zeroizing::new(text.into()))
    }
}

impl std::fmt::Debug for SecretChange {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("SecretChange(redacted)")
    }
}

/// A new account.
#[derive(Clone, Debug)]
pub struct AccountAdd {
    /// The login address.
    pub address: Address,
    /// The account's password.
    pub secret: SecretChange,
    /// The quota limits; `None` uses the defaults of the domain and the site.
    pub limits: Option<QuotaLimits>,
    /// The login rules, in force from creation.
    pub login_rules: LoginRules,
    /// If set, repeating the call with the same address and key returns the same account and changes nothing.
    pub idempotency_key: Option<String>,
}

/// One session in the registry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SessionInfo {
    /// The session.
    pub session: SessionId,
    /// The session's account.
    pub account: AccountId,
    /// The account's address when the session was registered.
    pub address: Address,
    /// The protocol, such as `imap`.
    pub protocol: String,
    /// The client's address.
    pub peer: String,
    /// The proxy it came through.
    pub proxy: String,
    /// When the session started.
    pub since: Timestamp,
    /// The backend, if this is a passthrough session.
    pub backend: Option<BackendServer>,
    /// The master user who logged in, if it was not the owner.
    pub master: Option<Address>,
}

/// The leader of a group, as seen by one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LeaderStatus {
    /// This node.
    Local,
    /// Another node, by name.
    Remote(String),
    /// None is known.
    Unknown,
}

/// The state of one group's replica on a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    /// The group.
    pub group: GroupId,
    /// The group's leader.
    pub leader: LeaderStatus,
    /// Raft term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// Index of the last entry applied.
    pub applied_index: u64,
    /// Index of the last snapshot.
    pub snapshot_index: u64,
    /// The nodes of the voters.
    pub voters: Vec<String>,
}

/// The state of one storage node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeStatus {
    /// The node's name.
    pub node: String,
    /// Version of the binary.
    pub version: String,
    /// When the node started.
    pub started: Timestamp,
    /// The node's groups.
    pub groups: Vec<GroupStatus>,
    /// Disk space used by stored messages, in bytes.
    pub blob_bytes: u64,
    /// Free disk space, in bytes.
    pub disk_free_bytes: u64,
    /// Sessions in the registry.
    pub sessions: u64,
}

/// The state of a node's full-text index for one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TextIndexStatus {
    /// The node.
    pub node: String,
    /// The group.
    pub group: GroupId,
    /// Whether full-text indexing is enabled on the node.
    pub is_enabled: bool,
    /// Whether no message is known to be missing.
    pub is_complete: bool,
    /// The number of indexed messages.
    pub messages: u64,
    /// The number of messages known to await indexing.
    pub waiting: u64,
    /// Disk space used, in bytes.
    pub bytes: u64,
    /// When the index was last written.
    pub written: Option<Timestamp>,
    /// When the index was last found corrupt and discarded, since the node started.
    pub damaged: Option<Timestamp>,
}

/// A request to transfer messages to another account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransferRequest {
    /// Whether to copy or move.
    pub kind: TransferKind,
    /// The source mailbox.
    pub mailbox: MailboxName,
    /// The first UID of the range.
    pub first: Uid,
    /// The last UID of the range.
    pub last: Uid,
    /// The target account.
    pub to: AccountSelector,
    /// The target mailbox; created if missing.
    pub target: MailboxName,
}

/// A transfer that has been queued.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StartedTransfer {
    /// The number with which to query its state.
    pub number: TransferNumber,
    /// The number of messages in it.
    pub messages: u64,
    /// The UID at which the next transfer resumes; `None` if this one covers the whole range.
    pub next: Option<Uid>,
}

port! {
    pub macro administration_calls in admin;

    /// Administrative operations.
    pub trait Administration: ForwardingAdministration + ScriptAdministration + SupportAdministration + TenantAdministration {
        /// Creates an account with its special-use mailboxes: reserves the address, creates the account, activates the
        /// address. A retry after a failure completes the remaining steps.
        ///
        /// # Errors
        /// [`Rejection::AddressTaken`](crate::Rejection::AddressTaken), or a storage error.
        async fn account_add(&self, account: AccountAdd) -> Result<AccountId, StoreError>;

        /// Lists the accounts of all groups, in no particular order.
        ///
        /// # Errors
        /// The stream yields an error for each unavailable group, whose accounts are then missing.
        async fn account_list(&self) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError>;

        /// Returns one account.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), or a storage error.
        async fn account_show(&self, account: &AccountSelector) -> Result<AccountInfo, StoreError>;

        /// Replaces the password and ends the account's sessions.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn account_set_secret(&self, account: &AccountSelector, secret: SecretChange) -> Result<(), StoreError>;

        /// Suspends the account and ends its sessions, or resumes it.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn account_suspend(&self, account: &AccountSelector, suspended: bool) -> Result<(), StoreError>;

        /// Changes the account's login address and releases the old one. Aliases are unchanged. Aliases in other domains and
        /// domain-wide grants prevent a rename into another domain, unless `keeps_links`.
        ///
        /// # Errors
        /// [`Rejection::AddressTaken`](crate::Rejection::AddressTaken), a [`BorderError`](crate::border::BorderError), or as
        /// [`account_show`](Self::account_show).
        async fn account_rename(&self, account: &AccountSelector, address: Address, keeps_links: bool) -> Result<(), StoreError>;

        /// Adds an alias, which receives mail but cannot be used to log in. `*@domain` is the domain's catch-all.
        ///
        /// # Errors
        /// [`Rejection::AddressTaken`](crate::Rejection::AddressTaken), or as [`account_show`](Self::account_show).
        async fn alias_add(&self, account: &AccountSelector, alias: Address) -> Result<(), StoreError>;

        /// Returns the account that has an address, as its own or as an alias.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAddress`](crate::Rejection::NoSuchAddress), or a storage error.
        async fn address_owner(&self, address: &Address) -> Result<AccountInfo, StoreError>;

        /// Removes an alias.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAddress`](crate::Rejection::NoSuchAddress) if the address is not an alias, or a storage
        /// error.
        async fn alias_remove(&self, alias: &Address) -> Result<(), StoreError>;

        /// Removes the account. It can be restored during `retention`, or the configured period if `None`. Returns when its
        /// data may be purged.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn account_remove(&self, account: &AccountSelector, retention: Option<Duration>) -> Result<Timestamp, StoreError>;

        /// Restores a removed account.
        ///
        /// # Errors
        /// [`Rejection::AccountState`](crate::Rejection::AccountState), or as [`account_show`](Self::account_show).
        async fn account_restore(&self, account: &AccountSelector) -> Result<(), StoreError>;

        /// Ends the retention of a removed account: its addresses are free at once, and its data is deleted.
        ///
        /// # Errors
        /// [`Rejection::AccountState`](crate::Rejection::AccountState) if it is not removed, or as
        /// [`account_show`](Self::account_show).
        async fn account_purge(&self, account: &AccountSelector) -> Result<(), StoreError>;

        /// Switches the account between this cluster and a backend, and ends its sessions. Enabling passthrough for a user
        /// without an account creates one without a password.
        ///
        /// # Errors
        /// [`Rejection::AccountState`](crate::Rejection::AccountState) if the current state does not allow the step, or as
        /// [`account_show`](Self::account_show).
        async fn account_change_backend(&self, account: &AccountSelector, change: BackendChange) -> Result<(), StoreError>;

        /// Changes quota limits.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn account_set_limits(&self, account: &AccountSelector, change: QuotaChange) -> Result<(), StoreError>;

        /// Changes the account's login rules and ends its sessions. Clients that are still allowed log in again.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn account_allow(&self, account: &AccountSelector, change: RulesChange) -> Result<(), StoreError>;

        /// Switches some protocols of the account on or off, and ends its sessions if that changes anything.
        ///
        /// # Errors
        /// A [`BorderError`](crate::border::BorderError), or as [`account_show`](Self::account_show).
        async fn account_switch_protocols(&self, account: &AccountSelector, switch: ProtocolSwitch) -> Result<(), StoreError>;

        /// Adds an app password for these protocols and returns it. It cannot be retrieved later.
        ///
        /// # Errors
        /// [`Rejection::AppPassword`](crate::Rejection::AppPassword), or as [`account_show`](Self::account_show).
        async fn app_password_add(&self, account: &AccountSelector, name: AppPasswordName, protocols: Protocols)
            -> Result<Zeroizing<String>, StoreError>;

        /// Removes an app password and ends the sessions that used it.
        ///
        /// # Errors
        /// [`Rejection::AppPassword`](crate::Rejection::AppPassword), or as [`account_show`](Self::account_show).
        async fn app_password_remove(&self, account: &AccountSelector, name: &AppPasswordName) -> Result<(), StoreError>;

        /// Lists an account's mailboxes.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn mailbox_list(&self, account: &AccountSelector) -> Result<MailboxTree, StoreError>;

        /// Creates a mailbox and subscribes to it.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn mailbox_create(&self, account: &AccountSelector, name: MailboxName, special_use: SpecialUse)
            -> Result<MailboxId, StoreError>;

        /// Deletes a mailbox and its messages.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn mailbox_delete(&self, account: &AccountSelector, name: MailboxName) -> Result<(), StoreError>;

        /// Searches an account's deleted mail.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if there is too much to scan, or a storage error.
        async fn deleted_list(&self, account: &AccountSelector, query: &DeletedQuery) -> Result<DeletedMail, StoreError>;

        /// Atomically restores all deleted mail that matches.
        ///
        /// # Errors
        /// [`Rejection::OverQuota`](crate::Rejection::OverQuota) if it exceeds the quota, or as
        /// [`deleted_list`](Self::deleted_list).
        async fn deleted_restore(&self, account: &AccountSelector, query: &DeletedQuery) -> Result<Restored, StoreError>;

        /// Permanently removes all deleted mail of an account. Returns the number of messages removed.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show).
        async fn deleted_purge(&self, account: &AccountSelector) -> Result<u64, StoreError>;

        /// Starts a transfer to another account of as many messages as one transfer holds. It is atomic and completes even
        /// if the caller does not wait.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn transfer_begin(&self, from: &AccountSelector, request: TransferRequest) -> Result<StartedTransfer, StoreError>;

        /// Returns whether a transfer has completed.
        ///
        /// # Errors
        /// The target account's rejection, in which case all messages stay at the source; [`StoreError::OutcomeUnknown`] if
        /// the outcome is no longer retained; or a storage error.
        async fn transfer_arrived(&self, from: &AccountSelector, number: TransferNumber) -> Result<bool, StoreError>;

        /// Lists the sessions of one or all accounts on every node that responds. [`status`](Self::status) shows which
        /// nodes do.
        ///
        /// # Errors
        /// If no node responds.
        async fn session_list(&self, account: Option<&AccountSelector>) -> Result<Vec<SessionInfo>, StoreError>;

        /// Ends one or all sessions of an account, on every node. Returns the number ended.
        ///
        /// # Errors
        /// As [`account_show`](Self::account_show), and if no session was found while a node did not respond.
        async fn session_kick(&self, account: &AccountSelector, session: Option<SessionId>) -> Result<u64, StoreError>;

        /// Returns the state of the full-text indexes of one or all groups, on every node that responds.
        ///
        /// # Errors
        /// If no node responds.
        async fn text_index_list(&self, group: Option<GroupId>) -> Result<Vec<TextIndexStatus>, StoreError>;

        /// Rebuilds a group's full-text index on one node, or on all that have one. Returns the names of the nodes that
        /// started a rebuild.
        ///
        /// # Errors
        /// If none of the nodes responds.
        async fn text_index_rebuild(&self, group: GroupId, node: Option<&str>) -> Result<Vec<String>, StoreError>;

        /// Runs a task on the offloaded mail of all groups, and reports progress every second. Dropping the stream ends it; completed work
        /// is kept.
        ///
        /// # Errors
        /// If a node does not respond or has no bucket; the stream may end with an error as well.
        async fn offload(&self, task: OffloadTask) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError>;

        /// Returns the state of every node that responds.
        ///
        /// # Errors
        /// If no node responds.
        async fn status(&self) -> Result<Vec<NodeStatus>, StoreError>;
    }
}
