//! The LDAP identity source (RFC 4511).
//!
//! Users are found by search. Passwords are checked by binding as the user, or against a hash attribute.

mod attributes;
mod locks;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry, SearchOptions,
    SearchResult,
};
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use sasl::{IdSearch, IdentityQuery, Secret};
use tls::MailClient;
use tokio::task::JoinSet;

use crate::entry::Entry;
use crate::error::IdentityError;
use crate::pattern::Pattern;
use crate::pool::{Pool, Route, await_resolver};
use crate::source::{Absence, IdAnswer, Source};

/// Result codes of RFC 4511 appendix A.
const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
/// Bind result codes for a wrong password, or for a user who has no password, is locked out or no longer exists.
const REFUSALS: [u32; 6] = [19, 32, 48, 49, 50, 53];

/// The credentials with which a storage node binds to the directory.
#[derive(Debug, Clone)]
pub struct LdapLogin {
    /// The bind DN.
    pub dn: String,
    /// The bind password.
    pub password: Secret<String>,
}

/// Configuration of an LDAP source.
#[derive(Clone)]
pub struct LdapOptions {
    /// The server URLs, tried in order until one responds.
    pub urls: Vec<String>,
    /// Whether `ldap://` connections are upgraded with StartTLS.
    pub start_tls: bool,
    /// Verifies server certificates. If `None`, the system trust store is used.
    pub tls: Option<MailClient>,
    /// The credentials for searches; anonymous if `None`.
    pub login: Option<LdapLogin>,
    /// The search base.
    pub base: String,
    /// The search filter.
    pub filter: Pattern,
    /// The attribute with the address of the account.
    pub address: String,
    /// The attribute with the password hash. If `None`, passwords are checked by binding.
    pub password: Option<String>,
    /// The attribute with the quota.
    pub quota: Option<String>,
    /// The unit of quota values, in bytes.
    pub quota_unit: u64,
    /// The attribute with additional addresses.
    pub aliases: Option<String>,
    /// Maximum number of connections for searches, and separately for password checks.
    pub connections_max: usize,
    /// The attributes with the stable ID, in order of preference.
    pub ids: Vec<String>,
    /// The attribute with the networks from which the user may log in.
    pub networks: Option<String>,
    /// The time limit of a request, which the servers share.
    pub timeout: Duration,
}

/// An LDAP identity source.
pub(crate) struct LdapSource {
    options: LdapOptions,
    /// Connections bound with the search credentials.
    searching: Pool<Connection>,
    /// Connections for binding as users.
    checking: Pool<Connection>,
}

/// A connection, with the task that reads from it.
struct Connection {
    ldap: Ldap,
    _reader: JoinSet<()>,
}

impl LdapSource {
    pub(crate) fn new(options: LdapOptions) -> Self {
        let pool = || Pool::new(options.urls.len(), options.connections_max, options.timeout);
        Self { searching: pool(), checking: pool(), options }
    }

