//! A load on random accounts that records every acknowledged message.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::cluster::Cluster;
use crate::imap::Status;
use crate::server::PASSWORD;
use crate::statistics::percentile;
use crate::{Access, Imap, Program, Scratch, Server, lmtp, log, mail, wait};

/// Accounts per command, so that none reaches the harness's time limit, and the number of concurrent commands.
const ACCOUNT_BATCH: usize = 1_000;
const ACCOUNT_COMMANDS: usize = 4;
const DOMAINS: usize = 100;
/// Leaves CPU time to the nodes, which share the machine.
const PAUSE: Duration = Duration::from_millis(200);

/// Returns the address of an account.
#[must_use]
pub fn address(number: usize) -> String {
    format!("user{number}@domain{}.example", number % DOMAINS)
}

/// Creates the accounts with the numbers below `count`.
///
/// # Panics
/// If that fails.
pub fn add_accounts(cluster: &Cluster, count: usize) {
    let hash = Program::new("doveadm")
        .arguments(["-O", "pw", "-s", "SHA512-CRYPT", "-r", "1000", "-p", PASSWORD])
        .succeed();
    let (scratch, next) = (Scratch::new(), AtomicUsize::new(0));
    let add = |node: &Server| {
        let starts = std::iter::repeat_with(|| next.fetch_add(ACCOUNT_BATCH, Ordering::Relaxed));
        for first in starts.take_while(|first| *first < count) {
            let numbers = first..count.min(first + ACCOUNT_BATCH);
            let lines: String = numbers.map(|number| address(number) + ":" + &hash).collect();
            let file = scratch.file(&first.to_string(), lines);
            node.admin_ok(&["account", "add", "--file", &file.to_string_lossy()]);
        }
    };
    std::thread::scope(|scope| {
        for node in cluster.nodes.iter().take(ACCOUNT_COMMANDS) {
            scope.spawn(|| add(node));
        }
    });
}

/// The shape of a load.
#[derive(Clone, Copy)]
pub struct Load {
    /// Number of accounts that get mail.
    pub accounts: usize,
    /// Number of clients. Each stores up to five messages a second.
    pub clients: u64,
    /// Builds a message from its subject and its number among those of its client.
    pub message: fn(&str, u64) -> Vec<u8>,
}

/// What the clients have been told.
#[derive(Default)]
pub struct Outcome {
    /// The acknowledged messages of each account.
    pub acknowledged: BTreeMap<usize, Vec<Vec<u8>>>,
    /// Number of operations that failed.
    pub failed: usize,
}

/// A running load.
pub struct Ledger {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    outcome: Mutex<Outcome>,
    /// The duration of each operation since the figures were last taken, and whether it succeeded.
    operations: Mutex<Vec<(Duration, bool)>>,
}

impl Ledger {
    /// Starts clients that alternate between a delivery and a session with an APPEND.
    #[must_use]
    pub fn begin(proxies: &[Server], load: Load) -> Self {
        let shared = Arc::<Shared>::default();
        let clients = (0..load.clients).zip(proxies.iter().cycle()).map(|(client, proxy)| {
            let (shared, access) = (Arc::clone(&shared), proxy.access().clone());
            std::thread::spawn(move || shared.run(&access, client, load))
        });
        Self { clients: clients.collect(), shared }
    }

    /// Describes the operations since the last call.
    #[must_use]
    pub fn take_figures(&self) -> String {
        let operations = std::mem::take(&mut *self.shared.operations.lock().expect("no panic"));
        let failed = operations.iter().filter(|(_, succeeded)| !succeeded).count();
        let mut times = Vec::from_iter(operations.into_iter().map(|(time, _)| time));
        times.sort_unstable();
        let [median, slowest] = [50, 100].map(|share| percentile(&times, share).as_millis());
        format!("{} operations, {failed} failed; median {median} ms, slowest {slowest} ms", times.len())
    }

    /// Returns the number of messages that have been acknowledged so far.
    #[must_use]
    pub fn count(&self) -> usize {
        self.shared.outcome.lock().expect("no panic").count()
    }

    /// Stops the load.
    ///
    /// # Panics
    /// If a client has panicked.
    #[must_use]
    pub fn end(mut self) -> Outcome {
        self.shared.is_over.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.join().expect("no panic");
        }
        std::mem::take(&mut self.shared.outcome.lock().expect("no panic"))
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
    }
}

impl Outcome {
    /// Returns the number of acknowledged messages.
    #[must_use]
    pub fn count(&self) -> usize {
        self.acknowledged.values().map(Vec::len).sum()
    }

    /// Compares the acknowledged messages with those on a server, and returns their number.
    ///
    /// # Errors
    /// Fails unless each is stored once.
    pub fn compare(&self, access: &Access) -> Result<usize, String> {
        for (account, messages) in &self.acknowledged {
            let inbox = Imap::login_as(access, &address(*account)).dump("INBOX");
            // A delivery adds trace fields.
            let copies = |sent: &[u8]| inbox.iter().filter(|stored| stored.body.ends_with(sent)).count();
            if let Some(sent) = messages.iter().find(|sent| copies(sent) != 1) {
                let subject = mail::header(sent, "Subject");
                return Err(format!("{} has {} copies of {subject:?}", address(*account), copies(sent)));
            }
        }
        Ok(self.count())
    }
}

impl Shared {
    fn run(&self, access: &Access, client: u64, load: Load) {
        let mut random = StdRng::seed_from_u64(client);
        for round in (0_u64..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            let (account, began) = (random.random_range(0..load.accounts), Instant::now());
            let message = (load.message)(&format!("{client}-{round}"), round);
            let result = match round % 2 {
                0 => lmtp::Session::connect(access.lmtp)
                    .and_then(|mut lmtp| lmtp.deliver(&address(account), &message)),
                _ => check_and_append(access, &address(account), &message),
            };
            self.operations.lock().expect("no panic").push((began.elapsed(), result.is_ok()));
            let mut outcome = self.outcome.lock().expect("no panic");
            match result {
                Ok(()) => outcome.acknowledged.entry(account).or_default().push(message),
                Err(error) => {
                    outcome.failed += 1;
                    log::info(&format!("{}: {error}", address(account)));
                }
            }
            drop(outcome);
            wait::pass(PAUSE);
        }
    }
}

fn check_and_append(access: &Access, user: &str, message: &[u8]) -> io::Result<()> {
    let mut client = Imap::try_login(access, user)?;
    let responses = [
        client.run("SELECT INBOX")?,
        client.run("UID FETCH 1:* (FLAGS BODY.PEEK[HEADER])")?,
        client.append("INBOX", "", message)?,
    ];
    let refused = responses.into_iter().find(|response| response.status != Status::Ok);
    refused.map_or(Ok(()), |response| Err(io::Error::other(response.text)))
}
