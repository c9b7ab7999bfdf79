//! The commands of an operator, and what keeps mail on the nodes.

use std::time::Duration;

use futures::TryStreamExt;
use mailstore::offload::{PackId, PackState};
use mailstore::ports::Administration;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::{AccountId, BlobId};
use packs::ObjectName;
use simulation::{BucketState, SimBucket};
use topology::{Command, Epoch, OffloadPhase, RecallStep};

use super::deletion::DAY;
use super::{GROUP, MIB, Site, empty_caches, nodes, offloader};
use crate::support::{DEMO, by_address, leader_of, mail};

impl Site {
    /// Gives a command, and returns its totals or its first failure.
    pub(super) async fn command(&self, task: OffloadTask) -> Result<OffloadProgress, String> {
        let access = self.world.administrator();
        let router = self.world.router().map_router(|router| router.with_topology(access.clone()));
        let steps = async { router.offload(task).await?.try_collect::<Vec<_>>().await };
        let steps = tokio::select! {
            steps = steps => steps,
            () = access.follow(Default::default()) => unreachable!("it is not stopped"),
        };
        let last = steps.map_err(|error| error.to_string())?.pop().unwrap_or_default();
        last.failures.first().cloned().map_or(Ok(last), Err)
    }

    async fn assert_fails(&self, task: OffloadTask, cause: &str) {
        let failure = self.command(task).await.expect_err("refused");
        assert!(failure.contains(cause), "{failure}");
    }

    fn needs_bucket(&self) -> bool {
        self.world.topology().expect("a topology").bucket_claim.is_needed()
    }

    fn follower(&self) -> String {
        let leader = leader_of(&self.world, GROUP);
        let follower = self.world.names().iter().find(|name| Some(*name) != leader.as_ref());
        follower.expect("a follower").clone()
    }
}

#[tokio::test(start_paused = true)]
async fn the_daily_run_needs_no_command_and_keeps_its_figures() {
    let site = Site::new(3).await;
    let (stats, size) = (|| offloader(site.leader()).stats(), site.messages.iter().flatten().count() as u64);
    assert!(!stats().is_complete);
    site.bucket.set_state(BucketState::Down);
    tokio::time::sleep(Duration::from_mins(6)).await;
    let failing = stats();
    assert_eq!(
        (failing.is_complete, failing.bytes, failing.backlog_bytes, failing.failures),
        (true, 0, size, 1)
    );
    assert!(failing.problem.is_some());

    site.bucket.set_state(BucketState::Healthy);
    site.pass(Duration::from_hours(1)).await;
    tokio::time::sleep(Duration::from_mins(5)).await;
    let PackState::Live(contents) = site.packs().remove(0).state else { panic!("a live pack") };
    let bytes = contents.frame_bytes();
    assert_eq!((stats().bytes, stats().backlog_bytes, stats().problem), (bytes, 0, None));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_offloaded_without_a_backup() {
    let site = Site::with((1, 1), vec![mail("old", "text")], |options| {
        options.node.offload.as_mut().expect("enabled").needs_backup = true;
    })
    .await;
    site.assert_fails(OffloadTask::Run, "there is no backup").await;
    assert_eq!(site.bucket.writes(), []);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_offloaded_while_a_replica_could_not_read_it() {
    let mut site = Site::new(3).await;
    let follower = site.follower();
    for (offload, cause) in [
        (Some(SimBucket::new(2).options(MIB)), "cannot use the bucket"),
        (None, "has no `offload.destination`"),
    ] {
        site.world.stop(&follower).await.expect("stopped");
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert!(site.run().await.is_err_and(|error| error.to_string().contains("does not respond")));
        site.world.machine_mut(&follower).options.node.offload = offload;
        site.world.boot(&follower).await.expect("started");
        assert!(site.run().await.is_err_and(|error| error.to_string().contains(cause)));
    }
    assert_eq!(site.bucket.writes(), []);
}

#[tokio::test(start_paused = true)]
async fn an_object_without_a_row_is_deleted_only_on_request() {
    let site = Site::new(3).await.offloaded().await;
    for account in [AccountId([0; 16]), site.account] {
        site.bucket.replace(ObjectName::Pack(account, PackId([1; 16])), Some("late".into()));
    }
    site.pass(100 * DAY).await;
    for (task, orphans, left) in
        [(OffloadTask::Run, 0, 3), (OffloadTask::Verify, 2, 3), (OffloadTask::DeleteOrphans, 2, 1)]
    {
        let done = site.command(task).await.expect("done");
        assert_eq!((done.orphans, site.objects().len()), (orphans, left));
    }
    site.assert_inbox_of(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn recalled_mail_needs_no_bucket_and_stays_until_offloading_resumes() {
    let site = Site::new(3).await.offloaded().await;
    let done = site.command(OffloadTask::Recall).await.expect("recalled");
    assert_eq!((done.recalled, done.bytes_done, site.needs_bucket()), (5, done.bytes_total, false));
    site.pass(DAY).await;
    let done = site.command(OffloadTask::Run).await.expect("cleaned up");
    assert_eq!((done.offloaded, done.deleted, site.objects().len(), site.packs().len()), (0, 2, 0, 0));
    site.bucket.set_state(BucketState::Down);
    for running in nodes(&site.world) {
        assert_eq!(running.node.reconcile_content().await.missing, 0);
    }
    assert!(site.messages.iter().all(|message| site.copies(BlobId::of(message)) == 3));
    empty_caches(&site.world);
    site.assert_inbox_of(DEMO).await;

    site.bucket.set_state(BucketState::Healthy);
    site.command(OffloadTask::Resume).await.expect("resumed");
    assert!(site.needs_bucket());
    assert_eq!(site.command(OffloadTask::Run).await.expect("a run").offloaded, 5);
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_recall_does_not_release_the_bucket() {
    let mut site = Site::new(3).await.offloaded().await;
    let follower = site.follower();
    site.world.stop(&follower).await.expect("stopped");
    site.assert_fails(OffloadTask::Recall, &follower).await;
    site.world.boot(&follower).await.expect("started");

    let (name, object) = (site.objects()[0], site.bucket.object(site.objects()[0]));
    site.bucket.replace(name, None);
    site.assert_fails(OffloadTask::Recall, "missing or damaged").await;
    assert!(site.needs_bucket() && offloader(site.leader()).stats().problem.is_some());
    // A scan from before the recall began proves nothing.
    let stale = site.world.administrator().submit(&Command::Recall(RecallStep::Finish(Epoch(1)))).await;
    assert!(matches!(stale, Ok(Err(_))), "{stale:?}");

    site.bucket.replace(name, object);
    site.command(OffloadTask::Recall).await.expect("recalled");
    assert_eq!(offloader(site.leader()).stats().problem, None);
    assert_eq!(site.world.topology().expect("a topology").bucket_claim.phase, OffloadPhase::Recalled);
}

#[tokio::test(start_paused = true)]
async fn an_account_is_purged_after_the_cluster_has_left_its_bucket() {
    let mut site = Site::new(1).await.offloaded().await;
    site.command(OffloadTask::Recall).await.expect("recalled");
    site.world.stop("node-1").await.expect("stopped");
    site.world.machine_mut("node-1").options.node.offload = None;
    site.world.boot_all().await.expect("started");
    let (router, account) = (site.world.router(), mailstore::ports::AccountSelector::Id(site.account));
    router.account_remove(&by_address(DEMO), Some(Duration::ZERO)).await.expect("removed");
    site.leader().node.purge_due_accounts(&router, &[GROUP]).await.expect("purged");
    router.account_show(&account).await.expect_err("it is gone");
}
