//! Brute-force protection: which logins are throttled, and which are not.

use std::time::Duration;

use accounts::AccountRouter;
use futures::future::join_all;
use mailstore::ports::{Authentication, LoginFailure, LoginLimit, LoginRequest, SaslOutcome};
use simulation::login_request;

use crate::login::{begin, respond, set_password};
use crate::support::{DEMO, PASSWORD, world};

/// Attempts a login from an address, and returns why it failed.
async fn attempt(router: &AccountRouter, user: &str, password: &str, from: &str) -> Result<(), LoginFailure> {
    let request = LoginRequest { peer: from.parse().expect("an address"), ..login_request(user, "PLAIN") };
    let mut exchange = router.begin_login(request).await.expect("an exchange");
    match respond(&mut exchange, format!("\0{user}\0{password}")).await {
        SaslOutcome::Success { login, .. } => {
            router.logout(&login.caller()).await;
            Ok(())
        }
        SaslOutcome::Failure(failure) => Err(failure),
        SaslOutcome::Challenge(_) | SaslOutcome::Handoff { .. } | SaslOutcome::Passthrough(_) => {
            Err(LoginFailure::Malformed)
        }
    }
}

const BY_USER: Result<(), LoginFailure> = Err(LoginFailure::Limited(LoginLimit::FailuresPerUser));

/// Tries distinct wrong passwords until the user is rate-limited, and returns the number of attempts allowed.
async fn guess(router: &AccountRouter, user: &str, from: &str) -> usize {
    for number in 0..100 {
        match attempt(router, user, &format!("guess {number} from {from}"), from).await {
            Err(LoginFailure::Credentials) => {}
            refused => {
                assert_eq!(refused, BY_USER);
                return number;
            }
        }
    }
    100
}

#[tokio::test(start_paused = true)]
async fn guessing_is_throttled_then_temporarily_blocked() {
    let (world, _) = world().await;
    let router = world.router();
    let begun = tokio::time::Instant::now();
    assert!(guess(&router, "other@example.org", "192.0.2.1").await < 20);
    assert!(begun.elapsed() > Duration::from_secs(10), "responses are delayed");
    tokio::time::advance(Duration::from_secs(120)).await;
    let again = attempt(&router, "other@example.org", "another guess", "192.0.2.1").await;
    assert_eq!(again, Err(LoginFailure::Credentials));
}

/// Attackers at many addresses exhaust the budget for unknown networks. The owner can still log in from known networks,
/// and a single attacker cannot even lock them out of a new one.
#[tokio::test(start_paused = true)]
async fn owner_can_log_in_during_brute_force_attack() {
    let (world, _) = world().await;
    let router = world.router();
    let (home, new_network) = ("203.0.113.7", "198.51.100.1");
    assert_eq!(attempt(&router, DEMO, PASSWORD, home).await, Ok(()));
    guess(&router, DEMO, "192.0.2.1").await;
    assert_eq!(attempt(&router, DEMO, PASSWORD, new_network).await, Ok(()));
    for attacker in 1..20 {
        guess(&router, DEMO, &format!("192.0.{attacker}.1")).await;
    }
    assert_eq!(attempt(&router, DEMO, PASSWORD, "192.0.100.1").await, BY_USER);
    for peer in [home, new_network, "203.0.113.200"] {
        assert_eq!(attempt(&router, DEMO, PASSWORD, peer).await, Ok(()), "{peer}");
    }
}

/// Some of the users, including the next one, have never logged in from there, and no setting identifies it as a
/// webmail host.
#[tokio::test(start_paused = true)]
async fn typos_behind_one_webmail_do_not_block_other_users() {
    let (world, _) = world().await;
    let router = world.router();
    let webmail = "192.0.2.80";
    let user = |number: usize| format!("user{number}@example.org");
    for number in 0..20 {
        let name = user(number);
        world.add_account(&name, PASSWORD).await.expect("an account");
        assert_eq!(attempt(&router, &name, PASSWORD, webmail).await, Ok(()));
    }
    let names: Vec<String> = (0..100).map(user).collect();
    let mistyping = names.iter().map(|name| attempt(&router, name, "mistyped", webmail));
    for outcome in join_all(mistyping).await {
        assert_eq!(outcome, Err(LoginFailure::Credentials));
    }
    for name in [DEMO, &user(0)] {
        assert_eq!(attempt(&router, name, PASSWORD, webmail).await, Ok(()), "{name}");
    }
}

