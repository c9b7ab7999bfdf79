//! Whom an address belongs to, across accounts, aliases, alias domains, identity sources and backends.

use std::sync::Arc;

use accounts::AccountRouter;
use async_trait::async_trait;
use mailstore::backend::{BackendServer, DefaultBackends};
use mailstore::command::MailboxCommand;
use mailstore::domain::DomainSettings;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::mailbox::SpecialUse;
use mailstore::name_style::NameStyle;
use mailstore::ports::{
    AccountSelector, Administration, BackendDelivery, BackendMail, DeliveryOutcome, MtaDirectory,
    RecipientRefusal, TenantAdministration,
};
use mailstore::subaddress::Delimiters;
use sasl::UserProfile;
use simulation::{World, WorldOptions};

use crate::auto_provisioning::FakeSource;
use crate::delivery::{deliver, envelope, resolve};
use crate::domains::domain;
use crate::filtering::{activate, filter_with};
use crate::support::{PASSWORD, address, by_address, mail, name, uids_in};

/// Where the users `mary-jane`, `sales+emea` and `bob` exist.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Remote {
    Nowhere,
    Source,
    SourceDown,
    /// A backend without subaddresses. Like the following ones, it still has `mary` and `sales`.
    Backend,
    BackendDown,
    /// A mail store, which removes the detail before it looks a user up.
    SplittingStore,
    /// An MTA, which looks the whole address up first.
    SplittingMta,
    /// A mail store that accepts every address.
    OpenStore,
}

#[async_trait]
impl BackendDelivery for Remote {
    async fn check(&self, _: &BackendServer, address: &EnvelopeAddress) -> Result<(), RecipientRefusal> {
        let has = |user: &str| ["mary", "sales", "mary-jane", "sales+emea", "bob"].contains(&user);
        let local = address.as_str().strip_suffix("@a.example").expect("the domain");
        let user = local.split(['+', '-']).next().expect("a user");
        let is_accepted = match self {
            Self::Backend => has(&local.to_lowercase()),
            Self::SplittingStore => has(user),
            Self::SplittingMta => has(local) || has(user),
            Self::OpenStore => true,
            _ => return Err(RecipientRefusal::Temporary),
        };
        is_accepted.then_some(()).ok_or(RecipientRefusal::Unknown)
    }

    fn tries_whole_address(&self) -> bool {
        *self == Self::SplittingMta
    }

    async fn relay(&self, _: &BackendServer, _: BackendMail<'_>) -> Vec<DeliveryOutcome> {
        unreachable!("no mail is sent")
    }
}

fn delimiters() -> Delimiters {
    Delimiters::parse("+-").expect("delimiters")
}

/// Returns a site with the accounts `mary`, `sales` and `rest`, the alias `mary-ann` of `sales`, and the alias domain `b.example`.
async fn site(remote: Remote, filing: Option<NameStyle>) -> World {
    let source = Arc::new(FakeSource::default());
    if remote == Remote::Source {
        for user in ["mary-jane@a.example", "sales+emea@a.example", "bob@a.example"] {
            source.users.lock().insert(user, UserProfile::new(address(user)));
        }
        let mary = UserProfile::new(address("mary@a.example"));
        source.users.lock().insert("front-desk@a.example", mary);
    }
    *source.is_unreachable.lock() = remote == Remote::SourceDown;
    let mut world = World::new(&WorldOptions::single(1));
    let machine = world.machine_mut("node-1");
    machine.identities = source;
    machine.filter = filter_with(&[], |options| options.delimiters = delimiters());
    machine.options.node.detail_filing = filing;
    world.boot_all().await.expect("the node boots");
    for user in ["mary@a.example", "sales@a.example", "rest@a.example"] {
        world.add_account(user, PASSWORD).await.expect("an account");
    }
    let router = world.router();
    alias(&router, "sales@a.example", "mary-ann@a.example").await;
    let settings = DomainSettings { alias_of: Some(domain("a.example")), ..DomainSettings::default() };
    let added = router.domain_add(&domain("b.example"), settings).await;
    added.expect("an alias domain");
    world
}

async fn alias(router: &AccountRouter, account: &str, alias: &str) {
    let added = router.alias_add(&by_address(account), address(alias)).await;
    added.expect("an alias");
}

