//! Fills a server with accounts and mail that can be derived again, and verifies samples of them.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use cluster_tests::imap::{ImapResponse, Status};
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Imap, Program, Scratch, Server, log, mail, wait};
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Number of concurrent sessions.
const SESSIONS: usize = 16;
/// Accounts per command, so that none reaches the harness's time limit.
const ACCOUNT_BATCH: u64 = 2_000;
/// Number of concurrent commands that add accounts.
const ACCOUNT_COMMANDS: usize = 2;
/// Number of sampled accounts, which is enough to reach nearly all of 16 groups.
const SAMPLED_ACCOUNTS: u64 = 64;
/// Number of sampled messages in each of them.
const SAMPLED_MESSAGES: u64 = 16;
/// Attempts to fill one account.
const ATTEMPTS_MAX: u32 = 5;
/// Receives the mail that arrives just before an outage.
const RECENT_MAILBOX: &str = "Recent";

/// The contents of a node.
#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) accounts: u64,
    pub(super) messages: u64,
}

/// What a server has acknowledged. Messages are numbered, and fill the INBOX of one account after the other.
pub(super) struct Population {
    size: Size,
    per_account: u64,
    batch: u64,
    /// The account of each message in [`RECENT_MAILBOX`], in order of arrival.
    recent: Vec<u64>,
}

impl Population {
    pub(super) fn new(sizes: &[Size], per_account: u64, batch: u64) -> Self {
        let needed = sizes.iter().map(|size| size.messages.div_ceil(size.accounts));
        Self {
            size: Size::default(),
            per_account: needed.fold(per_account, u64::max),
            batch,
            recent: Vec::new(),
        }
    }

    pub(super) fn size(&self) -> Size {
        self.size
    }

    pub(super) fn add_accounts(&mut self, server: &Server, total: u64) {
        let hash = Program::new("doveadm")
            .arguments(["-O", "pw", "-s", "SHA512-CRYPT", "-r", "1000", "-p", PASSWORD])
            .succeed();
        let scratch = Scratch::new();
        let batches = split(self.size.accounts..total, ACCOUNT_BATCH);
        concurrently(&batches, ACCOUNT_COMMANDS, |batch| {
            let lines: String = batch.clone().map(|account| address(account) + ":" + &hash).collect();
            let file = scratch.file(&batch.start.to_string(), lines);
            server.admin_ok(&["account", "add", "--file", &file.to_string_lossy()]);
        });
        self.size.accounts = total;
    }

    /// Returns the number of sessions that failed and were retried.
    pub(super) fn add_messages(&mut self, access: &Access, total: u64) -> u32 {
        let accounts =
            Vec::from_iter(self.size.messages / self.per_account..total.div_ceil(self.per_account));
        self.size.messages = total;
        let retries = concurrently(&accounts, SESSIONS, |&account| {
            let mut failures = 0;
            while let Err(error) = self.fill(access, account) {
                failures += 1;
                let failure = format!("failed to fill {}: {error}", address(account));
                assert!(failures < ATTEMPTS_MAX && error.kind() != ErrorKind::ConnectionRefused, "{failure}");
                log::info(&failure);
            }
            failures
        });
        retries.into_iter().sum()
    }

    /// Appends what the INBOX of an account lacks.
    fn fill(&self, access: &Access, account: u64) -> io::Result<()> {
        let mut client = Imap::try_login(access, &address(account))?;
        let numbers = self.inbox(account);
        for batch in split(numbers.start + client.count("INBOX")..numbers.end, self.batch) {
            let mut command = b"APPEND INBOX".to_vec();
            for message in batch.map(message) {
                command.extend(format!(" {{{}+}}\r\n", message.len()).into_bytes());
                command.extend(message);
            }
            run(&mut client, command)?;
        }
        Ok(())
    }

    /// Appends one more message to each sampled account.
    pub(super) fn add_recent_mail(&mut self, access: &Access) {
        let added: Vec<_> = self.sampled_accounts().into_iter().zip(self.recent.len()..).collect();
        concurrently(&added, SESSIONS, |&(account, position)| {
            let mut client = Imap::login_as(access, &address(account));
            if !self.recent.contains(&account) {
                client.ok(format!("CREATE {RECENT_MAILBOX}"));
            }
            client.append_all(RECENT_MAILBOX, &[recent_message(position)]);
        });
        self.recent.extend(added.iter().map(|(account, _)| account));
    }

