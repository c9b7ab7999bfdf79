//! Tests of which attempts the failure limiter refuses.

use super::*;
use crate::name::login_name;

const LIMIT: RateLimit = RateLimit { failures_max: 10, window: Duration::from_secs(60) };

fn limiter() -> FailureLimiter {
    let of = |failures_max| RateLimit { failures_max, ..LIMIT };
    FailureLimiter::new(LimiterOptions {
        per_user: LIMIT,
        per_address: of(20),
        per_shared_address: of(100),
        entries_max: NonZeroUsize::new(500).unwrap(),
        ..LimiterOptions::default()
    })
}

fn user(name: &str) -> Address {
    login_name(name).unwrap()
}

fn from(address: &str) -> Origin {
    Origin { address: address.parse().unwrap(), is_shared: false }
}

/// A webmail server that is configured as shared.
fn webmail() -> Origin {
    Origin { is_shared: true, ..from("192.0.2.80") }
}

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the limit that refuses an attempt, if any.
fn refused(limiter: &mut FailureLimiter, name: &str, origin: Origin, now: u64) -> Option<LoginLimit> {
    match limiter.admit(&user(name), origin, at(now)) {
        Admission::Refused { limit, .. } => Some(limit),
        Admission::Allowed { .. } => None,
    }
}

fn fail(limiter: &mut FailureLimiter, name: &str, origin: Origin, times: u32) {
    (0..times).for_each(|_| limiter.record_failure(&user(name), origin, at(0)));
}

#[test]
fn allows_ten_failures_per_minute_per_user() {
    let mut limiter = limiter();
    fail(&mut limiter, "a", from("192.0.2.1"), 5);
    fail(&mut limiter, "a", from("198.51.100.1"), 4);
    assert_eq!(refused(&mut limiter, "a", from("203.0.113.1"), 0), None);
    fail(&mut limiter, "a", from("198.51.100.2"), 1);
    let admission = limiter.admit(&user("a"), from("203.0.113.1"), at(0));
    let limit = LoginLimit::FailuresPerUser;
    let retry_after = at(6);
    assert_eq!(admission, Admission::Refused { retry_after, limit });
    assert_eq!(refused(&mut limiter, "a", from("203.0.113.1"), 6), None);
    assert_eq!(refused(&mut limiter, "b", from("203.0.113.1"), 0), None);
}

#[test]
fn single_attacker_cannot_lock_user_out() {
    let (mut limiter, mut guesses) = (limiter(), 0);
    for second in 0..600 {
        if refused(&mut limiter, "a", from("192.0.2.1"), second).is_none() {
            limiter.record_failure(&user("a"), from("192.0.2.1"), at(second));
            guesses += 1;
        }
        assert_eq!(refused(&mut limiter, "a", from("203.0.113.1"), second), None, "{second}");
    }
    assert!((60..=77).contains(&guesses), "7 a minute: {guesses}");
}

#[test]
fn distributed_guessing_does_not_lock_out_known_networks() {
    let mut limiter = limiter();
    limiter.record_success(&user("a"), from("203.0.113.7"), at(0));
    limiter.record_known_network(&user("a"), "2001:db8:7::1".parse().unwrap(), at(0));
    for attacker in 1..100 {
        fail(&mut limiter, "a", from(&format!("198.51.100.{attacker}")), 1);
    }
    assert!(refused(&mut limiter, "a", from("192.0.2.1"), 0).is_some());
    for home in ["203.0.113.7", "203.0.113.99", "2001:db8:7:8::9"] {
        assert_eq!(refused(&mut limiter, "a", from(home), 0), None, "{home}");
    }
    // The user's login gives attackers no further attempts.
    limiter.record_success(&user("a"), from("203.0.113.7"), at(0));
    assert!(refused(&mut limiter, "a", from("192.0.2.1"), 0).is_some());
}

#[test]
fn known_networks_are_limited_too() {
    let mut limiter = limiter();
    limiter.record_success(&user("a"), from("203.0.113.7"), at(0));
    fail(&mut limiter, "a", from("203.0.113.7"), 10);
    assert!(refused(&mut limiter, "a", from("203.0.113.8"), 0).is_some());
    assert_eq!(
        refused(&mut limiter, "a", from("192.0.2.1"), 0),
        None,
        "each known network counts separately"
    );
}

#[test]
fn address_limit_spares_users_known_there() {
    let mut limiter = limiter();
    limiter.record_success(&user("owner"), from("2001:db8::1"), at(0));
    for name in ["a", "b", "c", "d"] {
        fail(&mut limiter, name, from("2001:db8::1"), 5);
    }
    let by_address = Some(LoginLimit::FailuresPerAddress);
    assert_eq!(refused(&mut limiter, "e", from("2001:db8::ffff"), 0), by_address);
    assert_eq!(refused(&mut limiter, "e", from("2001:db8:0:1::1"), 0), None);
    assert_eq!(refused(&mut limiter, "owner", from("2001:db8::1"), 0), None);
    assert_eq!(refused(&mut limiter, "e", from("2001:db8::1"), 60), None);
}

