//! Mail that nobody can open, or that cannot be sent.

use std::collections::BTreeSet;

use crate::fix::Fix;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Number of addresses that a problem names.
const NAMED_MAX: usize = 20;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let teams = problem(
        Check::Nodes,
        "team addresses keep messages that they could not pass on, and nobody can open them",
        cluster.processes.iter().flat_map(|process| &process.teams_with_mail).collect(),
        Fix::new(
            "Move the messages of each team address to an account. If the team address is removed, first bring it back with \
             `facteur account restore`, or give up its messages with `facteur account purge`.",
            "facteur mailbox transfer TEAM INBOX ACCOUNT".to_owned(),
        ),
    );
    let senders = problem(
        Check::Smarthost,
        "scripts, vacation replies or forwards send nothing, because `submission.smarthost` is not set",
        cluster.processes.iter().flat_map(|process| &process.blocked_senders).collect(),
        Fix::new(
            "Set `submission.smarthost` and restart the storage nodes. Or find out what each account sends, and remove that.",
            "facteur sieve list ACCOUNT".to_owned(),
        ),
    );
    teams.into_iter().chain(senders).collect()
}

fn problem(check: Check, text: &str, addresses: BTreeSet<&String>, fix: Fix) -> Option<Problem> {
    if addresses.is_empty() {
        return None;
    }
    let more = if addresses.len() > NAMED_MAX { " and others" } else { "" };
    let shown: Vec<_> = addresses.into_iter().take(NAMED_MAX).map(String::as_str).collect();
    Some(Problem::new(check, text, fix).in_detail(&format!("{text}: {}{more}", shown.join(", "))))
}
