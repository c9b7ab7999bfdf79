//! The trait that external identity sources implement.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use sasl::{IdSearch, IdentityQuery, Secret};

use crate::cache::LookupResult;
use crate::entry::Entry;
use crate::error::IdentityError;

/// What a search for a stable ID has found.
#[derive(Clone)]
pub(crate) struct IdAnswer {
    pub(crate) result: IdSearch<Arc<Entry>>,
    /// The entry that has the ID and an address, if the result is [`IdSearch::Excluded`].
    pub(crate) excluded: Option<Arc<Entry>>,
}

impl From<IdSearch<Arc<Entry>>> for IdAnswer {
    fn from(result: IdSearch<Arc<Entry>>) -> Self {
        Self { result, excluded: None }
    }
}

/// The result of [`Source::recheck_absence`].
pub(crate) enum Absence {
    /// The user is still absent, and this is the result of the query.
    Lasts(LookupResult),
    /// The user may have returned, which only separate requests can show.
    Doubtful,
}

/// An identity source. It has no cache or timeout; the caller provides both.
#[async_trait]
pub(crate) trait Source: Send + Sync + 'static {
    /// Returns the user's entry, or `None` if they do not exist or the query is not permitted for them.
    async fn find(&self, query: &IdentityQuery) -> Result<Option<Entry>, IdentityError>;

    /// Returns the request for the [login names](sasl::IdentitySource::login_names) of an address, if the source can list them.
    fn login_names<'a>(
        &'a self,
        address: &'a Address,
    ) -> Option<BoxFuture<'a, Result<Vec<Address>, IdentityError>>> {
        let _ = address;
        None
    }

    /// Returns the request for the [user with a stable ID](sasl::IdentitySource::find_by_id), if the source can be searched for it.
    fn find_by_id<'a>(
        &'a self,
        id: &'a SourceId,
        former: &'a Address,
    ) -> Option<BoxFuture<'a, Result<IdAnswer, IdentityError>>> {
        let _ = (id, former);
        None
    }

    /// Returns one request that answers a query for mail, and also shows whether the last search for an ID would still find no user.
    /// `excluded` is the [entry](IdAnswer::excluded) that this search has seen.
    fn recheck_absence<'a>(
        &'a self,
        query: &'a IdentityQuery,
        id: &'a SourceId,
        excluded: Option<&'a Entry>,
    ) -> Option<BoxFuture<'a, Result<Absence, IdentityError>>> {
        let _ = (query, id, excluded);
        None
    }

    /// Returns a digest of the users, if each node has its own copy of them.
    fn digest(&self) -> Option<[u8; 32]> {
        None
    }

    /// Reads such a copy again if it has changed.
    async fn reload(&self) {}

    /// Checks a password by binding as the entry's DN. Only LDAP sources support this.
    async fn check(&self, dn: &str, password: &Secret<String>) -> Result<bool, IdentityError> {
        let _ = (dn, password);
        Ok(false)
    }

    /// Keeps firewalls from forgetting an idle connection, and finds out if one has.
    async fn keep_alive(&self) {}
}