/// Covers users who have used the webmail server before and users who have not.
#[test]
fn typos_behind_shared_address_lock_nobody_out() {
    let mut limiter = limiter();
    for number in 0..99 {
        let name = format!("u{number}");
        if number % 2 == 0 {
            limiter.record_success(&user(&name), webmail(), at(0));
        }
        fail(&mut limiter, &name, webmail(), 1);
    }
    assert_eq!(refused(&mut limiter, "somebody", webmail(), 0), None);
    let Admission::Allowed { failure_delay } = limiter.admit(&user("somebody"), webmail(), at(0)) else {
        panic!("refused");
    };
    assert_eq!(failure_delay, Duration::from_millis(250), "only the user's own failures add delay");
    (0..99).for_each(|number| fail(&mut limiter, &format!("u{number}"), webmail(), 20));
    assert_eq!(refused(&mut limiter, "somebody", webmail(), 0), None);
    limiter.record_success(&user("regular"), webmail(), at(0));
    fail(&mut limiter, "u99", webmail(), 1);
    assert_eq!(refused(&mut limiter, "regular", webmail(), 0), None);
    assert!(refused(&mut limiter, "somebody", webmail(), 0).is_some(), "the shared limit applies");
}

/// An unconfigured webmail server, contrasted with one user who logs in on every page load.
#[test]
fn address_with_many_users_counts_as_shared() {
    for (users, limit) in [(1, Some(LoginLimit::FailuresPerAddress)), (SHARED_ADDRESS_USERS_MIN, None)] {
        let mut limiter = limiter();
        let unnamed = from("192.0.2.80");
        for page in 0..SHARED_ADDRESS_USERS_MIN {
            let name = format!("known{}", page % users);
            limiter.record_success(&user(&name), unnamed, at(0));
        }
        for number in 0..99 {
            fail(&mut limiter, &format!("u{number}"), unnamed, 1);
        }
        assert_eq!(refused(&mut limiter, "somebody", unnamed, 0), limit);
        assert_eq!(refused(&mut limiter, "known0", unnamed, 0), None);
    }
}

#[test]
fn login_clears_only_own_failures_from_that_address() {
    let mut limiter = limiter();
    fail(&mut limiter, "a", from("192.0.2.1"), 6);
    fail(&mut limiter, "b", from("192.0.2.1"), 6);
    fail(&mut limiter, "c", from("192.0.2.1"), 6);
    fail(&mut limiter, "a", from("198.51.100.1"), 3);
    limiter.record_success(&user("a"), from("192.0.2.1"), at(0));
    fail(&mut limiter, "a", from("198.51.100.2"), 6);
    assert_eq!(refused(&mut limiter, "a", from("203.0.113.1"), 0), None);
    fail(&mut limiter, "a", from("198.51.100.2"), 1);
    assert!(refused(&mut limiter, "a", from("203.0.113.1"), 0).is_some());
    fail(&mut limiter, "d", from("192.0.2.1"), 2);
    assert!(refused(&mut limiter, "e", from("192.0.2.1"), 0).is_some());
}

#[test]
fn aborted_exchanges_count_against_address() {
    let mut limiter = limiter();
    (0..20).for_each(|_| limiter.record_abort(&user("a"), from("192.0.2.1"), at(0)));
    assert_eq!(refused(&mut limiter, "a", from("203.0.113.1"), 0), None);
    assert_eq!(refused(&mut limiter, "b", from("192.0.2.1"), 0), Some(LoginLimit::FailuresPerAddress));
}

#[test]
fn delay_grows_with_each_failure() {
    let mut limiter = limiter();
    let mut delay = |failures| {
        fail(&mut limiter, "a", from("192.0.2.1"), failures);
        match limiter.admit(&user("a"), from("192.0.2.1"), at(0)) {
            Admission::Allowed { failure_delay } => failure_delay,
            Admission::Refused { .. } => Duration::MAX,
        }
    };
    assert_eq!(delay(0), Duration::from_millis(250));
    assert_eq!(delay(1), Duration::from_millis(500));
    assert_eq!(delay(1), Duration::from_millis(1000));
    assert_eq!(delay(3), Duration::from_secs(4));
}

#[test]
fn memory_is_bounded() {
    let mut limiter = FailureLimiter::new(LimiterOptions {
        entries_max: NonZeroUsize::new(4).unwrap(),
        ..LimiterOptions::default()
    });
    for number in 0..100 {
        let origin = from(&format!("192.0.{number}.1"));
        limiter.record_failure(&user(&format!("u{number}")), origin, at(0));
        limiter.record_success(&user(&format!("v{number}")), origin, at(0));
    }
    let of_users = [limiter.users.len(), limiter.user_addresses.len(), limiter.known_networks.len()];
    let of_addresses = [limiter.addresses.len(), limiter.users_by_address.len()];
    assert_eq!((of_users, of_addresses), ([4; 3], [4; 2]));
}
