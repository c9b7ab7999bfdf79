//! Session I/O: reads commands from the connection and writes the session's replies.

use std::sync::Arc;

use listener::{BufferUsage, Limit};
use logins::{BackendConnection, log_error};
use mailstore::{ErrorKind, StoreError};
use sasl::Secret;
use tokio::task::JoinHandle;
use trace_context::mark_failed;
use tracing::{Instrument, Span};

use crate::connection::{Connection, LINE_BYTES_MAX};
use crate::session::{Disconnect, Failure, Next, Refusal, Reply, Session};

/// A session paired with its connection.
pub(crate) struct SessionIo<S> {
    pub(crate) session: S,
    pub(crate) connection: Connection,
    /// Number of failed login attempts.
    pub(crate) failed_logins: u32,
    /// The backend connection, if the session is to be passed through.
    pub(crate) passthrough: Option<BackendConnection>,
    /// Number of consecutive invalid commands.
    bad_commands: u32,
    /// The session's share of the memory budget for all connections.
    held: BufferUsage,
}

impl<S: Session> SessionIo<S> {
    pub(crate) fn new(session: S, connection: Connection) -> Self {
        Self {
            session,
            held: connection.shared.connections.load.track_usage(),
            connection,
            failed_logins: 0,
            passthrough: None,
            bad_commands: 0,
        }
    }

    /// Sends the greeting.
    pub(crate) fn greet(&mut self) {
        let greeting = self.session.greeting(&mut self.connection);
        self.connection.write_reply(&greeting);
    }

    /// Flushes pending output and waits for the next command. Cancel-safe.
    pub(crate) async fn next_command(&mut self) -> Result<Secret<Vec<u8>>, Disconnect<S::Reply>> {
        loop {
            match self.take_command() {
                Some(Ok(command)) => return Ok(command),
                Some(Err(refusal)) => {
                    self.connection.write_reply(&refusal);
                    continue;
                }
                None => {}
            }
            let transport = &mut self.connection.transport;
            if transport.unread().len() >= LINE_BYTES_MAX {
                return Err(Disconnect::with_reply("Line is too long", ErrorKind::Client));
            }
            self.held.set(self.session.held_bytes());
            if self.session.has_partial_command() {
                transport.acknowledge();
            }
            let received = transport.flush_and_read().await;
            received.map_err(|error| self.connection.on_stream_error::<S::Reply>(error))?;
        }
    }

    /// Takes a command from the input buffer. Before login it may contain a password.
    fn take_command(&mut self) -> Option<Result<Secret<Vec<u8>>, S::Reply>> {
        let session = &mut self.session;
        let connection = &mut self.connection;
        let taken = connection.transport.consume(|unread| session.take_command(unread));
        if connection.login.is_none() {
            connection.transport.erase_consumed();
        }
        taken.map(|command| command.map(Secret::new))
    }

    /// Executes a command and writes the reply.
    pub(crate) async fn execute(&mut self, command: &[u8]) -> Result<(), Disconnect<S::Reply>> {
        let keyword = command.split(u8::is_ascii_whitespace).next().unwrap_or_default();
        let name = S::COMMANDS.iter().find(|name| name.as_bytes().eq_ignore_ascii_case(keyword));
        let span = S::span(name.copied().unwrap_or("unknown"), self.connection.client.address);
        let session =
            |connection: &Connection| connection.login.as_ref().map(|login| Arc::clone(&login.session));
        let before = session(&self.connection);
        let replied = self.reply_to(command).instrument(span.clone()).await;
        if let Some(session) = before.or_else(|| session(&self.connection)) {
            session.record_account(&span);
        }
        let is_ok = match &replied {
            Ok(is_ok) => *is_ok,
            Err(Disconnect::WithReply(reply)) => reply.is_ok(),
            Err(Disconnect::Lost(_)) => false,
            Err(Disconnect::Silent) => {
                mark_failed(&span, "aborted");
                false
            }
        };
        span.record("outcome", if is_ok { "ok" } else { "no" });
        replied?;
        // Back-pressure: pipelined commands are answered no faster than the client reads.
        self.connection.checkpoint().await.map_err(Disconnect::Lost)
    }

