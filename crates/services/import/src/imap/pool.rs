//! The connection pool of one remote account.

use parking_lot::Mutex;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::Connection;
use crate::imap::login::Login;
use crate::server::Server;

/// A pool of authenticated connections.
pub(super) struct Pool {
    server: Server,
    login: Login,
    idle: Mutex<Vec<Connection>>,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Pool").field("server", &self.server.host).finish_non_exhaustive()
    }
}

impl Pool {
    pub(super) fn new(server: Server, login: Login) -> Self {
        let idle = Mutex::default();
        Self { server, login, idle }
    }

    /// Returns an idle connection, or opens a new one.
    pub(super) async fn take(&self) -> Result<Connection, ImportError> {
        let idle = self.idle.lock().pop();
        if let Some(connection) = idle {
            return Ok(connection);
        }
        let (mut connection, needs_login) = Connection::open(&self.server).await?;
        if needs_login {
            self.login.log_in(&mut connection).await?;
        }
        if connection.offers("QRESYNC") {
            connection.run(Command::new("ENABLE").words("QRESYNC")).await?;
        }
        Ok(connection)
    }

    /// Returns a connection to the pool. It must have no pending commands.
    pub(super) fn keep(&self, connection: Connection) {
        self.idle.lock().push(connection);
    }
}
