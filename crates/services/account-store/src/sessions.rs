//! The session registry: who is logged in to the accounts that this node leads. It is soft state; proxies register
//! their sessions again with the next leader.

mod ended;
mod kicks;
mod masters;
mod readers;
mod share;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ended::Ended;
use futures::StreamExt;
use mailstore::time::Timestamp;
use sasl::TOKEN_LIFETIME;
// Not tokio's channel, which preallocates 32 notices: 2 KiB per idle session.
use futures::channel::mpsc;
use mailstore::login::AppPasswordNumber;
use mailstore::ports::{BoxStream, LoginLimit, SessionInfo, SessionNotice};
use mailstore::standing::{Ending, HeldLogin, Proof, Standing};
use mailstore::{AccountId, SessionId};
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::time::Instant;

pub use masters::Master;
pub use share::SessionShare;

/// Maximum number of queued notices per session. A session that does not consume them is ended.
const NOTICES_PER_SESSION_MAX: usize = 4;

/// How long a session is kept without a subscriber to its notices, in case its proxy died or never learned of the
/// login. A later subscription registers it again.
const UNSUBSCRIBED_MAX: Duration = Duration::from_secs(60);

/// Number of sessions or accounts processed per lock acquisition, to bound the hold time.
const PAGE: usize = 64;

/// Limits of the registry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionLimits {
    /// Sessions of one account from one client address.
    pub per_account_and_peer: usize,
    /// Sessions of one account.
    pub per_account: usize,
    /// Sessions of the node.
    pub total: usize,
}

impl Default for SessionLimits {
    fn default() -> Self {
        Self { per_account_and_peer: 30, per_account: 500, total: 200_000 }
    }
}

/// The logged-in sessions.
#[derive(Default)]
pub struct SessionRegistry {
    state: Mutex<State>,
    // Separate from `state`, since calls only read them.
    ended: RwLock<Ended>,
    kicks: RwLock<kicks::Kicks>,
    limits: SessionLimits,
}

#[derive(Default)]
struct State {
    sessions: BTreeMap<SessionId, Registered>,
    accounts: BTreeMap<AccountId, BTreeSet<SessionId>>,
    /// Number of sessions of each master user.
    masters: BTreeMap<Master, usize>,
    /// Number of notice streams opened so far.
    streams: u64,
}

/// How a session was authenticated, as stated in its tokens.
#[derive(Clone, Debug)]
pub struct Entitlement {
    /// The version of the account's credentials.
    pub credentials_version: u64,
    /// The master user who logged in, if it was not the owner.
    pub master: Option<Master>,
    /// The app password that was used.
    pub app_password: Option<AppPasswordNumber>,
}

struct Registered {
    info: SessionInfo,
    entitlement: Entitlement,
    since: Instant,
    /// `None` until the proxy has subscribed to notices.
    notices: Option<Notices>,
    /// The virtual mailbox that the session has open.
    reading: Option<readers::Reading>,
}

/// The sending end of a session's notice stream.
struct Notices {
    stream: u64,
    queue: mpsc::Sender<SessionNotice>,
}

impl Registered {
    fn is_abandoned(&self, now: Instant) -> bool {
        self.notices.is_none() && now.saturating_duration_since(self.since) >= UNSUBSCRIBED_MAX
    }
}

impl SessionRegistry {
    /// Creates an empty registry.
    #[must_use]
    pub fn new(limits: SessionLimits) -> Self {
        Self { state: Mutex::default(), ended: RwLock::default(), kicks: RwLock::default(), limits }
    }

    /// Registers a new session. The per-address limit does not apply to a client address that many users share.
    ///
    /// # Errors
    /// The limit that would be exceeded.
    pub fn register(
        &self,
        info: SessionInfo,
        entitlement: Entitlement,
        peer_is_shared: bool,
    ) -> Result<(), LoginLimit> {
        let mut state = self.state.lock();
        let now = Instant::now();
        state.expire(info.account, now);
        state.check_limits(&info, self.limits, peer_is_shared)?;
        state.insert(info, entitlement, now);
        Ok(())
    }

    /// Registers a session that this or another node admitted earlier. Only the node's limit applies: refusing it would
    /// end a session that is within its account's limits.
    pub fn register_again(&self, info: SessionInfo, entitlement: Entitlement) -> Result<(), LoginLimit> {
        let mut state = self.state.lock();
        if state.sessions.len() >= self.limits.total {
            return Err(LoginLimit::Sessions);
        }
        state.insert(info, entitlement, Instant::now());
        Ok(())
    }

    /// Drops the sessions that have no subscriber.
    pub fn expire(&self) {
        let now = Instant::now();
        self.for_each_account(|state, account| state.expire(account, now));
    }

    /// Calls `act` for every account that has sessions, taking the lock once per page.
    fn for_each_account(&self, mut act: impl FnMut(&mut State, AccountId)) {
        let mut behind = Bound::Unbounded;
        loop {
            let mut state = self.state.lock();
            let accounts = state.accounts.range((behind, Bound::Unbounded)).take(PAGE);
            let page: Vec<AccountId> = accounts.map(|(account, _)| *account).collect();
            let Some(last) = page.last() else {
                return;
            };
            behind = Bound::Excluded(*last);
            page.iter().for_each(|account| act(&mut state, *account));
            MutexGuard::unlock_fair(state);
        }
    }

