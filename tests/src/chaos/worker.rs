//! A workload client and its choice of operations.

use std::collections::BTreeMap;
use std::time::Duration;

use history_checker::{Command, Messages};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::client::{Client, ProxyAccess};
use super::deliver::LmtpSender;
use super::journal::Journal;
use super::private_mailboxes::PrivateMailboxes;
use super::view::View;

/// The mailboxes that all clients of an account share.
pub const HOT: [&str; 2] = ["INBOX", "Hot"];
/// Size of a hot mailbox above which clients remove messages instead of appending.
const HOT_MESSAGES: usize = 60;
/// Delay before reconnecting.
const RECONNECT_WAIT: Duration = Duration::from_millis(100);

/// A workload client.
#[derive(Debug)]
pub struct Worker {
    pub client: Client,
    pub random: StdRng,
    /// Tokens by UIDVALIDITY and UID, where known.
    pub tokens: BTreeMap<(u32, u32), String>,
    pub cold: PrivateMailboxes,
    pub lmtp_sender: LmtpSender,
    pub made: u64,
    /// Sizes of the messages that it generates.
    pub sizes: &'static [usize],
    proxies: usize,
}

/// The accounts, proxies and journal that a worker uses.
#[derive(Debug)]
pub struct WorkerContext<'a> {
    pub accounts: &'a [String],
    pub proxies: &'a [ProxyAccess],
    pub journal: &'a Journal,
}

impl Worker {
    pub fn new(number: usize, seed: u64, context: &WorkerContext<'_>) -> Self {
        let name = format!("w{number}");
        let account = context.accounts.get(number % context.accounts.len().max(1));
        let mut client =
            Client::new(&name, account.map_or("", String::as_str), context.proxies, context.journal);
        client.resyncs = number % 4 < 2;
        let number = u64::try_from(number).unwrap_or_default();
        Self {
            client,
            random: StdRng::seed_from_u64(seed.wrapping_mul(1_000).wrapping_add(number)),
            tokens: BTreeMap::new(),
            cold: PrivateMailboxes::new(&name),
            lmtp_sender: LmtpSender::new(&name, context),
            made: 0,
            sizes: &[100, 100, 100, 3_000],
            proxies: context.proxies.len(),
        }
    }

    /// Works until the clients are paused, then checks whether its connection is still alive.
    pub fn run(&mut self, journal: &Journal) {
        while !journal.is_paused() {
            if self.step().is_none() {
                // The connection is lost, or cannot be established yet.
                std::thread::sleep(RECONNECT_WAIT);
            }
        }
        self.noop();
    }

    /// Runs one operation; returns `None` if there is no connection.
    fn step(&mut self) -> Option<()> {
        if !self.client.is_connected() {
            let proxy = self.random.random_range(0..self.proxies.max(1));
            if !self.client.connect(proxy) {
                return None;
            }
        }
        if self.client.view.is_none() {
            let name = self.any_hot();
            return self.select(&name, true);
        }
        let crowded = self.view()?.messages.len() > HOT_MESSAGES;
        match self.random.random_range(0..100) {
            0..14 if crowded => self.remove(),
            0..14 => self.append(),
            14..16 => {
                self.lmtp_sender.deliver(&mut self.random);
                Some(())
            }
            16..40 => self.store(),
            40..60 => self.fetch(),
            60..64 => self.compare_and_set(),
            64..68 => self.fetch_tokens(),
            68..71 => self.fetch_all(),
            71..75 => self.query_changes(),
            75..79 => self.search(),
            79..83 => self.status(),
            83..88 => self.noop(),
            88..91 => self.move_own_message(),
            91..93 => self.copy(),
            93..96 => {
                let name = self.any_hot();
                let resync = self.random.random_bool(0.5);
                self.select(&name, resync)
            }
            96..98 => self.change_names(),
            _ => self.rare(),
        }
    }

