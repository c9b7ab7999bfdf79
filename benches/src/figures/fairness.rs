//! The time of a large search without an index, and the latency of other users beside many such searches.

use std::time::Duration;

use cluster_tests::cluster::{Cluster, timed};
use cluster_tests::server::Access;
use cluster_tests::{Imap, mail, wait};

use super::BenchmarkResult;

const MESSAGES: usize = 8_000;
const SEARCHING_SESSIONS: usize = 100;
const QUIET_SESSIONS: u32 = 20;
const ROUNDS: usize = 40;
const PAUSE: Duration = Duration::from_millis(500);
/// One letter is too short for the full-text index.
const SEARCH: &str = "SEARCH BODY z";

/// Measures APPEND and FETCH of a second account in a cluster, alone and while the first searches from many sessions.
///
/// # Panics
/// If a command fails.
#[must_use]
pub fn measure() -> Vec<BenchmarkResult> {
    let cluster = Cluster::start(3);
    let access = cluster.access();
    let mut sessions: Vec<_> = (0..SEARCHING_SESSIONS).map(|_| Imap::login(access)).collect();
    let text = "A line of a message of 60 kB\n".repeat(2000);
    for batch in 0..MESSAGES / 20 {
        let messages = (0..20).map(|number| mail::message(&format!("{batch}-{number}"), &text));
        sessions[0].append_all("INBOX", &messages.collect::<Vec<_>>());
    }
    sessions.iter_mut().for_each(|session| drop(session.ok("SELECT INBOX")));
    let (_, search) = timed(|| sessions[0].ok(SEARCH));
    // The fill leaves background work, which would inflate the baseline.
    wait::pass(Duration::from_secs(30));
    let alone = quiet_p99(access, "alone");
    // Pipelining keeps every session searching until the cluster stops.
    for session in &mut sessions {
        (0..20).for_each(|_| drop(session.begin(SEARCH).expect("an open connection")));
    }
    let beside = quiet_p99(access, "beside");
    vec![
        BenchmarkResult {
            name: format!("{SEARCH} in {MESSAGES} messages"),
            value: format!("{search:.1?}"),
            aim: "",
        },
        BenchmarkResult {
            name: format!("p99 beside {SEARCHING_SESSIONS} searches, {beside:.0?} against {alone:.0?}"),
            value: format!("{:.1} times", beside.div_duration_f64(alone)),
            aim: "at most 3",
        },
    ]
}

fn quiet_p99(access: &Access, phase: &str) -> Duration {
    let session = |number: u32| {
        let mut client = Imap::login_as(access, &access.other_user);
        client.ok("SELECT INBOX");
        wait::pass(PAUSE * number / QUIET_SESSIONS);
        let round = |round| {
            wait::pass(PAUSE);
            let message = mail::message(&format!("{phase}-{number}-{round}"), "Hello");
            let (uid, append) = timed(|| client.append_to_inbox(&message));
            [append, timed(|| client.ok(format!("UID FETCH {uid} BODY.PEEK[]"))).1]
        };
        (0..ROUNDS).flat_map(round).collect::<Vec<_>>()
    };
    let mut times: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..QUIET_SESSIONS).map(|number| scope.spawn(move || session(number))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("no failed command")).collect()
    });
    times.sort_unstable();
    times[times.len() * 99 / 100]
}
