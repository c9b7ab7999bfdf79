//! Leaders stay where they are, unless their node is drained or fails, or an operator moves them.

use std::collections::BTreeSet;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::leaders::Leaders;

fn moved(before: &Leaders, after: &Leaders) -> BTreeSet<u64> {
    after.moves_since(before).into_keys().collect()
}

/// Starts six nodes in a ring: node N leads the groups N, N + 6 and so on, which the next two nodes follow.
fn ring() -> (Cluster, Leaders) {
    let plan = Plan { nodes: 6, ..Plan::default() };
    let cluster = Cluster::build(plan, |_, options| options.slow_elections().set("storage", "groups", "24"));
    cluster.await_health();
    let leaders = Leaders::when(&cluster.nodes[0], "the founders to lead", |now| {
        (0..=24).all(|group| now.of(group) == format!("node-{}", group.saturating_sub(1) % 6 + 1))
    });
    (cluster, leaders)
}

#[test]
fn drain_transfer_and_failure_move_only_the_leaders_concerned() {
    let (mut cluster, start) = ring();
    let node = &cluster.nodes[0];
    let drain = node.administer(&["node", "drain", "node-5"], "");
    assert!(drain.status.success() && drain.errors.contains("4 of 4 leaderships"), "{drain}");
    // With `--no-wait`, the balancer transfers these leaders. By then it would have acted on the first drain too.
    node.admin_ok(&["node", "drain", "node-2", "--no-wait"]);
    let drained = Leaders::when(node, "the second drain", |now| now.led_by("node-2").is_empty());
    let displaced = &start.led_by("node-2") | &start.led_by("node-5");
    assert_eq!(moved(&start, &drained), displaced);

    let refused = node.administer(&["group", "transfer-leader", "3", "--to", "node-5"], "");
    let cause = "node-5 cannot lead, because it is drained";
    assert!(!refused.status.success() && refused.errors.contains(cause), "{refused}");
    node.admin_ok(&["group", "transfer-leader", "3", "--to", "node-4"]);
    let pinned = Leaders::read(node);
    assert_eq!(moved(&drained, &pinned), [3].into());

    // The balancer returns these leaders later than it would undo the transfer.
    node.admin_ok(&["node", "uncordon", "node-2"]);
    node.admin_ok(&["node", "uncordon", "node-5"]);
    let returned = Leaders::when(node, "the leaders to return", |now| {
        displaced.iter().all(|group| now.of(*group) == start.of(*group))
    });
    assert_eq!(moved(&pinned, &returned), displaced);
    assert_eq!(returned.of(3), "node-4");

    // No other move evens out node-3 and node-4.
    node.admin_ok(&["group", "unpin", "3"]);
    let unpinned = Leaders::when(node, "the group to return", |now| now.of(3) == "node-3");
    assert_eq!(moved(&returned, &unpinned), [3].into());

    // A node that stops chooses its successors by a hash, although the IDs of these groups are all even.
    cluster.nodes[5].stop();
    let stopped = Leaders::when(&cluster.nodes[0], "the handover", |now| now.led_by("node-6").is_empty());
    let handed_over = start.led_by("node-6");
    assert_eq!(moved(&unpinned, &stopped), handed_over);
    let successors = BTreeSet::from_iter(handed_over.iter().map(|group| stopped.of(*group)));
    assert_eq!(successors, ["node-1", "node-2"].into());

    // After a crash they spread too, whichever voter wins the elections.
    cluster.nodes[2].kill();
    let end = Leaders::when(&cluster.nodes[0], "the leaders to spread", |now| {
        [3, 9, 15, 21].map(|group| now.of(group)) == ["node-4", "node-4", "node-5", "node-5"]
    });
    assert_eq!(moved(&stopped, &end), start.led_by("node-3"));
}
