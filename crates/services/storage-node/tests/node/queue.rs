//! Administration of the outgoing queue.

use futures::TryStreamExt;
use mailstore::outgoing::{QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{AccountSelector, ScriptAdministration};

use crate::outgoing::{Site, short};
use crate::slots_fixture::until;
use crate::support::{DEMO, by_address};

pub(crate) async fn queue(
    site: &Site,
    account: Option<&AccountSelector>,
    domain: Option<&str>,
) -> Vec<QueuedMail> {
    let filter = QueueFilter { domain: domain.map(str::to_owned), ..QueueFilter::default() };
    let listed = site.world.router().queue_list(account, filter).await;
    listed.expect("a list").try_collect().await.expect("all of it")
}

/// Waits a few seconds until the smarthost has deferred a message this many times.
async fn wait_for_deferral(site: &Site, attempts: u32) -> QueuedMail {
    until("an attempt", async || {
        let queue = queue(site, None, None).await;
        let mut tried = queue.into_iter();
        tried.find(|queued| queued.attempts == attempts && queued.last_result.is_some())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn queued_mail_is_listed_retried_and_removed() {
    let site = Site::new(1).await;
    let (router, account) = (site.world.router(), by_address(DEMO));
    site.enqueue_one(short(&["busy"])).await;
    let changing = async {
        let queued = wait_for_deferral(&site, 1).await;
        assert_eq!((queued.account, queued.address.as_str()), (site.account, DEMO));
        assert_eq!(
            (queued.sender.as_str(), &*queued.recipients),
            ("ada@example.org", &["busy@example.net".to_owned()][..])
        );
        assert_eq!(queued.last_result.as_deref(), Some("450 4.2.1 no"));
        assert_eq!(queue(&site, Some(&account), Some("EXAMPLE.net")).await, std::slice::from_ref(&queued));
        assert!(queue(&site, Some(&account), Some("example.org")).await.is_empty());

        router.queue_retry(&account, queued.number).await.expect("committed");
        // The next attempt was due in five minutes.
        wait_for_deferral(&site, 2).await;

        let removal = QueueRemoval { report: true, discard: false };
        for _ in 0..2 {
            let removed = router.queue_remove(&account, queued.number, removal).await;
            removed.expect("committed");
        }
        site.all_sent().await;
    };
    site.world.with_maintenance(changing).await;
    assert_eq!(site.smarthost.recipients(), ["ada@example.org"], "one report");
}
