//! The SQL identity source, which looks users up with a configured query.

mod connection;
mod values;

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use sasl::{IdentityQuery, Secret};

use crate::entry::{Entry, StoredPassword};
use crate::error::IdentityError;
use crate::fields::Field;
use crate::pool::{Pool, Route};
use crate::source::Source;
use crate::statement::Statement;
use connection::{Connection, Server};
use values::{Row, Value};

/// Configuration of an SQL source.
#[derive(Debug, Clone)]
pub struct SqlOptions {
    /// The database URL.
    pub url: String,
    /// The password, if the URL has none.
    pub password: Option<Secret<String>>,
    /// Whether a remote server must present a valid certificate.
    pub tls: bool,
    /// A file of CA certificates to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// The user lookup query.
    pub query: Statement,
    /// Maximum number of connections.
    pub connections_max: u32,
    /// Further servers, as `host` or `host:port`.
    pub fallback_hosts: Vec<String>,
    /// The time limit of a lookup, which the servers share.
    pub timeout: Duration,
}

/// An SQL identity source.
pub(crate) struct SqlSource {
    servers: Vec<Server>,
    pool: Pool<Connection>,
    query: Statement,
}

impl SqlSource {
    /// Creates a source that connects lazily.
    ///
    /// # Errors
    /// Fails if the URL or a fallback host is invalid.
    pub(crate) fn new(options: SqlOptions) -> Result<Self, IdentityError> {
        let hosts =
            std::iter::once(None).chain(options.fallback_hosts.iter().map(|host| Some(host.as_str())));
        let servers: Vec<Server> = hosts.map(|host| Server::new(&options, host)).collect::<Result<_, _>>()?;
        Ok(Self {
            pool: Pool::new(servers.len(), options.connections_max as usize, options.timeout),
            servers,
            query: options.query,
        })
    }

    async fn select(
        &self,
        route: Route<Connection>,
        identity: &IdentityQuery,
    ) -> Result<(Connection, Vec<Row>), IdentityError> {
        let mut connection = match route {
            Route::Idle(connection) => connection,
            Route::New(server) => self.servers.get(server).ok_or(IdentityError::NoServer)?.connect().await?,
        };
        match connection.select(&self.query, identity).await {
            // No user can have a name that the database cannot represent.
            Err(error) if !identity.name.as_str().is_ascii() && connection::is_charset_error(&error) => {
                Ok((connection, Vec::new()))
            }
            rows => Ok((connection, rows?)),
        }
    }
}

#[async_trait]
impl Source for SqlSource {
    async fn keep_alive(&self) {
        self.pool.keep_alive(|connection| Box::pin(connection.ping())).await;
    }

    async fn find(&self, identity: &IdentityQuery) -> Result<Option<Entry>, IdentityError> {
        let rows = self.pool.run(|route| Box::pin(self.select(route, identity))).await?;
        Entry::of_all(rows.iter().map(entry).collect::<Result<_, _>>()?, false, identity)
    }
}

/// Converts a row to an entry. Of two columns with the same meaning, the first wins.
fn entry(row: &Row) -> Result<Entry, IdentityError> {
    let mut entry = Entry::new(String::new(), StoredPassword::None, Vec::new());
    for (name, value) in row.iter().rev() {
        match (Field::named(name), value) {
            (_, Value::Null) => {}
            (_, Value::Text(hash)) if name == "password" => {
                if !hash.is_empty() {
                    entry.password = StoredPassword::Hash(Secret::new(hash.clone()));
                }
            }
            (Field::User, _) if name != "user" => entry.restrictions.ignored.push(name.clone()),
            (Field::Lock, Value::Text(text)) if is_false(text) => {}
            (_, Value::Text(text)) => entry = entry.with_field("sql", name, text.trim()),
            (Field::User | Field::Quota | Field::Aliases | Field::StableId, Value::Unsupported) => {
                return Err(IdentityError::ColumnType(name.clone()));
            }
            // An unreadable restriction forbids logins, and does not hold up mail.
            (_, Value::Unsupported) => entry = entry.with_field("sql", name, ""),
        }
    }
    // The database's collation may match a name that is not identical to the requested one. The returned name is
    // authoritative.
    if entry.address.is_empty() { Err(IdentityError::MissingField("user".to_owned())) } else { Ok(entry) }
}

