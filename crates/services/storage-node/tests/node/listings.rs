//! Listings of the whole site, while slots move.

use futures::{StreamExt, TryStreamExt};
use mailstore::ports::{Administration, TenantAdministration};
use mailstore::{AccountId, GroupId};
use simulation::{World, WorldOptions};
use topology::Command;

use crate::cluster_fixture::ClusterFixture;
use crate::domains::domain;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address};

async fn site() -> (ClusterFixture, Vec<AccountId>) {
    let mut world = World::new(&WorldOptions {
        machines: 3,
        groups: 2,
        has_topology: true,
        has_slot_blocks: true,
        ..WorldOptions::single(1)
    });
    world.boot_all().await.expect("the nodes boot");
    let mut accounts = Vec::new();
    for number in 0..12 {
        let added = world.add_account(&format!("user@{number}.example"), PASSWORD).await;
        accounts.push(added.expect("an account"));
    }
    accounts.sort();
    let fixture = ClusterFixture { world, written: Vec::new() };
    fixture.at_rest().await;
    (fixture, accounts)
}

/// Begins to move each account, with its slot, to the other group.
async fn swap(fixture: &ClusterFixture, accounts: &[AccountId]) {
    let before = fixture.topology();
    for (from, to) in [(GroupId(1), GroupId(2)), (GroupId(2), GroupId(1))] {
        let slots = accounts.iter().map(|account| account.slot());
        let slots = slots.filter(|slot| before.slots.group_of(*slot) == from).collect();
        assert_eq!(fixture.submit(&Command::BeginSlotMove { slots, to }, false).await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn accounts_that_move_during_a_listing_appear_once() {
    let (fixture, accounts) = site().await;
    let router = fixture.world.router();
    let mut listing = router.account_list().await.expect("a listing");
    let first = listing.next().await;
    swap(&fixture, &accounts).await;
    fixture.at_rest().await;
    let listed = futures::stream::iter(first).chain(listing).map_ok(|info| info.account.id);
    let mut listed: Vec<_> = listed.try_collect().await.expect("no failure");
    listed.sort();
    assert_eq!(listed, accounts);
}

#[tokio::test(start_paused = true)]
async fn listings_are_complete_at_each_step_of_a_move() {
    let (fixture, accounts) = site().await;
    let router = fixture.world.router();
    until("a topology", async || router.topology()?.known().get()).await;
    swap(&fixture, &accounts).await;
    let mut listings = 0;
    while !fixture.topology().moves.is_empty() {
        assert_eq!(
            router.accounts_and_teams().try_collect::<Vec<_>>().await.map(|all| all.len()),
            Ok(accounts.len())
        );
        assert_eq!(router.domain_list().await.map(|all| all.len()), Ok(accounts.len()));
        listings += 1;
    }
    assert!(listings > 1, "{listings}");
}

#[tokio::test(start_paused = true)]
async fn domain_that_is_removed_at_any_step_of_a_move_leaves_no_alias_behind() {
    for delay in (0..400).step_by(50) {
        let (fixture, accounts) = site().await;
        let router = fixture.world.router();
        let removed = fixture.world.add_account("user@gone.example", PASSWORD).await;
        let alias = address("alias@gone.example");
        let owner = mailstore::ports::AccountSelector::Id(accounts[0]);
        router.alias_add(&owner, alias.clone()).await.expect("added");
        removed.expect("an account");
        router.account_remove(&by_address("user@gone.example"), None).await.expect("removed");

        swap(&fixture, &accounts).await;
        tokio::time::sleep(std::time::Duration::from_millis(delay)).await;
        assert_eq!(router.domain_remove(&domain("gone.example")).await, Ok(()), "after {delay} ms");
        assert!(router.account_show(&owner).await.expect("an account").aliases.is_empty());
    }
}
