//! The ports of the [tools of a help desk](crate::support).

pub use std::net::IpAddr;

pub use super::AccountPage;
use super::declare::port;
pub use super::{AccountSelector, BoxStream, SecretChange};
pub use crate::address::Address;
pub use crate::command::Command;
pub use crate::domain::DomainName;
pub use crate::error::StoreError;
pub use crate::ids::{AccountId, RequestId};
pub use crate::reply::{Reply, Restored};
pub use crate::standing::SourceLogin;
pub use crate::support::{Attribution, SendingVerdict};
pub use crate::support::{History, HistoryItem, HistoryQuery, Inventory, RemovalRequest, RemovalStep};
pub use crate::undelete::DeletedQuery;

/// The accounts that a call walks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccountScope {
    /// One.
    Account(AccountSelector),
    /// Some or all of a domain, ordered by ID.
    Domain(DomainName, AccountPage),
    /// All.
    Site,
    /// Some of all, in an order that depends only on their IDs.
    SitePage(AccountPage),
}

port! {
    pub macro support_calls in support;

    /// The operations that settle the requests to a help desk.
    pub trait SupportAdministration: Send + Sync {
        /// Returns everything in an account that outlives its password.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn account_inventory(&self, account: &AccountSelector) -> Result<Inventory, StoreError>;

        /// Sets the password, ends all sessions and disables the inventory, in one step. Returns what it disabled.
        ///
        /// # Errors
        /// [`StoreError::Refused`] if the account needs a password and none or the current one is given, or as
        /// [`account_set_secret`](super::Administration::account_set_secret).
        async fn account_secure(&self, account: &AccountSelector, secret: Option<SecretChange>) -> Result<Inventory, StoreError>;

        /// Gives an account a sending budget of its own, or the site's again, and refills it.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn account_set_sending_limit(&self, account: &AccountSelector, recipients_per_hour: Option<u32>) -> Result<(), StoreError>;

        /// Returns a page of an account's history, as far as the caller may see it.
        ///
        /// # Errors
        /// [`StoreError::Refused`] if the history is switched off, or as [`account_show`](super::Administration::account_show).
        async fn account_history(&self, account: &AccountSelector, query: &HistoryQuery) -> Result<History, StoreError>;

        /// Counts the selected messages in each account, and then removes them if they are no more than expected. Dropping the stream
        /// stops it, and repeating the call resumes it.
        ///
        /// # Errors
        /// [`StoreError::Refused`], also from the stream, if the request is refused. Nothing has changed then.
        async fn mail_remove(&self, scope: &AccountScope, removal: RemovalRequest)
            -> Result<BoxStream<Result<RemovalStep, StoreError>>, StoreError>;

        /// Restores the messages of a removal in each account.
        async fn mail_undo(&self, scope: &AccountScope, id: String) -> Result<BoxStream<Result<RemovalStep, StoreError>>, StoreError>;
    }
}

port! {
    pub macro node_support_calls in support;

    /// The support tools at the leader of an account's group.
    pub trait NodeSupport: Send + Sync {
        /// Like [`propose`](super::NodeAdmin::propose), on behalf of somebody.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn propose_as(
            &self,
            account: AccountId,
            id: RequestId,
            command: Command,
            by: &Attribution,
        ) -> Result<Reply, StoreError>;

        /// Like [`restore_deleted`](super::NodeAdmin::restore_deleted), on behalf of somebody.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn restore_deleted_as(
            &self,
            account: AccountId,
            id: RequestId,
            query: &DeletedQuery,
            by: &Attribution,
        ) -> Result<Restored, StoreError>;

        /// Returns the whole inventory.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn inventory(&self, account: AccountId) -> Result<Inventory, StoreError>;

        /// Returns a page of the history, with nothing hidden. Other users are named by their IDs.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn history(&self, account: AccountId, query: &HistoryQuery) -> Result<History, StoreError>;

        /// Counts or removes the selected messages. Idempotent.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn remove_selected(
            &self,
            account: AccountId,
            removal: &RemovalRequest,
            by: &Attribution,
        ) -> Result<RemovalStep, StoreError>;

        /// Restores the messages of a removal.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn undo_removal(
            &self,
            account: AccountId,
            id: RequestId,
            removal: String,
            by: &Attribution,
        ) -> Result<RemovalStep, StoreError>;

        /// See [`admit_sender`](super::MtaDirectory::admit_sender). A user of a backend may have no account.
        ///
        /// # Errors
        /// A rejection, or if the node is unavailable.
        async fn admit_sending(
            &self,
            account: AccountId,
            client: IpAddr,
            recipients: u32,
            is_dry_run: bool,
        ) -> Result<SendingVerdict, StoreError>;

        /// See [`Delivery::record_refusal`](super::Delivery::record_refusal).
        ///
        /// # Errors
        /// If this node does not lead the account.
        async fn record_refusal(&self, account: AccountId, sender: String, reason: String) -> Result<(), StoreError>;

        /// Counts a failed login that another node has decided, because it was made under another name of the account.
        ///
        /// # Errors
        /// If this node does not lead the account.
        async fn record_failed_login(&self, account: AccountId, item: HistoryItem) -> Result<(), StoreError>;

        /// See [`SourceLogins::source_login`].
        async fn source_login(&self, account: AccountId, client: IpAddr, login_name: Option<Address>) -> Result<SourceLogin, StoreError>;
    }
}

/// Asks the identity sources about users who have logged in.
#[async_trait::async_trait]
pub trait SourceLogins: Send + Sync {
    /// Returns what the identity sources say about the owner of an account, who uses self-service from this address.
    /// `login_name` is the name that the owner has given with their password, unless it was their address.
    async fn source_login(
        &self,
        account: AccountId,
        client: IpAddr,
        login_name: Option<Address>,
    ) -> Result<SourceLogin, StoreError>;
}

/// Checks the passwords with which staff replace one that somebody else may know.
#[async_trait::async_trait]
pub trait PasswordResets: Send + Sync {
    /// Fails with [`Refusal::SamePassword`](crate::Refusal::SamePassword) if `secret` is the account's current password.
    async fn check_reset(&self, account: &AccountSelector, secret: &SecretChange) -> Result<(), StoreError>;
}

/// Leaves the traces of a download, because the login that asks for it may be stolen.
#[async_trait::async_trait]
pub trait DownloadRecords: Send + Sync {
    /// Adds an item to the account's history, and a notice to its INBOX.
    async fn record_download(&self, account: AccountId, by: Attribution) -> Result<(), StoreError>;
}
