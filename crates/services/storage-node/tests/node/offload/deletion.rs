//! Deleted mail leaves the bucket, and nothing else does.

use std::time::Duration;

use mailstore::command::MessageCommand;
use mailstore::flags::{FlagOperation, SystemFlag};
use mailstore::offload::PackState;
use mailstore::ports::Administration;
use mailstore::ports::offload::OffloadTask;
use mailstore::undelete::DeletedQuery;
use packs::ObjectName;
use simulation::{World, WorldOptions};
use storage_node::OffloadError;

use super::{GROUP, Site, empty_caches, enable, offloader};
use crate::support::{DEMO, PASSWORD, by_address, flagged, leader_of, mail, mailbox_id, uid, uids};

pub(super) const DAY: Duration = Duration::from_hours(24);

impl Site {
    /// Moves all clocks forward, and lets the cluster renew its claim.
    pub(super) async fn pass(&self, time: Duration) {
        for name in self.world.names() {
            self.world.machine(name).environment.skip(time);
        }
        self.world.clock().skip(time);
        tokio::time::sleep(Duration::from_secs(12)).await;
    }

    /// Lets time pass, and then the daily expiry prune the records of expunged messages.
    async fn pass_with_expiry(&self, time: Duration) {
        self.pass(time).await;
        self.leader().node.expire_messages().await.expect("a scan");
    }

    /// Returns a site with four offloaded messages, of which these were expunged.
    pub(super) async fn after_expunge(machines: usize, gone: &[u32]) -> Self {
        Self::after_expunge_with(machines, gone, None).await
    }

