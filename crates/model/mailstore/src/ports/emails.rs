//! The mail of the caller's own account, as JMAP sees it.

use async_trait::async_trait;
use bytes::Bytes;

use super::{Caller, StoredBlob};
use crate::command::Command;
use crate::emails::edit::{EditRequest, Edited};
use crate::emails::query::{EmailPage, EmailQuery, QueryChanges, Window};
use crate::emails::{
    ObjectChanges, ObjectType, Profile, Selection, SendRefusal, Snapshot, State, Submission,
};
use crate::error::StoreError;
use crate::forwarding::VacationSwap;
use crate::ids::{ModSeq, RequestId};
use crate::policy::Guard;
use crate::reply::Reply;

const UNSUPPORTED: StoreError = StoreError::unavailable("this storage implementation does not support JMAP");

/// Every answer covers the whole account as it is at the time of the call. Each call fails with [`StoreError::Unavailable`] until the
/// account is indexed, and continues that work.
#[async_trait]
pub trait Emails: Send + Sync {
    /// Returns the states, and the selected objects.
    ///
    /// # Errors
    /// If the storage is unavailable.
    async fn snapshot(&self, _caller: &Caller, _selection: &Selection) -> Result<Snapshot, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns the first changes since a state, of at most `objects_max` objects. `None` if the log does not have that state.
    ///
    /// # Errors
    /// If the storage is unavailable.
    async fn object_changes(
        &self,
        _caller: &Caller,
        _of: ObjectType,
        _since: State,
        _objects_max: u64,
    ) -> Result<Option<ObjectChanges>, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns a part of a list of Emails.
    ///
    /// # Errors
    /// [`StoreError::Limit`] if it takes too long, or if the storage is unavailable.
    async fn query_emails(
        &self,
        _caller: &Caller,
        _query: &EmailQuery,
        _window: Window,
    ) -> Result<EmailPage, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns how a list has changed since a state; `None` if the log does not have that state.
    ///
    /// # Errors
    /// As [`query_emails`](Self::query_emails).
    async fn query_changes(
        &self,
        _caller: &Caller,
        _query: &EmailQuery,
        _since: State,
    ) -> Result<Option<QueryChanges>, StoreError> {
        Err(UNSUPPORTED)
    }

    /// As [`Mail::submit`](super::Mail::submit), unless the account has changed in a way that the guard excludes. It needs feature level 13.
    ///
    /// # Errors
    /// [`Rejection::DecisionConflict`](crate::Rejection::DecisionConflict) if it has, and those of `submit`.
    async fn submit_guarded(
        &self,
        _caller: &Caller,
        _request: RequestId,
        _command: Command,
        _guard: &Guard,
    ) -> Result<Reply, StoreError> {
        Err(UNSUPPORTED)
    }

    /// As [`submit_guarded`](Self::submit_guarded) with only a modification sequence, which feature level 12 allows too.
    ///
    /// # Errors
    /// As that.
    async fn submit_if(
        &self,
        _caller: &Caller,
        _request: RequestId,
        _command: Command,
        _modseq: ModSeq,
    ) -> Result<Reply, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Makes edits and queues a message in one entry, once for each request ID, or returns why the user may not send the message. It
    /// needs feature level 13.
    ///
    /// # Errors
    /// As [`submit_guarded`](Self::submit_guarded).
    async fn edit(
        &self,
        _caller: &Caller,
        _request: RequestId,
        _edit: &EditRequest,
    ) -> Result<Result<Edited, SendRefusal>, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns the account's addresses, vacation reply and key.
    ///
    /// # Errors
    /// If the storage is unavailable.
    async fn profile(&self, _caller: &Caller) -> Result<Profile, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns up to 1 MiB from an offset of the content that [`Mail::upload`](super::Mail::upload) has stored. Without a message, that is
    /// kept for the grace period of blobs. The caller has checked that the upload is this account's.
    ///
    /// # Errors
    /// [`Rejection::ContentLost`](crate::Rejection::ContentLost) if no replica that responds has it.
    async fn read_upload(
        &self,
        _caller: &Caller,
        _upload: StoredBlob,
        _offset: u32,
    ) -> Result<Bytes, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Replaces the vacation reply, unless it has changed since it was read.
    ///
    /// # Errors
    /// [`StoreError::Limit`] if it is invalid, [`DecisionConflict`](crate::Rejection::DecisionConflict) if it has changed,
    /// [`NoSmarthost`](crate::forwarding::ForwardingError::NoSmarthost) if no reply could leave, or if the storage is unavailable.
    async fn set_vacation(
        &self,
        _caller: &Caller,
        _request: RequestId,
        _swap: &VacationSwap,
    ) -> Result<(), StoreError> {
        Err(UNSUPPORTED)
    }

    /// Returns whether the sender map lets the user send as an address.
    ///
    /// # Errors
    /// If that cannot be looked up.
    async fn may_send_as(&self, _caller: &Caller, _address: String) -> Result<bool, StoreError> {
        Err(UNSUPPORTED)
    }

    /// Queues a message for the smarthost, once for each request ID, or returns why the user may not send it. Only proxies that
    /// cannot use [`edit`](Self::edit) call this.
    ///
    /// # Errors
    /// As [`Mail::submit`](super::Mail::submit).
    async fn send(
        &self,
        _caller: &Caller,
        _request: RequestId,
        _submission: &Submission,
    ) -> Result<Option<SendRefusal>, StoreError> {
        Err(UNSUPPORTED)
    }
}