    /// Writes the reply to a command, and returns whether it reports success.
    async fn reply_to(&mut self, command: &[u8]) -> Result<bool, Disconnect<S::Reply>> {
        let answered = self.answer(command).await;
        if let Err(Failure::Refusal(Refusal::SyntaxError(_))) = &answered {
            self.count_syntax_error()?;
        } else {
            self.bad_commands = 0;
        }
        let reply = match answered {
            Ok(reply) => reply,
            Err(Failure::Refusal(refusal)) => Some(S::Reply::refused(refusal)),
            Err(Failure::Refused(reply)) => Some(reply),
            Err(Failure::Store(error)) => Some(failed(&error)),
            Err(Failure::Disconnect(over)) => return Err(over),
        };
        if let Some(reply) = &reply {
            self.connection.write_reply(reply);
        }
        Ok(reply.is_none_or(|reply| reply.is_ok()))
    }

    /// Executes a command and returns the reply that remains to be written, if any.
    async fn answer(&mut self, command: &[u8]) -> Result<Option<S::Reply>, Failure<S::Reply>> {
        let next = self.session.answer(command, &mut self.connection).await?;
        match next {
            Next::Answer(reply) => Ok(Some(reply)),
            Next::Command => Ok(None),
            Next::Tls => self.start_tls().await,
            Next::Login { mechanism, initial } => self.log_in(mechanism, initial).await.map(Some),
            Next::Password { user, password } => self.log_in_as(&user, password.expose()).await.map(Some),
            Next::Logout => self.log_out().map(Some),
            Next::Quit => {
                self.connection.deliver().await?;
                Err(Failure::Disconnect(self.quit().await))
            }
        }
    }

    /// Counts an invalid command and closes the connection after too many in a row.
    fn count_syntax_error(&mut self) -> Result<(), Disconnect<S::Reply>> {
        let options = &self.connection.shared.options;
        let is_logged_in = self.connection.login.is_some();
        let max = if is_logged_in { options.bad_commands_max } else { options.bad_commands_before_login_max };
        self.bad_commands += 1;
        if self.bad_commands < max {
            return Ok(());
        }
        if !is_logged_in {
            self.connection.record_rejection(Limit::BadCommandsBeforeLogin);
        }
        Err(Disconnect::with_reply("Too many invalid commands", ErrorKind::Client))
    }

    /// Ends the session and returns the final reply once its pending work is done.
    async fn quit(&mut self) -> Disconnect<S::Reply> {
        let ended = match self.end_session(true) {
            Some(ending) => ending.await,
            None => Ok(Ok(())),
        };
        let ended =
            ended.unwrap_or_else(|error| Err(StoreError::Internal(format!("logout task failed: {error}"))));
        Disconnect::WithReply(match ended {
            Ok(()) => S::Reply::done("Goodbye"),
            Err(error) => failed(&error),
        })
    }

    /// Ends the session, if any. Its remaining work runs to completion even if the connection closes.
    pub(crate) fn end_session(&mut self, has_quit: bool) -> Option<JoinHandle<Result<(), StoreError>>> {
        let session = self.connection.log_out()?;
        let rest = self.session.log_out(has_quit);
        let shared = Arc::clone(&self.connection.shared);
        let ending = async move {
            let done = rest.await;
            shared.logins.end_session(&shared.connections, &session);
            done
        };
        Some(self.connection.shared.connections.tasks.spawn(ending.in_current_span()))
    }
}

/// Logs a storage error and returns the reply for it.
fn failed<R: Reply>(error: &StoreError) -> R {
    log_error(error);
    match logins::error_type(error) {
        Some(error_type) => with_support_code(R::failure(error), error_type),
        None => R::failure(error),
    }
}

/// Marks the current command as failed, and adds its support code to the reply.
pub(crate) fn with_support_code<R: Reply>(mut reply: R, error_type: &str) -> R {
    reply.append_text(&mark_failed(&Span::current(), error_type));
    reply
}
