//! The POP3 session: executes commands and returns replies.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use line_protocol::{Connection, Next, Service, ServiceParts, Session};
use listener::Environment;
use logins::{StorageSession, log_error};
use mailstore::StoreError;
use mailstore::flags::SystemFlag;
use mailstore::ports::{Login, Mail};
use sasl::Secret;

use crate::command::Command;
use crate::inbox::Inbox;
use crate::lines::MultilineEncoder;
use crate::maildrop::{Maildrop, Message};
use crate::options::Pop3Options;
use crate::read_ahead::ReadAhead;
use crate::reply::Reply;

type Failure = line_protocol::Failure<Reply>;
type Disconnect = line_protocol::Disconnect<Reply>;

/// Creates the POP3 service on top of the mail storage. It serves nothing until it is given a listener or a connection.
#[must_use]
pub fn service(options: Pop3Options, mail: Arc<dyn Mail>, parts: ServiceParts) -> Service {
    let environment = Arc::clone(&parts.environment);
    let begin = move || Pop3 {
        mail: Arc::clone(&mail),
        environment: Arc::clone(&environment),
        has_last: options.last,
        marks_read: options.mark_read,
        user: None,
        open: None,
    };
    Service::new(options.service, parts, begin)
}

/// One session.
struct Pop3 {
    mail: Arc<dyn Mail>,
    environment: Arc<dyn Environment>,
    has_last: bool,
    marks_read: bool,
    /// The argument of USER.
    user: Option<Vec<u8>>,
    /// Set from login until QUIT.
    open: Option<Authenticated>,
}

/// The authenticated state.
struct Authenticated {
    inbox: Inbox,
    maildrop: Maildrop,
    read_ahead: ReadAhead,
}

#[async_trait]
impl Session for Pop3 {
    type Reply = Reply;

    const PROTOCOL: &'static str = "pop3";
    const PROTOCOL_IN_TLS: &'static str = "pop3s";
    const COMMANDS: &'static [&'static str] = &[
        "auth", "capa", "dele", "last", "list", "noop", "pass", "quit", "retr", "rset", "stat", "stls",
        "top", "uidl", "user", "utf8",
    ];

    fn span(command: &'static str, client: IpAddr) -> tracing::Span {
        line_protocol::command_span!("pop3.command", command = command, client.address = %client)
    }

    fn greeting(&mut self, _: &mut Connection) -> Reply {
        // No angle brackets: clients would take them for an APOP timestamp (RFC 1939 §7).
        Reply::ok("Facteur ready")
    }

    /// RFC 2595 §4.
    fn on_tls_started(&mut self, _: &mut Connection) -> Option<Reply> {
        self.user = None;
        None
    }

    fn held_bytes(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.maildrop.bytes())
    }

    async fn answer(&mut self, command: &[u8], connection: &mut Connection) -> Result<Next<Reply>, Failure> {
        Ok(match Command::parse(command)? {
            Command::Auth { mechanism, initial } => authenticate(mechanism, initial, connection)?,
            Command::Capa => write_capabilities(connection),
            Command::Dele(number) => self.delete(number)?,
            Command::Last => self.last_reply()?,
            Command::List(number) => {
                self.list(number, |message| message.size.to_string(), connection).await?
            }
            Command::Noop => ok("NOOP completed"),
            Command::Pass(password) => {
                connection.expect_privacy()?;
                Next::Password {
                    user: self.user.take().ok_or_else(|| Reply::error("Send USER first"))?,
                    password: Secret::new(password.to_vec()),
                }
            }
            Command::Quit => Next::Quit,
            Command::Retr(number) => self.send(number, None, connection).await?,
            Command::Rset => {
                self.opened()?.maildrop.reset();
                ok("Maildrop reset")
            }
            Command::Stat => {
                let (messages, bytes) = self.opened()?.maildrop.total();
                ok(format!("{messages} {bytes}"))
            }
            Command::Stls => Next::Tls,
            Command::Top { message, lines } => self.send(message, Some(lines), connection).await?,
            Command::Uidl(number) => self.list(number, Message::unique_id, connection).await?,
            // The reply does not reveal whether the user exists.
            Command::User(name) => {
                connection.expect_privacy()?;
                self.user = Some(name.to_vec());
                ok("Send your password")
            }
            // Deviates from RFC 6856 §2.1: messages are sent unmodified, whether or not the client has sent UTF8.
            Command::Utf8 => ok("UTF-8 enabled"),
        })
    }

    fn write_challenge(challenge: &str, out: &mut Vec<u8>) {
        out.extend_from_slice(format!("+ {challenge}\r\n").as_bytes());
    }

    async fn log_in(&mut self, _: &Login, session: Arc<StorageSession>) -> Result<(), StoreError> {
        let inbox =
            Inbox { mail: Arc::clone(&self.mail), environment: Arc::clone(&self.environment), session };
        let maildrop = inbox.open().await?;
        self.open = Some(Authenticated { inbox, maildrop, read_ahead: ReadAhead::default() });
        Ok(())
    }

    /// Flags the messages that were read. Removes the deleted ones only if the client sent QUIT (RFC 1939 §6).
    fn log_out(&mut self, has_quit: bool) -> BoxFuture<'static, Result<(), StoreError>> {
        let open = self.open.take();
        let marks_read = self.marks_read;
        let ending = async move {
            let Some(Authenticated { inbox, maildrop, .. }) = open else {
                return Ok(());
            };
            let removed =
                if has_quit { inbox.remove(maildrop.mailbox, maildrop.deleted()).await } else { Ok(()) };
            if marks_read
                && let Err(error) = inbox.mark(maildrop.mailbox, maildrop.read(), SystemFlag::Seen).await
            {
                log_error(&error);
            }
            removed
        };
        ending.boxed()
    }

    /// Without QUIT the client would download the same messages again.
    fn has_pending_changes(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.maildrop.has_deleted)
    }

    /// RFC 1939 §3: close without a reply and without removing messages.
    fn inactive() -> Disconnect {
        Disconnect::Silent
    }
}

