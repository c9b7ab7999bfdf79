//! The trait that external identity sources implement.

use async_trait::async_trait;
use futures::future::BoxFuture;
use mailstore::address::Address;
use sasl::{IdentityQuery, Secret};

use crate::entry::Entry;
use crate::error::IdentityError;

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

    /// Checks a password by binding as the entry's DN. Only LDAP sources support this.
    async fn check(&self, dn: &str, password: &Secret<String>) -> Result<bool, IdentityError> {
        let _ = (dn, password);
        Ok(false)
    }

    /// Keeps firewalls from forgetting an idle connection, and finds out if one has.
    async fn keep_alive(&self) {}
}
