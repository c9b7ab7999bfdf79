//! Login and the session registry.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_core::Stream;

use super::{AccessTokenFault, BoxStream, Caller, ClientCertificate};
use crate::address::Address;
use crate::backend::BackendServer;
use crate::error::StoreError;
use crate::ids::{AccountId, SessionId};
use crate::login::LoginRule;

/// TLS channel-binding bytes (RFC 5929, RFC 9266) of the client's connection.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChannelBinding {
    /// `tls-exporter`, TLS 1.3.
    pub tls_exporter: Option<Bytes>,
    /// `tls-server-end-point`.
    pub tls_server_end_point: Option<Bytes>,
}

/// The start of a login.
#[derive(Clone, Debug)]
pub struct LoginRequest {
    /// The authentication identity as given in the client's first message; it determines where the exchange runs. Empty
    /// if only the credentials identify the user.
    pub user: String,
    /// The SASL mechanism, in upper case. The LOGIN command is relayed as `PLAIN`.
    pub mechanism: String,
    /// Protocol, for the session list: `imap`, `pop3`, `managesieve`, `submission`.
    pub protocol: &'static str,
    /// The client's address.
    pub peer: IpAddr,
    /// Whether many users share that address, as with a webmail server.
    pub peer_is_shared: bool,
    /// Whether the client's connection is encrypted.
    pub secure: bool,
    /// Channel binding of that connection.
    pub binding: ChannelBinding,
    /// Identifies the proxy in tokens and session lists.
    pub proxy: Arc<str>,
    /// The certificate that the client presented.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// The handoff token from an earlier step; see [`SaslOutcome::Handoff`].
    pub handoff_token: Option<Bytes>,
    /// Whether the process can pass sessions through to a backend. If not, users served by a backend are refused.
    pub supports_passthrough: bool,
    /// The backend to use if the user has no account. Set by the router.
    pub default_backend: Option<BackendServer>,
    /// What the client calls itself.
    pub program: Option<Arc<String>>,
}

/// A successful login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Login {
    /// The account.
    pub account: AccountId,
    /// The account's login address.
    pub address: Address,
    /// The version of the credentials that were checked.
    pub credentials_version: u64,
    /// The new session.
    pub session: SessionId,
    /// The session's token.
    pub token: Bytes,
    /// The proxy that the token is for, as the request named it.
    pub proxy: Arc<str>,
    /// The master user who logged in to the account, if it was not the owner.
    pub master: Option<Address>,
    /// The backend that serves the account, if any. The session is passed through to it and may not access the
    /// account's local data.
    pub backend: Option<BackendServer>,
}

impl Login {
    /// Returns the caller with which this login accesses the account's own mail.
    #[must_use]
    pub fn caller(&self) -> Caller {
        Caller {
            actor: self.account,
            owner: self.account,
            session: self.session,
            token: self.token.clone(),
            presenter: Arc::clone(&self.proxy),
            program: None,
        }
    }
}

/// Why a login failed. The client is told only as much as is safe to disclose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginFailure {
    /// Wrong or unknown name or password, or a suspended account.
    Credentials,
    /// The message is malformed for the mechanism.
    Malformed,
    /// The mechanism is not offered.
    Mechanism,
    /// Too many failures: try later.
    Limited(LoginLimit),
    /// The session limit is reached. The credentials were valid.
    TooManySessions(LoginLimit),
    /// The client cancelled.
    Cancelled,
    /// The access token was rejected.
    AccessToken(AccessTokenFault),
    /// The client's certificate was rejected.
    Certificate,
    /// A login rule of the account forbids it. The credentials were valid.
    Forbidden(LoginRule),
    /// The identity source did not respond. This implies nothing about the client.
    Unavailable,
}

/// The limit that a login would exceed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginLimit {
    /// Failures of one user.
    FailuresPerUser,
    /// Failures from one address.
    FailuresPerAddress,
    /// Failures from an address that many users share, or from which the user has logged in before.
    FailuresPerSharedAddress,
    /// Sessions of one user from one address.
    SessionsPerUserAndAddress,
    /// Sessions of one user.
    SessionsPerUser,
    /// Sessions of a storage node.
    Sessions,
    /// An older storage node did not report which limit.
    Unspecified,
}

/// The server's response to a client's SASL message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaslOutcome {
    /// A challenge to send to the client.
    Challenge(Bytes),
    /// Logged in. `additional` is the mechanism's final data, if the client must see any.
    Success {
        /// The login.
        login: Login,
        /// SCRAM's server-final-message.
        additional: Option<Bytes>,
    },
    /// Refused.
    Failure(LoginFailure),
    /// Authenticated, but the login must continue in the group of this user's account: a new login with the handoff
    /// token, whose exchange takes one empty message. The router does that; roles never see this.
    Handoff {
        /// The user whose account the login continues at.
        user: Address,
        /// The handoff token: a storage node's attestation of what was verified. Only storage nodes can issue it.
        handoff_token: Bytes,
        /// The additional data to send if the login succeeds.
        additional: Option<Bytes>,
    },
    /// This backend serves the account and knows the password. The process that drives the login tries it there and
    /// reports the result in the next message; see [`BackendLoginResult`](crate::backend::BackendLoginResult).
    Passthrough(BackendServer),
}

/// A SASL exchange in progress, run by the leader of the account's group.
#[async_trait]
pub trait SaslExchange: Send {
    /// Processes the client's next (decoded) message and returns the outcome.
    ///
    /// # Errors
    /// If the storage is unreachable. The client gets `[UNAVAILABLE]`, never an authentication failure.
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError>;

    /// Returns the subscription of the new session, if it came with the successful login.
    fn take_subscription(&mut self) -> Option<Box<dyn SessionSubscription>> {
        None
    }
}

/// The [notices](Authentication::session_notices) of a session, as the continuation of its login.
pub trait SessionSubscription: Stream<Item = SessionNotice> + Send + Unpin {
    /// Ends the session like [`Authentication::logout`], without a further call.
    fn log_out(self: Box<Self>, caller: &Caller);
}

/// A message from the session registry to a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionNotice {
    /// A new token for the same session.
    TokenRenewed(Bytes),
    /// The session has ended: it was kicked, or the account was suspended or removed, or its password changed.
    Ended(&'static str),
}

/// Login and the session registry.
#[async_trait]
pub trait Authentication: Send + Sync {
    /// Starts a SASL exchange in the group of the named user's account. An unknown user gets an exchange that fails
    /// like a wrong password.
    async fn begin_login(&self, request: LoginRequest) -> Result<Box<dyn SaslExchange>, StoreError>;

    /// Returns the notices for a session. The session stays registered while the stream is held.
    ///
    /// # Errors
    /// When the session is unknown or the storage cannot be reached.
    async fn session_notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError>;

    /// Ends the session.
    async fn logout(&self, caller: &Caller);

    /// Returns the account with this login address, if there is one.
    async fn account_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        let _ = address;
        Err(StoreError::unavailable("this storage implementation does not support other accounts"))
    }

    /// Returns the account with this login address or alias, if there is one. A renamed account may have its former address as an alias.
    async fn owner_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        self.account_at(address).await
    }
}
