//! Mailbox names: their encoding (RFC 3501 §5.1.3, RFC 9755 §3, RFC 9051 §5.1) and the handling of nonexistent ones.

use super::account::Account;
use super::commands::{Fact, LINES, Line};
use super::report;
use crate::support::{is_ok, local_options, tagged};

/// One name as a session spells it.
struct Spelling {
    enabled: &'static str,
    name: &'static str,
    /// How the name starts in responses; UTF-8 names are quoted.
    reported: &'static str,
}

const SPELLINGS: [Spelling; 3] = [
    Spelling { enabled: "", name: "Entw&APw-rfe", reported: "Entw&APw-rfe" },
    Spelling { enabled: "QRESYNC UTF8=ACCEPT", name: "Entwürfe", reported: "\"Entwürfe" },
    Spelling { enabled: "IMAP4rev2", name: "Entwürfe", reported: "\"Entwürfe" },
];

/// The name in the default encoding.
const PLAIN: &str = SPELLINGS[0].name;

impl Spelling {
    /// Returns whether a response contains the name in this spelling.
    fn is_in(&self, response: &str) -> bool {
        response.contains(self.reported)
    }

    /// Returns whether a response contains it in the other spelling.
    fn is_broken_by(&self, response: &str) -> bool {
        response.contains("Entw") && !self.is_in(response)
    }

    /// Returns whether a command's responses must contain it.
    fn is_wanted(&self, line: &Line) -> bool {
        line.has(Fact::Named) || (self.enabled == "IMAP4rev2" && line.has(Fact::Selects))
    }
}

#[tokio::test(start_paused = true)]
async fn every_command_uses_the_session_name_encoding() {
    let mut failures = Vec::new();
    for spelling in SPELLINGS {
        for line in LINES.iter().filter(|line| line.names_mailbox()) {
            for variant in line.variants("2", spelling.name) {
                let account = Account::new(local_options(), PLAIN).await;
                let mut peer = account.session(spelling.enabled).await;
                let reply = peer.command("a", &variant.text).await;
                let is_reported = reply.iter().any(|response| spelling.is_in(response));
                let is_broken = reply.iter().any(|response| spelling.is_broken_by(response));
                if !is_ok(&reply) || is_broken || is_reported != spelling.is_wanted(line) {
                    failures.push(format!("{}, {}: {reply:?}", spelling.enabled, variant.text));
                }
            }
        }
    }
    report(&failures);
}

/// RFC 9051 §5.1: a name denotes the same mailbox in any Unicode normalization form. Some commands report the canonical
/// name (§6.3.9.7).
#[tokio::test(start_paused = true)]
async fn every_command_accepts_any_normalization_form() {
    let decomposed = "Entwu\u{308}rfe";
    let old_name = format!("(\"OLDNAME\" (\"{decomposed}");
    let mut failures = Vec::new();
    for line in LINES.iter().filter(|line| line.names_mailbox()) {
        for variant in line.variants("2", decomposed) {
            let account = Account::new(local_options(), PLAIN).await;
            let reply = account.session("IMAP4rev2").await.command("a", &variant.text).await;
            let corrects = |response: &String| {
                response.starts_with("* LIST (")
                    && response.contains(" \"/\" \"Entwürfe")
                    && response.contains(&old_name)
            };
            if !is_ok(&reply) || reply.iter().any(corrects) != line.has(Fact::Corrects) {
                failures.push(format!("{}: {reply:?}", variant.text));
            }
        }
    }
    report(&failures);
}

/// NOTIFY reports other mailboxes by LIST, STATUS and METADATA, with HIGHESTMODSEQ once QRESYNC is enabled
/// (RFC 5465 §5.2 to §5.6).
#[tokio::test(start_paused = true)]
async fn notify_uses_the_session_name_encoding() {
    let events = "MessageNew MessageExpunge MailboxName SubscriptionChange MailboxMetadataChange";
    let mut failures = Vec::new();
    for spelling in SPELLINGS {
        for line in LINES.iter().filter(|line| line.has(Fact::Notifies)) {
            for variant in line.variants("2", PLAIN) {
                let mut account = Account::new(local_options(), PLAIN).await;
                let mut peer = account.session(spelling.enabled).await;
                let notify = peer.command("n", &format!("NOTIFY SET (personal ({events}))")).await;
                assert!(is_ok(&notify), "{notify:?}");
                account.change(&variant.text).await;
                let received = peer.until("* ").await;
                let reported = tagged(&received);
                let has_modseq = reported.contains(" HIGHESTMODSEQ ");
                let wants_modseq = reported.starts_with("* STATUS ") && spelling.enabled.contains("QRESYNC");
                if !spelling.is_in(reported) || has_modseq != wants_modseq {
                    failures.push(format!("{}, {}: {received:?}", spelling.enabled, variant.text));
                }
            }
        }
    }
    report(&failures);
}

/// No response names a nonexistent mailbox, unless the command accepts one that does not exist yet.
#[tokio::test(start_paused = true)]
async fn every_command_reports_a_missing_mailbox() {
    let mut failures = Vec::new();
    for line in LINES.iter().filter(|line| line.names_mailbox()) {
        for variant in line.variants("2", "Nowhere") {
            let account = Account::new(local_options(), "Work").await;
            let reply = account.session("").await.command("a", &variant.text).await;
            let expected = if line.has(Fact::NonExistent) {
                "a NO [NONEXISTENT] "
            } else if line.has(Fact::TryCreate) {
                "a NO [TRYCREATE] "
            } else {
                "a OK "
            };
            let is_named = reply.iter().any(|response| response.contains("Nowhere"));
            if !tagged(&reply).starts_with(expected) || is_named != line.has(Fact::AcceptsMissing) {
                failures.push(format!("{}: not {expected}: {reply:?}", variant.text));
            }
        }
    }
    report(&failures);
}
