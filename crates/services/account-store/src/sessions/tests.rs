//! Tests of session registration, limits and expiry.

use mailstore::address::Address;
use mailstore::time::Timestamp;

use super::*;

fn info(session: u8, peer: &str) -> SessionInfo {
    SessionInfo {
        session: SessionId([session; 16]),
        account: AccountId([9; 16]),
        address: Address::parse("demo@example.org").expect("an address"),
        protocol: "imap".into(),
        peer: peer.into(),
        proxy: "proxy-1".into(),
        since: Timestamp(0),
        backend: None,
        master: None,
    }
}

/// A session that authenticated with this version of the owner's credentials.
fn owner(credentials_version: u64) -> Entitlement {
    Entitlement { credentials_version, master: None, app_password: None }
}

#[tokio::test]
async fn kicked_session_gets_reason_and_is_removed() {
    let registry = Arc::new(SessionRegistry::default());
    registry.register(info(1, "::1"), owner(1), false).expect("within the limits");
    let mut notices = registry.notices(SessionId([1; 16])).expect("it is registered");
    assert_eq!(registry.kick(AccountId([9; 16]), None, "kicked"), 1);
    assert_eq!(notices.next().await, Some(SessionNotice::Ended("kicked")));
    assert_eq!(notices.next().await, None);
    assert_eq!(registry.count(), 0);
}

/// Regression: a replica that rebuilt its tables republished the account's first password, which ended all sessions.
#[tokio::test]
async fn change_before_login_ends_no_session() {
    let registry = Arc::new(SessionRegistry::default());
    registry.register(info(1, "::1"), owner(2), false).expect("within the limits");
    let mut notices = registry.notices(SessionId([1; 16])).expect("it is registered");
    for version in [1, 2] {
        registry.end_outdated(AccountId([9; 16]), version);
    }
    assert!(registry.contains(SessionId([1; 16])));
    registry.end_outdated(AccountId([9; 16]), 3);
    assert!(matches!(notices.next().await, Some(SessionNotice::Ended(_))));
    assert!(registry.has_ended(SessionId([1; 16])));
}

#[tokio::test]
async fn moved_session_stream_ends_without_reason() {
    let registry = Arc::new(SessionRegistry::default());
    registry.register(info(1, "::1"), owner(1), false).expect("within the limits");
    let mut notices = registry.notices(SessionId([1; 16])).expect("it is registered");
    registry.retain(|account| account == AccountId([9; 16]));
    assert!(registry.contains(SessionId([1; 16])));
    registry.retain(|_| false);
    assert_eq!(notices.next().await, None);
    assert!(!registry.contains(SessionId([1; 16])));
}

#[test]
fn limits_apply_per_account_and_client_address() {
    let limits = SessionLimits { per_account_and_peer: 2, per_account: 3, total: 100 };
    let registry = SessionRegistry::new(limits);
    let outcomes = [(1, "a"), (2, "a"), (3, "a"), (4, "b"), (5, "c")]
        .map(|(session, peer)| registry.register(info(session, peer), owner(1), false).is_ok());
    assert_eq!(outcomes, [true, true, false, true, false]);
}

#[test]
fn reregistered_session_bypasses_account_limits() {
    let limits = SessionLimits { per_account_and_peer: 2, per_account: 2, total: 4 };
    let registry = SessionRegistry::new(limits);
    let outcomes =
        [1, 2, 3, 4, 5].map(|session| registry.register_again(info(session, "a"), owner(1)).is_ok());
    assert_eq!(outcomes, [true, true, true, true, false]);
    assert_eq!(registry.register(info(6, "b"), owner(1), false), Err(LoginLimit::Sessions));
}

#[tokio::test(start_paused = true)]
async fn unsubscribed_session_expires_and_frees_its_slot() {
    let limits = SessionLimits { per_account_and_peer: 2, ..SessionLimits::default() };
    let registry = Arc::new(SessionRegistry::new(limits));
    registry.register(info(1, "a"), owner(1), false).expect("within the limits");
    let _notices = registry.notices(SessionId([1; 16])).expect("it is registered");
    registry.register(info(2, "a"), owner(1), false).expect("within the limits");
    assert_eq!(registry.register(info(3, "a"), owner(1), false), Err(LoginLimit::SessionsPerUserAndAddress));
    tokio::time::advance(UNSUBSCRIBED_MAX).await;
    assert_eq!(registry.register(info(3, "a"), owner(1), false), Ok(()));
    assert!(!registry.contains(SessionId([2; 16])));
    tokio::time::advance(UNSUBSCRIBED_MAX).await;
    registry.expire();
    let left: Vec<_> = registry.list(None).iter().map(|info| info.session).collect();
    assert_eq!(left, [SessionId([1; 16])]);
}

#[tokio::test]
async fn dropping_replaced_stream_keeps_session() {
    let registry = Arc::new(SessionRegistry::default());
    let session = SessionId([1; 16]);
    registry.register(info(1, "::1"), owner(1), false).expect("within the limits");
    let old = registry.notices(session).expect("it is registered");
    let new = registry.notices(session).expect("it is registered");
    drop(old);
    assert!(registry.contains(session));
    drop(new);
    assert!(!registry.contains(session));
}

#[test]
fn session_with_full_notice_queue_is_ended() {
    let registry = Arc::new(SessionRegistry::default());
    registry.register(info(1, "::1"), owner(1), false).expect("within the limits");
    let _notices = registry.notices(SessionId([1; 16])).expect("it is registered");
    for share in (0..=NOTICES_PER_SESSION_MAX).flat_map(|_| SessionShare::all()) {
        registry.renew(share, None, |_, _| Bytes::new());
    }
    assert!(!registry.contains(SessionId([1; 16])));
}

/// Signing the tokens of 100,000 sessions takes seconds.
#[test]
fn token_renewal_is_paged_and_signs_without_lock() {
    for times in [1, 10, 100] {
        let registry = Arc::new(SessionRegistry::default());
        let usual: u32 = 960;
        let mut notices = Vec::new();
        for number in 0..usual * times {
            let mut id = [0; 16];
            // As random as real ones, and the same in each run.
            let spread = u64::from(number).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            id[..8].copy_from_slice(&spread.to_be_bytes());
            let session = SessionInfo { session: SessionId(id), account: AccountId(id), ..info(0, "::1") };
            registry.register(session, owner(1), false).expect("within the limits");
            notices.push(registry.notices(SessionId(id)).expect("it is registered"));
        }
        let signed = std::cell::Cell::new(0);
        let mint = |_: &SessionInfo, _: &Entitlement| {
            assert!(registry.state.try_lock().is_some(), "the lock is held while signing");
            signed.set(signed.get() + 1);
            Bytes::new()
        };
        let (mut all, mut most) = (0, 0);
        for share in SessionShare::all() {
            let (before, mut after) = (all, None);
            while let Some(last) = registry.renew(share, after, mint) {
                after = Some(last);
                let page = signed.take();
                assert!(page <= PAGE, "{page} sessions under one lock");
                all += page;
            }
            most = most.max(all - before);
        }
        let sessions = notices.len();
        assert_eq!(all, sessions);
        assert!(most <= 2 * sessions / usize::from(SessionShare::COUNT), "{most} of {sessions} at once");
    }
}
