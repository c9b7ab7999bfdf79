//! Auto-provisioning: accounts are created on first use for users known to an external identity source. Tested on one
//! node, and on three, where names and accounts have different leaders.

mod directory;
mod following;
mod login_names;
mod months;
mod vacated_addresses;

use std::collections::BTreeMap;
use std::sync::Arc;

use accounts::AccountRouter;
use async_trait::async_trait;
use futures::TryStreamExt;
use futures::future::join_all;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::border::{Agent, BorderError};
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{
    AccessTokenFault, Administration, Authentication, Delivery, LoginFailure, RecipientRefusal, SaslOutcome,
    SupportAdministration, TenantAdministration,
};
use mailstore::source_key::SourceKey;
use mailstore::support::{HistoryKind, HistoryQuery};
use parking_lot::Mutex;
use sasl::{
    AuthError, ExternalVerifiers, IdentityQuery, IdentitySource, KnownUser, PasswordLocation, Secret,
    StoredAccounts, TokenHint, TokenIssuer, UserProfile,
};
use simulation::{World, WorldOptions, log_in, login_request};

use crate::support::{DEMO, PASSWORD, address, by_address};

const JOHN: &str = "john.doe@example.org";
const RENAMED: &str = "john.roe@example.org";

/// A fake identity source that maps login names and mail addresses to users, and verifies their passwords.
#[derive(Default)]
pub(crate) struct FakeSource {
    pub(crate) users: Mutex<BTreeMap<&'static str, UserProfile>>,
    /// The hashes of the users for whom it shows one.
    pub(crate) hashes: Mutex<BTreeMap<&'static str, String>>,
    pub(crate) is_unreachable: Mutex<bool>,
    /// Earlier answers, which only lookups for mail still get.
    cached: Mutex<BTreeMap<&'static str, UserProfile>>,
}

impl FakeSource {
    fn name_user(&self, name: &'static str, user: &str) {
        self.users.lock().insert(name, UserProfile::new(address(user)));
    }

    /// Registers John under three names, with this quota.
    fn add_john(&self, quota_bytes: u64) {
        let profile = UserProfile {
            quota_bytes: Some(quota_bytes),
            aliases: vec![address("jd@example.org"), address(DEMO)],
            key: SourceKey::new("uuid", b"john"),
            ..UserProfile::new(address(JOHN))
        };
        for name in ["jdoe", JOHN, "office@example.org"] {
            self.users.lock().insert(name, profile.clone());
        }
    }
}

#[async_trait]
impl IdentitySource for FakeSource {
    async fn look_up(
        &self,
        inquiry: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        if account.is_some_and(|account| account.credentials.source_link().is_none()) {
            return StoredAccounts.look_up(inquiry, account).await;
        }
        if *self.is_unreachable.lock() {
            let detail = "away".to_owned();
            return Err(AuthError::SourceUnavailable { detail });
        }
        let cached = self.cached.lock().get(inquiry.name.as_str()).cloned();
        let cached = cached.filter(|_| inquiry.is_for_mail() && !inquiry.bypasses_cache);
        let profile = cached.or_else(|| self.users.lock().get(inquiry.name.as_str()).cloned());
        let hash = self.hashes.lock().get(inquiry.name.as_str()).cloned();
        let verifiers = hash.map(|hash| sasl::Verifiers::import(&hash).expect("a hash"));
        Ok(profile.map(|profile| KnownUser {
            password_at: verifiers.map_or(PasswordLocation::Source, PasswordLocation::Local),
            profile: Some(profile),
        }))
    }

    async fn login_names(&self, _: &Address) -> Result<Vec<Address>, AuthError> {
        Ok(Vec::new())
    }

    async fn check(&self, query: &IdentityQuery, password: &Secret<String>) -> Result<bool, AuthError> {
        Ok(self.users.lock().contains_key(query.name.as_str()) && password.expose() == PASSWORD)
    }
}

