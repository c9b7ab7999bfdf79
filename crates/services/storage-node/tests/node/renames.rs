//! Renames that are interrupted, or overlap other changes of the account's addresses.

use std::time::Duration;

use futures::future::join;
use mailstore::AccountId;
use mailstore::ports::{AccountSelector, Administration, TenantAdministration};
use tokio::time::{sleep, timeout};

use crate::customers::{Site, new_account};
use crate::delivery::resolve;
use crate::domains::domain;
use crate::support::{PASSWORD, address};

/// Longer than a rename takes, in steps that are shorter than each of its calls.
fn delays() -> impl Iterator<Item = (u64, Duration)> {
    (0..60).map(|round| (round, Duration::from_millis(2 * round)))
}

async fn add(site: &Site, user: &str) -> AccountId {
    site.router.account_add(new_account(user, PASSWORD)).await.expect("added")
}

/// Checks that, of these addresses, exactly the account's own and its aliases lead to it.
async fn assert_settled(site: &Site, account: AccountId, addresses: &[&String]) {
    let info = site.router.account_show(&AccountSelector::Id(account)).await.expect("shown");
    for text in addresses {
        let is_own = info.account.address == address(text) || info.aliases.contains(&address(text));
        assert_eq!(resolve(&site.router, text).await.is_ok(), is_own, "{text}: {info:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_rename_leaves_nothing_after_a_repeat_or_the_removal_of_a_domain() {
    let site = Site::new(1, 3).await;
    let (router, mut unsettled, mut finished) = (&site.router, 0, 0);
    for (round, delay) in delays() {
        let [old, new] = ["old", "new"].map(|name| format!("info@{name}{round}.example"));
        let account = add(&site, &old).await;
        let id = AccountSelector::Id(account);
        finished += u32::from(timeout(delay, router.account_rename(&id, address(&new), false)).await.is_ok());
        sleep(Duration::from_millis(100)).await;
        let info = router.account_show(&id).await.expect("shown");
        unsettled += u32::from(info.unsettled_address.is_some());
        if round % 2 == 0 {
            router.account_rename(&id, address(&new), false).await.expect("repeated");
        } else if let Some(stray) = info.unsettled_address {
            let name = domain(stray.as_str().trim_start_matches("info@"));
            if router.domain_remove(&name).await.is_err() {
                // The domain does not exist yet, or waits for the account that has just joined it.
                continue;
            }
        }
        assert_settled(&site, account, &[&old, &new]).await;
    }
    assert!(unsettled > 4 && finished > 0, "{unsettled} unsettled, {finished} finished");
}

#[tokio::test(start_paused = true)]
async fn overlapping_renames_leave_one_address() {
    let site = Site::new(1, 3).await;
    let mut refused = 0;
    for (round, delay) in delays() {
        let [old, one, other] = ["a", "b", "c"].map(|name| format!("u{round}@{name}.example"));
        let account = add(&site, &old).await;
        let rename = async |to: &str, delay| {
            sleep(delay).await;
            site.router.account_rename(&AccountSelector::Id(account), address(to), false).await
        };
        let (first, second) = join(rename(&one, Duration::ZERO), rename(&other, delay)).await;
        assert!(first.is_ok() || second.is_ok(), "{round}: {first:?}, {second:?}");
        refused += u32::from(first.is_err() || second.is_err());
        assert_settled(&site, account, &[&old, &one, &other]).await;
    }
    assert!(refused > 0);
    let domains = site.router.domain_list().await.expect("a list");
    let members: u64 = domains.iter().map(|domain| domain.accounts).sum();
    assert_eq!(members, delays().count() as u64);
}

#[tokio::test(start_paused = true)]
async fn alias_that_is_added_during_a_rename_stays_behind() {
    let site = Site::new(1, 3).await;
    for (round, delay) in delays().take(8) {
        let [old, alias, new] = ["u@a", "v@a", "u@b"].map(|name| format!("{round}{name}.example"));
        let account = add(&site, &old).await;
        let id = AccountSelector::Id(account);
        let later = async {
            sleep(delay).await;
            site.router.alias_add(&id, address(&alias)).await
        };
        let (renamed, added) = join(site.router.account_rename(&id, address(&new), false), later).await;
        assert_ne!(renamed.is_ok(), added.is_ok(), "{round}: {renamed:?}, {added:?}");
        assert_settled(&site, account, &[&old, &alias, &new]).await;
    }
}
