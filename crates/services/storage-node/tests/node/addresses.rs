//! Interrupted account creation and renaming. These take several steps, because the address and the account are in
//! different groups.

use mailstore::address::Address;
use mailstore::command::{AccountCommand, AddressCommand, Command, Subject};
use mailstore::login::LoginRules;
use mailstore::ports::{AccountAdd, AccountSelector, Administration, Delivery, NodeAdmin, SecretChange};
use mailstore::{AccountId, Rejection};
use simulation::{World, log_in};
use storage_node::UnsettledAddresses;

use crate::support::{DEMO, PASSWORD, address, by_address, everything, inbox, mail, no_flags, world};

const NEW: &str = "new@example.org";

/// One step of a change.
#[derive(Clone, Copy, Debug)]
enum Step {
    Reserve(&'static str),
    Activate(&'static str),
    ActivateAlias(&'static str),
    SetAddress(&'static str),
    AddAlias(&'static str),
    RemoveAlias(&'static str),
    Release(&'static str),
}

/// The steps of a rename in the current order, and in that of the first release.
const RENAMES: [[Step; 4]; 2] = [
    [Step::Reserve(NEW), Step::Activate(NEW), Step::SetAddress(NEW), Step::Release(DEMO)],
    [Step::Reserve(NEW), Step::SetAddress(NEW), Step::Activate(NEW), Step::Release(DEMO)],
];

async fn take(world: &World, account: AccountId, step: Step) {
    let of = |text, command| (Subject::Address(address(text)), Command::Address(command));
    let own = |command| (Subject::Account(account), Command::Account(command));
    let (subject, command) = match step {
        Step::Reserve(text) => of(text, AddressCommand::Reserve { account }),
        Step::Activate(text) => of(text, AddressCommand::Activate { account }),
        Step::ActivateAlias(text) => of(text, AddressCommand::ActivateAlias { account }),
        Step::Release(text) => of(text, AddressCommand::Release { account }),
        Step::SetAddress(text) => own(AccountCommand::SetAddress(address(text))),
        Step::AddAlias(text) => own(AccountCommand::AddAlias(address(text))),
        Step::RemoveAlias(text) => own(AccountCommand::RemoveAlias(address(text))),
    };
    let node = &world.first_running().node;
    let done = node.propose(subject, None, command).await;
    assert!(done.is_ok(), "{step:?}: {done:?}");
}

/// Returns an account with one message, after a change was interrupted following these steps.
async fn changed_by(steps: &[Step]) -> (World, AccountId) {
    let (world, mut session) = world().await;
    session.append(&inbox(), &mail("one", "text"), no_flags()).await.expect("appended");
    let shown = world.router().account_show(&by_address(DEMO)).await;
    let account = shown.expect("the account").account.id;
    for step in steps {
        take(&world, account, *step).await;
    }
    (world, account)
}

fn add(text: &str, password: &str) -> AccountAdd {
    AccountAdd {
        address: address(text),
        secret: SecretChange::password(password),
        limits: None,
        login_rules: LoginRules::default(),
        idempotency_key: None,
    }
}

/// Asserts that one of the two addresses resolves to the account, and that the other is free.
async fn check_settled(world: &World, account: AccountId, case: &str) {
    let router = world.router();
    let shown = router.account_show(&AccountSelector::Id(account)).await;
    let own: Address = shown.expect("the account").account.address;
    let session = world.session(own.as_str(), PASSWORD).await.expect("a login");
    assert_eq!(everything(&session, "INBOX").await.changed.len(), 1, "{case}");
    let free = if own == address(NEW) { DEMO } else { NEW };
    let other = router.account_add(add(free, "another")).await;
    assert!(other.is_ok_and(|other| other != account), "{case}");
}

#[tokio::test(start_paused = true)]
async fn interrupted_rename_is_completed_or_rolled_back() {
    for (rename, count) in RENAMES.iter().flat_map(|steps| (0..=4).map(move |count| (steps, count))) {
        let (world, account) = changed_by(&rename[..count]).await;
        let (router, case) = (world.router(), format!("{count} of {rename:?}"));
        // Until then, adding the address does not take over the account.
        if count > 0 {
            let taken = router.account_add(add(NEW, "another")).await;
            assert_eq!(taken, Err(Rejection::AddressTaken.into()), "{case}");
        }
        let (node, mut unsettled) = (&world.first_running().node, UnsettledAddresses::default());
        let groups = router.groups();
        let first = node.settle_addresses(&router, &mut unsettled, &groups).await;
        assert_eq!(first, Ok(0), "{case}: the rename may still be in progress");
        let settled = node.settle_addresses(&router, &mut unsettled, &groups).await;
        assert_eq!(settled.is_ok_and(|count| count > 0), (1..4).contains(&count), "{case}");
        check_settled(&world, account, &case).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_rename_can_be_repeated() {
    for (rename, count) in RENAMES.iter().flat_map(|steps| (0..=3).map(move |count| (steps, count))) {
        let (world, account) = changed_by(&rename[..count]).await;
        let renamed = world.router().account_rename(&by_address(DEMO), address(NEW), false).await;
        let case = format!("{count} of {rename:?}");
        assert_eq!(renamed, Ok(()), "{case}");
        let shown = world.router().account_show(&by_address(NEW)).await;
        assert_eq!(shown.expect("the account").account.id, account, "{case}");
        check_settled(&world, account, &case).await;
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_alias_change_is_completed_or_rolled_back() {
    let steps = [
        Step::Reserve(NEW),
        Step::AddAlias(NEW),
        Step::ActivateAlias(NEW),
        Step::RemoveAlias(NEW),
        Step::Release(NEW),
    ];
    for count in 0..=steps.len() {
        let (world, account) = changed_by(&steps[..count]).await;
        let (router, mut unsettled) = (world.router(), UnsettledAddresses::default());
        let groups = router.groups();
        for _ in 0..2 {
            let settled = world.first_running().node.settle_addresses(&router, &mut unsettled, &groups);
            settled.await.expect("the groups answer");
        }
        let recipient = router.resolve(&address(NEW).into(), 0).await.ok();
        let is_alias = (2..4).contains(&count);
        assert_eq!(recipient.map(|to| to.account), is_alias.then_some(account), "{count}");
        let other = router.account_add(add(NEW, "another")).await;
        assert_eq!(other.is_ok(), !is_alias, "{count}");
    }
}

/// The account was renamed while the new address was being added as an alias.
#[tokio::test(start_paused = true)]
async fn login_address_is_not_removed_as_alias() {
    let steps = [Step::Reserve(NEW), Step::SetAddress(NEW), Step::ActivateAlias(NEW), Step::Release(DEMO)];
    let (world, account) = changed_by(&steps).await;
    assert_eq!(world.router().alias_remove(&address(NEW)).await, Ok(()));
    check_settled(&world, account, "renamed").await;
}

/// Returns a world in which account creation was interrupted before its last or second-to-last step.
async fn partially_added(with_account: bool) -> World {
    let (world, _) = world().await;
    if with_account {
        let account = world.router().account_add(add(NEW, "first")).await;
        let account = account.expect("an account");
        take(&world, account, Step::Release(NEW)).await;
        take(&world, account, Step::Reserve(NEW)).await;
    } else {
        take(&world, AccountId([7; 16]), Step::Reserve(NEW)).await;
    }
    world
}

#[tokio::test(start_paused = true)]
async fn interrupted_creation_can_be_retried_with_another_password() {
    for with_account in [false, true] {
        let world = partially_added(with_account).await;
        let router = world.router();
        router.account_add(add(NEW, "second")).await.expect("added");
        let login = |password| log_in(&router, NEW, password);
        assert!(login("first").await.expect("a response").is_err());
        assert!(login("second").await.expect("a response").is_ok());
        let again = router.account_add(add(NEW, "third")).await;
        assert_eq!(again, Err(Rejection::AddressTaken.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_creation_is_completed_or_rolled_back() {
    for with_account in [false, true] {
        let world = partially_added(with_account).await;
        let (router, mut unsettled) = (world.router(), UnsettledAddresses::default());
        let groups = router.groups();
        let node = &world.first_running().node;
        for settled in [0, 1, 0] {
            let done = node.settle_addresses(&router, &mut unsettled, &groups).await;
            assert_eq!(done, Ok(settled));
        }
        let added = log_in(&router, NEW, "first").await.expect("a response");
        assert_eq!(added.is_ok(), with_account);
        let again = router.account_add(add(NEW, "second")).await;
        assert_eq!(again.is_ok(), !with_account);
    }
}
