//! Corruption of one node's files while it is down (fault 6). It is repaired from peers where possible, otherwise
//! reported at startup, and never served.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::cluster::Cluster;
use cluster_tests::damage::{content_end, files, flip, overwrite};
use cluster_tests::{Server, bulk, wait};

use super::ScenarioRunner;

/// Uses small files, so that there are several of each kind.
fn trial(name: &'static str) -> ScenarioRunner {
    ScenarioRunner::begin_with(name, |_, options| {
        options
            .set("storage", "snapshot_log_bytes", "\"64KiB\"")
            .set("storage", "wal_segment_bytes", "\"1MiB\"")
            .set("storage", "blob_segment_bytes", "\"1MiB\"")
    })
}

/// Returns the non-empty files below one of a node's directories.
fn content(node: &Server, directory: &str) -> Vec<PathBuf> {
    let mut found = files(&node.data().join(directory));
    found.retain(|file| content_end(file) > 0);
    assert!(!found.is_empty(), "no {directory} to damage");
    found
}

/// Kills a follower, damages its files, and restarts it.
fn damage_follower(cluster: &mut Cluster, damage: impl Fn(&mut Server)) -> usize {
    let follower = (cluster.leader() + 1) % cluster.nodes.len();
    let node = cluster.nodes.get_mut(follower).expect("invariant: one of three");
    node.kill();
    damage(node);
    node.restart();
    follower
}

/// Transfers leadership to the given node.
fn make_leader(cluster: &mut Cluster, wanted: usize) {
    cluster.settle();
    let to = format!("node-{}", wanted + 1);
    wait::until("the node to become leader", || {
        let leader = cluster.leader();
        let node = cluster.nodes.get(leader).expect("invariant: one of three");
        // Retry, since the follower may be lagging.
        let _ = node.administer(&["group", "transfer-leader", "1", "--to", &to], "");
        (cluster.leader() == wanted).then_some(())
    });
}

#[test]
fn corrupt_bodies_are_fetched_from_peers() {
    let mut trial = trial("a bit flipped in each blob segment of a node, which then leads");
    trial.inject(|cluster, probe| {
        let follower = damage_follower(cluster, |node| {
            for file in content(node, "blobs") {
                flip(&file);
            }
        });
        probe.wait_for_writes(3);
        make_leader(cluster, follower);
        probe.wait_for_writes(3);
    });
    trial.conclude(Duration::from_secs(29));
}

#[test]
fn corrupt_tables_are_rebuilt() {
    let mut trial = trial("all tables of a node corrupted, which then leads");
    let access = trial.cluster.access().clone();
    trial.inject(|cluster, probe| {
        bulk::fill_log(&access, 20);
        let follower = damage_follower(cluster, |node| {
            for file in content(node, "tables") {
                for at in (0..content_end(&file)).step_by(3_001) {
                    overwrite(&file, at, &[0xa5; 300]);
                }
            }
        });
        probe.wait_for_writes(3);
        make_leader(cluster, follower);
        probe.wait_for_writes(3);
    });
    trial.conclude(Duration::from_secs(29));
}

fn without_tables(data: &Path) {
    std::fs::remove_dir_all(data.join("tables")).expect("tables to delete");
}

/// Corruption that may affect acknowledged changes is not repaired by guessing. The other nodes continue.
#[test]
fn corrupt_log_and_snapshot_are_reported() {
    let mut trial = trial("a bit flipped in the log, then in the snapshots, of a node");
    let access = trial.cluster.access().clone();
    trial.inject(|cluster, probe| {
        bulk::fill_log(&access, 40);
        let follower = (cluster.leader() + 1) % cluster.nodes.len();
        let node = cluster.nodes.get_mut(follower).expect("invariant: one of three");
        node.kill();
        let segments = content(node, "log").into_iter();
        let mut segments = segments.filter(|file| file.extension().is_some_and(|end| end == "wal"));
        let log = segments.next_back().expect("a segment of the log");
        flip(&log);
        let refused = node.try_restart().expect_err("damage must not be served");
        assert!(refused.contains("the write-ahead log is corrupt: segment "), "{refused}");
        probe.wait_for_writes(3);
        // Flipping the same bit again restores the file.
        flip(&log);
        let snapshots = content(node, "snapshots");
        snapshots.iter().for_each(|file| flip(file));
        without_tables(&node.data());
        if let Err(refused) = node.try_restart() {
            assert!(refused.contains("snapshot"), "{refused}");
            snapshots.iter().for_each(|file| flip(file));
            node.restart();
        }
        probe.wait_for_writes(3);
    });
    trial.conclude(Duration::from_secs(29));
}
