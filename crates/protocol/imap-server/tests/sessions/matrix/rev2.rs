//! What IMAP4rev2 removed, for each command (RFC 9051 §6.4.4, appendix E). Its additions are tested in `names.rs` and
//! `changes.rs`.

use imap_wire::command::CommandKind;

use super::account::Account;
use super::commands::{LINES, Permitted};
use super::report;
use crate::support::local_options;

#[tokio::test(start_paused = true)]
async fn rev2_omits_recent_and_uses_only_esearch() {
    // Without IMAP4rev2, recent messages are reported.
    assert!(reports_recent(&among_recent("", "NOOP").await));
    let mut failures = Vec::new();
    for line in LINES.iter().filter(|line| line.permitted != Permitted::BeforeLogin) {
        let is_search = line.spec().kind == CommandKind::Search;
        for variant in line.variants("1:*", "Work") {
            let reply = among_recent("IMAP4rev2", &variant.text).await;
            let has = |name: &str| reply.iter().any(|response| response.starts_with(name));
            if reports_recent(&reply) || has("* SEARCH") || has("* ESEARCH (TAG \"a\")") != is_search {
                failures.push(format!("{}: {reply:?}", variant.text));
            }
        }
    }
    report(&failures);
}

/// Returns a command's responses in an INBOX with two messages that are recent for the session. One arrived after
/// SELECT, so that every command has an update to report.
async fn among_recent(enabled: &str, command: &str) -> Vec<String> {
    let mut account = Account::new(local_options(), "Work").await;
    // They would be recent for the other session if it had INBOX selected.
    account.change("UNSELECT").await;
    account.change("APPEND INBOX {1+}\r\nx").await;
    let mut peer = account.session(enabled).await;
    account.change("APPEND INBOX {1+}\r\nx").await;
    peer.command("a", command).await
}

fn reports_recent(responses: &[String]) -> bool {
    responses.iter().any(|response| response.contains("RECENT") || response.contains("\\Recent"))
}
