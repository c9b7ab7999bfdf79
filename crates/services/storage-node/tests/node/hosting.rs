//! Only an administrator's act makes a domain hosted, and a mistyped address does not do so for good.

mod model;

use std::sync::Arc;
use std::time::Duration;

use mailstore::border::Agent;
use mailstore::domain::{DomainChange, DomainError, DomainField, DomainSettings, Hosting};
use mailstore::ports::{Administration, MtaDirectory, RecipientRefusal, TenantAdministration};
use sasl::UserProfile;
use simulation::{World, WorldOptions, log_in};

use crate::auto_provisioning::FakeSource;
use crate::customers::new_account;
use crate::delivery::resolve;
use crate::domains::domain;
use crate::forwards::forward;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address};
use crate::teams::{ANNA, BEN, INFO, Office};

const PROVIDER: &str = "large.example";
const USER: &str = "dan@large.example";
const STRANGER: &str = "eva@large.example";

async fn is_hosted(office: &Office, name: &str) -> bool {
    office.router.hosts_domain(&domain(name)).await.expect("an answer")
}

async fn switch(office: &Office, name: &str, hosting: Hosting) {
    let change = DomainChange {
        name: domain(name),
        settings: DomainSettings { hosting, ..DomainSettings::default() },
        fields: vec![DomainField::Hosting],
    };
    drop(office.router.domain_set(change).await.expect("changed"));
}

#[tokio::test(start_paused = true)]
async fn login_makes_no_domain_hosted() {
    let mut office = Office::new().await;
    office.source.users.lock().insert(USER, UserProfile::new(address(USER)));
    let login = office.world.with_maintenance(log_in(&office.router, USER, PASSWORD)).await;
    login.expect("a result").expect("a login");
    assert!(!is_hosted(&office, PROVIDER).await);
    office.team(INFO, &[USER, STRANGER]).await.expect("a team");
    office.send("A", &[INFO]).await;
    assert_eq!(office.stored(&[USER]).await, [1]);
    assert_eq!(office.smarthost.recipients(), [STRANGER]);

    office.router.domain_add(&domain(PROVIDER), DomainSettings::default()).await.expect("added");
    assert!(is_hosted(&office, PROVIDER).await);
}

#[tokio::test(start_paused = true)]
async fn mail_for_a_domain_whose_hosting_is_off_leaves() {
    let mut office = Office::new().await;
    office.world.add_account(USER, PASSWORD).await.expect("an account");
    office.team(INFO, &[USER]).await.expect("a team");
    switch(&office, PROVIDER, Hosting::Off).await;
    office.world.add_account(STRANGER, PASSWORD).await.expect("an account");
    assert!(!is_hosted(&office, PROVIDER).await);
    office.send("A", &[INFO]).await;
    switch(&office, PROVIDER, Hosting::On).await;
    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[USER]).await, [1]);
    assert_eq!(office.smarthost.recipients(), [USER]);
}

#[tokio::test(start_paused = true)]
async fn first_customer_inherits_no_alias_unless_the_site_says_so() {
    let office = Office::new().await;
    for (user, alias) in [(ANNA, "*@large.example"), (BEN, "boss@small.example")] {
        office.router.alias_add(&by_address(user), address(alias)).await.expect("an alias");
    }
    let (router, refused) = (&office.router, Err(DomainError::ForeignAliases.into()));
    assert_eq!(router.domain_add(&domain(PROVIDER), DomainSettings::default()).await, refused);
    let by_customer = router.acting_for(Agent::Customer).account_add(new_account(USER, PASSWORD)).await;
    assert_eq!(by_customer.map(drop), refused);
    assert!(!is_hosted(&office, PROVIDER).await);

    router.alias_remove(&address("*@large.example")).await.expect("removed");
    assert_eq!(router.domain_add(&domain(PROVIDER), DomainSettings::default()).await, Ok(()));
    switch(&office, "small.example", Hosting::On).await;
    assert!(is_hosted(&office, "small.example").await);
}

/// Returns an office whose router knows the feature level, and whose domains are indexed.
async fn office_with(identities: Arc<dyn sasl::IdentitySource>) -> Office {
    let options = WorldOptions { groups: 3, has_topology: true, ..WorldOptions::single(3) };
    let office = Office::in_world(&options, |machine| machine.identities = identities).await;
    until("the topology", async || office.router.topology()?.known().get()).await;
    until("the index of domains", async || office.router.hosts_domain(&domain(PROVIDER)).await.ok()).await;
    until("their links", async || office.world.topology().filter(|known| known.has_domain_links)).await;
    office
}

