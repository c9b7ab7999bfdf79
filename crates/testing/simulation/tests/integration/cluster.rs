//! Cluster seeds that run in CI: three to five machines and two proxies, all subject to faults.

use crate::support::{assert_same, assert_sound};
use simulation::{ClusterOptions, Counts, Moves, Script, run_cluster};

pub(crate) fn check_one(seed: u64) -> Counts {
    check_run(&ClusterOptions::of_seed(seed), &format!("--seeds 1 --from {seed}"))
}

/// Checks a run. `again` holds the arguments that reproduce it.
fn check_run(options: &ClusterOptions, again: &str) -> Counts {
    let outcome = run_cluster(options);
    assert_sound(&outcome, again);
    let counts = outcome.counts;
    // A run in which nothing happened proves nothing.
    assert!(
        counts.accepted > 120 && counts.contents > 20 && counts.commands > 60 && counts.faults > 5,
        "{again}: {counts:?}"
    );
    counts
}

/// Checks a scripted scenario like a random one. `mutations.rs` shows which defects it finds.
pub(crate) fn check_script(script: Script, seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let again = format!("--script {script:?} --seeds 1 --from {seed}");
        let counts = check_run(&ClusterOptions::of_script(script, seed), &again);
        assert_eq!(counts.undecided, 0, "{again}: too many unanswered operations: {counts:?}");
    }
}

pub(crate) fn check(seeds: std::ops::Range<u64>) {
    let mut all = Counts::default();
    seeds.for_each(|seed| all.add(&check_one(seed)));
    // Within the fault budget a majority keeps serving, so most requests are answered.
    let unknown = all.unknown + all.commands_unknown;
    assert!(unknown * 20 < all.operations + all.commands, "{all:?}");
    assert!(all.undecided <= 1, "too many unanswered operations: {all:?}");
    assert!(all.quiesced > 0, "no fault hit a quiesced group: {all:?}");
}

#[test]
fn seeds_0_to_9() {
    check(0..10);
}

/// Checks seeds in which replicas move between machines. `--slots` also moves accounts between groups.
pub(crate) fn check_replicas(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let again = format!("--replicas --seeds 1 --from {seed}");
        let counts = check_run(&ClusterOptions::of_moves(Moves::Replicas, seed), &again);
        assert_eq!(counts.undecided, 0, "{again}: too many unanswered operations: {counts:?}");
    }
}

#[test]
fn replicas_move_0() {
    check_replicas(0..1);
}

/// A client is in IDLE at a node that a replica leaves.
#[test]
fn replicas_move_103_notifies_watchers_at_the_old_node() {
    check_replicas(103..104);
}

/// Regression: nodes that had lost their topology replica watched themselves and each other for minutes, and never
/// learned which replicas they should host.
#[test]
fn replicas_move_155_reaches_nodes_without_topology_replica() {
    check_replicas(155..156);
}

/// Checks seeds in which an operator changes the cluster at random moments.
pub(crate) fn check_operators(seeds: impl IntoIterator<Item = u64>) -> Counts {
    let mut all = Counts::default();
    for seed in seeds {
        let again = format!("--operators --seeds 1 --from {seed}");
        all.add(&check_run(&ClusterOptions::of_moves(Moves::Everything, seed), &again));
    }
    all
}

/// Checks enough such seeds that many changes are made, and some refused.
pub(crate) fn check_busy_operators(seeds: std::ops::Range<u64>) {
    let counts = check_operators(seeds);
    assert!(counts.changes > 20 && counts.refusals > 0, "{counts:?}");
}

#[test]
fn operators_1() {
    assert!(check_operators([1]).changes > 0);
}

/// Checks seeds in which all mail is offloaded to a flaky bucket.
pub(crate) fn check_offloading(moves: Moves, option: &str, seeds: &[u64]) {
    for &seed in seeds {
        let again = format!("{option} --offload --seeds 1 --from {seed}");
        let options = ClusterOptions { has_bucket: true, ..ClusterOptions::of_moves(moves, seed) };
        let counts = check_run(&options, &again);
        assert!(counts.offloaded > 20 && counts.packs_deleted > 0, "{again}: {counts:?}");
    }
}

/// In seed 26, a lagging replica seeks bodies that the others have swept.
#[test]
fn offloading_meets_slot_moves() {
    check_offloading(Moves::ReplicasAndSlots, "--slots", &[26]);
}

#[test]
fn offloading_meets_operators() {
    check_offloading(Moves::Everything, "--operators", &[3]);
}

/// Checks seeds with a faulty webhook receiver and a team address.
pub(crate) fn check_queues(moves: Moves, option: &str, seeds: &[u64]) {
    for &seed in seeds {
        let again = format!("{option} --queues --seeds 1 --from {seed}");
        let options = ClusterOptions { has_queues: true, ..ClusterOptions::of_moves(moves, seed) };
        let counts = check_run(&options, &again);
        assert!(
            counts.events > 150 && counts.events_repeated > 10 && counts.team_copies > 100,
            "{again}: {counts:?}"
        );
    }
}

