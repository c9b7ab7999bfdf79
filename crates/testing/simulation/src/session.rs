//! A client session as a role holds it: a login, and requests with unique ids.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use accounts::AccountRouter;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::flags::NamedFlags;
use mailstore::login::LoginRules;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::ports::{
    AccountAdd, Administration, Authentication, Caller, ChannelBinding, Login, LoginFailure, LoginRequest,
    Mail, SaslOutcome, SecretChange, StoredBlob,
};
use mailstore::query::{ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MessageParts};
use mailstore::reply::Appended;
use mailstore::time::InternalDate;
use mailstore::{AccountId, BlobId, MailboxId, ModSeq, Reply, RequestId, StoreError, Uid, UidSet};
use replicas::Environment;

use crate::environment::SimEnvironment;

/// The name of the default proxy for sessions.
pub const PROXY: &str = "proxy-1";

/// Size of one upload chunk, in bytes.
pub(crate) const PIECE_BYTES: usize = 64 * 1024;

/// Returns a login request.
#[must_use]
pub fn login_request(user: &str, mechanism: &str) -> LoginRequest {
    LoginRequest {
        user: user.to_owned(),
        mechanism: mechanism.to_owned(),
        protocol: "imap",
        peer: IpAddr::V6(Ipv6Addr::LOCALHOST),
        peer_is_shared: false,
        secure: true,
        binding: ChannelBinding::default(),
        proxy: PROXY.into(),
        certificate: None,
        handoff_token: None,
        supports_passthrough: false,
        default_backend: None,
        program: None,
    }
}

/// Creates an account with a password and the default mailboxes.
///
/// # Errors
/// Those of [`Administration::account_add`].
pub async fn add_account(
    router: &impl Administration,
    address: &str,
    password: &str,
) -> Result<AccountId, StoreError> {
    let add = AccountAdd {
        address: Address::parse(address).expect("invariant: an address"),
        secret: SecretChange::password(password),
        limits: None,
        login_rules: LoginRules::default(),
        idempotency_key: None,
    };
    router.account_add(add).await
}

/// Logs in with PLAIN.
///
/// # Errors
/// Fails if the storage is unavailable.
pub async fn log_in(
    router: &AccountRouter,
    user: &str,
    password: &str,
) -> Result<Result<Login, LoginFailure>, StoreError> {
    let mut exchange = router.begin_login(login_request(user, "PLAIN")).await?;
    let message = [b"\0", user.as_bytes(), b"\0", password.as_bytes()].concat();
    Ok(match exchange.respond(message.into()).await? {
        SaslOutcome::Success { login, .. } => Ok(login),
        SaslOutcome::Failure(failure) => Err(failure),
        SaslOutcome::Challenge(_) | SaslOutcome::Handoff { .. } | SaslOutcome::Passthrough(_) => {
            Err(LoginFailure::Malformed)
        }
    })
}

/// A session.
#[derive(Clone)]
pub struct Session {
    /// The router to the storage nodes.
    pub router: AccountRouter,
    /// The session's credentials.
    pub caller: Caller,
    clock: Arc<SimEnvironment>,
    sequence: u64,
}

impl Session {
    /// Returns the session of a login.
    #[must_use]
    pub fn new(router: AccountRouter, login: &Login, clock: Arc<SimEnvironment>) -> Self {
        Self { router, caller: login.caller(), clock, sequence: 0 }
    }

    /// Returns the id of a new request.
    pub fn request(&mut self) -> RequestId {
        self.sequence += 1;
        RequestId { session: self.caller.session, sequence: self.sequence, created: self.clock.now() }
    }

    /// Commits a change.
    ///
    /// # Errors
    /// Those of [`Mail::submit`].
    pub async fn submit(&mut self, command: Command) -> Result<Reply, StoreError> {
        self.submit_with(command, Vec::new()).await
    }

    /// Commits a change together with the inline content that it references.
    ///
    /// # Errors
    /// Those of [`Mail::submit`].
    pub async fn submit_with(&mut self, command: Command, contents: Vec<Bytes>) -> Result<Reply, StoreError> {
        let request = self.request();
        self.router.submit(&self.caller, request, command, contents).await
    }

