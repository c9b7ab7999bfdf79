//! The former address of a renamed account, while a source without stable IDs may still have it.

use std::time::Duration;

use mailstore::ports::SecretChange;
use storage_node::UnsettledAddresses;

use super::*;

const LOGIN_NAME: &str = "web12p1";
const DEFERRED: Result<(), RecipientRefusal> = Err(RecipientRefusal::Undecided);

async fn rename(router: &AccountRouter, from: &str, to: &str) {
    let renamed = router.account_rename(&by_address(from), address(to), false).await;
    renamed.expect("renamed");
}

/// Returns a world in which John has logged in under this name, and his account has then been renamed.
async fn after_rename(machines: usize, name: &'static str) -> (Arc<FakeSource>, World) {
    let source = Arc::new(FakeSource::default());
    source.name_user(name, JOHN);
    let world = world(machines, &source).await;
    let router = world.router();
    let work = async {
        login(&router, name, PASSWORD).await.expect("a login");
        rename(&router, JOHN, RENAMED).await;
    };
    world.with_maintenance(Box::pin(work)).await;
    (source, world)
}

#[tokio::test(start_paused = true)]
async fn user_gets_no_second_account_before_the_source_has_the_new_address() {
    for (machines, name, new_name) in [(1, JOHN, RENAMED), (3, JOHN, RENAMED), (3, LOGIN_NAME, LOGIN_NAME)] {
        let (source, world) = after_rename(machines, name).await;
        let router = world.router();
        let work = async {
            for _ in 0..30 {
                // These do not count as failed attempts.
                assert_eq!(login(&router, name, PASSWORD).await, Err(LoginFailure::Unavailable));
            }
            source.name_user(JOHN, JOHN);
            source.name_user("office@example.org", JOHN);
            for recipient in [JOHN, "john.doe+lists@example.org", "office@example.org"] {
                assert_eq!(mail_for(&router, recipient).await, DEFERRED, "{recipient}");
            }

            source.users.lock().clear();
            source.name_user(new_name, RENAMED);
            assert_eq!(login(&router, new_name, PASSWORD).await, Ok(RENAMED.to_owned()));
            assert_eq!(mail_for(&router, JOHN).await, Err(RecipientRefusal::Unknown));
            source.name_user(JOHN, RENAMED);
            assert_eq!(mail_for(&router, JOHN).await, Ok(()), "an alias in the source");
            assert_eq!(accounts(&router).await, 2);
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_address_of_a_renamed_account_bounces_before_the_source_has_changed() {
    const ALIAS: &str = "sales@example.org";
    let (source, world) = after_rename(3, JOHN).await;
    let router = world.router();
    let work = async {
        for alias in [ALIAS, JOHN] {
            let added = router.alias_add(&by_address(RENAMED), address(alias)).await;
            added.expect("an alias");
        }
        assert_eq!(login(&router, JOHN, PASSWORD).await, Err(LoginFailure::Unavailable));
        for expected in [DEFERRED, Ok(())] {
            for recipient in [RENAMED, ALIAS, JOHN] {
                assert_eq!(mail_for(&router, recipient).await, expected, "{recipient}");
            }
            source.users.lock().clear();
            source.name_user(RENAMED, RENAMED);
        }
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn swap_of_two_addresses_opens_no_account_to_the_other_user() {
    const JANE: &str = "jane@example.org";
    for (johns_name, janes_name) in [(JOHN, JANE), (LOGIN_NAME, "web13p1")] {
        let (source, world) = after_rename(3, johns_name).await;
        let router = world.router();
        // Changes a user's address in the source, and returns their login name.
        let change = |name: &'static str, to: &'static str| {
            source.users.lock().remove(name);
            let name = if name.contains('@') { to } else { name };
            source.name_user(name, to);
            name
        };
        let account = async |name| log_in(&router, name, PASSWORD).await.unwrap().unwrap().account;
        let work = async {
            source.name_user(janes_name, JANE);
            let jane = account(janes_name).await;
            let early = router.account_rename(&by_address(JANE), address(JOHN), false).await;
            assert_eq!(early, Err(BorderError::SetBySource.into()), "{johns_name}");

            let johns_name = change(johns_name, RENAMED);
            let john = account(johns_name).await;
            rename(&router, JANE, JOHN).await;
            let janes_name = change(janes_name, JOHN);
            rename(&router, RENAMED, JANE).await;
            let johns_name = change(johns_name, JANE);
            assert_eq!([account(johns_name).await, account(janes_name).await], [john, jane]);
            assert_eq!(accounts(&router).await, 3);
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn account_can_take_a_vacated_address_whose_user_has_left() {
    const JANE: &str = "jane@example.org";
    let (source, world) = after_rename(1, JOHN).await;
    let router = world.router();
    let work = async {
        *source.cached.lock() = std::mem::take(&mut *source.users.lock());
        source.name_user(JANE, JANE);
        login(&router, JANE, PASSWORD).await.expect("a login");
        let renamed = router.account_rename(&by_address(JANE), address(JOHN), false).await;
        assert_eq!(renamed, Ok(()));
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn successor_waits_for_the_operator_although_the_source_has_both_addresses() {
    let (source, world) = after_rename(1, JOHN).await;
    let router = world.router();
    source.name_user(RENAMED, RENAMED);
    tokio::time::advance(Duration::from_hours(24)).await;
    let work = async {
        assert_eq!(mail_for(&router, JOHN).await, DEFERRED, "both entries may be John's");
        assert_eq!(login(&router, JOHN, PASSWORD).await, Err(LoginFailure::Unavailable));
    };
    world.with_maintenance(Box::pin(work)).await;
    assert_eq!(world.first_running().node.address_conflicts(), [(address(JOHN), "vacated")]);
}

#[tokio::test(start_paused = true)]
async fn operator_can_give_a_vacated_address_away_at_once() {
    for remedy in ["add", "rename back", "remove"] {
        let (_source, world) = after_rename(3, JOHN).await;
        let router = world.router();
        if remedy == "add" {
            world.add_account(JOHN, "a first password").await.expect("an account");
        }
        let work = async {
            match remedy {
                "add" => {
                    let from_source = SecretChange::Hash(sasl::FROM_SOURCE.to_owned());
                    let linked = router.account_set_secret(&by_address(JOHN), from_source).await;
                    linked.expect("linked");
                }
                "rename back" => rename(&router, RENAMED, JOHN).await,
                _ => {
                    let removed = router.account_remove(&by_address(RENAMED), None).await;
                    removed.expect("removed");
                }
            }
            assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()), "{remedy}");
            assert_eq!(mail_for(&router, JOHN).await, Ok(()), "{remedy}");
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn address_that_the_source_lacked_at_the_rename_is_free_for_a_successor() {
    let source = Arc::new(FakeSource::default());
    source.name_user(JOHN, JOHN);
    let world = world(1, &source).await;
    let router = world.router();
    let work = async {
        login(&router, JOHN, PASSWORD).await.expect("a login");
        *source.cached.lock() = std::mem::take(&mut *source.users.lock());
        // A leaver's account, and a local one.
        for (from, to) in [(JOHN, RENAMED), (DEMO, "archive@example.org")] {
            rename(&router, from, to).await;
            source.name_user(from, from);
            assert_eq!(mail_for(&router, from).await, Ok(()), "{from}");
        }
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn account_with_a_local_password_vacates_an_address_that_the_source_may_have() {
    for is_unreachable in [false, true] {
        let source = Arc::new(FakeSource::default());
        source.name_user(DEMO, DEMO);
        let world = world(1, &source).await;
        let router = world.router();
        let work = async {
            *source.is_unreachable.lock() = is_unreachable;
            rename(&router, DEMO, RENAMED).await;
            *source.is_unreachable.lock() = false;
            assert_eq!(mail_for(&router, DEMO).await, DEFERRED);
            assert_eq!(login(&router, RENAMED, PASSWORD).await, Ok(RENAMED.to_owned()));
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn token_for_a_vacated_address_creates_no_account() {
    let world = world(3, &Arc::default()).await;
    let router = world.router();
    let by_token = async |user: &str| {
        let mut exchange = router.begin_login(login_request(user, "XOAUTH2")).await.unwrap();
        let token = format!("user={user}\u{1}auth=Bearer {user}\u{1}\u{1}");
        exchange.respond(token.into()).await.unwrap()
    };
    let work = async {
        assert!(matches!(by_token(JOHN).await, SaslOutcome::Success { .. }));
        rename(&router, JOHN, RENAMED).await;
        assert_eq!(by_token(JOHN).await, SaslOutcome::Failure(LoginFailure::Unavailable));
        assert!(matches!(by_token(RENAMED).await, SaslOutcome::Success { .. }));
        assert_eq!(accounts(&router).await, 2);
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn vacancy_ends_after_seven_days_and_the_scan_then_deletes_its_records() {
    let (_source, world) = after_rename(1, JOHN).await;
    let router = world.router();
    let during = (DEFERRED, DEFERRED, Ok(0));
    let afterwards = (Ok(()), DEFERRED, Ok(2));
    for (days, expected) in [(6, during), (2, afterwards)] {
        tokio::time::advance(Duration::from_hours(24 * days)).await;
        let work = async {
            let former = mail_for(&router, JOHN).await;
            let new = mail_for(&router, RENAMED).await;
            let node = &world.first_running().node;
            let mut unsettled = UnsettledAddresses::default();
            let groups = router.groups();
            let found = node.settle_addresses(&router, &mut unsettled, &groups).await;
            found.expect("a scan");
            let deleted = node.settle_addresses(&router, &mut unsettled, &groups).await;
            assert_eq!((former, new, deleted), expected, "{days} more days");
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}
