//! A raw IMAP client that sends commands verbatim and keeps all responses.

mod reader;
mod response;
pub mod value;

use std::io::{self, Write};
use std::time::Duration;

use reader::Reader;
pub use response::{Fetched, ImapResponse, Status};

use crate::server::Access;
use crate::stream::Stream;
use crate::{log, wait};

/// Number of transcript lines shown when a test fails.
const TRANSCRIPT_LINES_MAX: usize = 60;

/// A connection to the server. `ok` and the methods named after commands fail the test if the server rejects them.
/// `run` returns any response, and a closed connection as an error, for tests that kill the server.
#[derive(Debug)]
pub struct Imap {
    stream: Option<Stream>,
    reader: Reader,
    tags: u32,
    transcript: Vec<String>,
}

impl Imap {
    /// Connects over TLS and reads the greeting.
    ///
    /// # Errors
    /// Fails if the connection does, or there is no greeting.
    pub fn connect(access: &Access) -> io::Result<Self> {
        let stream = Stream::connect(access.imaps, wait::LIMIT)?;
        Self::greeted(stream.secure(&access.certificates.client())?)
    }

    /// Connects in plaintext and reads the greeting.
    ///
    /// # Errors
    /// Fails if the connection does, or there is no greeting.
    pub fn connect_plain(access: &Access) -> io::Result<Self> {
        Self::greeted(Stream::connect(access.imap, wait::LIMIT)?)
    }

