//! Accounts served by a legacy backend during an account-by-account migration.
//!
//! The account itself records which side serves it, so a single log entry switches it over and ends its existing
//! sessions.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::address::Address;
use crate::domain::DomainName;
use crate::error::{Rejection, StoreError};
use crate::ids::AccountId;
use crate::time::Timestamp;

/// Maximum length of a host name (RFC 1035 §2.3.4).
const SERVER_BYTES_MAX: usize = 253;

/// The wildcard domain in [`DefaultBackends`].
const WILDCARD_DOMAIN: &str = "*";

/// The host name or IP address of a backend, in lower case.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BackendServer(Box<str>);

impl BackendServer {
    /// Parses a host name or IP address without a port.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | ':');
        let valid = (1..=SERVER_BYTES_MAX).contains(&text.len()) && text.chars().all(is_part);
        // Exactly one colon means `host:port`.
        (valid && text.matches(':').count() != 1).then(|| Self(text.into()))
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for BackendServer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The backend and migration state of an account that is or was served by a backend.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackendAssignment {
    /// The backend.
    pub server: BackendServer,
    /// Which side serves the account.
    pub state: BackendState,
    /// The time of the last cutover. Mail delivered here since then may be missing on the backend.
    pub cut_over_at: Option<Timestamp>,
}

/// Which side serves an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackendState {
    /// The backend.
    Passthrough,
    /// Neither: logins and deliveries wait while the cutover is prepared. When the freeze expires, the backend serves
    /// the account again.
    Frozen {
        /// When the freeze expires.
        until: Timestamp,
    },
    /// This cluster.
    Local,
}

/// A step in the migration of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackendChange {
    /// Passes the account's sessions and mail through to this backend.
    Proxy(BackendServer),
    /// Freezes the account for this long, so that it does not change on the backend during the final import.
    Freeze(Duration),
    /// Cuts the account over to this cluster. Valid only while it is frozen.
    CutOver,
    /// Rolls the account back to the backend.
    RollBack,
    /// Records how far the last import has come. It changes no assignment, and the account needs none.
    RecordImport {
        /// False when an import begins, and true once it has brought all mail.
        is_complete: bool,
    },
}

impl BackendAssignment {
    /// Returns the state after applying a step at `now`.
    ///
    /// # Errors
    /// [`Rejection::AccountState`] if the current state does not allow the step.
    pub fn changed(
        backend: Option<&Self>,
        change: &BackendChange,
        now: Timestamp,
    ) -> Result<Self, Rejection> {
        let cut_over_at = backend.and_then(|backend| backend.cut_over_at);
        if let BackendChange::Proxy(server) = change {
            return Ok(Self { server: server.clone(), state: BackendState::Passthrough, cut_over_at });
        }
        let backend = backend.ok_or(Rejection::AccountState)?;
        let moved = |state, cut_over_at| Self { server: backend.server.clone(), state, cut_over_at };
        match (change, backend.state) {
            (BackendChange::Freeze(time), BackendState::Passthrough | BackendState::Frozen { .. }) => {
                let until = now.after(*time);
                Ok(moved(BackendState::Frozen { until }, cut_over_at))
            }
            (BackendChange::CutOver, BackendState::Frozen { until }) if now < until => {
                Ok(moved(BackendState::Local, Some(now)))
            }
            (BackendChange::RollBack, _) => Ok(moved(BackendState::Passthrough, cut_over_at)),
            (
                BackendChange::Proxy(_)
                | BackendChange::Freeze(_)
                | BackendChange::CutOver
                | BackendChange::RecordImport { .. },
                _,
            ) => Err(Rejection::AccountState),
        }
    }

    /// Returns the backend if it serves the account at `now`.
    ///
    /// # Errors
    /// While the account is frozen; the caller should retry.
    pub fn active_backend(&self, now: Timestamp) -> Result<Option<&BackendServer>, StoreError> {
        match self.state {
            BackendState::Local => Ok(None),
            BackendState::Frozen { until } if now < until => {
                Err(StoreError::unavailable("the account is frozen for cutover"))
            }
            BackendState::Passthrough | BackendState::Frozen { .. } => Ok(Some(&self.server)),
        }
    }
}

/// The default backends, by domain, for users who have no account here.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DefaultBackends(BTreeMap<String, BackendServer>);

impl DefaultBackends {
    /// Builds the map from domains to backends. `*` matches all other domains and names without a domain.
    #[must_use]
    pub fn new(domains: impl IntoIterator<Item = (String, BackendServer)>) -> Self {
        let domains = domains.into_iter();
        Self(domains.map(|(domain, server)| (domain.to_lowercase(), server)).collect())
    }

