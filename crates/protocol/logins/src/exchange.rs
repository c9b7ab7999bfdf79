//! One attempt to log in, from the client's first message to a session or a refusal.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use audit::{Actor, Entry, Outcome, Via};
use bytes::Bytes;
use listener::{AdmissionPermit, Client, Connections, Limit, Protection, Transport};
use mailstore::StoreError;
use mailstore::backend::BackendServer;
use mailstore::ports::{
    AccessTokenFault, Authentication, Caller, Login, LoginFailure, LoginLimit, LoginRequest, SaslExchange,
    SaslOutcome, SessionSubscription,
};
use sasl::{ClaimedNames, Mechanism};
use tokio::time::timeout;
use trace_context::storage_span;

use crate::metrics::LoginMetrics;
use crate::options::LoginOptions;
use crate::outcome::{self, LoginOutcome, is_guess};
use crate::passthrough::BackendConnection;
use crate::repeats::Repeats;
use crate::session::StorageSession;
use crate::traced::in_span;

/// The mechanism label, in metrics and the authentication log, of a password login without SASL.
const COMMAND: &str = "login-command";

/// State shared by all logins of a role.
pub struct Logins {
    /// Protocol name for the session list: `imap`, `pop3`, `managesieve`, `submission`.
    pub protocol: &'static str,
    /// Login options.
    pub options: LoginOptions,
    /// The port for accounts and sessions.
    pub authentication: Arc<dyn Authentication>,
    /// Login metrics.
    pub metrics: LoginMetrics,
    /// The wrong passwords that clients have sent.
    pub repeats: Repeats,
}

/// The result of a login.
pub type Verdict = Result<Admitted, LoginFailure>;

/// A successful login.
pub struct Admitted {
    /// The login.
    pub login: Login,
    /// The session counts against the limits until this is dropped.
    pub permit: AdmissionPermit,
    /// The backend connection, if the session is to be passed through.
    pub passthrough: Option<BackendConnection>,
    /// The session's subscription, if it came with the login.
    pub subscription: Option<Box<dyn SessionSubscription>>,
}

/// Sends SASL challenges to a client and reads its responses, in the protocol's encoding.
#[async_trait]
pub trait SaslPrompter: Send {
    /// Why an exchange was aborted.
    type Failure: From<StoreError> + Send;

    /// Sends a challenge and returns the client's decoded response.
    async fn send_challenge(&mut self, challenge: &[u8]) -> Result<Bytes, Self::Failure>;

    /// Called when the client abandons the exchange; returns the error that ends it. An abandoned login costs the
    /// storage as much as a failed one.
    fn on_abandoned(&mut self, reason: Self::Failure) -> Self::Failure {
        reason
    }

    /// Returns the client's connection, unless it is shared with other clients.
    fn transport(&self) -> Option<&Transport> {
        None
    }

    /// Returns the timeout for one storage response. The storage's own timeout is shorter; this one guards against a
    /// hang.
    fn storage_max(&self) -> Duration {
        Duration::MAX
    }
}

/// The next step after a client message.
enum Step {
    /// Send this challenge and wait for the client's response.
    Challenge(Bytes),
    /// The login is complete.
    Done(Verdict),
}

/// A login in progress. Every outcome is counted and logged here.
pub struct Exchange<'a> {
    pub(crate) logins: &'a Logins,
    connections: &'a Connections,
    /// Protocol label for metrics and logs.
    protocol: &'static str,
    pub(crate) client: Client,
    pub(crate) mechanism: Mechanism,
    /// Mechanism label for metrics and logs.
    mechanism_label: &'static str,
    /// The login request, still without the user name.
    request: LoginRequest,
    pub(crate) named: ClaimedNames,
    /// The exchange with the account's storage node, from the first message on.
    relayed: Option<Box<dyn SaslExchange>>,
    /// A successful login whose client has yet to acknowledge the server's final message.
    proven: Option<Login>,
    pub(crate) subscription: Option<Box<dyn SessionSubscription>>,
    /// The user's backend, if the account is still on one.
    pub(crate) backend: Option<BackendServer>,
    /// Identifies the client's last message.
    fingerprint: Option<u64>,
}

