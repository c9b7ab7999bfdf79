//! Passthrough of accounts on a legacy backend, and their migration one at a time.

use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use mailstore::backend::{BackendChange, BackendLoginResult, BackendServer, DefaultBackends};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::login::{LoginRule, LoginRules, Protocols};
use mailstore::ports::{
    Administration, Authentication, BackendDelivery, BackendMail, DeliveryOutcome, Login, LoginFailure,
    LoginRequest, Mail, RecipientRefusal, SaslExchange, SaslOutcome, SessionNotice,
};
use mailstore::{ReachedLimit, StoreError};
use parking_lot::Mutex;
use router::SpoolOptions;
use simulation::{log_in, login_request};

use crate::delivery::{deliver, envelope, resolve};
use crate::login::respond;
use crate::support::{DEMO, PASSWORD, address, by_address, mail, uids_in, world};

const UNKNOWN_USER: &str = "stranger@example.org";

fn old() -> BackendServer {
    BackendServer::parse("imap.old.example.org").expect("a name")
}

fn everybody() -> DefaultBackends {
    DefaultBackends::new([("*".to_owned(), old())])
}

async fn change(router: &AccountRouter, change: BackendChange) {
    let changed = router.account_change_backend(&by_address(DEMO), change).await;
    changed.expect("a valid transition");
}

/// Starts a login through a proxy that supports passthrough, up to the referral to a backend.
async fn referred(router: &AccountRouter, user: &str) -> (Box<dyn SaslExchange>, SaslOutcome) {
    let request = LoginRequest { supports_passthrough: true, ..login_request(user, "PLAIN") };
    let mut exchange = router.begin_login(request).await.expect("an exchange");
    let outcome = respond(&mut exchange, format!("\0{user}\0the password there")).await;
    (exchange, outcome)
}

