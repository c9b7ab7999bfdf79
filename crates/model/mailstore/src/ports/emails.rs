//! The mail of an account, as JMAP sees it.

pub use bytes::Bytes;

use super::declare::port;
pub use super::{Caller, StoredBlob};
pub use crate::command::Command;
pub use crate::emails::edit::{EditRequest, Edited};
pub use crate::emails::query::{EmailPage, EmailQuery, QueryChanges, Window};
pub use crate::emails::{
    ObjectChanges, ObjectType, Profile, Selection, SendRefusal, Snapshot, State, Submission,
};
pub use crate::error::StoreError;
pub use crate::forwarding::VacationSwap;
pub use crate::ids::{ModSeq, RequestId};
pub use crate::policy::Guard;
pub use crate::reply::Reply;
pub use crate::support::{SubmissionChange, SubmissionList, SubmissionSelection};

port! {
    pub macro email_calls in emails;

    /// Every answer covers the whole account as it is at the time of the call. Each call fails with [`StoreError::Unavailable`] until the
    /// account is indexed, and continues that work.
    ///
    /// Other users may read and edit. For them the account is their [`Scope`](crate::emails::Scope), and does
    /// not exist if that is empty.
    pub trait Emails: Send + Sync {
        /// Returns the states, and the selected objects.
        async fn snapshot(&self, caller: &Caller, selection: &Selection) -> Result<Snapshot, StoreError>;

        /// Returns the first changes since a state, of at most `objects_max` objects. `None` if the log does not have that state.
        async fn object_changes(
            &self,
            caller: &Caller,
            of: ObjectType,
            since: State,
            objects_max: u64,
        ) -> Result<Option<ObjectChanges>, StoreError>;

        /// Returns a part of a list of Emails.
        ///
        /// # Errors
        /// [`StoreError::Limit`] if it takes too long, or if the storage is unavailable.
        async fn query_emails(&self, caller: &Caller, query: &EmailQuery, window: Window) -> Result<EmailPage, StoreError>;

        /// Returns how a list has changed since a state; `None` if the log does not have that state.
        ///
        /// # Errors
        /// As [`query_emails`](Self::query_emails).
        async fn query_changes(
            &self,
            caller: &Caller,
            query: &EmailQuery,
            since: State,
        ) -> Result<Option<QueryChanges>, StoreError>;

        /// As [`Mail::submit`](super::Mail::submit), unless the account has changed in a way that the guard excludes.
        ///
        /// # Errors
        /// [`Rejection::DecisionConflict`](crate::Rejection::DecisionConflict) if it has, and those of `submit`.
        async fn submit_guarded(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
            guard: &Guard,
        ) -> Result<Reply, StoreError>;

        /// As [`submit_guarded`](Self::submit_guarded) with only a modification sequence.
        async fn submit_if(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
            modseq: ModSeq,
        ) -> Result<Reply, StoreError>;

        /// Makes edits and queues a message in one entry, once for each request ID, or returns why the user may not send the message.
        ///
        /// # Errors
        /// As [`submit_guarded`](Self::submit_guarded).
        async fn edit(
            &self,
            caller: &Caller,
            request: RequestId,
            edit: &EditRequest,
        ) -> Result<Result<Edited, SendRefusal>, StoreError>;

        /// Returns records of submissions.
        async fn submissions(&self, caller: &Caller, selection: &SubmissionSelection) -> Result<SubmissionList, StoreError>;

        /// Cancels or destroys a submission.
        ///
        /// # Errors
        /// See [`OutgoingCommand::Submission`](crate::outgoing::OutgoingCommand::Submission).
        async fn change_submission(&self, caller: &Caller, request: RequestId, change: &SubmissionChange) -> Result<Reply, StoreError>;

        /// Returns the account's addresses, vacation reply and key.
        async fn profile(&self, caller: &Caller) -> Result<Profile, StoreError>;

        /// Returns up to 1 MiB from an offset of the content that [`Mail::upload`](super::Mail::upload) has stored. Without a message, that is
        /// kept for the grace period of blobs. The caller has checked that the upload is this account's.
        ///
        /// # Errors
        /// [`Rejection::ContentLost`](crate::Rejection::ContentLost) if no replica that responds has it.
        async fn read_upload(&self, caller: &Caller, upload: StoredBlob, offset: u32) -> Result<Bytes, StoreError>;

        /// Replaces the vacation reply, unless it has changed since it was read.
        ///
        /// # Errors
        /// [`StoreError::Refused`] if it is invalid, [`DecisionConflict`](crate::Rejection::DecisionConflict) if it has changed,
        /// [`NoSmarthost`](crate::forwarding::ForwardingError::NoSmarthost) if no reply could leave, or if the storage is unavailable.
        async fn set_vacation(&self, caller: &Caller, request: RequestId, swap: &VacationSwap) -> Result<(), StoreError>;

        /// Returns whether the sender map lets the user send as an address.
        async fn may_send_as(&self, caller: &Caller, address: String) -> Result<bool, StoreError>;

        /// Queues a message for the smarthost, once for each request ID, or returns why the user may not send it. Only proxies that
        /// cannot use [`edit`](Self::edit) call this.
        ///
        /// # Errors
        /// As [`Mail::submit`](super::Mail::submit).
        async fn send(
            &self,
            caller: &Caller,
            request: RequestId,
            submission: &Submission,
        ) -> Result<Option<SendRefusal>, StoreError>;
    }
}
