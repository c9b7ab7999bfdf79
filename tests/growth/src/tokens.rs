//! Login latency while the tokens of all sessions are renewed.

use std::time::{Duration, Instant};

use cluster_tests::server::PASSWORD;
use mailstore::ports::{Authentication, Login, NodeLogin};
use simulation::{World, WorldOptions, log_in};
use storage_node::{SessionLimits, SessionShare};
use tokio::task::JoinSet;

use crate::{MACHINE, Row, TIMES, run};

/// The base size.
const SESSIONS: usize = 1_000;
const SESSIONS_PER_ACCOUNT: usize = 200;
/// The same at every size, so that larger sizes have no more chances of an outlier.
const LOGINS: usize = 50;

pub fn measure() -> Vec<Row> {
    vec![Row {
        event: format!("longest login while all tokens are renewed, {SESSIONS} sessions"),
        took: TIMES.map(|times| run(longest_login(SESSIONS * times))),
    }]
}

async fn longest_login(sessions: usize) -> Duration {
    let mut world = World::new(&WorldOptions::single(1));
    world.machine_mut(MACHINE).options.node.sessions =
        SessionLimits { per_account_and_peer: usize::MAX, per_account: usize::MAX, total: usize::MAX };
    world.boot_all().await.expect("the node starts");
    let (router, node) = (world.router(), world.first_running().node.clone());
    let enter = async |user: &str| -> Login {
        let login = log_in(&router, user, PASSWORD).await;
        login.expect("a response").expect("a login")
    };
    // A session's tokens are renewed only while its notice stream is open.
    let mut notices = Vec::with_capacity(sessions);
    for account in 0..sessions / SESSIONS_PER_ACCOUNT {
        let user = format!("user{account}@example.org");
        world.add_account(&user, PASSWORD).await.expect("an account");
        for _ in 0..SESSIONS_PER_ACCOUNT {
            let login = enter(&user).await;
            notices.push(node.notices(&login.caller()).await.expect("notices"));
        }
    }
    let mut signing = JoinSet::new();
    signing.spawn(async move {
        for share in SessionShare::all() {
            node.renew_tokens(share).await;
        }
    });
    let mut longest = Duration::ZERO;
    for _ in 0..LOGINS {
        let begun = Instant::now();
        let login = enter("user0@example.org").await;
        longest = longest.max(begun.elapsed());
        router.logout(&login.caller()).await;
    }
    let signed = signing.join_next().await.expect("invariant: there is a task");
    signed.expect("all tokens are signed");
    longest
}