async fn world(machines: usize, source: &Arc<FakeSource>) -> World {
    let mut world = World::new(&WorldOptions { machines, ..WorldOptions::single(1) });
    for name in world.names().to_vec() {
        let machine = world.machine_mut(&name);
        machine.identities = Arc::clone(source) as _;
        machine.options.node.accounts_by_token = true;
        machine.external_verifiers = ExternalVerifiers {
            issuer: Some(Arc::new(FakeIssuer(TokenHint::default()))),
            certificates: None,
        };
    }
    world.boot_all().await.expect("the nodes boot");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    world
}

/// Logs in, and returns the address of the account.
async fn login(router: &AccountRouter, name: &str, password: &str) -> Result<String, LoginFailure> {
    let login = log_in(router, name, password).await.expect("a response");
    login.map(|login| login.address.to_string())
}

async fn mail_for(router: &AccountRouter, recipient: &str) -> Result<(), RecipientRefusal> {
    router.resolve(&address(recipient).into(), 0).await.map(drop)
}

async fn accounts(router: &AccountRouter) -> usize {
    let accounts = router.account_list().await.expect("a list");
    accounts.try_collect::<Vec<_>>().await.expect("a list").len()
}

#[tokio::test(start_paused = true)]
async fn history_has_failed_logins_under_every_name_of_the_source() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(3, &source).await;
    let router = world.router();
    let logins = async {
        login(&router, "jdoe", PASSWORD).await.expect("a login");
        for name in ["jdoe", JOHN, "office@example.org"] {
            assert_eq!(login(&router, name, "wrong").await, Err(LoginFailure::Credentials));
        }
    };
    world.with_maintenance(logins).await;
    let history = router.account_history(&by_address(JOHN), &HistoryQuery::default()).await;
    let mut items = history.expect("a history").items;
    items.retain(|item| item.kind() == HistoryKind::LoginFailed);
    assert_eq!(
        Vec::from_iter(items.iter().map(|item| (item.count, item.detail.as_str()))),
        [(3, "wrong password")]
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_first_logins_create_one_account() {
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        source.add_john(1 << 30);
        let world = world(machines, &source).await;
        let router = world.router();
        let work = async {
            assert_eq!(login(&router, "jdoe", "wrong").await, Err(LoginFailure::Credentials));
            assert_eq!(accounts(&router).await, 1, "a failed login creates no account");
            let names = ["jdoe", JOHN, "jdoe", "office@example.org", JOHN, "jdoe"];
            let logins = names.map(|name| login(&router, name, PASSWORD));
            for login in join_all(logins).await {
                assert_eq!(login, Ok(JOHN.to_owned()));
            }
            assert_eq!(accounts(&router).await, 2);
            let shown = router.account_show(&by_address(JOHN)).await.expect("the account");
            assert_eq!(shown.account.limits.storage_bytes, Some(1 << 30));
            let aliases: Vec<&Address> = shown.aliases.iter().collect();
            assert_eq!(aliases, [&address("jd@example.org")], "the other alias is taken");
            source.add_john(0);
            assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
            let shown = router.account_show(&by_address(JOHN)).await.expect("the account");
            assert_eq!(shown.account.limits.storage_bytes, None);
        };
        world.with_maintenance(work).await;
    }
}

#[tokio::test(start_paused = true)]
async fn first_delivery_creates_account_which_outlives_user_removal() {
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        source.add_john(0);
        let world = world(machines, &source).await;
        let router = world.router();
        let work = async {
            let resolve = async |text: &str| {
                let found = router.resolve(&address(text).into(), 0).await;
                found.map(|recipient| recipient.account)
            };
            let john = resolve("john.doe+lists@example.org").await.expect("a recipient");
            assert_eq!(resolve("office@example.org").await, Ok(john), "the source knows this address");
            let unknown = Err(RecipientRefusal::Unknown);
            assert_eq!(resolve("nobody@example.org").await, unknown);
            source.users.lock().clear();
            assert_eq!(resolve(JOHN).await, Err(RecipientRefusal::Undecided));
            assert_eq!(login(&router, JOHN, PASSWORD).await, Err(LoginFailure::Credentials));
            assert_eq!(accounts(&router).await, 2);
            source.add_john(0);
            assert_eq!(resolve(JOHN).await, Ok(john));
        };
        world.with_maintenance(work).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unreachable_source_is_a_temporary_failure() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let router = world.router();
    let work = async {
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        *source.is_unreachable.lock() = true;
        for _ in 0..30 {
            // These do not count as failed attempts.
            let refused = login(&router, JOHN, PASSWORD).await;
            assert_eq!(refused, Err(LoginFailure::Unavailable));
        }
        assert!(router.resolve(&address(JOHN).into(), 0).await.is_ok(), "the account exists");
        let new = router.resolve(&address("office@example.org").into(), 0).await;
        assert_eq!(new, Err(RecipientRefusal::Undecided));
        assert_eq!(login(&router, DEMO, PASSWORD).await, Ok(DEMO.to_owned()));
        *source.is_unreachable.lock() = false;
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
    };
    world.with_maintenance(work).await;
}