    /// Returns whether the session is registered.
    pub fn contains(&self, session: SessionId) -> bool {
        self.state.lock().sessions.contains_key(&session)
    }

    /// Returns whether the session's proxy has subscribed to its notices. The subscription compares the session with its account.
    pub(crate) fn is_subscribed(&self, session: SessionId) -> bool {
        let state = self.state.lock();
        state.sessions.get(&session).is_some_and(|session| session.notices.is_some())
    }

    /// Returns the session's notices, or `None` when it is not registered. The session ends when the
    /// stream is dropped.
    pub fn notices(self: &Arc<Self>, session: SessionId) -> Option<BoxStream<SessionNotice>> {
        // Each sender has one extra slot in the channel.
        let (queue, notices) = mpsc::channel(NOTICES_PER_SESSION_MAX - 1);
        let mut state = self.state.lock();
        let stream = state.streams;
        state.sessions.get_mut(&session)?.notices = Some(Notices { stream, queue });
        state.streams += 1;
        drop(state);
        let guard = StreamGuard { registry: Arc::clone(self), session, stream };
        let until_left = notices.map(move |notice| {
            let _held = &guard;
            notice
        });
        Some(until_left.boxed())
    }

    /// Keeps the sessions of the selected accounts and drops all others. Their notice streams end, so their proxies
    /// register elsewhere.
    pub fn retain(&self, keeps: impl Fn(AccountId) -> bool) {
        self.for_each_account(|state, account| {
            if !keeps(account) {
                let gone = state.accounts.get(&account).cloned();
                for session in gone.into_iter().flatten() {
                    state.remove(session);
                }
            }
        });
    }

    /// Ends the session and bars it from registering again.
    pub fn end(&self, session: SessionId) {
        self.ended.write().insert(session, TOKEN_LIFETIME);
        self.state.lock().remove(session);
    }

    /// Returns whether the session was ended on this node while its token is still valid.
    pub(crate) fn has_ended(&self, session: SessionId) -> bool {
        self.ended.read().contains(session)
    }

    /// Ends one or all sessions of an account with a reason, and bars them from registering again. Returns their
    /// number.
    pub fn kick(&self, account: AccountId, only: Option<SessionId>, reason: &'static str) -> u64 {
        self.kick_matching(account, reason, |session| only.is_none_or(|only| only == session.info.session))
    }

    /// Remembers a kick for the sessions that are in no registry now. It must precede [`kick`](Self::kick).
    pub fn remember_kick(&self, account: AccountId, only: Option<SessionId>, now: Timestamp) {
        self.kicks.write().insert(account, only, now);
    }

    /// Returns whether a remembered kick concerns the session with a token of this time.
    pub fn was_kicked(&self, account: AccountId, session: SessionId, issued: Timestamp) -> bool {
        self.kicks.read().concern(account, session, issued)
    }

    /// Returns whether a remembered kick names this very session.
    pub(crate) fn was_kicked_alone(&self, account: AccountId, session: SessionId) -> bool {
        self.kicks.read().names(account, session)
    }

    /// Ends the sessions of an account that authenticated with credentials older than this version, and bars them from
    /// registering again.
    pub fn end_outdated(&self, account: AccountId, credentials_version: u64) {
        self.kick_matching(account, "the account was changed", |session| {
            session.entitlement.credentials_version < credentials_version
        });
    }

    /// Ends the sessions that the standing of their account no longer admits, and bars them from registering again.
    pub fn follow_standing(&self, account: AccountId, standing: &Standing) {
        let ending = |session: &Registered| {
            let proof = Proof {
                credentials_version: session.entitlement.credentials_version,
                app_password: session.entitlement.app_password,
            };
            standing.check(HeldLogin::Session(proof)).err()
        };
        self.kick_matching(account, "the app password was removed", |session| {
            ending(session) == Some(Ending::AppPassword)
        });
        self.kick_matching(account, "the account was changed", |session| ending(session).is_some());
    }

    fn kick_matching(
        &self,
        account: AccountId,
        reason: &'static str,
        concerns: impl Fn(&Registered) -> bool,
    ) -> u64 {
        let mut state = self.state.lock();
        let sessions: Vec<SessionId> = state
            .accounts
            .get(&account)
            .into_iter()
            .flatten()
            .copied()
            .filter(|session| state.sessions.get(session).is_some_and(&concerns))
            .collect();
        for session in &sessions {
            self.ended.write().insert(*session, TOKEN_LIFETIME);
            if let Some(Registered { notices: Some(mut notices), .. }) = state.remove(*session) {
                // A full queue ends the session too, since its sender is dropped here.
                let _ = notices.queue.try_send(SessionNotice::Ended(reason));
            }
        }
        sessions.len() as u64
    }

