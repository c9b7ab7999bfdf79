//! The ports of one storage node, for the groups that it leads, in process or over gRPC.
//!
//! Roles never use these directly: the `router` crate finds the leader, retries on
//! [`StoreError::NotLeader`] and implements the role-facing ports on top.

pub use bytes::Bytes;

pub use super::Acceptance;
pub use super::backup::{BackupProgress, BackupRequest, RestoreShare, ShareStep};
use super::declare::port;
pub use super::offload::{BucketAccess, OffloadProgress, OffloadTask};
pub use super::{
    BlobUpload, BoxStream, Caller, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, ExportItem,
    ExportQuery, ExportedMessage, LoginRequest, Mail, NodeScriptAdmin, NodeStatus, NodeTenants, SaslExchange,
    Scripts, SecretChange, SessionInfo, SessionNotice, TextIndexStatus,
};
pub use crate::account::Credentials;
pub use crate::address::{Address, AddressRecord};
pub use crate::backend::BackendServer;
pub use crate::command::{Command, Subject};
pub use crate::error::{Outage, StoreError};
pub use crate::ids::{AccountId, BlobId, GroupId, MailboxId, RequestId, SessionId};
pub use crate::import::ImportCommand;
pub use crate::import::tracked::ImportStatus;
pub use crate::outgoing::OutgoingNumber;
pub use crate::query::{AccountInfo, MailboxTree};
pub use crate::reply::{Reply, Restored};
pub use crate::transfer::{TransferNumber, TransferState};
pub use crate::undelete::{DeletedMail, DeletedQuery};

/// One storage node. Calls that concern a group which the node does not lead fail with
/// [`StoreError::NotLeader`].
pub trait StorageNode:
    Mail
    + super::Emails
    + Scripts
    + NodeLogin
    + NodeDelivery
    + NodeAdmin
    + NodeScriptAdmin
    + NodeTenants
    + super::NodeSupport
{
}

impl<
    T: Mail
        + super::Emails
        + Scripts
        + NodeLogin
        + NodeDelivery
        + NodeAdmin
        + NodeScriptAdmin
        + NodeTenants
        + super::NodeSupport,
> StorageNode for T
{
}

/// Whose credentials are being derived. SCRAM requires the same parameters for all credentials of an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SecretOwner {
    /// An account that does not exist yet.
    NewAccount,
    /// An existing account whose password is being replaced.
    Account(AccountId),
    /// A new app password of an account.
    AppPassword(AccountId),
    /// Like [`Account`](Self::Account), but the current password is refused.
    Reset(AccountId),
    /// An account that is being secured. Its current password is refused, unless securing has just set it.
    Secured(AccountId),
}

