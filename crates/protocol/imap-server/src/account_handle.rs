//! A session's handle to the storage.

use std::sync::Arc;

use bytes::Bytes;
use logins::{ChangeContext, StorageSession};
use logins::{session_upload, traced_stream};
use mailstore::account::QuotaLimits;
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand};
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::members::MembersCommand;
use mailstore::name::MailboxName;
use mailstore::ports::{BlobUpload, BoxStream, Caller};
use mailstore::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, Quota, ReadPermit,
};
use mailstore::rights::AccountAccess;
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::small_read::{SmallRead, SmallResponse};
use mailstore::transfer::{NewTransfer, TransferCommand, TransferNumber, TransferState};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::{AccountId, MailboxId, ModSeq, Reply, StoreError, UidSet};
use tracing::Instrument;

use crate::services::Services;

/// One account's mail as a session sees it: the user's own, or that of another user who has granted rights.
///
/// The ports find the leader and retry transient failures under the same request id. The client sees the loss of a
/// storage node as a slow command, and an error from a port is final.
pub(crate) struct AccountHandle {
    services: Arc<Services>,
    account: AccountId,
    session: Arc<StorageSession>,
}

impl AccountHandle {
    pub(crate) fn new(services: Arc<Services>, session: StorageSession) -> Self {
        Self { services, account: session.caller().owner, session: Arc::new(session) }
    }

