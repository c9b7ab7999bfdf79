//! Domains: their limits, suspension and aliases, and the index of their accounts.

use std::time::Duration;

use accounts::AccountRouter;
use futures::{StreamExt, TryStreamExt};
use mailstore::account::{AccountState, QuotaLimits};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::{
    Domain, DomainChange, DomainCommand, DomainError, DomainField, DomainIndexChange, DomainIndexCheck,
    DomainIndexEntry, DomainName, DomainSettings,
};
use mailstore::ports::{
    AccountPage, Administration, DeliveryOutcome, RecipientRefusal, TenantAdministration,
};
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId, StoreError};
use simulation::{World, WorldOptions};

use crate::delivery::resolve;
use crate::filtering::deliver_to;
use crate::slots_fixture::SlotFixture;
use crate::support::{DEMO, PASSWORD, address, by_address, mail};

const ORG: &str = "example.org";
const ADA: &str = "ada@example.org";
const EVE: &str = "eve@example.net";
const SETTLED: Duration = Duration::from_mins(6);

pub(crate) fn domain(name: &str) -> DomainName {
    DomainName::parse(name).expect("a domain")
}

async fn site(machines: usize) -> (World, AccountRouter) {
    let mut world = World::new(&WorldOptions { machines, groups: 3, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the nodes boot");
    let router = world.router();
    (world, router)
}

async fn add(world: &World, user: &str) -> Result<AccountId, StoreError> {
    world.add_account(user, PASSWORD).await
}

/// Changes settings of a domain, and waits until they have reached its accounts.
pub(crate) async fn configure(
    router: &AccountRouter,
    name: &str,
    change: impl FnOnce(&mut DomainSettings),
) -> Result<(), StoreError> {
    let mut settings = router.domain_show(&domain(name)).await?.settings;
    change(&mut settings);
    let steps = router.domain_set(DomainChange::of_all(domain(name), settings)).await?;
    steps.try_collect::<Vec<_>>().await.map(drop)
}

async fn suspend(router: &AccountRouter, is_suspended: bool) {
    configure(router, ORG, |settings| settings.is_suspended = is_suspended).await.expect("changed");
}

async fn shown(router: &AccountRouter, name: &str) -> Domain {
    router.domain_show(&domain(name)).await.expect("a domain")
}

async fn listed(router: &AccountRouter, name: &str, page: AccountPage) -> Vec<AccountId> {
    let accounts = router.domain_accounts(&domain(name), page).await.expect("a list");
    accounts.map_ok(|info| info.account.id).try_collect().await.expect("all accounts")
}

async fn state(router: &AccountRouter, user: &str) -> AccountState {
    router.account_show(&by_address(user)).await.expect("an account").account.state
}

fn storage(bytes: u64) -> QuotaLimits {
    QuotaLimits { storage_bytes: Some(bytes), ..QuotaLimits::default() }
}

/// Commits a command at the only node, without the steps that the router adds.
pub(crate) async fn propose(world: &World, subject: Subject, command: Command) {
    let node = &world.first_running().node;
    mailstore::ports::NodeAdmin::propose(node, subject, None, command).await.expect("committed");
}

#[tokio::test(start_paused = true)]
async fn domain_appears_with_its_first_account_and_follows_every_change() {
    for machines in [1, 3] {
        let (world, router) = site(machines).await;
        let counts = async || {
            let domains = router.domain_list().await.expect("a list").into_iter();
            domains.map(|domain| format!("{} {}", domain.name, domain.accounts)).collect::<Vec<_>>()
        };
        for user in [DEMO, ADA, "info@bücher.example", "shop@xn--bcher-kva.example", "plain"] {
            add(&world, user).await.expect("added");
        }
        assert_eq!(counts().await, ["example.org 2", "xn--bcher-kva.example 2"]);
        router.account_rename(&by_address(ADA), address(EVE), false).await.expect("renamed");
        router.account_remove(&by_address(DEMO), None).await.expect("removed");
        assert_eq!(counts().await, ["example.net 1", "example.org 0", "xn--bcher-kva.example 2"]);
        assert_eq!(router.domain_remove(&domain("example.net")).await, Err(DomainError::InUse.into()));
        router.domain_remove(&domain(ORG)).await.expect("removed");
        assert_eq!(router.domain_show(&domain(ORG)).await, Err(DomainError::Missing.into()));
        add(&world, DEMO).await.expect("the address is free");
        assert_eq!(shown(&router, ORG).await.accounts, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn limits_hold_against_concurrent_additions_and_every_way_in() {
    for machines in [1, 3] {
        let (world, router) = site(machines).await;
        let settings = DomainSettings {
            default_limits: storage(100),
            accounts_max: Some(3),
            assigned_bytes_max: Some(400),
            ..DomainSettings::default()
        };
        router.domain_add(&domain(ORG), settings.clone()).await.expect("added");
        assert_eq!(router.domain_add(&domain(ORG), settings).await, Err(DomainError::Exists.into()));
        add(&world, DEMO).await.expect("added");
        let users: Vec<_> = (0..6).map(|number| format!("user-{number}@{ORG}")).collect();
        let added = futures::future::join_all(users.iter().map(|user| add(&world, user))).await;
        let too_many = Err(DomainError::TooManyAccounts.into());
        assert_eq!(added.iter().filter(|added| **added == too_many).count(), 4, "{added:?}");

        let (demo, too_much) = (by_address(DEMO), Err(DomainError::TooMuchAssigned.into()));
        assert_eq!(router.account_show(&demo).await.expect("shown").account.limits, storage(100));
        assert_eq!(router.account_set_limits(&demo, storage(201).into()).await, too_much);
        assert_eq!(router.account_set_limits(&demo, QuotaLimits::default().into()).await, too_much);
        router.account_set_limits(&demo, storage(200).into()).await.expect("it fits");
        configure(&router, ORG, |settings| settings.assigned_bytes_max = Some(1)).await.expect("changed");
        router.account_set_limits(&demo, storage(150).into()).await.expect("a reduction");
        assert_eq!(shown(&router, ORG).await.assigned_bytes, 350);

        add(&world, EVE).await.expect("added");
        assert_eq!(router.account_rename(&by_address(EVE), address(ADA), false).await, too_many.map(drop));
        assert_eq!(resolve(&router, ADA).await, Err(RecipientRefusal::Unknown));
        router.account_remove(&demo, None).await.expect("removed");
        assert_eq!(router.account_restore(&demo).await, too_much);
        assert_eq!(add(&world, ADA).await.map(drop), too_much);
        router.alias_add(&by_address(EVE), address(ADA)).await.expect("a refused address stays free");
    }
}

#[tokio::test(start_paused = true)]
async fn suspension_covers_every_account_and_keeps_individual_ones() {
    for machines in [1, 3] {
        let (world, router) = site(machines).await;
        for user in [DEMO, ADA, EVE, "leaver@example.org"] {
            add(&world, user).await.expect("added");
        }
        router.account_suspend(&by_address(ADA), true).await.expect("suspended");
        let session = world.session(DEMO, PASSWORD).await.expect("a login");
        suspend(&router, true).await;
        assert!(!shown(&router, ORG).await.is_policy_pending);
        assert_eq!(session.upload(b"text").await, Err(StoreError::Unauthorized));
        assert!(world.session(DEMO, PASSWORD).await.is_err());
        world.session(EVE, PASSWORD).await.expect("another domain");
        assert_eq!(deliver_to(&world, DEMO, 1, &mail("news", "text")).await, DeliveryOutcome::Done);
        let suspended = Err(DomainError::Suspended.into());
        assert_eq!(router.account_suspend(&by_address(DEMO), false).await, suspended);
        assert_eq!(add(&world, "new@example.org").await.map(drop), suspended);
        router
            .account_rename(&by_address("leaver@example.org"), address("leaver@example.net"), false)
            .await
            .expect("renamed");
        assert_eq!(state(&router, "leaver@example.net").await, AccountState::Active);

        // A removed account misses the changes of its domain.
        router.account_remove(&by_address(DEMO), None).await.expect("removed");
        suspend(&router, false).await;
        router.account_restore(&by_address(DEMO)).await.expect("restored");
        world.session(DEMO, PASSWORD).await.expect("a login");
        assert_eq!(state(&router, ADA).await, AccountState::Suspended);
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_suspension_is_completed_and_late_steps_do_not_undo_a_resumption() {
    let (world, router) = site(1).await;
    let account = add(&world, DEMO).await.expect("added");
    let change = DomainChange {
        name: domain(ORG),
        settings: DomainSettings { is_suspended: true, ..DomainSettings::default() },
        fields: vec![DomainField::Suspended],
    };
    drop(router.domain_set(change).await.expect("changed"));
    let pending = shown(&router, ORG).await;
    assert!(pending.is_policy_pending);
    world.with_maintenance(tokio::time::sleep(2 * SETTLED)).await;
    assert_eq!(state(&router, DEMO).await, AccountState::Suspended);
    assert!(!shown(&router, ORG).await.is_policy_pending);
    suspend(&router, false).await;
    let late = AccountCommand::SetDomainPolicy(pending.name.id(), pending.policy());
    propose(&world, Subject::Account(account), Command::Account(late)).await;
    assert_eq!(state(&router, DEMO).await, AccountState::Active);
}

#[tokio::test(start_paused = true)]
async fn alias_domain_delivers_to_the_same_users() {
    let (world, router) = site(3).await;
    let demo = add(&world, DEMO).await.expect("added");
    let ada = add(&world, ADA).await.expect("added");
    let alias_of = |target| DomainSettings { alias_of: Some(domain(target)), ..DomainSettings::default() };
    router.domain_add(&domain("bücher.example"), alias_of(ORG)).await.expect("added");
    let found = async |text| resolve(&router, text).await.map(|found| (found.account, found.detail));
    assert_eq!(found("demo+lists@xn--bcher-kva.example").await, Ok((demo, Some("lists".to_owned()))));
    assert_eq!(found("nobody@bücher.example").await, Err(RecipientRefusal::Unknown));
    for alias in ["*@example.org", "demo@bücher.example"] {
        router.alias_add(&by_address(ADA), address(alias)).await.expect("an alias");
    }
    assert_eq!(found("nobody@bücher.example").await, Ok((ada, None)));
    assert_eq!(found("demo@bücher.example").await, Ok((ada, None)));
    assert!(world.session("ada@bücher.example", PASSWORD).await.is_err());

    let is_alias = Err(DomainError::IsAlias.into());
    assert_eq!(add(&world, "new@bücher.example").await.map(drop), is_alias);
    assert_eq!(router.domain_add(&domain("example.com"), alias_of("bücher.example")).await, is_alias);
    add(&world, EVE).await.expect("added");
    let aliased = configure(&router, "example.net", |settings| *settings = alias_of(ORG)).await;
    assert_eq!(aliased, Err(DomainError::InUse.into()));
}

#[tokio::test(start_paused = true)]
async fn pages_cover_a_domain_once() {
    let (world, router) = site(1).await;
    let mut accounts = Vec::new();
    for number in 0..260 {
        accounts.push(add(&world, &format!("user-{number}@{ORG}")).await.expect("added"));
    }
    add(&world, EVE).await.expect("added");
    accounts.sort();
    assert_eq!(listed(&router, ORG, AccountPage::default()).await, accounts);
    let mut after = None;
    for expected in accounts.chunks(100).chain([&[][..]]) {
        let page = listed(&router, ORG, AccountPage { after, limit: Some(100) }).await;
        assert_eq!(page, expected);
        after = page.last().copied();
    }
    suspend(&router, true).await;
    let all = router.account_list().await.expect("a list");
    assert_eq!(
        all.filter(|info| std::future::ready(info.as_ref().is_ok_and(|info| info.is_suspended_by_domain)))
            .count()
            .await,
        260
    );
}

#[tokio::test(start_paused = true)]
async fn accounts_of_an_earlier_version_are_indexed() {
    let (world, router) = site(1).await;
    let demo = add(&world, DEMO).await.expect("added");
    let eve = add(&world, EVE).await.expect("added");
    // That version knew no domains.
    for (name, account) in [(domain(ORG), demo), (domain("example.net"), eve)] {
        let subject = Subject::Domain(name.id());
        let release = DomainIndexChange {
            name,
            admitted: Vec::new(),
            released: vec![account],
            check: DomainIndexCheck::Nothing,
        };
        for command in [DomainCommand::ChangeIndex(release), DomainCommand::Remove] {
            propose(&world, subject.clone(), Command::Domain(command)).await;
        }
    }
    assert_eq!(router.domain_list().await, Ok(Vec::new()));
    for _ in 0..2 {
        assert_eq!(router.index_all_accounts().await, Ok(2));
    }
    assert_eq!(listed(&router, ORG, AccountPage::default()).await, [demo]);
    assert_eq!(shown(&router, "example.net").await.accounts, 1);
}

#[tokio::test(start_paused = true)]
async fn daily_scan_corrects_the_index_but_spares_operations_in_progress() {
    let (world, router) = site(1).await;
    let [demo, ada] = [add(&world, DEMO).await, add(&world, ADA).await].map(|added| added.expect("added"));
    let member =
        |account, storage_bytes| DomainIndexEntry { account, storage_bytes, is_team: false, name: None };
    let damage = DomainIndexChange {
        name: domain(ORG),
        admitted: vec![member(AccountId([7; 16]), Some(5)), member(ada, Some(70))],
        released: vec![demo],
        check: DomainIndexCheck::Nothing,
    };
    propose(&world, Subject::Domain(domain(ORG).id()), Command::Domain(DomainCommand::ChangeIndex(damage)))
        .await;
    suspend(&router, true).await;
    let counts = async || {
        let node = &world.first_running().node;
        node.reconcile_domains(&router, &router.groups()).await.expect("reconciled");
        let found = shown(&router, ORG).await;
        (found.accounts, found.unlimited_accounts, found.assigned_bytes)
    };
    assert_eq!(counts().await, (3, 1, 75));
    assert_eq!(state(&router, DEMO).await, AccountState::Suspended);
    tokio::time::sleep(SETTLED).await;
    assert_eq!(counts().await, (2, 2, 0));
}

#[tokio::test(start_paused = true)]
async fn domain_moves_with_its_slot() {
    let mut stage = SlotFixture::new(1).await;
    let (from, to): (GroupId, GroupId) = stage.groups;
    let names = (0..).map(|number| domain(&format!("{number}.example")));
    let name = names
        .into_iter()
        .find(|name| stage.world.layout().slots().group_of(name.id().slot()) == from)
        .expect("a domain");
    let admit = |number| {
        Command::Domain(DomainCommand::ChangeIndex(DomainIndexChange {
            name: name.clone(),
            admitted: vec![DomainIndexEntry {
                account: AccountId([number; 16]),
                storage_bytes: None,
                is_team: false,
                name: None,
            }],
            released: Vec::new(),
            check: DomainIndexCheck::Limits,
        }))
    };
    // The source's log gets far ahead of the target's.
    for number in 0..50 {
        stage.propose_at(from, Subject::Domain(name.id()), admit(number)).await;
    }
    stage.ledger.begin(1, (from, to), SlotSet::from_iter([name.id().slot()]));
    stage.finish().await;
    stage.propose_at(to, Subject::Domain(name.id()), admit(50)).await;
    let accounts = async |group| {
        let leader = crate::slots_fixture::name(stage.leader_of(group).expect("a leader"));
        let domains = mailstore::ports::NodeTenants::domains(
            &stage.world.running(&leader).expect("running").node,
            group,
        )
        .await;
        domains.expect("a list").iter().map(|domain| domain.accounts).sum::<u64>()
    };
    assert_eq!((accounts(from).await, accounts(to).await), (0, 51));
}
