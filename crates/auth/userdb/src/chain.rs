//! An ordered chain of identity sources.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::login_method::LoginMethod;
use mailstore::source_key::SourceId;
use opentelemetry::metrics::Meter;
use sasl::{
    AuthError, IdSearch, IdentityQuery, IdentitySource, KnownUser, PasswordLocation, Secret, StoredAccounts,
    Verifiers,
};

use crate::cache::LookupResult;
use crate::client::{SourceClient, SourceLimits};
use crate::error::IdentityError;
use crate::ldap::{LdapOptions, LdapSource};
use crate::passwd_file::PasswdFile;
use crate::pool::KEEPALIVE_INTERVAL;
use crate::source::Source;
use crate::sql::{SqlOptions, SqlSource};

/// Interval at which a passwd-file is checked for changes without a lookup, so that an idle node's digest is current.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The configuration of one source in the chain.
pub enum SourceOptions {
    /// The stored accounts that have their own password.
    Accounts,
    /// An LDAP directory.
    Ldap(Box<LdapOptions>),
    /// An SQL database.
    Sql(Box<SqlOptions>),
    /// A Dovecot passwd-file, and the domain for its users that have none.
    PasswdFile(PathBuf, Option<Arc<str>>),
}

/// A site's identity sources, in order.
pub struct IdentitySources {
    ranked: Vec<ChainEntry>,
    default_scheme: String,
}

enum ChainEntry {
    Accounts,
    Other(Box<SourceClient>),
}

impl IdentitySources {
    /// Creates sources that are queried in this order, each within the given limits. `default_scheme` applies to hashes
    /// without a scheme prefix, and `key` must be random. Must be called within a Tokio runtime; does not connect yet.
    pub fn new(
        ranked: Vec<SourceOptions>,
        client: &SourceLimits,
        default_scheme: &str,
        key: &Secret<[u8; 32]>,
    ) -> Result<Self, IdentityError> {
        let external = |name, source: Box<dyn Source>| {
            ChainEntry::Other(Box::new(SourceClient::new(name, source, client.clone(), key.clone())))
        };
        let ranked = ranked.into_iter().map(|source| {
            Ok::<_, IdentityError>(match source {
                SourceOptions::Accounts => ChainEntry::Accounts,
                SourceOptions::Ldap(options) => external("ldap", Box::new(LdapSource::new(*options))),
                SourceOptions::Sql(options) => external("sql", Box::new(SqlSource::new(*options)?)),
                SourceOptions::PasswdFile(path, domain) => {
                    external("passwd-file", Box::new(PasswdFile::new(path, domain)))
                }
            })
        });
        Ok(Self { ranked: ranked.collect::<Result<_, _>>()?, default_scheme: default_scheme.to_owned() })
    }

    /// Registers the sources' metrics with this meter.
    pub fn measure(&self, meter: &Meter) {
        for client in self.others() {
            client.measure(meter);
        }
    }

    /// Keeps the connections to the sources alive, and the passwd-file current. Never returns.
    pub async fn run_keepalive(&self) {
        tokio::join!(self.keep_connections(), self.keep_reloading());
    }

    async fn keep_connections(&self) {
        loop {
            tokio::time::sleep(KEEPALIVE_INTERVAL).await;
            futures::future::join_all(self.others().map(SourceClient::keep_alive)).await;
        }
    }

    async fn keep_reloading(&self) {
        loop {
            futures::future::join_all(self.others().map(SourceClient::reload)).await;
            tokio::time::sleep(RELOAD_INTERVAL).await;
        }
    }

    /// Returns a digest of the passwd-file, once one has been read.
    pub fn passwd_file_digest(&self) -> Option<[u8; 32]> {
        self.others().find_map(SourceClient::digest)
    }

    /// Queries every external source, without stopping at the first match, and returns their names and results.
    /// It bypasses the cache, which would hide an outage.
    pub async fn answers(
        &self,
        query: &IdentityQuery,
    ) -> Vec<(&'static str, Result<Option<KnownUser>, AuthError>)> {
        let mut answers = Vec::new();
        for client in self.others() {
            let found = client.find_uncached(query).await;
            answers.push((client.name(), self.user(client, query, found)));
        }
        answers
    }

    fn others(&self) -> impl Iterator<Item = &SourceClient> {
        self.ranked.iter().filter_map(|ranked| match ranked {
            ChainEntry::Accounts => None,
            ChainEntry::Other(client) => Some(&**client),
        })
    }

    async fn find(
        &self,
        client: &SourceClient,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        let owner = account.and_then(|account| account.credentials.source_link()?.findings().id.clone());
        let found = match owner {
            Some(id) if query.is_for_mail() && !query.bypasses_cache => {
                Box::pin(client.find_with_owner(query, &id)).await
            }
            Some(_) | None => client.find(query).await,
        };
        self.user(client, query, found)
    }

    fn user(
        &self,
        client: &SourceClient,
        query: &IdentityQuery,
        found: Result<LookupResult, IdentityError>,
    ) -> Result<Option<KnownUser>, AuthError> {
        let found = found.map_err(|error| unavailable(client, &error))?;
        let user = found.map(|entry| entry.user(query, &self.default_scheme));
        user.transpose()
    }
}

