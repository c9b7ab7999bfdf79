//! A mock smarthost on loopback that can accept, reject and defer mail, and go down.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::{ServerOptions, mail};

/// Mail for this address gets 550 at RCPT.
pub const UNKNOWN: &str = "unknown@example.com";
/// Mail for this address gets 554 after its content.
pub const REFUSING: &str = "refusing@example.com";
/// Mail for this address gets 451 at RCPT, at every attempt.
pub const BUSY: &str = "busy@example.com";

/// An SMTP server without extensions. It accepts mail for all other addresses, relays nothing, and runs until the process ends.
#[derive(Clone, Debug)]
pub struct Smarthost {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

/// A message that the smarthost has accepted.
#[derive(Clone, Debug)]
pub struct AcceptedMail {
    /// The envelope recipients that it did not refuse.
    pub recipients: Vec<String>,
    /// The message, with CRLF line endings.
    pub content: String,
}

#[derive(Debug, Default)]
struct State {
    is_down: bool,
    accepted: Vec<AcceptedMail>,
    refusals: usize,
}

impl Smarthost {
    /// Starts it.
    ///
    /// # Panics
    /// When no port is free.
    #[must_use]
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let smarthost = Self { address: listener.local_addr().expect("its address"), state: Arc::default() };
        let server = smarthost.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || drop(server.serve(&stream)));
            }
        });
        smarthost
    }

    /// Returns its SMTP address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Makes a storage node send through it, with the shortest retry intervals that the settings allow.
    #[must_use]
    pub fn configure(&self, options: ServerOptions) -> ServerOptions {
        options
            .set("submission", "smarthost", &format!("\"{}\"", self.address))
            .set("submission", "tls", "\"none\"")
            .set("submission", "retry_min", "\"1s\"")
            .set("submission", "retry_max", "\"10s\"")
            .set("submission", "give_up_after", "\"1m\"")
    }

    /// While it is down, it closes each connection instead of replying, also in the middle of a transaction.
    pub fn set_down(&self, is_down: bool) {
        self.state().is_down = is_down;
    }

    /// Returns the Message-ID of every message that it has accepted.
    #[must_use]
    pub fn accepted(&self) -> Vec<String> {
        let id = |accepted: &AcceptedMail| mail::header(accepted.content.as_bytes(), "Message-ID");
        self.state().accepted.iter().filter_map(id).collect()
    }

    /// Returns every message that it has accepted.
    #[must_use]
    pub fn messages(&self) -> Vec<AcceptedMail> {
        self.state().accepted.clone()
    }

    /// Returns how often it has refused mail permanently.
    #[must_use]
    pub fn refusals(&self) -> usize {
        self.state().refusals
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut lines = BufReader::new(stream).lines();
        let (mut reply, mut refuses_content) = ("220 smarthost.example.com", false);
        let mut recipients = Vec::new();
        while !self.state().is_down {
            self.state().refusals += usize::from(reply.starts_with('5'));
            stream.write_all(format!("{reply}\r\n").as_bytes())?;
            let command = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
            let names = |address: &str| command.starts_with("RCPT") && command.contains(address);
            refuses_content = names(REFUSING) || (refuses_content && !command.starts_with("MAIL"));
            reply = match command.as_str() {
                "QUIT" => return stream.write_all(b"221 Bye\r\n"),
                "DATA" => {
                    stream.write_all(b"354 Send it\r\n")?;
                    let content = read_content(&mut lines)?;
                    let mut state = self.state();
                    if refuses_content || state.is_down {
                        "554 5.7.1 Refused"
                    } else {
                        let recipients = std::mem::take(&mut recipients);
                        state.accepted.push(AcceptedMail { recipients, content });
                        "250 2.0.0 Accepted"
                    }
                }
                _ if names(UNKNOWN) => "550 5.1.1 No such user",
                _ if names(BUSY) => "451 4.3.0 Try again later",
                _ if command.starts_with("RCPT") => {
                    recipients.extend(command.split(['<', '>']).nth(1).map(str::to_owned));
                    "250 OK"
                }
                _ => {
                    recipients.clear();
                    "250 OK"
                }
            };
        }
        Ok(())
    }
}

fn read_content(lines: &mut impl Iterator<Item = io::Result<String>>) -> io::Result<String> {
    let mut content = String::new();
    loop {
        let line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        if line == "." {
            return Ok(content);
        }
        content.push_str(line.strip_prefix('.').unwrap_or(&line));
        content.push_str("\r\n");
    }
}
