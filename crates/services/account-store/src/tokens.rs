//! Session tokens: minted at login and verified on every call.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use consensus::Uptime;
use lru::LruCache;
use mailstore::ports::{Caller, SessionInfo};
use mailstore::time::Timestamp;
use parking_lot::{Mutex, RwLock};
use sasl::{
    ConsoleClaims, KeyRing, PassClaims, PassthroughClaims, ReadPermitClaims, SessionClaims, TokenSigner,
};

use crate::sessions::Entitlement;

/// Capacity of the cache of verified tokens. A signature check costs more than most calls.
const VERIFIED_MAX: NonZeroUsize = NonZeroUsize::new(65_536).expect("not zero");

/// Mints and verifies tokens.
pub struct Tokens {
    /// Replaced together, so that the signing key is always trusted.
    keys: RwLock<Arc<(KeyRing, TokenSigner)>>,
    uptime: Uptime,
    verified: Mutex<LruCache<Bytes, Verified>>,
}

/// A token that was minted or verified on this node. Its expiry is then tracked by uptime, so that a wall clock step
/// neither ends nor extends existing sessions (docs/internals/reliability.md, fault 12).
#[derive(Clone)]
struct Verified {
    claims: SessionClaims,
    /// The expiry, as an uptime.
    until: Duration,
}

impl Tokens {
    pub(crate) fn new(keys: KeyRing, signer: TokenSigner, uptime: Uptime) -> Self {
        Self {
            keys: RwLock::new(Arc::new((keys, signer))),
            uptime,
            verified: Mutex::new(LruCache::new(VERIFIED_MAX)),
        }
    }

    /// Replaces the signing key and the trusted keys. Tokens that were already verified stay valid until they expire.
    pub fn replace_keys(&self, keys: KeyRing, signer: TokenSigner) {
        *self.keys.write() = Arc::new((keys, signer));
    }

    fn keys(&self) -> Arc<(KeyRing, TokenSigner)> {
        Arc::clone(&self.keys.read())
    }

    /// Returns a token for a new or renewed session. It states how the session authenticated, whether the account is
    /// that of a submission server, and the backend of a passthrough session.
    pub fn mint(
        &self,
        info: &SessionInfo,
        entitlement: &Entitlement,
        submits: bool,
        now: Timestamp,
    ) -> Bytes {
        let claims = SessionClaims::new(info.account, info.session, &info.proxy, now);
        let claims = claims.with_client(&info.protocol, &info.peer);
        let claims = SessionClaims {
            credentials_version: entitlement.credentials_version,
            master: entitlement.master.as_ref().map(|master| master.address.clone()),
            master_version: entitlement.master.as_ref().and_then(|master| master.version),
            app_password: entitlement.app_password,
            submits,
            passthrough: info
                .backend
                .clone()
                .map(|server| PassthroughClaims { address: info.address.clone(), server }),
            ..claims
        };
        let token = self.keys().1.mint(&claims);
        let verified = self.verified(claims, now);
        self.verified.lock().put(token.clone(), verified);
        token
    }

    fn verified(&self, claims: SessionClaims, now: Timestamp) -> Verified {
        let left = Duration::from_millis(claims.expires.0.saturating_sub(now.0));
        let until = (self.uptime)().saturating_add(left);
        Verified { claims, until }
    }

    /// Returns a signed read permit.
    pub(crate) fn mint_read_permit(&self, claims: &ReadPermitClaims) -> Bytes {
        self.keys().1.mint_read_permit(claims)
    }

    /// Returns a signed pass.
    pub fn mint_pass(&self, claims: &PassClaims) -> Bytes {
        self.keys().1.mint_pass(claims)
    }

    /// Returns the claims of a pass if it is authentic, issued to this presenter and unexpired.
    pub fn pass(&self, pass: &[u8], presenter: &str, now: Timestamp) -> Option<PassClaims> {
        self.keys().0.verify_pass(pass, presenter, now).ok()
    }

    /// Returns a signed ticket for the web console.
    pub fn mint_console_ticket(&self, claims: &ConsoleClaims) -> Bytes {
        self.keys().1.mint_console_ticket(claims)
    }

    /// Returns the claims of such a ticket if it is authentic and unexpired.
    pub fn console_ticket(&self, ticket: &[u8], now: Timestamp) -> Option<ConsoleClaims> {
        self.keys().0.verify_console_ticket(ticket, now).ok()
    }

    /// Returns the claims of a read permit if it is authentic, issued to this presenter and unexpired.
    pub(crate) fn read_permit(
        &self,
        permit: &[u8],
        presenter: &str,
        now: Timestamp,
    ) -> Option<ReadPermitClaims> {
        self.keys().0.verify_read_permit(permit, presenter, now).ok()
    }