#[tokio::test(start_paused = true)]
async fn app_password_works_only_while_source_knows_user() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let router = world.router();
    let work = async {
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        let name = AppPasswordName::parse("Phone").expect("a name");
        let john = by_address(JOHN);
        let added = router.app_password_add(&john, name, Protocols::ALL);
        let password = added.await.expect("an app password");
        assert_eq!(login(&router, JOHN, &password).await, Ok(JOHN.to_owned()));
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        source.users.lock().clear();
        let refused = login(&router, JOHN, &password).await;
        assert_eq!(refused, Err(LoginFailure::Credentials));
    };
    world.with_maintenance(work).await;
}

/// The source has only the name `web12p1`, as a passwd-file with `user=` has.
#[tokio::test(start_paused = true)]
async fn account_follows_its_source_under_a_login_name() {
    const NAME: &str = "web12p1";
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        let name_user = |user| source.users.lock().insert(NAME, UserProfile::new(address(user)));
        name_user(JOHN);
        let world = world(machines, &source).await;
        let router = world.router();
        let work = async {
            assert_eq!(login(&router, NAME, PASSWORD).await, Ok(JOHN.to_owned()));
            let john = by_address(JOHN);
            assert!(router.account_show(&john).await.expect("the account").is_from_source);
            let name = AppPasswordName::parse("Phone").expect("a name");
            let added = router.app_password_add(&john, name, Protocols::ALL);
            let app_password = added.await.expect("an app password");
            let works = async || {
                let with_app_password = login(&router, JOHN, &app_password).await.is_ok();
                let with_password = login(&router, JOHN, PASSWORD).await.is_ok();
                [with_app_password, with_password, router.resolve(&address(JOHN).into(), 0).await.is_ok()]
            };
            assert_eq!(works().await, [true; 3]);
            name_user("other@example.org");
            assert_eq!(works().await, [false; 3], "the name is somebody else's");
            source.users.lock().clear();
            assert_eq!(works().await, [false; 3]);
            source.users.lock().insert("web13p1", UserProfile::new(address(JOHN)));
            assert_eq!(login(&router, "web13p1", PASSWORD).await, Ok(JOHN.to_owned()));
            assert_eq!(works().await, [true; 3]);

            name_user(DEMO);
            assert_eq!(login(&router, NAME, PASSWORD).await, Ok(DEMO.to_owned()));
            let local = router.account_show(&by_address(DEMO)).await.expect("the account");
            assert!(!local.is_from_source, "it has a password of its own");
            let secret = mailstore::ports::SecretChange::password("another long password");
            router.account_secure(&by_address(DEMO), Some(secret)).await.expect("secured");
            assert_eq!(login(&router, NAME, PASSWORD).await, Err(LoginFailure::Credentials));
        };
        world.with_maintenance(work).await;
    }
}

