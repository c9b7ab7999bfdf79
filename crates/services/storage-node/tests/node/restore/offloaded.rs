//! Backups and exports of offloaded mail.

use std::sync::Arc;
use std::time::Duration;

use mailstore::ports::backup::BackupRequest;
use mailstore::ports::offload::OffloadTask;
use mailstore::ports::{AccountSelector, ExportQuery, NodeAdmin};
use mailstore::time::Timestamp;
use mailstore::{BlobId, StoreError};
use packs::ObjectName;
use replicas::{Content, Replication};
use simulation::{BucketState, SimBucket};
use topology::{BackupStep, Command};

use super::{Site, account_to, all_accounts};
use crate::offload::offload_all;
use crate::support::{DEMO, mail, mailbox_id, uid, uids};

#[tokio::test(start_paused = true)]
async fn a_backup_reads_the_bucket_and_is_restored_without_it() {
    let (bucket, directory) = (SimBucket::new(1), Arc::new(tempfile::tempdir().expect("a directory")));
    let old = Site::start_with(1, directory, Some(&bucket)).await;
    let id = old.add(DEMO, &["INBOX"]).await;
    let (router, message) = (old.world.router(), mail("Private", &id.to_string()));
    let query = ExportQuery {
        mailbox: mailbox_id(&old.session(DEMO).await, "INBOX").await,
        uids: uids(&[1]),
        content_offset: Some(0),
    };
    let export = async || old.world.first_running().node.exported_messages(id, query.clone()).await;
    let exported = export().await.expect("exported");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(offload_all(&old.world).await, 1);

    // Neither takes an outage for a loss.
    bucket.set_state(BucketState::Down);
    assert_eq!(export().await, Err(StoreError::OffloadUnavailable));
    old.back_up().await;
    let request = BackupRequest { since: Timestamp(0), account: None };
    let progress = router.save_group(router.group_at(id), request).await.expect("a leader");
    assert!(!progress.is_done, "{progress:?}");

    bucket.set_state(BucketState::Instant);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let new = old.replace().await;
    assert!(!old.world.first_running().content.is_cached(BlobId::of(&message)));
    assert_eq!(export().await, Ok(exported));
    assert_eq!(new.stored_by(all_accounts()).await, 1);
    let session = new.session(DEMO).await;
    assert_eq!(session.content(mailbox_id(&session, "INBOX").await, uid(1)).await, Ok(Some(message)));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_or_missing_object_is_repaired_from_the_backup() {
    let (bucket, directory) = (SimBucket::new(1), Arc::new(tempfile::tempdir().expect("a directory")));
    let site = Site::start_with(1, directory, Some(&bucket)).await;
    let id = site.add(DEMO, &["INBOX"]).await;
    site.back_up().await;
    assert_eq!(offload_all(&site.world).await, 1);
    let (running, session) = (site.world.first_running(), site.session(DEMO).await);
    let read = async || {
        for _ in 0..2 {
            running.content.age_cache().expect("aged");
        }
        session.content(mailbox_id(&session, "INBOX").await, uid(1)).await
    };
    let (offloader, message) = (running.node.offloader().expect("enabled"), mail("Private", &id.to_string()));
    let newest = || -> ObjectName { bucket.writes().pop().expect("a pack") };
    bucket.replace(newest(), bucket.object(newest()).map(|object| object.slice(..40)));
    for repaired in [1, 0] {
        let report = offloader.run(OffloadTask::Verify).await.expect("verified");
        assert_eq!((report.verified, report.repaired), (1, repaired));
    }
    assert_eq!(read().await, Ok(Some(message.clone())));

    // A reader's failure is enough to start a repair.
    bucket.replace(newest(), None);
    assert_eq!(read().await, Err(StoreError::OffloadUnavailable));
    tokio::time::sleep(Duration::from_mins(6)).await;
    assert_eq!(read().await, Ok(Some(message)));
}

#[tokio::test(start_paused = true)]
async fn a_purged_account_that_had_packs_is_restored_with_its_mail() {
    let (bucket, directory) = (SimBucket::new(1), Arc::new(tempfile::tempdir().expect("a directory")));
    let old = Site::start_with(1, directory, Some(&bucket)).await;
    let id = old.add(DEMO, &["INBOX"]).await;
    old.back_up().await;
    assert_eq!(offload_all(&old.world).await, 1);
    old.purge(DEMO).await;
    let (new, request) = (old.replace().await, account_to(AccountSelector::Id(id), None));
    assert_eq!(new.stored_by(request.clone()).await, 1);
    // Its ID is in use until its objects are deleted.
    assert_eq!(old.stored_by(request).await, 1);
    assert!(old.holder(DEMO).await.is_some_and(|holder| holder != id));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_has_yielded_leaves_the_bucket_alone() {
    let bucket = SimBucket::new(1);
    let site = Site::start_with(1, Arc::new(tempfile::tempdir().expect("a directory")), Some(&bucket)).await;
    let running = site.world.first_running();
    let step =
        async |step| running.replicas.propose_topology(&Command::Backup(step)).await.expect("committed");
    step(BackupStep::Yield(Timestamp(0))).await;
    site.add(DEMO, &["INBOX"]).await;
    let token = bucket.object(ObjectName::Claim);
    tokio::time::sleep(Duration::from_mins(61)).await;
    assert!(running.node.offloader().expect("enabled").run(OffloadTask::Run).await.is_err());
    assert_eq!((bucket.writes().len(), bucket.object(ObjectName::Claim)), (0, token.clone()));
    step(BackupStep::Claim(Timestamp(1))).await;
    tokio::time::sleep(Duration::from_mins(1)).await;
    offload_all(&site.world).await;
    assert_eq!(bucket.writes().len(), 1);
    assert_ne!(bucket.object(ObjectName::Claim), token);
}

#[tokio::test(start_paused = true)]
async fn offloading_resumes_soon_after_the_backup_that_it_has_waited_for() {
    let bucket = SimBucket::new(1);
    let site = Site::boot(1, Arc::new(tempfile::tempdir().expect("a directory")), Some(&bucket), true).await;
    site.add(DEMO, &["INBOX"]).await;
    tokio::time::sleep(Duration::from_mins(6)).await;
    let problem = || {
        site.world
            .first_running()
            .node
            .offloader()
            .expect("enabled")
            .stats()
            .problem
            .map(|problem| problem.to_string())
    };
    assert!(
        problem().is_some_and(|problem| problem.contains("the first backup is unfinished")),
        "{:?}",
        problem()
    );
    site.back_up().await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(problem(), None);
}
