//! The seeds that only `cargo xtask campaign` runs. One that finds a fault becomes a named test in `cluster.rs` or `seeds.rs`.

use crate::{cluster, seeds};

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
    seeds_20_to_29: cluster::check(20..30);
    seeds_30_to_39: cluster::check(30..40);
    seeds_40_to_49: cluster::check(40..50);
    seeds_50_to_59: cluster::check(50..60);
    seeds_60_to_69: cluster::check(60..70);
    seeds_70_to_79: cluster::check(70..80);
    seeds_80_to_89: cluster::check(80..90);
    seeds_90_to_99: cluster::check(90..100);
    replicas_move_3_to_5: cluster::check_replicas(3..6);
    operators_6_to_11: cluster::check_busy_operators(6..12);
    splits_3_to_11: cluster::check_splits(3..12);
    single_machine_20_to_29: seeds::check(20..30);
    single_machine_30_to_39: seeds::check(30..40);
    single_machine_40_to_49: seeds::check(40..50);
}