fn router_of(world: &World, remote: Remote, delimiters: Delimiters) -> AccountRouter {
    let router = world.router().with_delimiters(delimiters);
    if matches!(remote, Remote::Nowhere | Remote::Source | Remote::SourceDown) {
        return router;
    }
    let old = BackendServer::parse("old.example").expect("a server");
    router.map_router(|router| {
        router
            .with_default_backends(DefaultBackends::new([("a.example".to_owned(), old)]))
            .with_backend_delivery(Arc::new(remote))
    })
}

/// Returns `USER`, `USER/DETAIL`, `>LOCAL-PART` for the backend, `550` or `451`.
async fn outcome(router: &AccountRouter, to: &str) -> String {
    let local = |address: &str| address.rsplit_once('@').expect("a domain").0.to_owned();
    match resolve(router, to).await {
        Ok(found) if found.backend.is_some() => format!(">{}", local(found.address.as_str())),
        Ok(found) => {
            let shown = router.account_show(&AccountSelector::Id(found.account)).await;
            let user = local(shown.expect("an account").account.address.as_str());
            found.detail.map_or(user.clone(), |detail| format!("{user}/{detail}"))
        }
        Err(RecipientRefusal::Unknown) => "550".to_owned(),
        Err(RecipientRefusal::Temporary | RecipientRefusal::Undecided) => "451".to_owned(),
        Err(other) => format!("{other:?}"),
    }
}

const REMOTES: [Remote; 8] = [
    Remote::Nowhere,
    Remote::Source,
    Remote::SourceDown,
    Remote::Backend,
    Remote::BackendDown,
    Remote::SplittingStore,
    Remote::SplittingMta,
    Remote::OpenStore,
];

/// A local part, and its outcome with each of [`REMOTES`].
const TABLE: &str = r#"
Mary         | mary        | mary        | mary     | mary       | mary     | mary        | mary       | mary
mary-ann     | sales       | sales       | sales    | sales      | sales    | sales       | sales      | sales
mary-ann-X   | sales/X     | sales/X     | 451      | sales/X    | 451      | sales/X     | 451        | 451
mary+TagA    | mary/TagA   | mary/TagA   | 451      | mary/TagA  | 451      | mary/TagA   | mary/TagA  | mary/TagA
"mary+A b"   | mary/A b    | mary/A b    | mary/A b | mary/A b   | 451      | mary/A b    | mary/A b   | mary/A b
mary-Lists   | mary/Lists  | mary/Lists  | 451      | mary/Lists | 451      | mary/Lists  | 451        | 451
mary-jane    | mary/jane   | mary-jane   | 451      | >mary-jane | 451      | mary/jane   | 451        | 451
mary-jane-X  | mary/jane-X | mary-jane/X | 451      | >mary-jane | 451      | mary/jane-X | 451        | 451
sales+emea   | sales/emea  | sales+emea  | 451      | >sales+emea| 451      | sales/emea  | sales/emea | sales/emea
Bob+X        | 550         | bob/X       | 451      | >bob       | 451      | >bob+X      | >bob+X     | >bob+X
nobody-x     | 550         | 550         | 451      | 550        | 451      | 550         | 550        | >nobody-x
"#;

