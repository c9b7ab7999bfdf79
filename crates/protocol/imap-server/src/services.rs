//! State shared by all connections of one proxy.

use std::sync::Arc;

use listener::{Connections, Environment};
use logins::Logins;
use mailstore::AccountId;
use mailstore::ports::Mail;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cache::account_hub::AccountHub;
use crate::cache::last_listed::LastListed;
use crate::cache::recent::RecentClaims;
use crate::cache::view_cache::ViewCache;
use crate::cache::watch_hub::WatchHub;
use crate::metrics::Metrics;
use crate::options::ProxyOptions;

/// The ports, limits and caches. Nothing here is durable: it can all be rebuilt from the storage.
pub(crate) struct Services {
    pub(crate) options: ProxyOptions,
    pub(crate) mail: Arc<dyn Mail>,
    pub(crate) logins: Logins,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) views: ViewCache,
    pub(crate) watches: WatchHub,
    pub(crate) accounts: AccountHub,
    pub(crate) recent_claims: RecentClaims,
    pub(crate) last_listed: LastListed,
    /// The cached account id of `options.public_account`, and when it was looked up.
    pub(crate) public_account: Mutex<Option<(AccountId, Instant)>>,
    /// Owns every task of the proxy: connections, commits in flight, watches.
    pub(crate) connections: Connections,
    pub(crate) metrics: Metrics,
}
