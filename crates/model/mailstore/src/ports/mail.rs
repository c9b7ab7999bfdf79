//! Reading and changing one account's mail.

use std::pin::Pin;
pub use std::sync::Arc;

pub use bytes::Bytes;
use futures_core::Stream;

use super::declare::port;
pub use super::{BlobUpload, Caller};
pub use crate::annotation::{Annotation, AnnotationQuery};
pub use crate::command::Command;
pub use crate::error::StoreError;
pub use crate::event::Event;
pub use crate::filter::{FilterProgram, FilterResult};
pub use crate::ids::{MailboxId, ModSeq, RequestId};
pub use crate::name::MailboxName;
pub use crate::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, Quota, ReadPermit,
};
pub use crate::reply::Reply;
pub use crate::rights::AccountAccess;
pub use crate::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
pub use crate::small_read::{SmallRead, SmallResponse};
pub use crate::transfer::{TransferNumber, TransferState};
pub use crate::uid_set::UidSet;
pub use crate::urlauth::{UrlAuth, UrlAuthMessage};

/// A stream that can be sent between tasks.
pub type BoxStream<T> = Pin<Box<dyn Stream<Item = T> + Send>>;

port! {
    pub macro mail_calls in mail;

    /// Reading and changing one account's mail. Every call is checked against the caller's token.
    pub trait Mail: Send + Sync {
        /// Commits a command and returns its reply. A retry with the same request id, over any route, returns the same
        /// reply and changes nothing.
        ///
        /// `contents` are the small messages that the command adds and that were not [uploaded](Self::upload) before.
        ///
        /// # Errors
        /// A rejection, or [`StoreError::OutcomeUnknown`] if the call was abandoned in flight. With contents, also those of
        /// [`upload`](Self::upload).
        async fn submit(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError>;

        /// Returns all mailboxes and subscriptions, and which other accounts share mailboxes with this one.
        ///
        /// With a `prefix`, the node may omit the names that do not start with it. For the prefix `a/` it also keeps `a`. Such a
        /// tree must not be cached or used for other names.
        async fn mailbox_tree(&self, caller: &Caller, prefix: Option<&str>) -> Result<Arc<MailboxTree>, StoreError>;

        /// Returns the quota limits and usage.
        async fn quota(&self, caller: &Caller) -> Result<Quota, StoreError>;

        /// Returns the data for SELECT at a cost independent of mailbox size. Returns `None` if that would require scanning
        /// many messages or the mailbox does not exist; the caller then falls back to [`changes`](Self::changes).
        async fn mailbox_summary(
            &self,
            caller: &Caller,
            mailbox: &MailboxRef,
        ) -> Result<Option<MailboxSummary>, StoreError>;

        /// Returns the requested annotations that exist and are visible to the caller.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or if the storage is unavailable.
        async fn annotations(&self, caller: &Caller, query: &AnnotationQuery) -> Result<Vec<Annotation>, StoreError>;

        /// Returns the caller's rights in one mailbox of the account, or in all mailboxes of another user that the caller
        /// can see.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or if the storage is unavailable.
        async fn access(&self, caller: &Caller, mailbox: Option<&MailboxName>) -> Result<AccountAccess, StoreError>;

        /// Like [`access`](Self::access) for one mailbox, and looks up the present address of each grantee within the borders.
        ///
        /// # Errors
        /// As [`access`](Self::access).
        async fn acl(&self, caller: &Caller, mailbox: &MailboxName) -> Result<AccountAccess, StoreError>;

        /// Returns the state of a transfer from a mailbox to another account; `None` if it is unknown or no longer
        /// retained.
        async fn transferred(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            number: TransferNumber,
        ) -> Result<Option<TransferState>, StoreError>;

        /// Returns what changed in a mailbox after `since`, everything for [`ModSeq::ZERO`].
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or if the storage is unavailable.
        async fn changes(&self, caller: &Caller, mailbox: &MailboxRef, since: ModSeq) -> Result<MailboxChanges, StoreError>;

        /// Combines [`changes`](Self::changes), [`messages`](Self::messages) and [`content`](Self::content) as far as their
        /// responses are small. Returns `None` if the node lacks this call.
        ///
        /// # Errors
        /// As [`changes`](Self::changes).
        async fn small_read(&self, caller: &Caller, read: &SmallRead) -> Result<Option<SmallResponse>, StoreError>;

        /// Returns message records in batches, ascending by UID. Expunged messages whose records are still retained are
        /// included; other nonexistent UIDs are skipped.
        ///
        /// # Errors
        /// If the storage is unavailable. The stream may also end with an error.
        async fn messages(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            uids: UidSet,
            parts: MessageParts,
        ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError>;

        /// Returns byte ranges of messages.
        ///
        /// # Errors
        /// If the storage is unavailable. The stream may also end with an error.
        async fn content(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            ranges: Vec<ContentRange>,
        ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError>;

        /// Like [`content`](Self::content), but from any replica that has it, authorised by a permit returned with the
        /// messages.
        ///
        /// # Errors
        /// As [`content`](Self::content). A single node also fails if it lacks the content or cannot verify the permit.
        async fn content_by_permit(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            permit: ReadPermit,
            ranges: Vec<ContentRange>,
        ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError>;

        /// Returns the token for a URLAUTH URL to a message in the caller's own account. Creates the mailbox access key if
        /// there is none.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or if the storage is unavailable.
        async fn sign_urlauth(&self, caller: &Caller, url: &UrlAuth) -> Result<Bytes, StoreError>;

        /// Resolves a URLAUTH URL to its message, in any account. Returns `None`, with no reason and after about the same
        /// amount of work, if the token does not match, the caller is not authorised, the URL has expired or the message
        /// does not exist.
        async fn resolve_urlauth(
            &self,
            caller: &Caller,
            url: &UrlAuth,
            token: &Bytes,
        ) -> Result<Option<UrlAuthMessage>, StoreError>;

        /// Searches a mailbox.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if the search exceeds the per-command work limit, or if the storage is unavailable.
        async fn search(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            program: SearchProgram,
        ) -> Result<SearchResult, StoreError>;

        /// Groups messages into threads.
        ///
        /// # Errors
        /// As [`search`](Self::search).
        async fn threads(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            program: ThreadProgram,
        ) -> Result<Vec<ThreadMember>, StoreError>;

        /// Runs the caller's Sieve scripts on messages in their own account, in UID order, until the per-call time limit. A
        /// retry with the same request id does not process a message twice.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if the scripts have used up the per-command time limit, a rejection, or if the storage is
        /// unavailable.
        async fn filter(
            &self,
            caller: &Caller,
            request: RequestId,
            program: FilterProgram,
        ) -> Result<FilterResult, StoreError>;

        /// Checks that a message of `size` bytes can be appended now: mailbox existence, quota, size limit and disk space.
        /// Called before a literal's `+`. `charged_bytes` is what must fit into the quota, if that is not `size`. A refusal by the
        /// quota is reported to the webhook, so the caller must not ask for more than the command needs.
        ///
        /// # Errors
        /// The rejection that the APPEND would get.
        async fn check_append(
            &self,
            caller: &Caller,
            mailbox: &MailboxName,
            size: u64,
            charged_bytes: Option<u64>,
        ) -> Result<(), StoreError>;

        /// Starts an upload of at most `size` bytes.
        ///
        /// # Errors
        /// [`StoreError::NoSpace`], [`StoreError::Overloaded`], or when the storage cannot be reached.
        async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError>;

        /// Subscribes to change hints for one mailbox, or for all mailboxes of the account and its tree. In the second case
        /// a tree event requires a full resync, because it also signals that hints overflowed. The stream ends when the
        /// connection to storage is lost; the caller then resubscribes and polls for changes.
        async fn watch(&self, caller: &Caller, mailbox: Option<MailboxId>) -> Result<BoxStream<Event>, StoreError>;
    }
}
