//! Small disks that fill up while the large ones have space (fault 7).

use cluster_tests::placement::{cluster_on, spare_bytes, unequal_disks};
use cluster_tests::server::ACCOUNTS;
use cluster_tests::{lmtp, mail, wait};

/// Message sizes: the first goes to the blob store, and the second into a log entry.
const SIZES: [usize; 2] = [500_000, 30_000];

/// Delivers messages of each size until both accounts defer them.
fn fill(mut deliver: impl FnMut(usize) -> [bool; 2]) {
    for bytes in SIZES {
        assert!(
            (0..100).any(|_| deliver(bytes) == [false; 2]),
            "messages of {bytes} bytes are still accepted"
        );
    }
}

#[test]
fn full_group_defers_mail_at_once_until_the_advised_command_frees_its_disks() {
    let disks = unequal_disks();
    let cluster = cluster_on(&disks, |options| {
        options.set("storage", "groups", "8").set("cluster", "rebalance", "false")
    });
    let node = &cluster.nodes[2];
    cluster.await_health();
    // These groups have a voter on both small disks, and share their segments. A small node leads the first, a large one the second.
    for (account, group) in ACCOUNTS.into_iter().zip(["1", "5"]) {
        node.admin_ok(&["group", "move-slots", group, "--account", account, "--yes"]);
    }
    let mut number = 0;
    let mut deliver = |bytes| {
        ACCOUNTS.map(|account| {
            number += 1;
            let message = mail::incompressible_message(&number.to_string(), bytes);
            let replies = lmtp::deliver(cluster.access().lmtp, &[account.to_owned()], &message);
            let reply = replies.expect("a reply").remove(0);
            // A delivery that waits in vain for a quorum ends with 451.
            assert!(["250", "452"].contains(&&reply[..3]), "message {number}, of {bytes} bytes: {reply}");
            reply.starts_with("250")
        })
    };
    fill(&mut deliver);

    let report = wait::until("the doctor to find the full groups", || {
        Some(node.admin_json(&["doctor"])).filter(|report| report.to_string().contains("no new mail"))
    });
    let problems = report["problems"].as_array().expect("problems");
    for problem in problems.iter().filter(|problem| problem["check"] == "disks") {
        assert_eq!(problem["command"], "facteur layout apply", "{problem}");
    }
    // Free space varies around the reserve, and a node takes mail whenever it is above.
    fill(&mut deliver);

    node.admin_ok(&["layout", "apply", "--yes"]);
    wait::until("free space on the small disks", || {
        disks.iter().all(|disk| spare_bytes(disk) > 2 << 20).then_some(())
    });
    cluster.await_health();
    assert_eq!(SIZES.map(&mut deliver), [[true; 2]; 2]);
}
