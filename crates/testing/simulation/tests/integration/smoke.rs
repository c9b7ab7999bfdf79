//! The few seeds that `cargo xtask test` runs: clusters of three, four and five machines.

use crate::cluster::check_one;

#[test]
fn three_machines_survive_their_faults() {
    check_one(20);
}

#[test]
fn four_machines_survive_their_faults() {
    check_one(22);
}

#[test]
fn five_machines_survive_their_faults() {
    check_one(27);
}