    /// Returns the same session's handle for another account.
    pub(crate) fn for_account(self: &Arc<Self>, account: AccountId) -> Arc<Self> {
        if account == self.account {
            return Arc::clone(self);
        }
        Arc::new(Self { services: Arc::clone(&self.services), account, session: Arc::clone(&self.session) })
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    pub(crate) fn account(&self) -> AccountId {
        self.account
    }

    /// Returns the state shared by the session's handles for all accounts.
    pub(crate) fn session(&self) -> &Arc<StorageSession> {
        &self.session
    }

    /// Returns the logged-in user.
    pub(crate) fn user(&self) -> AccountId {
        self.session.caller().actor
    }

    /// Returns whether the account is the logged-in user's own.
    pub(crate) fn is_own(&self) -> bool {
        self.user() == self.account
    }

    pub(crate) fn caller(&self) -> Arc<Caller> {
        self.in_account(self.session.caller())
    }

    /// Returns the session's caller with this account as the owner.
    fn in_account(&self, caller: Arc<Caller>) -> Arc<Caller> {
        if caller.owner == self.account {
            return caller;
        }
        Arc::new(Caller { owner: self.account, ..(*caller).clone() })
    }

    /// Commits a command, optionally with the contents of the messages it adds. The commit runs in its own task, so it
    /// outlives a dropped caller or a closed connection.
    async fn submit(self: &Arc<Self>, command: Command, contents: Vec<Bytes>) -> Result<Reply, StoreError> {
        let request = self.session.next_request(self.services.environment.steady_now());
        let store = Arc::clone(self);
        let span = tracing::Span::current();
        let commit = async move {
            let mail = &store.services.mail;
            let mut context = ChangeContext::default();
            if let Command::Mailbox(
                MailboxCommand::Delete { name } | MailboxCommand::Rename { from: name, .. },
            ) = &command
            {
                context.mailbox = store.mailbox_id(name).await;
            }
            let reply = store
                .call("submit", |caller| {
                    let command = command.clone();
                    let contents = contents.clone();
                    async move { mail.submit(&caller, request, command, contents).await }
                })
                .await?;
            if let Command::Mailbox(MailboxCommand::Rename { from, to }) = &command
                && from.is_inbox()
            {
                context.target = store.mailbox_id(to).await;
            }
            store.session.log_change(store.account, &command, &reply, context);
            Ok::<_, StoreError>(reply)
        };
        let task = self.services.connections.tasks.spawn(commit.instrument(span));
        task.await.unwrap_or_else(|error| Err(StoreError::Internal(format!("commit task: {error}"))))
    }

    /// Looks up a mailbox's id for the mail log. A failure must not fail the command.
    async fn mailbox_id(&self, name: &MailboxName) -> Option<MailboxId> {
        let mailbox = MailboxRef::Name(name.clone());
        let summary = Box::pin(self.mailbox_summary(&mailbox)).await;
        Some(summary.ok()??.mailbox.id)
    }

    pub(crate) async fn change_messages(
        self: &Arc<Self>,
        command: MessageCommand,
    ) -> Result<Reply, StoreError> {
        self.submit(Command::Message(command), Vec::new()).await
    }

    /// Adds messages. `contents` are those that were not uploaded, and travel with the command.
    pub(crate) async fn add_messages(
        self: &Arc<Self>,
        command: MessageCommand,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        self.submit(Command::Message(command), contents).await
    }

    pub(crate) async fn change_mailboxes(
        self: &Arc<Self>,
        command: MailboxCommand,
    ) -> Result<Reply, StoreError> {
        self.submit(Command::Mailbox(command), Vec::new()).await
    }

    /// Queues a transfer of messages to another account.
    pub(crate) async fn begin_transfer(self: &Arc<Self>, new: NewTransfer) -> Result<Reply, StoreError> {
        let begin = TransferCommand::Begin(new);
        self.submit(Command::Transfer(begin), Vec::new()).await
    }

    pub(crate) async fn transferred(
        &self,
        mailbox: MailboxId,
        number: TransferNumber,
    ) -> Result<Option<TransferState>, StoreError> {
        let mail = &self.services.mail;
        self.call("transferred", |caller| async move { mail.transferred(&caller, mailbox, number).await })
            .await
    }

    pub(crate) async fn access(&self, mailbox: Option<&MailboxName>) -> Result<AccountAccess, StoreError> {
        let mail = &self.services.mail;
        self.call("access", |caller| async move { mail.access(&caller, mailbox).await }).await
    }

    /// Like [`access`](Self::access), with the present addresses of the grantees.
    pub(crate) async fn acl(&self, mailbox: &MailboxName) -> Result<AccountAccess, StoreError> {
        let mail = &self.services.mail;
        self.call("acl", |caller| async move { mail.acl(&caller, mailbox).await }).await
    }

    /// Changes the subscription to a mailbox of an account that has this one as a member.
    pub(crate) async fn subscribe_as_member(
        self: &Arc<Self>,
        account: AccountId,
        mailbox: MailboxId,
        subscribed: bool,
    ) -> Result<(), StoreError> {
        let command = AccountCommand::Members(MembersCommand::Subscribe { account, mailbox, subscribed });
        self.submit(Command::Account(command), Vec::new()).await.map(drop)
    }

    /// Gives up all rights that another account grants to this user.
    pub(crate) async fn drop_shares(self: &Arc<Self>, user: AccountId) -> Result<(), StoreError> {
        let command = Command::Account(AccountCommand::DropShares(user));
        self.submit(command, Vec::new()).await.map(drop)
    }

    /// Replaces the account's quota limits. The storage checks whether the session is authorized.
    pub(crate) async fn set_limits(self: &Arc<Self>, limits: QuotaLimits) -> Result<(), StoreError> {
        let command = Command::Account(AccountCommand::SetLimits(limits));
        let entry = self.session.audit("account_set_limits").with_detail(format_args!("{limits:?}"));
        let result = self.submit(command, Vec::new()).await.map(drop);
        entry.finish_with(&result);
        result
    }

    pub(crate) async fn mailbox_tree(&self) -> Result<Arc<MailboxTree>, StoreError> {
        self.mailbox_tree_with_prefix(None).await
    }

    /// Returns a tree that may lack the names outside `prefix`, and must then not be cached.
    pub(crate) async fn mailbox_tree_with_prefix(
        &self,
        prefix: Option<&str>,
    ) -> Result<Arc<MailboxTree>, StoreError> {
        let mail = &self.services.mail;
        self.call("mailbox_tree", |caller| async move { mail.mailbox_tree(&caller, prefix).await }).await
    }

    pub(crate) async fn quota(&self) -> Result<Quota, StoreError> {
        let mail = &self.services.mail;
        self.call("quota", |caller| async move { mail.quota(&caller).await }).await
    }

    pub(crate) async fn mailbox_summary(
        &self,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        let mail = &self.services.mail;
        self.call("mailbox_summary", |caller| async move { mail.mailbox_summary(&caller, mailbox).await })
            .await
    }

    pub(crate) async fn annotations(&self, query: &AnnotationQuery) -> Result<Vec<Annotation>, StoreError> {
        let mail = &self.services.mail;
        self.call("annotations", |caller| async move { mail.annotations(&caller, query).await }).await
    }

    pub(crate) async fn changes(
        &self,
        mailbox: &MailboxRef,
        since: ModSeq,
    ) -> Result<MailboxChanges, StoreError> {
        let mail = &self.services.mail;
        self.call("changes", |caller| async move { mail.changes(&caller, mailbox, since).await }).await
    }

    pub(crate) async fn small_read(&self, read: &SmallRead) -> Result<Option<SmallResponse>, StoreError> {
        let mail = &self.services.mail;
        self.call("small_read", |caller| async move { mail.small_read(&caller, read).await }).await
    }

    pub(crate) async fn messages(
        &self,
        mailbox: MailboxId,
        uids: &UidSet,
        parts: MessageParts,
    ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError> {
        let mail = &self.services.mail;
        self.call(
            "messages",
            |caller| async move { mail.messages(&caller, mailbox, uids.clone(), parts).await },
        )
        .await
        .map(|items| traced_stream("messages", items))
    }

    pub(crate) async fn content(
        &self,
        mailbox: MailboxId,
        ranges: &[ContentRange],
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let mail = &self.services.mail;
        self.call("content", |caller| async move { mail.content(&caller, mailbox, ranges.to_vec()).await })
            .await
            .map(|items| traced_stream("content", items))
    }

    /// Like [`content`](Self::content), using a permit that was returned with the messages.
    pub(crate) async fn content_by_permit(
        &self,
        mailbox: MailboxId,
        permit: &ReadPermit,
        ranges: &[ContentRange],
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let mail = &self.services.mail;
        self.call("content", |caller| async move {
            mail.content_by_permit(&caller, mailbox, permit.clone(), ranges.to_vec()).await
        })
        .await
        .map(|items| traced_stream("content", items))
    }

    pub(crate) async fn sign_link(&self, link: &UrlAuth) -> Result<Bytes, StoreError> {
        let mail = &self.services.mail;
        self.call("sign_link", |caller| async move { mail.sign_urlauth(&caller, link).await }).await
    }

    pub(crate) async fn open_link(
        &self,
        link: &UrlAuth,
        token: &Bytes,
    ) -> Result<Option<UrlAuthMessage>, StoreError> {
        let mail = &self.services.mail;
        self.call("open_link", |caller| async move { mail.resolve_urlauth(&caller, link, token).await }).await
    }

    pub(crate) async fn search(
        &self,
        mailbox: MailboxId,
        program: &SearchProgram,
    ) -> Result<SearchResult, StoreError> {
        let mail = &self.services.mail;
        self.call("search", |caller| async move { mail.search(&caller, mailbox, program.clone()).await })
            .await
    }

    pub(crate) async fn threads(
        &self,
        mailbox: MailboxId,
        program: &ThreadProgram,
    ) -> Result<Vec<ThreadMember>, StoreError> {
        let mail = &self.services.mail;
        self.call("threads", |caller| async move { mail.threads(&caller, mailbox, program.clone()).await })
            .await
    }

    /// Runs Sieve scripts on messages, once per message.
    pub(crate) async fn filter(&self, program: &FilterProgram) -> Result<FilterResult, StoreError> {
        let request = self.session.next_request(self.services.environment.steady_now());
        let mail = &self.services.mail;
        self.call("filter", |caller| async move { mail.filter(&caller, request, program.clone()).await })
            .await
    }

    pub(crate) async fn check_append(
        &self,
        mailbox: &MailboxName,
        size: u64,
        charged_bytes: Option<u64>,
    ) -> Result<(), StoreError> {
        let mail = &self.services.mail;
        self.call("check_append", |caller| async move {
            mail.check_append(&caller, mailbox, size, charged_bytes).await
        })
        .await
    }

    pub(crate) async fn upload(self: &Arc<Self>, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        let mail = &self.services.mail;
        let store = Arc::clone(self);
        self.call("upload", |caller| async move { mail.upload(&caller, size).await })
            .await
            .map(|upload| session_upload(upload, move || store.caller()))
    }

    /// Returns a stream of change hints. Not retried: the watcher resubscribes on its own schedule.
    pub(crate) async fn watch(&self, mailbox: Option<MailboxId>) -> Result<BoxStream<Event>, StoreError> {
        self.services.mail.watch(&self.caller(), mailbox).await
    }

    /// Makes a storage call on behalf of the session.
    async fn call<T, F, Fut>(&self, name: &'static str, call: F) -> Result<T, StoreError>
    where
        F: Fn(Arc<Caller>) -> Fut,
        Fut: Future<Output = Result<T, StoreError>>,
    {
        let call = move |caller| call(self.in_account(caller));
        self.session.call(name, call).await
    }

    /// Returns whether the session's token has been renewed since `caller` was obtained.
    pub(crate) fn has_renewed(&self, caller: &Caller) -> bool {
        self.session.has_renewed(caller)
    }
}
