//! Borders between customers, case by case. `customer_model` tries random sequences.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use admin_access::{Authority, Download, DownloadRefusal, Guard, Ports, TicketUse};
use audit::{Actor, Via};
use backup_service::BackupService;
use futures::TryStreamExt;
use futures::future::join_all;
use mailstore::account::QuotaLimits;
use mailstore::border::BorderError;
use mailstore::command::{AccountCommand, AddressCommand, Command as MailCommand, Subject};
use mailstore::domain::{DomainCommand, DomainError, DomainSettings};
use mailstore::login::{AppPasswordName, LoginRules, Protocols};
use mailstore::ports::{AccountAdd, AccountSelector, Administration, SecretChange, TenantAdministration};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};
use simulation::{World, WorldOptions, log_in};
use topology::{AdminRole, ApiToken, ApiTokenHash, Command, Topology};

use crate::delivery::resolve;
use crate::domains::{configure, domain, propose};
use crate::filtering::deliver_to;
use crate::filtering::filter;
use crate::outgoing::FakeSmarthost;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address, mail};

const ACME: &str = "acme.example";
const INFO: &str = "info@acme.example";

/// A cluster with the guarded ports that the REST API calls.
pub(crate) struct Site {
    pub(crate) world: World,
    pub(crate) router: AccountRouter,
    pub(crate) smarthost: FakeSmarthost,
    ports: Arc<Ports>,
}

impl Site {
    pub(crate) async fn new(seed: u64, machines: usize) -> Self {
        let mut world = World::new(&WorldOptions {
            machines,
            groups: 3,
            has_topology: true,
            ..WorldOptions::single(seed)
        });
        for name in world.names().to_vec() {
            let options = &mut world.machine_mut(&name).options;
            options.node.undelete.retention = Some(Duration::from_hours(24));
        }
        let smarthost = FakeSmarthost::default();
        world.send_through(&(Arc::new(smarthost.clone()) as _));
        world.filter_deliveries(&(filter(&[]) as _));
        world.boot_all().await.expect("the nodes boot");
        let router = world.router().map_router(|router| router.with_topology(world.administrator()));
        let topology = until("the topology", async || world.topology()).await;
        // The router of a storage node knows the topology.
        router.topology().expect("a client").known().learn(Topology::clone(&topology));
        until("the domain index", async || router.domain_list().await.ok()).await;
        let backups = BackupService::new(world.first_running().node.clone(), router.clone());
        let acting = router.clone();
        let ports = Ports::new(
            move |agent, by| acting.acting_for(agent).attributed_to(by),
            Arc::new(backups),
            BTreeSet::new(),
        );
        Self { world, router, smarthost, ports: Arc::new(ports) }
    }

    pub(crate) fn guard(&self, authority: Authority) -> Guard {
        let actor = Actor { name: "portal".to_owned(), via: Via::Token, address: None };
        self.ports.guard(actor, authority)
    }

    pub(crate) fn admin(&self, role: AdminRole, domains: &[&str]) -> Guard {
        self.guard(Authority::Admin(role, domains.iter().copied().map(domain).collect()))
    }

