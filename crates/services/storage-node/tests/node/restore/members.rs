//! The members of a restored account.

use mailstore::ports::backup::{RestoreDestination, RestoreRequest};

use super::{Site, account, account_to, all_accounts};
use crate::members::{SUPPORT, change_members};
use crate::support::by_address;
use crate::teams::{ANNA, BEN};

impl Site {
    async fn with_members() -> Self {
        let site = Self::new().await;
        for user in [SUPPORT, ANNA, BEN] {
            site.add(user, &["INBOX"]).await;
        }
        change_members(&site.world.router(), SUPPORT, &[ANNA, BEN], &[]).await;
        site
    }

    /// Checks that the members of an account are the present holders of these addresses.
    async fn assert_members(&self, account: &str, expected: &[&str]) {
        let info = self.world.router().stored_account(&by_address(account)).await;
        let members = info.expect("an account").members;
        assert_eq!(members.len(), expected.len(), "{members:?}");
        for user in expected {
            assert!(members.contains_key(&self.holder(user).await.expect("a holder")), "{user}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn members_return_in_a_new_cluster_but_not_in_a_copy() {
    let new = Site::with_members().await.replace().await;
    new.stored_by(all_accounts()).await;
    new.assert_members(SUPPORT, &[ANNA, BEN]).await;
    let copy = "copy@example.org";
    new.stored_by(account_to(by_address(SUPPORT), Some(copy))).await;
    new.assert_members(copy, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn restore_in_place_brings_back_no_removed_member() {
    let new = Site::with_members().await.replace().await;
    new.stored_by(all_accounts()).await;
    change_members(&new.world.router(), SUPPORT, &[], &[BEN]).await;
    let in_place = RestoreRequest { destination: RestoreDestination::Original, ..account(SUPPORT) };
    for request in [in_place, all_accounts()] {
        new.stored_by(request).await;
        new.assert_members(SUPPORT, &[ANNA]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn membership_does_not_pass_to_another_holder_of_the_address() {
    let new = Site::with_members().await.replace().await;
    new.add(BEN, &[]).await;
    new.stored_by(account(ANNA)).await;
    let steps = new.restore(account(SUPPORT)).await.expect("restored");
    assert!(steps[0].failures.concat().contains(&format!("member {BEN}")), "{steps:?}");
    new.assert_members(SUPPORT, &[ANNA]).await;
}
