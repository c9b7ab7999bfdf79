//! Admission control: connection limits in total and per address.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use mailstore::AccountId;
use mailstore::network::subscriber;
use parking_lot::Mutex;

use crate::client::{Client, Networks};
use crate::limit::Limit;

/// Connection limits.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// Maximum number of connections.
    pub total_max: usize,
    /// Maximum number of unauthenticated connections per address.
    pub before_login_per_peer_max: usize,
    /// Maximum number of unauthenticated connections per shared address; never lower than the limit for an unshared one.
    pub before_login_per_shared_peer_max: usize,
    /// Maximum number of sessions per account and unshared address.
    pub per_account_and_peer_max: usize,
    /// Networks that get special treatment.
    pub networks: Networks,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            total_max: 100_000,
            before_login_per_peer_max: 100,
            before_login_per_shared_peer_max: 5_000,
            per_account_and_peer_max: 40,
            networks: Networks::default(),
        }
    }
}

/// Counts connections against their limits. Authenticated connections are never limited by address alone, because a
/// whole office or a webmail server may share one (docs/internals/client-expectations.md, 14).
#[derive(Default)]
pub struct Admission {
    limits: ConnectionLimits,
    total: Arc<Mutex<Counters<()>>>,
    before_login: Arc<Mutex<Counters<IpAddr>>>,
    logged_in: Arc<Mutex<Counters<(AccountId, IpAddr)>>>,
}

type Counters<K> = HashMap<K, usize>;

/// A permit that counts against a limit until it is dropped.
pub struct AdmissionPermit {
    release: Option<Box<dyn FnOnce() + Send + Sync>>,
}

impl Admission {
    /// Creates the counters, all at zero.
    #[must_use]
    pub fn new(limits: ConnectionLimits) -> Self {
        Self { limits, total: Arc::default(), before_login: Arc::default(), logged_in: Arc::default() }
    }

    /// Returns the networks that get special treatment.
    #[must_use]
    pub fn networks(&self) -> &Networks {
        &self.limits.networks
    }

    /// Admits a new connection. Returns `None` if there are too many.
    #[must_use]
    pub fn connect(&self) -> Option<AdmissionPermit> {
        take(&self.total, (), self.limits.total_max)
    }

    /// Returns the number of open connections.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.total.lock().get(&()).copied().unwrap_or_default()
    }

    /// Admits an unauthenticated connection. With IPv6, every machine in an office has its own address, and an attacker
    /// can use a new one for each attempt, so the client's network is also counted, as a shared address.
    ///
    /// # Errors
    ///
    /// Returns the limit that would be exceeded.
    pub fn before_login(&self, client: &Client) -> Result<AdmissionPermit, Limit> {
        let per_address_max = self.limits.before_login_per_peer_max;
        let shared_max = self.limits.before_login_per_shared_peer_max.max(per_address_max);
        let shared = subscriber(client.address);
        let shared = (client.is_shared || shared != client.address)
            .then(|| take(&self.before_login, shared, shared_max).ok_or(Limit::ConnectionsBeforeLoginShared))
            .transpose()?;
        if client.is_shared {
            return shared.ok_or(Limit::ConnectionsBeforeLoginShared);
        }
        let per_address = take(&self.before_login, client.address, per_address_max);
        let per_address = per_address.ok_or(Limit::ConnectionsBeforeLogin)?;
        Ok(AdmissionPermit { release: Some(Box::new(move || drop((per_address, shared)))) })
    }

    /// Admits a session. For a shared address, only the storage's per-account session limit applies.
    #[must_use]
    pub fn log_in(&self, account: AccountId, client: &Client) -> Option<AdmissionPermit> {
        let max = if client.is_shared { usize::MAX } else { self.limits.per_account_and_peer_max };
        take(&self.logged_in, (account, client.address), max)
    }
}

fn take<K>(counters: &Arc<Mutex<Counters<K>>>, key: K, limit: usize) -> Option<AdmissionPermit>
where
    K: Eq + Hash + Copy + Send + Sync + 'static,
{
    let mut counts = counters.lock();
    let count = counts.entry(key).or_default();
    if *count >= limit {
        return None;
    }
    *count += 1;
    drop(counts);
    let counters = Arc::clone(counters);
    Some(AdmissionPermit { release: Some(Box::new(move || release_count(&counters, &key))) })
}

fn release_count<K: Eq + Hash>(counters: &Mutex<Counters<K>>, key: &K) {
    let mut counts = counters.lock();
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        if let Some(release) = self.release.take() {
            release();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admission(limits: ConnectionLimits) -> Admission {
        let networks = Networks { shared: vec!["192.0.2.0/24".parse().unwrap()], ..Networks::default() };
        Admission::new(ConnectionLimits { networks, ..limits })
    }

    fn client(admission: &Admission, address: &str) -> Client {
        admission.networks().client(address.parse().unwrap())
    }

    #[test]
    fn permits_are_bounded_and_released() {
        let admission = admission(ConnectionLimits {
            total_max: 3,
            before_login_per_peer_max: 1,
            per_account_and_peer_max: 2,
            ..ConnectionLimits::default()
        });
        let one = client(&admission, "198.51.100.1");
        let permit = admission.before_login(&one);
        assert!(permit.is_ok());
        assert_eq!(admission.before_login(&one).err(), Some(Limit::ConnectionsBeforeLogin));
        assert!(admission.before_login(&client(&admission, "198.51.100.2")).is_ok());
        drop(permit);
        assert!(admission.before_login(&one).is_ok());
        let connections: Vec<_> = (0..4).map_while(|_| admission.connect()).collect();
        assert_eq!(connections.len(), 3);
        drop(connections);
        assert!(admission.connect().is_some());
    }

    #[test]
    fn shared_address_has_its_own_limits() {
        let admission = admission(ConnectionLimits {
            before_login_per_peer_max: 2,
            before_login_per_shared_peer_max: 10,
            per_account_and_peer_max: 1,
            ..ConnectionLimits::default()
        });
        let permits = |address| {
            let client = client(&admission, address);
            let permits: Vec<_> = (0..20).map_while(|_| admission.before_login(&client).ok()).collect();
            let account = AccountId([1; 16]);
            let sessions: Vec<_> = (0..20).map_while(|_| admission.log_in(account, &client)).collect();
            (permits.len(), sessions.len())
        };
        assert_eq!(permits("198.51.100.1"), (2, 1));
        assert_eq!(permits("192.0.2.1"), (10, 20));
    }
}
