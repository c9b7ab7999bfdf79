//! App passwords, login rules, and password hashes imported from other servers.

use accounts::AccountRouter;
use futures::StreamExt;
use mailstore::login::{AppPasswordError, AppPasswordName, LoginRule, LoginRules, Protocols};
use mailstore::ports::{
    Administration, Authentication, LoginFailure, LoginRequest, SaslOutcome, SecretChange, SessionNotice,
};
use mailstore::{Rejection, SessionId, StoreError};
use simulation::{log_in, login_request};

use crate::login::{scram_accepts, set_password};
use crate::support::{DEMO, PASSWORD, by_address, world};

fn named(name: &str) -> AppPasswordName {
    AppPasswordName::parse(name).expect("a name")
}

async fn add(router: &AccountRouter, name: &str, protocols: Protocols) -> String {
    let added = router.app_password_add(&by_address(DEMO), named(name), protocols).await;
    added.expect("an app password").to_string()
}

async fn remove(router: &AccountRouter, name: &str) -> Result<(), StoreError> {
    router.app_password_remove(&by_address(DEMO), &named(name)).await
}

/// Attempts a login with a protocol and a peer address.
async fn attempt(
    router: &AccountRouter,
    password: &str,
    protocol: &'static str,
    peer: &str,
) -> Result<(), LoginFailure> {
    let request =
        LoginRequest { protocol, peer: peer.parse().expect("an address"), ..login_request(DEMO, "PLAIN") };
    let mut exchange = router.begin_login(request).await.expect("an exchange");
    let message = format!("\0{DEMO}\0{password}");
    match exchange.respond(message.into()).await.expect("a response") {
        SaslOutcome::Success { .. } => Ok(()),
        SaslOutcome::Failure(failure) => Err(failure),
        other => unreachable!("{other:?}"),
    }
}

async fn set_hash(router: &AccountRouter, hash: &str) -> Result<(), StoreError> {
    let secret = SecretChange::Hash(hash.to_owned());
    router.account_set_secret(&by_address(DEMO), secret).await
}

async fn sessions(router: &AccountRouter) -> Vec<SessionId> {
    let listed = router.session_list(Some(&by_address(DEMO))).await;
    listed.expect("a list").iter().map(|info| info.session).collect()
}

#[tokio::test(start_paused = true)]
async fn app_password_works_with_every_mechanism() {
    let (world, _) = world().await;
    let router = world.router();
    let phone = add(&router, "phone", Protocols::ALL).await;
    let laptop = add(&router, "laptop", Protocols::ALL).await;
    for password in [PASSWORD, &phone, &laptop] {
        assert!(scram_accepts(&router, DEMO, password).await);
        assert!(log_in(&router, DEMO, password).await.expect("a response").is_ok());
    }
    let typed = phone.replace('-', "").to_uppercase();
    assert!(log_in(&router, DEMO, &typed).await.expect("a response").is_ok());
    assert!(!scram_accepts(&router, DEMO, "abcd-efgh-ijkm-npqr").await);
    // Changing the account password keeps the app passwords valid.
    set_password(&router, "another").await;
    for password in ["another", &phone] {
        assert!(scram_accepts(&router, DEMO, password).await);
    }
    assert!(!scram_accepts(&router, DEMO, PASSWORD).await);
}

#[tokio::test(start_paused = true)]
async fn removing_an_app_password_ends_its_sessions_and_no_others() {
    let (mut world, own) = world().await;
    let router = world.router();
    let phone = add(&router, "phone", Protocols::ALL).await;
    let laptop = add(&router, "laptop", Protocols::ALL).await;
    let lost = world.session(DEMO, &phone).await.expect("a login");
    let kept = world.session(DEMO, &laptop).await.expect("a login");
    let mut notices = router.session_notices(&lost.caller).await.expect("notices");
    remove(&router, "phone").await.expect("removed");
    assert!(matches!(notices.next().await, Some(SessionNotice::Ended(_))));
    let mut left = sessions(&router).await;
    left.sort_unstable();
    let mut expected = [own.caller.session, kept.caller.session];
    expected.sort_unstable();
    assert_eq!(left, expected);
    assert_eq!(log_in(&router, DEMO, &phone).await.expect("a response"), Err(LoginFailure::Credentials));
    assert_eq!(remove(&router, "phone").await, Err(Rejection::from(AppPasswordError::Missing).into()));
    // As after a leader change: the node that now serves the account did not terminate its sessions itself.
    world.stop("node-1").await.expect("stopped");
    world.boot("node-1").await.expect("booted");
    let router = world.router();
    let refused = router.session_notices(&lost.caller).await;
    assert_eq!(refused.err(), Some(StoreError::Unauthorized));
    let _notices = router.session_notices(&kept.caller).await.expect("notices");
    assert_eq!(sessions(&router).await, [kept.caller.session]);
}