/// Checks a seed in which JMAP clients race with IMAP while accounts or replicas move.
pub(crate) fn check_jmap(moves: Moves, option: &str, seed: u64) {
    let options = ClusterOptions { has_jmap: true, ..ClusterOptions::of_moves(moves, seed) };
    check_run(&options, &format!("{option} --jmap --seeds 1 --from {seed}"));
}

#[test]
fn jmap_clients_race_with_imap() {
    let options = ClusterOptions { has_jmap: true, ..ClusterOptions::of_seed(0) };
    check_run(&options, "--jmap --seeds 1 --from 0");
}

#[test]
fn queues_meet_slot_moves() {
    check_queues(Moves::ReplicasAndSlots, "--slots", &[0]);
}

#[test]
fn queues_meet_operators() {
    check_queues(Moves::Everything, "--operators", &[0]);
}

/// Regression: a group was created on a node that had just lost its disk, which then could not be replaced.
#[test]
fn operators_create_no_group_on_a_dead_node() {
    check_operators([42]);
}

/// Regression: a slot move was committed although the target lacked bodies.
#[test]
fn operators_move_slots_with_all_their_bodies() {
    check_operators([233]);
}

#[test]
fn operators_354_destroy_one_disk_at_a_time() {
    check_operators([354]);
}

/// A founder loses its disk in the cluster's first second.
#[test]
fn operators_90_replace_a_founder_that_never_announced_itself() {
    check_operators([90]);
}

/// Checks a seed with two sites, outages of their link and switchovers.
pub(crate) fn check_sites(seed: u64, has_bucket: bool, has_queues: bool) {
    let options = ClusterOptions { has_bucket, has_queues, ..ClusterOptions::of_sites(seed) };
    let [offload, queues] = [(has_bucket, " --offload"), (has_queues, " --queues")]
        .map(|(has, option)| if has { option } else { "" });
    check_run(&options, &format!("--sites{offload}{queues} --seeds 1 --from {seed}"));
}

#[test]
fn sites_meet_offloading_and_queues() {
    check_sites(0, true, false);
    check_sites(1, false, true);
}

#[test]
fn lost_answers() {
    check_script(Script::LostAnswers, 0..1);
}

#[test]
fn broken_leases() {
    check_script(Script::BrokenLeases, 0..1);
}

#[test]
fn stalled_disks() {
    check_script(Script::StalledDisks, 0..1);
}

/// Regression: a start after a kill purged the log beyond the snapshot, and the node did not start after a power loss.
#[test]
fn stalled_disks_leave_no_gap_before_the_log() {
    check_stalled_disks(&[9]);
}

pub(crate) fn check_stalled_disks(seeds: &[u64]) {
    for &seed in seeds {
        let again = format!("--script StalledDisks --seeds 1 --from {seed}");
        check_run(&ClusterOptions::of_script(Script::StalledDisks, seed), &again);
    }
}

#[test]
fn wrong_clocks() {
    check_script(Script::WrongClocks, 0..1);
}

/// Regression: a node whose wall clock was set back by 99 seconds treated all session tokens as not yet valid and ended
/// the sessions.
#[test]
fn seed_15_keeps_sessions_across_wall_clock_step() {
    check_one(15);
}

/// Regression: a partitioned node still considered itself the leader and did not notify its IDLE clients.
#[test]
fn seed_12_notifies_watchers_at_partitioned_node() {
    check_one(12);
}

/// A `+detail` names the mailbox that was Sent before a rename, so the message goes to INBOX.
#[test]
fn seed_13_delivers_nothing_to_a_renamed_sent_mailbox() {
    check_one(13);
}

/// Checks that two runs of one seed produce identical traces, including the IMAP responses.
pub(crate) fn check_determinism(seed: u64) {
    let options = ClusterOptions::of_seed(seed);
    assert_same(&run_cluster(&options), &run_cluster(&options), seed);
}

#[test]
fn seed_is_deterministic() {
    check_determinism(5);
}

#[test]
fn six_and_twelve_nodes_serve_every_command_during_an_outage() {
    for seed in [0, 6] {
        let outcome = run_cluster(&ClusterOptions::of_service(seed));
        assert_sound(&outcome, &format!("--service --seeds 1 --from {seed}"));
        assert!(outcome.counts.commands > 60, "{:?}", outcome.counts);
    }
}

/// Checks seeds in which groups split at a tiny limit, beside an operator, backups and restores; a third each also with offloading and with a second site.
pub(crate) fn check_splits(seeds: std::ops::Range<u64>) {
    let mut splits = 0;
    for seed in seeds.clone() {
        let operated = ClusterOptions::of_moves(Moves::Everything, seed);
        let (options, flags) = match seed % 3 {
            0 => (operated, "--operators"),
            1 => (ClusterOptions { has_bucket: true, ..operated }, "--operators --offload"),
            _ => (ClusterOptions::of_sites(seed), "--sites"),
        };
        let outcome = run_cluster(&ClusterOptions { has_splits: true, has_backups: true, ..options });
        assert_sound(&outcome, &format!("{flags} --splits --backups --seeds 1 --from {seed}"));
        splits += outcome.trace.iter().filter(|line| line.contains("split completed")).count();
    }
    assert!(splits >= seeds.count(), "{splits} splits");
}

#[test]
fn splits_0() {
    check_splits(0..1);
}