    /// Returns the claims of the caller's token if it is authentic, the caller's own and unexpired.
    pub(crate) fn claims(&self, caller: &Caller, now: Timestamp) -> Option<SessionClaims> {
        let known = self.verified.lock().get(&caller.token).cloned();
        let verified = match known {
            Some(verified) => verified,
            None => {
                let claims = self.keys().0.verify(&caller.token, &caller.presenter, now).ok()?;
                let verified = self.verified(claims, now);
                self.verified.lock().put(caller.token.clone(), verified.clone());
                verified
            }
        };
        let Verified { claims, until } = verified;
        let own = claims.account == caller.actor
            && claims.session == caller.session
            && claims.audience == *caller.presenter
            && (self.uptime)() < until;
        own.then_some(claims)
    }
}

#[cfg(test)]
mod tests {
    use mailstore::address::Address;
    use mailstore::{AccountId, SessionId};
    use sasl::{KeyId, Secret};

    use super::*;

    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    impl Tokens {
        fn admits(&self, caller: &Caller, now: Timestamp) -> bool {
            self.claims(caller, now).is_some()
        }
    }

    fn tokens() -> Tokens {
        let signer = TokenSigner::from_seed(KeyId(1), &Secret::new([7; 32])).expect("a key");
        let mut keys = KeyRing::default();
        keys.insert(signer.id(), signer.public_key());
        Tokens::new(keys, signer, consensus::uptime_of_timers())
    }

    fn caller(tokens: &Tokens) -> Caller {
        let info = SessionInfo {
            session: SessionId([2; 16]),
            account: AccountId([1; 16]),
            address: Address::parse("demo@example.org").expect("an address"),
            protocol: "imap".into(),
            peer: "192.0.2.1".into(),
            proxy: "proxy-1".into(),
            since: NOW,
            backend: None,
            master: None,
        };
        let entitlement = Entitlement { credentials_version: 1, master: None, app_password: None };
        Caller {
            actor: info.account,
            owner: info.account,
            session: info.session,
            token: tokens.mint(&info, &entitlement, false, NOW),
            presenter: "proxy-1".into(),
            program: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn token_is_bound_to_its_caller_even_when_cached() {
        let tokens = tokens();
        let good = caller(&tokens);
        for _ in 0..2 {
            assert!(tokens.admits(&good, NOW));
            assert!(!tokens.admits(&Caller { actor: AccountId([3; 16]), ..good.clone() }, NOW));
            assert!(!tokens.admits(&Caller { session: SessionId([3; 16]), ..good.clone() }, NOW));
            assert!(!tokens.admits(&Caller { presenter: "proxy-2".into(), ..good.clone() }, NOW));
        }
        tokio::time::advance(Duration::from_secs(600)).await;
        assert!(!tokens.admits(&good, Timestamp(NOW.0 + 600_000)));
    }

    /// Two nodes get the new key in turn, and accept each other's tokens throughout.
    #[tokio::test(start_paused = true)]
    async fn keys_are_replaced_node_by_node() {
        let signer = |byte| TokenSigner::from_seed(KeyId(1), &Secret::new([byte; 32])).expect("a key");
        let ring = |seeds: &[u8]| {
            let mut keys = KeyRing::default();
            seeds.iter().for_each(|byte| keys.insert(KeyId(1), signer(*byte).public_key()));
            keys
        };
        let nodes = [tokens(), tokens()];
        let old = caller(&nodes[0]);
        for step in [&[7, 8][..], &[8, 7]] {
            for node in &nodes {
                node.replace_keys(ring(step), signer(step[0]));
                for (from, to) in [(0, 1), (1, 0)] {
                    assert!(nodes[to].admits(&caller(&nodes[from]), NOW), "{step:?}");
                }
                assert!(node.admits(&old, NOW));
            }
        }
        let new = caller(&nodes[0]);
        let last = Tokens::new(ring(&[8]), signer(8), consensus::uptime_of_timers());
        assert!(last.admits(&new, NOW) && !last.admits(&old, NOW));
    }

    #[tokio::test(start_paused = true)]
    async fn clock_step_neither_ends_nor_extends_session() {
        let tokens = tokens();
        let good = caller(&tokens);
        let hour = 3_600_000;
        assert!(tokens.admits(&good, Timestamp(NOW.0 + hour)));
        assert!(tokens.admits(&good, Timestamp(NOW.0 - hour)));
        tokio::time::advance(Duration::from_secs(600)).await;
        assert!(!tokens.admits(&good, Timestamp(NOW.0 - hour)));
    }

    #[tokio::test(start_paused = true)]
    async fn uncached_token_expires_by_its_claims() {
        let (made, elsewhere) = (tokens(), tokens());
        let good = caller(&made);
        assert!(!elsewhere.admits(&good, Timestamp(NOW.0 + 600_000)));
        assert!(elsewhere.admits(&good, NOW));
    }
}
