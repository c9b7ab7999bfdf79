//! A proxy's client for a storage node, over the simulated network.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::account::Credentials;
use mailstore::address::{Address, AddressRecord};
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::backend::BackendServer;
use mailstore::border::SourceValues;
use mailstore::command::{Command, Subject};
use mailstore::domain::{Domain, DomainLookup, DomainName, Member};
use mailstore::emails::edit::{EditRequest, Edited};
use mailstore::emails::query::{EmailPage, EmailQuery, QueryChanges, Window};
use mailstore::emails::{
    ObjectChanges, ObjectType, Profile, Selection, SendRefusal, Snapshot, State, Submission,
};
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::forwarding::VacationSwap;
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::policy::Guard;
use mailstore::ports::NodeSupport;
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::ports::offload::{BucketAccess, OffloadProgress, OffloadTask};
use mailstore::ports::{
    Acceptance, AclEntry, BlobUpload, BoxStream, Caller, DeliveryContent, DeliveryEnvelope, DeliveryOutcome,
    LoginRequest, Mail, NodeAdmin, NodeDelivery, NodeLogin, NodeScriptAdmin, NodeStatus, NodeTenants,
    QueueScope, SaslExchange, ScriptDiagnostic, Scripts, SecretChange, SecretOwner, SessionInfo,
    SessionNotice, TextIndexStatus,
};
use mailstore::ports::{Emails, StoredBlob};
use mailstore::query::{
    AccountInfo, ContentChunk, ContentRange, ContentTicket, FetchedMessage, MailboxChanges, MailboxRef,
    MailboxSummary, MailboxTree, MessageParts, Quota,
};
use mailstore::reply::Restored;
use mailstore::rights::AccountAccess;
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::support::{
    Attribution, History, HistoryQuery, Inventory, RemovalRequest, RemovalStep, SendingVerdict,
};
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::undelete::{DeletedMail, DeletedQuery};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::{
    AccountId, BlobId, GroupId, MailboxId, ModSeq, Reply, RequestId, SessionId, StoreError, UidSet,
};
use storage_node::Node;
use tokio_util::sync::CancellationToken;

use crate::channel::SimChannel;
use crate::mutation::Mutation;
use crate::network::Network;

/// A client from one proxy to the node that currently runs on one machine.
pub(crate) struct RemoteNode {
    channel: SimChannel,
    mutation: Option<Mutation>,
    attempts: Arc<AtomicU64>,
}

impl RemoteNode {
    /// Returns a client that stops working when `process` is cancelled.
    pub(crate) fn new(network: &Network, from: &str, to: &str, process: CancellationToken) -> Self {
        Self {
            channel: SimChannel::new(network, from, to, process),
            mutation: None,
            attempts: Arc::default(),
        }
    }

    /// Injects a defect. `attempts` counts the changes that the process has attempted on any node.
    pub(crate) fn with_mutation(mut self, mutation: Option<Mutation>, attempts: &Arc<AtomicU64>) -> Self {
        self.mutation = mutation;
        self.attempts = Arc::clone(attempts);
        self
    }

    async fn call<T, C, F>(&self, call: C) -> Result<T, StoreError>
    where
        T: Send,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<T, StoreError>> + Send,
    {
        self.channel.call(call).await.map(|(answer, _)| answer)
    }

    /// Makes a streaming call; the stream fails when the node goes down.
    async fn stream<T, C, F>(&self, call: C) -> Result<BoxStream<Result<T, StoreError>>, StoreError>
    where
        T: Send + 'static,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<BoxStream<Result<T, StoreError>>, StoreError>> + Send,
    {
        let (items, gone) = self.channel.call(call).await?;
        Ok(self.channel.items(items, gone))
    }

    /// Makes a call that returns events; the stream ends when the node goes down.
    async fn events<T, C, F>(&self, call: C) -> Result<BoxStream<T>, StoreError>
    where
        T: Send + 'static,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<BoxStream<T>, StoreError>> + Send,
    {
        let (events, gone) = self.channel.call(call).await?;
        Ok(self.channel.events(events, gone))
    }

    async fn begin_upload<C, F>(&self, call: C) -> Result<Box<dyn BlobUpload>, StoreError>
    where
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<Box<dyn BlobUpload>, StoreError>> + Send,
    {
        let (upload, gone) = self.channel.call(call).await?;
        Ok(self.channel.upload(upload, gone))
    }
}

/// Implements a port by forwarding each listed method to the node, through the [`RemoteNode`] method after the `=`.
macro_rules! forward {
    (
        impl $port:ident;
        $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty = $through:ident;)+
        $(custom { $($methods:tt)+ })?
    ) => {
        #[async_trait]
        impl $port for RemoteNode {
            $(async fn $name(&self, $($argument: $type),*) -> Result<$result, StoreError> {
                self.$through(|node| async move { $port::$name(&node, $($argument),*).await }).await
            })+
            $($($methods)+)?
        }
    };
}

