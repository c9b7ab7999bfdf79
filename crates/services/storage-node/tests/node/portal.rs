//! What a provider's portal shows of a domain and its accounts.

use std::time::Duration;

use admin_access::Authority;
use futures::TryStreamExt;
use mailstore::border::BorderError;
use mailstore::command::{Command, Subject};
use mailstore::domain::DomainCommand;
use mailstore::links::{Link, LinkChange, LinkKind};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{
    AccountPage, AccountSelector, Administration, NodeAdmin, NodeTenants, TenantAdministration,
};
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use simulation::log_in;
use topology::AdminRole;

use crate::customers::Site;
use crate::domains::domain;
use crate::support::{DEMO, PASSWORD, address, by_address, world};

const ORG: &str = "example.org";
const OTHER: &str = "other@example.net";

fn customer() -> Authority {
    Authority::Admin(AdminRole::DomainAdmin, [domain(ORG)].into())
}

async fn site() -> Site {
    let site = Site::new(1, 1).await;
    for user in [DEMO, OTHER] {
        site.world.add_account(user, PASSWORD).await.expect("an account");
    }
    site
}

/// Returns the aliases in the domain with their holders, and its removed accounts.
async fn links(ports: &impl TenantAdministration) -> Vec<String> {
    let aliases = ports.domain_aliases(&domain(ORG), None, None).await.expect("a list");
    let aliases = aliases.map_ok(|held| {
        format!("{} {:?}", held.address, held.holder.map(|holder| holder.address.to_string()))
    });
    let mut lines: Vec<_> = aliases.try_collect().await.expect("all");
    lines.sort();
    let removed = ports.domain_removed_accounts(&domain(ORG), AccountPage::default()).await.expect("a list");
    lines.extend(
        removed.map_ok(|info| info.account.address.to_string()).try_collect::<Vec<_>>().await.expect("all"),
    );
    lines
}

