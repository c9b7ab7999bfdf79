//! Connections to PostgreSQL, MySQL and SQLite. sqlx's common driver is not used, because it misreads or refuses usual column types.

use bulkhead::Bulkhead;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use sasl::IdentityQuery;
use sqlx::any::AnyConnectOptions;
use sqlx::mysql::{MySqlConnectOptions, MySqlDatabaseError};
use sqlx::postgres::PgConnectOptions;
use sqlx::query::Query;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Executor, MySqlConnection, PgConnection, SqliteConnection};

use super::SqlOptions;
use super::values::{self, Row, Value};
use crate::entry::Entry;
use crate::error::IdentityError;
use crate::pool::await_resolver;
use crate::statement::Statement;

/// How to reach one server.
pub(super) enum Server {
    Postgres(PgConnectOptions),
    MySql(MySqlConnectOptions),
    Sqlite(SqliteConnectOptions),
}

pub(super) enum Connection {
    Postgres(PgConnection),
    MySql(MySqlConnection),
    Sqlite(SqliteConnection),
}

impl Server {
    /// Returns the server in the URL, or another `host` of the same database.
    pub(super) fn new(options: &SqlOptions, host: Option<&str>) -> Result<Self, IdentityError> {
        let parse = |text: &str| text.parse::<AnyConnectOptions>().ok().map(|parsed| parsed.database_url);
        let mut url = parse(&options.url).ok_or(IdentityError::DatabaseUrl)?;
        if let Some(host) = host {
            let other =
                parse(&format!("sql://{host}")).filter(|other| other.has_host() && other.path().is_empty());
            let replaced = other.and_then(|other| {
                url.set_host(other.host_str()).ok()?;
                url.set_port(other.port().or(url.port())).ok()
            });
            replaced.ok_or_else(|| IdentityError::FallbackHost(host.to_owned()))?;
        }
        if let Some(password) = &options.password {
            // The URL escapes everything else.
            url.set_password(Some(&password.expose().replace('%', "%25")))
                .map_err(|()| IdentityError::DatabaseUrl)?;
        }
        let with_tls = |(mode, verifying), ca_parameter| {
            let mut url = url.clone();
            if options.tls && !url.host_str().is_none_or(is_this_machine) {
                let ca_file = options.ca_file.iter().map(|file| (ca_parameter, file.to_string_lossy()));
                url.query_pairs_mut().append_pair(mode, verifying).extend_pairs(ca_file);
            }
            url
        };
        // The statements are the operator's own, and slow ones show in the metrics.
        Ok(match url.scheme() {
            "postgresql" | "postgres" => {
                let server =
                    PgConnectOptions::from_url(&with_tls(("sslmode", "verify-full"), "sslrootcert"))?;
                // PgBouncer refuses this startup parameter.
                Self::Postgres(server.extra_float_digits(None).disable_statement_logging())
            }
            "mysql" | "mariadb" => {
                let server =
                    MySqlConnectOptions::from_url(&with_tls(("ssl-mode", "verify_identity"), "ssl-ca"))?;
                Self::MySql(server.disable_statement_logging())
            }
            "sqlite" => Self::Sqlite(SqliteConnectOptions::from_url(&url)?.disable_statement_logging()),
            _ => return Err(IdentityError::DatabaseUrl),
        })
    }

    pub(super) async fn connect(&self) -> Result<Connection, sqlx::Error> {
        let host = match self {
            Self::Postgres(server) => Some(server.get_host()),
            Self::MySql(server) => Some(server.get_host()),
            Self::Sqlite(_) => None,
        };
        if let Some(host) = host.filter(|host| !is_this_machine(host)) {
            await_resolver(host).await;
        }
        match self {
            Self::Postgres(server) => server.connect().await.map(Connection::Postgres),
            Self::MySql(server) => server.connect().await.map(Connection::MySql),
            Self::Sqlite(server) => {
                // Each connection has a thread, which stays while the file hangs.
                let bulkhead = Bulkhead::of_path(server.get_filename(), 1);
                let server = server.clone();
                let opened = bulkhead.run(async move { server.connect().await }).await;
                opened.map_err(|_| sqlx::Error::WorkerCrashed)?.map(Connection::Sqlite)
            }
        }
    }
}

impl Connection {
    pub(super) async fn ping(mut self) -> Result<(Self, ()), IdentityError> {
        match &mut self {
            Self::Postgres(connection) => connection.execute("SELECT 1").await.map(drop)?,
            Self::MySql(connection) => connection.execute("SELECT 1").await.map(drop)?,
            Self::Sqlite(_) => {}
        }
        Ok((self, ()))
    }

    /// Returns enough rows to see whether there are too many.
    pub(super) async fn select(
        &mut self,
        statement: &Statement,
        identity: &IdentityQuery,
    ) -> Result<Vec<Row>, sqlx::Error> {
        let (text, parameters) = match self {
            Self::Postgres(_) => statement.render(identity, |number| format!("${number}")),
            Self::MySql(_) | Self::Sqlite(_) => statement.render(identity, |_| "?".to_owned()),
        };
        let text = AssertSqlSafe(text);
        let parameters = parameters.into_iter();
        match self {
            Self::Postgres(connection) => {
                // Outside a transaction, PgBouncer may prepare and execute a statement on different connections.
                connection.execute("BEGIN").await?;
                let query = parameters.fold(sqlx::query(text), Query::bind).persistent(false);
                let rows = first_rows(connection.fetch(query), identity, values::of_postgres).await;
                connection.execute("COMMIT").await?;
                rows
            }
            Self::MySql(connection) => {
                let query = parameters.fold(sqlx::query(text), Query::bind);
                first_rows(connection.fetch(query), identity, values::of_mysql).await
            }
            Self::Sqlite(connection) => {
                let query = parameters.fold(sqlx::query(text), Query::bind);
                first_rows(connection.fetch(query), identity, values::of_sqlite).await
            }
        }
    }
}

async fn first_rows<R: sqlx::Row>(
    rows: BoxStream<'_, Result<R, sqlx::Error>>,
    identity: &IdentityQuery,
    value: fn(&R, usize) -> Value,
) -> Result<Vec<Row>, sqlx::Error> {
    let rows: Vec<R> = rows.take(Entry::read_max(identity).into()).try_collect().await?;
    Ok(rows.iter().map(|row| values::convert(row, value)).collect())
}

/// Returns whether a parameter has a character that the database or a column cannot represent.
pub(super) fn is_charset_error(error: &sqlx::Error) -> bool {
    /// MySQL's "illegal mix of collations" for two, three and more operands, and its "conversion impossible".
    const MYSQL_NUMBERS: [u16; 4] = [1267, 1270, 1271, 3988];
    const POSTGRES_UNTRANSLATABLE_CHARACTER: &str = "22P05";
    error.as_database_error().is_some_and(|error| match error.try_downcast_ref::<MySqlDatabaseError>() {
        Some(error) => MYSQL_NUMBERS.contains(&error.number()),
        None => error.code().as_deref() == Some(POSTGRES_UNTRANSLATABLE_CHARACTER),
    })
}

pub(super) fn is_this_machine(host: &str) -> bool {
    // An empty host or a path means a Unix socket.
    host.is_empty() || host.starts_with(['/', '%']) || tls::is_loopback_host(host)
}
