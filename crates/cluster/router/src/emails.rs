//! Routes JMAP's calls to the leader of the account's group, as `mail.rs` routes IMAP's.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::command::Command;
use mailstore::emails::edit::{EditRequest, Edited};
use mailstore::emails::query::{EmailPage, EmailQuery, QueryChanges, Window};
use mailstore::emails::{
    ObjectChanges, ObjectType, Profile, Selection, SendRefusal, Snapshot, State, Submission,
};
use mailstore::forwarding::VacationSwap;
use mailstore::policy::Guard;
use mailstore::ports::{Caller, Emails, StorageNode, StoredBlob};
use mailstore::support::{SubmissionChange, SubmissionList, SubmissionSelection};
use mailstore::{ModSeq, Reply, RequestId, StoreError};

use crate::router::Router;

#[async_trait]
impl Emails for Router {
    async fn snapshot(&self, caller: &Caller, selection: &Selection) -> Result<Snapshot, StoreError> {
        self.for_read(caller, |node| async move { node.snapshot(caller, selection).await }).await
    }

    async fn object_changes(
        &self,
        caller: &Caller,
        of: ObjectType,
        since: State,
        objects_max: u64,
    ) -> Result<Option<ObjectChanges>, StoreError> {
        self.for_read(caller, |node| async move { node.object_changes(caller, of, since, objects_max).await })
            .await
    }

    async fn query_emails(
        &self,
        caller: &Caller,
        query: &EmailQuery,
        window: Window,
    ) -> Result<EmailPage, StoreError> {
        self.for_query(caller, query, |node| async move { node.query_emails(caller, query, window).await })
            .await
    }

    async fn query_changes(
        &self,
        caller: &Caller,
        query: &EmailQuery,
        since: State,
    ) -> Result<Option<QueryChanges>, StoreError> {
        self.for_query(caller, query, |node| async move { node.query_changes(caller, query, since).await })
            .await
    }

    async fn submit_guarded(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        guard: &Guard,
    ) -> Result<Reply, StoreError> {
        let command = &command;
        self.for_session(caller, |node| async move {
            node.submit_guarded(caller, request, command.clone(), guard).await
        })
        .await
    }

    async fn submit_if(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        modseq: ModSeq,
    ) -> Result<Reply, StoreError> {
        let command = &command;
        self.for_session(caller, |node| async move {
            node.submit_if(caller, request, command.clone(), modseq).await
        })
        .await
    }

    async fn edit(
        &self,
        caller: &Caller,
        request: RequestId,
        edit: &EditRequest,
    ) -> Result<Result<Edited, SendRefusal>, StoreError> {
        self.for_session(caller, |node| async move { node.edit(caller, request, edit).await }).await
    }

    async fn submissions(
        &self,
        caller: &Caller,
        selection: &SubmissionSelection,
    ) -> Result<SubmissionList, StoreError> {
        self.for_session(caller, |node| async move { node.submissions(caller, selection).await }).await
    }

    async fn change_submission(
        &self,
        caller: &Caller,
        request: RequestId,
        change: &SubmissionChange,
    ) -> Result<Reply, StoreError> {
        self.for_session(caller, |node| async move { node.change_submission(caller, request, change).await })
            .await
    }

    async fn profile(&self, caller: &Caller) -> Result<Profile, StoreError> {
        self.for_session(caller, |node| async move { node.profile(caller).await }).await
    }

    async fn read_upload(
        &self,
        caller: &Caller,
        upload: StoredBlob,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        self.for_read(caller, |node| async move { node.read_upload(caller, upload, offset).await }).await
    }

    async fn set_vacation(
        &self,
        caller: &Caller,
        request: RequestId,
        swap: &VacationSwap,
    ) -> Result<(), StoreError> {
        self.for_session(caller, |node| async move { node.set_vacation(caller, request, swap).await }).await
    }

    async fn may_send_as(&self, caller: &Caller, address: String) -> Result<bool, StoreError> {
        let address = &address;
        self.for_session(caller, |node| async move { node.may_send_as(caller, address.clone()).await }).await
    }

    async fn send(
        &self,
        caller: &Caller,
        request: RequestId,
        submission: &Submission,
    ) -> Result<Option<SendRefusal>, StoreError> {
        self.for_session(caller, |node| async move { node.send(caller, request, submission).await }).await
    }
}

impl Router {
    /// A query that reads messages gets the lane and the deadline of IMAP's SEARCH. A plain listing must not wait behind one.
    async fn for_query<T, C, F>(&self, caller: &Caller, query: &EmailQuery, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        if query.reads_messages() {
            self.for_search(caller, call).await
        } else {
            self.for_read(caller, call).await
        }
    }
}
