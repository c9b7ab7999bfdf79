//! API tokens whose replacement is overdue.

use std::time::Duration;

use mailstore::plural::counted;

use crate::fix::Fix;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::describe_time_left;

/// Number of tokens that the problem names.
const NAMED_MAX: usize = 5;
const ADVICE: &str = "Create a successor under another name with `facteur token add`, and switch the client to it. Then end the old token \
                      with `facteur token revoke`, which also ends those that it has issued.";

pub(super) fn overdue(cluster: &Diagnosis) -> Vec<Problem> {
    let tokens = cluster.state.topology.api_tokens.values();
    let mut overdue: Vec<_> = tokens.filter(|token| token.is_overdue(cluster.now)).collect();
    if overdue.is_empty() {
        return Vec::new();
    }
    overdue.sort_by_key(|token| token.expires);
    let named = overdue.iter().take(NAMED_MAX).map(|token| {
        let left = Duration::from_millis(token.expires.0.saturating_sub(cluster.now.0));
        format!("{} {}", token.name, describe_time_left(left))
    });
    let named = named.collect::<Vec<_>>().join(", ");
    let text = format!("the replacement of {} is overdue", counted(overdue.len(), "API token"));
    let fix = Fix::new(ADVICE, "facteur token list");
    vec![Problem::new(Check::Certificates, &text, fix).in_detail(&format!("{text}: {named}"))]
}
