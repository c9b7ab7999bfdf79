//! Logins without the account's own password: access tokens, client certificates, master users. Each is run on one node
//! and on three, where the accounts of one login have different leaders.

use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command};
use mailstore::ports::{
    AccessTokenFault, Administration, Authentication, Caller, ClientCertificate, Login, LoginFailure,
    LoginLimit, LoginRequest, Mail, SaslOutcome, SecretChange, SessionNotice, SupportAdministration,
};
use mailstore::time::Timestamp;
use mailstore::{Reply, StoreError};
use sasl::{AuthError, CertificateNames, ExternalVerifiers, Secret, TokenHint, TokenIssuer, TokenUser};
use simulation::{Session, World, WorldOptions, login_request};
use storage_node::SessionShare;

use crate::support::{DEMO, PASSWORD, address, by_address};

const ADMIN: &str = "admin@example.org";
const OTHER: &str = "other@example.org";
const WEBMAIL: &str = "webmail@example.org";

/// A fake issuer whose tokens are user names, with a `+` in front if they are from a future login. It is unreachable for the token `away`.
struct FakeIssuer(TokenHint);

#[async_trait]
impl TokenIssuer for FakeIssuer {
    async fn user_of(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<TokenUser, AccessTokenFault>, AuthError> {
        match token.expose().as_str() {
            "away" => Err(AuthError::SourceUnavailable { detail: "away".to_owned() }),
            text => Ok(Address::prepared(text.trim_start_matches('+'))
                .filter(|_| text.contains('@'))
                .map(|address| TokenUser {
                    address,
                    authenticated: Some(Timestamp(if text.starts_with('+') { u64::MAX } else { 0 })),
                })
                .ok_or(AccessTokenFault::Signature)),
        }
    }

    fn hint(&self) -> &TokenHint {
        &self.0
    }
}

/// Trusts certificates whose signature is a list of names.
struct Signatures;

impl CertificateNames for Signatures {
    fn users_of(&self, certificate: &ClientCertificate) -> Vec<Address> {
        let names = String::from_utf8_lossy(&certificate.signature).into_owned();
        names.split(' ').filter_map(Address::prepared).collect()
    }
}

async fn world(machines: usize) -> World {
    let mut world = World::new(&WorldOptions { machines, ..WorldOptions::single(1) });
    for name in world.names().to_vec() {
        let machine = world.machine_mut(&name);
        machine.external_verifiers = ExternalVerifiers {
            issuer: Some(Arc::new(FakeIssuer(TokenHint::default()))),
            certificates: Some(Arc::new(Signatures)),
        };
        machine.options.node.masters = [address(ADMIN), address(WEBMAIL)].into();
        machine.options.node.quota_masters = [address(ADMIN)].into();
        machine.options.node.names.master_separator = Some('*');
    }
    world.boot_all().await.expect("the nodes boot");
    for account in [DEMO, ADMIN, OTHER, WEBMAIL] {
        world.add_account(account, PASSWORD).await.expect("an account");
    }
    world
}

/// Runs an exchange to completion, giving the same response to every challenge.
async fn run_exchange(
    router: &AccountRouter,
    request: LoginRequest,
    first: &str,
) -> Result<Login, LoginFailure> {
    let mut exchange = router.begin_login(request).await.expect("an exchange");
    let mut message = Bytes::copy_from_slice(first.as_bytes());
    loop {
        match exchange.respond(message).await.expect("a response") {
            SaslOutcome::Success { login, .. } => return Ok(login),
            SaslOutcome::Failure(failure) => return Err(failure),
            SaslOutcome::Challenge(_) => message = Bytes::from_static(b"\x01"),
            // The router finds the account.
            SaslOutcome::Handoff { .. } | SaslOutcome::Passthrough(_) => return Err(LoginFailure::Malformed),
        }
    }
}

async fn by_token(router: &AccountRouter, named: &str, token: &str) -> Result<String, LoginFailure> {
    let message = format!("user={named}\u{1}auth=Bearer {token}\u{1}\u{1}");
    let login = run_exchange(router, login_request(named, "XOAUTH2"), &message).await;
    login.map(|login| login.address.to_string())
}

const WRONG_USER: Result<String, LoginFailure> = Err(LoginFailure::AccessToken(AccessTokenFault::User));

#[tokio::test(start_paused = true)]
async fn token_authenticates_its_subject() {
    for machines in [1, 3] {
        let world = world(machines).await;
        let router = world.router();
        assert_eq!(by_token(&router, DEMO, DEMO).await, Ok(DEMO.to_owned()));
        assert_eq!(by_token(&router, "", DEMO).await, Ok(DEMO.to_owned()), "unnamed");
        assert_eq!(by_token(&router, OTHER, DEMO).await, WRONG_USER);
        assert_eq!(by_token(&router, "", "nobody@example.org").await, WRONG_USER);
        assert_eq!(by_token(&router, "nobody@example.org", "nobody@example.org").await, WRONG_USER);
        let forged = Err(LoginFailure::AccessToken(AccessTokenFault::Signature));
        assert_eq!(by_token(&router, DEMO, "forged").await, forged);
        router.account_suspend(&by_address(DEMO), true).await.expect("suspended");
        assert_eq!(by_token(&router, DEMO, DEMO).await, WRONG_USER);
    }
}

/// An unreachable issuer says nothing about a token, so the attempt does not count as a failure.
#[tokio::test(start_paused = true)]
async fn unreachable_issuer_is_a_temporary_failure() {
    let world = world(1).await;
    let router = world.router();
    for _ in 0..20 {
        assert_eq!(by_token(&router, DEMO, "away").await, Err(LoginFailure::Unavailable));
    }
    assert_eq!(by_token(&router, DEMO, DEMO).await, Ok(DEMO.to_owned()));
}

/// As with passwords, each distinct wrong token counts once.
#[tokio::test(start_paused = true)]
async fn wrong_tokens_are_rate_limited() {
    let world = world(1).await;
    let router = world.router();
    let refused = Err(LoginFailure::AccessToken(AccessTokenFault::Signature));
    for _ in 0..30 {
        assert_eq!(by_token(&router, DEMO, "outdated").await, refused);
    }
    let mut limited = None;
    for number in 0..30 {
        let outcome = by_token(&router, DEMO, &format!("guess {number}")).await;
        if outcome != refused {
            limited = Some(outcome);
            break;
        }
    }
    let limit = LoginFailure::Limited(LoginLimit::FailuresPerUser);
    assert_eq!(limited, Some(Err(limit)));
}

/// Attempts without a user name are counted by peer address, so they lock out nobody else.
#[tokio::test(start_paused = true)]
async fn unnamed_tokens_are_counted_by_address() {
    let world = world(1).await;
    let router = world.router();
    let attempt = |from: [u8; 4], token: String| {
        let request = LoginRequest { peer: from.into(), ..login_request("", "OAUTHBEARER") };
        let message = format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}");
        let router = &router;
        async move { run_exchange(router, request, &message).await.map(drop) }
    };
    let mut last = Ok(());
    for number in 0..30 {
        last = attempt([192, 0, 2, 1], format!("guess {number}")).await;
    }
    let limit = LoginFailure::Limited(LoginLimit::FailuresPerUser);
    assert_eq!(last, Err(limit));
    assert_eq!(attempt([192, 0, 2, 2], DEMO.to_owned()).await, Ok(()));
}

