//! Pipelined RETR and TOP share their storage calls, and get the replies that they would get one by one.

use mailstore::StoreError;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::harness::{Server, options};

/// Returns a server with a message for each pair of sizes of a header and a body, in lines of 100 bytes.
fn with_mail(sizes: &[(usize, usize)]) -> Server {
    let server = Server::new(options());
    server.store.serve_full_small_reads();
    for (id, (header, body)) in (1_u8..).zip(sizes) {
        let header = format!("X: {id:095}\r\n").repeat(*header);
        let body = format!(".{id:097}\r\n").repeat(*body);
        server.deliver(id, &format!("{header}\r\n{body}"));
    }
    server
}

fn command() -> impl Strategy<Value = String> {
    prop_oneof![
        5 => (1_u32..8).prop_map(|number| format!("RETR {number}")),
        5 => (1_u32..8).prop_map(|number| format!("TOP {number} 0")),
        2 => (1_u32..8).prop_map(|number| format!("TOP {number} 2")),
        2 => (1_u32..8).prop_map(|number| format!("DELE {number}")),
        1 => Just("RSET".to_owned()),
    ]
}

async fn play(commands: &[String]) {
    // Among them are a header that is longer than TOP reads ahead, and messages that do not fit one response together.
    let server = with_mail(&[(1, 0), (100, 3), (2, 700), (1, 5), (1, 700), (3, 1)]);
    let (mut together, mut apart) = (server.logged_in().await, server.logged_in().await);
    let received = together.ask(&commands.join("\r\n")).await;
    let mut expected = String::new();
    for command in commands {
        expected += &apart.ask(command).await;
    }
    assert!(received == expected, "{commands:?}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 16, rng_seed: RngSeed::Fixed(2449), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn pipelining_changes_no_reply(commands in proptest::collection::vec(command(), 2..16)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
        runtime.block_on(play(&commands));
    }
}

#[tokio::test(start_paused = true)]
async fn adjacent_reads_cost_the_calls_of_one() {
    let server = with_mail(&[(1, 1); 20]);
    let mut client = server.logged_in().await;
    let mut costs = Vec::new();
    let tops: Vec<_> = (1..=20).rev().map(|number| format!("TOP {number} 0")).collect();
    let downloads: Vec<_> = (1..=20).map(|number| format!("RETR {number}\r\nDELE {number}")).collect();
    for (lines, messages) in [("RETR 1".to_owned(), 1), (tops.join("\r\n"), 20), (downloads.join("\r\n"), 20)]
    {
        let before = server.store.calls();
        assert_eq!(client.ask(&lines).await.matches(" octets\r\n").count(), messages);
        costs.push(server.store.calls() - before);
    }
    assert_eq!(costs, [costs[0]; 3]);
}

#[tokio::test(start_paused = true)]
async fn failed_shared_read_fails_one_command() {
    let server = with_mail(&[(1, 1); 3]);
    let mut client = server.logged_in().await;
    server.store.fail_next([StoreError::unavailable("leader lost")]);
    let received = client.ask("RETR 1\r\nRETR 2\r\nRETR 3").await;
    assert!(received.starts_with("-ERR [SYS/TEMP] "), "{received}");
    assert_eq!(received.matches(" octets\r\n").count(), 2, "{received}");
}
