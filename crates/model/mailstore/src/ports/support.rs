//! The ports of the [tools of a help desk](crate::support).

use std::net::IpAddr;

use async_trait::async_trait;

use super::AccountPage;
use super::declare::port;
pub use super::{AccountSelector, BoxStream, SecretChange};
use crate::command::Command;
use crate::domain::DomainName;
pub use crate::error::StoreError;
use crate::ids::{AccountId, RequestId};
use crate::reply::{Reply, Restored};
use crate::support::{Attribution, SendingVerdict};
pub use crate::support::{History, HistoryQuery, Inventory, RemovalRequest, RemovalStep};
use crate::undelete::DeletedQuery;

const UNSUPPORTED: StoreError = StoreError::unavailable("this storage implementation has no support tools");

/// The accounts that a call walks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccountScope {
    /// One.
    Account(AccountSelector),
    /// Some or all of a domain, ordered by ID.
    Domain(DomainName, AccountPage),
    /// All.
    Site,
}

port! {
    pub macro support_calls in support;

    /// The operations that close a help desk's tickets. They are unavailable until an upgrade is finalized.
    pub trait SupportAdministration: Send + Sync {
        /// Returns everything in an account that outlives its password.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn account_inventory(&self, account: &AccountSelector) -> Result<Inventory, StoreError>;

        /// Sets the password, ends all sessions and disables the inventory, in one step. Returns what it disabled.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if the account needs a password and none is given, or as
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
        /// [`StoreError::Limit`] if the history is switched off, or as [`account_show`](super::Administration::account_show).
        async fn account_history(&self, account: &AccountSelector, query: &HistoryQuery) -> Result<History, StoreError>;

        /// Counts the selected messages in each account, and then removes them if they are no more than expected. Dropping the stream
        /// stops it, and repeating the call resumes it.
        ///
        /// # Errors
        /// [`StoreError::Limit`], also from the stream, if the request is refused. Nothing has changed then.
        async fn mail_remove(&self, scope: &AccountScope, removal: RemovalRequest)
            -> Result<BoxStream<Result<RemovalStep, StoreError>>, StoreError>;

        /// Restores the messages of a removal in each account.
        ///
        /// # Errors
        /// If the accounts cannot be listed.
        async fn mail_undo(&self, scope: &AccountScope, id: String) -> Result<BoxStream<Result<RemovalStep, StoreError>>, StoreError>;
    }
}

/// The same at the leader of an account's group.
#[async_trait]
pub trait NodeSupport: Send + Sync {
    /// Like [`propose`](super::NodeAdmin::propose), on behalf of somebody.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn propose_as(
        &self,
        _account: AccountId,
        _id: RequestId,
        _command: Command,
        _by: &Attribution,
    ) -> Result<Reply, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Like [`restore_deleted`](super::NodeAdmin::restore_deleted), on behalf of somebody.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn restore_deleted_as(
        &self,
        _account: AccountId,
        _id: RequestId,
        _query: &DeletedQuery,
        _by: &Attribution,
    ) -> Result<Restored, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns the whole inventory.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn inventory(&self, _account: AccountId) -> Result<Inventory, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns a page of the history, with nothing hidden. Other users are named by their IDs.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn history(&self, _account: AccountId, _query: &HistoryQuery) -> Result<History, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Counts or removes the selected messages. Idempotent.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn remove_selected(
        &self,
        _account: AccountId,
        _removal: &RemovalRequest,
        _by: &Attribution,
    ) -> Result<RemovalStep, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Restores the messages of a removal.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn undo_removal(
        &self,
        _account: AccountId,
        _id: RequestId,
        _removal: String,
        _by: &Attribution,
    ) -> Result<RemovalStep, StoreError> {
        Err(UNSUPPORTED)
    }

    /// See [`admit_sender`](super::MtaDirectory::admit_sender). A user of a backend may have no account.
    ///
    /// # Errors
    /// A rejection, or if the node is unavailable.
    async fn admit_sending(
        &self,
        _account: AccountId,
        _client: IpAddr,
        _recipients: u32,
    ) -> Result<SendingVerdict, StoreError> {
        Err(UNSUPPORTED)
    }
}
