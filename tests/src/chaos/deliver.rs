//! LMTP delivery (RFC 2033), recorded per recipient.

use std::net::TcpStream;

use history_checker::{Command, Outcome, Record};
use rand::RngExt;
use rand::rngs::StdRng;

use super::client::ProxyAccess;
use super::journal::Journal;
use super::message::Message;
use super::worker::WorkerContext;
use crate::{lmtp, wait};

/// Delivers messages to several accounts at once.
#[derive(Debug)]
pub struct LmtpSender {
    name: String,
    accounts: Vec<String>,
    proxies: Vec<ProxyAccess>,
    journal: Journal,
    made: u64,
}

impl LmtpSender {
    pub fn new(client: &str, context: &WorkerContext<'_>) -> Self {
        Self {
            name: format!("{client}-lmtp"),
            accounts: context.accounts.to_vec(),
            proxies: context.proxies.to_vec(),
            journal: context.journal.clone(),
            made: 0,
        }
    }

    /// Delivers a message to a random subset of the accounts over a new connection.
    pub fn deliver(&mut self, random: &mut StdRng) {
        self.made += 1;
        let message = Message::make(&format!("lmtp-{}-{}", self.name, self.made), 100);
        let mut accounts = self.accounts.clone();
        accounts.retain(|_| random.random_bool(0.7));
        let proxy = random.random_range(0..self.proxies.len().max(1));
        let Some(proxy) = self.proxies.get(proxy).cloned() else {
            return;
        };
        if accounts.is_empty() {
            return;
        }
        let begin = self.journal.now();
        let mut answers = Vec::new();
        // If the connection fails, nothing was sent.
        let Ok(stream) = TcpStream::connect_timeout(&proxy.access.lmtp, wait::LIMIT) else {
            return;
        };
        // The number of replies shows which recipients went unanswered.
        drop(lmtp::transact(stream, &accounts, &message.bytes, &mut answers));
        for (at, account) in accounts.iter().enumerate() {
            let (outcome, code) = match answers.get(at) {
                Some(reply) if reply.starts_with('2') => (Outcome::Ok, None),
                // A transient failure may have an unknown outcome.
                Some(reply) if reply.starts_with('4') => (Outcome::No, Some("UNAVAILABLE".to_owned())),
                Some(_) => (Outcome::No, None),
                None => (Outcome::Unknown, None),
            };
            self.journal.add(Record {
                process: self.name.clone(),
                session: u32::try_from(self.made).unwrap_or(u32::MAX),
                via_proxy: proxy.name.clone(),
                tag: at.to_string(),
                account: account.clone(),
                mailbox: None,
                uid_validity_known: None,
                command: Command::Deliver {
                    token: message.token.clone(),
                    hash: message.content.hash.clone(),
                    size: 0,
                },
                t_invoke: begin,
                t_complete: self.journal.now(),
                outcome,
                resp_code: code,
                untagged: Vec::new(),
            });
        }
    }
}