/// A phone at home retries the old password every few seconds.
#[tokio::test(start_paused = true)]
async fn stale_password_retries_do_not_block_new_password() {
    let (world, _) = world().await;
    let router = world.router();
    let home = "203.0.113.7";
    assert_eq!(attempt(&router, DEMO, PASSWORD, home).await, Ok(()));
    set_password(&router, "another").await;
    for _ in 0..100 {
        let old = attempt(&router, DEMO, PASSWORD, home).await;
        assert_eq!(old, Err(LoginFailure::Credentials), "each attempt reports wrong credentials");
    }
    assert_eq!(attempt(&router, DEMO, "another", home).await, Ok(()));
    // The earlier failures are not held against a password that becomes valid again.
    set_password(&router, PASSWORD).await;
    assert_eq!(attempt(&router, DEMO, PASSWORD, home).await, Ok(()), "the old password can be set again");
}

/// Starting many attempts before the first one fails does not raise the limit.
#[tokio::test(start_paused = true)]
async fn concurrent_guesses_share_the_same_limit() {
    let (world, _) = world().await;
    let router = world.router();
    let mut exchanges = Vec::new();
    for _ in 0..50 {
        exchanges.push(begin(&router, DEMO, "LOGIN").await);
    }
    let guesses = exchanges.iter_mut().enumerate().map(|(number, exchange)| async move {
        assert!(matches!(respond(exchange, DEMO).await, SaslOutcome::Challenge(_)));
        respond(exchange, format!("guess {number}")).await
    });
    let outcomes = join_all(guesses).await;
    let wrong = SaslOutcome::Failure(LoginFailure::Credentials);
    let verified = outcomes.iter().filter(|outcome| **outcome == wrong).count();
    assert!((1..=11).contains(&verified), "{verified}");
}

/// Each one costs lookups and reveals a user's salt.
#[tokio::test(start_paused = true)]
async fn abandoned_exchanges_count_as_failures() {
    let (world, _) = world().await;
    let router = world.router();
    let mut begun = 0;
    let refused = loop {
        let request = LoginRequest {
            peer: [192, 0, 2, 1].into(),
            ..login_request(&format!("u{begun}@example.org"), "SCRAM-SHA-256")
        };
        let mut exchange = router.begin_login(request).await.expect("an exchange");
        match respond(&mut exchange, format!("n,,n=u{begun}@example.org,r=nonce")).await {
            SaslOutcome::Challenge(_) => begun += 1,
            other => break other,
        }
    };
    let limit = LoginLimit::FailuresPerAddress;
    assert_eq!(refused, SaslOutcome::Failure(LoginFailure::Limited(limit)));
    assert!(begun <= 61, "{begun}");
}

/// A node keeps its users' known networks only in memory; their sessions carry them to the next leader.
#[tokio::test(start_paused = true)]
async fn session_restores_known_network_on_next_leader() {
    let (mut world, session) = world().await;
    world.stop("node-1").await.expect("stopped");
    world.boot("node-1").await.expect("booted");
    let router = world.router();
    let _notices = router.session_notices(&session.caller).await.expect("notices");
    for attacker in 1..20 {
        guess(&router, DEMO, &format!("192.0.{attacker}.1")).await;
    }
    assert_eq!(attempt(&router, DEMO, PASSWORD, "203.0.113.7").await, BY_USER);
    assert_eq!(attempt(&router, DEMO, PASSWORD, "::1").await, Ok(()));
}
