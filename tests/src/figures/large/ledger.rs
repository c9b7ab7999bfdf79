//! A load on random accounts that records every acknowledged message.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::figures::percentile;
use crate::imap::Status;
use crate::{Access, Imap, Server, lmtp, log, mail, wait};

const CLIENTS: u64 = 8;
const DOMAINS: usize = 100;
/// Leaves CPU time to the nodes, which share the machine.
const PAUSE: Duration = Duration::from_millis(200);

/// Returns the address of an account.
pub(super) fn address(number: usize) -> String {
    format!("user{number}@domain{}.example", number % DOMAINS)
}

/// The acknowledged messages of each account.
type Acknowledged = BTreeMap<usize, Vec<Vec<u8>>>;

/// A running load.
pub(super) struct Ledger {
    access: Access,
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    acknowledged: Mutex<Acknowledged>,
    /// The duration of each operation since the figures were last taken, and whether it succeeded.
    operations: Mutex<Vec<(Duration, bool)>>,
}

impl Ledger {
    /// Starts clients that alternate between a delivery and a session with an APPEND.
    pub(super) fn begin(proxies: &[Server], accounts: usize) -> Self {
        let shared = Arc::<Shared>::default();
        let clients = (0..CLIENTS).zip(proxies.iter().cycle()).map(|(client, proxy)| {
            let (shared, access) = (Arc::clone(&shared), proxy.access().clone());
            std::thread::spawn(move || shared.run(&access, client, accounts))
        });
        Self {
            clients: clients.collect(),
            access: proxies[0].access().clone(),
            shared,
        }
    }

    /// Describes the operations since the last call.
    pub(super) fn take_figures(&self) -> String {
        let operations = std::mem::take(&mut *self.shared.operations.lock().expect("no panic"));
        let failed = operations.iter().filter(|(_, succeeded)| !succeeded).count();
        let mut times = Vec::from_iter(operations.into_iter().map(|(time, _)| time));
        times.sort_unstable();
        let [median, slowest] = [50, 100].map(|share| percentile(&times, share).as_millis());
        format!(
            "{} operations, {failed} failed; median {median} ms, slowest {slowest} ms",
            times.len()
        )
    }

    /// Stops the load, and returns the number of acknowledged messages if each is stored once.
    pub(super) fn end_and_compare(self) -> Result<usize, String> {
        self.shared.is_over.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.join().map_err(|_| "a client panicked")?;
        }
        let acknowledged = self.shared.acknowledged.lock().expect("no panic");
        for (account, messages) in &*acknowledged {
            let inbox = Imap::login_as(&self.access, &address(*account)).dump("INBOX");
            // A delivery adds trace fields.
            let copies = |sent: &[u8]| inbox.iter().filter(|stored| stored.body.ends_with(sent)).count();
            if let Some(sent) = messages.iter().find(|sent| copies(sent) != 1) {
                let subject = mail::header(sent, "Subject");
                return Err(format!(
                    "{} has {} copies of {subject:?}",
                    address(*account),
                    copies(sent)
                ));
            }
        }
        Ok(acknowledged.values().map(Vec::len).sum())
    }
}

impl Shared {
    fn run(&self, access: &Access, client: u64, accounts: usize) {
        let mut random = StdRng::seed_from_u64(client);
        for round in (0_u64..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            let (account, began) = (random.random_range(0..accounts), Instant::now());
            // Every tenth is too large for a log entry.
            let message = mail::large_message(
                &format!("{client}-{round}"),
                if round % 20 < 2 { 200_000 } else { 4_000 },
            );
            let outcome = match round % 2 {
                0 => lmtp::Session::connect(access.lmtp)
                    .and_then(|mut lmtp| lmtp.deliver(&address(account), &message)),
                _ => check_and_append(access, &address(account), &message),
            };
            self.operations
                .lock()
                .expect("no panic")
                .push((began.elapsed(), outcome.is_ok()));
            match outcome {
                Ok(()) => self
                    .acknowledged
                    .lock()
                    .expect("no panic")
                    .entry(account)
                    .or_default()
                    .push(message),
                Err(error) => log::info(&format!("{}: {error}", address(account))),
            }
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
    let refused = responses
        .into_iter()
        .find(|response| response.status != Status::Ok);
    refused.map_or(Ok(()), |response| Err(io::Error::other(response.text)))
}
