//! Aliases, and the two forms of internationalized domain names.

use std::time::Duration;

use accounts::AccountRouter;
use mailstore::ports::{AccountSelector, Administration, Delivery, RecipientRefusal};
use mailstore::{AccountId, Rejection};
use simulation::log_in;

use crate::support::{DEMO, PASSWORD, address, by_address, world};

/// Returns the account that an address delivers to, and the subaddress detail.
async fn recipient(
    router: &AccountRouter,
    text: &str,
) -> Result<(AccountId, Option<String>), RecipientRefusal> {
    let recipient = router.resolve(&address(text).into(), 0).await?;
    Ok((recipient.account, recipient.detail))
}

async fn logs_in(router: &AccountRouter, text: &str) -> bool {
    log_in(router, text, PASSWORD).await.expect("a response").is_ok()
}

#[tokio::test(start_paused = true)]
async fn alias_receives_mail_but_cannot_log_in() {
    let (world, session) = world().await;
    let (router, demo) = (world.router(), session.caller.owner);
    let (info, rest) = ("info@example.org", "*@example.org");
    let other = world.add_account("other@example.org", PASSWORD).await;
    let other = other.expect("an account");
    for alias in [info, rest] {
        let added = router.alias_add(&by_address(DEMO), address(alias)).await;
        assert_eq!(added, Ok(()));
    }
    assert_eq!(recipient(&router, info).await, Ok((demo, None)));
    let detailed = recipient(&router, "info+lists@example.org").await;
    assert_eq!(detailed, Ok((demo, Some("lists".into()))));
    let nobody = recipient(&router, "nobody+lists@example.org").await;
    assert_eq!(nobody, Ok((demo, None)));
    assert_eq!(recipient(&router, "other@example.org").await, Ok((other, None)));
    assert!(!logs_in(&router, info).await);
    let shown = router.account_show(&by_address(info)).await;
    assert_eq!(shown, Err(Rejection::NoSuchAccount.into()));
    let taken = router.alias_add(&by_address("other@example.org"), address(info)).await;
    assert_eq!(taken, Err(Rejection::AddressTaken.into()));
    let own = router.alias_add(&by_address(DEMO), address(DEMO)).await;
    assert_eq!(own, Err(Rejection::AddressTaken.into()));
    assert!(logs_in(&router, DEMO).await);
    assert_eq!(router.alias_remove(&address(rest)).await, Ok(()));
    let unknown = recipient(&router, "nobody@example.org").await;
    assert_eq!(unknown, Err(RecipientRefusal::Unknown));
    for not_an_alias in [rest, DEMO] {
        let removed = router.alias_remove(&address(not_an_alias)).await;
        assert_eq!(removed, Err(Rejection::NoSuchAddress.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn aliases_are_removed_and_restored_with_account() {
    let (world, session) = world().await;
    let (router, info) = (world.router(), "info@example.org");
    let added = router.alias_add(&by_address(DEMO), address(info)).await;
    assert_eq!(added, Ok(()));
    let removed = router.account_remove(&by_address(DEMO), None).await;
    removed.expect("removed");
    assert_eq!(recipient(&router, info).await, Err(RecipientRefusal::Unknown));
    assert_eq!(router.account_restore(&by_address(DEMO)).await, Ok(()));
    assert_eq!(recipient(&router, info).await, Ok((session.caller.owner, None)));
    let removed = router.account_remove(&by_address(DEMO), Some(Duration::ZERO)).await;
    removed.expect("removed");
    let other = world.add_account(info, PASSWORD).await.expect("it is free");
    assert_eq!(recipient(&router, info).await, Ok((other, None)));
}

#[tokio::test(start_paused = true)]
async fn failed_alias_add_leaves_address_free() {
    let (world, _) = world().await;
    let (router, info) = (world.router(), "info@example.org");
    let nobody = AccountSelector::Id(AccountId([7; 16]));
    let added = router.alias_add(&nobody, address(info)).await;
    assert_eq!(added, Err(Rejection::NoSuchAccount.into()));
    world.add_account(info, PASSWORD).await.expect("it is free");
}

/// An account could have this name before aliases existed.
#[tokio::test(start_paused = true)]
async fn only_an_alias_can_be_catch_all() {
    let (world, _) = world().await;
    let router = world.router();
    let star = world.add_account("*@example.org", PASSWORD).await;
    let star = star.expect("an account");
    assert_eq!(recipient(&router, "*@example.org").await, Ok((star, None)));
    let unknown = recipient(&router, "nobody@example.org").await;
    assert_eq!(unknown, Err(RecipientRefusal::Unknown));
}

/// RFC 5890 §2.3.2.1.
#[tokio::test(start_paused = true)]
async fn u_label_and_a_label_domains_are_equivalent() {
    let (world, _) = world().await;
    let router = world.router();
    let spellings = ["demo@bücher.example", "demo@xn--bcher-kva.example"];
    for (own, other) in [(0, 1), (1, 0)].map(|(own, other)| (spellings[own], spellings[other])) {
        let account = world.add_account(own, PASSWORD).await.expect("an account");
        assert_eq!(recipient(&router, other).await, Ok((account, None)));
        assert!(logs_in(&router, own).await && logs_in(&router, other).await);
        let taken = world.add_account(other, PASSWORD).await;
        assert_eq!(taken, Err(Rejection::AddressTaken.into()));
        let taken = router.alias_add(&by_address(DEMO), address(other)).await;
        assert_eq!(taken, Err(Rejection::AddressTaken.into()));
        // An account can be renamed from one form to the other.
        let renamed = router.account_rename(&by_address(own), address(other), false).await;
        assert_eq!(renamed, Ok(()));
        assert!(logs_in(&router, own).await);
        let removed = router.account_remove(&by_address(own), Some(Duration::ZERO)).await;
        removed.expect("removed");
    }
}