#[tokio::test(start_paused = true)]
async fn converted_account_leaves_its_source() {
    let source = Arc::new(FakeSource::default());
    source.users.lock().insert(JOHN, UserProfile::new(address(JOHN)));
    let world = world(1, &source).await;
    let router = world.router();
    let john = by_address(JOHN);
    let work = async {
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        let refused = router.acting_for(Agent::Customer).account_convert(&john, vec![address(DEMO)]).await;
        assert_eq!(refused, Err(BorderError::SetBySource.into()));
        router.account_convert(&john, vec![address(DEMO)]).await.expect("converted");
        assert!(login(&router, JOHN, PASSWORD).await.is_err());
        source.users.lock().clear();
        assert!(router.resolve(&address(JOHN).into(), 0).await.is_ok());
        assert!(router.account_show(&john).await.expect("the account").account.is_shared());
    };
    world.with_maintenance(work).await;
}

/// A fake issuer whose tokens are user names.
struct FakeIssuer(TokenHint);

#[async_trait]
impl TokenIssuer for FakeIssuer {
    async fn user_of(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<sasl::TokenUser, AccessTokenFault>, AuthError> {
        Ok(Address::prepared(token.expose())
            .map(|address| sasl::TokenUser { address, authenticated: None })
            .ok_or(AccessTokenFault::Signature))
    }

    fn hint(&self) -> &TokenHint {
        &self.0
    }
}

#[tokio::test(start_paused = true)]
async fn oauth_login_creates_account() {
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        let world = world(machines, &source).await;
        let router = world.router();
        let by_token = async |named: &str, user: &str| {
            let request = login_request(named, "XOAUTH2");
            let mut exchange = router.begin_login(request).await.expect("an exchange");
            let message = format!("user={named}\u{1}auth=Bearer {user}\u{1}\u{1}");
            match exchange.respond(message.into()).await.expect("a response") {
                SaslOutcome::Success { login, .. } => Some(login.address.to_string()),
                _ => None,
            }
        };
        let work = async {
            assert_eq!(by_token(DEMO, "new@example.org").await, None, "the token is for another user");
            for named in ["new@example.org", ""] {
                let user = by_token(named, "new@example.org").await;
                assert_eq!(user.as_deref(), Some("new@example.org"));
            }
            assert_eq!(accounts(&router).await, 2);
            // The account has no password, but receives mail.
            let refused = login(&router, "new@example.org", "").await;
            assert!(refused.is_err());
            assert!(router.resolve(&address("new@example.org").into(), 0).await.is_ok());
        };
        world.with_maintenance(work).await;
    }
}

#[tokio::test(start_paused = true)]
async fn name_in_a_token_gets_the_default_domain() {
    let mut world = world(1, &Arc::default()).await;
    world.stop("node-1").await.expect("stopped");
    world.machine_mut("node-1").options.node.names.default_domain = Some("example.org".into());
    world.boot("node-1").await.expect("the node boots");
    for (named, user) in [("demo", "demo"), (DEMO, "Demo"), ("demo", DEMO), ("", "demo")] {
        let request = login_request(if named.is_empty() { "" } else { DEMO }, "XOAUTH2");
        let login = async {
            let mut exchange = world.router().begin_login(request).await.expect("an exchange");
            exchange.respond(format!("user={named}\u{1}auth=Bearer {user}\u{1}\u{1}").into()).await
        };
        let outcome = world.with_maintenance(login).await;
        assert!(
            matches!(outcome, Ok(SaslOutcome::Success { login, .. }) if login.address == address(DEMO)),
            "{named}, {user}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn account_follows_its_user_and_not_its_address() {
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        source.add_john(0);
        let world = world(machines, &source).await;
        let router = world.router();
        let only_user = |name: &'static str, id: &[u8]| {
            let profile = UserProfile { key: SourceKey::new("uuid", id), ..UserProfile::new(address(name)) };
            *source.users.lock() = BTreeMap::from([(name, profile)]);
        };
        let resolve = async |text: &str| {
            router.resolve(&address(text).into(), 0).await.map(|recipient| recipient.account)
        };
        let work = async {
            let john = log_in(&router, "jdoe", PASSWORD).await.unwrap().unwrap().account;
            // First a former alias, then an unknown address.
            for (old, new) in [(JOHN, "jd@example.org"), ("jd@example.org", "john@example.net")] {
                only_user(new, b"john");
                assert_eq!(resolve(new).await, Ok(john));
                assert_eq!(resolve(old).await, Err(RecipientRefusal::Unknown));
            }
            only_user(JOHN, b"john");
            assert_eq!(log_in(&router, JOHN, PASSWORD).await.unwrap().unwrap().account, john);

            only_user(JOHN, b"his successor");
            assert_eq!(login(&router, JOHN, PASSWORD).await, Err(LoginFailure::Unavailable));
            assert_eq!(resolve(JOHN).await, Err(RecipientRefusal::Undecided));
            router.account_rename(&by_address(JOHN), address("former@example.org"), false).await.unwrap();
            assert!(resolve(JOHN).await.is_ok_and(|new| new != john));
        };
        world.with_maintenance(work).await;
    }
}