    /// Returns whether a domain has a backend of its own, in any spelling.
    #[must_use]
    pub fn names(&self, domain: &DomainName) -> bool {
        self.0
            .keys()
            .any(|listed| DomainName::parse(listed).as_ref() == Some(domain) && listed != WILDCARD_DOMAIN)
    }

    /// Returns the default backend for an address.
    #[must_use]
    pub fn of(&self, address: &Address) -> Option<&BackendServer> {
        let own = address.domain().and_then(|domain| self.0.get(domain));
        own.or_else(|| self.0.get(WILDCARD_DOMAIN))
    }
}

/// Returns the pseudo account id under which passthrough sessions of a user without an account are listed. It matches
/// no real account, because account ids are random.
#[must_use]
pub fn passthrough_account_id(address: &str) -> AccountId {
    let hash = blake3::hash(address.as_bytes());
    let mut id = [0; 16];
    id.copy_from_slice(&hash.as_bytes()[..16]);
    AccountId(id)
}

/// The result of a login at the backend, reported by the process that attempted it in response to
/// [`SaslOutcome::Passthrough`](crate::ports::SaslOutcome::Passthrough).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackendLoginResult {
    /// The backend accepted the login.
    Accepted,
    /// The backend rejected the login.
    Refused,
    /// The backend did not respond.
    NoResponse,
}

impl BackendLoginResult {
    const ALL: [Self; 3] = [Self::Accepted, Self::Refused, Self::NoResponse];

    /// Encodes the result as a message of the SASL exchange.
    #[must_use]
    pub fn message(self) -> &'static [u8] {
        match self {
            Self::Accepted => b"accepted",
            Self::Refused => b"refused",
            Self::NoResponse => b"unanswered",
        }
    }

    /// Decodes such a message.
    #[must_use]
    pub fn read(message: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.message() == message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(name: &str) -> BackendServer {
        BackendServer::parse(name).expect("a name")
    }

    #[test]
    fn backend_is_a_host_without_port() {
        for (text, expected) in [
            (" IMAP.old.Example.org ", Some("imap.old.example.org")),
            ("192.0.2.7", Some("192.0.2.7")),
            ("2001:db8::7", Some("2001:db8::7")),
            ("imap.example.org:993", None),
            ("imap example", None),
            ("", None),
        ] {
            assert_eq!(BackendServer::parse(text).as_ref().map(BackendServer::as_str), expected, "{text}");
        }
    }

    #[test]
    fn account_is_frozen_cut_over_and_rolled_back() {
        let (old, now) = (server("old"), Timestamp(1_000_000));
        let step = |backend: Option<&BackendAssignment>, change, now| {
            BackendAssignment::changed(backend, &change, now)
        };
        assert_eq!(step(None, BackendChange::RollBack, now), Err(Rejection::AccountState));
        let there = step(None, BackendChange::Proxy(old.clone()), now).expect("forwarded");
        assert_eq!(there.active_backend(now), Ok(Some(&old)));
        assert!(step(Some(&there), BackendChange::CutOver, now).is_err(), "the account is not frozen");
        let frozen = step(Some(&there), BackendChange::Freeze(Duration::from_secs(5)), now).expect("held");
        assert!(frozen.active_backend(now).is_err());
        let late = Timestamp(now.0 + 5000);
        assert_eq!(frozen.active_backend(late), Ok(Some(&old)), "the freeze expires");
        assert!(step(Some(&frozen), BackendChange::CutOver, late).is_err());
        let here = step(Some(&frozen), BackendChange::CutOver, now).expect("cut over");
        assert_eq!((here.active_backend(late), here.cut_over_at), (Ok(None), Some(now)));
        let back = step(Some(&here), BackendChange::RollBack, late).expect("rolled back");
        assert_eq!((back.active_backend(late), back.cut_over_at), (Ok(Some(&old)), Some(now)));
    }

    #[test]
    fn exact_domain_overrides_wildcard() {
        let backends = DefaultBackends::new([
            ("Example.org".to_owned(), server("one")),
            ("*".to_owned(), server("other")),
        ]);
        let of = |text| {
            let address = Address::parse(text).expect("an address");
            backends.of(&address).map(BackendServer::as_str)
        };
        assert_eq!(of("anna@example.org"), Some("one"));
        assert_eq!(of("anna@example.net"), Some("other"));
        assert_eq!(of("anna"), Some("other"));
        let address = Address::parse("anna").expect("an address");
        assert_eq!(DefaultBackends::default().of(&address), None);
    }

    #[test]
    fn backend_login_result_round_trips() {
        for result in BackendLoginResult::ALL {
            assert_eq!(BackendLoginResult::read(result.message()), Some(result));
        }
        assert_eq!(BackendLoginResult::read(b""), None);
    }
}
