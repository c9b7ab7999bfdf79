//! Offloading that fails although the bucket passes its test.

use std::collections::BTreeMap;

use rpc::ProcessReport;

use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let mut affected: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    // A failed test has the cause, and a finding of its own.
    for process in cluster.running().filter(|process| !fails_its_test(process)) {
        if let Some(cause) = process.offload.as_ref().and_then(|offload| offload.problem.as_ref()) {
            affected.entry(cause).or_default().push(&process.name);
        }
    }
    let failing = affected.into_iter().map(|(cause, names)| {
        let names = names.join(", ");
        let fix = Fix::new("Remove the cause, then try again now.", "facteur offload run");
        Problem::new(Check::Offload, &format!("{names}: offloading fails"), fix)
            .in_detail(&format!("{names}: {cause}"))
    });
    let claim = &cluster.state.topology.bucket_claim;
    let is_begun = claim.phase == topology::OffloadPhase::Offloading
        && cluster.running().any(|process| process.offload.is_some());
    if !is_begun {
        return failing.collect();
    }
    let lacks = |process: &&ProcessReport| {
        process.has_role("storage") && process.offload.is_none() && !fails_its_test(process)
    };
    let unset = cluster.running().filter(lacks).map(|process| {
        let text = format!("{} has no `offload.destination`, unlike other storage nodes", process.name);
        let fix = Process::from(process).restart("Give it their `[offload]` settings, and restart it.");
        Problem::new(Check::Offload, &text, fix)
    });
    unset.chain(failing).collect()
}

fn fails_its_test(process: &ProcessReport) -> bool {
    let mut services = process.services.iter();
    services.any(|service| service.check == Check::Offload.as_str() && service.problem.is_some())
}