#[tokio::test(start_paused = true)]
async fn app_password_use_is_recorded() {
    let (world, _) = world().await;
    let router = world.router();
    let phone = add(&router, "phone", Protocols::ALL).await;
    add(&router, "laptop", Protocols::ALL).await;
    let again = router.app_password_add(&by_address(DEMO), named("phone"), Protocols::ALL).await;
    assert_eq!(again, Err(Rejection::from(AppPasswordError::Exists).into()));
    assert!(scram_accepts(&router, DEMO, &phone).await);
    let info = router.account_show(&by_address(DEMO)).await.expect("an account");
    let used = info.app_passwords.iter();
    let used: Vec<_> = used.map(|password| (password.name.as_str(), password.used.is_some())).collect();
    assert_eq!(used, [("phone", true), ("laptop", false)]);
}

#[tokio::test(start_paused = true)]
async fn login_rules_restrict_protocols_and_networks() {
    let (world, session) = world().await;
    let router = world.router();
    let mut notices = router.session_notices(&session.caller).await.expect("notices");
    let scanner = Protocols::named(["submission"]).expect("a protocol");
    let scanner = add(&router, "scanner", scanner).await;
    let near = "192.0.2.7";
    assert_eq!(attempt(&router, &scanner, "submission", near).await, Ok(()));
    let by_protocol = Err(LoginFailure::Forbidden(LoginRule::Protocol));
    assert_eq!(attempt(&router, &scanner, "imap", near).await, by_protocol);
    let rules = LoginRules {
        protocols: Protocols::named(["imap"]).expect("a protocol"),
        networks: vec!["192.0.2.0/24".parse().expect("a network")],
    };
    router.account_allow(&by_address(DEMO), rules.into()).await.expect("rules");
    assert!(matches!(notices.next().await, Some(SessionNotice::Ended(_))));
    assert_eq!(attempt(&router, PASSWORD, "imap", near).await, Ok(()));
    assert_eq!(attempt(&router, PASSWORD, "pop3", near).await, by_protocol);
    assert_eq!(attempt(&router, &scanner, "submission", near).await, by_protocol);
    assert_eq!(
        attempt(&router, PASSWORD, "imap", "198.51.100.1").await,
        Err(LoginFailure::Forbidden(LoginRule::Network))
    );
    // The rules are not revealed without the correct password.
    assert_eq!(attempt(&router, "wrong", "pop3", near).await, Err(LoginFailure::Credentials));
}

#[tokio::test(start_paused = true)]
async fn imported_hash_supports_scram_after_plaintext_login() {
    let (world, _) = world().await;
    let router = world.router();
    let hash = "{SSHA512}MObRFvUHqU5pLIXjc0HkeJH+PKVdEQk34oSyXkDftCxTU6Fk9rWjilWA553MtCFyazGhAOPiDyO1Rv1hndA96XNhbHQ=";
    set_hash(&router, hash).await.expect("a hash");
    assert!(!scram_accepts(&router, DEMO, PASSWORD).await);
    assert!(log_in(&router, DEMO, PASSWORD).await.expect("a response").is_ok());
    assert!(scram_accepts(&router, DEMO, PASSWORD).await);
    assert_eq!(set_hash(&router, "{SSHA512}x").await, Err(Rejection::Secret.into()));
}
