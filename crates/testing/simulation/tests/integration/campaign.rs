//! The seeds that only `cargo xtask campaign` runs. One that finds a fault becomes a named test in `cluster.rs` or `seeds.rs`.

use simulation::{Moves, Script};

use crate::{cluster, mutations, seeds};

macro_rules! seeds {
    ($($name:ident: $check:expr;)*) => {
        $(
            #[test]
            fn $name() {
                $check;
            }
        )*
    };
}

seeds! {
    seeds_10_to_19: cluster::check(10..20);
    seeds_20_to_29: cluster::check(20..30);
    seeds_30_to_39: cluster::check(30..40);
    seeds_40_to_49: cluster::check(40..50);
    seeds_50_to_59: cluster::check(50..60);
    seeds_60_to_69: cluster::check(60..70);
    seeds_70_to_79: cluster::check(70..80);
    seeds_80_to_89: cluster::check(80..90);
    seeds_90_to_99: cluster::check(90..100);
    seeds_are_deterministic: [14, 23].into_iter().for_each(cluster::check_determinism);
    lost_answers_1_to_5: cluster::check_script(Script::LostAnswers, 1..6);
    broken_leases_1_to_5: cluster::check_script(Script::BrokenLeases, 1..6);
    stalled_disks_1_to_5: cluster::check_script(Script::StalledDisks, 1..6);
    stalled_disks_leave_no_gap_before_the_log: cluster::check_stalled_disks(&[11, 22, 24]);
    wrong_clocks_1_to_5: cluster::check_script(Script::WrongClocks, 1..6);
    replicas_move_1_to_5: cluster::check_replicas(1..6);
    offloading_meets_slot_moves: cluster::check_offloading(Moves::ReplicasAndSlots, "--slots", &[0]);
    offloading_meets_operators: cluster::check_offloading(Moves::Everything, "--operators", &[5]);
    queues_meet_slot_moves: cluster::check_queues(Moves::ReplicasAndSlots, "--slots", &[1]);
    jmap_meets_slot_moves: cluster::check_jmap(Moves::ReplicasAndSlots, "--slots", 1);
    jmap_meets_operators: cluster::check_jmap(Moves::Everything, "--operators", 2);
    sites_0_to_3: (0..4).for_each(|seed| cluster::check_sites(seed, false, false));
    finds_change_abandoned_after_promotion: mutations::check_change_abandoned_after_promotion();
    operators_create_no_group_on_a_dead_node: cluster::check_operators([141, 256, 425]);
    operators_move_slots_with_all_their_bodies: cluster::check_operators([251, 350]);
    operators_0_to_5: cluster::check_busy_operators(0..6);
    operators_6_to_11: cluster::check_busy_operators(6..12);
    splits_1_to_11: cluster::check_splits(1..12);
    single_machine_10_to_19: seeds::check(10..20);
    single_machine_20_to_29: seeds::check(20..30);
    single_machine_30_to_39: seeds::check(30..40);
    single_machine_40_to_49: seeds::check(40..50);
}
