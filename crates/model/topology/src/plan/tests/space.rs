use super::*;
use crate::DiskSpace;

/// With its metadata, a group needs 900 bytes.
const BODY_BYTES: u64 = 800;

/// Returns three nodes with eight groups, and empty nodes with this much space.
fn with_new_nodes(spare: &[u64]) -> (Option<Topology>, NodeLiveness) {
    let mut topology = cluster(3, 7);
    converge(&mut topology, &NodeLiveness::default());
    let mut observed = NodeLiveness::default();
    let groups = (0..8).map(|group| (GroupId(group), BODY_BYTES)).collect();
    observed.disks.insert(NodeId(1), DiskSpace { spare_bytes: 0, groups, usage: None });
    for (number, spare_bytes) in (4..).zip(spare.iter().copied()) {
        apply_ok(&mut topology, Command::Announce(announcement(number, "")));
        let disk = DiskSpace { spare_bytes, ..DiskSpace::default() };
        observed.disks.insert(NodeId(number.into()), disk);
    }
    (topology, observed)
}

#[test]
fn replicas_go_only_where_they_fit() {
    let lose = Command::SetNodeState(NodeId(3), NodeState::Lost);
    let leave = Command::SetNodeState(NodeId(3), NodeState::Leaving);
    for (cause, spare, expected) in [
        (&lose, [899, 100_000], [0, 8]),
        (&lose, [1000, 2800], [1, 3]),
        (&leave, [0, 1900], [0, 2]),
        (&Command::SetBalancing(true), [1000, 0], [1, 0]),
    ] {
        let (mut topology, observed) = with_new_nodes(&spare);
        apply_ok(&mut topology, cause.clone());
        converge(&mut topology, &observed);
        let loads = loads(&topology);
        assert_eq!(loads[3..], expected, "{cause:?} with {spare:?}");
        assert_eq!(loads.iter().sum::<usize>(), 24, "no group shrinks instead");
    }
}

#[test]
fn a_running_change_reserves_only_what_is_left_to_copy() {
    let (mut topology, mut observed) = with_new_nodes(&[1400]);
    apply_ok(&mut topology, Command::SetBalancing(true));
    let first = plan(topology.as_ref().expect("founded"), &observed, &LIMITS)[0];
    apply_ok(&mut topology, first.into());
    let known = topology.as_ref().expect("founded");
    assert_eq!(plan(known, &observed, &LIMITS), []);
    observed.disks.get_mut(&NodeId(4)).expect("reported").groups = vec![(first.group, BODY_BYTES / 2)];
    assert_eq!(plan(known, &observed, &LIMITS).len(), 1);
}