    /// Connects over TLS and logs in as the first account.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn login(access: &Access) -> Self {
        Self::login_as(access, &access.user)
    }

    /// Connects over TLS and logs in as one of the accounts; they share a password.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn login_as(access: &Access, user: &str) -> Self {
        Self::try_login(access, user).expect("a successful login")
    }

    /// Connects over TLS and logs in.
    ///
    /// # Errors
    /// Fails if the connection closes or the login is rejected.
    pub fn try_login(access: &Access, user: &str) -> io::Result<Self> {
        let mut client = Self::connect(access)?;
        let response = client.run(format!("LOGIN \"{user}\" \"{}\"", access.password))?;
        match response.status {
            Status::Ok => Ok(client),
            Status::No | Status::Bad => Err(io::Error::other(response.text)),
        }
    }

    /// Upgrades a plaintext connection to TLS (RFC 3501 §6.2.1).
    ///
    /// # Panics
    /// If that fails.
    pub fn starttls(&mut self, access: &Access) {
        self.ok("STARTTLS");
        let stream = self.stream.take().expect("invariant: taken here only");
        let secured = stream.secure(&access.certificates.client());
        self.stream = Some(secured.expect("a handshake"));
    }

    /// Sends a command and returns its responses. The command may contain non-synchronizing literals in wire format.
    ///
    /// # Errors
    /// Fails if the connection closes.
    pub fn run(&mut self, command: impl AsRef<[u8]>) -> io::Result<ImapResponse> {
        let tag = self.send_command(command.as_ref())?;
        self.read_completion(&tag)
    }

    /// Sends a command and returns its tag, which [`Imap::end`] takes to wait for the response.
    ///
    /// # Errors
    /// Fails if the connection is closed.
    pub fn begin(&mut self, command: impl AsRef<[u8]>) -> io::Result<String> {
        self.send_command(command.as_ref())
    }

    /// Waits for the response to a command sent earlier. Any other tagged response is an error.
    ///
    /// # Errors
    /// Fails if the connection closes.
    pub fn end(&mut self, tag: &str) -> io::Result<ImapResponse> {
        self.read_completion(tag)
    }

    /// Reads up to a continuation request (RFC 3501 §7.5).
    ///
    /// # Panics
    /// If none arrives.
    pub fn read_continuation(&mut self) {
        loop {
            let line = self.read_response(wait::LIMIT).expect("a continuation request");
            if line.starts_with(b"+") {
                return;
            }
            let shown = String::from_utf8_lossy(&line).into_owned();
            assert!(line.starts_with(b"* "), "rejected: {shown}");
        }
    }

    /// Buffers this many bytes from the socket and stops reading, so that the server sees back-pressure. Later reads
    /// return the buffered bytes.
    ///
    /// # Errors
    /// Fails if the connection closes.
    pub fn collect(&mut self, bytes: usize) -> io::Result<()> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        stream.socket().set_read_timeout(Some(wait::LIMIT))?;
        self.reader.fill(stream, bytes)
    }

    /// Sends a command that must succeed.
    ///
    /// # Panics
    /// If it does not.
    pub fn ok(&mut self, command: impl AsRef<[u8]>) -> ImapResponse {
        let response = self.expect(command.as_ref());
        let shown = String::from_utf8_lossy(command.as_ref());
        assert_eq!(response.status, Status::Ok, "{shown}: {}", response.text);
        response
    }

    /// Sends a command that must be rejected with NO, and returns the response.
    ///
    /// # Panics
    /// If it is not.
    pub fn refused(&mut self, command: impl AsRef<[u8]>) -> ImapResponse {
        let response = self.expect(command.as_ref());
        let shown = String::from_utf8_lossy(command.as_ref());
        assert_eq!(response.status, Status::No, "{shown}: {}", response.text);
        response
    }

    /// Appends a message and returns the response (RFC 7888 literal, RFC 4315 UID).
    ///
    /// # Errors
    /// Fails if the connection closes.
    pub fn append(&mut self, mailbox: &str, flags: &str, message: &[u8]) -> io::Result<ImapResponse> {
        let head = format!("APPEND {mailbox} ({flags}) {{{}+}}\r\n", message.len());
        self.run([head.as_bytes(), message].concat())
    }

    /// Appends a message to INBOX and returns its UID.
    ///
    /// # Panics
    /// If that fails.
    pub fn append_to_inbox(&mut self, message: &[u8]) -> u64 {
        let response = self.append("INBOX", "", message).expect("a response to APPEND");
        let code = response.code_numbers("APPENDUID");
        assert_eq!(code.len(), 2, "APPENDUID of {response:?}");
        code.last().copied().unwrap_or_default()
    }

    /// Appends messages to a mailbox with one command (RFC 3502).
    ///
    /// # Panics
    /// If that fails.
    pub fn append_all(&mut self, mailbox: &str, messages: &[Vec<u8>]) {
        let mut command = format!("APPEND {mailbox}").into_bytes();
        for message in messages {
            command.extend(format!(" {{{}+}}\r\n", message.len()).into_bytes());
            command.extend(message);
        }
        self.ok(command);
    }

    /// Selects a mailbox and returns the UID, flags and body of all its messages in UID order.
    ///
    /// # Panics
    /// If that fails.
    pub fn dump(&mut self, mailbox: &str) -> Vec<Fetched> {
        let select = self.ok(format!("SELECT {mailbox}"));
        if select.number("EXISTS") == Some(0) {
            return Vec::new();
        }
        self.ok("UID FETCH 1:* (UID FLAGS BODY.PEEK[])").fetched()
    }

    /// Returns the number of messages in a mailbox.
    ///
    /// # Panics
    /// If the server does not report it.
    pub fn count(&mut self, mailbox: &str) -> u64 {
        let lines = self.ok(format!("STATUS {mailbox} (MESSAGES)")).lines();
        let count = lines.iter().find_map(|line| {
            let (_, rest) = line.split_once("(MESSAGES ")?;
            rest.split(')').next()?.parse().ok()
        });
        count.expect("MESSAGES in STATUS")
    }

    /// Starts IDLE (RFC 2177).
    ///
    /// # Panics
    /// If it is rejected.
    pub fn idle(&mut self) -> Idle<'_> {
        let tag = self.begin("IDLE").expect("an open connection");
        self.read_continuation();
        Idle { client: self, tag }
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    /// Fails if the connection is closed.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.record("C", bytes);
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        stream.write_all(bytes)?;
        stream.flush()
    }

    /// Returns the next response, with its literals and without its line ending.
    ///
    /// # Errors
    /// Fails if the connection closes or the read times out.
    pub fn read_response(&mut self, limit: Duration) -> io::Result<Vec<u8>> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        stream.socket().set_read_timeout(Some(limit))?;
        let line = self.reader.response(stream)?;
        self.record("S", &line);
        Ok(line)
    }

    fn greeted(stream: Stream) -> io::Result<Self> {
        let mut client =
            Self { stream: Some(stream), reader: Reader::default(), tags: 0, transcript: Vec::new() };
        let greeting = client.read_response(wait::LIMIT)?;
        if greeting.starts_with(b"* OK") {
            Ok(client)
        } else {
            Err(io::Error::other(String::from_utf8_lossy(&greeting).into_owned()))
        }
    }

    fn expect(&mut self, command: &[u8]) -> ImapResponse {
        let response = self.run(command);
        let shown = String::from_utf8_lossy(command).into_owned();
        assert!(response.is_ok(), "{shown}: {:?}", response.as_ref().err());
        response.expect("invariant: asserted above")
    }

    fn send_command(&mut self, command: &[u8]) -> io::Result<String> {
        self.tags += 1;
        let tag = format!("t{}", self.tags);
        self.send(&[tag.as_bytes(), b" ", command, b"\r\n"].concat())?;
        Ok(tag)
    }

    fn read_completion(&mut self, tag: &str) -> io::Result<ImapResponse> {
        let mut untagged = Vec::new();
        loop {
            let line = self.read_response(wait::LIMIT)?;
            if let Some(response) = line.strip_prefix(b"* ") {
                untagged.push(response.to_owned());
                continue;
            }
            let text = String::from_utf8_lossy(&line).into_owned();
            let rest = text.strip_prefix(tag).map(str::trim_start);
            let (status, text) = rest.and_then(read_status).ok_or_else(|| io::Error::other(text.clone()))?;
            return Ok(ImapResponse { untagged, status, text });
        }
    }

    fn record(&mut self, who: &str, bytes: &[u8]) {
        if self.transcript.len() >= TRANSCRIPT_LINES_MAX {
            self.transcript.remove(0);
        }
        let mut shown = bytes.get(..400).unwrap_or(bytes).escape_ascii().to_string();
        shown.truncate(400);
        self.transcript.push(format!("{who}: {shown}"));
    }
}

