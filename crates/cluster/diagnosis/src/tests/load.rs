//! Which of many waits the doctor names.

use super::*;

const NODE_2: usize = 1;
const PROXY: usize = 3;

/// Diagnoses waits of one request each, given by their process, their resource and the node that they are for.
fn waiting(all: &[(usize, &str, Option<&str>)], change: fn(&mut ClusterState)) -> Diagnosis {
    after(|state, processes| {
        change(state);
        for (process, resource, node) in all {
            processes[*process].waits.push(WaitReport {
                resource: (*resource).to_owned(),
                node: node.map(str::to_owned),
                long: 1,
                timed_out: 0,
                shed: 0,
            });
        }
    })
}

#[track_caller]
fn check_causes(diagnosis: &Diagnosis, expected: &[&str]) {
    let problems = diagnosis.problems.iter();
    let causes = problems.filter_map(|problem| problem.text.split(':').next());
    assert_eq!(Vec::from_iter(causes), expected);
}

#[test]
fn slow_resource_of_a_node_is_one_finding() {
    for (resource, subject, advice) in [
        ("disk", "its disk", "more read operations"),
        ("cpu", "its CPU", "Give the node more CPU"),
        ("threads", "its reading threads", "neither read nor computed"),
    ] {
        let all = [
            (NODE_2, resource, None),
            (NODE_2, "storage", Some("node-2")),
            (PROXY, "storage", Some("node-2")),
            (PROXY, "storage", None),
            (PROXY, "content", None),
        ];
        let diagnosis = waiting(&all, |_| {});
        check_causes(&diagnosis, &[&format!("users of node-2 wait for {subject}")]);
        assert!(diagnosis.problems[0].fix.advice.contains(advice), "{resource}");
    }
}

#[test]
fn processes_that_wait_for_one_node_are_one_finding() {
    let all = [(0, "storage", Some("node-2")), (PROXY, "storage", Some("node-2")), (PROXY, "content", None)];
    let text = "users of 2 processes wait for node-2: 2 requests kept waiting for 5 seconds or more in the last 30 seconds";
    check(&waiting(&all, |_| {}), &[(text, "facteur group list")]);
}

#[test]
fn slow_node_does_not_hide_another() {
    let all = [(NODE_2, "disk", None), (PROXY, "storage", Some("node-3"))];
    check_causes(
        &waiting(&all, |_| {}),
        &["users of mail-1 wait for node-3", "users of node-2 wait for its disk"],
    );
}

#[test]
fn lack_of_cpu_explains_the_other_waits_of_its_process() {
    let of_proxy = [(PROXY, "cpu", None), (PROXY, "storage", Some("node-2"))];
    check_causes(&waiting(&of_proxy, |_| {}), &["users of mail-1 wait for its CPU"]);
    let of_node = [(NODE_2, "cpu", None), (NODE_2, "password-hashing", None)];
    check_causes(&waiting(&of_node, |_| {}), &["users of node-2 wait for its CPU"]);
}

#[test]
fn hung_disk_explains_the_waits_for_its_node() {
    let hung = waiting(&[(PROXY, "storage", Some("node-3"))], |state| {
        third(state).disk_stall = Duration::from_secs(9);
    });
    check_causes(&hung, &["the disk of node-3 is hung"]);
}

#[test]
fn wait_for_a_restore_says_what_users_cannot_do() {
    let restoring = waiting(&[], |state| state.topology.backup.restores = [state.topology.cluster].into());
    let text = "users without an account cannot log in and mail to unknown addresses is deferred until all accounts are restored";
    check_causes(&restoring, &[text]);
}
