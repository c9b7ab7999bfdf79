//! Replica moves that are abandoned, blocked or watched.

use super::fake_cluster::{FakeCluster, Fault};
use super::run_on;

#[tokio::test(start_paused = true)]
async fn layout_apply_reports_abandoned_moves_with_their_node() {
    for (fault, cause) in
        [(Fault::Crash, "node-4 does not respond"), (Fault::Decommission, "node-4 is leaving")]
    {
        let mut cluster = FakeCluster::default();
        cluster.fault = Some(fault);
        let text = run_on(&cluster, "layout apply --yes").await;
        let end = format!("moves not made: 4; node-3 does not respond; {cause}\n[75]\n");
        assert!(text.ends_with(&end) && !text.contains("4 of 4"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn commands_name_the_node_that_lacks_space() {
    let cluster = FakeCluster::default();
    cluster.fill_new_node();
    for (command, end) in [
        ("layout plan", ""),
        ("layout apply --yes", "[75]\n"),
        ("group move 1 --from node-3 --to node-4", "[75]\n"),
        ("node decommission node-3 --yes", "[75]\n"),
        ("layout watch", "[75]\n"),
    ] {
        let text = run_on(&cluster, command).await;
        assert!(text.contains("node-4 lacks the disk space") && text.ends_with(end), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn layout_plan_distinguishes_blocked_moves_from_none() {
    for block in [FakeCluster::fill_new_node, FakeCluster::stop_new_node] {
        let cluster = FakeCluster::default();
        block(&cluster);
        let text = run_on(&cluster, "layout plan").await;
        assert!(text.contains("no move can start now"), "{text}");
    }
    let cluster = FakeCluster::default();
    run_on(&cluster, "layout apply --yes").await;
    let text = run_on(&cluster, "layout plan").await;
    assert!(text.contains("Nothing to move."), "{text}");
}

#[tokio::test(start_paused = true)]
async fn layout_watch_follows_a_repair_and_starts_nothing() {
    let cluster = FakeCluster::default();
    let text = run_on(&cluster, "layout watch").await;
    assert!(text.contains("no replica is being moved") && text.ends_with("[75]\n"), "{text}");
    run_on(&cluster, "node replace node-3 --yes").await;
    let text = run_on(&cluster, "layout watch").await;
    assert!(text.contains("2 of 4 changes, 20.0 MiB of 40.0 MiB, about "), "{text}");
    assert!(text.contains("No replica changes are left."), "{text}");
}

#[tokio::test(start_paused = true)]
async fn layout_watch_shows_no_progress_while_a_change_is_blocked() {
    let faults: [(fn(&FakeCluster), _); 2] = [
        (FakeCluster::stop_new_node, "node-4 does not respond"),
        (
            |cluster| cluster.lose_leader(mailstore::GroupId(1)),
            "a group has no leader, and node-3 does not respond",
        ),
    ];
    for (fault, cause) in faults {
        let cluster = FakeCluster::default();
        cluster.begin_move();
        fault(&cluster);
        let text = run_on(&cluster, "layout watch").await;
        assert!(text.contains(&format!("waiting, because {cause}")) && !text.contains("MiB"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn decommission_ends_when_it_is_cancelled() {
    let cluster = FakeCluster::default();
    let (text, _) = tokio::join!(biased;
        run_on(&cluster, "node decommission node-3 --yes"),
        run_on(&cluster, "node uncordon node-3")
    );
    assert!(text.contains("was cancelled") && text.ends_with("[75]\n"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_a_voter_that_falls_behind_after_the_check() {
    for (reports, is_drained) in [(1, true), (2, true), (9, true), (u32::MAX, false)] {
        let mut cluster = FakeCluster::default();
        cluster.backlog_after_check = reports.into();
        let text = run_on(&cluster, "node drain node-3").await;
        assert_eq!(text.contains("node-3 is drained"), is_drained, "{reports}: {text}");
        assert_eq!(text.contains("node-2 lacks message bodies"), !is_drained, "{reports}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn replace_reports_its_outcome_when_the_reply_is_lost() {
    let mut cluster = FakeCluster::default();
    cluster.loses_replies = true;
    let text = run_on(&cluster, "node replace node-3 --yes").await;
    assert!(text.contains("node-3 is marked as lost") && !text.contains("[75]"), "{text}");
}
