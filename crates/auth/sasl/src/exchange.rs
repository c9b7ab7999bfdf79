//! A SASL exchange as a state machine.

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::login::{AppPasswordNumber, normalise_app_password};
use mailstore::ports::{AccessTokenFault, ChannelBinding};

use crate::app_password::AppVerifier;
use crate::bearer::BearerMessage;
use crate::claimed_names::{ClaimedNames, NameRules};
use crate::decoy::DecoyCredentials;
use crate::identity::PasswordLocation;
use crate::mechanism::Mechanism;
use crate::name::login_name;
use crate::password::{PASSWORD_BYTES_MAX, is_lock_marker};
use crate::password_check::{PasswordCheck, SourceCheck, Verdict};
use crate::plain::{PlainMessage, external_user, login_user};
use crate::scram::{Candidate, ClientFirst, ScramServer, ServerNonce, check_binding};
use crate::secret::Secret;
use crate::verifiers::{ScramVerifier, Verifiers};

/// Limits on client input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of a decoded message.
    pub message_bytes_max: usize,
}

impl Default for Limits {
    /// Fits two names and a password of maximum length.
    fn default() -> Self {
        Self { message_bytes_max: 4096 }
    }
}

/// Parameters of an exchange.
#[derive(Debug, Clone)]
pub struct ExchangeOptions {
    /// The mechanism that the client chose.
    pub mechanism: Mechanism,
    /// The channel bindings of the client's connection.
    pub binding: ChannelBinding,
    /// The server's part of the SCRAM nonce, fresh for each exchange.
    pub nonce: ServerNonce,
    /// Credentials used for nonexistent users.
    pub decoy: DecoyCredentials,
    /// Limits on client input.
    pub limits: Limits,
    /// How user names are interpreted.
    pub names: NameRules,
}

/// The next action that an exchange needs, or its result.
#[derive(Debug)]
pub enum Step {
    /// Look this name up, then call [`Exchange::lookup_result`].
    LookUp(Address),
    /// Run this check on the bounded pool, or consult the cache, then call [`Exchange::verdict`].
    Verify(PasswordCheck),
    /// Have the user's identity source check the password, then call [`Exchange::verdict`].
    AskSource(SourceCheck),
    /// Verify this credential and authorize the requested identity, then call [`Exchange::credential_accepted`] or
    /// [`Exchange::credential_rejected`].
    VerifyExternal(ExternalCredential),
    /// Send this to the client, then call [`Exchange::message`] with its response.
    Challenge(Bytes),
    /// Authentication succeeded.
    Done(Authenticated),
    /// Authentication failed. The response to the client must depend only on this value.
    Failed(Failure),
}

/// Why an exchange failed. A wrong password and an unknown user yield the same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// Wrong or unknown name or password.
    Credentials,
    /// A message is malformed or out of sequence.
    Malformed,
    /// A message exceeds the size limit.
    TooLong,
    /// The channel binding does not match, which may indicate a man in the middle.
    ChannelBinding,
    /// The access token was rejected.
    AccessToken(AccessTokenFault),
    /// The client certificate was rejected.
    Certificate,
}

/// An external credential, which authenticates a user without a password.
#[derive(Debug)]
pub struct ExternalCredential {
    /// The user named by the client, who may differ from the credential's subject.
    pub named: Option<Address>,
    /// The credential presented.
    pub credential: Credential,
}

/// What a client presents instead of a password.
#[derive(Debug)]
pub enum Credential {
    /// An access token; empty if the client is only querying the token requirements.
    AccessToken(Secret<String>),
    /// The client certificate from the connection's TLS handshake.
    Certificate,
}

/// A successful exchange.
#[derive(Debug)]
pub struct Authenticated {
    /// The authenticated user.
    pub authcid: Address,
    /// The requested authorization identity, if different. The caller decides whether to permit it.
    pub authzid: Option<Address>,
    /// Additional data with success (RFC 4422 §5): SCRAM's server-final-message.
    pub additional: Option<Bytes>,
    /// The plaintext password, if it was sent and the verifiers are outdated. Pass it to [`Verifiers::derive`] to
    /// replace them.
    pub upgrade: Option<Secret<String>>,
    /// The app password that was used instead of the main password.
    pub app_password: Option<AppPasswordNumber>,
}

/// The server side of one SASL exchange.
#[derive(Debug)]
pub struct Exchange {
    options: ExchangeOptions,
    state: State,
    /// App passwords of the user being looked up.
    apps: Vec<AppVerifier>,
}

