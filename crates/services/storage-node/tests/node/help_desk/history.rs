//! The history of an account.

use std::time::Duration;

use admin_access::Authority;
use consensus::CallCost;
use mailstore::command::Subject;
use mailstore::ports::{AccountSelector, Administration, SupportAdministration};
use mailstore::support::{History, HistoryItem, HistoryKind, HistoryQuery, Party, Ring};
use mailstore::{GroupId, StoreError};
use mailstore_engine::rows::{ReadRows, is_of_history};
use replicas::Replication;
use simulation::log_in;
use topology::{AdminRole, Command};

use super::{run, site};
use crate::customers::Site;
use crate::filtering::{activate_as, deliver_to};
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address, leader_of, mail};
use crate::teams::{ANNA, BEN, HOUR, Office};

async fn history(caller: &impl SupportAdministration) -> Result<History, StoreError> {
    caller.account_history(&by_address(ANNA), &HistoryQuery::default()).await
}

fn newest(history: &History, kind: HistoryKind) -> &HistoryItem {
    history.items.iter().find(|item| item.kind() == kind).ok_or((kind, history)).expect("such an item")
}

/// A rule discards one message, and a phone moves and deletes another.
async fn eventful_site(machines: usize) -> Site {
    let (site, mut phone) = site(1, machines).await;
    let mut session = site.world.session(ANNA, PASSWORD).await.expect("a login");
    activate_as(&mut session, "rules", "if header :is \"subject\" \"Offer\" {\n discard;\n}").await;
    assert!(log_in(&site.router, ANNA, "wrong").await.expect("an answer").is_err());
    for (number, subject) in [(1, "Offer"), (2, "Invoice")] {
        deliver_to(&site.world, ANNA, number, &mail(subject, "text")).await;
    }
    run(&mut phone, r#"ID ("name" "Phone"); CREATE Old; SELECT INBOX; MOVE 1 Old; SELECT Old; STORE 1 FLAGS \Deleted; EXPUNGE"#).await;
    site
}

#[tokio::test(start_paused = true)]
async fn has_a_login_under_an_alias_with_its_reason() {
    let (site, _phone) = site(1, 3).await;
    for alias in ["sales@example.org", "info@example.org", "shop@example.org"] {
        site.router.alias_add(&by_address(ANNA), address(alias)).await.expect("added");
        assert!(log_in(&site.router, alias, PASSWORD).await.expect("an answer").is_err());
    }
    let all = history(&site.router).await.expect("a history");
    let failed = newest(&all, HistoryKind::LoginFailed);
    assert_eq!((failed.count, failed.detail.as_str()), (3, "an alias is no login name"));
}

#[tokio::test(start_paused = true)]
async fn names_the_rule_and_the_device() {
    let site = eventful_site(1).await;
    let all = history(&site.router).await.expect("a history");
    let discarded = newest(&all, HistoryKind::Discarded);
    assert_eq!((discarded.script.as_str(), discarded.line), ("rules", 2));
    assert_eq!(newest(&all, HistoryKind::Delivered).mailbox, "INBOX");
    assert_eq!(newest(&all, HistoryKind::Moved).to_mailbox, "Old");
    assert_eq!(newest(&all, HistoryKind::LoginFailed).count, 1);
    let device = newest(&all, HistoryKind::Expunged).actor.clone().expect("an actor");
    assert_eq!(
        (device.party(), device.protocol.as_str(), device.program.as_str()),
        (Party::Owner, "imap", "Phone")
    );

    let (mut query, mut paged) = (HistoryQuery { limit: 2, ..HistoryQuery::default() }, Vec::new());
    while paged.is_empty() || query.after.is_some() {
        let page = site.router.account_history(&by_address(ANNA), &query).await.expect("a page");
        paged.extend(page.items);
        query.after = page.next;
    }
    assert_eq!(paged, all.items);
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_and_the_site_see_senders() {
    let site = eventful_site(1).await;
    let owner = async |user| {
        site.guard(Authority::Owner(site.router.select(&by_address(user)).await.expect("an account")))
    };
    for (guard, expected) in [
        (site.guard(Authority::SITE_ADMIN), Ok(true)),
        (site.admin(AdminRole::HelpDesk, &[]), Ok(false)),
        (site.admin(AdminRole::DomainAdmin, &["example.org"]), Ok(false)),
        (site.admin(AdminRole::DomainAdmin, &["example.net"]), Err(StoreError::Unauthorized)),
        (owner(ANNA).await, Ok(true)),
        (owner(BEN).await, Err(StoreError::Unauthorized)),
    ] {
        let id = site.router.select(&by_address(ANNA)).await.expect("an account");
        let seen = guard.account_history(&AccountSelector::Id(id), &HistoryQuery::default()).await;
        assert!(!format!("{seen:?}").contains("Invoice"));
        assert_eq!(seen.map(|seen| seen.items.iter().any(|item| !item.sender.is_empty())), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn survives_a_slot_move_and_a_failover() {
    let mut site = eventful_site(3).await;
    let before = history(&site.router).await.expect("a history");
    let slot = site.router.account_show(&by_address(ANNA)).await.expect("an account").account.id.slot();
    let group = || {
        site.world.topology().filter(|known| known.moves.is_empty()).map(|known| known.slots.group_of(slot))
    };
    let to = GroupId(1 + group().expect("a group").0 % 3);
    let begin = Command::BeginSlotMove { slots: [slot].into_iter().collect(), to };
    until("the move begins", async || site.world.administrator().submit(&begin).await.ok()?.ok()).await;
    until("the move ends", async || group().filter(|group| *group == to)).await;
    site.world.cut_power(&leader_of(&site.world, to).expect("a leader")).await;

    let after = until("a new leader", async || history(&site.router).await.ok()).await;
    assert_eq!((after.items, after.changes_since), (before.items, before.changes_since));
    assert!(after.logins_since > before.logins_since, "the old leader may have counted more");
}

#[tokio::test(start_paused = true)]
async fn flood_erases_only_its_own_sort() {
    let (site, mut client) = site(1, 1).await;
    deliver_to(&site.world, ANNA, 1, &mail("Invoice", "text")).await;
    let before = history(&site.router).await.expect("a history");
    client.ok("CREATE 0").await;
    for number in 0..Ring::Changes.capacity() {
        client.ok(&format!("RENAME {number} {}", number + 1)).await;
    }
    let after = history(&site.router).await.expect("a history");
    let changes = after.items.iter().filter(|item| item.kind().ring() == Some(Ring::Changes));
    assert_eq!(changes.count() as u64, Ring::Changes.capacity());
    assert!(after.changes_since > before.changes_since && after.arrivals_since == before.arrivals_since);
    assert_eq!(newest(&after, HistoryKind::Delivered), newest(&before, HistoryKind::Delivered));
}

#[tokio::test(start_paused = true)]
async fn is_erased_after_its_retention_or_when_switched_off() {
    for retention in [HOUR, Duration::ZERO] {
        let mut office = Office::new().await;
        office.send("A", &[ANNA]).await;
        let restart = async |office: &mut Office, retention| {
            office.world.stop("node-1").await.expect("stopped");
            office.world.machine_mut("node-1").options.node.policy.history = Some(retention);
            office.world.boot_all().await.expect("the node boots");
            office.router = office.world.router();
        };
        restart(&mut office, retention).await;
        assert_eq!(history(&office.router).await.is_err(), retention.is_zero());
        tokio::time::advance(HOUR * 26).await;
        office.world.first_running().node.expire_messages().await.expect("a scan");
        restart(&mut office, HOUR * 1000).await;
        assert_eq!(history(&office.router).await.expect("a history").items, []);
    }
}

/// Two weeks with ten deliveries a day.
#[tokio::test(start_paused = true)]
async fn ordinary_account_needs_under_20_kilobytes() {
    let site = eventful_site(1).await;
    for number in 3..=140 {
        deliver_to(&site.world, ANNA, number, &mail(&number.to_string(), "text")).await;
    }
    let (answer, answered) = tokio::sync::oneshot::channel();
    let measure = Box::new(move |rows: &dyn ReadRows| {
        let mut bytes = 0;
        let scanned = rows.scan(&[], &[u8::MAX], &mut |key, value| {
            bytes += usize::from(is_of_history(key)) * (key.len() + value.len());
            true
        });
        drop(answer.send(scanned.map(|()| bytes)));
    });
    let id = site.router.select(&by_address(ANNA)).await.expect("an account");
    let (replicas, group) =
        (&site.world.first_running().replicas, site.world.layout().slots().group_of(id.slot()));
    replicas.query_rows(group, &Subject::Account(id), CallCost::Short, measure).await.expect("read");
    let bytes = answered.await.expect("an answer").expect("rows");
    assert!((10_000..20_000).contains(&bytes), "{bytes}");
}

#[tokio::test(start_paused = true)]
async fn names_a_rule_that_failed() {
    let (site, _) = site(1, 1).await;
    let mut session = site.world.session(ANNA, PASSWORD).await.expect("a login");
    activate_as(&mut session, "rules", "require \"include\";\ninclude \"missing\";").await;
    deliver_to(&site.world, ANNA, 1, &mail("Invoice", "text")).await;
    let all = history(&site.router).await.expect("a history");
    let failed = newest(&all, HistoryKind::ScriptFailed);
    assert_eq!((failed.script.as_str(), failed.line), ("rules", 2));
    assert_eq!(newest(&all, HistoryKind::Delivered).mailbox, "INBOX");
}