#[tokio::test(start_paused = true)]
async fn cached_entry_does_not_rename_an_account_back() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let router = world.router();
    let work = async {
        assert_eq!(mail_for(&router, JOHN).await, Ok(()));
        let before = source.users.lock()[JOHN].clone();
        *source.users.lock() =
            [(RENAMED, UserProfile { address: address(RENAMED), ..before.clone() })].into();
        assert_eq!(mail_for(&router, RENAMED).await, Ok(()));
        for is_stale in [false, true] {
            source.cached.lock().insert(JOHN, UserProfile { is_stale, ..before.clone() });
            assert_eq!(mail_for(&router, JOHN).await, Ok(()));
            let info = router.account_show(&by_address(RENAMED)).await.expect("the account");
            assert_eq!(info.account.address, address(RENAMED), "{is_stale}");
        }
        assert!(router.account_show(&by_address(JOHN)).await.is_err());
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn guesses_count_for_the_account_under_all_its_names() {
    let source = Arc::new(FakeSource::default());
    let world = world(1, &source).await;
    let router = world.router();
    let guess = async |number: u32| {
        let name: &str = format!("jdoe@d{number}.example").leak();
        source.users.lock().insert(name, UserProfile::new(address(JOHN)));
        login(&router, name, &format!("guess {number}")).await
    };
    let outcomes = join_all((0..20).map(guess)).await;
    let checked = outcomes.iter().filter(|outcome| **outcome == Err(LoginFailure::Credentials));
    assert!((1..=10).contains(&checked.count()), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn reassigned_address_never_opens_the_former_owners_account() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let router = world.router();
    let put = |name: &'static str, id: Option<&str>| {
        let key = id.and_then(|id| SourceKey::new("uuid", id.as_bytes()));
        source.users.lock().insert(name, UserProfile { key, ..UserProfile::new(address(name)) });
    };
    let account = async |name| log_in(&router, name, PASSWORD).await.unwrap().map(|login| login.account);
    let work = async {
        let (john, alias) = (account(JOHN).await, "jd@example.org");
        put(alias, Some("jane"));
        let jane = account(alias).await;
        assert!(jane.is_ok() && jane != john);

        put(JOHN, Some("jane"));
        put(alias, Some("john"));
        let from_source = mailstore::ports::SecretChange::Hash(sasl::FROM_SOURCE.to_owned());
        assert!(router.account_set_secret(&by_address(JOHN), from_source).await.is_err());
        router.account_rename(&by_address(JOHN), address("aside@example.org"), false).await.unwrap();
        assert_eq!((account(JOHN).await, account(alias).await), (jane, john));
        assert_eq!(login(&router, alias, PASSWORD).await, Ok(alias.to_owned()));

        router.account_remove(&by_address(JOHN), Some(std::time::Duration::from_secs(3_600))).await.unwrap();
        put(JOHN, Some("successor"));
        assert_eq!(router.resolve(&address(JOHN).into(), 0).await, Err(RecipientRefusal::Undecided));
    };
    world.with_maintenance(work).await;
}

#[tokio::test(start_paused = true)]
async fn alias_does_not_open_an_account_to_an_external_user() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let router = world.router();
    let work = async {
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        // A local account, and one whose owner has left the source.
        for (holder, alias) in [(DEMO, "one@example.org"), (JOHN, "two@example.org")] {
            router.alias_add(&by_address(holder), address(alias)).await.unwrap();
            source.users.lock().clear();
            for named in [alias, ""] {
                let mut exchange = router.begin_login(login_request(named, "XOAUTH2")).await.unwrap();
                let token = format!("user={named}\u{1}auth=Bearer {alias}\u{1}\u{1}");
                assert_eq!(
                    exchange.respond(token.into()).await,
                    Ok(SaslOutcome::Failure(LoginFailure::Unavailable))
                );
            }
            source.users.lock().insert(alias, UserProfile::new(address(alias)));
            assert_eq!(login(&router, alias, PASSWORD).await, Err(LoginFailure::Unavailable));
        }
        source.users.lock().insert(JOHN, UserProfile::new(address("two@example.org")));
        assert_eq!(login(&router, "two@example.org", PASSWORD).await, Ok(JOHN.to_owned()));
    };
    world.with_maintenance(work).await;
}

