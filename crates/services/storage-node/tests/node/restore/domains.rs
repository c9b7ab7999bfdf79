//! The settings of domains, and grants to them.

use futures::TryStreamExt;
use mailstore::domain::{DomainChange, DomainSettings};
use mailstore::ports::{AclChange, Administration, TenantAdministration};
use mailstore::rights::Rights;
use topology::{Epoch, Topology};

use super::{Site, all_accounts};
use crate::domains::{configure, domain};
use crate::support::{DEMO, address, by_address, inbox};

/// Stands in for the leader of the topology, which these sites do not run.
pub(super) fn mark_indexed(site: &Site) {
    let known = site.world.first_running().replicas.topology_cache();
    let topology = Topology::clone(&known.get().expect("a topology"));
    known.learn(Topology {
        epoch: Epoch(2),
        has_domain_index: true,
        api_tokens: Default::default(),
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
    let alias = DomainSettings {
        alias_of: Some(domain("example.org")),
        ..DomainSettings::default()
    };
    for name in ["example.net", "example.com"] {
        router
            .domain_add(&domain(name), alias.clone())
            .await
            .expect("added");
    }
    configure(&router, "example.org", |settings| settings.accounts_max = Some(0))
        .await
        .expect("changed");
    let new = old.replace().await;
    mark_indexed(&new);
    // These changes are only in the log.
    configure(&router, "example.org", |settings| settings.is_suspended = true)
        .await
        .expect("changed");
    router
        .domain_remove(&domain("example.com"))
        .await
        .expect("removed");
    router
        .domain_add(&domain("example.edu"), alias)
        .await
        .expect("added");
    old.back_up().await;

    assert_eq!(new.stored_by(all_accounts()).await, 1);
    let summary = async |site: &Site| {
        let router = site.world.router();
        let domains = router.domain_list().await.expect("a list").into_iter();
        let info = router.account_show(&by_address(DEMO)).await.expect("an account");
        let domains: Vec<_> = domains
            .map(|domain| (domain.name, domain.settings, domain.accounts))
            .collect();
        (
            domains,
            info.is_suspended_by_domain,
            router.acl_list(&by_address(DEMO)).await,
        )
    };
    assert_eq!(summary(&new).await, summary(&old).await);
    let reset = DomainChange::of_all(domain("example.org"), DomainSettings::default());
    let steps = new.world.router().domain_set(reset).await.expect("changed");
    steps.try_collect::<Vec<_>>().await.expect("applied");
    new.stored_by(all_accounts()).await;
    new.session(DEMO).await;
}