async fn by_password(
    router: &AccountRouter,
    acts_for: &str,
    user: &str,
    password: &str,
) -> Result<Login, LoginFailure> {
    let called = user.rsplit('*').next().unwrap_or(user);
    let message = format!("{acts_for}\0{user}\0{password}");
    run_exchange(router, login_request(called, "PLAIN"), &message).await
}

/// RFC 4616 §2, RFC 4422 §3.4.1: master users may request another authorization identity.
#[tokio::test(start_paused = true)]
async fn master_user_logs_in_as_another_with_own_password() {
    for machines in [1, 3] {
        let world = world(machines).await;
        let router = world.router();
        let login = by_password(&router, DEMO, ADMIN, PASSWORD).await.expect("a login");
        assert_eq!((login.address.as_str(), login.master.as_ref()), (DEMO, Some(&address(ADMIN))));
        let shown = router.session_list(Some(&by_address(DEMO))).await.expect("a list");
        assert_eq!(shown.len(), 1, "it is a session of the other account");
        let both = format!("{DEMO}*{ADMIN}");
        let login = by_password(&router, "", &both, PASSWORD).await.expect("a login");
        assert_eq!(login.address.as_str(), DEMO);
        let own = by_password(&router, ADMIN, ADMIN, PASSWORD).await.expect("a login");
        assert_eq!(own.master, None);
        let refused = Some(LoginFailure::Credentials);
        assert_eq!(by_password(&router, DEMO, ADMIN, "wrong").await.err(), refused);
        assert_eq!(by_password(&router, DEMO, OTHER, PASSWORD).await.err(), refused);
        let nobody = "nobody@example.org";
        assert_eq!(by_password(&router, nobody, ADMIN, PASSWORD).await.err(), refused);
        // The master user's token works too, like that of a Microsoft service account.
        assert_eq!(by_token(&router, DEMO, ADMIN).await, Ok(DEMO.to_owned()));
        router.account_suspend(&by_address(ADMIN), true).await.expect("suspended");
        assert_eq!(by_password(&router, DEMO, ADMIN, PASSWORD).await.err(), refused);
        assert_eq!(by_token(&router, DEMO, ADMIN).await, WRONG_USER);
    }
}

