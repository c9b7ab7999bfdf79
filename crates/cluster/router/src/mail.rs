//! Routes a session's calls for its mail to the leader of the account's group.
//!
//! Each method chooses its lane and its deadline with a `for_..` function of `router/calls.rs`, which may run the closure
//! several times. Every attempt therefore gets its own copy of the arguments.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::command::{Command, MessageCommand};
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::ids::{MailboxId, ModSeq, RequestId};
use mailstore::name::MailboxName;
use mailstore::ports::{BlobUpload, BoxStream, Caller, Mail, StorageNode};
use mailstore::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, Quota, ReadPermit,
};
use mailstore::rights::AccountAccess;
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::small_read::{SmallRead, SmallResponse};
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::{Reply, StoreError, UidSet};
use topology::FeatureLevel;

use crate::group_gate::Subscription;
use crate::hedge::PermittedRead;
use crate::pieces::{ContentPieces, MessagePieces, Origin};
use crate::router::Router;
use crate::upload::{SpooledUpload, Target};

#[async_trait]
impl Mail for Router {
    async fn submit(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        // An older node cannot decode a batch. The caller submits the STOREs that were not applied one by one.
        if matches!(command, Command::Message(MessageCommand::StoreBatch { .. }))
            && self.known_feature_level() < FeatureLevel::STORE_BATCHES
        {
            tracing::debug!(account = %caller.owner, "declined a batch of STOREs, because the upgrade is not finalized");
            return Ok(Reply::StoredBatch(Vec::new()));
        }
        let command = &command;
        let contents = &contents;
        self.for_session(caller, |node| async move {
            node.submit(caller, request, command.clone(), contents.clone()).await
        })
        .await
    }

    async fn mailbox_tree(
        &self,
        caller: &Caller,
        prefix: Option<&str>,
    ) -> Result<Arc<MailboxTree>, StoreError> {
        self.for_read(caller, |node| async move { node.mailbox_tree(caller, prefix).await }).await
    }

    async fn quota(&self, caller: &Caller) -> Result<Quota, StoreError> {
        self.for_read(caller, |node| async move { node.quota(caller).await }).await
    }

    async fn mailbox_summary(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        self.for_light_read(caller, |node| async move { node.mailbox_summary(caller, mailbox).await }).await
    }

    async fn annotations(
        &self,
        caller: &Caller,
        query: &AnnotationQuery,
    ) -> Result<Vec<Annotation>, StoreError> {
        self.for_read(caller, |node| async move { node.annotations(caller, query).await }).await
    }

    async fn access(
        &self,
        caller: &Caller,
        mailbox: Option<&MailboxName>,
    ) -> Result<AccountAccess, StoreError> {
        self.for_read(caller, |node| async move { node.access(caller, mailbox).await }).await
    }

    async fn acl(&self, caller: &Caller, mailbox: &MailboxName) -> Result<AccountAccess, StoreError> {
        match self.for_read(caller, |node| async move { node.acl(caller, mailbox).await }).await {
            // The previous release lacks the call, and lists the addresses under which the rights were granted.
            Err(StoreError::Internal(cause)) => {
                tracing::info!(%cause, "failed to look up the grantees of a mailbox; listing their stored addresses");
                self.access(caller, Some(mailbox)).await
            }
            answer => answer,
        }
    }

    async fn transferred(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        number: TransferNumber,
    ) -> Result<Option<TransferState>, StoreError> {
        self.for_session(caller, |node| async move { node.transferred(caller, mailbox, number).await }).await
    }

    async fn changes(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
        since: ModSeq,
    ) -> Result<MailboxChanges, StoreError> {
        self.for_light_read(caller, |node| async move { node.changes(caller, mailbox, since).await }).await
    }

    async fn small_read(
        &self,
        caller: &Caller,
        read: &SmallRead,
    ) -> Result<Option<SmallResponse>, StoreError> {
        let mut read = read.clone();
        read.messages.parts = self.useful_parts(caller, read.messages.parts);
        let read = &read;
        let response = self.for_read(caller, |node| async move { node.small_read(caller, read).await });
        Ok(response.await?.map(|mut response| {
            let chunks = std::mem::take(&mut response.messages.content).into_iter();
            response.messages.content =
                chunks.map(ContentChunk::unpacked).collect::<Option<_>>().unwrap_or_default();
            response
        }))
    }

    async fn messages(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        uids: UidSet,
        parts: MessageParts,
    ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError> {
        let parts = self.useful_parts(caller, parts);
        let request = MessagePieces::new(self.origin(caller, mailbox), uids, parts);
        self.read_ahead().read(request).await
    }

    async fn content(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let request = ContentPieces::new(self.origin(caller, mailbox), None, ranges);
        self.read_ahead().read(request).await
    }

    async fn content_by_permit(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        permit: ReadPermit,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let request =
            ContentPieces::new(self.origin(caller, mailbox), Some(PermittedRead::new(permit)), ranges);
        self.read_ahead().read(request).await
    }

    async fn sign_urlauth(&self, caller: &Caller, url: &UrlAuth) -> Result<Bytes, StoreError> {
        self.for_session(caller, |node| async move { node.sign_urlauth(caller, url).await }).await
    }

    async fn resolve_urlauth(
        &self,
        caller: &Caller,
        url: &UrlAuth,
        token: &Bytes,
    ) -> Result<Option<UrlAuthMessage>, StoreError> {
        self.for_read(caller, |node| async move { node.resolve_urlauth(caller, url, token).await }).await
    }

    async fn search(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: SearchProgram,
    ) -> Result<SearchResult, StoreError> {
        let program = &program;
        self.for_search(caller, |node| async move { node.search(caller, mailbox, program.clone()).await })
            .await
    }

    async fn threads(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: ThreadProgram,
    ) -> Result<Vec<ThreadMember>, StoreError> {
        let program = &program;
        self.for_search(caller, |node| async move { node.threads(caller, mailbox, program.clone()).await })
            .await
    }

    async fn filter(
        &self,
        caller: &Caller,
        request: RequestId,
        program: FilterProgram,
    ) -> Result<FilterResult, StoreError> {
        let program = &program;
        self.for_session(caller, |node| async move { node.filter(caller, request, program.clone()).await })
            .await
    }

    async fn check_append(
        &self,
        caller: &Caller,
        mailbox: &MailboxName,
        size: u64,
        charged_bytes: Option<u64>,
    ) -> Result<(), StoreError> {
        self.for_read(
            caller,
            |node| async move { node.check_append(caller, mailbox, size, charged_bytes).await },
        )
        .await
    }

    async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        let target = Target::Account(caller.clone());
        Ok(Box::new(SpooledUpload::begin(self.clone(), target, size).await?))
    }

    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<Event>, StoreError> {
        let watch = |node: Arc<dyn StorageNode>| async move {
            let events = node.watch(caller, mailbox).await?;
            Ok((node, events))
        };
        let (node, events) = self.subscribe(Subscription::Watch, caller.owner, watch).await?;
        let lost = self.leader_checks().join(self.group_at(caller.owner), &node, caller);
        Ok(events.take_until(lost).boxed())
    }
}

impl Router {
    /// Drops the request for a permit if the group has a single replica, where it is useless.
    fn useful_parts(&self, caller: &Caller, parts: MessageParts) -> MessageParts {
        let permit = parts.permit && self.candidates(self.group_at(caller.owner)).len() > 1;
        MessageParts { permit, ..parts }
    }

    fn origin(&self, caller: &Caller, mailbox: MailboxId) -> Origin {
        Origin { router: self.clone(), caller: caller.clone(), mailbox }
    }
}
