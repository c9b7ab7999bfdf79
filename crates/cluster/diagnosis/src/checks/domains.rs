//! Domains and accounts: the lack of any, and the leftovers of removed ones.

use std::collections::BTreeSet;

use topology::PredecessorCluster;

use crate::fix::Fix;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Number of domains that a problem names.
const NAMED_MAX: usize = 20;

/// A new cluster looks the same as one that has lost its volume, so this is advice and no problem.
pub(super) fn empty_cluster(cluster: &Diagnosis) -> Option<Problem> {
    let backup = &cluster.state.topology.backup;
    // A new account would take the address of one that is about to be restored.
    let awaits_restore =
        matches!(backup.predecessor, Some(PredecessorCluster::Found(_))) || !backup.restores.is_empty();
    if !cluster.is_empty() || awaits_restore {
        return None;
    }
    let text =
        "there is no account and no domain yet, so mail for every recipient is deferred instead of bounced";
    let advice = "If this server has had accounts, it runs on the wrong volume or data directory: stop it, and start it with the \
                  right one. Otherwise add the first account.";
    Some(Problem::new(Check::Nodes, text, Fix::new(advice, "facteur account add ADDRESS")))
}

pub(super) fn leftovers(cluster: &Diagnosis) -> Vec<Problem> {
    let reported = cluster.processes.iter().flat_map(|process| &process.leftover_domains);
    let names: Vec<_> = reported.map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect();
    let Some(first) = names.first() else {
        return Vec::new();
    };
    let text = "tokens, aliases, grants or removed accounts name a domain that does not exist, and its next customer would inherit them";
    let more = if names.len() > NAMED_MAX { " and others" } else { "" };
    let shown = names.get(..NAMED_MAX).unwrap_or(&names).join(", ");
    let advice = "Add each domain. If it is no longer in use, then end its leftovers with `facteur domain remove`. \
                  The report follows within a minute.";
    let fix = Fix::new(advice, format!("facteur domain add {first}"));
    vec![Problem::new(Check::Nodes, text, fix).in_detail(&format!("{text}: {shown}{more}"))]
}

pub(super) fn orphaned_targets(cluster: &Diagnosis) -> Vec<Problem> {
    let reported = cluster.processes.iter().flat_map(|process| &process.orphaned_targets);
    let names: Vec<_> = reported.map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect();
    if names.is_empty() {
        return Vec::new();
    }
    let text = "team addresses or forwards have targets that get no mail, since the upgrade or since a move to another domain";
    let more = if names.len() > NAMED_MAX { " and others" } else { "" };
    let shown = names.get(..NAMED_MAX).unwrap_or(&names).join(", ");
    let advice = "Remove each target with `facteur team exclude`, `team set` or `forward set`. If its address belongs to the right person \
                  now, set it again instead.";
    let fix = Fix::new(advice, "facteur team exclude TEAM TARGET".to_owned());
    vec![Problem::new(Check::Nodes, text, fix).in_detail(&format!("{text}: {shown}{more}"))]
}