impl Drop for Imap {
    fn drop(&mut self) {
        if std::thread::panicking() {
            log::info(&format!("--- transcript ---\n{}", self.transcript.join("\n")));
        }
    }
}

/// A connection in IDLE.
#[derive(Debug)]
pub struct Idle<'a> {
    client: &'a mut Imap,
    tag: String,
}

impl Idle<'_> {
    /// Waits for a response that ends with `end`, such as `EXISTS`.
    ///
    /// # Panics
    /// If none arrives.
    pub fn wait_for(&mut self, end: &str) -> String {
        loop {
            let line = self.client.read_response(wait::LIMIT).expect("a notification in IDLE");
            let line = String::from_utf8_lossy(&line).into_owned();
            if line.ends_with(end) {
                return line;
            }
        }
    }

    /// Ends IDLE.
    ///
    /// # Panics
    /// If the server does not complete it.
    pub fn done(self) -> ImapResponse {
        self.client.send(b"DONE\r\n").expect("an open connection");
        self.client.read_completion(&self.tag).expect("the end of IDLE")
    }
}

fn read_status(text: &str) -> Option<(Status, String)> {
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let status = match word {
        "OK" => Status::Ok,
        "NO" => Status::No,
        "BAD" => Status::Bad,
        _ => return None,
    };
    Some((status, rest.to_owned()))
}
