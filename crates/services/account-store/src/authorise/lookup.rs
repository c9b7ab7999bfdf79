//! Looks up the accounts that a decision about a shared mailbox depends on. They may be in any group.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::query::AccountInfo;
use mailstore::sharing::Party;
use mailstore::standing::Standing;
use mailstore::{AccountId, ErrorKind, Rejection, StoreError};
use parking_lot::Mutex;

use crate::store::AccountStore;
use crate::tables;

/// How long an account in a group that another node leads is cached.
const REMOTE_LIFETIME: Duration = Duration::from_secs(5);
/// Maximum number of cached accounts of other nodes.
const REMOTE_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");

/// What a decision on access needs to know about an account.
#[derive(Clone)]
pub(super) struct User {
    pub(super) address: Address,
    /// The account's side of the borders.
    pub(super) party: Party,
    pub(super) standing: Standing,
}

/// The accounts on other nodes, each with the uptime at which it was requested.
pub(crate) struct RemoteUsers(Mutex<LruCache<AccountId, (User, Duration)>>);

impl Default for RemoteUsers {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(REMOTE_MAX)))
    }
}

impl AccountStore {
    /// Returns an account, or `None` if it does not exist. A cached one is used only if it `suffices`.
    pub(super) async fn look_up(
        &self,
        account: AccountId,
        suffices: impl Fn(&User) -> bool,
    ) -> Result<Option<User>, StoreError> {
        if self.replication().leads(self.group_of(account)) {
            match self.read_account(account, tables::account_info).await {
                // The caller must not take a redirect for one that concerns its own account.
                Err(error) if error.kind() == ErrorKind::Transient => {}
                found => return self.user_of(found),
            }
        }
        let now = self.environment().uptime();
        let RemoteUsers(cache) = self.remote_users();
        let cached = cache.lock().get(&account).cloned();
        if let Some((user, _)) =
            cached.filter(|(user, since)| now < *since + REMOTE_LIFETIME && suffices(user))
        {
            return Ok(Some(user));
        }
        let user = self.user_of(self.router()?.account_show(&AccountSelector::Id(account)).await)?;
        if let Some(user) = &user {
            cache.lock().put(account, (user.clone(), now));
        }
        Ok(user)
    }

    fn user_of(&self, found: Result<AccountInfo, StoreError>) -> Result<Option<User>, StoreError> {
        match found {
            Ok(info) => Ok(Some(User {
                party: self.sharing_rules().party(&info.account.address, info.domain_policy.sharing),
                standing: Standing::from(&info),
                address: info.account.address,
            })),
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
