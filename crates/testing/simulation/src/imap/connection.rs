//! An IMAP client connection. Checks that each command gets exactly one tagged response and that all untagged responses
//! are valid.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::view::SessionView;
use super::wire::{Response, Wire};
use crate::history::{Check, History};
use crate::proxies::Proxies;

/// Response timeout: longer than the proxy's timeout for storage nodes, which one command may incur several times.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(150);

/// The connection was lost. If that was not allowed, a violation has been recorded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ConnectionLost;

/// The responses to a command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CommandResult {
    /// The tagged response, without its tag.
    pub(crate) status: Response,
    /// The untagged responses before it.
    pub(crate) untagged: Vec<Response>,
}

impl CommandResult {
    pub(crate) fn is_ok(&self) -> bool {
        self.status.text.starts_with("OK")
    }

    /// Returns whether the command may have taken effect anyway, or still may.
    pub(crate) fn is_unknown(&self) -> bool {
        self.status.text.starts_with("NO [UNAVAILABLE]")
    }

    /// Returns the response with this code, tagged or not.
    pub(crate) fn with_code(&self, code: &str) -> Option<&Response> {
        let mut all = self.untagged.iter().chain([&self.status]);
        all.find(|response| response.text.contains(&format!("[{code} ")))
    }
}

/// A connection.
pub(crate) struct Connection {
    wire: Wire,
    /// Cancelled when the proxy is gone.
    proxy: CancellationToken,
    /// The client's name in the trace.
    name: String,
    history: Arc<Mutex<History>>,
    tags: u32,
    pub(crate) view: SessionView,
}

/// A received response.
enum Received {
    Untagged(Response),
    Continue,
    Tagged(Response),
}

impl Connection {
    /// Connects to a proxy, if it is running, and reads its greeting.
    pub(crate) async fn open(
        proxies: &Proxies,
        proxy: &str,
        name: &str,
        history: &Arc<Mutex<History>>,
    ) -> Option<Self> {
        let (stream, process) = proxies.connect(proxy)?;
        let mut connection = Self {
            wire: Wire::new(stream),
            proxy: process,
            name: format!("{name} at {proxy}"),
            history: Arc::clone(history),
            tags: 0,
            view: SessionView::default(),
        };
        match connection.next("", Instant::now() + RESPONSE_TIMEOUT).await {
            Ok(Received::Untagged(greeting)) if greeting.text.starts_with("* OK ") => Some(connection),
            Ok(_) => {
                connection.violation("invalid greeting");
                None
            }
            Err(ConnectionLost) => None,
        }
    }

    /// Runs a command to completion.
    pub(crate) async fn command(&mut self, command: &str) -> Result<CommandResult, ConnectionLost> {
        let tag = self.begin(command).await;
        self.read_result(&tag, command).await
    }

    /// Appends a message as a synchronizing literal.
    pub(crate) async fn append(
        &mut self,
        mailbox: &str,
        bytes: &[u8],
    ) -> Result<CommandResult, ConnectionLost> {
        let command = format!("APPEND {mailbox} {{{}}}", bytes.len());
        let tag = self.begin(&command).await;
        let mut before = Vec::new();
        loop {
            match self.next(&command, Instant::now() + RESPONSE_TIMEOUT).await? {
                Received::Untagged(response) => before.push(response),
                Received::Continue => break,
                Received::Tagged(status) => return self.tagged(&tag, &command, status, before),
            }
        }
        self.wire.send(bytes).await;
        self.wire.send(b"\r\n").await;
        let mut result = self.read_result(&tag, &command).await?;
        before.append(&mut result.untagged);
        result.untagged = before;
        Ok(result)
    }