forward! {
    impl Mail;

    fn mailbox_tree(caller: &Caller) -> Arc<MailboxTree> = call;
    fn quota(caller: &Caller) -> Quota = call;
    fn mailbox_summary(caller: &Caller, mailbox: &MailboxRef) -> Option<MailboxSummary> = call;
    fn annotations(caller: &Caller, query: &AnnotationQuery) -> Vec<Annotation> = call;
    fn access(caller: &Caller, mailbox: Option<&MailboxName>) -> AccountAccess = call;
    fn transferred(caller: &Caller, mailbox: MailboxId, number: TransferNumber) -> Option<TransferState> = call;
    fn messages(caller: &Caller, mailbox: MailboxId, uids: UidSet, parts: MessageParts)
        -> BoxStream<Result<Vec<FetchedMessage>, StoreError>> = stream;
    fn content(caller: &Caller, mailbox: MailboxId, ranges: Vec<ContentRange>)
        -> BoxStream<Result<ContentChunk, StoreError>> = stream;
    fn content_by_ticket(caller: &Caller, mailbox: MailboxId, ticket: ContentTicket, ranges: Vec<ContentRange>)
        -> BoxStream<Result<ContentChunk, StoreError>> = stream;
    fn sign_urlauth(caller: &Caller, link: &UrlAuth) -> Bytes = call;
    fn resolve_urlauth(caller: &Caller, link: &UrlAuth, token: &Bytes) -> Option<UrlAuthMessage> = call;
    fn search(caller: &Caller, mailbox: MailboxId, program: SearchProgram) -> SearchResult = call;
    fn threads(caller: &Caller, mailbox: MailboxId, program: ThreadProgram) -> Vec<ThreadMember> = call;
    fn filter(caller: &Caller, request: RequestId, program: FilterProgram) -> FilterResult = call;
    fn check_append(caller: &Caller, mailbox: &MailboxName, size: u64, charged_bytes: Option<u64>) -> () = call;
    fn upload(caller: &Caller, size: u64) -> Box<dyn BlobUpload> = begin_upload;
    fn watch(caller: &Caller, mailbox: Option<MailboxId>) -> BoxStream<Event> = events;

    custom {
        async fn submit(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
        ) -> Result<Reply, StoreError> {
            self.submit_with_content(caller, request, command, Vec::new()).await
        }

        async fn submit_with_content(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError> {
            let request = match self.mutation {
                Some(Mutation::RetryUnderNewId) => RequestId {
                    sequence: request.sequence + (self.attempts.fetch_add(1, Ordering::Relaxed) << 32),
                    ..request
                },
                _ => request,
            };
            let submit = |node: Node| async move {
                match contents.is_empty() {
                    true => node.submit(caller, request, command).await,
                    false => node.submit_with_content(caller, request, command, contents).await,
                }
            };
            self.call(submit).await
        }

        async fn changes(
            &self,
            caller: &Caller,
            mailbox: &MailboxRef,
            since: ModSeq,
        ) -> Result<MailboxChanges, StoreError> {
            let changes = self
                .call(|node| async move { node.changes(caller, mailbox, since).await })
                .await?;
            Ok(match self.mutation {
                Some(Mutation::SwallowExpunge) => crate::mutation::without_one_expunge(changes),
                _ => changes,
            })
        }
    }
}

forward! {
    impl Emails;

    fn snapshot(caller: &Caller, selection: &Selection) -> Snapshot = call;
    fn object_changes(caller: &Caller, of: ObjectType, since: State, objects_max: u64) -> Option<ObjectChanges> = call;
    fn query_emails(caller: &Caller, query: &EmailQuery, window: Window) -> EmailPage = call;
    fn query_changes(caller: &Caller, query: &EmailQuery, since: State) -> Option<QueryChanges> = call;
    fn submit_if(caller: &Caller, request: RequestId, command: Command, modseq: ModSeq) -> Reply = call;
    fn submit_guarded(caller: &Caller, request: RequestId, command: Command, guard: &Guard) -> Reply = call;
    fn edit(caller: &Caller, request: RequestId, edit: &EditRequest) -> Result<Edited, SendRefusal> = call;
    fn profile(caller: &Caller) -> Profile = call;
    fn read_upload(caller: &Caller, upload: StoredBlob, offset: u32) -> Bytes = call;
    fn set_vacation(caller: &Caller, request: RequestId, swap: &VacationSwap) -> () = call;
    fn may_send_as(caller: &Caller, address: String) -> bool = call;
    fn send(caller: &Caller, request: RequestId, submission: &Submission) -> Option<SendRefusal> = call;
}

forward! {
    impl Scripts;

    fn scripts(caller: &Caller) -> ScriptList = call;
    fn script(caller: &Caller, name: &ScriptName) -> Bytes = call;
    fn change_scripts(caller: &Caller, request: RequestId, command: ScriptCommand) -> () = call;
}

forward! {
    impl NodeLogin;

    fn address_record(address: &Address) -> Option<AddressRecord> = call;
    fn notices(caller: &Caller) -> BoxStream<SessionNotice> = events;
    fn end_session(caller: &Caller) -> () = call;

    custom {
        async fn begin_login_at(
            &self,
            account: Option<AccountId>,
            request: LoginRequest,
        ) -> Result<Box<dyn SaslExchange>, StoreError> {
            let (exchange, gone) = self
                .channel
                .call(|node| async move { node.begin_login_at(account, request).await })
                .await?;
            Ok(self.channel.exchange(exchange, gone))
        }
    }
}

forward! {
    impl NodeDelivery;

    fn auto_provision(address: &Address) -> Option<AddressRecord> = call;
    fn check_delivery(account: AccountId, size: u64) -> Acceptance = call;
    fn delivery_backend(account: AccountId) -> Option<BackendServer> = call;
    fn sender_logins(account: AccountId) -> Vec<Address> = call;
    fn upload_to_group(group: GroupId, size: u64, recipient: Option<AccountId>) -> Box<dyn BlobUpload> = begin_upload;
    fn deliver(account: AccountId, detail: Option<&str>, content: DeliveryContent, envelope: &DeliveryEnvelope)
        -> DeliveryOutcome = call;
}

forward! {
    impl NodeAdmin;

    fn propose(subject: Subject, request: Option<RequestId>, command: Command) -> Reply = call;
    fn propose_with_content(subject: Subject, request: RequestId, command: mailstore::import::ImportCommand, contents: Vec<bytes::Bytes>) -> Reply = call;
    fn derive_credentials(owner: SecretOwner, secret: SecretChange) -> Credentials = call;
    fn account(account: AccountId) -> AccountInfo = call;
    fn account_tree(account: AccountId) -> MailboxTree = call;
    fn deleted_mail(account: AccountId, query: &DeletedQuery) -> DeletedMail = call;
    fn restore_deleted(account: AccountId, request: RequestId, query: &DeletedQuery) -> Restored = call;
    fn transfer_state(account: AccountId, number: TransferNumber) -> Option<TransferState> = call;
    fn copy_content_from_group(account: AccountId, blob: BlobId, from: GroupId) -> () = call;
    fn accounts(group: GroupId) -> BoxStream<Result<AccountInfo, StoreError>> = stream;
    fn sessions(account: Option<AccountId>) -> Vec<SessionInfo> = call;
    fn kick(account: AccountId, session: Option<SessionId>) -> u64 = call;
    fn searched_accounts(group: GroupId) -> Vec<AccountId> = call;
    fn text_index_status(group: Option<GroupId>) -> Vec<TextIndexStatus> = call;
    fn rebuild_text_index(group: GroupId) -> bool = call;
    fn offload_groups(task: OffloadTask, groups: Vec<GroupId>) -> BoxStream<Result<OffloadProgress, StoreError>> = stream;
    fn bucket_access(reads_claim: bool) -> BucketAccess = call;
    fn back_up_group(group: GroupId, order: BackupRequest) -> BackupProgress = call;
    fn node_status() -> NodeStatus = call;
}

forward! {
    impl NodeScriptAdmin;

    fn scripts_of(account: AccountId) -> ScriptList = call;
    fn script_of(account: AccountId, name: &ScriptName) -> Bytes = call;
    fn script_diagnostics(content: Bytes) -> Vec<ScriptDiagnostic> = call;
    fn queued_mail(place: QueueScope, filter: QueueFilter) -> BoxStream<Result<QueuedMail, StoreError>> = stream;
    fn remove_mail(account: AccountId, number: OutgoingNumber, removal: QueueRemoval) -> () = call;
    fn may_file_into(owner: AccountId, user: AccountId, mailbox: &MailboxName) -> bool = call;
}

forward! {
    impl NodeTenants;

    fn domain(name: &DomainName) -> DomainLookup = call;
    fn domains(group: GroupId) -> Vec<Domain> = call;
    fn domain_members(name: &DomainName, first: AccountId, limit: u32) -> Vec<Member> = call;
    fn domain_links(name: &DomainName, kind: LinkKind, after: Option<LinkKey>, limit: u32) -> Vec<Link> = call;
    fn acl_entries(account: AccountId) -> Vec<AclEntry> = call;
    fn accounts_naming(group: GroupId, name: &DomainName) -> Vec<AccountId> = call;
    fn source_values(account: AccountId) -> SourceValues = call;
}

forward! {
    impl NodeSupport;

    fn propose_as(account: AccountId, id: RequestId, command: Command, by: &Attribution) -> Reply = call;
    fn restore_deleted_as(account: AccountId, id: RequestId, query: &DeletedQuery, by: &Attribution) -> Restored = call;
    fn inventory(account: AccountId) -> Inventory = call;
    fn history(account: AccountId, query: &HistoryQuery) -> History = call;
    fn remove_selected(account: AccountId, removal: &RemovalRequest, by: &Attribution) -> RemovalStep = call;
    fn undo_removal(account: AccountId, id: RequestId, removal: String, by: &Attribution) -> RemovalStep = call;
    fn admit_sending(account: AccountId, client: IpAddr, recipients: u32) -> SendingVerdict = call;
}
