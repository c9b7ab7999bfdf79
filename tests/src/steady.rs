//! A light load in which no command may fail, to check that clients do not notice cluster maintenance.
//!
//! Each account has a writer at one proxy and an IDLE watcher at the next. A round appends a message, waits for the
//! watcher's notification, flags the message and reads it back. Rounds are sequential, so the load never outpaces the
//! cluster. A connection may close only because its proxy stops.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;

use crate::imap::{ImapResponse, Status};
use crate::server::{ACCOUNTS, Access};
use crate::{Imap, Server, log, mail, wait};

/// The flag that each message gets.
const MARK: &str = "\\Flagged";

/// A running load.
#[derive(Debug)]
pub struct SteadyLoad {
    proxies: Vec<Arc<ProxyAccess>>,
    rounds: Arc<AtomicU64>,
    over: Arc<AtomicBool>,
    pairs: Vec<JoinHandle<Pair>>,
}

/// A proxy as clients see it.
#[derive(Debug)]
struct ProxyAccess {
    access: Access,
    closed: AtomicBool,
    /// Number of times that it was closed; each closing ends all earlier connections.
    closings: AtomicU64,
}

/// One account, written through one proxy and watched through the other.
#[derive(Debug)]
struct Pair {
    user: String,
    proxies: [Arc<ProxyAccess>; 2],
    made: u64,
    /// Subjects of the messages that were acknowledged.
    stored: BTreeSet<String>,
    /// Subjects of the messages that went unanswered because the proxy stopped.
    open: BTreeSet<String>,
    failed: Vec<String>,
}

impl SteadyLoad {
    /// Starts the load on empty accounts, through these proxies.
    ///
    /// # Panics
    /// If there is no proxy.
    #[must_use]
    pub fn begin(proxies: &[Server]) -> Self {
        let proxy = |proxy: &Server| {
            Arc::new(ProxyAccess {
                access: proxy.access().clone(),
                closed: AtomicBool::new(false),
                closings: AtomicU64::new(0),
            })
        };
        let proxies: Vec<_> = proxies.iter().map(proxy).collect();
        let (rounds, over) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let pairs = ACCOUNTS.iter().enumerate().map(|(index, user)| {
            let proxy = |at: usize| proxies.iter().cycle().nth(index + at).cloned().expect("a proxy");
            let mut pair = Pair {
                user: (*user).to_owned(),
                proxies: [proxy(0), proxy(1)],
                made: 0,
                stored: BTreeSet::new(),
                open: BTreeSet::new(),
                failed: Vec::new(),
            };
            let (rounds, over) = (Arc::clone(&rounds), Arc::clone(&over));
            std::thread::spawn(move || {
                pair.run(&rounds, &over);
                pair
            })
        });
        Self { pairs: pairs.collect(), proxies, rounds, over }
    }

    /// Runs `act`, which may close a proxy's connections. Its clients reconnect afterwards.
    ///
    /// # Panics
    /// If there is no such proxy.
    pub fn without<R>(&self, proxy: usize, act: impl FnOnce() -> R) -> R {
        let proxy = self.proxies.get(proxy).expect("one of the proxies");
        proxy.closed.store(true, Ordering::SeqCst);
        proxy.closings.fetch_add(1, Ordering::SeqCst);
        let result = act();
        proxy.closed.store(false, Ordering::SeqCst);
        result
    }

    /// Waits for the given number of further rounds.
    ///
    /// # Panics
    /// If the load stalls.
    pub fn wait_for_rounds(&self, rounds: u64) {
        let until = self.rounds.load(Ordering::Relaxed) + rounds;
        wait::until("the load to make progress", || {
            let ended = self.pairs.iter().any(JoinHandle::is_finished);
            (ended || self.rounds.load(Ordering::Relaxed) >= until).then_some(())
        });
    }

    /// Stops the load and compares the stored messages with the acknowledged ones.
    ///
    /// # Panics
    /// If a command failed, a connection closed unexpectedly, or a message is missing or duplicated.
    pub fn end(mut self) {
        self.over.store(true, Ordering::Relaxed);
        let pairs = std::mem::take(&mut self.pairs).into_iter();
        let mut failed = Vec::new();
        for pair in pairs.map(|pair| pair.join().expect("the load thread finishes")) {
            failed.extend(pair.failed.iter().map(|why| format!("{}: {why}", pair.user)));
            pair.compare(&mut failed);
        }
        log::info(&format!("{} rounds of the load", self.rounds.load(Ordering::Relaxed)));
        assert!(failed.is_empty(), "failed:\n{}", failed.join("\n"));
    }
}