/// What an exchange is waiting for.
#[derive(Debug)]
enum State {
    /// The client's first message.
    First,
    /// The lookup of the name in a PLAIN message.
    PlainLookUp(Claim, Secret<String>),
    /// The lookup of the name sent with LOGIN.
    LoginLookUp(Claim),
    /// LOGIN's password.
    LoginPassword(Claim, ResolvedVerifiers),
    /// The result of a password check. Holds the password if it needs rehashing, and the source check to fall back to
    /// if no app password matches.
    Check(Claim, Option<Secret<String>>, Option<SourceCheck>),
    /// The lookup of the name in a SCRAM message.
    ScramLookUp(Claim, ClientFirst, Vec<u8>),
    /// SCRAM's proof; the flag says whether the user exists. Holds the verifier if it may be of a lock marker.
    ScramProof(Claim, ScramServer, bool, Option<ScramVerifier>),
    /// The result of testing a proven SCRAM verifier for lock markers.
    MarkerCheck(Authenticated),
    /// The verification of an external credential. Holds the user named by the client.
    ExternalCredential(Option<Address>),
    /// The client's acknowledgement of the error challenge (RFC 7628 §3.2.3).
    Refusal(Failure),
    /// Nothing; the exchange has ended.
    Finished,
}

/// The identities claimed by the client.
#[derive(Debug)]
struct Claim {
    authcid: Address,
    authzid: Option<Address>,
}

impl Claim {
    fn parse(named: &ClaimedNames) -> Result<Self, Failure> {
        let name = |text: &str| login_name(text).map_err(|_| Failure::Credentials);
        let authzid = named.acts_for.as_deref().map(name).transpose()?;
        Ok(Self::new(name(&named.user)?, authzid))
    }

    fn new(authcid: Address, authzid: Option<Address>) -> Self {
        let authzid = authzid.filter(|other| *other != authcid);
        Self { authcid, authzid }
    }

    fn done(self) -> Authenticated {
        let Self { authcid, authzid } = self;
        Authenticated { authcid, authzid, additional: None, upgrade: None, app_password: None }
    }
}

/// The verifiers to continue with, real or decoy.
#[derive(Debug)]
struct ResolvedVerifiers {
    verifiers: Verifiers,
    genuine: bool,
    /// Whether a matching password needs rehashing.
    outdated: bool,
    /// Whether the source checks the password itself.
    at_source: bool,
    /// The user's app passwords.
    apps: Vec<AppVerifier>,
}

type Transition = Result<(State, Step), Failure>;

impl Exchange {
    /// Creates an exchange that waits for the client's first message. If there is no initial response, send the client
    /// [`Mechanism::opening_challenge`].
    pub fn new(options: ExchangeOptions) -> Self {
        Self { options, state: State::First, apps: Vec::new() }
    }

    /// Returns the mechanism that the client chose.
    pub fn mechanism(&self) -> Mechanism {
        self.options.mechanism
    }

    /// Processes a client message, already decoded from base64.
    pub fn message(&mut self, message: &[u8]) -> Step {
        if message.len() > self.options.limits.message_bytes_max {
            self.state = State::Finished;
            return Step::Failed(Failure::TooLong);
        }
        let transition = match self.take_state() {
            State::First => self.first_message(message),
            State::LoginPassword(claim, found) => login_password(claim, &found, message),
            State::ScramProof(claim, server, genuine, suspect) => {
                scram_proof(claim, &server, genuine, suspect, message)
            }
            State::Refusal(failure) => Err(failure),
            State::PlainLookUp(..)
            | State::LoginLookUp(_)
            | State::Check(..)
            | State::MarkerCheck(_)
            | State::ScramLookUp(..)
            | State::ExternalCredential(_)
            | State::Finished => Err(Failure::Malformed),
        };
        self.enter(transition)
    }

    /// Lets the user being looked up authenticate with one of these app passwords, for their own account only. Call
    /// this before [`lookup_result`](Self::lookup_result).
    pub fn allow_app_passwords(&mut self, apps: Vec<AppVerifier>) {
        self.apps = apps;
    }

    /// Continues with the lookup result: where the user's password is checked, or `None` if the user does not exist or
    /// may not log in.
    pub fn lookup_result(&mut self, password_at: Option<&PasswordLocation>) -> Step {
        let (verifiers, at_source) = match password_at {
            Some(PasswordLocation::Local(verifiers)) => (Some(verifiers), false),
            Some(PasswordLocation::Source) => (None, true),
            None => {
                self.apps.clear();
                (None, false)
            }
        };
        let transition = match self.take_state() {
            State::PlainLookUp(claim, password) => {
                let found = self.found(&claim, verifiers, |v| v.password.is_some());
                password_check(claim, &ResolvedVerifiers { at_source, ..found }, password)
            }
            State::LoginLookUp(claim) => {
                let found = self.found(&claim, verifiers, |v| v.password.is_some());
                let found = ResolvedVerifiers { at_source, ..found };
                let challenge = Step::Challenge(Bytes::from_static(b"Password:"));
                Ok((State::LoginPassword(claim, found), challenge))
            }
            State::ScramLookUp(claim, first, binding) => {
                let found = self.found(&claim, verifiers, |v| v.scram.is_some());
                self.scram_challenge(claim, &first, binding, found)
            }
            State::First
            | State::LoginPassword(..)
            | State::Check(..)
            | State::MarkerCheck(_)
            | State::ScramProof(..)
            | State::ExternalCredential(_)
            | State::Refusal(_)
            | State::Finished => Err(Failure::Malformed),
        };
        self.enter(transition)
    }