#[tokio::test(start_paused = true)]
async fn only_the_site_sees_a_holder_in_another_domain() {
    let site = site().await;
    for (user, alias) in
        [(DEMO, "a@example.org"), (OTHER, "b@example.org"), (DEMO, "c@example.net"), (DEMO, "d@example.org")]
    {
        site.router.alias_add(&by_address(user), address(alias)).await.expect("an alias");
    }
    site.router.alias_remove(&address("d@example.org")).await.expect("removed");
    let (own, foreign) = (r#"a@example.org Some("demo@example.org")"#, address("b@example.org"));
    assert_eq!(links(&site.router).await, [own, r#"b@example.org Some("other@example.net")"#]);
    let guard = site.guard(customer());
    assert_eq!(links(&guard).await, [own, "b@example.org None"]);
    assert_eq!(guard.address_show(&foreign).await.map(|held| (held.is_alias, held.holder)), Ok((true, None)));
    assert_eq!(guard.address_show(&address("c@example.net")).await, Err(StoreError::Unauthorized));
    assert_eq!(guard.address_show(&address("d@example.org")).await, Err(Rejection::NoSuchAddress.into()));
}

#[tokio::test(start_paused = true)]
async fn aliases_come_in_pages_without_gaps() {
    let (world, _) = world().await;
    let router = world.router();
    for number in 0..300 {
        router
            .alias_add(&by_address(DEMO), address(&format!("a{number}@example.org")))
            .await
            .expect("an alias");
    }
    let page = async |after, limit| {
        let aliases = router.domain_aliases(&domain(ORG), after, limit).await.expect("a list");
        aliases.map_ok(|held| held.address).try_collect::<Vec<_>>().await.expect("a page")
    };
    let (all, first) = (page(None, None).await, page(None, Some(7)).await);
    assert_eq!(all.len(), 300);
    assert_eq!([first.clone(), page(first.last().cloned(), None).await].concat(), all);
}

#[tokio::test(start_paused = true)]
async fn purge_needs_a_removal_and_ends_the_restore() {
    let site = site().await;
    let (router, demo) = (&site.router, by_address(DEMO));
    let id = AccountSelector::Id(router.account_show(&demo).await.expect("an account").account.id);
    assert_eq!(router.account_purge(&demo).await, Err(Rejection::AccountState.into()));
    router.account_remove(&demo, None).await.expect("removed");
    assert_eq!(links(router).await, [DEMO]);
    router.account_restore(&demo).await.expect("restored");
    assert_eq!(links(router).await, [""; 0]);

    router.account_remove(&demo, None).await.expect("removed");
    let (purged, restored) = tokio::join!(router.account_purge(&id), router.account_restore(&id));
    assert_ne!(purged.is_ok(), restored.is_ok(), "{purged:?}, {restored:?}");
    assert_eq!(router.address_show(&address(DEMO)).await.is_ok(), restored.is_ok());
    if restored.is_ok() {
        router.account_remove(&demo, None).await.expect("removed");
        router.account_purge(&demo).await.expect("purged");
    }
    assert_eq!(router.account_show(&id).await, Err(Rejection::NoSuchAccount.into()));
    site.world.add_account(DEMO, PASSWORD).await.expect("the address is free");
}

#[tokio::test(start_paused = true)]
async fn missing_and_stale_links_are_corrected() {
    let (world, _) = world().await;
    let (router, node, name) = (world.router(), &world.first_running().node, domain(ORG));
    let [kept, stale] = ["a@example.org", "b@example.org"].map(|alias| Link::Alias(address(alias)));
    router.alias_add(&by_address(DEMO), address("a@example.org")).await.expect("an alias");
    let damage =
        LinkChange { added: vec![stale], dropped: vec![kept.clone()], unchanged_since: Timestamp(u64::MAX) };
    node.propose(Subject::Domain(name.id()), None, Command::Domain(DomainCommand::ChangeLinks(damage)))
        .await
        .expect("changed");
    assert_eq!(links(&router).await, [""; 0]);
    tokio::time::sleep(Duration::from_mins(6)).await;
    router.link_all_accounts().await.expect("linked");
    router.drop_stale_links(&name).await.expect("dropped");
    assert_eq!(node.domain_links(&name, LinkKind::Alias, None, 9).await, Ok(vec![kept]));
}

#[tokio::test(start_paused = true)]
async fn customer_switches_on_only_what_a_customer_switched_off() {
    let site = site().await;
    let (guard, demo) = (site.guard(customer()), by_address(DEMO));
    let imap = Protocols::named(["imap"]).expect("a protocol");
    let (on, off) = (
        ProtocolSwitch { on: imap, off: Protocols::NONE },
        ProtocolSwitch { on: Protocols::NONE, off: imap },
    );
    let logs_in = async || log_in(&site.router, DEMO, PASSWORD).await.expect("a result").is_ok();
    guard.account_switch_protocols(&demo, off).await.expect("switched");
    assert!(!logs_in().await);
    guard.account_switch_protocols(&demo, on).await.expect("switched");
    assert!(logs_in().await);
    for ports in [&guard as &dyn Administration, &site.router, &guard] {
        ports.account_switch_protocols(&demo, off).await.expect("switched");
    }
    assert_eq!(guard.account_switch_protocols(&demo, on).await, Err(BorderError::ImposedBySite.into()));
    site.router.account_switch_protocols(&demo, on).await.expect("switched");
    assert!(logs_in().await);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_login_of_a_day_is_recorded() {
    let site = site().await;
    let last = async || site.router.account_show(&by_address(DEMO)).await.expect("an account").last_login;
    let entries = async || {
        let status = site.router.status().await.expect("a status");
        status.iter().flat_map(|node| &node.groups).map(|group| group.last_log_index).sum::<u64>()
    };
    log_in(&site.router, DEMO, "wrong").await.expect("a result").expect_err("a refusal");
    assert_eq!(last().await, None);
    site.world.session(DEMO, PASSWORD).await.expect("a login");
    let (first, before) = (last().await, entries().await);
    site.world.session(DEMO, PASSWORD).await.expect("a login");
    assert_eq!((first.is_some(), last().await, entries().await), (true, first, before));
    tokio::time::advance(Duration::from_hours(24)).await;
    site.world.session(DEMO, PASSWORD).await.expect("a login");
    assert!(last().await > first);
}