/// Regression: the next leader took the master's new credentials for those of the session.
#[tokio::test(start_paused = true)]
async fn master_session_between_two_leaders_follows_the_masters_account() {
    let admin = by_address(ADMIN);
    for cause in ["none", "kick", "password"] {
        let mut world = world(1).await;
        let caller = session_of(&world, DEMO, ADMIN).await.caller;
        world.kill("node-1").await;
        world.boot("node-1").await.expect("the node restarts");
        let router = world.router();
        let changed = match cause {
            "kick" => router.session_kick(&admin, None).await.map(drop),
            "password" => router.account_set_secret(&admin, SecretChange::password(PASSWORD)).await,
            _ => Ok(()),
        };
        changed.expect("changed");
        let later = session_of(&world, DEMO, ADMIN).await.caller;
        let _notices = router.session_notices(&caller).await.expect("notices");
        world.with_maintenance(tokio::time::sleep(Duration::from_secs(5))).await;
        let expected = (cause != "none").then_some(StoreError::Unauthorized);
        assert_eq!(router.mailbox_tree(&caller, None).await.err(), expected, "{cause}");
        assert!(router.mailbox_tree(&later, None).await.is_ok(), "{cause}");
    }
}

/// Returns a command that limits the number of mailboxes.
fn limit_mailboxes(mailboxes: u64) -> Command {
    Command::Account(AccountCommand::SetLimits(QuotaLimits {
        mailboxes: Some(mailboxes),
        ..QuotaLimits::default()
    }))
}

pub(crate) async fn session_of(world: &World, acts_for: &str, user: &str) -> Session {
    let router = world.router();
    let login = by_password(&router, acts_for, user, PASSWORD).await.expect("a login");
    Session::new(router, &login, world.clock())
}

/// RFC 9208 §4.1.3. The node authorizes by the token that it signed, whatever the proxy requests.
#[tokio::test(start_paused = true)]
async fn only_quota_masters_set_limits() {
    for machines in [1, 3] {
        let world = world(machines).await;
        let refused = Err(StoreError::Unauthorized);
        for (acts_for, user) in [("", DEMO), (DEMO, WEBMAIL), ("", ADMIN)] {
            let mut session = session_of(&world, acts_for, user).await;
            let answer = session.submit(limit_mailboxes(7)).await;
            assert_eq!(answer, refused, "{user} for {acts_for}");
        }
        let mut session = session_of(&world, DEMO, ADMIN).await;
        let set = world.with_maintenance(session.submit(limit_mailboxes(7)));
        assert_eq!(set.await, Ok(Reply::Done));
        let limits_of = async |account: &str| {
            let shown = world.router().account_show(&by_address(account)).await;
            shown.expect("an account").account.limits.mailboxes
        };
        assert_eq!(limits_of(DEMO).await, Some(7));
        // The permission covers only the limits.
        let suspend = Command::Account(AccountCommand::SetSuspended(true));
        assert_eq!(session.submit(suspend).await, refused);
        // It covers only that account.
        let other = session_of(&world, "", OTHER).await;
        session.caller = Caller { owner: other.caller.owner, ..session.caller.clone() };
        assert_eq!(session.submit(limit_mailboxes(7)).await, refused);
        assert_eq!(limits_of(OTHER).await, None);
    }
}

/// The next leader knows the session by its token alone.
#[tokio::test(start_paused = true)]
async fn quota_permission_survives_token_renewal_and_restart() {
    let mut world = world(1).await;
    let mut session = session_of(&world, DEMO, ADMIN).await;
    for is_killed in [false, true, true] {
        if is_killed {
            world.kill("node-1").await;
            world.boot("node-1").await.expect("the node restarts");
            session.router = world.router();
        }
        let notices = session.router.session_notices(&session.caller).await;
        let mut notices = notices.expect("notices");
        tokio::time::advance(Duration::from_secs(300)).await;
        for share in SessionShare::all() {
            world.first_running().node.renew_tokens(share).await;
        }
        let Some(SessionNotice::TokenRenewed(token)) = notices.next().await else { panic!("no token") };
        session.caller.token = token;
        let set = world.with_maintenance(session.submit(limit_mailboxes(7)));
        assert_eq!(set.await, Ok(Reply::Done));
    }
}

