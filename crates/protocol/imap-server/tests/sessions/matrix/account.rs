//! The account fixture for each command.

use imap_server::ProxyOptions;
use mailstore::account::QuotaLimits;
use testkit::transcript::Peer;

use crate::support::{Server, is_ok};

/// A server with one account. INBOX has UIDs 2, 3 and 4, so that no sequence number equals its UID. The messages are
/// `\Deleted` and unseen, so that every command has an effect.
pub struct Account {
    pub server: Server,
    /// A session that has INBOX selected and nothing enabled.
    other: Peer,
}

impl Account {
    /// Creates the account, with a second mailbox that is subscribed and has a message.
    pub async fn new(options: ProxyOptions, mailbox: &str) -> Self {
        let limits = QuotaLimits { messages: Some(1000), ..QuotaLimits::default() };
        let server = Server::new(options, limits);
        let other = server.logged_in().await;
        let mut account = Self { server, other };
        account.change(&format!("CREATE \"{mailbox}\"")).await;
        account.change(&format!("SUBSCRIBE \"{mailbox}\"")).await;
        account.change(&format!("APPEND \"{mailbox}\" {{1+}}\r\nx")).await;
        for _ in 0..4 {
            account.change("APPEND INBOX (\\Deleted) {1+}\r\nx").await;
        }
        account.change("SELECT INBOX").await;
        account.change("UID EXPUNGE 1").await;
        account
    }

    /// Runs a command in the other session.
    pub async fn change(&mut self, command: &str) -> Vec<String> {
        let reply = self.other.command("o", command).await;
        assert!(is_ok(&reply), "{command}: {reply:?}");
        reply
    }

    /// Opens a session that has INBOX selected.
    pub async fn session(&self, enabled: &str) -> Peer {
        let mut peer = self.server.logged_in().await;
        if !enabled.is_empty() {
            let reply = peer.command("en", &format!("ENABLE {enabled}")).await;
            assert!(is_ok(&reply), "{enabled}: {reply:?}");
        }
        let select = peer.command("in", "SELECT INBOX").await;
        assert!(is_ok(&select), "{select:?}");
        peer
    }
}