fn unavailable(client: &SourceClient, error: &IdentityError) -> AuthError {
    AuthError::SourceUnavailable { detail: format!("{}: {}", client.name(), error.detail()) }
}

/// Returns whether an account has its own password.
fn has_password(user: &KnownUser) -> bool {
    match &user.password_at {
        PasswordLocation::Local(Verifiers { password, scram }) => password.is_some() || scram.is_some(),
        PasswordLocation::Source => false,
    }
}

#[async_trait]
impl IdentitySource for IdentitySources {
    async fn look_up(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        for ranked in &self.ranked {
            let known = match ranked {
                ChainEntry::Accounts => {
                    let has_no_login =
                        account.is_some_and(|own| own.credentials.login_method() == LoginMethod::MembersOnly);
                    let stored = StoredAccounts.look_up(query, account).await?;
                    stored.filter(|user| has_no_login || has_password(user))
                }
                ChainEntry::Other(client) => self.find(client, query, account).await?,
            };
            if known.is_some() {
                return Ok(known);
            }
        }
        // A local account without a main password may still have app passwords.
        let own = account.filter(|account| account.credentials.source_link().is_none());
        if self.ranked.iter().any(|ranked| matches!(ranked, ChainEntry::Accounts)) {
            StoredAccounts.look_up(query, own).await
        } else {
            Ok(None)
        }
    }

    async fn login_names(&self, address: &Address) -> Result<Vec<Address>, AuthError> {
        let mut names = Vec::new();
        for client in self.others() {
            let listed = client.login_names(address).await;
            names.extend(listed.map_err(|error| unavailable(client, &error))?);
        }
        Ok(names)
    }

    async fn find_by_id(&self, id: &SourceId, former: &Address) -> Result<IdSearch, AuthError> {
        for client in self.others() {
            match client.find_by_id(id, former).await.map_err(|error| unavailable(client, &error))? {
                IdSearch::Found(entry) => {
                    let user = entry.user(&IdentityQuery::for_mail(former.clone()), &self.default_scheme)?;
                    return Ok(user
                        .profile
                        .map_or(IdSearch::Excluded, |user| IdSearch::Found(Box::new(user))));
                }
                IdSearch::Excluded => return Ok(IdSearch::Excluded),
                IdSearch::Absent => return Ok(IdSearch::Absent),
                IdSearch::Unsupported => {}
            }
        }
        Ok(IdSearch::Unsupported)
    }

