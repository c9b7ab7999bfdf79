//! What the doctor says when processes cannot reach each other.

use mailstore::ids::NodeId;
use rpc::WaitReport;

use super::{after, check};
use crate::Check;

#[test]
fn lost_quorum_names_the_survivor_and_the_page() {
    let lost = after(|state, processes| {
        state.reports.retain(|node, _| *node == NodeId(3));
        processes.drain(..2);
    });
    let problem = lost.problems.iter().find(|problem| problem.text.contains("no reachable leader"));
    let advice = &problem.expect("a finding").fix.advice;
    assert!(advice.contains("Keep the data of node-3"), "{advice}");
    assert!(advice.contains("Something is lost"), "{advice}");
    assert!(!advice.contains("backup"), "none is set up: {advice}");
    assert!(lost.problems[0].text.contains("users have no mail"), "{}", lost.problems[0].text);
}

#[test]
fn waits_during_a_lost_quorum_ask_for_no_capacity() {
    let lost = after(|state, processes| {
        state.reports.retain(|node, _| *node == NodeId(3));
        processes.drain(..2);
        processes[1].waits =
            vec![WaitReport { resource: "storage".to_owned(), node: None, long: 3, timed_out: 2, shed: 0 }];
    });
    assert!(lost.problems.iter().all(|problem| problem.check != Check::Load));
}

#[test]
fn rejected_certificate_is_named() {
    let rejecting = after(|_, processes| processes[0].rejected_certificate = Some("192.0.2.7".to_owned()));
    check(&rejecting, &[("a certificate is rejected between node-1 and 192.0.2.7", "facteur doctor")]);
}
