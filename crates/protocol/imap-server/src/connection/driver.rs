//! The connection's main loop: input, commands, timers and shutdown. Apart from IDLE, the only place with a `select!`.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use imap_wire::response::{Condition, ResponseCode, Status};
use listener::{Limit, is_unexpected_header, random_fraction};
use logins::{SessionEnd, ended, session_end};
use tokio::time::{Instant, sleep_until};

use super::client::Input;
use super::control::Control;
use super::notify::notified;
use super::{Connection, Upgrade};
use crate::account_handle::AccountHandle;
use crate::commands;
use crate::completion::Disconnect;
use crate::services::Services;
use crate::session::selected::Expunges;

/// An effectively infinite duration.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The next thing to handle.
enum Turn {
    /// The client has sent something.
    Input(Input),
    /// NOTIFY events may be pending.
    Notified,
}

/// A connection with its timers and session watch.
pub(crate) struct Driver {
    connection: Connection,
    /// Set after login.
    session_end: Option<SessionEnd>,
    /// The session's position in the drain order at shutdown, between 0 and 1.
    drain_position: f64,
    /// The deadline for logging in, or for the next command.
    deadline: Instant,
}

impl Driver {
    /// Creates the driver for a connection that must log in by `deadline`.
    pub(crate) fn new(connection: Connection, deadline: Instant) -> Self {
        Self {
            drain_position: random_fraction(&*connection.services.environment),
            connection,
            session_end: None,
            deadline,
        }
    }

    /// Serves the connection until it closes.
    pub(crate) async fn run(&mut self) {
        self.greet();
        let over = loop {
            if let Err(over) = self.step().await {
                break over;
            }
            if let Err(over) = self.upgrade().await {
                break over;
            }
        };
        if matches!(over, Disconnect::PassedThrough)
            && let Some(passthrough) = self.connection.passthrough.take()
        {
            Box::pin(self.connection.relay(passthrough, self.drain_position)).await;
        }
        Box::pin(self.end(over)).await;
    }

    /// RFC 3501 §7.1: the greeting, with the capabilities so that the client need not ask.
    fn greet(&mut self) {
        let capabilities = self.connection.capabilities();
        let greeting = Status {
            tag: None,
            condition: Condition::Ok,
            code: Some(ResponseCode::Capability(&capabilities)),
            text: "Facteur ready",
        };
        greeting.encode(self.connection.out());
    }

    /// Waits for one command and executes it, or for events and sends them.
    async fn step(&mut self) -> Result<(), Disconnect> {
        let turn = self.wait().await?;
        let had_input = matches!(turn, Turn::Input(_));
        let failed_logins = self.connection.session.failed_logins;
        self.execute(turn).await?;
        self.connection.enter_state();
        if let Some(over) = self.connection.control.disconnect() {
            return Err(over);
        }
        if !had_input {
            return Ok(());
        }
        if let Some(login) = &self.connection.session.login {
            let times = &self.connection.services.options.times;
            self.deadline = Instant::now() + times.autologout;
            if self.session_end.is_none() {
                let authentication = Arc::clone(&self.connection.services.logins.authentication);
                self.session_end = Some(session_end(authentication, Arc::clone(login.store.session())));
            }
        } else if let Some(former) = self.connection.ended_session.take() {
            // The registry's verdict on the ended session must not affect the next one.
            self.session_end = None;
            release_session(&self.connection.services, &former);
            self.deadline = Instant::now() + self.connection.services.options.before_login.time_max;
        } else if self.connection.session.failed_logins > failed_logins {
            // The user may be prompted for the password again. The number of attempts has its own limit.
            self.deadline = Instant::now() + self.connection.services.options.before_login.time_max;
        }
        Ok(())
    }

    /// Upgrades the stream if the command requested it. A pre-login handshake counts toward the login deadline.
    async fn upgrade(&mut self) -> Result<(), Disconnect> {
        let Some(upgrade) = self.connection.upgrade.take() else {
            return Ok(());
        };
        let applied = Box::pin(self.connection.apply(upgrade));
        match tokio::time::timeout_at(self.deadline, applied).await {
            Ok(applied) => applied,
            // No response can be sent in the middle of a handshake.
            Err(_) => Err(Disconnect::Silent),
        }
    }

