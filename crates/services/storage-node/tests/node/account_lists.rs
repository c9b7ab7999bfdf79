//! The ordered lists of a domain's accounts. `customer_model` checks the index of addresses through random changes.

use std::time::Duration;

use futures::TryStreamExt;
use mailstore::account_lists::{ListOrder, ListQuery, Ranking, SMALL_DOMAIN_ACCOUNTS_MAX};
use mailstore::command::{Command, Subject};
use mailstore::domain::{DomainCommand, DomainIndexChange, DomainIndexCheck, DomainIndexEntry};
use mailstore::ports::{AccountLists, AccountPage, Administration, TenantAdministration};
use simulation::{World, WorldOptions};

use crate::domains::{domain, propose};
use crate::filtering::deliver_to;
use crate::support::{PASSWORD, by_address, mail, messages_at_most};

const ORG: &str = "example.org";

/// Returns the addresses of a list, read in pages of `limit`; `None` if it is not ready.
pub(crate) async fn listed(
    lists: &impl AccountLists,
    name: &str,
    order: ListOrder,
    limit: u16,
) -> Option<Vec<String>> {
    let mut query = ListQuery { order, after: None, limit, may_be_partial: false };
    let mut addresses = Vec::new();
    loop {
        let page = lists.account_page(&domain(name), &query).await.expect("a page")?;
        addresses.extend(page.accounts.iter().map(|info| info.account.address.to_string()));
        query.after = page.next;
        if query.after.is_none() {
            return Some(addresses);
        }
    }
}

fn beginning(prefix: &str) -> ListOrder {
    ListOrder::Address(prefix.to_owned())
}

/// Returns a node whose index of accounts has no addresses, as an earlier version left it, and the accounts in order.
/// Two have mail, and two are suspended.
async fn large_domain() -> (World, Vec<String>) {
    let mut world = World::new(&WorldOptions { groups: 3, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the node boots");
    let users =
        Vec::from_iter((0..SMALL_DOMAIN_ACCOUNTS_MAX + 20).map(|number| format!("user{number:03}@{ORG}")));
    for user in users.iter().rev() {
        world.add_account(user, PASSWORD).await.expect("added");
    }
    let router = world.router();
    for (number, user) in (1..).zip([&users[3], &users[3], &users[7]]) {
        deliver_to(&world, user, number, &mail("News", "text")).await;
    }
    let limits = messages_at_most(1).into();
    router.account_set_limits(&by_address(&users[7]), limits).await.expect("set");
    for user in &users[10..12] {
        router.account_suspend(&by_address(user), true).await.expect("suspended");
    }
    let accounts = router.domain_accounts(&domain(ORG), AccountPage::default()).await.expect("a list");
    let members = accounts.map_ok(|info| DomainIndexEntry {
        name: None,
        ..DomainIndexEntry::of(&info.account).expect("a member").1
    });
    let unnamed = DomainIndexChange {
        name: domain(ORG),
        admitted: members.try_collect().await.expect("all accounts"),
        released: Vec::new(),
        check: DomainIndexCheck::Nothing,
    };
    propose(&world, Subject::Domain(domain(ORG).id()), Command::Domain(DomainCommand::ChangeIndex(unnamed)))
        .await;
    (world, users)
}

#[tokio::test(start_paused = true)]
async fn large_domain_of_an_earlier_version_gets_its_lists_after_the_upgrade() {
    let (world, users) = large_domain().await;
    let router = world.router();
    assert_eq!(listed(&router, ORG, beginning(""), 50).await, None);
    assert_eq!(router.domain_summary(&domain(ORG)).await, Ok(None));

    let later = format!("user@{ORG}");
    world.add_account(&later, PASSWORD).await.expect("added");
    assert_eq!(listed(&router, ORG, beginning(""), 50).await, None, "a part must not look like the whole");
    world.with_maintenance(Box::pin(tokio::time::sleep(Duration::from_mins(11)))).await;

    let all = [&[later][..], &users].concat();
    assert_eq!(listed(&router, ORG, beginning(""), 50).await, Some(all));
    assert_eq!(listed(&router, ORG, beginning("user01"), 3).await.as_deref(), Some(&users[10..20]));
    let containing = ListOrder::Containing(vec!["19".to_owned(), "ser".to_owned()]);
    assert_eq!(listed(&router, ORG, containing, 1).await, Some(vec![users[19].clone(), users[119].clone()]));
    let survey = router.domain_summary(&domain(ORG)).await.expect("read").expect("a survey");
    assert_eq!(
        (survey.accounts, survey.messages, survey.fullest.count, survey.suspended.count),
        (121, 3, 1, 2)
    );
    let ranked = async |ranking| listed(&router, ORG, ListOrder::Ranked(ranking), 1).await.expect("a list");
    assert_eq!(ranked(Ranking::Fullest).await, [users[7].as_str(), &users[3]]);
    router.account_suspend(&by_address(&users[10]), false).await.expect("resumed");
    assert_eq!(ranked(Ranking::Suspended).await, users[11..12]);
    let by_id = router.domain_accounts(&domain(ORG), AccountPage::default()).await.expect("a list");
    assert_eq!(by_id.try_collect::<Vec<_>>().await.expect("all").len(), 121);
}