    /// Idles for the given time and calls `seen` with the message count after each response.
    pub(crate) async fn idle(
        &mut self,
        time: Duration,
        mut seen: impl FnMut(usize),
    ) -> Result<(), ConnectionLost> {
        let tag = self.begin("IDLE").await;
        let end = Instant::now() + time;
        loop {
            let heard = match timeout_at(end, self.wire.response()).await {
                Err(_) => break,
                Ok(response) => self.classify(response, "IDLE")?,
            };
            match heard {
                Received::Untagged(_) | Received::Continue => seen(self.view.exists()),
                Received::Tagged(status) => {
                    self.violation(&format!("the server ended IDLE: {}", status.text));
                    return Err(ConnectionLost);
                }
            }
        }
        self.wire.send(b"DONE\r\n").await;
        self.read_result(&tag, "IDLE").await?;
        seen(self.view.exists());
        Ok(())
    }

    async fn begin(&mut self, command: &str) -> String {
        self.tags += 1;
        let tag = format!("A{}", self.tags);
        self.log(&format!("> {tag} {command}"));
        self.wire.send(format!("{tag} {command}\r\n").as_bytes()).await;
        tag
    }

    async fn read_result(&mut self, tag: &str, command: &str) -> Result<CommandResult, ConnectionLost> {
        let end = Instant::now() + RESPONSE_TIMEOUT;
        let mut untagged = Vec::new();
        loop {
            match self.next(command, end).await? {
                Received::Untagged(response) => untagged.push(response),
                // IDLE's continuation request may arrive late.
                Received::Continue if command == "IDLE" => {}
                Received::Continue => self.violation("unexpected continuation request"),
                Received::Tagged(status) => return self.tagged(tag, command, status, untagged),
            }
        }
    }

    fn tagged(
        &mut self,
        tag: &str,
        command: &str,
        status: Response,
        untagged: Vec<Response>,
    ) -> Result<CommandResult, ConnectionLost> {
        let Some(text) = status.text.strip_prefix(&format!("{tag} ")) else {
            self.violation(&format!(
                "unexpected tagged response {} while waiting for {tag} {command}",
                status.text
            ));
            return Err(ConnectionLost);
        };
        let text = text.to_owned();
        if text.starts_with("BAD") || text.starts_with("NO [SERVERBUG]") {
            self.violation(&format!("{command} failed: {text}"));
        }
        Ok(CommandResult { status: Response { text, ..status }, untagged })
    }

    async fn next(&mut self, command: &str, end: Instant) -> Result<Received, ConnectionLost> {
        match timeout_at(end, self.wire.response()).await {
            Ok(response) => self.classify(response, command),
            Err(_) => {
                self.violation(&format!("{command} timed out"));
                Err(ConnectionLost)
            }
        }
    }

    fn classify(&mut self, response: Option<Response>, command: &str) -> Result<Received, ConnectionLost> {
        let Some(response) = response else {
            self.log("connection lost");
            if !self.proxy.is_cancelled() {
                self.violation("a connection through a live proxy was lost");
            }
            return Err(ConnectionLost);
        };
        self.log(&format!("< {}", response.text));
        if response.text.starts_with("+ ") {
            return Ok(Received::Continue);
        }
        if !response.text.starts_with("* ") {
            return Ok(Received::Tagged(response));
        }
        if response.text.starts_with("* BYE [UNAVAILABLE]") && command.contains("BODY.PEEK[") {
            return Err(ConnectionLost);
        }
        if response.text.starts_with("* BYE") && !command.starts_with("LOGOUT") {
            self.violation(&format!("the server ended the session: {}", response.text));
        }
        if let Err(what) = self.view.apply_response(&response, command) {
            self.violation(&what);
        }
        Ok(Received::Untagged(response))
    }

    /// Selects a mailbox and resets the view.
    pub(crate) async fn select(&mut self, mailbox: &str) -> Result<CommandResult, ConnectionLost> {
        self.view = SessionView::default();
        self.command(&format!("SELECT {mailbox}")).await
    }

    pub(crate) fn violation(&self, what: &str) {
        let text = format!("{}: {what}", self.name);
        self.history.lock().violation(Check::Imap, text);
    }

    /// Records the outcome of a check.
    pub(crate) fn require(&self, outcome: Result<(), String>) {
        if let Err(what) = outcome {
            self.violation(&what);
        }
    }

    fn log(&self, what: &str) {
        let short: String = what.chars().take(200).collect();
        self.history.lock().log(format!("{} {short}", self.name));
    }
}