    /// Continues with the result of the password check.
    pub fn verdict(&mut self, verdict: Verdict) -> Step {
        let transition = match self.take_state() {
            State::Check(claim, upgrade, _) if verdict.matched => {
                let done = Authenticated {
                    upgrade: if verdict.app_password.is_none() { upgrade } else { None },
                    app_password: verdict.app_password,
                    ..claim.done()
                };
                Ok((State::Finished, Step::Done(done)))
            }
            State::Check(claim, _, Some(check)) => {
                Ok((State::Check(claim, None, None), Step::AskSource(check)))
            }
            State::MarkerCheck(done) if verdict.matched => Ok((State::Finished, Step::Done(done))),
            State::Check(..) | State::MarkerCheck(_) => Err(Failure::Credentials),
            State::First
            | State::PlainLookUp(..)
            | State::LoginLookUp(_)
            | State::LoginPassword(..)
            | State::ScramLookUp(..)
            | State::ScramProof(..)
            | State::ExternalCredential(_)
            | State::Refusal(_)
            | State::Finished => Err(Failure::Malformed),
        };
        self.enter(transition)
    }

    /// Continues with the user that the external credential identifies.
    pub fn credential_accepted(&mut self, user: Address) -> Step {
        let State::ExternalCredential(named) = self.take_state() else {
            return Step::Failed(Failure::Malformed);
        };
        Step::Done(Claim::new(user, named).done())
    }

    /// Continues after the external credential was rejected. If the mechanism has an error challenge, `reason` is sent
    /// to the client first.
    pub fn credential_rejected(&mut self, failure: Failure, reason: Option<Bytes>) -> Step {
        let State::ExternalCredential(_) = self.take_state() else {
            return Step::Failed(Failure::Malformed);
        };
        let Some(reason) = reason else {
            return Step::Failed(failure);
        };
        self.state = State::Refusal(failure);
        Step::Challenge(reason)
    }

    fn take_state(&mut self) -> State {
        std::mem::replace(&mut self.state, State::Finished)
    }

    fn enter(&mut self, transition: Transition) -> Step {
        match transition {
            Ok((state, step)) => {
                self.state = state;
                step
            }
            Err(failure) => Step::Failed(failure),
        }
    }

    fn first_message(&self, message: &[u8]) -> Transition {
        match self.options.mechanism {
            Mechanism::Plain => {
                let plain = PlainMessage::parse(message).ok_or(Failure::Malformed)?;
                let claim = Claim::parse(&plain.named(&self.options.names))?;
                let look_up = Step::LookUp(claim.authcid.clone());
                Ok((State::PlainLookUp(claim, password(plain.password)?), look_up))
            }
            Mechanism::Login => {
                let user = login_user(message).ok_or(Failure::Malformed)?;
                let claim = Claim::parse(&ClaimedNames::new(user, None, &self.options.names))?;
                let look_up = Step::LookUp(claim.authcid.clone());
                Ok((State::LoginLookUp(claim), look_up))
            }
            Mechanism::ScramSha256 | Mechanism::ScramSha256Plus => {
                let first = ClientFirst::parse(message).ok_or(Failure::Malformed)?;
                let binding = check_binding(self.options.mechanism, &first, &self.options.binding)?;
                let claim = Claim::parse(&first.named(&self.options.names))?;
                let look_up = Step::LookUp(claim.authcid.clone());
                Ok((State::ScramLookUp(claim, first, binding), look_up))
            }
            Mechanism::OAuthBearer | Mechanism::XOAuth2 => {
                let bearer = BearerMessage::parse(self.options.mechanism, message);
                let bearer = bearer.ok_or(Failure::Malformed)?;
                let token = Secret::new(bearer.token.to_owned());
                self.verify_external(bearer.named.as_deref(), Credential::AccessToken(token))
            }
            Mechanism::External => {
                let named = external_user(message).ok_or(Failure::Malformed)?;
                self.verify_external(Some(named), Credential::Certificate)
            }
        }
    }