    /// Starts a download with a login, as the REST API does.
    pub(crate) async fn download(
        &self,
        login: &mailstore::ports::Login,
    ) -> Result<Result<Download, DownloadRefusal>, StoreError> {
        let ticket = TicketUse {
            account: login.account,
            credentials_version: login.credentials_version,
            hash_digest: None,
            login_name: None,
            client: [192, 0, 2, 7].into(),
            is_change: true,
        };
        let pace = self.world.first_running().node.download_pace();
        match self.ports.permit_download(ticket).await? {
            Ok(permit) => permit.start(Default::default(), pace).await.map(Ok),
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    pub(crate) async fn issue(&self, number: u8, role: AdminRole, domains: &[&str]) {
        let token = ApiToken {
            name: format!("token-{number}"),
            hash: ApiTokenHash([number; 32]),
            role,
            domains: domains.iter().copied().map(domain).collect(),
            created: Timestamp(1),
            expires: Timestamp(1 << 60),
        };
        let (topology, command) = (self.world.administrator(), Command::AddApiToken(token));
        let issued = until("the topology", async || topology.submit(&command).await.ok()).await;
        issued.expect("issued");
    }

    pub(crate) fn token(&self, number: u8) -> Option<ApiToken> {
        self.world.topology()?.api_tokens.get(&ApiTokenHash([number; 32])).cloned()
    }

    async fn add(&self, user: &str) -> AccountId {
        self.router.account_add(new_account(user, PASSWORD)).await.expect("added")
    }
}

pub(crate) fn new_account(user: &str, password: &str) -> AccountAdd {
    AccountAdd {
        address: address(user),
        secret: SecretChange::password(password.to_owned()),
        limits: None,
        login_rules: LoginRules::default(),
        idempotency_key: None,
    }
}

async fn site(machines: usize) -> Site {
    Site::new(1, machines).await
}

fn quota(bytes: u64) -> QuotaLimits {
    QuotaLimits { storage_bytes: Some(bytes), ..QuotaLimits::default() }
}

#[tokio::test(start_paused = true)]
async fn next_customer_starts_empty_and_only_the_site_reaches_the_former_mail() {
    let site = site(3).await;
    let (router, old) = (&site.router, AccountSelector::Id(site.add(INFO).await));
    deliver_to(&site.world, INFO, 1, &mail("Secret", "of the former customer")).await;
    site.add("boss@second.example").await;
    router.alias_add(&by_address("boss@second.example"), address("*@acme.example")).await.expect("added");
    site.issue(1, AdminRole::DomainAdmin, &[ACME]).await;
    site.issue(2, AdminRole::DomainAdmin, &[ACME, "second.example"]).await;
    site.admin(AdminRole::DomainAdmin, &[ACME]).account_remove(&old, None).await.expect("removed");
    router.domain_remove(&domain(ACME)).await.expect("removed");
    router.domain_add(&domain(ACME), DomainSettings::default()).await.expect("added");

    until("the token's end", async || site.token(1).is_none().then_some(())).await;
    assert_eq!(site.token(2).expect("a token").domains, [domain("second.example")].into());
    assert!(resolve(router, "anyone@acme.example").await.is_err());
    let next = site.admin(AdminRole::DomainAdmin, &[ACME]);
    for selector in [&by_address(INFO), &old] {
        assert_eq!(next.account_restore(selector).await, Err(Rejection::NoSuchAccount.into()));
    }
    next.account_add(new_account(INFO, PASSWORD)).await.expect("added");
    let messages =
        async |selector| router.account_show(selector).await.expect("shown").account.usage.messages;
    let new = by_address(INFO);
    assert_eq!(messages(&new).await, 0);
    assert_eq!(router.account_restore(&old).await, Err(BorderError::Former.into()));
    router.account_rename(&old, address("archive@second.example"), false).await.expect("renamed");
    router.account_restore(&old).await.expect("restored");
    assert_eq!((messages(&old).await, messages(&new).await), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn customer_undoes_only_its_own_suspension_and_removal() {
    let (site, info) = (site(1).await, by_address(INFO));
    site.add(INFO).await;
    site.add("boss@second.example").await;
    let customer = site.admin(AdminRole::DomainAdmin, &[ACME, "second.example"]);
    let imposed = Err(BorderError::ImposedBySite.into());
    let escape = async || customer.account_rename(&info, address("info@second.example"), false).await;
    for is_suspended in [true, true, false, false] {
        customer.account_suspend(&info, is_suspended).await.expect("its own");
    }
    customer.account_remove(&info, None).await.expect("removed");
    customer.account_restore(&info).await.expect("its own");

    site.router.account_suspend(&info, true).await.expect("suspended");
    customer.account_suspend(&info, true).await.expect("no change");
    assert_eq!(
        (customer.account_suspend(&info, false).await, escape().await),
        (imposed.clone(), imposed.clone())
    );
    site.router.account_suspend(&info, false).await.expect("resumed");
    configure(&site.router, ACME, |settings| settings.is_suspended = true).await.expect("suspended");
    assert_eq!(
        (customer.account_suspend(&info, false).await, escape().await),
        (imposed.clone(), imposed.clone())
    );
    configure(&site.router, ACME, |settings| settings.is_suspended = false).await.expect("resumed");

    let year = std::time::Duration::from_hours(365 * 24);
    let kept_until = site.router.account_remove(&info, Some(year)).await;
    assert_eq!(customer.account_remove(&info, None).await, kept_until);
    assert_eq!(customer.account_restore(&info).await, imposed);
}

#[tokio::test(start_paused = true)]
async fn aliases_cross_a_border_only_for_a_caller_who_controls_them() {
    let (site, info) = (site(1).await, by_address(INFO));
    for user in [INFO, "boss@second.example"] {
        site.add(user).await;
    }
    site.router.alias_add(&info, address("*@third.example")).await.expect("added");
    let rename = async |domains: &[&str], keeps| {
        let guard = site.admin(AdminRole::DomainAdmin, domains);
        guard.account_rename(&info, address("info@second.example"), keeps).await
    };
    assert_eq!(rename(&[], false).await, Err(BorderError::Crosses.into()));
    assert_eq!(rename(&[ACME, "second.example"], true).await, Err(StoreError::Unauthorized));
    assert_eq!(rename(&[ACME, "second.example", "third.example"], true).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn lowered_quota_frees_only_what_is_unused() {
    let (site, info) = (site(1).await, by_address(INFO));
    site.add(INFO).await;
    site.router.account_set_limits(&info, quota(1_000).into()).await.expect("set");
    configure(&site.router, ACME, |settings| settings.assigned_bytes_max = Some(1_000)).await.expect("set");
    deliver_to(&site.world, INFO, 1, &mail("Large", &"x".repeat(500))).await;
    site.router.account_set_limits(&info, quota(1).into()).await.expect("lowered");
    let add = |bytes| AccountAdd { limits: Some(quota(bytes)), ..new_account("next@acme.example", PASSWORD) };
    assert_eq!(site.router.account_add(add(999)).await, Err(DomainError::TooMuchAssigned.into()));
    site.router.account_add(add(100)).await.expect("it fits");
}

#[tokio::test(start_paused = true)]
async fn password_of_a_help_desk_creates_no_app_password() {
    let site = site(1).await;
    let id = site.add(INFO).await;
    let (owner, own) = (site.guard(Authority::Owner(id)), AccountSelector::Id(id));
    let create = async |name| {
        let name = AppPasswordName::parse(name).expect("a name");
        owner.app_password_add(&own, name, Protocols::ALL).await
    };
    let secret = |text: &str| SecretChange::password(text.to_owned());
    let phone = create("phone").await.expect("created");
    site.admin(AdminRole::HelpDesk, &[]).account_set_secret(&own, secret("reset")).await.expect("set");
    assert_eq!(create("desk").await, Err(BorderError::TemporaryPassword.into()));
    assert!(log_in(&site.router, INFO, &phone).await.expect("a response").is_ok());
    owner.account_set_secret(&own, secret("her own")).await.expect("set");
    create("laptop").await.expect("created");
}

#[tokio::test(start_paused = true)]
async fn one_of_overlapping_creations_wins() {
    let site = site(3).await;
    let pause = |millis| tokio::time::sleep(std::time::Duration::from_millis(millis));
    for round in 0..40_u64 {
        let settings = |max| DomainSettings { accounts_max: Some(max), ..DomainSettings::default() };
        let name = domain(&format!("bücher{round}.example"));
        let added = join_all([5, 6].map(|max| site.router.domain_add(&name, settings(max)))).await;
        let shown = site.router.domain_show(&name).await.expect("shown");
        let expected = [5, 6]
            .map(|max| (shown.settings == settings(max)).then_some(()).ok_or(DomainError::Exists.into()));
        assert_eq!(added, expected);

        let spellings = [format!("ada@bücher{round}.example"), format!("ada@{name}")];
        let attempts = [(1, 0, 0), (2, round % 2, round / 2), (3, round / 2 % 2, round)].map(
            async |(number, spelling, delay)| {
                pause(delay).await;
                let password = format!("password {number}");
                let user = &spellings[usize::from(spelling == 1)];
                (site.router.account_add(new_account(user, &password)).await, password)
            },
        );
        let (won, lost): (Vec<_>, Vec<_>) =
            join_all(attempts).await.into_iter().partition(|(added, _)| added.is_ok());
        assert!(lost.iter().all(|(added, _)| *added == Err(Rejection::AddressTaken.into())), "{lost:?}");
        assert_eq!(won.len(), 1, "round {round}");
        let login = log_in(&site.router, &spellings[0], &won[0].1).await.expect("a response");
        assert_eq!(login.map(|login| login.account).ok(), won[0].0.clone().ok());
        assert_eq!(site.router.domain_show(&name).await.expect("shown").accounts, 1);
    }
    let accounts = site.router.account_list().await.expect("a list");
    assert_eq!(accounts.try_collect::<Vec<_>>().await.expect("all").len(), 40);
}

#[tokio::test(start_paused = true)]
async fn alias_of_an_earlier_release_is_not_inherited() {
    let site = site(1).await;
    let account = site.add(INFO).await;
    // An earlier release did not record an alias in a domain that did not exist.
    let alias = address("*@new.example");
    for (subject, command) in [
        (Subject::Address(alias.clone()), MailCommand::Address(AddressCommand::Reserve { account })),
        (Subject::Account(account), MailCommand::Account(AccountCommand::AddAlias(alias.clone()))),
        (Subject::Address(alias), MailCommand::Address(AddressCommand::ActivateAlias { account })),
    ] {
        propose(&site.world, subject, command).await;
    }
    site.world.with_maintenance(tokio::time::sleep(Duration::from_secs(70))).await;
    let added = site.router.domain_add(&domain("new.example"), DomainSettings::default()).await;
    assert_eq!(added, Err(DomainError::ForeignAliases.into()));
}

#[tokio::test(start_paused = true)]
async fn leftovers_of_an_earlier_removal_are_reported() {
    let site = site(1).await;
    site.add(INFO).await;
    site.router.account_remove(&by_address(INFO), None).await.expect("removed");
    // An earlier release did not release the removed accounts of a domain.
    propose(&site.world, Subject::Domain(domain(ACME).id()), MailCommand::Domain(DomainCommand::Remove))
        .await;
    site.issue(1, AdminRole::DomainAdmin, &["gone.example"]).await;
    let reported = async || {
        tokio::time::sleep(std::time::Duration::from_secs(70)).await;
        site.world.first_running().node.leftover_domains()
    };
    site.world
        .with_maintenance(async {
            assert_eq!(reported().await, [ACME, "gone.example"]);
            site.router.domain_add(&domain(ACME), DomainSettings::default()).await.expect("added");
            assert_eq!(reported().await, ["gone.example"]);
        })
        .await;
}