    /// Returns the connection of a route. A new one binds with `login`.
    async fn connect(
        &self,
        route: Route<Connection>,
        login: Option<&LdapLogin>,
    ) -> Result<Connection, IdentityError> {
        let url = match route {
            Route::Idle(connection) => return Ok(connection),
            Route::New(server) => self.options.urls.get(server).ok_or(IdentityError::NoServer)?,
        };
        if let Some(host) = host_name(url) {
            await_resolver(host).await;
        }
        let mut settings = LdapConnSettings::new().set_starttls(self.options.start_tls);
        if let Some(tls) = &self.options.tls {
            settings = settings.set_config(tls.config());
        }
        let (reader, mut ldap) = LdapConnAsync::with_settings(settings, url).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            // Pending requests fail with their own error.
            if let Err(error) = reader.drive().await {
                tracing::debug!(%error, "LDAP connection closed");
            }
        });
        if let Some(login) = login {
            ldap.simple_bind(&login.dn, login.password.expose()).await?.success()?;
        }
        Ok(Connection { ldap, _reader: tasks })
    }

    /// Returns the entries that a filter finds, and whether those are all.
    async fn search(
        &self,
        route: Route<Connection>,
        filter: &str,
        entries_max: u16,
    ) -> Result<(Connection, (Vec<SearchEntry>, bool)), IdentityError> {
        let options = &self.options;
        let mut connection = self.connect(route, options.login.as_ref()).await?;
        let found = connection
            .ldap
            .with_search_options(SearchOptions::new().sizelimit(entries_max.into()))
            .search(&options.base, Scope::Subtree, filter, attributes::wanted(options));
        let SearchResult(entries, result) = found.await?;
        if ![SUCCESS, SIZE_LIMIT_EXCEEDED].contains(&result.rc) {
            return Err(LdapError::from(result).into());
        }
        Ok((connection, (entries.into_iter().map(SearchEntry::construct).collect(), result.rc == SUCCESS)))
    }

    /// Returns the entries that a filter finds for a query, and whether those are all.
    async fn search_for(
        &self,
        query: &IdentityQuery,
        filter: &str,
    ) -> Result<(Vec<SearchEntry>, bool), IdentityError> {
        let entries_max = Entry::read_max(query);
        self.searching.run(|route| Box::pin(self.search(route, filter, entries_max))).await
    }

    /// Returns the result of a query whose filter has found these entries.
    fn result_of(
        &self,
        query: &IdentityQuery,
        found: &[SearchEntry],
        is_complete: bool,
    ) -> Result<Option<Entry>, IdentityError> {
        let entries: Vec<_> =
            found.iter().filter_map(|found| attributes::entry(found, &self.options)).collect();
        let has_more = !is_complete || (found.len() > 1 && entries.len() < found.len());
        Entry::of_all(entries, has_more, query)
    }

    /// Searches for an ID, and confirms the entry with the ordinary filter, which may exclude users who have left.
    async fn search_id(&self, id: &SourceId, former: &Address) -> Result<IdAnswer, IdentityError> {
        let filter = id_filter(id);
        let (found, _) = self.searching.run(|route| Box::pin(self.search(route, &filter, 2))).await?;
        let entry = match found.as_slice() {
            [] => return Ok(IdSearch::Absent.into()),
            [only] => attributes::entry(only, &self.options),
            _ => return Err(IdentityError::Ambiguous),
        };
        if let Some(address) = entry.as_ref().and_then(|entry| entry.address_under(former))
            && let Some(user) = self.find(&IdentityQuery::for_mail(address)).await?
            && user.id.as_ref() == Some(id)
        {
            return Ok(IdSearch::Found(Arc::new(user)).into());
        }
        Ok(IdAnswer { result: IdSearch::Excluded, excluded: entry.map(Arc::new) })
    }

    /// Returns the filter that finds whom the query finds, and also the entry with an ID, unless the ordinary filter still excludes
    /// that under the same address.
    fn absence_filter(&self, query: &IdentityQuery, id: &SourceId, excluded: Option<&Entry>) -> String {
        // The setting may be a single comparison without parentheses.
        let ordinary = |query: &IdentityQuery| match self.options.filter.filter(query) {
            filter if filter.starts_with('(') => filter,
            comparison => format!("({comparison})"),
        };
        let mut returned = id_filter(id);
        if let Some(entry) = excluded {
            let attribute = &self.options.address;
            let value = ldap3::ldap_escape(entry.address.as_str());
            let address = entry.address_under(&query.name);
            let included =
                address.map(|address| ordinary(&IdentityQuery::for_mail(address))).unwrap_or_default();
            returned = format!("(&{returned}(|{included}(!({attribute}={value}))))");
        }
        format!("(|{}{returned})", ordinary(query))
    }

    async fn search_absent(
        &self,
        query: &IdentityQuery,
        id: &SourceId,
        excluded: Option<&Entry>,
    ) -> Result<Absence, IdentityError> {
        let filter = self.absence_filter(query, id, excluded);
        let (found, is_complete) = self.search_for(query, &filter).await?;
        // A result does not say which part of the filter has found an entry, but only the query's can have found another ID.
        let (others, own): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|found| attributes::has_other_id(found, id));
        if !is_complete || own.iter().any(|found| attributes::entry(found, &self.options).is_some()) {
            return Ok(Absence::Doubtful);
        }
        Ok(Absence::Lasts(self.result_of(query, &others, is_complete)?.map(Arc::new)))
    }

    /// Returns the connection of a route once its server has responded on it.
    async fn probe(&self, route: Route<Connection>) -> Result<(Connection, ()), IdentityError> {
        ping(self.connect(route, None).await?).await
    }
}