    /// Renews the tokens of one page of a share's sessions, in id order after `after`. Returns the last id processed,
    /// or `None` if none was left.
    ///
    /// `mint` creates a session's token. It runs without the lock, since signing is the slowest operation here.
    /// Sessions that do not accept their token are dropped.
    pub fn renew(
        &self,
        share: SessionShare,
        after: Option<SessionId>,
        mint: impl Fn(&SessionInfo, &Entitlement) -> Bytes,
    ) -> Option<SessionId> {
        let page: Vec<(SessionInfo, Entitlement)> = {
            let state = self.state.lock();
            let page = state.sessions.range(share.range_after(after)).take(PAGE);
            page.map(|(_, registered)| (registered.info.clone(), registered.entitlement.clone())).collect()
        };
        let last = page.last()?.0.session;
        let minted: Vec<(SessionId, u64, Bytes)> =
            page.iter().map(|(info, by)| (info.session, by.credentials_version, mint(info, by))).collect();
        let mut state = self.state.lock();
        for (session, version, token) in minted {
            state.send_token(session, version, token);
        }
        Some(last)
    }

    /// Lists sessions, of one account or of all.
    pub fn list(&self, account: Option<AccountId>) -> Vec<SessionInfo> {
        let mut listed = Vec::new();
        match account {
            Some(account) => listed.extend(self.state.lock().of_account(account).cloned()),
            None => self.for_each_account(|state, account| listed.extend(state.of_account(account).cloned())),
        }
        listed
    }

    /// Returns the accounts that have a session.
    pub fn accounts(&self) -> Vec<AccountId> {
        let mut accounts = Vec::new();
        self.for_each_account(|_, account| accounts.push(account));
        accounts
    }

    /// Counts the sessions.
    pub fn count(&self) -> u64 {
        self.state.lock().sessions.len() as u64
    }
}

impl State {
    fn insert(&mut self, info: SessionInfo, entitlement: Entitlement, since: Instant) {
        let sessions = self.accounts.entry(info.account).or_default();
        let is_new = sessions.insert(info.session);
        if is_new && let Some(master) = entitlement.master.clone() {
            *self.masters.entry(master).or_default() += 1;
        }
        let registered = Registered { entitlement, since, notices: None, reading: None, info };
        self.sessions.insert(registered.info.session, registered);
    }

    fn of_account(&self, account: AccountId) -> impl Iterator<Item = &SessionInfo> {
        self.accounts
            .get(&account)
            .into_iter()
            .flatten()
            .filter_map(|session| Some(&self.sessions.get(session)?.info))
    }

    /// Sends a session its new token, unless its credentials version has changed since the token was minted.
    fn send_token(&mut self, session: SessionId, credentials_version: u64, token: Bytes) {
        let registered = self.sessions.get_mut(&session);
        let same =
            registered.filter(|registered| registered.entitlement.credentials_version == credentials_version);
        let Some(notices) = same.and_then(|registered| registered.notices.as_mut()) else {
            return;
        };
        if notices.queue.try_send(SessionNotice::TokenRenewed(token)).is_err() {
            self.remove(session);
        }
    }

    /// Drops the sessions of an account that have no subscriber.
    fn expire(&mut self, account: AccountId, now: Instant) {
        let of_account = self.accounts.get(&account).into_iter().flatten().copied();
        let abandoned: Vec<SessionId> = of_account
            .filter(|session| self.sessions.get(session).is_some_and(|session| session.is_abandoned(now)))
            .collect();
        for session in abandoned {
            self.remove(session);
        }
    }

    fn check_limits(
        &self,
        info: &SessionInfo,
        limits: SessionLimits,
        peer_is_shared: bool,
    ) -> Result<(), LoginLimit> {
        let of_account = self.accounts.get(&info.account);
        let from_peer = of_account.into_iter().flatten().filter(|session| {
            let other = self.sessions.get(session);
            other.is_some_and(|other| other.info.peer == info.peer)
        });
        if self.sessions.len() >= limits.total {
            Err(LoginLimit::Sessions)
        } else if of_account.map_or(0, BTreeSet::len) >= limits.per_account {
            Err(LoginLimit::SessionsPerUser)
        } else if !peer_is_shared && from_peer.count() >= limits.per_account_and_peer {
            Err(LoginLimit::SessionsPerUserAndAddress)
        } else {
            Ok(())
        }
    }

    fn remove(&mut self, session: SessionId) -> Option<Registered> {
        let registered = self.sessions.remove(&session)?;
        if let Some(master) = &registered.entitlement.master {
            self.uncount(master);
        }
        if let Some(sessions) = self.accounts.get_mut(&registered.info.account) {
            sessions.remove(&session);
            if sessions.is_empty() {
                self.accounts.remove(&registered.info.account);
            }
        }
        Some(registered)
    }
}

/// Ends the session when its notice stream is dropped.
struct StreamGuard {
    registry: Arc<SessionRegistry>,
    session: SessionId,
    stream: u64,
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        let mut state = self.registry.state.lock();
        // If the proxy has resubscribed, dropping the old stream must not end the session.
        let registered = state.sessions.get(&self.session);
        let current = registered.and_then(|registered| registered.notices.as_ref());
        if current.is_some_and(|current| current.stream == self.stream) {
            state.remove(self.session);
        }
    }
}

#[cfg(test)]
mod tests;
