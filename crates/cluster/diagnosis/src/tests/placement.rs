//! The advice for filling disks and large groups.

use mailstore::GroupId;
use mailstore::ids::ReplicaId;
use rpc::{LayoutReport, SlotUsage, UsageReport};

use super::*;

const GIB: u64 = 1 << 30;

type Change = fn(&mut ClusterState);

/// Returns the commands that the doctor prints for one group of 90 GiB, on three of four nodes with these capacities in GiB.
fn advice(capacities: [u64; 4], change: Change) -> Vec<String> {
    let problems = problems(capacities, change).into_iter();
    problems.map(|problem| problem.fix.command).collect()
}

fn problems(capacities: [u64; 4], change: Change) -> Vec<Problem> {
    let diagnosis = after(|state, processes| {
        let mut node = state.topology.nodes[&NodeId(3)].clone();
        node.name = "node-4".to_owned();
        state.topology.nodes.insert(NodeId(4), node);
        state
            .reports
            .insert(NodeId(4), NodeReport { node: NodeId(4), reachable: true, ..NodeReport::default() });
        processes.push(process("node-4", "storage"));
        for (report, capacity) in state.reports.values_mut().zip(capacities) {
            report.replicas.iter_mut().for_each(|replica| replica.content_bytes = Some(80 * GIB));
            report.spare_bytes = Some((capacity - 90 * report.replicas.len() as u64) * GIB);
            report.disk_at_reserve = report.spare_bytes == Some(0);
            report.layout = Some(LayoutReport { capacity_bytes: capacity * GIB, ..LayoutReport::default() });
        }
        change(state);
    });
    diagnosis.problems
}

/// Makes the first node the controller, and returns its report.
fn controller(state: &mut ClusterState) -> &mut LayoutReport {
    let report = state.reports.get_mut(&NodeId(1)).expect("a node");
    report.replicas.push(rpc::ReplicaReport {
        group: GroupId(0),
        replica: ReplicaId(0),
        content_bytes: None,
        ..report.replicas[0].clone()
    });
    report.layout.as_mut().expect("a report")
}

fn set_limit(state: &mut ClusterState, rebalances: bool) {
    let report = controller(state);
    let slots = (0..80).map(|slot| SlotUsage { slot, bytes: GIB }).collect();
    report.usage = vec![UsageReport {
        group: GroupId(1),
        slot_count: 16_384,
        slots,
        awaits_backup: false,
        grown_bytes: 0,
        stuck_accounts: Vec::new(),
    }];
    report.rebalances = rebalances;
    for report in state.reports.values_mut().filter_map(|report| report.layout.as_mut()) {
        report.group_bytes_max = 500 * GIB;
    }
}

#[test]
fn another_node_is_advised_only_if_no_existing_space_would_do() {
    let cases: [(Change, &str); 5] = [
        (|_| {}, "layout apply"),
        (|state| state.topology.balancing = true, "layout watch"),
        (|state| state.topology.layout.is_paused = true, "layout resume"),
        (
            |state| {
                _ = state.topology.nodes.entry(NodeId(4)).and_modify(|node| node.state = NodeState::Cordoned)
            },
            "node uncordon node-4",
        ),
        (
            |state| state.topology.nodes.iter_mut().for_each(|(id, node)| node.zone = (id.0 % 3).to_string()),
            "node add",
        ),
    ];
    for (change, command) in cases {
        assert_eq!(advice([400, 400, 90, 400], change)[0], format!("facteur {command}"));
    }
    assert_eq!(advice([400, 400, 90, 60], |_| {}), ["facteur layout apply"], "half of the group would fit");
}

#[test]
fn filling_disk_is_a_problem_unless_it_is_being_relieved() {
    assert_eq!(advice([400, 400, 95, 400], |_| {}), ["facteur layout apply"]);
    assert_eq!(advice([400, 400, 95, 400], |state| state.topology.balancing = true), [""; 0]);
    assert_eq!(advice([400, 400, 110, 400], |_| {}), [""; 0]);
}

#[test]
fn large_group_is_a_problem_unless_it_will_split() {
    assert_eq!(advice([400; 4], |state| controller(state).group_bytes_max = GIB), ["facteur config show"]);
    assert_eq!(advice([400; 4], |state| _ = controller(state)), ["facteur layout plan"]);
    assert_eq!(advice([400; 4], |state| set_limit(state, false)), ["facteur layout apply"]);
    assert_eq!(advice([400; 4], |state| set_limit(state, true)), [""; 0]);
}

#[test]
fn split_that_waits_for_room_names_the_garbage_before_a_purchase() {
    fn wants_split(state: &mut ClusterState) {
        for report in state.reports.values_mut() {
            let layout = report.layout.as_mut().expect("a report");
            layout.live_bytes = 80 * GIB * report.replicas.len() as u64;
            layout.body_bytes = layout.live_bytes;
        }
        set_limit(state, true);
    }
    let purchase = problems([105, 105, 105, 400], wants_split);
    let garbage = problems([400; 4], |state| {
        wants_split(state);
        for report in state.reports.values_mut() {
            report.spare_bytes = Some(50 * GIB);
        }
    });
    for (found, advice) in [(purchase, "add a node"), (garbage, " on node-1")] {
        let [problem] = &found[..] else { panic!("{found:?}") };
        assert!(format!("{problem:?}").contains("waits for room"), "{problem:?}");
        assert!(problem.fix.advice.contains(advice), "{problem:?}");
    }
}

#[test]
fn pause_is_a_problem_after_a_day() {
    fn pause(state: &mut ClusterState, hours: u64) {
        state.topology.layout.is_paused = true;
        third(state).layout.as_mut().expect("a report").paused = Duration::from_hours(hours);
    }
    assert_eq!(advice([400; 4], |state| pause(state, 23)), [""; 0]);
    assert_eq!(advice([400; 4], |state| pause(state, 25)), ["facteur layout resume"]);
}
