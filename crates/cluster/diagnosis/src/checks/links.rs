//! Two running processes that cannot reach each other.

use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

pub(super) fn broken(cluster: &Diagnosis) -> Vec<Problem> {
    let links =
        cluster.running().flat_map(|process| process.broken_links.iter().map(move |node| (process, node)));
    let problems = links.map(|(process, node)| {
        let text = format!(
            "{} cannot reach {node}, which responds through another node",
            Process::from(process).name
        );
        let effect = if process.has_role("storage") {
            "Nothing is replicated over that link, but the node is not lost: do not replace it."
        } else {
            "Its users are served through the other node meanwhile."
        };
        let advice = format!(
            "{effect} Check the firewalls, routes and name resolution between the two. Then check again."
        );
        Problem::new(Check::Nodes, &text, Fix::new(advice, "facteur doctor"))
    });
    problems.collect()
}
