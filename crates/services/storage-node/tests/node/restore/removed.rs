//! Removed accounts return as removed, or are named.

use std::time::Duration;

use futures::StreamExt;
use mailstore::AccountId;
use mailstore::account::{AccountState, Restoration};
use mailstore::command::{AccountCommand, Command};
use mailstore::domain::DomainSettings;
use mailstore::ports::backup::{Backups, RestoreRequest};
use mailstore::ports::{AccountSelector, Administration, TenantAdministration};

use super::domains::mark_indexed;
use super::history::grant;
use super::{DAY, Site, account_to, all_accounts};
use crate::domains::domain;
use crate::support::{DEMO, PASSWORD, address, by_address, inbox};

const GONE: &str = "gone@example.org";
const CUSTOMER: &str = "boss@acme.example";

async fn remove(site: &Site, address: &str, retention: Duration) -> AccountState {
    let router = site.world.router();
    let removed = router.account_remove(&by_address(address), Some(retention)).await;
    AccountState::Removed { purge_after: removed.expect("removed") }
}

async fn state(site: &Site, id: AccountId) -> Option<(AccountState, bool)> {
    let account = site.account(id).await?;
    Some((account.state, account.is_being_restored()))
}

async fn domain_sizes(site: &Site) -> Vec<(String, u64)> {
    let domains = site.world.router().domain_list().await.expect("a list");
    let size = |domain: mailstore::domain::Domain| (domain.name.to_string(), domain.accounts);
    domains.into_iter().map(size).collect()
}

#[tokio::test(start_paused = true)]
async fn removed_account_returns_as_removed_and_can_be_brought_back() {
    const ALIAS: &str = "alias@example.org";
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let id = old.add(GONE, &["INBOX", "Sent"]).await;
    let (router, gone) = (old.world.router(), AccountSelector::Id(id));
    let mut owner = old.session(DEMO).await;
    owner.mailbox(grant(inbox(), id, GONE)).await.expect("granted");
    router.alias_add(&gone, address(ALIAS)).await.expect("an alias");
    router.account_suspend(&gone, true).await.expect("suspended");
    let removed = remove(&old, GONE, DAY).await;
    let site = old.replace().await;
    mark_indexed(&site);

    let dry_run = RestoreRequest { is_dry_run: true, ..all_accounts() };
    assert_eq!((site.stored_by(dry_run).await, site.account(id).await), (2, None));
    let stored = tokio::join!(site.stored_by(all_accounts()), site.stored_by(all_accounts()));
    assert_eq!(stored.0 + stored.1, 2);
    assert_eq!(state(&site, id).await, Some((removed, false)));
    assert!(site.world.session(GONE, PASSWORD).await.is_err());
    assert_eq!(domain_sizes(&site).await, [("example.org".to_owned(), 1)]);
    assert_eq!(site.restore(all_accounts()).await, Ok(Vec::new()));

    let new_router = site.world.router();
    new_router.account_restore(&gone).await.expect("brought back");
    assert_eq!(site.restore(all_accounts()).await, Ok(Vec::new()));
    assert_eq!(state(&site, id).await, Some((AccountState::Suspended, false)));
    assert_eq!(site.places(GONE).await, ["INBOX", "Sent"]);
    assert_eq!(site.holder(ALIAS).await, Some(id));
    let shared = by_address(DEMO);
    assert_eq!(new_router.acl_list(&shared).await.map(|entries| entries.len()), Ok(1));
}

#[tokio::test(start_paused = true)]
async fn interrupted_restore_never_serves_a_removed_account() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let id = old.add(GONE, &["INBOX"]).await;
    let removed = remove(&old, GONE, DAY).await;
    old.back_up().await;
    for steps in 1..8 {
        let site = Site::start(2, old.directory.clone()).await;
        let interrupted = site.backups.restore(all_accounts()).await.expect("started");
        interrupted.take(steps).count().await;
        assert!(site.world.session(GONE, PASSWORD).await.is_err(), "{steps}");
        site.stored_by(all_accounts()).await;
        assert_eq!(state(&site, id).await, Some((removed, false)), "{steps}");
        assert_eq!(site.places(GONE).await, ["INBOX"], "{steps}");
    }

    // An interruption right after the removal leaves this state.
    let site = Site::start(2, old.directory.clone()).await;
    site.stored_by(all_accounts()).await;
    for partial_at in [None, Some(1)] {
        let unfinished =
            AccountCommand::SetRestoration(Restoration { of: Some(id), is_complete: false, partial_at });
        let router = site.world.router();
        router.restore_part(id, Command::Account(unfinished)).await.expect("set");
        let steps = site.restore(all_accounts()).await.expect("restored");
        assert_eq!(steps[0].failures.is_empty(), partial_at.is_none(), "{steps:?}");
        assert_eq!(state(&site, id).await, Some((removed, false)));
    }
}

#[tokio::test(start_paused = true)]
async fn removed_account_brings_back_no_domain_and_joins_no_later_customer() {
    for is_reused in [false, true] {
        let old = Site::new().await;
        mark_indexed(&old);
        old.add(DEMO, &[]).await;
        let id = old.add(CUSTOMER, &["INBOX"]).await;
        remove(&old, CUSTOMER, DAY).await;
        let (router, name) = (old.world.router(), domain("acme.example"));
        if is_reused {
            router.domain_remove(&name).await.expect("removed");
            router.domain_add(&name, DomainSettings::default()).await.expect("added");
        }
        let site = old.replace().await;
        mark_indexed(&site);

        let steps = site.restore(all_accounts()).await.expect("restored");
        let named = steps.iter().find(|step| step.failures.concat().contains(&format!("{id} --to")));
        assert_eq!(named.map(|step| step.skipped), Some(1), "{steps:?}");
        assert_eq!((site.account(id).await, site.holder(CUSTOMER).await), (None, None));
        assert_eq!(domain_sizes(&site).await.len(), 1 + usize::from(is_reused));
        assert_eq!(old.restore(all_accounts()).await, Ok(Vec::new()), "nothing is missing");

        assert_eq!(site.stored_by(account_to(AccountSelector::Id(id), Some(GONE))).await, 1);
        assert_eq!(site.stored_by(all_accounts()).await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn removed_account_past_its_retention_is_only_noted() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let id = old.add(GONE, &["INBOX"]).await;
    remove(&old, GONE, Duration::from_secs(10)).await;
    let site = old.replace().await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    let steps = site.restore(all_accounts()).await.expect("restored");
    assert!(
        steps.iter().all(|step| step.failures.is_empty() && step.skipped + step.refused == 0),
        "{steps:?}"
    );
    assert!(steps.iter().any(|step| step.notes.concat().contains(&id.to_string())), "{steps:?}");
    assert_eq!(site.account(id).await, None);
}