    /// Runs one of the rare operations.
    fn rare(&mut self) -> Option<()> {
        match self.random.random_range(0..20) {
            0..4 => {
                let duration = Duration::from_millis(self.random.random_range(100..3_000));
                self.client.idle(duration).map(drop)
            }
            4..6 => self.client.silence(Duration::from_millis(30)),
            6..9 => self.pipelined(),
            9..11 => {
                let close = self.client.run(Command::Close, "CLOSE")?;
                if close.is_ok() {
                    self.client.view = None;
                }
                Some(())
            }
            11..13 => {
                let unselect = self.client.run(Command::Unselect, "UNSELECT")?;
                if unselect.is_ok() {
                    self.client.view = None;
                }
                Some(())
            }
            13..15 => {
                self.client.send_and_disconnect("UID FETCH 1:* (FLAGS)");
                Some(())
            }
            15..17 => {
                self.client.send_and_disconnect("NOOP");
                Some(())
            }
            _ => self.noop(),
        }
    }

    pub fn view(&self) -> Option<&View> {
        self.client.view.as_ref()
    }

    pub fn any_hot(&mut self) -> String {
        (*HOT.choose(&mut self.random).unwrap_or(&"INBOX")).to_owned()
    }

    /// Returns a random message of the view.
    pub fn any_uid(&mut self) -> Option<u32> {
        let uids = self.view()?.uids();
        uids.choose(&mut self.random).copied()
    }

    /// Returns a message of the view whose token satisfies a condition.
    pub fn any_with(&mut self, wanted: impl Fn(&str) -> bool) -> Option<u32> {
        let view = self.client.view.as_ref()?;
        let token = |uid: &u32| self.tokens.get(&(view.validity, *uid));
        let uids = view.uids().into_iter();
        let fitting: Vec<u32> = uids.filter(|uid| token(uid).is_some_and(|token| wanted(token))).collect();
        fitting.choose(&mut self.random).copied()
    }

    /// Selects a mailbox and fetches all of its messages' flags.
    pub fn select(&mut self, name: &str, resync: bool) -> Option<()> {
        let known = self.client.memory.get(name).copied();
        let resync = known.filter(|_| resync && self.client.resyncs);
        let read_only = self.random.random_bool(0.05);
        let verb = if read_only { "EXAMINE" } else { "SELECT" };
        let wire = match resync {
            Some(known) => format!("{verb} {name} (QRESYNC ({} {}))", known.uid_validity, known.modseq),
            None if self.random.random_bool(0.5) => format!("{verb} {name} (CONDSTORE)"),
            None => format!("{verb} {name}"),
        };
        self.client.view = Some(View { name: name.to_owned(), ..View::default() });
        let command = Command::Select { name: name.to_owned(), read_only, resync };
        let reply = self.client.run(command, wire)?;
        if !reply.is_ok() {
            self.client.view = None;
            return Some(());
        }
        self.fetch_all()
    }

    /// Fetches the flags of all messages.
    pub fn fetch_all(&mut self) -> Option<()> {
        let command = Command::Fetch { messages: Messages::All, changed_since: None };
        if self.view()?.messages.is_empty() {
            self.remember(true);
            return self.noop();
        }
        let reply = self.client.run(command, "UID FETCH 1:* (UID FLAGS MODSEQ)")?;
        self.remember(reply.is_ok());
        self.forget();
        Some(())
    }

    pub fn noop(&mut self) -> Option<()> {
        self.client.run(Command::Noop, "NOOP").map(drop)
    }

    /// Caches the state that a later connection can resynchronise from, after an attempt to fetch all messages.
    fn remember(&mut self, is_fetched: bool) {
        let Some(view) = &mut self.client.view else { return };
        view.is_synced |= is_fetched;
        self.client.memory.extend(view.resync().map(|known| (view.name.clone(), known)));
    }

    /// Drops the tokens of expunged messages.
    fn forget(&mut self) {
        let Some(view) = &self.client.view else { return };
        let there: std::collections::BTreeSet<u32> = view.uids().into_iter().collect();
        let validity = view.validity;
        self.tokens.retain(|(known, uid), _| *known != validity || there.contains(uid));
    }
}