impl Logins {
    /// Starts a login for a client, with the protocol label for metrics and logs. The storage is not contacted until
    /// the client's first message arrives.
    pub fn begin<'a>(
        &'a self,
        connections: &'a Connections,
        protocol: &'static str,
        client: Client,
        protection: &Protection,
        mechanism: Mechanism,
    ) -> Exchange<'a> {
        let certificate =
            if mechanism == Mechanism::External { protection.certificate.clone() } else { None };
        let request = LoginRequest {
            user: String::new(),
            mechanism: mechanism.as_str().to_owned(),
            protocol: self.protocol,
            peer: client.address,
            peer_is_shared: client.is_shared,
            secure: protection.encrypted,
            binding: protection.binding.clone(),
            proxy: Arc::clone(&self.options.name),
            certificate,
            handoff_token: None,
            supports_passthrough: self.options.backends.is_some(),
            default_backend: None,
            program: None,
        };
        let named = ClaimedNames { user: String::new(), acts_for: None };
        Exchange {
            logins: self,
            connections,
            protocol,
            client,
            mechanism,
            mechanism_label: mechanism.as_str(),
            request,
            named,
            relayed: None,
            proven: None,
            subscription: None,
            fingerprint: None,
            backend: None,
        }
    }

    /// Records that a connection is closed because it hit a limit.
    pub fn record_rejection(
        &self,
        connections: &Connections,
        limit: Limit,
        protocol: &'static str,
        client: &Client,
    ) {
        self.metrics.limit(limit);
        connections.refusals.record(limit, protocol, client);
    }

    /// Tells the session registry that a session has ended. Runs in the background, independently of the client.
    pub fn log_out(&self, connections: &Connections, caller: Arc<Caller>) {
        let authentication = Arc::clone(&self.authentication);
        let logout = async move { authentication.logout(&caller).await };
        connections.tasks.spawn(logout);
    }

    /// Like [`log_out`](Self::log_out), through the session's subscription if it still has that of its login.
    pub fn end_session(&self, connections: &Connections, session: &StorageSession) {
        match session.take_subscription() {
            Some(subscription) => subscription.log_out(&session.caller()),
            None => self.log_out(connections, session.caller()),
        }
    }
}

