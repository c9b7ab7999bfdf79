//! The time of an account's last use, and the list of unused accounts.

use std::time::Duration;

use futures::TryStreamExt;
use mailstore::forwarding::Forward;
use mailstore::last_use::UseWatch;
use mailstore::ports::{AccountPage, Administration, ForwardingAdministration, TenantAdministration};
use mailstore::time::Timestamp;
use simulation::{World, WorldOptions, log_in};
use tokio::time::sleep;
use topology::{FeatureLevel, Topology};

use crate::customers::Site;
use crate::domains::domain;
use crate::members::{SUPPORT, shared_account};
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::support::{PASSWORD, by_address};
use crate::teams::{ANNA, BEN, targets};

const DAY: Duration = Duration::from_hours(24);
/// Longer than the pause of the job that records uses.
const ROUND: Duration = Duration::from_mins(2);

/// Returns the local parts of the accounts that have been unused for some days, or the refusal.
async fn unused(site: &Site, days: u16) -> Result<Vec<String>, String> {
    let known = site.router.topology().expect("a client").known();
    known.learn(Topology::clone(&site.world.topology().expect("a topology")));
    let watch = site.router.use_watch().await.map_err(|error| error.to_string())?;
    let period = watch.last_days(days).map_err(|error| error.to_string())?;
    let name = domain("example.org");
    let accounts = site.router.domain_accounts(&name, AccountPage::default()).await;
    let accounts: Vec<_> = accounts.expect("a list").try_collect().await.expect("accounts");
    let unused = accounts.iter().filter(|info| period.is_unused(info));
    let mut names: Vec<_> = unused.map(|info| info.account.address.local_part().to_owned()).collect();
    names.sort();
    Ok(names)
}

async fn site() -> Site {
    let site = Site::new(1, 1).await;
    for user in [ANNA, BEN] {
        site.world.add_account(user, PASSWORD).await.expect("an account");
    }
    site.world.start_proxy(PROXY);
    site
}

#[tokio::test(start_paused = true)]
async fn login_and_access_of_a_member_are_uses() {
    let site = site().await;
    let work = async {
        let added = site.router.shared_account_add(shared_account(SUPPORT, &[ANNA]));
        added.await.expect("an account");
        assert_eq!(unused(&site, 1).await.expect("a list"), [""; 0], "they are new");
        site.world.skip(DAY * 40);
        sleep(ROUND).await;
        assert_eq!(unused(&site, 30).await.expect("a list"), ["anna", "ben", "support"]);
        let mut anna = ImapClient::log_in(&site.world, ANNA).await;
        assert_eq!(unused(&site, 30).await.expect("a list"), ["ben", "support"]);
        anna.ok(&format!("SELECT \"Other Users/{SUPPORT}/INBOX\"")).await;
        sleep(ROUND).await;
        assert_eq!(unused(&site, 30).await.expect("a list"), ["ben"]);

        let shown = async || site.router.account_show(&by_address(SUPPORT)).await.expect("the account");
        let first = shown().await;
        assert_eq!(first.last_login, None);
        anna.ok(&format!("STATUS \"Other Users/{SUPPORT}/INBOX\" (MESSAGES)")).await;
        sleep(ROUND).await;
        assert_eq!(shown().await.last_use, first.last_use, "one write a day");
    };
    site.world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn open_session_is_a_use() {
    let site = site().await;
    let work = async {
        for user in [ANNA, BEN] {
            log_in(&site.router, user, PASSWORD).await.expect("a response").expect("a login");
        }
        // Those sessions have no proxy, and expire. The next login comes too early to be recorded.
        sleep(ROUND * 2).await;
        site.world.skip(DAY - ROUND * 3);
        let mut anna = ImapClient::log_in(&site.world, ANNA).await;
        sleep(ROUND * 5).await;
        anna.ok("LOGOUT").await;
        for (user, is_renewed) in [(ANNA, true), (BEN, false)] {
            let info = site.router.account_show(&by_address(user)).await.expect("the account");
            assert_eq!(info.last_use > info.last_login, is_renewed, "{user}");
        }
        site.world.skip(DAY * 40);
        assert_eq!(unused(&site, 38).await.expect("a list"), ["anna", "ben"]);
        assert_eq!(unused(&site, 39).await.expect("a list"), ["ben"], "a record can be a day old");
    };
    site.world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn restored_account_is_not_unused() {
    let site = site().await;
    let work = async {
        let anna = by_address(ANNA);
        let removed = site.router.account_remove(&anna, Some(DAY * 60)).await;
        removed.expect("removed");
        site.world.skip(DAY * 40);
        site.router.account_restore(&anna).await.expect("restored");
        let refused = site.router.account_restore(&by_address(BEN)).await;
        refused.expect_err("it is not removed");
        assert_eq!(unused(&site, 30).await.expect("a list"), ["ben"]);
        site.world.skip(DAY * 32);
        assert_eq!(unused(&site, 30).await.expect("a list"), ["anna", "ben"]);
    };
    site.world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn cluster_that_began_at_an_earlier_level_is_watched_from_its_upgrade() {
    let mut world = World::new(&WorldOptions { has_topology: true, ..WorldOptions::single(1) });
    world.machine_mut("node-1").options.feature_level = FeatureLevel(FeatureLevel::FLOOR.0 - 1);
    let before = world.router().now();
    world.boot_all().await.expect("the node boots");
    sleep(ROUND).await;
    let topology = world.topology().expect("a topology");
    assert_eq!(topology.feature_level, FeatureLevel::FLOOR);
    let since = topology.use_watched_since().expect("a time");
    assert!((before..=world.router().now()).contains(&since));
}

#[test]
fn period_must_have_been_watched() {
    let since = Timestamp(1_700_000_000_000);
    let after = |time| UseWatch { since, now: since.after(time) }.last_days(30);
    let refusal = after(DAY * 30 - ROUND).expect_err("a refusal").to_string();
    assert!(refusal.contains("only 29 days"), "{refusal}");
    assert!(after(DAY * 30).is_ok());
}

#[tokio::test(start_paused = true)]
async fn account_that_only_forwards_is_not_unused() {
    let site = site().await;
    let work = async {
        sleep(ROUND).await;
        let forward = Forward { targets: targets(&[BEN]), keeps_copy: false };
        site.router.forward_set(&by_address(ANNA), forward).await.expect("a forward");
        site.world.skip(DAY * 40);
        sleep(ROUND).await;
        assert_eq!(unused(&site, 30).await.expect("a list"), ["ben"]);
    };
    site.world.with_maintenance(Box::pin(work)).await;
}