/// RFC 4422 appendix A.
#[tokio::test(start_paused = true)]
async fn certificate_authenticates_the_users_it_names() {
    for machines in [1, 3] {
        let world = world(machines).await;
        let router = world.router();
        let attempt = async |named: &str, names: Option<&str>| {
            let certificate = names.map(|names| ClientCertificate {
                chain: Vec::new(),
                signed: Bytes::new(),
                scheme: 0,
                signature: Bytes::copy_from_slice(names.as_bytes()),
            });
            let request =
                LoginRequest { certificate: certificate.map(Arc::new), ..login_request(named, "EXTERNAL") };
            let login = run_exchange(&router, request, named).await;
            login.map(|login| login.address.to_string())
        };
        let both = format!("{DEMO} {OTHER}");
        assert_eq!(attempt("", Some(&both)).await, Ok(DEMO.to_owned()));
        assert_eq!(attempt(DEMO, Some(&both)).await, Ok(DEMO.to_owned()));
        assert_eq!(attempt(OTHER, Some(&both)).await, Ok(OTHER.to_owned()));
        assert_eq!(attempt(OTHER, Some(ADMIN)).await, Ok(OTHER.to_owned()));
        let refused = Err(LoginFailure::Certificate);
        assert_eq!(attempt(ADMIN, Some(&both)).await, refused);
        assert_eq!(attempt("", Some("")).await, refused);
        assert_eq!(attempt(DEMO, None).await, refused);
    }
}

/// A compromised proxy claims that another account belongs to an authenticated user.
#[tokio::test(start_paused = true)]
async fn proxy_cannot_redirect_login_to_another_account() {
    let world = world(1).await;
    let shown = world.router().account_show(&by_address(OTHER)).await;
    let other = shown.expect("the account").account.id;
    let node: &dyn mailstore::ports::NodeLogin = &world.first_running().node;
    let begun = node.begin_login_at(Some(other), login_request(DEMO, "XOAUTH2")).await;
    let message = format!("user={DEMO}\u{1}auth=Bearer {DEMO}\u{1}\u{1}");
    let outcome = begun.expect("an exchange").respond(message.into()).await;
    assert_eq!(outcome, Ok(SaslOutcome::Failure(LoginFailure::AccessToken(AccessTokenFault::User))));
    // Nor can it reuse one login's pass for another account, or forge one.
    let begun = node.begin_login_at(None, login_request("", "XOAUTH2")).await;
    let message = format!("user=\u{1}auth=Bearer {DEMO}\u{1}\u{1}");
    let outcome = begun.expect("an exchange").respond(message.into()).await;
    let Ok(SaslOutcome::Handoff { handoff_token: pass, .. }) = outcome else { panic!("{outcome:?}") };
    for pass in [pass, Bytes::from_static(b"made up")] {
        let request = LoginRequest { handoff_token: Some(pass), ..login_request(OTHER, "XOAUTH2") };
        let begun = node.begin_login_at(Some(other), request).await;
        let outcome: Result<_, StoreError> = begun.expect("an exchange").respond(Bytes::new()).await;
        assert!(matches!(outcome, Ok(SaslOutcome::Failure(_))), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn securing_an_account_ends_the_tokens_of_earlier_logins() {
    let world = world(3).await;
    let router = world.router();
    let password = SecretChange::password("a new password".to_owned());
    router.account_secure(&by_address(DEMO), Some(password)).await.expect("secured");
    for named in [DEMO, ""] {
        assert_eq!(
            by_token(&router, named, DEMO).await,
            Err(LoginFailure::AccessToken(AccessTokenFault::Inactive))
        );
        assert_eq!(by_token(&router, named, &format!("+{DEMO}")).await, Ok(DEMO.to_owned()));
    }
    assert_eq!(by_token(&router, DEMO, WEBMAIL).await, Ok(DEMO.to_owned()));
}

#[tokio::test(start_paused = true)]
async fn master_login_is_a_use_of_both_accounts_and_no_login_of_the_owner() {
    let world = world(3).await;
    let router = world.router();
    let work = async {
        by_password(&router, DEMO, WEBMAIL, PASSWORD).await.expect("a login");
        tokio::time::sleep(Duration::from_mins(2)).await;
        for (user, is_used) in [(DEMO, true), (WEBMAIL, true), (OTHER, false)] {
            let account = by_address(user);
            let info = router.account_show(&account).await.expect("an account");
            assert_eq!((info.last_use.is_some(), info.last_login), (is_used, None), "{user}");
        }
    };
    world.with_maintenance(work).await;
}
