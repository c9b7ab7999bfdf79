//! A storage node with canned responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::account::Credentials;
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendServer;
use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::event::Event;
use mailstore::ids::{AccountId, BlobId, GroupId, MailboxId, ModSeq, RequestId, SessionId};
use mailstore::name::MailboxName;
use mailstore::ports::offload::{BucketAccess, OffloadProgress, OffloadTask};
use mailstore::ports::{
    Acceptance, BlobUpload, BoxStream, Caller, DeliveryContent, DeliveryEnvelope, DeliveryOutcome,
    LoginRequest, Mail, NodeAdmin, NodeDelivery, NodeLogin, NodeScriptAdmin, NodeStatus, SaslExchange,
    Scripts, SecretChange, SecretOwner, SessionInfo, SessionNotice, StoredBlob, TextIndexStatus,
};
use mailstore::query::{
    AccountInfo, ContentChunk, ContentRange, ContentTicket, FetchedMessage, MailboxChanges, MailboxRef,
    MailboxTree, MessageParts, Quota,
};
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::time::Timestamp;
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::{Rejection, Reply, StoreError, UidSet};
use parking_lot::Mutex;

type Answer<T> = Result<T, StoreError>;

const DOWN: StoreError = StoreError::Unavailable(mailstore::Outage::Unreachable);

#[derive(Clone, Copy, PartialEq, Eq)]
enum FakeRole {
    Leader,
    Follower,
    Down,
}

/// A storage node that leads every group or none. The outcome of the first change is lost.
pub(super) struct FakeNode {
    role: FakeRole,
    sessions: Mutex<Vec<SessionInfo>>,
    lost_one: AtomicBool,
    /// The epoch and group to which its slots have moved.
    pub(super) moved: Mutex<Option<(u64, GroupId)>>,
    /// The delay and the result of a read by ticket; `None` if the content is missing.
    pub(super) content: Mutex<(Duration, Option<Vec<ContentChunk>>)>,
    /// The number of reads by ticket, and the ranges of the last one.
    pub(super) asked: Mutex<(usize, Vec<ContentRange>)>,
    /// The request ids of the proposals received.
    pub(super) requests: Mutex<Vec<Option<RequestId>>>,
}

/// A session of some account.
pub(super) fn session(number: u8) -> SessionInfo {
    SessionInfo {
        session: SessionId([number; 16]),
        account: AccountId([1; 16]),
        address: Address::parse("demo@example.org").expect("an address"),
        protocol: "imap".into(),
        peer: "::1".into(),
        proxy: "proxy-1".into(),
        since: Timestamp(0),
        backend: None,
        master: None,
    }
}

impl FakeNode {
    fn new(role: FakeRole, sessions: Vec<SessionInfo>) -> Self {
        Self {
            role,
            sessions: Mutex::new(sessions),
            lost_one: AtomicBool::new(false),
            moved: Mutex::default(),
            content: Mutex::default(),
            asked: Mutex::default(),
            requests: Mutex::default(),
        }
    }

    pub(super) fn leading() -> Self {
        Self::new(FakeRole::Leader, Vec::new())
    }

    pub(super) fn following(sessions: Vec<SessionInfo>) -> Self {
        Self::new(FakeRole::Follower, sessions)
    }

    pub(super) fn down() -> Self {
        Self::new(FakeRole::Down, Vec::new())
    }

    fn as_leader<T>(&self, value: T) -> Answer<T> {
        match self.role {
            FakeRole::Leader => Ok(value),
            FakeRole::Follower => Err(StoreError::NotLeader { hint: None }),
            FakeRole::Down => Err(DOWN),
        }
    }

    fn if_up<T>(&self, value: impl FnOnce() -> T) -> Answer<T> {
        if self.role == FakeRole::Down {
            Err(DOWN)
        } else {
            Ok(value())
        }
    }
}

#[async_trait]
impl NodeAdmin for FakeNode {
    async fn propose(&self, _: Subject, request: Option<RequestId>, command: Command) -> Answer<Reply> {
        self.as_leader(())?;
        self.requests.lock().push(request);
        if let Some((epoch, group)) = *self.moved.lock() {
            let group = Some(group);
            return Err(StoreError::WrongGroup { epoch, group });
        }
        if !self.lost_one.swap(true, Ordering::SeqCst) {
            return Err(StoreError::OutcomeUnknown);
        }
        Ok(match command {
            Command::Mailbox(MailboxCommand::Create { .. }) => Reply::Created {
                mailbox: MailboxId(7),
            },
            _ => Reply::Done,
        })
    }

    async fn derive_credentials(&self, _: SecretOwner, _: SecretChange) -> Answer<Credentials> {
        Err(DOWN)
    }

    async fn account(&self, _: AccountId) -> Answer<AccountInfo> {
        Err(DOWN)
    }

    async fn account_tree(&self, _: AccountId) -> Answer<MailboxTree> {
        Err(DOWN)
    }

    async fn transfer_state(&self, _: AccountId, _: TransferNumber) -> Answer<Option<TransferState>> {
        Err(DOWN)
    }

    async fn copy_content_from_group(&self, _: AccountId, _: BlobId, _: GroupId) -> Answer<()> {
        Err(DOWN)
    }

    async fn accounts(&self, _: GroupId) -> Answer<BoxStream<Answer<AccountInfo>>> {
        self.as_leader(futures::stream::empty().boxed())
    }

    async fn sessions(&self, _: Option<AccountId>) -> Answer<Vec<SessionInfo>> {
        self.if_up(|| self.sessions.lock().clone())
    }

    async fn kick(&self, _: AccountId, _: Option<SessionId>) -> Answer<u64> {
        self.if_up(|| std::mem::take(&mut *self.sessions.lock()).len() as u64)
    }

