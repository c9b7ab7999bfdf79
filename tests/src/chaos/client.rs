//! An IMAP client that records its commands and their responses.

mod distortion;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use history_checker::{Command, Outcome, Record, Resync, UntaggedResponse};

pub use distortion::Distortion;

use super::journal::Journal;
use super::message::recorded;
use super::view::View;
use crate::server::Access;
use crate::{Imap, wait};

/// A proxy and how to reach it.
#[derive(Clone, Debug)]
pub struct ProxyAccess {
    pub name: String,
    pub access: Access,
}

/// The response to a command.
#[derive(Clone, Debug)]
pub struct Reply {
    pub outcome: Outcome,
    pub code: String,
    pub lines: Vec<String>,
}

impl Reply {
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }
}

/// A client with at most one connection. Its mailbox cache outlives connections.
#[derive(Debug)]
pub struct Client {
    pub name: String,
    pub account: String,
    /// Whether it enables QRESYNC, so that expunges arrive as VANISHED.
    pub resyncs: bool,
    pub view: Option<View>,
    /// By mailbox name: the UIDVALIDITY, and the mod-sequence up to which the cache is complete.
    pub memory: BTreeMap<String, Resync>,
    /// The UIDVALIDITY of the next command's mailbox, if that is not the selected one.
    pub about: Option<u32>,
    /// A defect injected between it and the server.
    pub distortion: Option<Distortion>,
    chances: u64,
    last_code: String,
    last_response: Option<Vec<String>>,
    proxies: Vec<ProxyAccess>,
    proxy: usize,
    session: u32,
    tags: u64,
    connection: Option<Imap>,
    journal: Journal,
}