async fn admitted(router: &AccountRouter, user: &str) -> Login {
    let (mut exchange, outcome) = referred(router, user).await;
    assert_eq!(outcome, SaslOutcome::Passthrough(old()));
    match respond(&mut exchange, BackendLoginResult::Accepted.message()).await {
        SaslOutcome::Success { login, .. } => login,
        other => unreachable!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn backend_authenticates_passthrough_user() {
    let (world, session) = world().await;
    let router = world.router();
    let mut notices = router.session_notices(&session.caller).await.expect("notices");
    change(&router, BackendChange::Proxy(old())).await;
    assert!(matches!(notices.next().await, Some(SessionNotice::Ended(_))));
    let login = admitted(&router, DEMO).await;
    assert_eq!((login.account, login.backend.clone()), (session.caller.owner, Some(old())));
    let sessions = router.session_list(None).await.expect("a list");
    assert_eq!(sessions.first().and_then(|info| info.backend.clone()), Some(old()));
    // A proxy's claim that the backend accepted the password grants no access to local mail.
    let tree = router.mailbox_tree(&login.caller(), None).await;
    assert_eq!(tree.err(), Some(StoreError::Unauthorized));
    // A proxy without passthrough support admits nobody, whatever the password.
    let refused = log_in(&router, DEMO, PASSWORD).await.expect("a response");
    assert_eq!(refused, Err(LoginFailure::Unavailable));
}

#[tokio::test(start_paused = true)]
async fn backend_login_failures_are_rate_limited() {
    let (world, _) = world().await;
    let router = world.router();
    change(&router, BackendChange::Proxy(old())).await;
    let mut guesses = 0;
    let refused = loop {
        let (mut exchange, outcome) = referred(&router, DEMO).await;
        if !matches!(outcome, SaslOutcome::Passthrough(_)) {
            break outcome;
        }
        let refused = respond(&mut exchange, BackendLoginResult::Refused.message()).await;
        assert_eq!(refused, SaslOutcome::Failure(LoginFailure::Credentials));
        guesses += 1;
        assert!(guesses < 1000, "failures are not counted");
    };
    assert!(matches!(refused, SaslOutcome::Failure(LoginFailure::Limited(_))), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn login_rules_apply_to_passthrough_accounts() {
    let (world, _) = world().await;
    let router = world.router();
    let rules =
        LoginRules { protocols: Protocols::named(["pop3"]).expect("a protocol"), networks: Vec::new() };
    let allowed = router.account_allow(&by_address(DEMO), rules.into()).await;
    allowed.expect("rules");
    change(&router, BackendChange::Proxy(old())).await;
    let (mut exchange, outcome) = referred(&router, DEMO).await;
    assert_eq!(outcome, SaslOutcome::Passthrough(old()));
    let forbidden = SaslOutcome::Failure(LoginFailure::Forbidden(LoginRule::Protocol));
    assert_eq!(respond(&mut exchange, BackendLoginResult::Accepted.message()).await, forbidden);
}

#[tokio::test(start_paused = true)]
async fn logins_wait_during_cutover() {
    let (world, _) = world().await;
    let router = world.router();
    change(&router, BackendChange::Proxy(old())).await;
    let held = Duration::from_secs(5);
    change(&router, BackendChange::Freeze(held)).await;
    let begun = tokio::time::Instant::now();
    let (_, outcome) = referred(&router, DEMO).await;
    assert!(outcome == SaslOutcome::Passthrough(old()) && begun.elapsed() >= held);
    change(&router, BackendChange::Freeze(held)).await;
    let taking_over = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        change(&router, BackendChange::CutOver).await;
    };
    let (login, ()) = tokio::join!(log_in(&router, DEMO, PASSWORD), taking_over);
    let login = login.expect("a response").expect("a login");
    assert_eq!(login.backend, None);
    change(&router, BackendChange::RollBack).await;
    assert_eq!(admitted(&router, DEMO).await.backend, Some(old()));
}

#[tokio::test(start_paused = true)]
async fn unknown_users_go_to_default_backend() {
    let (world, _) = world().await;
    let router = world.router().map_router(|router| router.with_default_backends(everybody()));
    let login = admitted(&router, UNKNOWN_USER).await;
    assert_eq!(login.address, address(UNKNOWN_USER));
    let _notices = router.session_notices(&login.caller()).await.expect("notices");
    // The user gets an account, and passthrough continues.
    let selector = by_address(UNKNOWN_USER);
    let forwarded = router.account_change_backend(&selector, BackendChange::Proxy(old())).await;
    assert_eq!(forwarded, Ok(()));
    let info = router.account_show(&selector).await.expect("an account");
    let login = admitted(&router, UNKNOWN_USER).await;
    assert_eq!(login.account, info.account.id);
}

/// A fake backend that records deliveries and knows every user except `nobody`.
#[derive(Default)]
struct FakeBackend(Mutex<Vec<(Vec<EnvelopeAddress>, Vec<u8>)>>);

#[async_trait]
impl BackendDelivery for FakeBackend {
    async fn check(&self, _: &BackendServer, address: &EnvelopeAddress) -> Result<(), RecipientRefusal> {
        if address.as_str().starts_with("nobody") { Err(RecipientRefusal::Unknown) } else { Ok(()) }
    }

    fn tries_whole_address(&self) -> bool {
        false
    }

    async fn relay(&self, _: &BackendServer, mail: BackendMail<'_>) -> Vec<DeliveryOutcome> {
        let pieces: Vec<Bytes> = mail.content.try_collect().await.expect("content");
        let content = pieces.iter().flatten().copied().collect();
        let recipients: Vec<_> = mail.recipients.into_iter().cloned().collect();
        let delivered = recipients.iter().map(|_| DeliveryOutcome::Done).collect();
        self.0.lock().push((recipients, content));
        delivered
    }
}

#[tokio::test(start_paused = true)]
async fn mail_is_delivered_to_each_recipients_backend() {
    let (world, _) = world().await;
    let here = "here@example.org";
    world.add_account(here, PASSWORD).await.expect("an account");
    let old_server = Arc::new(FakeBackend::default());
    let router = world.router().map_router(|router| router.with_default_backends(everybody()));
    let router = router.map_router(|router| router.with_backend_delivery(Arc::clone(&old_server) as _));
    change(&router, BackendChange::Proxy(old())).await;
    let unknown = resolve(&router, "nobody@example.org").await;
    assert_eq!(unknown, Err(RecipientRefusal::Unknown));
    // The catch-all alias applies only after the backend rejects the address.
    let rest = router.alias_add(&by_address(here), address("*@example.org")).await;
    rest.expect("an alias");
    let caught = resolve(&router, "nobody@example.org").await;
    assert_eq!(caught.map(|recipient| recipient.backend), Ok(None));
    let mut recipients = Vec::new();
    for name in [DEMO, here, UNKNOWN_USER] {
        recipients.push(resolve(&router, name).await.expect("a recipient"));
    }
    let content = mail("One", "for all of them");
    let delivered = deliver(&router, &recipients, &content, &envelope(&world, 1)).await;
    assert_eq!(delivered, [DeliveryOutcome::Done, DeliveryOutcome::Done, DeliveryOutcome::Done]);
    let there = vec![address(DEMO).into(), address(UNKNOWN_USER).into()];
    assert_eq!(*old_server.0.lock(), [(there, content.clone())]);
    let session = world.session(here, PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    // The account was on the backend at RCPT time, and is cut over before the message arrives.
    change(&router, BackendChange::Freeze(Duration::from_secs(5))).await;
    change(&router, BackendChange::CutOver).await;
    let late = deliver(&router, &recipients[..1], &content, &envelope(&world, 2)).await;
    assert!(matches!(late[..], [DeliveryOutcome::Deferred(_)]), "{late:?}");
    assert_eq!(old_server.0.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn full_spool_share_of_a_backend_defers_only_its_recipients() {
    let (world, session) = world().await;
    let content = mail("One", &"text ".repeat(20_000));
    let spool = SpoolOptions { memory_bytes_max: u64::MAX, account_bytes_max: 1, ..SpoolOptions::default() };
    let old_server = Arc::new(FakeBackend::default());
    let router =
        world.router_with_spool(spool).map_router(|router| router.with_default_backends(everybody()));
    let router = router.map_router(|router| router.with_backend_delivery(Arc::clone(&old_server) as _));
    let mut recipients = Vec::new();
    for name in [UNKNOWN_USER, DEMO] {
        recipients.push(resolve(&router, name).await.expect("a recipient"));
    }
    let full =
        StoreError::Limit(ReachedLimit::Spool { setting: "limits.spool_bytes_per_account_max".into() });
    assert_eq!(
        deliver(&router, &recipients, &content, &envelope(&world, 1)).await,
        [DeliveryOutcome::Deferred(full), DeliveryOutcome::Done]
    );
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert!(old_server.0.lock().is_empty());
}
