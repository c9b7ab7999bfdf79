//! The connection lifecycle: reading commands, running them, timers and shutdown. The only file with a `select!`.

use std::sync::Arc;

use listener::{Limit, random_fraction};
use logins::{BackendConnection, SessionEnd, ended, session_end};
use mailstore::ErrorKind;
use sasl::Secret;
use tokio::time::{Instant, sleep_until};

use crate::connection::Connection;
use crate::session::{Disconnect, Reply, Session};
use crate::session_io::SessionIo;

/// Drives one connection and owns its timers.
pub(crate) struct Driver<S> {
    session_io: SessionIo<S>,
    /// Set while a user is logged in.
    session_end: Option<SessionEnd>,
    /// The session's position in the staggered shutdown order, between 0 and 1.
    drain_position: f64,
    /// Deadline for logging in or, after login, for the next command.
    deadline: Instant,
}

impl<S: Session> Driver<S> {
    /// Takes over a connection that must log in by `deadline`.
    pub(crate) fn new(session: S, connection: Connection, deadline: Instant) -> Self {
        Self {
            drain_position: random_fraction(&*connection.shared.environment),
            session_io: SessionIo::new(session, connection),
            session_end: None,
            deadline,
        }
    }

    /// Serves the connection until it closes.
    pub(crate) async fn run(mut self) {
        self.session_io.greet();
        let over = loop {
            if let Err(over) = self.step().await {
                break over;
            }
            if let Some(passthrough) = self.session_io.passthrough.take() {
                break self.relay(passthrough).await;
            }
        };
        self.end(over).await;
    }

    /// Relays the connection to the user's backend. The traffic is not parsed, so no reply can be injected: a
    /// terminated session is just disconnected.
    async fn relay(&mut self, passthrough: BackendConnection) -> Disconnect<S::Reply> {
        let shared = Arc::clone(&self.session_io.connection.shared);
        let idle_max = shared.options.timeouts.inactivity_max;
        let transport = &mut self.session_io.connection.transport;
        let relayed = tokio::select! {
            relayed = transport.relay(passthrough.stream, idle_max) => relayed,
            reason = ended(&mut self.session_end) => {
                tracing::debug!(reason, "terminating passthrough session");
                Ok(())
            }
            () = shared.connections.drain.expired() => Ok(()),
        };
        match relayed {
            Ok(()) => Disconnect::Silent,
            Err(error) => Disconnect::Lost(error),
        }
    }

    /// Waits for one command and executes it.
    async fn step(&mut self) -> Result<(), Disconnect<S::Reply>> {
        let command = self.wait().await?;
        let failed_logins = self.session_io.failed_logins;
        self.execute(command.expose()).await?;
        let shared = &self.session_io.connection.shared;
        let timeouts = &shared.options.timeouts;
        if let Some(login) = &self.session_io.connection.login {
            self.deadline = Instant::now() + timeouts.inactivity_max;
            if self.session_end.is_none() {
                let authentication = Arc::clone(&shared.logins.authentication);
                self.session_end = Some(session_end(authentication, Arc::clone(&login.session)));
            }
            return Ok(());
        }
        let has_logged_out = self.session_end.take().is_some();
        if has_logged_out || self.session_io.failed_logins > failed_logins {
            // The user is prompted for a password again. A separate limit bounds the number of attempts.
            self.deadline = Instant::now() + timeouts.before_login_max;
        }
        Ok(())
    }

    async fn wait(&mut self) -> Result<Secret<Vec<u8>>, Disconnect<S::Reply>> {
        let Self { session_io, session_end, drain_position, deadline } = self;
        let shared = Arc::clone(&session_io.connection.shared);
        let is_logged_in = session_io.connection.login.is_some();
        let has_pending_changes = session_io.session.has_pending_changes();
        // Unauthenticated connections have nothing to lose and are closed first.
        let drain_position = if is_logged_in { *drain_position } else { 0.0 };
        let stopped = async {
            if has_pending_changes {
                shared.connections.drain.expired().await
            } else {
                shared.connections.drain.reaches(drain_position).await
            }
        };
        tokio::select! {
            command = session_io.next_command() => command,
            reason = ended(session_end) => Err(Disconnect::with_reply(reason, ErrorKind::Client)),
            () = stopped => Err(Disconnect::with_reply("Server is stopping, connect again", ErrorKind::Transient)),
            () = sleep_until(*deadline), if is_logged_in => Err(S::inactive()),
            () = sleep_until(*deadline), if !is_logged_in => {
                session_io.connection.record_rejection(Limit::TimeBeforeLogin);
                Err(login_timeout())
            }
        }
    }

    /// Runs a command to completion. Before login, the deadline cancels it; if the session is terminated, it gets a
    /// grace period.
    async fn execute(&mut self, command: &[u8]) -> Result<(), Disconnect<S::Reply>> {
        let Self { session_io, session_end, deadline, .. } = self;
        let shared = Arc::clone(&session_io.connection.shared);
        let is_logged_in = session_io.connection.login.is_some();
        let mut limit = (!is_logged_in).then_some(*deadline);
        let mut reason = None;
        let mut command = Box::pin(session_io.execute(command));
        loop {
            tokio::select! {
                done = &mut command => {
                    let over = reason.map(|reason| Disconnect::with_reply(reason, ErrorKind::Client));
                    return done.and(over.map_or(Ok(()), Err));
                }
                cause = ended(session_end) => {
                    reason = Some(cause);
                    limit = Some(Instant::now() + shared.options.timeouts.drain_max);
                }
                () = shared.connections.drain.expired() => return Err(Disconnect::Silent),
                () = sleep_until(limit.unwrap_or(*deadline)), if limit.is_some() => {
                    return Err(if is_logged_in { Disconnect::Silent } else { login_timeout() });
                }
            }
        }
    }

    /// Sends the final reply, if any, and closes the connection.
    async fn end(mut self, over: Disconnect<S::Reply>) {
        let is_lost = matches!(over, Disconnect::Lost(_));
        let session_io = &mut self.session_io;
        match over {
            Disconnect::WithReply(reply) => session_io.connection.write_reply(&reply),
            Disconnect::Lost(error) => tracing::debug!(%error, "client disconnected"),
            Disconnect::Silent => {}
        }
        session_io.end_session(false);
        session_io.connection.leave();
        if !is_lost {
            session_io.connection.transport.close().await;
        }
    }
}

fn login_timeout<R: Reply>() -> Disconnect<R> {
    Disconnect::with_reply("No login in time, connect again", ErrorKind::Client)
}
