//! Throughput benchmarks: logins, appends, reads and deliveries.

use std::collections::BTreeMap;
use std::iter::Cycle;
use std::ops::RangeInclusive;
use std::slice::Iter;

use anyhow::{Context, ensure};
use tokio::task::JoinSet;

use super::filing::Filed;
use super::mailbox::LIST_ITEMS;
use crate::imap::Imap;
use crate::lmtp::Lmtp;
use crate::message::Topic;
use crate::rows::Runs;
use crate::target::Target;
use crate::throughput::Worker;

/// Number of accounts that are populated concurrently.
const POPULATING_MAX: usize = 16;

/// Number of messages that each connection of `download` cycles through.
const DOWNLOADED_MESSAGES: usize = 16;

struct Login {
    target: Target,
    number: usize,
}

impl Worker for Login {
    async fn step(&mut self) -> anyhow::Result<()> {
        let mut client = self.target.connect(self.number).await?;
        client.login(&self.target.user(self.number), &self.target.arguments.password).await?;
        client.logout().await
    }
}

pub async fn login(runs: &mut Runs<'_>, connections: usize) -> anyhow::Result<()> {
    let target = runs.target.clone();
    let worker = |number| Login { target: target.clone(), number };
    let mut workers: Vec<Login> = (0..connections).map(worker).collect();
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    Ok(())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mailboxes {
    /// Each connection appends to its own mailbox, in the account selected by its number.
    Own,
    /// All connections append to one mailbox of the first account.
    Shared,
}

/// The message source of one connection. Numbers advance by the connection count, so no message is sent twice.
struct Messages {
    target: Target,
    next: usize,
    stride: usize,
    done: usize,
}

impl Messages {
    fn of_connection(target: &Target, number: usize, connections: usize) -> Self {
        Self { target: target.clone(), next: number, stride: connections, done: 0 }
    }

    fn next(&mut self, topic: Topic) -> Vec<u8> {
        let message = self.target.message_about(topic, self.next);
        self.next += self.stride;
        message
    }
}

/// A connection that appends messages sequentially.
pub struct Append {
    client: Imap,
    mailbox: String,
    messages: Messages,
}

impl Worker for Append {
    async fn step(&mut self) -> anyhow::Result<()> {
        let message = self.messages.next(Topic::default());
        self.client.append(&self.mailbox, &message).await?;
        self.messages.done += 1;
        Ok(())
    }
}

/// Opens appending connections, each with its own empty mailbox or all sharing one.
pub async fn appenders(
    target: &Target,
    connections: usize,
    mailboxes: Mailboxes,
) -> anyhow::Result<Vec<Append>> {
    let mut workers = Vec::new();
    for number in 0..connections {
        let (account, mailbox) = match mailboxes {
            Mailboxes::Own => (number, format!("load-append-{number}")),
            Mailboxes::Shared => (0, "load-append-shared".to_owned()),
        };
        let mut client = target.session(account).await?;
        if mailboxes == Mailboxes::Own || number == 0 {
            client.clear(&mailbox).await?;
        }
        workers.push(Append {
            client,
            mailbox,
            messages: Messages::of_connection(target, number, connections),
        });
    }
    Ok(workers)
}

pub async fn append(runs: &mut Runs<'_>, connections: usize, mailboxes: Mailboxes) -> anyhow::Result<()> {
    let mut workers = appenders(runs.target, connections, mailboxes).await?;
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    let total: usize = workers.iter().map(|worker| worker.messages.done).sum();
    let mut there = 0;
    for (at, worker) in workers.iter_mut().enumerate() {
        if mailboxes == Mailboxes::Own || at == 0 {
            there += worker.client.messages(&worker.mailbox).await?.unwrap_or(0);
        }
    }
    ensure!(there == total, "appended {total} messages, found {there}");
    Ok(())
}

/// Appends as many messages as fit in `megabytes`, in a single run.
pub async fn populate(runs: &mut Runs<'_>, megabytes: usize) -> anyhow::Result<()> {
    let target = runs.target;
    let accounts = target.arguments.accounts.max(1);
    let fitting = (0..).scan(megabytes * 1_000_000, |left, number| {
        *left = left.checked_sub(target.message_bytes(number).max(1))?;
        Some(())
    });
    let count = fitting.count();
    let fill = move |target: Target, first| async move {
        for account in (first..accounts.min(count)).step_by(POPULATING_MAX) {
            let mut client = target.session(account).await?;
            for number in (account..count).step_by(accounts) {
                client.append("INBOX", &target.message(number)).await?;
            }
            client.logout().await?;
        }
        anyhow::Ok(())
    };
    let all = async {
        let tasks: JoinSet<_> = (0..POPULATING_MAX).map(|first| fill(target.clone(), first)).collect();
        tasks.join_all().await.into_iter().collect()
    };
    runs.rate(count, all).await
}

/// A connection that fetches the messages of one mailbox round-robin.
struct Read {
    client: Imap,
    numbers: Cycle<RangeInclusive<usize>>,
}

impl Worker for Read {
    async fn step(&mut self) -> anyhow::Result<()> {
        let number = self.numbers.next().context("INBOX is empty; run populate first")?;
        let counts = self.client.command(&format!("FETCH {number} BODY.PEEK[]")).await?;
        ensure!(counts.literal_bytes > 0, "no body was returned for message {number}");
        Ok(())
    }
}

pub async fn read(runs: &mut Runs<'_>, connections: usize) -> anyhow::Result<()> {
    let mut workers = Vec::new();
    for number in 0..connections {
        let mut client = runs.target.session(number).await?;
        let numbers = (1..=client.select("INBOX").await?).cycle();
        workers.push(Read { client, numbers });
    }
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    Ok(())
}

/// Like [`read`], from mailboxes that it fills on first use.
pub async fn download(runs: &mut Runs<'_>, connections: usize) -> anyhow::Result<()> {
    let open = |target: Target, number| async move {
        let mailbox = format!("load-download-{number}-{}", target.message_bytes(number));
        let mut client = target.session(number).await?;
        if client.messages(&mailbox).await? != Some(DOWNLOADED_MESSAGES) {
            client.recreate(&mailbox).await?;
            for message in (number..).step_by(connections).take(DOWNLOADED_MESSAGES) {
                client.append(&mailbox, &target.message(message)).await?;
            }
        }
        let numbers = (1..=client.select(&mailbox).await?).cycle();
        anyhow::Ok(Read { client, numbers })
    };
    let opening: JoinSet<_> = (0..connections).map(|number| open(runs.target.clone(), number)).collect();
    let mut workers = opening.join_all().await.into_iter().collect::<Result<_, _>>()?;
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    Ok(())
}

/// An MTA and a mail client of one account.
struct Life {
    mta: Lmtp,
    client: Imap,
    recipient: String,
    messages: Messages,
}

impl Worker for Life {
    async fn step(&mut self) -> anyhow::Result<()> {
        let message = self.messages.next(Topic::default());
        self.mta.deliver(&self.recipient, &message).await?;
        let number = self.client.command("NOOP").await?.exists.context("the delivery was not announced")?;
        self.client.command(&format!("FETCH {number} {LIST_ITEMS}")).await?;
        let body = self.client.command(&format!("FETCH {number} BODY[]")).await?;
        ensure!(body.literal_bytes >= message.len(), "message {number} is incomplete");
        Ok(())
    }
}

/// Takes each message from its delivery to its reader.
pub async fn life(runs: &mut Runs<'_>, accounts: usize) -> anyhow::Result<()> {
    let target = runs.target;
    ensure!(accounts <= target.arguments.accounts, "this row needs --accounts {accounts}");
    let mut workers = Vec::new();
    for number in 0..accounts {
        let mut client = target.session(number).await?;
        client.select("INBOX").await?;
        workers.push(Life {
            mta: target.lmtp(number).await?,
            client,
            recipient: target.recipient(number),
            messages: Messages::of_connection(target, number, accounts),
        });
    }
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    Ok(())
}

struct Deliver {
    client: Lmtp,
    recipient: String,
    messages: Messages,
    /// The kinds of message that it cycles through.
    kinds: Cycle<Iter<'static, Filed>>,
    /// Expected number of delivered messages per mailbox.
    delivered: MailboxCounts,
}

/// Message counts by mailbox.
type MailboxCounts = BTreeMap<&'static str, usize>;

impl Worker for Deliver {
    async fn step(&mut self) -> anyhow::Result<()> {
        let (topic, mailbox) = self.kinds.next().context("no message kinds to deliver")?;
        let message = self.messages.next(*topic);
        self.client.deliver(&self.recipient, &message).await?;
        *self.delivered.entry(*mailbox).or_default() += 1;
        Ok(())
    }
}

/// Delivers these kinds of message round-robin, then verifies that each reached its mailbox.
pub async fn deliver(runs: &mut Runs<'_>, connections: usize, kinds: &'static [Filed]) -> anyhow::Result<()> {
    let target = runs.target;
    let mut expected = count_by_mailbox(target, kinds).await?;
    let mut workers = Vec::new();
    for number in 0..connections {
        let client = target.lmtp(number).await?;
        workers.push(Deliver {
            client,
            recipient: target.recipient(number),
            messages: Messages::of_connection(target, number, connections),
            kinds: kinds.iter().cycle(),
            delivered: MailboxCounts::new(),
        });
    }
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    for (mailbox, count) in workers.iter().flat_map(|worker| &worker.delivered) {
        *expected.entry(*mailbox).or_default() += count;
    }
    let there = count_by_mailbox(target, kinds).await?;
    ensure!(there == expected, "expected {expected:?} after the deliveries, found {there:?}");
    Ok(())
}

/// Counts the messages in the destination mailboxes across all accounts, creating any missing mailbox.
async fn count_by_mailbox(target: &Target, kinds: &[Filed]) -> anyhow::Result<MailboxCounts> {
    let mut count_by_mailbox: MailboxCounts = kinds.iter().map(|(_, mailbox)| (*mailbox, 0)).collect();
    for account in 0..target.arguments.accounts.max(1) {
        let mut client = target.session(account).await?;
        for (mailbox, count) in &mut count_by_mailbox {
            match client.messages(mailbox).await? {
                Some(messages) => *count += messages,
                None => client.recreate(mailbox).await?,
            }
        }
        client.logout().await?;
    }
    Ok(count_by_mailbox)
}