async fn office_without_source() -> Office {
    office_with(Arc::new(sasl::StoredAccounts)).await
}

async fn remove(office: &Office, user: &str, retention: Duration) {
    office.router.account_remove(&by_address(user), Some(retention)).await.expect("removed");
}

#[tokio::test(start_paused = true)]
async fn erasing_a_mistyped_account_ends_the_hosting_and_revives_forwards() {
    let mut office = office_without_source().await;
    office.team(INFO, &[USER, STRANGER]).await.expect("a team");
    forward(&office, ANNA, &[USER], false).await.expect("a forward");
    office.world.add_account(USER, PASSWORD).await.expect("an account");
    assert!(is_hosted(&office, PROVIDER).await);
    office.send("A", &[INFO]).await;
    office.send("B", &[ANNA]).await;
    assert_eq!((office.stored(&[USER]).await, office.sent().len()), (vec![2], 0));

    remove(&office, USER, Duration::ZERO).await;
    assert!(!is_hosted(&office, PROVIDER).await);
    office.send("C", &[INFO]).await;
    office.send("D", &[ANNA]).await;
    let mut recipients = office.smarthost.recipients();
    recipients.sort();
    assert_eq!(recipients, [USER, USER, STRANGER]);

    // A second mistake ends in the same way.
    office.world.add_account(STRANGER, PASSWORD).await.expect("an account");
    assert!(is_hosted(&office, PROVIDER).await);
    let renamed =
        office.router.account_rename(&by_address(STRANGER), address("eva@example.org"), false).await;
    renamed.expect("renamed");
    assert!(!is_hosted(&office, PROVIDER).await);
    let renamed = office.router.account_rename(&by_address(BEN), address("ben@large.example"), false).await;
    renamed.expect("renamed");
    assert!(is_hosted(&office, PROVIDER).await);
}

#[tokio::test(start_paused = true)]
async fn domain_stays_hosted_until_its_removed_accounts_and_aliases_are_gone() {
    let office = office_without_source().await;
    office.world.add_account(USER, PASSWORD).await.expect("an account");
    office.world.add_account(STRANGER, PASSWORD).await.expect("an account");
    office.router.alias_add(&by_address(ANNA), address("anna@large.example")).await.expect("an alias");
    remove(&office, USER, Duration::ZERO).await;
    remove(&office, STRANGER, Duration::ZERO).await;
    assert!(is_hosted(&office, PROVIDER).await);
    office.world.add_account(USER, PASSWORD).await.expect("an account");
    let retention = Duration::from_secs(30);
    remove(&office, USER, retention).await;
    office.router.alias_remove(&address("anna@large.example")).await.expect("removed");
    assert!(is_hosted(&office, PROVIDER).await);
    tokio::time::sleep(retention).await;
    let node = &office.world.first_running().node;
    until("the purge", async || {
        node.purge_due_accounts(&office.router, &office.router.groups())
            .await
            .ok()
            .filter(|purged| *purged > 0)
    })
    .await;
    assert!(!is_hosted(&office, PROVIDER).await);
}

#[tokio::test(start_paused = true)]
async fn configured_domain_or_identity_source_keeps_the_hosting() {
    let configured = office_without_source().await;
    configured.router.domain_add(&domain(PROVIDER), DomainSettings::default()).await.expect("added");
    for office in [configured, office_with(Arc::new(FakeSource::default())).await] {
        office.world.add_account(USER, PASSWORD).await.expect("an account");
        remove(&office, USER, Duration::ZERO).await;
        assert!(is_hosted(&office, PROVIDER).await);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_cluster_without_any_user_defers_unknown_recipients() {
    for (first, refusal) in [
        ("nothing", RecipientRefusal::NoAccounts),
        ("source", RecipientRefusal::Unknown),
        ("domain", RecipientRefusal::Unknown),
        ("login without a domain", RecipientRefusal::Unknown),
    ] {
        let mut world = World::new(&WorldOptions { groups: 3, ..WorldOptions::single(3) });
        if first == "source" {
            world.machine_mut("node-1").identities = Arc::new(FakeSource::default());
        }
        world.boot_all().await.expect("the node boots");
        let router = world.router();
        if first == "domain" {
            router.domain_add(&domain("example.org"), DomainSettings::default()).await.expect("added");
        } else if first == "login without a domain" {
            world.add_account("anna", PASSWORD).await.expect("an account");
        }
        assert_eq!(world.with_maintenance(resolve(&router, USER)).await.err(), Some(refusal), "{first}");
        assert_eq!(router.hosts_domain(&domain(PROVIDER)).await, Ok(false), "{first}");
    }
}