    /// Commits a message command.
    ///
    /// # Errors
    /// Those of [`Mail::submit`].
    pub async fn change(&mut self, command: MessageCommand) -> Result<Reply, StoreError> {
        self.submit(Command::Message(command)).await
    }

    /// Commits a mailbox command.
    ///
    /// # Errors
    /// Those of [`Mail::submit`].
    pub async fn mailbox(&mut self, command: MailboxCommand) -> Result<Reply, StoreError> {
        self.submit(Command::Mailbox(command)).await
    }

    /// Stores content.
    ///
    /// # Errors
    /// Those of [`Mail::upload`].
    pub async fn upload(&self, bytes: &[u8]) -> Result<StoredBlob, StoreError> {
        let mut upload = self.router.upload(&self.caller, bytes.len() as u64).await?;
        for piece in bytes.chunks(PIECE_BYTES) {
            upload.push(Bytes::copy_from_slice(piece)).await?;
        }
        upload.finish().await
    }

    /// Appends a message to an existing mailbox as a proxy does: small messages are sent inline.
    ///
    /// # Errors
    /// Those of [`Mail::submit`] and [`Mail::upload`].
    pub async fn append(
        &mut self,
        mailbox: &MailboxName,
        bytes: &[u8],
        flags: NamedFlags,
    ) -> Result<Appended, StoreError> {
        self.router.check_append(&self.caller, mailbox, bytes.len() as u64, None).await?;
        let (stored, contents) = if bytes.len() <= PIECE_BYTES {
            (stored_blob_of(bytes), vec![Bytes::copy_from_slice(bytes)])
        } else {
            (self.upload(bytes).await?, Vec::new())
        };
        let message = self.message(stored, flags);
        let append =
            MessageCommand::Append { mailbox: mailbox.clone(), messages: vec![message], create: false };
        match self.submit_with(Command::Message(append), contents).await? {
            Reply::Appended(appended) => Ok(appended),
            other => Err(StoreError::Internal(format!("unexpected reply {other:?}"))),
        }
    }

    /// Returns a message with this content, dated now.
    #[must_use]
    pub fn message(&self, stored: StoredBlob, flags: NamedFlags) -> NewMessage {
        let mut email_id = [0; 12];
        self.clock.fill_random(&mut email_id);
        NewMessage {
            blob: stored.blob,
            size: stored.size,
            flags,
            internal_date: InternalDate {
                seconds: i64::try_from(self.clock.now().seconds()).unwrap_or(i64::MAX),
                zone_minutes: 60,
            },
            email_id: EmailId(email_id),
        }
    }

    /// Returns what changed in a mailbox.
    ///
    /// # Errors
    /// Those of [`Mail::changes`].
    pub async fn changes(&self, mailbox: MailboxRef, since: ModSeq) -> Result<MailboxChanges, StoreError> {
        self.router.changes(&self.caller, &mailbox, since).await
    }

    /// Returns messages.
    ///
    /// # Errors
    /// Those of [`Mail::messages`].
    pub async fn messages(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        parts: MessageParts,
    ) -> Result<Vec<FetchedMessage>, StoreError> {
        let batches = self.router.messages(&self.caller, mailbox, uids, parts).await?;
        let batches: Vec<_> = batches.try_collect().await?;
        Ok(batches.concat())
    }

    /// Returns a message's bytes, or `None` if the message does not exist.
    ///
    /// # Errors
    /// Those of [`Mail::content`].
    pub async fn content(&self, mailbox: MailboxId, uid: Uid) -> Result<Option<Vec<u8>>, StoreError> {
        let range = ContentRange { uid, offset: 0, length: u32::MAX };
        let mut chunks = self.router.content(&self.caller, mailbox, vec![range]).await?;
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk?;
            if chunk.missing {
                return Ok(None);
            }
            bytes.extend_from_slice(&chunk.bytes);
        }
        Ok(Some(bytes))
    }
}

/// Returns the blob id and size that content has once it is stored.
pub(crate) fn stored_blob_of(bytes: &[u8]) -> StoredBlob {
    StoredBlob { blob: BlobId::of(bytes), size: u32::try_from(bytes.len()).unwrap_or(u32::MAX) }
}