#[async_trait]
impl Source for LdapSource {
    async fn keep_alive(&self) {
        for pool in [&self.searching, &self.checking] {
            pool.keep_alive(|connection| Box::pin(ping(connection))).await;
        }
    }

    async fn find(&self, query: &IdentityQuery) -> Result<Option<Entry>, IdentityError> {
        let filter = self.options.filter.filter(query);
        let (found, is_complete) = self.search_for(query, &filter).await?;
        self.result_of(query, &found, is_complete)
    }

    fn find_by_id<'a>(
        &'a self,
        id: &'a SourceId,
        former: &'a Address,
    ) -> Option<BoxFuture<'a, Result<IdAnswer, IdentityError>>> {
        // This also keeps a stored name that is no attribute out of the filter.
        if !self.options.ids.contains(&id.kind) {
            return None;
        }
        Some(Box::pin(self.search_id(id, former)))
    }

    fn recheck_absence<'a>(
        &'a self,
        query: &'a IdentityQuery,
        id: &'a SourceId,
        excluded: Option<&'a Entry>,
    ) -> Option<BoxFuture<'a, Result<Absence, IdentityError>>> {
        debug_assert!(self.options.ids.contains(&id.kind), "this source has searched for the ID before");
        Some(Box::pin(self.search_absent(query, id, excluded)))
    }

    async fn check(&self, dn: &str, password: &Secret<String>) -> Result<bool, IdentityError> {
        // RFC 4513 §5.1.2: an empty password would succeed as an unauthenticated bind.
        if password.expose().is_empty() {
            return Ok(false);
        }
        // A directory counts each refused bind towards its lockout.
        self.checking
            .run_once(
                |route| Box::pin(self.probe(route)),
                |connection| Box::pin(bind(connection, dn, password)),
            )
            .await
    }
}

/// RFC 4515 §3 allows any octet to be escaped, and Active Directory's IDs are binary.
fn id_filter(id: &SourceId) -> String {
    let octets: Vec<_> = id.value.iter().map(|octet| format!("\\{octet:02x}")).collect();
    format!("({}={})", id.kind, octets.concat())
}

async fn bind(
    mut connection: Connection,
    dn: &str,
    password: &Secret<String>,
) -> Result<(Connection, bool), IdentityError> {
    let result = connection.ldap.simple_bind(dn, password.expose()).await?;
    Ok((connection, verdict(result)?))
}

/// Reads the root entry without attributes. A refusal shows that the server responds, too.
async fn ping(mut connection: Connection) -> Result<(Connection, ()), IdentityError> {
    connection.ldap.search("", Scope::Base, "(objectClass=*)", ["1.1"]).await?;
    Ok((connection, ()))
}

/// Maps a bind result to a password verdict. Most result codes are errors that imply nothing about the password.
fn verdict(result: LdapResult) -> Result<bool, IdentityError> {
    match result.rc {
        SUCCESS => Ok(true),
        code if REFUSALS.contains(&code) => Ok(false),
        _ => Err(LdapError::from(result).into()),
    }
}

/// Returns the host of a URL, unless it is a socket or an IPv6 address.
fn host_name(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("ldap://").or(url.strip_prefix("ldaps://"))?;
    rest.split([':', '/']).next().filter(|host| !host.is_empty() && !host.starts_with('['))
}

#[cfg(test)]
mod tests;
