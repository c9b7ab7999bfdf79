//! An account whose Sieve script has failing actions.

use std::time::Duration;

use crate::cluster::BalancedCluster;
use crate::imap::Fetched;
use crate::server::Access;
use crate::smarthost::{BUSY, REFUSING, UNKNOWN};
use crate::{Imap, mail, wait};

/// How long the queue may take to drain. Mail that a killed leader was sending stays leased for much longer.
const DRAIN_MAX: Duration = Duration::from_secs(15);

/// The subjects that the script distinguishes.
const KINDS: [&str; 8] = ["Relayed", "Unknown", "Twice", "Copied", "Busy", "Mixed", "Shared", "Denied"];

/// Returns a message for the account.
pub(super) fn message(number: usize) -> Vec<u8> {
    let kind = KINDS[number % KINDS.len()];
    mail::message(&format!("{kind}-{number}"), "while actions fail")
}

fn script(owner: &str) -> String {
    let actions = [
        "redirect \"eve@example.com\";".to_owned(),
        format!("redirect \"{UNKNOWN}\";"),
        format!("redirect \"{UNKNOWN}\"; redirect \"{REFUSING}\";"),
        format!("redirect :copy \"{REFUSING}\";"),
        format!("redirect \"{BUSY}\";"),
        format!("redirect \"{REFUSING}\"; fileinto \"Other Users/{owner}/Missing\";"),
        format!("fileinto \"Other Users/{owner}/Team\";"),
        format!("fileinto \"Other Users/{owner}/INBOX\";"),
    ];
    let rules = KINDS.iter().zip(actions);
    let rules =
        rules.map(|(kind, action)| format!("if header :matches \"subject\" \"{kind}-*\" {{ {action} }}\n"));
    format!("require [\"copy\", \"fileinto\"];\n{}", rules.collect::<String>())
}

/// The account, and the one that shares the mailbox `Team` with it.
pub(super) struct Scripted {
    user: Access,
    owner: Access,
}

impl Scripted {
    pub(super) fn set_up(server: &BalancedCluster, owner: &Access) -> Self {
        let (user, node) = (server.user("scripted"), server.administrator());
        let stored = node.administer(&["sieve", "put", &user.user, "main", "-"], &script(&owner.user));
        assert!(stored.status.success(), "{stored}");
        let _ = node.admin_ok(&["sieve", "activate", &user.user, "main"]);
        let mut client = Imap::login(owner);
        client.ok("CREATE Team");
        client.ok(format!("SETACL Team {} lrswip", user.user));
        Self { user, owner: owner.clone() }
    }

    pub(super) fn address(&self) -> &str {
        &self.user.user
    }

    /// Waits until only deferred mail is queued, and removes what is left, which has to keep those messages too.
    pub(super) fn drain(&self, server: &BalancedCluster) {
        let node = server.administrator();
        let _ = wait::within(DRAIN_MAX, || {
            let queue = node.admin_ok(&["queue", "list", self.address()]);
            let mut rows = queue.lines().filter(|row| row.contains(self.address()));
            rows.all(|row| row.contains(BUSY)).then_some(())
        });
        let _ = node.admin_ok(&["queue", "remove", self.address(), "--yes"]);
        // An account's transfers run in order, so this one finishes after all that the script has queued.
        let mut client = Imap::login(&self.user);
        client.append_to_inbox(&mail::message("Barrier", "after all filed mail"));
        client.ok("SELECT INBOX");
        client.ok(format!("COPY * \"Other Users/{}/Team\"", self.owner.user));
    }

    /// Returns the messages in all mailboxes that may hold mail for the account.
    pub(super) fn stored(&self) -> Vec<Fetched> {
        let mut stored = Imap::login(&self.user).dump("INBOX");
        stored.extend(Imap::login(&self.owner).dump("Team"));
        stored
    }
}
