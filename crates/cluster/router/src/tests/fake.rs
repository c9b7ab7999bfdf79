//! A storage node with canned responses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::address::Address;
use mailstore::command::MailboxCommand;
use mailstore::ids::{AccountId, BlobId, GroupId, RequestId, SessionId};
use mailstore::ports::{BlobUpload, SessionInfo, StoredBlob};
use mailstore::query::{ContentChunk, ContentRange};
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use parking_lot::Mutex;

type Answer<T> = Result<T, StoreError>;

const DOWN: StoreError = StoreError::Unavailable(mailstore::Outage::Unreachable);

/// The body of each call that has no canned response.
macro_rules! down {
    ($node:ident, $port:ident::$name:ident($($argument:ident),*)) => {{
        $(let _ = &$argument;)*
        Err(DOWN)
    }};
}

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
    /// The delay and the result of a read by permit; `None` if the content is missing.
    pub(super) content: Mutex<(Duration, Option<Vec<ContentChunk>>)>,
    /// The number of reads by permit, and the ranges of the last one.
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
        if self.role == FakeRole::Down { Err(DOWN) } else { Ok(value()) }
    }
}

mailstore::node_admin_calls!(
    #[others(down)]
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
                Command::Mailbox(MailboxCommand::Create { .. }) => Reply::Created { mailbox: MailboxId(7) },
                _ => Reply::Done,
            })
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

        async fn rebuild_text_index(&self, _: GroupId) -> Answer<bool> {
            self.if_up(|| true)
        }
    }
);

mailstore::user_script_calls!(
    #[others(down)]
    impl Scripts for FakeNode {}
);

mailstore::email_calls!(
    #[others(down)]
    impl Emails for FakeNode {}
);

mailstore::node_script_calls!(
    #[others(down)]
    impl NodeScriptAdmin for FakeNode {}
);

mailstore::node_tenant_calls!(
    #[others(down)]
    impl NodeTenants for FakeNode {}
);
mailstore::node_support_calls!(
    #[others(down)]
    impl NodeSupport for FakeNode {}
);

mailstore::node_login_calls!(
    #[others(down)]
    impl NodeLogin for FakeNode {}
);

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
        Ok(StoredBlob { blob: BlobId([0; 32]), size: 1 })
    }
}

mailstore::node_delivery_calls!(
    #[others(down)]
    impl NodeDelivery for FakeNode {
        async fn upload_to_group(
            &self,
            _: GroupId,
            _: u64,
            _: Option<AccountId>,
        ) -> Answer<Box<dyn BlobUpload>> {
            tokio::time::sleep(STEP).await;
            self.as_leader(Box::new(FakeUpload))
        }
    }
);

mailstore::mail_calls!(
    #[others(down)]
    impl Mail for FakeNode {
        async fn quota(&self, _: &Caller) -> Answer<Quota> {
            self.as_leader(())?;
            Err(Rejection::NoSuchAccount.into())
        }

        async fn content_by_permit(
            &self,
            _: &Caller,
            _: MailboxId,
            _: ReadPermit,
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
    }
);
