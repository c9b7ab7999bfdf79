//! The members of team addresses, their waiting copies, and domains that are not hosted.

use std::time::Duration;

use accounts::AccountToProvision;
use mailstore::ports::{Administration, DeliveryOutcome, ForwardingAdministration, MtaDirectory};
use tokio_util::sync::CancellationToken;

use super::domains::mark_indexed;
use super::{Site, account, all_accounts};
use crate::domains::domain;
use crate::filtering::deliver_to;
use crate::support::{DEMO, address, by_address, mail, messages_at_most};
use crate::teams::{INFO, targets};

impl Site {
    async fn with_team() -> Self {
        let site = Self::new().await;
        mark_indexed(&site);
        site.add(DEMO, &["INBOX"]).await;
        site.world.router().team_add(address(INFO), targets(&[DEMO])).await.expect("a team");
        site
    }

    /// Lets the queues run for a moment. The clock is advanced by hand, because the scheduler's thread stops it.
    async fn pass_on<T>(&self, first: impl Future<Output = T>) -> T {
        let stop = CancellationToken::new();
        let maintenance = self.world.first_running().node.clone().maintain(self.world.router(), stop.clone());
        let work = async {
            let outcome = first.await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            stop.cancel();
            outcome
        };
        let clock = async {
            loop {
                tokio::time::advance(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            ((), outcome) = futures::future::join(Box::pin(maintenance), work) => outcome,
            never = clock => never,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_copy_is_delivered_once_after_a_restore() {
    let old = Site::with_team().await;
    let limit = async |site: &Site, messages| {
        let router = site.world.router();
        router
            .account_set_limits(&by_address(DEMO), messages_at_most(messages).into())
            .await
            .expect("a quota");
    };
    limit(&old, 1).await;
    let outcome = old.pass_on(deliver_to(&old.world, INFO, 1, &mail("News", "text"))).await;
    assert_eq!(outcome, DeliveryOutcome::Done);
    let new = old.replace().await;
    mark_indexed(&new);
    for expected in [1, 0] {
        assert_eq!(new.stored_by(all_accounts()).await, expected);
    }
    limit(&new, 9).await;
    new.pass_on(async {}).await;
    assert_eq!(new.places(DEMO).await, ["INBOX"; 2]);
}

#[tokio::test(start_paused = true)]
async fn purged_member_returns_with_a_restore() {
    let site = Site::with_team().await;
    let router = site.world.router();
    let limit = async |messages| {
        router
            .account_set_limits(&by_address(DEMO), messages_at_most(messages).into())
            .await
            .expect("a quota")
    };
    site.back_up().await;
    limit(1).await;
    site.pass_on(deliver_to(&site.world, INFO, 2, &mail("Waiting", "text"))).await;
    let before = site.holder(DEMO).await;
    site.purge(DEMO).await;
    assert_eq!(site.stored_by(account(DEMO)).await, 1);
    assert_ne!(site.holder(DEMO).await, before);
    limit(9).await;
    tokio::time::advance(Duration::from_mins(30)).await;
    site.pass_on(deliver_to(&site.world, INFO, 1, &mail("News", "text"))).await;
    assert_eq!(site.places(DEMO).await, ["INBOX"; 3]);
}

#[tokio::test(start_paused = true)]
async fn restore_makes_no_domain_hosted() {
    let old = Site::with_team().await;
    let user = AccountToProvision {
        address: address("dan@large.example"),
        credentials: Default::default(),
        quota_bytes: None,
        aliases: Vec::new(),
    };
    old.world.router().find_or_provision(&user).await.expect("an account");
    let new = old.replace().await;
    mark_indexed(&new);
    new.stored_by(all_accounts()).await;
    for (name, expected) in [("large.example", false), ("example.org", true)] {
        assert_eq!(new.world.router().hosts_domain(&domain(name)).await, Ok(expected));
    }
}