impl Drop for SteadyLoad {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

impl Pair {
    /// Runs until the load is stopped or something fails.
    fn run(&mut self, rounds: &AtomicU64, over: &AtomicBool) {
        while !over.load(Ordering::Relaxed) && self.failed.is_empty() {
            let opened = || self.proxies.iter().all(|proxy| !proxy.closed.load(Ordering::SeqCst));
            wait::until("the proxies to serve", || opened().then_some(()));
            let closings = self.closings();
            if let Err(error) = self.work(rounds, over)
                && self.closings() == closings
            {
                self.failed.push(error.to_string());
            }
        }
    }

    fn closings(&self) -> [u64; 2] {
        let closings = |proxy: &Arc<ProxyAccess>| proxy.closings.load(Ordering::SeqCst);
        self.proxies.each_ref().map(closings)
    }

    fn work(&mut self, rounds: &AtomicU64, over: &AtomicBool) -> io::Result<()> {
        let [mut writer, mut watcher] = [self.login(0)?, self.login(1)?];
        let mut count = succeeded(watcher.run("SELECT INBOX")?)?.number("EXISTS").unwrap_or(0);
        let idle = watcher.begin("IDLE")?;
        succeeded(writer.run("SELECT INBOX")?)?;
        while !over.load(Ordering::Relaxed) {
            let subject = format!("round-{}", self.made);
            let message = mail::message(&subject, "while somebody works on the cluster");
            self.made += 1;
            self.open.insert(subject.clone());
            let appended = succeeded(writer.append("INBOX", "", &message)?)?;
            self.open.remove(&subject);
            self.stored.insert(subject);
            count += 1;
            wait_for_exists(&mut watcher, count)?;
            let uid = appended.code_numbers("APPENDUID").pop().unwrap_or_default();
            succeeded(writer.run(format!("UID STORE {uid} +FLAGS.SILENT ({MARK})"))?)?;
            let read = succeeded(writer.run(format!("UID FETCH {uid} (FLAGS BODY.PEEK[])"))?)?;
            let read = read.fetched().pop().filter(|read| read.uid == uid);
            let as_sent = read.is_some_and(|read| read.body == message && is_marked(&read.flags));
            as_sent
                .then_some(())
                .ok_or_else(|| io::Error::other(format!("UID {uid} differs from what was sent")))?;
            rounds.fetch_add(1, Ordering::Relaxed);
        }
        watcher.send(b"DONE\r\n")?;
        succeeded(watcher.end(&idle)?).map(drop)
    }

    fn login(&self, proxy: usize) -> io::Result<Imap> {
        let proxy = self.proxies.get(proxy).expect("invariant: two proxies");
        Imap::try_login(&proxy.access, &self.user)
    }

    /// Compares the stored messages with the acknowledged ones.
    fn compare(&self, failed: &mut Vec<String>) {
        let [proxy, _] = &self.proxies;
        let mut missing = self.stored.clone();
        for message in Imap::login_as(&proxy.access, &self.user).dump("INBOX") {
            let subject = mail::header(&message.body, "Subject").unwrap_or_default();
            let expected = missing.remove(&subject) || self.open.contains(&subject);
            if !expected {
                failed.push(format!("{}: {subject:?} is duplicated or was never sent", self.user));
            }
        }
        failed.extend(missing.iter().map(|subject| format!("{}: {subject} is lost", self.user)));
    }
}

fn is_marked(flags: &[String]) -> bool {
    flags.iter().any(|flag| flag == MARK)
}

/// Returns the response if the command succeeded.
fn succeeded(response: ImapResponse) -> io::Result<ImapResponse> {
    match response.status {
        Status::Ok => Ok(response),
        Status::No | Status::Bad => Err(io::Error::other(format!("refused: {}", response.text))),
    }
}

/// Waits until a session in IDLE is notified of at least `count` messages.
fn wait_for_exists(watcher: &mut Imap, count: u64) -> io::Result<()> {
    loop {
        let line = watcher.read_response(wait::LIMIT)?;
        let line = String::from_utf8_lossy(&line).into_owned();
        let exists = line.strip_prefix("* ").and_then(|rest| rest.strip_suffix(" EXISTS"));
        if exists.and_then(|exists| exists.parse().ok()).is_some_and(|exists: u64| exists >= count) {
            return Ok(());
        }
    }
}
