//! A connection to an IMAP server.

use std::collections::BTreeSet;

use tokio::io::AsyncWriteExt;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::response::{self, Condition, Response, Status, Value};
use crate::server::{Security, Server, Transport};
use crate::wire::ReadBuffer;

/// An IMAP client connection. Commands may be pipelined.
pub(crate) struct Connection {
    stream: Box<dyn Transport>,
    wire: ReadBuffer,
    tags: u32,
    offers: BTreeSet<String>,
}

/// The responses to a successful command.
#[derive(Debug, Default)]
pub(crate) struct Completion {
    /// Untagged responses.
    pub(crate) values: Vec<Vec<Value>>,
    /// Status responses, the tagged one last.
    pub(crate) statuses: Vec<Status>,
}

impl Completion {
    /// Returns the arguments of the response code `name` in any of the status responses.
    pub(crate) fn code(&self, name: &str) -> Option<&str> {
        self.statuses.iter().find_map(|notice| notice.code(name))
    }

    /// Returns the arguments of each untagged response called `name`.
    pub(crate) fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [Value]> {
        let split = self.values.iter().filter_map(|values| values.split_first());
        split.filter(move |(first, _)| first.is(name)).map(|(_, rest)| rest)
    }
}

impl Connection {
    /// Connects, reads the greeting, starts TLS and gets the capabilities. Also returns whether a login is required.
    pub(crate) async fn open(server: &Server) -> Result<(Self, bool), ImportError> {
        let mut connection = Self {
            stream: server.connect().await?,
            wire: ReadBuffer::default(),
            tags: 0,
            offers: BTreeSet::new(),
        };
        let Response::Status(greeting) = connection.next().await? else {
            return Err(ImportError::Malformed("an IMAP greeting"));
        };
        let needs_login = match greeting.condition {
            Condition::Ok => true,
            Condition::PreAuth => false,
            Condition::No | Condition::Bad | Condition::Bye => {
                return Err(ImportError::ClosedByServer(greeting.text));
            }
        };
        match &server.security {
            Security::StartTls(client) => {
                connection.run(Command::new("STARTTLS")).await?;
                // Buffered plaintext may have been injected, and would be treated as protected by TLS
                // (RFC 3501 §6.2.1).
                if !connection.wire.is_empty() {
                    return Err(ImportError::Malformed("no data before the TLS handshake"));
                }
                connection.stream = server.start_tls(client, connection.stream).await?;
                connection.refresh_capabilities().await?;
            }
            Security::None | Security::Implicit(_) => match greeting.code("CAPABILITY") {
                Some(offers) => connection.set_capabilities(offers),
                None => connection.refresh_capabilities().await?,
            },
        }
        Ok((connection, needs_login))
    }

    /// Returns whether the server has a capability.
    pub(crate) fn offers(&self, capability: &str) -> bool {
        self.offers.contains(capability)
    }

    fn set_capabilities(&mut self, offers: &str) {
        let words = offers.split_ascii_whitespace();
        self.offers = words.map(str::to_ascii_uppercase).collect();
    }

    /// Requests the capabilities, which may change after STARTTLS and after login.
    pub(crate) async fn refresh_capabilities(&mut self) -> Result<(), ImportError> {
        let response = self.run(Command::new("CAPABILITY")).await?;
        let words = response.named("CAPABILITY").flatten().filter_map(Value::bytes);
        let offers: Vec<_> = words.map(|word| String::from_utf8_lossy(word)).collect();
        self.set_capabilities(&offers.join(" "));
        Ok(())
    }

    /// Sends a command and returns its responses.
    pub(crate) async fn run(&mut self, command: Command) -> Result<Completion, ImportError> {
        let name = command.name;
        let tag = self.begin(command).await?;
        self.end(name, &tag).await
    }

    /// Discards longer literals from now on.
    pub(crate) fn limit_literals(&mut self, bytes_max: u64) {
        self.wire.literal_bytes_max = Some(bytes_max);
    }

    /// Waits for a command to complete.
    pub(crate) async fn end(&mut self, name: &'static str, tag: &str) -> Result<Completion, ImportError> {
        let mut values = Vec::new();
        let statuses = self.end_each(name, tag, |one| values.push(one)).await?;
        Ok(Completion { values, statuses })
    }

    /// Like [`end`](Self::end), but passes each untagged response to `each` instead of buffering it.
    pub(crate) async fn end_each(
        &mut self,
        name: &'static str,
        tag: &str,
        mut each: impl FnMut(Vec<Value>) + Send,
    ) -> Result<Vec<Status>, ImportError> {
        let mut statuses = Vec::new();
        loop {
            match self.next().await? {
                Response::Untagged(values) => each(values),
                Response::Status(notice) if notice.condition == Condition::Bye => {
                    return Err(ImportError::ClosedByServer(notice.text));
                }
                Response::Status(notice) => statuses.push(notice),
                // A challenge after a failed authentication; cancel the exchange (RFC 7628 §3.2.3).
                Response::Continue(_) => self.send(b"*\r\n").await?,
                Response::Tagged { tag: ended, status } if ended == tag.as_bytes() => {
                    if status.condition != Condition::Ok {
                        let text = status.text;
                        return Err(ImportError::Refused { command: name, text });
                    }
                    statuses.push(status);
                    return Ok(statuses);
                }
                Response::Tagged { .. } => {
                    return Err(ImportError::Malformed("the tag of the pending command"));
                }
            }
        }
    }

    /// Sends a command and returns its tag.
    pub(crate) async fn begin(&mut self, command: Command) -> Result<String, ImportError> {
        self.tags += 1;
        let tag = format!("f{}", self.tags);
        let waits = !self.offers("LITERAL+");
        let mut wire = format!("{tag} ").into_bytes();
        for (text, bytes) in &command.literals {
            wire.extend_from_slice(text);
            let plus = if waits { "" } else { "+" };
            wire.extend_from_slice(format!("{{{}{plus}}}\r\n", bytes.len()).as_bytes());
            if waits {
                self.send(&wire).await?;
                wire.clear();
                self.wait_for_continuation(command.name).await?;
            }
            wire.extend_from_slice(bytes);
        }
        wire.extend_from_slice(&command.text);
        wire.extend_from_slice(b"\r\n");
        self.send(&wire).await?;
        Ok(tag)
    }

    /// Sends raw bytes.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), ImportError> {
        self.stream.write_all(bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// Waits for a continuation request.
    pub(crate) async fn wait_for_continuation(&mut self, command: &'static str) -> Result<(), ImportError> {
        loop {
            match self.next().await? {
                Response::Continue(_) => return Ok(()),
                Response::Tagged { status, .. } => {
                    let text = status.text;
                    return Err(ImportError::Refused { command, text });
                }
                Response::Status(notice) if notice.condition == Condition::Bye => {
                    return Err(ImportError::ClosedByServer(notice.text));
                }
                Response::Status(_) | Response::Untagged(_) => {}
            }
        }
    }

    /// Returns the next response.
    pub(crate) async fn next(&mut self) -> Result<Response, ImportError> {
        response::next(&mut self.wire, &mut self.stream).await
    }
}