impl Pop3 {
    fn opened(&mut self) -> Result<&mut Authenticated, Failure> {
        let open = self.open.as_mut();
        open.ok_or_else(|| Reply::error("Log in first").into())
    }

    fn last_reply(&mut self) -> Result<Next<Reply>, Failure> {
        let last = self.opened()?.maildrop.last();
        if self.has_last {
            Ok(ok(last.to_string()))
        } else {
            Err(Reply::error("LAST is not offered, use UIDL").into())
        }
    }

    fn delete(&mut self, number: u32) -> Result<Next<Reply>, Failure> {
        if self.opened()?.maildrop.delete(number) {
            Ok(ok("Message marked for deletion"))
        } else {
            Err(no_message())
        }
    }

    /// Sends the listing of one message, or of all.
    async fn list(
        &mut self,
        number: Option<u32>,
        field: fn(&Message) -> String,
        connection: &mut Connection,
    ) -> Result<Next<Reply>, Failure> {
        let maildrop = &self.opened()?.maildrop;
        if let Some(number) = number {
            let value = maildrop.get(number).map(field).ok_or_else(no_message)?;
            return Ok(ok(format!("{number} {value}")));
        }
        connection.write_reply(&Reply::ok("Listing follows"));
        for number in maildrop.numbers() {
            if let Some(value) = maildrop.get(number).map(field) {
                let line = format!("{number} {value}\r\n");
                connection.output().extend_from_slice(line.as_bytes());
                connection.checkpoint().await?;
            }
        }
        connection.output().extend_from_slice(b".\r\n");
        Ok(Next::Command)
    }

    /// Sends a message, or its header and the first `wanted` lines of its body.
    async fn send(
        &mut self,
        number: u32,
        wanted: Option<u32>,
        connection: &mut Connection,
    ) -> Result<Next<Reply>, Failure> {
        let Authenticated { inbox, maildrop, read_ahead } = self.opened()?;
        let message = maildrop.get(number).ok_or_else(no_message)?;
        let size = message.size;
        let mut content = read_ahead.read(inbox, maildrop, message, wanted, connection).await?;
        let mut chunk = content.next().await?;
        // JavaMail parses the size from a reply of this form, which is that of RFC 1939 §5.
        connection.write_reply(&Reply::ok(format!("{size} octets")));
        let mut lines = MultilineEncoder::new(wanted);
        while let Some(piece) = chunk {
            lines.push(&piece, connection.output());
            connection.checkpoint().await?;
            chunk =
                if lines.is_open() { content.next().await.map_err(|error| cut_short(&error))? } else { None };
        }
        lines.end(connection.output());
        if wanted.is_none() {
            maildrop.mark_read(number);
        }
        Ok(Next::Command)
    }
}

/// RFC 5034 §4. Without a mechanism, the command lists the mechanisms, as Outlook expects.
fn authenticate(
    mechanism: Option<&str>,
    initial: Option<&[u8]>,
    connection: &mut Connection,
) -> Result<Next<Reply>, Failure> {
    let Some(mechanism) = mechanism else {
        connection.expect_no_login()?;
        let mechanisms = connection.mechanisms();
        return Ok(write_lines("Mechanism list follows", &mechanisms, connection));
    };
    let initial = initial.map(|message| match message {
        b"=" => Vec::new(),
        message => message.to_vec(),
    });
    Ok(Next::Login {
        mechanism: connection.mechanism(mechanism.as_bytes())?,
        initial: initial.map(Secret::new),
    })
}

/// RFC 2449 §6: the same in every state, since some clients ask only once.
fn write_capabilities(connection: &mut Connection) -> Next<Reply> {
    let mechanisms = connection.mechanisms();
    let sasl = format!("SASL {}", mechanisms.join(" "));
    let mut lines = vec!["TOP", "UIDL"];
    if !connection.may_pass_through() {
        let own = ["PIPELINING", "RESP-CODES", "AUTH-RESP-CODE", "EXPIRE NEVER", "UTF8 USER"];
        lines.extend(own);
    }
    lines.push("IMPLEMENTATION Facteur");
    if connection.offers_tls() {
        lines.push("STLS");
    }
    if !mechanisms.is_empty() {
        lines.extend(["USER", sasl.as_str()]);
    }
    write_lines("Capability list follows", &lines, connection)
}

/// Writes a multi-line response.
fn write_lines(text: &'static str, lines: &[&str], connection: &mut Connection) -> Next<Reply> {
    connection.write_reply(&Reply::ok(text));
    let out = connection.output();
    for line in lines.iter().chain(&["."]) {
        out.extend_from_slice(line.as_bytes());
        out.extend_from_slice(b"\r\n");
    }
    Next::Command
}

fn ok(text: impl Into<Cow<'static, str>>) -> Next<Reply> {
    Next::Answer(Reply::ok(text))
}

fn no_message() -> Failure {
    Reply::error("There is no such message").into()
}

/// No error can be reported in the middle of a message, so disconnect: a partial message must not look complete.
fn cut_short(error: &StoreError) -> Disconnect {
    log_error(error);
    Disconnect::Silent
}
