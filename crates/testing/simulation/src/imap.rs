//! IMAP clients that connect to the proxies and check the responses for consistency.

mod cache;
mod caching_client;
mod client;
mod connection;
mod dump;
pub(crate) mod facts;
mod service;
pub(crate) mod view;
mod watcher;
pub(crate) mod wire;

use std::sync::Arc;

use mailstore::address::Address;
use parking_lot::Mutex;

use crate::history::History;
use crate::proxies::Proxies;
use crate::random::Random;
use facts::MailFacts;

pub use caching_client::{CachingClient, CachingOptions, Deafness};
pub(crate) use client::ImapClient;
pub(crate) use dump::compare_dumps;
pub(crate) use service::{SERVICE_TIME_MAX, check_service};
pub(crate) use watcher::{Watched, messages_after_one_more, watch};

/// The mailboxes that IMAP clients use.
pub(crate) const MAILBOXES: [&str; 2] = ["INBOX", "Archive"];

/// An account shared by IMAP clients. Cheap to clone.
#[derive(Clone)]
pub(crate) struct MailAccount {
    pub(crate) address: Address,
    pub(crate) password: &'static str,
    pub(crate) proxies: Proxies,
    pub(crate) proxy_names: Arc<[String]>,
    pub(crate) history: Arc<Mutex<History>>,
    facts: Arc<Mutex<MailFacts>>,
}

impl MailAccount {
    pub(crate) fn new(
        address: Address,
        password: &'static str,
        (proxies, names): (&Proxies, &[String]),
        history: &Arc<Mutex<History>>,
    ) -> Self {
        Self {
            address,
            password,
            proxies: proxies.clone(),
            proxy_names: names.into(),
            history: Arc::clone(history),
            facts: Arc::default(),
        }
    }

    /// Returns a client that caches INBOX. It changes only flags, since the facts would not know of other changes.
    pub(crate) fn caching_client(&self, uses_qresync: bool, random: Random) -> CachingClient {
        let options = CachingOptions {
            login: format!("LOGIN {} \"{}\"", self.address.as_str(), self.password),
            mailbox: "INBOX".to_owned(),
            uses_qresync,
            changes_messages: false,
            deafness: None,
        };
        CachingClient::new((&self.proxies, &self.proxy_names), options, random)
    }

    /// Connects to a proxy and logs in. Returns `None` if that is currently impossible.
    async fn log_in(&self, proxy: &str, name: &str) -> Option<connection::Connection> {
        let opened = connection::Connection::open(&self.proxies, proxy, name, &self.history).await;
        let mut connection = opened?;
        let login = format!("LOGIN {} \"{}\"", self.address.as_str(), self.password);
        let result = connection.command(&login).await.ok()?;
        if result.is_ok() {
            return Some(connection);
        }
        if !result.is_unknown() {
            connection.violation(&format!("login was rejected: {}", result.status.text));
        }
        None
    }
}