    fn verify_external(&self, named: Option<&str>, credential: Credential) -> Transition {
        let named = named.filter(|text| !text.is_empty());
        let named = named.map(|text| login_name(&self.options.names.qualify(text)));
        let named = named.transpose().map_err(|_| Failure::Credentials)?;
        let proof = ExternalCredential { named: named.clone(), credential };
        Ok((State::ExternalCredential(named), Step::VerifyExternal(proof)))
    }

    /// Returns the user's verifiers if the mechanism can use them, otherwise decoys. The decoys are always computed, to
    /// equalize timing.
    fn found(
        &mut self,
        claim: &Claim,
        verifiers: Option<&Verifiers>,
        is_usable: impl Fn(&Verifiers) -> bool,
    ) -> ResolvedVerifiers {
        let mut apps = std::mem::take(&mut self.apps);
        let other = apps.first().map(|app| &app.scram);
        let decoy = self.options.decoy.verifiers(&claim.authcid);
        let real = verifiers.filter(|verifiers| is_usable(verifiers));
        let outdated = real.is_some_and(|real| real.is_outdated(self.options.decoy.parameters(), other));
        if claim.authzid.is_some() {
            apps.clear();
        }
        ResolvedVerifiers {
            verifiers: real.cloned().unwrap_or(decoy),
            genuine: real.is_some(),
            outdated,
            at_source: false,
            apps,
        }
    }

    fn scram_challenge(
        &self,
        claim: Claim,
        first: &ClientFirst,
        binding: Vec<u8>,
        found: ResolvedVerifiers,
    ) -> Transition {
        let is_suspect = found.verifiers.may_be_of_lock_marker();
        let own = found.verifiers.scram.ok_or(Failure::Credentials)?;
        let suspect = is_suspect.then(|| own.clone());
        let mut apps = found.apps.into_iter().map(|app| (Some(app.number), app.scram));
        // A user without a SCRAM verifier for the main password may still have an app password.
        let app = if found.genuine { None } else { apps.next() };
        let genuine = found.genuine || app.is_some();
        let chosen: Candidate = app.unwrap_or((None, own));
        let server = ScramServer::new(first, binding, chosen, apps.collect(), &self.options.nonce);
        let challenge = Step::Challenge(Bytes::copy_from_slice(server.challenge()));
        Ok((State::ScramProof(claim, server, genuine, suspect), challenge))
    }
}

fn login_password(claim: Claim, found: &ResolvedVerifiers, message: &[u8]) -> Transition {
    let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
    let text = text.strip_suffix('\0').unwrap_or(text);
    if text.is_empty() || text.contains('\0') {
        return Err(Failure::Malformed);
    }
    password_check(claim, found, password(text)?)
}

/// Rejects a password that is too long to have been set, without checking it.
fn password(text: &str) -> Result<Secret<String>, Failure> {
    if text.len() > PASSWORD_BYTES_MAX { Err(Failure::TooLong) } else { Ok(Secret::new(text.to_owned())) }
}

fn password_check(claim: Claim, found: &ResolvedVerifiers, password: Secret<String>) -> Transition {
    let may_be_app = !found.apps.is_empty() && normalise_app_password(password.expose()).is_some();
    let at_source =
        found.at_source.then(|| SourceCheck { name: claim.authcid.clone(), password: password.clone() });
    if !may_be_app && let Some(check) = at_source {
        return Ok((State::Check(claim, None, None), Step::AskSource(check)));
    }
    let upgrade = found.outdated.then(|| password.clone());
    // A marker fails like an unknown user, after the same work.
    let is_marker = found.verifiers.may_be_of_lock_marker()
        && stringprep::saslprep(password.expose()).is_ok_and(|prepared| is_lock_marker(&prepared, "PLAIN"));
    let check = PasswordCheck {
        name: claim.authcid.clone(),
        password,
        hash: if found.at_source { None } else { found.verifiers.password.clone() },
        apps: if may_be_app { found.apps.clone() } else { Vec::new() },
        genuine: (found.genuine && !is_marker) || found.at_source,
        proven: None,
    };
    Ok((State::Check(claim, upgrade, at_source), Step::Verify(check)))
}

fn scram_proof(
    claim: Claim,
    server: &ScramServer,
    genuine: bool,
    suspect: Option<ScramVerifier>,
    message: &[u8],
) -> Transition {
    let (last, app_password) = server.finish(message)?;
    if !genuine {
        return Err(Failure::Credentials);
    }
    let done = Authenticated { additional: Some(last.into()), app_password, ..claim.done() };
    if suspect.is_none() || app_password.is_some() {
        return Ok((State::Finished, Step::Done(done)));
    }
    let check = PasswordCheck {
        name: done.authcid.clone(),
        password: Secret::new(String::new()),
        hash: None,
        apps: Vec::new(),
        genuine,
        proven: suspect,
    };
    Ok((State::MarkerCheck(done), Step::Verify(check)))
}

#[cfg(test)]
pub(crate) mod tests;