#[tokio::test(start_paused = true)]
async fn most_specific_address_wins_wherever_it_exists() {
    for (column, remote) in REMOTES.into_iter().enumerate() {
        let world = site(remote, None).await;
        let router = router_of(&world, remote, delimiters());
        for unknown in ["550", "rest"] {
            for row in TABLE.trim().lines() {
                let cells: Vec<&str> = row.split('|').map(str::trim).collect();
                let expected = cells[column + 1].replace("550", unknown);
                for domain in ["a.example", "B.example"] {
                    let to = format!("{}@{domain}", cells[0]);
                    let found = world.with_maintenance(outcome(&router, &to)).await;
                    assert_eq!(found, expected, "{to} with {remote:?}");
                }
            }
            alias(&router, "rest@a.example", "*@a.example").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_subaddresses_a_shorter_user_hides_nobody() {
    for (remote, expected) in [(Remote::Source, "mary-jane"), (Remote::Backend, ">mary-jane")] {
        let world = site(remote, None).await;
        let router = router_of(&world, remote, Delimiters::none());
        let found = world.with_maintenance(outcome(&router, "mary-jane@a.example"));
        assert_eq!(found.await, expected);
        assert_eq!(outcome(&router, "mary+x@a.example").await, "550");
        alias(&router, "rest@a.example", "*@a.example").await;
        assert_eq!(outcome(&router, "mary+x@a.example").await, "rest");
    }
}

#[tokio::test(start_paused = true)]
async fn scripts_see_the_split_of_the_resolver() {
    let world = site(Remote::Source, None).await;
    let router = router_of(&world, Remote::Source, delimiters());
    let mut session = world.session("mary@a.example", PASSWORD).await.expect("a login");
    let script = r#"require ["envelope", "fileinto", "mailbox", "subaddress", "variables"];
        if envelope :matches :user "to" "*" { set "user" "${1}"; }
        if envelope :matches :detail "to" "*" { set "detail" "${1}"; }
        fileinto :create "${user}=${detail}";"#;
    activate(&mut session, script).await;
    let cases = [
        ("Mary+TagA@a.example", "mary=TagA"),
        ("\"mary+Health Reports\"@a.example", "mary=Health Reports"),
        ("front-desk@a.example", "front-desk="),
        ("front-desk-Keys@b.example", "front-desk=Keys"),
        ("Any+Thing@c.example", "any=Thing"),
    ];
    for (number, (to, mailbox)) in (1..).zip(cases) {
        if to.ends_with("c.example") {
            alias(&router, "mary@a.example", "*@c.example").await;
        }
        let recipient = [world.with_maintenance(resolve(&router, to)).await.expect(to)];
        deliver(&router, &recipient, &mail("x", "y"), &envelope(&world, number)).await;
        assert_eq!(uids_in(&session, mailbox).await, [1], "{to}");
    }
}

#[tokio::test(start_paused = true)]
async fn filing_by_detail_can_be_switched_off() {
    for (filing, mailbox) in [(Some(NameStyle::default()), "Lists"), (None, "INBOX")] {
        let world = site(Remote::Nowhere, filing).await;
        let router = world.router();
        let mut session = world.session("mary@a.example", PASSWORD).await.expect("a login");
        let create = MailboxCommand::Create { name: name("Lists"), special_use: SpecialUse::NONE };
        session.mailbox(create).await.expect("created");
        let recipient = [resolve(&router, "mary+lists@a.example").await.expect("a recipient")];
        deliver(&router, &recipient, &mail("x", "y"), &envelope(&world, 1)).await;
        activate(&mut session, "keep;").await;
        deliver(&router, &recipient, &mail("x", "z"), &envelope(&world, 2)).await;
        assert_eq!(uids_in(&session, mailbox).await, [1, 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_of_an_address_may_send_as_it() {
    for (remote, of_jane) in [
        (Remote::Nowhere, Ok("mary")),
        (Remote::Source, Ok("mary-jane")),
        (Remote::Backend, Ok("mary-jane")),
        (Remote::SourceDown, Err(RecipientRefusal::Undecided)),
    ] {
        let world = site(remote, None).await;
        let router = router_of(&world, remote, delimiters());
        alias(&router, "rest@a.example", "*@a.example").await;
        let check = async |sender: &str, expected: Result<&str, RecipientRefusal>| {
            let sender = EnvelopeAddress::parse(sender).expect("an address");
            let login = world.with_maintenance(router.sender_logins(&sender)).await;
            let expected = expected.map(|user| vec![address(&format!("{user}@a.example"))]);
            assert_eq!(login, expected, "{sender:?}, {remote:?}");
        };
        check("Mary@a.example", Ok("mary")).await;
        check("mary-ann@a.example", Ok("sales")).await;
        check("mary-jane@a.example", of_jane).await;
        if remote == Remote::Nowhere {
            check("mary+lists@b.example", Ok("mary")).await;
            check("anybody@a.example", Err(RecipientRefusal::Unknown)).await;
            check("mary@c.example", Err(RecipientRefusal::Unknown)).await;
            let sales = by_address("sales@a.example");
            router.account_remove(&sales, None).await.expect("removed");
            check("mary-ann@a.example", Err(RecipientRefusal::Unknown)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn domain_is_hosted_while_it_exists_or_has_its_own_backend() {
    let world = site(Remote::Nowhere, None).await;
    let old = BackendServer::parse("old.example").expect("a server");
    let backends = ["Bücher.example", "*"].map(|domain| (domain.to_owned(), old.clone()));
    let router =
        world.router().map_router(|router| router.with_default_backends(DefaultBackends::new(backends)));
    for name in ["a.example", "b.example", "xn--bcher-kva.example"] {
        assert_eq!(router.hosts_domain(&domain(name)).await, Ok(true), "{name}");
    }
    router.domain_remove(&domain("b.example")).await.expect("removed");
    for name in ["b.example", "c.example", "mail.a.example"] {
        assert_eq!(router.hosts_domain(&domain(name)).await, Ok(false), "{name}");
    }
}
