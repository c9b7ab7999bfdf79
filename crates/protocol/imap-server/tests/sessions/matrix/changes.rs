//! How changes to the selected mailbox are reported, depending on the enabled extensions and on whether the session
//! made them, polls, idles or uses NOTIFY (RFC 7162 §3.2, RFC 9586 §3, RFC 5465 §5, RFC 9051 §7.5.2).

use testkit::transcript::Peer;

use super::account::Account;
use super::commands::{Fact, LINES, Line};
use super::report;
use crate::support::{is_ok, local_options, tagged};

/// How a session receives other sessions' changes.
#[derive(Clone, Copy, Debug)]
enum UpdateMode {
    Noop,
    Idle,
    Notify,
    /// NOTIFY that holds expunges back until the next command (RFC 5465 §6.1.2).
    NotifyDelayed,
}

impl UpdateMode {
    const ALL: [Self; 4] = [Self::Noop, Self::Idle, Self::Notify, Self::NotifyDelayed];

    async fn begin(self, peer: &mut Peer) {
        let mailbox = match self {
            Self::Noop => return,
            Self::Idle => {
                peer.send(b"i IDLE\r\n").await;
                peer.until("+").await;
                return;
            }
            Self::Notify => "selected",
            Self::NotifyDelayed => "selected-delayed",
        };
        let notify = format!("NOTIFY SET ({mailbox} (MessageNew MessageExpunge FlagChange))");
        let reply = peer.command("n", &notify).await;
        assert!(is_ok(&reply), "{reply:?}");
    }

    async fn receive(self, peer: &mut Peer) -> Vec<String> {
        match self {
            Self::Idle | Self::Notify => peer.until("* ").await,
            Self::Noop | Self::NotifyDelayed => peer.command("h", "NOOP").await,
        }
    }
}

/// What the response reporting a change must contain, and what no response may contain.
struct ExpectedReport {
    has: &'static [&'static str],
    never: &'static str,
}

impl ExpectedReport {
    fn of(line: &Line, enabled: &str) -> Self {
        let (has, never): (&[&str], _) = match (line.has(Fact::Removes), enabled) {
            (true, "QRESYNC" | "UIDONLY") => (&["* VANISHED "], " EXPUNGE"),
            (true, _) => (&[" EXPUNGE"], "VANISHED"),
            (false, "UIDONLY") => (&[" UIDFETCH (", "FLAGS ("], " FETCH ("),
            (false, "QRESYNC") => (&[" FETCH (UID ", "FLAGS (", "MODSEQ ("], "UIDFETCH"),
            (false, "CONDSTORE") => (&[" FETCH (", "FLAGS (", "MODSEQ ("], "UIDFETCH"),
            (false, _) => (&[" FETCH (", "FLAGS ("], "MODSEQ"),
        };
        Self { has, never }
    }

    /// Like [`of`](Self::of), for a session that did not make the change. IMAP4rev2 requires the UID in unsolicited
    /// responses.
    fn unsolicited(line: &Line, enabled: &str) -> Self {
        let expected = Self::of(line, enabled);
        let has: &[&str] = match (line.has(Fact::Flags), enabled) {
            (true, "IMAP4rev2") => &[" FETCH (UID ", "FLAGS ("],
            _ => expected.has,
        };
        Self { has, ..expected }
    }

    fn is_in(&self, responses: &[String]) -> bool {
        let matches = |response: &String| self.has.iter().all(|part| response.contains(part));
        responses.iter().any(matches) && !responses.iter().any(|response| response.contains(self.never))
    }
}

#[tokio::test(start_paused = true)]
async fn change_reports_follow_enabled_extensions() {
    let mut failures = Vec::new();
    let lines = LINES.iter().filter(|line| line.has(Fact::Removes) || line.has(Fact::Flags));
    let extensions = ["", "CONDSTORE", "QRESYNC", "UIDONLY", "IMAP4rev2"];
    for (line, enabled) in lines.flat_map(|line| extensions.map(|enabled| (line, enabled))) {
        let (expected, unsolicited) =
            (ExpectedReport::of(line, enabled), ExpectedReport::unsolicited(line, enabled));
        let variants = line.variants("2", "Work").into_iter();
        for variant in variants.filter(|variant| enabled != "UIDONLY" || !variant.by_number) {
            let account = Account::new(local_options(), "Work").await;
            let mut others = Vec::new();
            for mode in UpdateMode::ALL {
                let mut peer = account.session(enabled).await;
                mode.begin(&mut peer).await;
                others.push((mode, peer));
            }
            let reply = account.session(enabled).await.command("a", &variant.text).await;
            // RFC 7162 §3.2.7, §3.2.9, RFC 6851 §4.4, RFC 8508 §4.5.
            let has_code = tagged(&reply).starts_with("a OK [HIGHESTMODSEQ ");
            let wants_code = enabled == "QRESYNC" && line.has(Fact::Removes);
            if !is_ok(&reply) || !expected.is_in(&reply) || has_code != wants_code {
                failures.push(format!("{enabled}, {}: {reply:?}", variant.text));
            }
            for (mode, mut peer) in others {
                let received = mode.receive(&mut peer).await;
                if !unsolicited.is_in(&received) {
                    failures.push(format!("{enabled}, {}, {mode:?}: {received:?}", variant.text));
                }
            }
        }
    }
    report(&failures);
}

/// RFC 7162 §3.2.8: CLOSE reports neither expunges nor HIGHESTMODSEQ.
#[tokio::test(start_paused = true)]
async fn close_does_not_report_expunges() {
    for enabled in ["", "QRESYNC", "UIDONLY"] {
        let mut account = Account::new(local_options(), "Work").await;
        let reply = account.session(enabled).await.command("a", "CLOSE").await;
        assert_eq!(reply, ["a OK Closed"], "{enabled}");
        let status = account.change("STATUS INBOX (MESSAGES)").await;
        assert!(status.contains(&"* STATUS INBOX (MESSAGES 0)".to_owned()), "{status:?}");
    }
}
