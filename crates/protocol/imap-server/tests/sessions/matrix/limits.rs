//! MESSAGELIMIT (RFC 9738 §3) and each command.

use std::num::NonZeroU32;

use super::account::Account;
use super::commands::{Fact, LINES, Permitted};
use super::report;
use crate::support::{local_options, tagged};

/// The response code for a limit of two messages, with UID 3 the last one processed.
const CODE: &str = "[MESSAGELIMIT 2 3]";

#[tokio::test(start_paused = true)]
async fn every_command_honours_and_reports_the_limit() {
    let mut options = local_options();
    options.command.messages_max = NonZeroU32::new(2);
    let mut failures = Vec::new();
    // With QRESYNC some tagged responses have a code already.
    for enabled in ["", "QRESYNC"] {
        for line in LINES.iter().filter(|line| line.permitted != Permitted::BeforeLogin) {
            for variant in line.variants("1:*", "Work") {
                let account = Account::new(options.clone(), "Work").await;
                let mut peer = account.session(enabled).await;
                let reply = peer.command("a", &variant.text).await;
                let is_limited = reply.iter().any(|response| response.contains(CODE));
                let as_expected = if line.has(Fact::Newest) {
                    is_limited && tagged(&reply).starts_with("a OK ")
                } else if line.has(Fact::AllOrNothing) {
                    tagged(&reply).starts_with(&format!("a NO {CODE} "))
                } else {
                    !is_limited && tagged(&reply).starts_with(&format!("a {}", line.expected_status()))
                };
                if !as_expected {
                    failures.push(format!("{enabled}, {}: {reply:?}", variant.text));
                }
            }
        }
    }
    report(&failures);
}