    async fn searched_accounts(&self, _: GroupId) -> Answer<Vec<AccountId>> {
        Err(DOWN)
    }

    async fn text_index_status(&self, _: Option<GroupId>) -> Answer<Vec<TextIndexStatus>> {
        Err(DOWN)
    }

    async fn offload_groups(
        &self,
        _: OffloadTask,
        _: Vec<GroupId>,
    ) -> Answer<BoxStream<Answer<OffloadProgress>>> {
        Err(DOWN)
    }

    async fn bucket_access(&self, _: bool) -> Answer<BucketAccess> {
        Err(DOWN)
    }

    async fn rebuild_text_index(&self, _: GroupId) -> Answer<bool> {
        self.if_up(|| true)
    }

    async fn node_status(&self) -> Answer<NodeStatus> {
        Err(DOWN)
    }
}

impl Scripts for FakeNode {}

impl mailstore::ports::Emails for FakeNode {}

impl NodeScriptAdmin for FakeNode {}

impl mailstore::ports::NodeTenants for FakeNode {}
impl mailstore::ports::NodeSupport for FakeNode {}

#[async_trait]
impl NodeLogin for FakeNode {
    async fn address_record(&self, _: &Address) -> Answer<Option<AddressRecord>> {
        Err(DOWN)
    }

    async fn begin_login_at(&self, _: Option<AccountId>, _: LoginRequest) -> Answer<Box<dyn SaslExchange>> {
        Err(DOWN)
    }

    async fn notices(&self, _: &Caller) -> Answer<BoxStream<SessionNotice>> {
        Err(DOWN)
    }

    async fn end_session(&self, _: &Caller) -> Answer<()> {
        Err(DOWN)
    }
}

/// Duration of each step of an upload.
pub(super) const STEP: Duration = Duration::from_secs(1);

/// Discards its content.
struct FakeUpload;

#[async_trait]
impl BlobUpload for FakeUpload {
    async fn push(&mut self, _: Bytes) -> Answer<()> {
        tokio::time::sleep(STEP).await;
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Answer<StoredBlob> {
        tokio::time::sleep(STEP).await;
        Ok(StoredBlob {
            blob: BlobId([0; 32]),
            size: 1,
        })
    }
}

#[async_trait]
impl NodeDelivery for FakeNode {
    async fn check_delivery(&self, _: AccountId, _: u64) -> Answer<Acceptance> {
        Err(DOWN)
    }

    async fn delivery_backend(&self, _: AccountId) -> Answer<Option<BackendServer>> {
        Err(DOWN)
    }

    async fn sender_logins(&self, _: AccountId) -> Answer<Vec<Address>> {
        Err(DOWN)
    }

    async fn upload_to_group(&self, _: GroupId, _: u64, _: Option<AccountId>) -> Answer<Box<dyn BlobUpload>> {
        tokio::time::sleep(STEP).await;
        self.as_leader(Box::new(FakeUpload))
    }

    async fn deliver(
        &self,
        _: AccountId,
        _: Option<&str>,
        _: DeliveryContent,
        _: &DeliveryEnvelope,
    ) -> Answer<DeliveryOutcome> {
        Err(DOWN)
    }
}

#[async_trait]
impl Mail for FakeNode {
    async fn submit(&self, _: &Caller, _: RequestId, _: Command) -> Answer<Reply> {
        Err(DOWN)
    }

    async fn mailbox_tree(&self, _: &Caller) -> Answer<Arc<MailboxTree>> {
        Err(DOWN)
    }

    async fn quota(&self, _: &Caller) -> Answer<Quota> {
        self.as_leader(())?;
        Err(Rejection::NoSuchAccount.into())
    }

    async fn changes(&self, _: &Caller, _: &MailboxRef, _: ModSeq) -> Answer<MailboxChanges> {
        Err(DOWN)
    }

    async fn messages(
        &self,
        _: &Caller,
        _: MailboxId,
        _: UidSet,
        _: MessageParts,
    ) -> Answer<BoxStream<Answer<Vec<FetchedMessage>>>> {
        Err(DOWN)
    }

    async fn content(
        &self,
        _: &Caller,
        _: MailboxId,
        _: Vec<ContentRange>,
    ) -> Answer<BoxStream<Answer<ContentChunk>>> {
        Err(DOWN)
    }

    async fn content_by_ticket(
        &self,
        _: &Caller,
        _: MailboxId,
        _: ContentTicket,
        ranges: Vec<ContentRange>,
    ) -> Answer<BoxStream<Answer<ContentChunk>>> {
        self.if_up(|| ())?;
        let (delay, chunks) = self.content.lock().clone();
        let asked = self.asked.lock().0 + 1;
        *self.asked.lock() = (asked, ranges);
        tokio::time::sleep(delay).await;
        let chunks = chunks.ok_or(StoreError::ContentUnavailable)?;
        let chunks = chunks.into_iter().map(Ok);
        // A stream that ends early counts as failed.
        Ok(futures::stream::iter(chunks).boxed())
    }

    async fn search(&self, _: &Caller, _: MailboxId, _: SearchProgram) -> Answer<SearchResult> {
        Err(DOWN)
    }

    async fn threads(&self, _: &Caller, _: MailboxId, _: ThreadProgram) -> Answer<Vec<ThreadMember>> {
        Err(DOWN)
    }

    async fn check_append(&self, _: &Caller, _: &MailboxName, _: u64, _: Option<u64>) -> Answer<()> {
        Err(DOWN)
    }

    async fn upload(&self, _: &Caller, _: u64) -> Answer<Box<dyn BlobUpload>> {
        Err(DOWN)
    }

    async fn watch(&self, _: &Caller, _: Option<MailboxId>) -> Answer<BoxStream<Event>> {
        Err(DOWN)
    }
}
