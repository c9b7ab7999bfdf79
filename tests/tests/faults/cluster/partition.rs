//! Network partitions and packet loss (faults 9 and 10).

use std::time::Duration;

use cluster_tests::network::{Network, Party};

use super::ScenarioRunner;

const STALL_MAX: Duration = Duration::from_secs(20);

fn others(leader: usize) -> [usize; 2] {
    [(leader + 1) % 3, (leader + 2) % 3]
}

/// Partitions the network, waits until writes resume, and heals it.
fn cut(trial: &mut ScenarioRunner, cut: impl Fn(&Network, usize)) {
    trial.inject(|cluster, probe| {
        let leader = cluster.leader();
        cut(cluster.network(), leader);
        probe.wait_for_writes(20);
        cluster.network().heal();
        probe.wait_for_writes(3);
    });
}

#[test]
fn leader_is_partitioned() {
    let mut trial =
        ScenarioRunner::begin("the leader is partitioned from everything, then from the nodes only");
    cut(&mut trial, |network, leader| {
        let [one, other] = others(leader).map(Party::Node);
        let rest = [one, other, Party::Proxy(0), Party::Proxy(1)];
        network.partition(&[Party::Node(leader)], &rest);
    });
    cut(&mut trial, |network, leader| {
        network.partition(&[Party::Node(leader)], &others(leader).map(Party::Node));
    });
    trial.conclude(STALL_MAX);
}

#[test]
fn leader_is_partitioned_in_one_direction() {
    let mut trial =
        ScenarioRunner::begin("the leader cannot receive from other nodes, then cannot send to them");
    cut(&mut trial, |network, leader| {
        for other in others(leader) {
            network.block(Party::Node(other), Party::Node(leader));
        }
    });
    cut(&mut trial, |network, leader| {
        for other in others(leader) {
            network.block(Party::Node(leader), Party::Node(other));
        }
    });
    trial.conclude(STALL_MAX);
}

#[test]
fn partial_partition_between_nodes() {
    let mut trial =
        ScenarioRunner::begin("the leader and a follower, and two followers, cannot reach each other");
    cut(&mut trial, |network, leader| {
        let [one, _] = others(leader);
        network.partition(&[Party::Node(leader)], &[Party::Node(one)]);
    });
    cut(&mut trial, |network, leader| {
        let [one, other] = others(leader).map(Party::Node);
        network.partition(&[one], &[other]);
    });
    trial.conclude(STALL_MAX);
}

/// Only the partitioned proxy's commands wait, until it has found a detour; other proxies continue.
#[test]
fn proxy_is_partitioned_from_leader() {
    let mut trial = ScenarioRunner::begin("a proxy is partitioned from the leader");
    trial.inject(|cluster, probe| {
        let leader = cluster.leader();
        cluster.network().partition(&[Party::Proxy(0)], &[Party::Node(leader)]);
        // The probe writes through the other proxy.
        probe.wait_for_writes(20);
        cluster.network().heal();
        probe.wait_for_writes(3);
    });
    trial.conclude(STALL_MAX);
}

#[test]
fn every_fifth_packet_is_lost() {
    let mut trial = ScenarioRunner::begin("20 % of all packets are lost");
    trial.inject(|cluster, probe| {
        cluster.network().drop_packets(20);
        probe.wait_for_writes(20);
        cluster.network().heal();
        probe.wait_for_writes(3);
    });
    trial.summarize();
}
