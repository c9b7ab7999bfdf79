//! The settings of domains, and grants to them.

use futures::TryStreamExt;
use mailstore::domain::{DomainChange, DomainSettings};
use mailstore::forwarding::TargetChange;
use mailstore::ports::{AclChange, Administration, ForwardingAdministration, TenantAdministration};
use mailstore::rights::Rights;
use mailstore::target::TargetList;
use mailstore::undelete::PointInTime;
use topology::{Epoch, Topology};

use super::{RestoreRequest, Site, account, all_accounts};
use crate::domains::{configure, domain};
use crate::support::{DEMO, PASSWORD, address, by_address, inbox};
use crate::teams::{OUTSIDE, targets};

/// Stands in for the leader of the topology, which these sites do not run.
pub(super) fn mark_indexed(site: &Site) {
    let known = site.world.first_running().replicas.topology_cache();
    let topology = Topology::clone(&known.get().expect("a topology"));
    known.learn(Topology {
        epoch: Epoch(2),
        has_domain_index: true,
        has_domain_links: true,
        api_tokens: Default::default(),
        bucket_claim: Default::default(),
        takeover: Default::default(),
        is_rolled_back: false,
        backup: Default::default(),
        sites: Default::default(),
        ..topology
    });
}

#[tokio::test(start_paused = true)]
async fn domains_return_with_their_settings_unless_configured_since() {
    let old = Site::new().await;
    mark_indexed(&old);
    let router = old.world.router();
    old.add(DEMO, &["INBOX"]).await;
    let grant = AclChange {
        mailbox: inbox(),
        to: Some(address("*@example.org")),
        rights: Some(Rights::READ),
        denied: None,
    };
    router.acl_set(&by_address(DEMO), grant).await.expect("granted");
    let alias = DomainSettings { alias_of: Some(domain("example.org")), ..DomainSettings::default() };
    for name in ["example.net", "example.com"] {
        router.domain_add(&domain(name), alias.clone()).await.expect("added");
    }
    configure(&router, "example.org", |settings| settings.accounts_max = Some(0)).await.expect("changed");
    let new = old.replace().await;
    mark_indexed(&new);
    // These changes are only in the log.
    configure(&router, "example.org", |settings| settings.is_suspended = true).await.expect("changed");
    router.domain_remove(&domain("example.com")).await.expect("removed");
    router.domain_add(&domain("example.edu"), alias).await.expect("added");
    old.back_up().await;

    assert_eq!(new.stored_by(all_accounts()).await, 1);
    let summary = async |site: &Site| {
        let router = site.world.router();
        let domains = router.domain_list().await.expect("a list").into_iter();
        let info = router.account_show(&by_address(DEMO)).await.expect("an account");
        let domains: Vec<_> = domains.map(|domain| (domain.name, domain.settings, domain.accounts)).collect();
        (domains, info.is_suspended_by_domain, router.acl_list(&by_address(DEMO)).await)
    };
    assert_eq!(summary(&new).await, summary(&old).await);
    let reset = DomainChange::of_all(domain("example.org"), DomainSettings::default());
    let steps = new.world.router().domain_set(reset).await.expect("changed");
    steps.try_collect::<Vec<_>>().await.expect("applied");
    new.stored_by(all_accounts()).await;
    new.session(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn restore_brings_nothing_into_the_domain_of_the_next_customer() {
    const INFO: &str = "info@acme.example";
    let site = Site::new().await;
    mark_indexed(&site);
    let router = site.world.router();
    site.add(DEMO, &["INBOX"]).await;
    site.add(INFO, &["INBOX"]).await;
    for alias in ["*@acme.example", "office@example.org"] {
        router.alias_add(&by_address(DEMO), address(alias)).await.expect("added");
    }
    site.back_up().await;
    let at = Some(PointInTime::At(replicas::Environment::now(&*site.world.clock())));
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    site.purge(DEMO).await;
    site.purge(INFO).await;
    let acme = domain("acme.example");
    router.domain_remove(&acme).await.expect("removed");
    router.domain_add(&acme, DomainSettings::default()).await.expect("added");

    let refused = site.restore(RestoreRequest { at, ..account(INFO) }).await;
    assert!(format!("{refused:?}").contains("another customer"), "{refused:?}");
    let steps = site.restore(RestoreRequest { at, ..account(DEMO) }).await;
    assert!(format!("{steps:?}").contains("alias *@acme.example: left out"), "{steps:?}");
    let aliases = router.account_show(&by_address(DEMO)).await.expect("restored").aliases;
    assert_eq!(aliases, [address("office@example.org")].into());
}

#[tokio::test(start_paused = true)]
async fn team_addresses_return_with_their_targets() {
    let old = Site::new().await;
    mark_indexed(&old);
    old.add(DEMO, &["INBOX"]).await;
    let (router, info) = (old.world.router(), "info@example.org");
    router.team_add(address(info), targets(&[DEMO])).await.expect("a team");
    let new = old.replace().await;
    mark_indexed(&new);
    // This change is only in the log.
    router
        .team_change(
            &by_address(info),
            TargetChange { added: targets(&[OUTSIDE]), ..TargetChange::default() },
        )
        .await
        .expect("changed");
    old.back_up().await;

    assert_eq!(new.stored_by(all_accounts()).await, 1);
    let team = new.world.router().account_show(&by_address(info)).await.expect("a team");
    assert_eq!(TargetList::from(&team.forwarding.forward.targets).targets, [OUTSIDE, DEMO]);
    assert!(new.world.session(info, PASSWORD).await.is_err());
}