impl Client {
    pub fn new(name: &str, account: &str, proxies: &[ProxyAccess], journal: &Journal) -> Self {
        Self {
            name: name.to_owned(),
            account: account.to_owned(),
            resyncs: false,
            view: None,
            memory: BTreeMap::new(),
            about: None,
            distortion: None,
            chances: 0,
            last_code: String::new(),
            last_response: None,
            proxies: proxies.to_vec(),
            proxy: 0,
            session: 0,
            tags: 0,
            connection: None,
            journal: journal.clone(),
        }
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Drops the connection without LOGOUT.
    pub fn disconnect(&mut self) {
        self.connection = None;
        self.view = None;
    }

    /// Connects through a proxy and logs in. A failed connection is not recorded, since nothing was sent.
    pub fn connect(&mut self, proxy: usize) -> bool {
        self.disconnect();
        let Some(chosen) = self.proxies.get(proxy).cloned() else {
            return false;
        };
        self.proxy = proxy;
        let Ok(imap) = Imap::connect(&chosen.access) else {
            return false;
        };
        self.connection = Some(imap);
        self.session += 1;
        let (user, password) = (self.account.clone(), chosen.access.password);
        let login = self.run(Command::Login, format!("LOGIN \"{user}\" \"{password}\""));
        if !login.is_some_and(|reply| reply.is_ok()) {
            self.disconnect();
            return false;
        }
        let extension = if self.resyncs { "QRESYNC" } else { "CONDSTORE" };
        // ENABLE is not an operation on mail, so it is not recorded.
        let enabled = self.connection.as_mut().map(|imap| imap.run(format!("ENABLE {extension}")));
        if enabled.is_none_or(|response| response.is_err()) {
            self.disconnect();
        }
        self.is_connected()
    }

    /// Sends a command and records its outcome. Returns `None` if the connection is lost.
    pub fn run(&mut self, command: Command, wire: impl AsRef<[u8]>) -> Option<Reply> {
        if let Some(distortion) = self.distortion {
            return self.distorted(distortion, command, wire.as_ref());
        }
        let mut record = self.record(command);
        let tag = self.connection.as_mut()?.begin(wire.as_ref());
        self.read_to_tagged(&mut record, tag)
    }

    /// Pipelines several commands and then reads all responses (RFC 9051 §5.5). All are recorded even if the connection
    /// is lost at the first, since the server may have executed them.
    pub fn pipeline(&mut self, commands: Vec<(Command, String)>) -> Option<()> {
        let mut sent = Vec::new();
        for (command, wire) in commands {
            let record = self.record(command);
            sent.push((record, self.connection.as_mut()?.begin(&wire)));
        }
        let mut lost = false;
        for (mut record, tag) in sent {
            lost |= self.read_to_tagged(&mut record, tag).is_none();
        }
        (!lost).then_some(())
    }

    /// Idles for the given time and records the responses (RFC 2177).
    pub fn idle(&mut self, duration: Duration) -> Option<Reply> {
        let mut record = self.record(Command::Idle);
        let end = self.journal.now() + u64::try_from(duration.as_micros()).unwrap_or_default();
        let tag = self.connection.as_mut()?.begin("IDLE");
        let mut done = false;
        let response = tag.and_then(|tag| {
            loop {
                let now = self.journal.now();
                let left =
                    if done { wait::LIMIT } else { Duration::from_micros(end.saturating_sub(now).max(1000)) };
                match self.read_response(left) {
                    Ok(line) => {
                        if let Some(reply) = self.take(&mut record, &tag, &line) {
                            return Ok(reply);
                        }
                    }
                    Err(error) if done || !is_timeout(&error) => return Err(error),
                    Err(_) => {}
                }
                if !done && (self.journal.now() >= end || self.journal.is_paused()) {
                    self.send(b"DONE\r\n")?;
                    done = true;
                }
            }
        });
        self.close(record, response.ok())
    }

    /// Sends nothing and records any unsolicited responses.
    pub fn silence(&mut self, duration: Duration) -> Option<()> {
        let mut record = self.record(Command::Silence);
        loop {
            match self.read_response(duration) {
                Ok(line) => drop(self.take(&mut record, "no tag", &line)),
                Err(error) if is_timeout(&error) => break,
                Err(_) => {
                    self.close(record, None)?;
                    return None;
                }
            }
        }
        self.close(record, Some((Outcome::Ok, String::new()))).map(drop)
    }

    /// Sends a command and disconnects before reading the response. The command is not recorded, so it must be
    /// read-only.
    pub fn send_and_disconnect(&mut self, query: &str) {
        if let Some(imap) = &mut self.connection {
            drop(imap.begin(query));
        }
        self.disconnect();
    }

    fn record(&mut self, command: Command) -> Record {
        self.tags += 1;
        let now = self.journal.now();
        let proxy = self.proxies.get(self.proxy).map(|proxy| proxy.name.clone());
        Record {
            process: self.name.clone(),
            session: self.session,
            via_proxy: proxy.unwrap_or_default(),
            tag: self.tags.to_string(),
            account: self.account.clone(),
            mailbox: self.view.as_ref().map(|view| view.name.clone()),
            uid_validity_known: self.about.take().or(self.view.as_ref().map(|view| view.validity)),
            command,
            t_invoke: now,
            t_complete: now,
            outcome: Outcome::Unknown,
            resp_code: None,
            untagged: Vec::new(),
        }
    }

    /// Reads up to the tagged response.
    fn read_to_tagged(&mut self, record: &mut Record, tag: io::Result<String>) -> Option<Reply> {
        let response = tag.and_then(|tag| {
            loop {
                let line = self.read_response(wait::LIMIT)?;
                if let Some(reply) = self.take(record, &tag, &line) {
                    return Ok(reply);
                }
            }
        });
        self.close(record.clone(), response.ok())
    }

    /// Processes a line. Returns the outcome and response code if it is the tagged response.
    fn take(&mut self, record: &mut Record, tag: &str, line: &[u8]) -> Option<(Outcome, String)> {
        if self.swallows(line) {
            return None;
        }
        if let Some(untagged) = line.strip_prefix(b"* ") {
            let line = recorded(untagged);
            if let Some(view) = &mut self.view {
                view.apply_response(&line);
            }
            let at = self.journal.now();
            record.untagged.push(UntaggedResponse { at, line });
            return None;
        }
        let text = String::from_utf8_lossy(line).into_owned();
        let rest = text.strip_prefix(tag)?.trim_start();
        let (word, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let outcome = match word {
            "OK" => Outcome::Ok,
            "NO" => Outcome::No,
            _ => Outcome::Bad,
        };
        let code = rest.strip_prefix('[').and_then(|rest| rest.split(']').next());
        let code = code.unwrap_or_default().to_owned();
        Some((outcome, self.distort_code(code)))
    }

    fn close(&mut self, mut record: Record, response: Option<(Outcome, String)>) -> Option<Reply> {
        record.t_complete = self.journal.now();
        let Some((outcome, code)) = response else {
            self.disconnect();
            self.journal.add(record);
            return None;
        };
        record.outcome = outcome;
        record.resp_code = Some(code.clone()).filter(|code| !code.is_empty());
        let lines = record.untagged.iter().map(|untagged| untagged.line.clone()).collect();
        self.journal.add(record);
        if let Some(view) = &mut self.view {
            view.resume.read_tagged(&format!("[{code}]"));
            self.memory.extend(view.resync().map(|known| (view.name.clone(), known)));
        }
        Some(Reply { outcome, code, lines })
    }

    fn read_response(&mut self, limit: Duration) -> io::Result<Vec<u8>> {
        let imap = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        imap.read_response(limit)
    }

    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let imap = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        imap.send(bytes)
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}
