//! UIDONLY (RFC 9586 §3) and each command: no sequence numbers in either direction.

use super::account::Account;
use super::commands::{LINES, Permitted};
use super::report;
use crate::support::{local_options, tagged};

#[tokio::test(start_paused = true)]
async fn uidonly_excludes_sequence_numbers_from_every_command() {
    let mut failures = Vec::new();
    let lines = LINES.iter().filter(|line| line.permitted != Permitted::BeforeLogin);
    for variant in lines.flat_map(|line| line.variants("2", "Work")) {
        let mut account = Account::new(local_options(), "Work").await;
        let mut peer = account.session("UIDONLY").await;
        // Give every command an update to report.
        account.change("UID STORE 3 +FLAGS.SILENT (\\Answered)").await;
        account.change("UID EXPUNGE 4").await;
        let reply = peer.command("a", &variant.text).await;
        let is_refused = tagged(&reply).starts_with("a BAD [UIDREQUIRED] ");
        if is_refused != variant.by_number || reply.iter().any(|response| has_number(response)) {
            failures.push(format!("{}: {reply:?}", variant.text));
        }
    }
    report(&failures);
}

/// Returns whether a response contains a sequence number.
fn has_number(response: &str) -> bool {
    let name = response.split(' ').nth(2);
    matches!(name, Some("FETCH" | "EXPUNGE")) || response.contains("[UNSEEN ")
}
