//! Only an administrator's act makes a domain hosted.

use mailstore::border::Agent;
use mailstore::domain::{DomainChange, DomainError, DomainField, DomainSettings, Hosting};
use mailstore::ports::{Administration, MtaDirectory, TenantAdministration};
use sasl::UserProfile;
use simulation::log_in;

use crate::customers::new_account;
use crate::domains::domain;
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