    /// Returns when each sampled account first served a message.
    pub(super) fn await_service(&self, access: &Access) -> Vec<Instant> {
        concurrently(&self.sampled_accounts(), SESSIONS, |&account| {
            let fetch = || {
                let mut client = Imap::try_login(access, &address(account))?;
                run(&mut client, "EXAMINE INBOX")?;
                run(&mut client, "FETCH 1 (BODY.PEEK[])")
            };
            wait::until("LOGIN and FETCH", || fetch().ok());
            Instant::now()
        })
    }

    /// Compares sampled messages and all recent ones with what was appended, and logs in to the newest account.
    pub(super) fn verify(&self, access: &Access) {
        concurrently(&self.sampled_accounts(), SESSIONS, |&account| {
            let (name, numbers) = (address(account), self.inbox(account));
            let mut client = Imap::login_as(access, &name);
            let count = numbers.end - numbers.start;
            assert_eq!(client.ok("EXAMINE INBOX").number("EXISTS"), Some(count), "messages of {name}");
            for offset in spread(count, SAMPLED_MESSAGES) {
                let fetched = client.ok(format!("FETCH {} (BODY.PEEK[])", offset + 1)).fetched();
                let bodies = fetched.into_iter().map(|fetched| fetched.body);
                assert!(
                    bodies.eq([message(numbers.start + offset)]),
                    "message {} of {name} differs",
                    offset + 1
                );
            }
            if self.recent.contains(&account) {
                let own = self.recent.iter().enumerate().filter(|(_, owner)| **owner == account);
                let bodies = client.dump(RECENT_MAILBOX).into_iter().map(|fetched| fetched.body);
                assert!(
                    bodies.eq(own.map(|(position, _)| recent_message(position))),
                    "recent mail of {name} differs"
                );
            }
        });
        drop(Imap::login_as(access, &address(self.size.accounts - 1)));
    }

    /// Returns the numbers of the messages in the INBOX of an account that has mail.
    fn inbox(&self, account: u64) -> Range<u64> {
        let first = account * self.per_account;
        first..self.size.messages.min(first + self.per_account)
    }

    fn sampled_accounts(&self) -> Vec<u64> {
        spread(self.size.messages.div_ceil(self.per_account), SAMPLED_ACCOUNTS)
    }
}

fn address(account: u64) -> String {
    format!("user{account}@example.org")
}

/// Returns a message of 0.9 KB, whose text is random letters.
fn message(number: u64) -> Vec<u8> {
    let mut random = StdRng::seed_from_u64(number);
    let subject = format!("Number {number} {:08x}", random.random::<u32>());
    let lines = [(); 8].map(|()| Alphanumeric.sample_string(&mut random, 74));
    mail::message(&subject, &lines.join("\n"))
}

fn recent_message(position: usize) -> Vec<u8> {
    message(u64::MAX - position as u64)
}

fn run(client: &mut Imap, command: impl AsRef<[u8]>) -> io::Result<ImapResponse> {
    let response = client.run(command)?;
    match response.status {
        Status::Ok => Ok(response),
        Status::No | Status::Bad => Err(io::Error::other(response.text)),
    }
}

/// Returns up to `samples` evenly spaced numbers below `count`, including the first and the last.
fn spread(count: u64, samples: u64) -> Vec<u64> {
    let samples = samples.min(count);
    (0..samples).map(|sample| sample * (count - 1) / (samples - 1).max(1)).collect()
}

fn split(range: Range<u64>, length: u64) -> Vec<Range<u64>> {
    let pieces = 0..range.end.saturating_sub(range.start).div_ceil(length);
    let starts = pieces.map(|piece| range.start + piece * length);
    starts.map(|start| start..range.end.min(start + length)).collect()
}

/// Applies `act` to all items on several threads, and returns the results in any order.
fn concurrently<T: Sync, R: Send>(items: &[T], threads: usize, act: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicU64::new(0);
    let take = || items.get(usize::try_from(next.fetch_add(1, Ordering::Relaxed)).ok()?);
    std::thread::scope(|scope| {
        let work = || std::iter::from_fn(&take).map(&act).collect::<Vec<_>>();
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let results = workers.into_iter().map(|worker| worker.join());
        results.flat_map(|results| results.expect("a worker without a failure")).collect()
    })
}