impl Exchange<'_> {
    /// Names the client program in the account's history. The caller bounds its length.
    #[must_use]
    pub fn with_program(mut self, program: Option<Arc<String>>) -> Self {
        self.request.program = program;
        self
    }

    /// Runs the exchange to completion. `initial` is the client's initial response, if any.
    ///
    /// Additional data with success is sent as one more challenge, to which the client sends an empty response
    /// (RFC 4422 §3.6): IMAP and POP3 have no other way to carry it, and ManageSieve accepts it there too.
    ///
    /// # Errors
    ///
    /// Fails if the client does not respond, the storage cannot decide the login, or the process is overloaded.
    pub async fn run<Q: SaslPrompter>(
        &mut self,
        initial: Option<Bytes>,
        client: &mut Q,
    ) -> Result<Verdict, Q::Failure> {
        let mut message = match initial {
            Some(message) => message,
            None => client.send_challenge(self.mechanism.opening_challenge()).await?,
        };
        let storage_max = client.storage_max();
        loop {
            let step = timeout(storage_max, self.respond(message, client.transport())).await;
            let step =
                step.unwrap_or(Err(StoreError::unavailable("timed out waiting for the login response")));
            let challenge = match step? {
                Step::Challenge(challenge) => challenge,
                Step::Done(verdict) => return Ok(verdict),
            };
            message = match client.send_challenge(&challenge).await {
                Ok(response) => response,
                Err(reason) => {
                    self.abandon().await;
                    return Err(client.on_abandoned(reason));
                }
            };
        }
    }

    /// Passes the client's next message to the storage and returns the next step.
    async fn respond(&mut self, message: Bytes, client: Option<&Transport>) -> Result<Step, StoreError> {
        if let Some(login) = self.proven.take() {
            if message.is_empty() {
                return Ok(Step::Done(self.admit(login, None).await));
            }
            self.logins.authentication.logout(&login.caller()).await;
            return Ok(Step::Done(self.refuse(LoginFailure::Malformed).await));
        }
        let relayed = match self.relayed.take() {
            Some(relayed) => relayed,
            None => match self.names_in(&message) {
                Some(named) => match self.relay(named, client).await? {
                    Ok(relayed) => relayed,
                    Err(failure) => return Ok(Step::Done(Err(failure))),
                },
                None => return Ok(Step::Done(self.refuse(LoginFailure::Malformed).await)),
            },
        };
        self.forward(relayed, message).await
    }

    /// Logs in with the user name and password of a command, relayed as SASL PLAIN.
    ///
    /// # Errors
    ///
    /// Fails if the storage cannot decide the login or the process is overloaded.
    pub async fn password(
        mut self,
        user: &[u8],
        password: &[u8],
        client: Option<&Transport>,
    ) -> Result<Verdict, StoreError> {
        self.mechanism_label = COMMAND;
        let texts = std::str::from_utf8(user).ok().zip(std::str::from_utf8(password).ok());
        let message = texts.and_then(|(user, password)| Some((user, sasl::plain_message(user, password)?)));
        let Some((user, message)) = message else {
            return Ok(self.refuse(LoginFailure::Credentials).await);
        };
        let unreadable = || ClaimedNames { user: user.to_owned(), acts_for: None };
        let named = self.names_in(message.expose()).unwrap_or_else(unreadable);
        let relayed = match self.relay(named, client).await? {
            Ok(relayed) => relayed,
            Err(failure) => return Ok(Err(failure)),
        };
        match self.forward(relayed, Bytes::from_owner(message)).await? {
            // PLAIN completes after one message.
            Step::Challenge(_) => Ok(self.refuse(LoginFailure::Malformed).await),
            Step::Done(verdict) => Ok(verdict),
        }
    }

    /// Returns the user name that the client supplied; empty before its first message.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.named.user
    }

    /// Records that the client abandoned the exchange.
    async fn abandon(&mut self) {
        if let Some(login) = self.proven.take() {
            self.logins.authentication.logout(&login.caller()).await;
        }
        let outcome = match self.mechanism {
            // The challenge only explains why the access token was refused, and some clients do not acknowledge it.
            Mechanism::OAuthBearer | Mechanism::XOAuth2 => {
                LoginOutcome::AccessToken(AccessTokenFault::Unspecified)
            }
            Mechanism::Plain
            | Mechanism::Login
            | Mechanism::ScramSha256
            | Mechanism::ScramSha256Plus
            | Mechanism::External => LoginOutcome::Aborted,
        };
        self.record(outcome, None);
    }

    fn names_in(&self, message: &[u8]) -> Option<ClaimedNames> {
        sasl::claimed_names(self.mechanism, message, &self.logins.options.names)
    }

    /// Starts the exchange on the account's storage node, unless the process is at a limit or the client
    /// has gone while it waited. Once its credentials are being checked, the login goes on, so that a failure is logged.
    async fn relay(
        &mut self,
        named: ClaimedNames,
        client: Option<&Transport>,
    ) -> Result<Result<Box<dyn SaslExchange>, LoginFailure>, StoreError> {
        let request = LoginRequest { user: named.user.clone(), ..self.request.clone() };
        self.named = named;
        if let Some(limit) = self.connections.load.reached() {
            self.connections.load.count_refused_login();
            self.record(LoginOutcome::Unavailable, Some(limit));
            return Err(StoreError::Overloaded);
        }
        let begin = in_span(storage_span!("login"), self.logins.authentication.begin_login(request));
        let begun = match client {
            Some(client) => match client.unless_reset(begin).await {
                Ok(begun) if !client.is_reset() => Some(begun),
                _ => None,
            },
            None => Some(begin.await),
        };
        let Some(begun) = begun else {
            self.record(LoginOutcome::Aborted, None);
            return Ok(Err(LoginFailure::Cancelled));
        };
        begun.map(Ok).inspect_err(|error| self.record_unavailable(error))
    }

    async fn forward(
        &mut self,
        mut relayed: Box<dyn SaslExchange>,
        message: Bytes,
    ) -> Result<Step, StoreError> {
        // SCRAM hides whether a password is the same, so its failures for one name count as one. The storage's throttle counts each.
        let is_scram = matches!(self.mechanism, Mechanism::ScramSha256 | Mechanism::ScramSha256Plus);
        let guess = if is_scram { &[][..] } else { &message };
        self.fingerprint =
            Some(self.logins.repeats.fingerprint(self.client.address, &self.named.user, guess));
        let outcome = in_span(storage_span!("login"), relayed.respond(message.clone())).await;
        let outcome = outcome.inspect_err(|error| self.record_unavailable(error))?;
        self.subscription = relayed.take_subscription();
        Ok(match outcome {
            SaslOutcome::Challenge(challenge) => {
                self.relayed = Some(relayed);
                Step::Challenge(challenge)
            }
            SaslOutcome::Success { login, additional: Some(last) } => {
                self.proven = Some(login);
                Step::Challenge(last)
            }
            SaslOutcome::Success { login, additional: None } => Step::Done(self.admit(login, None).await),
            SaslOutcome::Passthrough(backend) => {
                Step::Done(self.log_in_at_backend(relayed, backend, &message).await?)
            }
            SaslOutcome::Failure(failure) => Step::Done(self.refuse(failure).await),
            // Unexpected here: the router has already located the account.
            SaslOutcome::Handoff { .. } => Step::Done(self.refuse(LoginFailure::Malformed).await),
        })
    }

    /// Admits the session, unless the account has reached its session limit for this address. That is not a failed
    /// login, since the credentials were valid. The user may already be logged in at the backend.
    pub(crate) async fn admit(&mut self, login: Login, passthrough: Option<BackendConnection>) -> Verdict {
        let Some(permit) = self.connections.admission.log_in(login.account, &self.client) else {
            let failure = LoginFailure::TooManySessions(LoginLimit::SessionsPerUserAndAddress);
            return Err(self.revoke(&login, failure));
        };
        let passthrough = match &login.backend {
            Some(backend) if passthrough.is_none() => {
                match self.master_login_at_backend(&login, backend).await {
                    Ok(passthrough) => Some(passthrough),
                    Err(_) => return Err(self.revoke(&login, LoginFailure::Unavailable)),
                }
            }
            Some(_) | None => passthrough,
        };
        self.named = resolved_names(&login, &self.named.user);
        self.record(LoginOutcome::Ok, None);
        Ok(Admitted { login, permit, passthrough, subscription: self.subscription.take() })
    }

    /// Ends a session that has only just been created, with this failure.
    fn revoke(&self, login: &Login, failure: LoginFailure) -> LoginFailure {
        self.logins.log_out(self.connections, Arc::new(login.caller()));
        self.record(failure.into(), outcome::limit(failure));
        failure
    }

    /// Records a failed login, and delays the reply if it may have been a guess.
    pub(crate) async fn refuse(&mut self, failure: LoginFailure) -> Verdict {
        self.record(failure.into(), outcome::limit(failure));
        // An expired token was once issued, and its client has to renew it at once.
        if is_guess(failure) && failure != LoginFailure::AccessToken(AccessTokenFault::Expired) {
            tokio::time::sleep(self.logins.options.failure_delay).await;
        }
        Err(failure)
    }

    /// Records a login that could not be decided.
    pub(crate) fn record_unavailable(&self, error: &StoreError) {
        if outcome::is_overload(error) {
            self.connections.load.count_refused_login();
        }
        self.record(LoginOutcome::Unavailable, None);
    }

    /// Updates the metrics and writes the authentication log, for fail2ban and similar tools.
    fn record(&self, outcome: LoginOutcome, limit: Option<Limit>) {
        if !matches!(outcome, LoginOutcome::Aborted | LoginOutcome::Unavailable) {
            self.connections.load.count_decided_login();
        }
        let metrics = &self.logins.metrics;
        metrics.login(self.protocol, self.mechanism_label, outcome);
        if let Some(limit) = limit {
            metrics.limit(limit);
        }
        let repeated = outcome == LoginOutcome::Credentials
            && self.fingerprint.is_some_and(|fingerprint| self.logins.repeats.record(fingerprint));
        tracing::info!(
            target: "facteur::auth",
            result = if outcome == LoginOutcome::Ok { "ok" } else { "failed" },
            protocol = self.protocol,
            mechanism = self.mechanism_label,
            reason = outcome.label(),
            repeated,
            limit = limit.map(Limit::setting),
            address = %self.client.address,
            port = self.client.port,
            tls = self.request.secure,
            home = self.backend.as_ref().map(BackendServer::as_str),
            account = self.named.acts_for.as_deref(),
            user = self.named.user.as_str(),
        );
        if let Some(account) = &self.named.acts_for {
            self.audit_master_login(account, outcome);
        }
    }

    fn audit_master_login(&self, account: &str, outcome: LoginOutcome) {
        let actor =
            Actor { name: self.named.user.clone(), via: Via::Login, address: Some(self.client.address) };
        let entry = Entry::new(&actor, "master_login").on_account(account).with_detail(self.protocol);
        match outcome {
            LoginOutcome::Ok => entry.finish(Outcome::Ok, None),
            LoginOutcome::Unavailable => entry.finish(Outcome::Failed, Some(&outcome.label())),
            _ => entry.finish(Outcome::Denied, Some(&outcome.label())),
        }
    }
}

/// Returns the names that the storage resolved, since a client may be identified by its credentials alone.
fn resolved_names(login: &Login, user: &str) -> ClaimedNames {
    let account = login.address.as_str();
    let user = match &login.master {
        Some(master) => master.as_str(),
        None if user.is_empty() => account,
        None => user,
    };
    ClaimedNames { user: user.to_owned(), acts_for: login.master.as_ref().map(|_| account.to_owned()) }
}