    async fn after_expunge_with(machines: usize, gone: &[u32], retention: Option<Duration>) -> Self {
        let messages = (1..=4).map(|number| mail("old", &format!("text {number}")));
        let mut site = Self::with((machines, 1), messages.collect(), |options| {
            options.node.undelete.retention = retention
        })
        .await
        .offloaded()
        .await;
        let mailbox = mailbox_id(&site.session, "INBOX").await;
        let store = MessageCommand::Store {
            mailbox,
            uids: uids(gone),
            operation: FlagOperation::Add,
            flags: flagged(SystemFlag::Deleted),
            unchanged_since: None,
        };
        for command in [store, MessageCommand::Expunge { mailbox, uids: None }] {
            site.session.change(command).await.expect("changed");
        }
        site.messages.truncate(4 - gone.len());
        site
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_message_leaves_an_idle_account_within_33_days() {
    for (gone, days) in [(&[4][..], 31), (&[2, 3, 4], 2), (&[1, 2, 3, 4], 2)] {
        let site = Site::after_expunge(1, gone).await;
        let [first] = site.objects()[..] else { panic!("one pack") };
        for day in 1..=days {
            assert!(site.objects().contains(&first), "day {day}");
            site.pass_with_expiry(DAY).await;
            site.run().await.expect("a run");
        }
        assert!(!site.objects().contains(&first));
        let bodies = site.packs().into_iter().map(|pack| match pack.state {
            PackState::Live(contents) => contents.bodies.len(),
            other => panic!("{other:?}"),
        });
        assert_eq!((bodies.sum::<usize>(), site.objects().len()), (4 - gone.len(), site.packs().len()));
        empty_caches(&site.world);
        site.assert_inbox_of(DEMO).await;
    }
}

#[tokio::test(start_paused = true)]
async fn mail_that_can_be_undeleted_stays() {
    let site = Site::after_expunge_with(1, &[2, 3, 4], Some(60 * DAY)).await;
    site.pass_with_expiry(40 * DAY).await;
    assert_eq!(site.run().await.expect("a run").retired, 0);
    let restored = site.world.router().deleted_restore(&by_address(DEMO), &DeletedQuery::default()).await;
    assert_eq!(restored.expect("restored").messages, 3);
    let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    let read = session.content(mailbox_id(&session, "INBOX").await, uid(7)).await;
    assert_eq!(read, Ok(Some(mail("old", "text 4"))));
}

#[tokio::test(start_paused = true)]
async fn a_purged_account_leaves_the_bucket_and_then_the_nodes() {
    let site = Site::new(1).await.offloaded().await;
    let (router, account) = (site.world.router(), mailstore::ports::AccountSelector::Id(site.account));
    router.account_remove(&by_address(DEMO), Some(Duration::ZERO)).await.expect("purged");
    site.world.add_account(DEMO, PASSWORD).await.expect("the address is free");
    assert_eq!((site.run().await.expect("a run").deleted, site.objects().len()), (0, 1));
    site.pass(DAY).await;
    assert_eq!((site.run().await.expect("a run").deleted, site.objects().len()), (1, 0));
    assert_eq!(site.leader().node.purge_due_accounts(&router, &[GROUP]).await, Ok(1));
    router.account_show(&account).await.expect_err("it is gone");
    router.account_show(&by_address(DEMO)).await.expect("its successor stays");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_deleted_while_a_replica_has_not_logged_the_retirement() {
    let mut site = Site::after_expunge(3, &[2, 3, 4]).await;
    site.pass_with_expiry(DAY).await;
    let leaders = [leader_of(&site.world, GROUP)];
    let follower = site.world.names().iter().find(|name| !leaders.contains(&Some((*name).clone())));
    let follower = follower.expect("a follower").clone();
    site.world.cut_power(&follower).await;
    site.pass(Duration::ZERO).await;
    assert_eq!(site.run().await.expect("a run").retired, 1);
    site.pass(DAY).await;
    assert!(matches!(site.run().await, Err(OffloadError::Store(_))));
    assert_eq!(site.objects().len(), 2);
    site.world.boot(&follower).await.expect("started");
    site.pass(Duration::ZERO).await;
    assert_eq!((site.run().await.expect("a run").deleted, site.objects().len()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_pack_is_reported_and_not_replaced() {
    let site = Site::after_expunge(1, &[2, 3, 4]).await;
    let (name, id) = (site.objects()[0], site.packs()[0].id);
    let object = site.bucket.object(name).expect("an object");
    site.pass_with_expiry(DAY).await;
    for damaged in [None, Some(object.slice(..40))] {
        site.bucket.replace(name, damaged);
        assert_eq!(site.run().await, Err(OffloadError::Damaged(site.account, id)));
    }
    site.bucket.replace(name, Some(object));
    assert_eq!(site.run().await.expect("a run").retired, 1);
    site.assert_inbox_of(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn two_copies_of_a_cluster_both_stop_deleting() {
    let mut site = Site::after_expunge(1, &[2, 3, 4]).await;
    let mut copy = World::new(&WorldOptions { groups: 1, has_topology: true, ..WorldOptions::single(2) });
    enable(&mut copy.machine_mut("node-1").options, &site.bucket);
    site.world.stop("node-1").await.expect("stopped");
    copy.machine_mut("node-1").disk = site.world.first().disk.snapshot();
    copy.first().environment.skip(Duration::from_mins(1));
    site.world.boot_all().await.expect("started");
    site.pass_with_expiry(Duration::from_hours(1)).await;
    assert_eq!(site.run().await.expect("a run").retired, 1);
    copy.first().environment.skip(Duration::from_hours(1));
    copy.boot_all().await.expect("started");
    site.pass(DAY).await;
    assert_eq!(site.run().await, Err(OffloadError::Conflict));
    assert_eq!(offloader(copy.first_running()).run(OffloadTask::Run).await, Err(OffloadError::Conflict));
    assert!(site.bucket.object(ObjectName::Conflict).is_some() && site.objects().len() == 2);
    site.assert_inbox_of(DEMO).await;
    let session = copy.session(DEMO, PASSWORD).await.expect("a login");
    let read = session.content(mailbox_id(&session, "INBOX").await, uid(1)).await;
    assert_eq!(read, Ok(Some(site.messages[0].clone())));

    // Taking over does not help while the other runs.
    site.command(OffloadTask::TakeOver).await.expect("taken over");
    copy.first().environment.skip(Duration::from_hours(1));
    site.pass(Duration::ZERO).await;
    tokio::time::sleep(Duration::from_mins(1)).await;
    assert_eq!(site.run().await, Err(OffloadError::Conflict));
    copy.stop("node-1").await.expect("stopped");
    site.command(OffloadTask::TakeOver).await.expect("taken over");
    assert_eq!(site.run().await.expect("a run").deleted, 1);
}