port! {
    pub macro node_login_calls in node;

    /// Login at one node; only proxies call it.
    pub trait NodeLogin: Send + Sync {
        /// Returns the record of an address.
        async fn address_record(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError>;

        /// Starts an exchange for the account, or for a user that does not exist.
        async fn begin_login_at(
            &self,
            account: Option<AccountId>,
            request: LoginRequest,
        ) -> Result<Box<dyn SaslExchange>, StoreError>;

        /// Like [`begin_login_at`](Self::begin_login_at), for a proxy that remembers the account from an earlier login instead of
        /// looking up the name. It is for protocols with sessions.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount) unless the account is active and has exactly that name.
        async fn resume_login(
            &self,
            account: AccountId,
            request: LoginRequest,
        ) -> Result<Box<dyn SaslExchange>, StoreError>;

        /// See [`Authentication::session_notices`](super::Authentication::session_notices).
        ///
        /// # Errors
        /// If the session is unknown.
        async fn notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError>;

        /// Ends the session.
        async fn end_session(&self, caller: &Caller) -> Result<(), StoreError>;
    }
}

port! {
    pub macro node_delivery_calls in node;

    /// Delivery at one node. Called only by the `lmtp` role, and by storage nodes for imported mail and team addresses.
    pub trait NodeDelivery: Send + Sync {
        /// Looks up an address that has no record here in the external user sources, and returns the record of the user's
        /// account, auto-provisioning the account if needed. Must be called on the leader of the address's group.
        ///
        /// # Errors
        /// If the source does not respond, or the account cannot be created now.
        async fn auto_provision(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError>;

        /// Compares an address of `holder` with the identity source, and returns the account that gets its mail instead, if any: that
        /// of the user whom the source gives it to, or a team address of the users who share it. Must be called on the holder's leader.
        /// Version 0.6.0 names no holder, and asks only about shared aliases.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAddress`](crate::Rejection::NoSuchAddress) if the holder has given the address up.
        async fn confirm_holder(&self, address: &Address, holder: Option<AccountId>) -> Result<Option<AccountId>, StoreError>;

        /// Checks whether the account currently accepts a message of this size.
        ///
        /// # Errors
        /// The rejection that a delivery would get.
        async fn check_delivery(&self, account: AccountId, size: u64) -> Result<Acceptance, StoreError>;

        /// Returns the backend that serves the account and should receive its mail, if any.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), or if the node is unavailable.
        async fn delivery_backend(&self, account: AccountId) -> Result<Option<BackendServer>, StoreError>;

        /// Returns the logins that may send as an account: its own and those of its members, or the targets of a team address in its domain.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), also for a removed one, or if the node is unavailable.
        async fn sender_logins(&self, account: AccountId) -> Result<Vec<Address>, StoreError>;

        /// Starts an upload to a group. If it is for one `recipient` there, the blob may be the message encrypted with their key.
        ///
        /// # Errors
        /// As [`Mail::upload`].
        async fn upload_to_group(
            &self,
            group: GroupId,
            size: u64,
            recipient: Option<AccountId>,
        ) -> Result<Box<dyn BlobUpload>, StoreError>;

        /// Runs the delivery step for one recipient.
        ///
        /// # Errors
        /// If the node is unavailable. All other outcomes are in the returned value.
        async fn deliver(
            &self,
            account: AccountId,
            detail: Option<&str>,
            content: DeliveryContent,
            envelope: &DeliveryEnvelope,
        ) -> Result<DeliveryOutcome, StoreError>;
    }
}

port! {
    pub macro node_admin_calls in node;

    /// Administration at one node; only administrators and other storage nodes call it.
    pub trait NodeAdmin: Send + Sync {
        /// Commits a command on an account or address record.
        ///
        /// # Errors
        /// A rejection, or when the node cannot commit.
        async fn propose(
            &self,
            subject: Subject,
            request: Option<RequestId>,
            command: Command,
        ) -> Result<Reply, StoreError>;

        /// Like [`propose`](Self::propose), for an import whose content is sent inline.
        ///
        /// # Errors
        /// As [`propose`](Self::propose), and those of an upload.
        async fn propose_with_content(
            &self,
            subject: Subject,
            request: RequestId,
            command: ImportCommand,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError>;

        /// Returns the import status of an account or mailbox; see [`Import`](super::Import).
        async fn status_of_imports(
            &self,
            account: AccountId,
            mailbox: Option<MailboxId>,
        ) -> Result<ImportStatus, StoreError>;

        /// Exports messages of an account; see [`Export`](super::Export).
        async fn exported_messages(
            &self,
            account: AccountId,
            query: ExportQuery,
        ) -> Result<Vec<ExportedMessage>, StoreError>;

        /// See [`Export::export_items`](super::Export::export_items).
        async fn exported_items(&self, account: AccountId) -> Result<Vec<ExportItem>, StoreError>;

        /// See [`Export::export_queued`](super::Export::export_queued).
        async fn exported_queued(&self, account: AccountId, number: OutgoingNumber, offset: u32) -> Result<Bytes, StoreError>;

        /// Derives credentials from a password, using the node's hash parameters.
        ///
        /// # Errors
        /// [`StoreError::Overloaded`], or a rejection of a malformed hash.
        async fn derive_credentials(&self, owner: SecretOwner, secret: SecretChange) -> Result<Credentials, StoreError>;

        /// Returns one account.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), or if the node is unavailable.
        async fn account(&self, account: AccountId) -> Result<AccountInfo, StoreError>;

        /// Returns an account's mailboxes.
        ///
        /// # Errors
        /// As [`account`](Self::account).
        async fn account_tree(&self, account: AccountId) -> Result<MailboxTree, StoreError>;

        /// Searches an account's deleted mail.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if there is too much to scan, or if the node is unavailable.
        async fn deleted_mail(&self, account: AccountId, query: &DeletedQuery) -> Result<DeletedMail, StoreError>;

        /// Atomically restores all deleted mail of an account that matches.
        ///
        /// # Errors
        /// [`Rejection::OverQuota`](crate::Rejection::OverQuota) if it exceeds the quota, or as
        /// [`deleted_mail`](Self::deleted_mail).
        async fn restore_deleted(
            &self,
            account: AccountId,
            request: RequestId,
            query: &DeletedQuery,
        ) -> Result<Restored, StoreError>;

        /// Returns the state of a transfer from the account to another; `None` if it is unknown or no longer retained.
        async fn transfer_state(
            &self,
            account: AccountId,
            number: TransferNumber,
        ) -> Result<Option<TransferState>, StoreError>;

        /// Copies a blob from another group and makes it durable on a quorum of the account's group.
        ///
        /// # Errors
        /// [`StoreError::ContentUnavailable`] if no responding replica of the other group has it, or if the node is
        /// unavailable.
        async fn copy_content_from_group(&self, account: AccountId, blob: BlobId, from: GroupId) -> Result<(), StoreError>;

        /// Lists the accounts of a group that this node leads.
        ///
        /// # Errors
        /// If the node is unavailable. The stream may also end with an error.
        async fn accounts(&self, group: GroupId) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError>;

        /// Lists the sessions of one or all accounts in this node's registry. A session stays registered on the node that
        /// led the group at login, even after a leader change.
        async fn sessions(&self, account: Option<AccountId>) -> Result<Vec<SessionInfo>, StoreError>;

        /// Ends one or all sessions of an account in this node's registry. Returns the number ended.
        async fn kick(&self, account: AccountId, session: Option<SessionId>) -> Result<u64, StoreError>;

        /// Lists the accounts of a group that this node has full-text indexed because they were searched. A node that gains
        /// a replica of the group indexes them too.
        async fn searched_accounts(&self, group: GroupId) -> Result<Vec<AccountId>, StoreError>;

        /// Returns the state of this node's full-text indexes, for one group or all that have a replica here.
        async fn text_index_status(&self, group: Option<GroupId>) -> Result<Vec<TextIndexStatus>, StoreError>;

        /// Discards a group's full-text index and starts rebuilding it. Returns whether there is an index to rebuild.
        async fn rebuild_text_index(&self, group: GroupId) -> Result<bool, StoreError>;

        /// Runs a task in those of the groups that this node leads, and reports progress every second.
        ///
        /// # Errors
        /// [`StoreError::Unavailable`] if the node has no bucket.
        async fn offload_groups(
            &self,
            task: OffloadTask,
            groups: Vec<GroupId>,
        ) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError>;

        /// Returns whether this node could serve offloaded mail. It makes requests to the bucket only if it `reads_claim`.
        async fn bucket_access(&self, reads_claim: bool) -> Result<BucketAccess, StoreError>;

        /// Requests a backup of accounts in a group that this node leads, and returns its progress. The caller polls until
        /// it is done; after a leader change, the new leader resumes it.
        ///
        /// # Errors
        /// [`StoreError::Unavailable`] if no backup destination is configured, or if the node is unavailable.
        async fn back_up_group(&self, group: GroupId, request: BackupRequest) -> Result<BackupProgress, StoreError>;

        /// Runs a share of another node's restore of all accounts. Dropping the stream cancels it.
        ///
        /// # Errors
        /// If the node cannot read the backup as that node does. The stream may also end with an error.
        async fn restore_share(&self, share: RestoreShare) -> Result<BoxStream<Result<ShareStep, StoreError>>, StoreError>;

        /// Returns the node's state.
        async fn node_status(&self) -> Result<NodeStatus, StoreError>;
    }
}