fn is_false(text: &str) -> bool {
    ["0", "f", "false", "n", "no"].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use sqlx::{AssertSqlSafe, SqlitePool};

    use super::connection::is_this_machine;
    use super::*;
    use crate::testing::{HASH, imap};

    fn source(url: &str, query: &str) -> Result<SqlSource, IdentityError> {
        SqlSource::new(SqlOptions {
            url: url.to_owned(),
            password: None,
            tls: true,
            ca_file: None,
            query: query.parse().expect("a query"),
            connections_max: 2,
            fallback_hosts: Vec::new(),
            timeout: Duration::from_secs(60),
        })
    }

    /// Creates a PostfixAdmin-style database with iRedMail-style service columns.
    async fn database(path: &Path) -> String {
        let url = format!("sqlite:{}", path.display());
        let pool = SqlitePool::connect(&format!("{url}?mode=rwc")).await.expect("a database");
        let user = format!("INSERT INTO mailbox VALUES ('ann@example.org', '{HASH}', 1024, 1, 0)");
        for statement in [
            "CREATE TABLE mailbox (username TEXT, password TEXT, quota INTEGER, enableimap INTEGER, enablelmtp INTEGER)",
            &user,
            "INSERT INTO mailbox VALUES ('bob@example.org', NULL, 0, 1, 1)",
        ] {
            let statement = sqlx::query(AssertSqlSafe(statement.to_owned()));
            statement.execute(&pool).await.expect("executed");
        }
        pool.close().await;
        url
    }

    const QUERY: &str = "SELECT username AS user, password, quota * 1048576 AS quota \
        FROM mailbox WHERE username = '%u' AND enable%Ls = 1";

    #[tokio::test]
    async fn query_finds_users() {
        let directory = tempfile::tempdir().expect("a directory");
        let url = database(&directory.path().join("users.db")).await;
        let source = source(&url, QUERY).expect("a source");
        let ann = source.find(&imap("ann@example.org")).await.expect("an answer");
        let ann = ann.expect("the user");
        assert_eq!((ann.address.as_str(), ann.quota_bytes), ("ann@example.org", Some(1 << 30)));
        assert!(matches!(&ann.password, StoredPassword::Hash(hash) if hash.expose() == HASH));
        let bob = source.find(&imap("bob@example.org")).await.expect("an answer");
        assert!(matches!(bob.expect("the user").password, StoredPassword::None));
        let mail = IdentityQuery::for_mail(imap("ann@example.org").name);
        let found = source.find(&mail).await.expect("an answer");
        assert!(found.is_none(), "delivery is disabled for the user");
        // User input is matched literally.
        for name in ["'", "'or'1'='1", "ann@example.org'--", "%"] {
            assert!(source.find(&imap(name)).await.expect("an answer").is_none(), "{name}");
        }
    }

    #[tokio::test]
    async fn invalid_results_and_urls_are_refused() {
        let directory = tempfile::tempdir().expect("a directory");
        let url = database(&directory.path().join("users.db")).await;
        let several = source(&url, "SELECT username AS user FROM mailbox").expect("a source");
        assert!(matches!(several.find(&imap("ann")).await, Err(IdentityError::Ambiguous)));
        let unnamed = source(&url, "SELECT password FROM mailbox LIMIT 1").expect("a source");
        assert!(matches!(unnamed.find(&imap("ann")).await, Err(IdentityError::MissingField(_))));
        let wrong = source(&url, "SELECT x FROM nothing").expect("a source");
        assert!(wrong.find(&imap("ann")).await.is_err());
        for url in ["ldap://db.example.org", "users.db", ""] {
            assert!(matches!(source(url, QUERY), Err(IdentityError::DatabaseUrl)), "{url}");
        }
    }

    #[test]
    fn only_remote_servers_need_certificate() {
        for near in ["", "localhost", "127.0.0.1", "[::1]", "%2Frun%2Fpostgresql"] {
            assert!(is_this_machine(near), "{near}");
        }
        for far in ["db.example.org", "192.0.2.1", "[2001:db8::1]"] {
            assert!(!is_this_machine(far), "{far}");
        }
    }
}