    async fn check(&self, query: &IdentityQuery, password: &Secret<String>) -> Result<bool, AuthError> {
        for client in self.others() {
            let checked = client.check(query, password).await;
            if let Some(is_right) = checked.map_err(|error| unavailable(client, &error))? {
                return Ok(is_right);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use mailstore::AccountId;
    use mailstore::account::{AccountState, Credentials, QuotaLimits, QuotaUsage};
    use mailstore::ids::{ModSeq, UidValidity};
    use mailstore::login_method::SourceLink;
    use mailstore::time::Timestamp;

    use super::*;
    use crate::testing::{Act, HASH, Script, imap, options};

    fn sources(scripts: &[&Script], with_accounts: bool) -> IdentitySources {
        let lines = scripts.iter().map(|script| {
            let source = Box::new((*script).clone());
            ChainEntry::Other(Box::new(SourceClient::new("ldap", source, options(), Secret::new([7; 32]))))
        });
        let accounts = with_accounts.then_some(ChainEntry::Accounts);
        IdentitySources {
            ranked: accounts.into_iter().chain(lines).collect(),
            default_scheme: "CRYPT".to_owned(),
        }
    }

    fn account(credentials: Credentials) -> Account {
        Account {
            marks: mailstore::border::AccountMarks::default(),
            id: AccountId([1; 16]),
            address: imap("ann@example.org").name,
            state: AccountState::Active,
            credentials,
            credentials_version: 1,
            limits: QuotaLimits::default(),
            usage: QuotaUsage::default(),
            created: Timestamp(1),
            modseq: ModSeq::ZERO,
            uid_validity: UidValidity::MIN,
            backend: None,
            restoration: None,
        }
    }

    /// Returns the address from the first source that has the user.
    async fn known(
        sources: &IdentitySources,
        account: Option<&Account>,
    ) -> Result<Option<String>, AuthError> {
        let user = sources.look_up(&imap("ann"), account).await?;
        Ok(user.map(|user| user.profile.map_or_else(String::new, |profile| profile.address.to_string())))
    }

    #[tokio::test(start_paused = true)]
    async fn first_source_with_user_decides() {
        let (first, second) = (Script::default(), Script::default());
        first.then(Act::Unknown).then(Act::Know("a@example.org"));
        second.then(Act::Know("b@example.org"));
        let both = sources(&[&first, &second], false);
        assert_eq!(known(&both, None).await.expect("answers"), Some("b@example.org".to_owned()));
        assert_eq!(known(&both, None).await.expect("answers"), Some("a@example.org".to_owned()));
        assert_eq!(second.lookups(), 1);
    }

    #[tokio::test]
    async fn locked_user_gets_mail_but_no_login_from_any_source() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for marker in ["*", "!", "NULL", &format!("!{HASH}")] {
            std::fs::write(file.path(), format!("ann:{marker}\n")).expect("written");
            let later = Script::default();
            later.then(Act::Know("ann@example.org"));
            let mut chain = sources(&[&later], false);
            let source = Box::new(PasswdFile::new(file.path().to_owned(), None));
            let client = SourceClient::new("passwd-file", source, options(), Secret::new([7; 32]));
            chain.ranked.insert(0, ChainEntry::Other(Box::new(client)));
            chain.default_scheme = "PLAIN".to_owned();
            let user = chain.look_up(&imap("ann"), None).await.unwrap().unwrap();
            assert!(!has_password(&user), "{marker}");
            assert!(user.profile.unwrap().restrictions.locked_by.is_some(), "{marker}");
            let mail = IdentityQuery::for_mail(imap("ann").name);
            assert!(chain.look_up(&mail, None).await.expect("an answer").is_some());
            assert_eq!(later.lookups(), 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn leaver_costs_one_request_for_each_ttl_and_their_return_shows_within_it() {
        let script = Script::default();
        let sources = sources(&[&script], true);
        let id = SourceId { kind: "uuid".to_owned(), value: vec![1] };
        let link = SourceLink::default().with_findings(|findings| findings.id = Some(id.clone()));
        let leaver = account(link.into());
        let mail = IdentityQuery::for_mail(leaver.address.clone());
        let deliver = async || {
            assert!(sources.look_up(&mail, Some(&leaver)).await?.is_none());
            sources.find_by_id(&id, &mail.name).await
        };
        for period in 0..200 {
            for _ in 0..3 {
                assert!(matches!(deliver().await, Ok(IdSearch::Absent)));
            }
            assert_eq!(
                script.lookups(),
                period + 2,
                "only the first search for the ID is a request of its own"
            );
            tokio::time::advance(options().mail_ttl).await;
        }
        script.then(Act::Fail);
        assert!(deliver().await.is_err(), "an outdated absence is no answer");

        script.then(Act::Know("new@example.org")).then(Act::Unknown).then(Act::Know("new@example.org"));
        assert!(matches!(deliver().await, Ok(IdSearch::Found(_))));
    }

    /// The unavailable source might have the user, with a different password.
    #[tokio::test(start_paused = true)]
    async fn unavailable_source_stops_the_chain() {
        let (first, second) = (Script::default(), Script::default());
        first.then(Act::Fail);
        second.then(Act::Know("b@example.org"));
        let both = sources(&[&first, &second], false);
        let refused = known(&both, None).await.expect_err("unavailable");
        assert!(refused.is_retryable());
        assert_eq!(second.lookups(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn account_with_own_password_needs_no_source() {
        let script = Script::default();
        script.then(Act::Know("ann@example.org"));
        let sources = sources(&[&script], true);
        let own = account(Verifiers::import(HASH).expect("a hash").encode());
        assert_eq!(known(&sources, Some(&own)).await.expect("an answer"), Some(String::new()));
        let shared = account(LoginMethod::MembersOnly.into());
        assert_eq!(known(&sources, Some(&shared)).await.expect("an answer"), Some(String::new()));
        assert_eq!(script.lookups(), 0);
        let made = account(SourceLink::default().into());
        let address = Some("ann@example.org".to_owned());
        assert_eq!(known(&sources, Some(&made)).await.expect("an answer"), address);
        assert_eq!(known(&sources, Some(&made)).await.expect("an answer"), None, "the user was removed");
        let open = account(Credentials::default());
        assert_eq!(known(&sources, Some(&open)).await.expect("an answer"), Some(String::new()));
    }

    #[tokio::test(start_paused = true)]
    async fn source_that_has_user_checks_password() {
        let (first, second) = (Script::default(), Script::default());
        first.then(Act::Unknown);
        second.then(Act::Know("b@example.org"));
        let both = sources(&[&first, &second], false);
        assert!(known(&both, None).await.expect("answers").is_some());
        let check = async |password: &str| both.check(&imap("ann"), &Secret::new(password.to_owned())).await;
        assert!(check("right").await.expect("an answer"));
        assert!(!check("wrong").await.expect("an answer"));
        assert_eq!((first.lookups(), second.lookups()), (1, 1), "the lookup results are reused");
    }

    #[tokio::test]
    async fn every_source_reports_its_own_result() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("users");
        std::fs::write(&file, format!("ann:{HASH}\n")).expect("written");
        let missing = SourceOptions::PasswdFile(directory.path().join("none"), None);
        let ranked = vec![
            SourceOptions::Accounts,
            missing,
            SourceOptions::PasswdFile(file, Some("example.org".into())),
        ];
        let sources =
            IdentitySources::new(ranked, &options(), "CRYPT", &Secret::new([7; 32])).expect("sources");
        let answers = sources.answers(&imap("ann@example.org")).await;
        assert_eq!(answers.len(), 2);
        assert!(answers[0].1.is_err());
        assert!(answers[1].1.as_ref().is_ok_and(Option::is_some));
    }
}