#[tokio::test(start_paused = true)]
async fn source_that_ignores_the_domain_gets_no_mail_of_another() {
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let john = source.users.lock()[JOHN].clone();
    // The first two follow from a filter on the local part; the third is a forward.
    for name in ["john.doe@acme.example", "john.doe@facteur.invalid", "sales@acme.example"] {
        source.users.lock().insert(name, john.clone());
    }
    let world = world(1, &source).await;
    let router = world.router();
    let is_delivered = async |to| router.resolve(&address(to).into(), 0).await.is_ok();
    world
        .with_maintenance(async {
            assert!(is_delivered(JOHN).await && is_delivered("sales@acme.example").await);
            assert!(!is_delivered("john.doe@acme.example").await);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn change_that_the_source_would_revert_is_refused() {
    let source = Arc::new(FakeSource::default());
    source.add_john(1 << 30);
    let world = world(1, &source).await;
    let (router, john) = (world.router(), by_address(JOHN));
    let refused = Err(BorderError::SetBySource.into());
    world
        .with_maintenance(async {
            login(&router, JOHN, PASSWORD).await.expect("a login");
            let mut limits = router.account_show(&john).await.expect("shown").account.limits;
            limits.messages = Some(9);
            assert_eq!(router.account_set_limits(&john, limits.into()).await, Ok(()));
            limits.storage_bytes = Some(9);
            assert_eq!(router.account_set_limits(&john, limits.into()).await, refused);
            assert_eq!(router.account_rename(&john, address("john@example.org"), false).await, refused);
            let secret = mailstore::ports::SecretChange::password("of the help desk".to_owned());
            assert_eq!(router.acting_for(Agent::HelpDesk).account_set_secret(&john, secret).await, refused);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn mail_waits_while_an_account_cannot_follow_its_user() {
    const MOVED: &str = "john@acme.example";
    let source = Arc::new(FakeSource::default());
    source.add_john(0);
    let world = world(1, &source).await;
    let (router, john) = (world.router(), by_address(JOHN));
    let deliver = async || router.resolve(&address(MOVED).into(), 0).await.map(drop);
    let work = async {
        login(&router, JOHN, PASSWORD).await.expect("a login");
        let moved = UserProfile { key: SourceKey::new("uuid", b"john"), ..UserProfile::new(address(MOVED)) };
        *source.users.lock() = [(MOVED, moved)].into();
        assert_eq!(deliver().await, Err(RecipientRefusal::Undecided), "an alias would cross");
        crate::domains::configure(&router, "example.org", |settings| settings.is_suspended = true)
            .await
            .expect("suspended");
        router.alias_remove(&address("jd@example.org")).await.expect("removed");
        assert_eq!(deliver().await, Err(RecipientRefusal::Undecided), "its domain is suspended");
        crate::domains::configure(&router, "example.org", |settings| settings.is_suspended = false)
            .await
            .expect("resumed");
        assert_eq!(deliver().await, Ok(()));
        assert!(router.account_show(&john).await.is_err());
    };
    world.with_maintenance(work).await;
}