    async fn wait(&mut self) -> Result<Turn, Disconnect> {
        self.connection.sync_notify_watch();
        let Self { connection, session_end, drain_position, deadline } = self;
        let control = Arc::clone(&connection.control);
        let services = Arc::clone(&connection.services);
        let is_logged_in = connection.session.login.is_some();
        // Unauthenticated connections have nothing to lose and are drained first.
        let drain_position = if is_logged_in { *drain_position } else { 0.0 };
        loop {
            tokio::select! {
                input = connection.client.next() => {
                    return input.map(Turn::Input).map_err(|error| lost(connection, error));
                }
                () = notified(&mut connection.session.login) => return Ok(Turn::Notified),
                reason = ended(session_end) => control.end(None, reason),
                over = control.ended() => return Err(over),
                () = services.connections.drain.reaches(drain_position) => return Err(stopping()),
                () = sleep_until(*deadline) => {
                    if !is_logged_in {
                        connection.record_rejection(Limit::TimeBeforeLogin);
                    }
                    return Err(timed_out(is_logged_in));
                }
            }
        }
    }

    /// Runs a command to completion. Before login the deadline aborts it; once termination is requested it gets a grace
    /// period.
    async fn execute(&mut self, turn: Turn) -> Result<(), Disconnect> {
        let Self { connection, session_end, drain_position, deadline } = self;
        let control = Arc::clone(&connection.control);
        let services = Arc::clone(&connection.services);
        let drain_max = services.options.times.drain_max;
        let mut limit = if connection.session.login.is_some() { Instant::now() + FOREVER } else { *deadline };
        let mut ending = false;
        let mut command = Box::pin(async move {
            match turn {
                Turn::Input(input) => commands::execute(connection, input).await,
                // Commands that use sequence numbers may be in flight.
                Turn::Notified => commands::send_updates(connection, Expunges::Held).await,
            }
        });
        loop {
            tokio::select! {
                result = &mut command => return result,
                reason = ended(session_end) => control.end(None, reason),
                () = services.connections.drain.reaches(*drain_position), if !ending => end_for_shutdown(&control),
                () = sleep_until(limit) => return Err(if ending { Disconnect::Silent } else { timed_out(false) }),
            }
            if control.disconnect().is_some() && !ending {
                ending = true;
                let drained = services.connections.drain.limit();
                limit = limit.min(drained.unwrap_or_else(|| Instant::now() + drain_max));
            }
        }
    }

    /// Sends BYE if the reason calls for it, and releases the session.
    async fn end(&mut self, over: Disconnect) {
        if matches!(self.connection.upgrade, Some(Upgrade::Uncompressed)) {
            // The client expects the BYE uncompressed. If this fails, the BYE cannot be sent either.
            let _ = self.upgrade().await;
        }
        match &over {
            Disconnect::Bye(code, text) => {
                let bye = Status { tag: None, condition: Condition::Bye, code: *code, text };
                self.connection.write_status(bye);
            }
            Disconnect::Lost(error) => tracing::debug!(%error, "client disconnected"),
            Disconnect::LoggedOut
            | Disconnect::PassedThrough
            | Disconnect::Interrupted
            | Disconnect::Silent => {}
        }
        let connection = &mut self.connection;
        let protocol = connection.protocol;
        let stage = connection.stage;
        let stages = &connection.services.logins.metrics;
        stages.stage(protocol, Some(stage), None);
        self.session_end = None;
        let login = connection.session.login.take();
        for store in login.map(|login| login.store).iter().chain(&connection.ended_session) {
            release_session(&connection.services, store);
        }
        if !matches!(over, Disconnect::Lost(_)) {
            connection.client.transport.close().await;
        }
    }
}

fn release_session(services: &Services, store: &AccountHandle) {
    services.logins.end_session(&services.connections, store.session());
}

fn end_for_shutdown(control: &Control) {
    control.end(Some(ResponseCode::Unavailable), "Server is stopping, connect again");
}

/// Returns the disconnect reason for a failed stream. An untrusted peer that sent a PROXY header gets an explanation.
fn lost(connection: &Connection, error: io::Error) -> Disconnect {
    if !is_unexpected_header(&error) {
        return Disconnect::Lost(error);
    }
    connection.record_rejection(Limit::ProxyHeader);
    Disconnect::Bye(None, "The PROXY protocol is not expected from your address")
}

fn stopping() -> Disconnect {
    Disconnect::Bye(Some(ResponseCode::Unavailable), "Server is stopping, connect again")
}

fn timed_out(logged_in: bool) -> Disconnect {
    if logged_in {
        Disconnect::Bye(None, "Autologout, idle for too long")
    } else {
        Disconnect::Bye(None, "No login in time, connect again")
    }
}
