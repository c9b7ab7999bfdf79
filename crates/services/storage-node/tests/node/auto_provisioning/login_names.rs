//! Accounts that follow a source under login names. Like a database, this source cannot list the names of an address.

use std::time::Duration;

use mailstore::Rejection;
use mailstore::ports::SecretChange;

use super::*;

const FIRST: &str = "web12p1";
const SECOND: &str = "web13p1";

async fn stored_names(router: &AccountRouter) -> Vec<String> {
    let info = router.account_show(&by_address(JOHN)).await.expect("the account");
    info.login_names.iter().map(ToString::to_string).collect()
}

#[tokio::test(start_paused = true)]
async fn mail_does_not_bounce_while_only_the_account_or_the_source_has_the_new_address() {
    for machines in [1, 3] {
        let source = Arc::new(FakeSource::default());
        source.name_user(FIRST, JOHN);
        let world = world(machines, &source).await;
        let router = world.router();
        let rename = async |from: &str, to: &str| {
            let renamed = router.account_rename(&by_address(from), address(to), false).await;
            renamed.expect("renamed");
        };
        let work = async {
            login(&router, FIRST, PASSWORD).await.expect("a login");
            rename(JOHN, RENAMED).await;
            assert_eq!(mail_for(&router, RENAMED).await, Err(RecipientRefusal::Undecided));
            source.name_user(FIRST, RENAMED);
            assert_eq!(mail_for(&router, RENAMED).await, Ok(()));
            assert_eq!(login(&router, FIRST, PASSWORD).await, Ok(RENAMED.to_owned()));

            source.name_user(FIRST, JOHN);
            assert_eq!(mail_for(&router, RENAMED).await, Err(RecipientRefusal::Undecided));
            rename(RENAMED, JOHN).await;
            assert_eq!(mail_for(&router, JOHN).await, Ok(()));

            source.name_user(FIRST, DEMO);
            assert_eq!(
                mail_for(&router, JOHN).await,
                Err(RecipientRefusal::Undecided),
                "the name is somebody else's, and the owner may have another"
            );
            source.name_user(SECOND, JOHN);
            login(&router, SECOND, PASSWORD).await.expect("a login");
            assert_eq!(mail_for(&router, JOHN).await, Ok(()));
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn each_absence_of_a_login_name_defers_mail_for_seven_days() {
    let source = Arc::new(FakeSource::default());
    source.name_user(FIRST, JOHN);
    let world = world(1, &source).await;
    let router = world.router();
    let mail_after = async |days: u64| {
        tokio::time::advance(Duration::from_hours(24 * days)).await;
        world.with_maintenance(Box::pin(mail_for(&router, JOHN))).await
    };
    let first_login = Box::pin(login(&router, FIRST, PASSWORD));
    world.with_maintenance(first_login).await.expect("a login");
    for _ in 0..2 {
        source.users.lock().clear();
        assert_eq!(mail_after(8).await, Err(RecipientRefusal::Undecided));
        assert_eq!(mail_after(6).await, Err(RecipientRefusal::Undecided));
        assert_eq!(mail_after(2).await, Err(RecipientRefusal::Unknown));
        source.name_user(FIRST, JOHN);
        assert_eq!(mail_after(0).await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn account_follows_each_of_its_login_names() {
    let source = Arc::new(FakeSource::default());
    source.name_user(FIRST, JOHN);
    source.name_user(SECOND, JOHN);
    let world = world(3, &source).await;
    let router = world.router();
    let work = async {
        for name in [FIRST, SECOND, FIRST, SECOND] {
            login(&router, name, PASSWORD).await.expect("a login");
        }
        assert_eq!(stored_names(&router).await, [FIRST, SECOND]);
        let name = AppPasswordName::parse("Phone").expect("a name");
        let added = router.app_password_add(&by_address(JOHN), name, Protocols::ALL).await;
        let app_password = added.expect("an app password");

        for (locked, other) in [(FIRST, SECOND), (SECOND, FIRST)] {
            let mut profile = UserProfile::new(address(JOHN));
            profile.restrictions.locked_by = Some("nologin".to_owned());
            source.users.lock().insert(locked, profile);
            assert!(login(&router, JOHN, &app_password).await.is_err(), "{locked}");
            assert!(login(&router, other, PASSWORD).await.is_ok(), "{locked}");
            source.name_user(locked, JOHN);
        }

        source.users.lock().remove(FIRST);
        assert_eq!(mail_for(&router, JOHN).await, Ok(()));
        assert!(login(&router, JOHN, &app_password).await.is_ok());
        source.name_user("web14p1", JOHN);
        login(&router, "web14p1", PASSWORD).await.expect("a login");
        assert_eq!(stored_names(&router).await, [SECOND, "web14p1"]);
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn local_account_is_linked_only_under_a_login_name_of_its_address() {
    let source = Arc::new(FakeSource::default());
    source.name_user(FIRST, JOHN);
    source.name_user(SECOND, RENAMED);
    let world = world(3, &source).await;
    world.add_account(JOHN, "a local password").await.expect("an account");
    let router = world.router();
    let link = async |name: &str| {
        let marker = SecretChange::Hash([sasl::FROM_SOURCE, name].concat());
        router.account_set_secret(&by_address(JOHN), marker).await
    };
    let work = async {
        for name in ["", SECOND, "nobody", "two words"] {
            assert_eq!(link(name).await, Err(Rejection::Secret.into()), "{name}");
        }
        assert_eq!(link(FIRST).await, Ok(()));
        assert_eq!(stored_names(&router).await, [FIRST]);
        assert_eq!(login(&router, JOHN, PASSWORD).await, Ok(JOHN.to_owned()));
        source.users.lock().clear();
        assert_eq!(mail_for(&router, JOHN).await, Err(RecipientRefusal::Undecided));
    };
    world.with_maintenance(Box::pin(work)).await;
}
