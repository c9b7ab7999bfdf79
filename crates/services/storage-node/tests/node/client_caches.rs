//! A seeded model: clients that believe exactly what they are told race for one mailbox, and their caches converge
//! (docs/internals/invariants.md, 21).

use std::time::Duration;

use futures::future::join_all;
use simulation::{CachingClient, CachingOptions, Deafness, Random};

use crate::sharing_fixture::{ADA, PROXY, TwoUsers, adas};
use crate::support::{PASSWORD, seed_count};

const ROUNDS: usize = 25;

/// Returns the first cache that differs from the server.
async fn run(seed: u64, deafness: Option<Deafness>) -> Result<(), String> {
    let mut users = TwoUsers::new(seed).await;
    users.grant("INBOX", "lrswite").await;
    users.ada.ok("CREATE Marked").await;
    users.ada.ok("SETMETADATA Marked (/private/vendor/facteur/search \"FLAGGED\")").await;
    let (_, appended) = users.ada.append("INBOX", &["\\Flagged"; 5]).await;
    assert!(appended.starts_with("OK "), "{appended}");
    users.world.start_proxy("proxy-2");
    for node in users.world.names() {
        users.world.network.slow_down(node, Duration::from_millis(5));
    }
    let (mut random, proxies) = (Random::new(seed), [PROXY, "proxy-2"].map(str::to_owned));
    let views = [
        (ADA, "INBOX".to_owned(), true),
        (ADA, "INBOX".to_owned(), false),
        (&users.user, adas("INBOX"), seed % 3 != 2),
        (ADA, "Marked".to_owned(), seed % 3 != 1),
    ];
    let mut clients = views.map(|(user, mailbox, uses_qresync)| {
        let options = CachingOptions {
            login: format!("LOGIN {user} \"{PASSWORD}\""),
            mailbox,
            uses_qresync,
            changes_messages: true,
            deafness,
        };
        CachingClient::new((&users.world.proxies, &proxies), options, random.fork())
    });
    for round in 0..ROUNDS {
        let steps = 1 + random.below(4);
        let race = async |client: &mut CachingClient| {
            for _ in 0..steps {
                client.step().await;
            }
        };
        join_all(clients.iter_mut().map(race)).await;
        for client in &mut clients {
            if round == ROUNDS - 1 || random.chance(50) {
                client.converge().await?;
            }
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn caches_converge() {
    for seed in 0..seed_count(3) {
        let outcome = run(seed, None).await;
        assert!(outcome.is_ok(), "seed {seed}:\n{}", outcome.err().unwrap_or_default());
    }
}

/// With this seed, NOTIFY holds an expunge while the shared changes are older than the session's own commit.
#[tokio::test(start_paused = true)]
async fn notify_gets_past_outdated_shared_changes() {
    assert_eq!(run(98, None).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn model_finds_a_missing_correction_and_an_overtaken_change() {
    for deafness in [Deafness::Corrections, Deafness::OvertakenChanges] {
        let mut seeds = 0..20;
        let difference = loop {
            let seed = seeds.next().unwrap_or_else(|| unreachable!("{deafness:?} went unnoticed"));
            if let Err(difference) = run(seed, Some(deafness)).await {
                break difference;
            }
        };
        assert!(difference.contains("the cache has"), "{difference}");
    }
}
