//! Administration of users' Sieve scripts and of the outgoing queue.

pub use bytes::Bytes;

use super::declare::port;
pub use super::{AccountSelector, BoxStream};
pub use crate::error::StoreError;
pub use crate::ids::{AccountId, GroupId};
pub use crate::name::MailboxName;
pub use crate::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
pub use crate::script::{Script, ScriptList, ScriptName};

/// An error in a script, worded for its author.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScriptDiagnostic {
    /// The line, counted from 1.
    pub line: u32,
    /// The column, in characters, counted from 1.
    pub column: u32,
    /// A sentence that describes the error.
    pub message: String,
}

port! {
    pub macro script_calls in script_admin;

    /// Administrative operations on Sieve scripts and the outgoing queue.
    pub trait ScriptAdministration: Send + Sync {
        /// Returns the scripts of an account, which one is active, and their last failures.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn script_list(&self, account: &AccountSelector) -> Result<ScriptList, StoreError>;

        /// Returns the content of a script.
        ///
        /// # Errors
        /// [`Rejection::NoSuchScript`](crate::Rejection::NoSuchScript), or a storage error.
        async fn script_get(&self, account: &AccountSelector, name: &ScriptName) -> Result<Bytes, StoreError>;

        /// Stores a script, replacing any with the same name. If the script is invalid, returns its diagnostics and changes
        /// nothing.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn script_put(&self, account: &AccountSelector, script: Script) -> Result<Vec<ScriptDiagnostic>, StoreError>;

        /// Makes this script the active one; `None` deactivates all.
        ///
        /// # Errors
        /// As [`script_get`](Self::script_get).
        async fn script_activate(&self, account: &AccountSelector, name: Option<ScriptName>) -> Result<(), StoreError>;

        /// Deletes a script that is not active.
        ///
        /// # Errors
        /// [`Rejection::ScriptActive`](crate::Rejection::ScriptActive), or as [`script_get`](Self::script_get).
        async fn script_delete(&self, account: &AccountSelector, name: ScriptName) -> Result<(), StoreError>;

        /// Lists the outgoing queue of one or all accounts. Each account's mail is in queueing order.
        ///
        /// # Errors
        /// The stream yields an error for each unavailable group, whose mail is then missing.
        async fn queue_list(&self, account: Option<&AccountSelector>, filter: QueueFilter)
            -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError>;

        /// Retries queued mail immediately, unless an attempt is in progress. Mail that is no longer queued is skipped.
        async fn queue_retry(&self, account: &AccountSelector, number: OutgoingNumber) -> Result<(), StoreError>;

        /// Removes mail from the queue, which counts as a permanent failure. Mail that is no longer queued is skipped.
        async fn queue_remove(&self, account: &AccountSelector, number: OutgoingNumber, removal: QueueRemoval)
            -> Result<(), StoreError>;
    }
}

/// The scope of a queue listing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QueueScope {
    /// All accounts of a group.
    Group(GroupId),
    /// One account.
    Account(AccountId),
}

port! {
    pub macro node_script_calls in script_admin;

    /// Script and queue administration at one node, for the groups that it leads. Called only by administrators and other
    /// storage nodes.
    pub trait NodeScriptAdmin: Send + Sync {
        /// Returns the scripts of an account.
        async fn scripts_of(&self, account: AccountId) -> Result<ScriptList, StoreError>;

        /// Returns the content of a script.
        ///
        /// # Errors
        /// [`Rejection::NoSuchScript`](crate::Rejection::NoSuchScript), or if the node is unavailable.
        async fn script_of(&self, account: AccountId, name: &ScriptName) -> Result<Bytes, StoreError>;

        /// Validates a user script and returns its diagnostics.
        async fn script_diagnostics(&self, content: Bytes) -> Result<Vec<ScriptDiagnostic>, StoreError>;

        /// Lists queued outgoing mail.
        ///
        /// # Errors
        /// If the node is unavailable. The stream may also end with an error.
        async fn queued_mail(
            &self,
            scope: QueueScope,
            filter: QueueFilter,
        ) -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError>;

        /// Removes mail from the queue, which counts as a permanent failure. Idempotent.
        async fn remove_mail(
            &self,
            account: AccountId,
            number: OutgoingNumber,
            removal: QueueRemoval,
        ) -> Result<(), StoreError>;

        /// Returns whether a mailbox of `owner` exists and scripts of `user` may file messages into it.
        async fn may_file_into(&self, owner: AccountId, user: AccountId, mailbox: &MailboxName) -> Result<bool, StoreError>;
    }
}
