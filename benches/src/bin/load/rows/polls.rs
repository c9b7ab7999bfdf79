//! What devices do most: they log in, look for new mail, and leave.

use anyhow::ensure;

use crate::pop3;
use crate::rows::Runs;
use crate::target::{MESSAGES_PER_APPEND, Target};
use crate::throughput::Worker;

/// The least number of messages in each INBOX.
const MESSAGES: usize = 320;
const HEADERS: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Imap,
    Pop3,
}

struct Device {
    target: Target,
    number: usize,
    protocol: Protocol,
}

impl Worker for Device {
    async fn step(&mut self) -> anyhow::Result<()> {
        let (target, number) = (&self.target, self.number);
        let (user, password) = (target.user(number), &target.arguments.password);
        let messages = match self.protocol {
            Protocol::Pop3 => pop3::poll(target.pop3(number).await?, &user, password).await?,
            Protocol::Imap => {
                let mut client = target.connect(number).await?;
                client.login(&user, password).await?;
                client.command("LIST \"\" *").await?;
                client.select("INBOX").await?;
                let flags = client.command("FETCH 1:* (FLAGS)").await?;
                let headers = client.command(&format!("FETCH 1:{HEADERS} (BODY.PEEK[HEADER])")).await?;
                ensure!(headers.fetched == HEADERS, "got {} headers", headers.fetched);
                client.logout().await?;
                flags.fetched
            }
        };
        ensure!(messages >= MESSAGES, "found {messages} messages");
        Ok(())
    }
}

pub async fn poll(runs: &mut Runs<'_>, connections: usize, protocol: Protocol) -> anyhow::Result<()> {
    let target = runs.target.clone();
    for account in 0..connections.min(target.arguments.accounts) {
        let mut client = target.session(account).await?;
        let missing = MESSAGES.saturating_sub(client.messages("INBOX").await?.unwrap_or(0));
        let message = |number| target.message(account * MESSAGES + number);
        client.fill("INBOX", missing, MESSAGES_PER_APPEND, message).await?;
        client.logout().await?;
    }
    let device = |number| Device { target: target.clone(), number, protocol };
    let mut workers: Vec<Device> = (0..connections).map(device).collect();
    for _ in 0..runs.count() {
        workers = runs.throughput(workers).await?;
    }
    Ok(())
}
