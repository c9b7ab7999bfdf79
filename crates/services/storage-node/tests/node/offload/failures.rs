//! A bucket that is down, stalls or returns the wrong bytes, and a disk without room for the cache.

use std::time::Duration;

use mailstore::ports::DeliveryOutcome;
use mailstore::{BlobId, StoreError};
use packs::ObjectName;
use replicas::Content;
use simulation::BucketState;
use storage_node::OffloadError;

use super::{GROUP, MIB, OTHER, Site, nodes, offload_all};
use crate::filtering::deliver_to;
use crate::space::leave_free;
use crate::support::{DEMO, mail};

/// Awaits work that must end within this much simulated time.
async fn within<T>(seconds: u64, work: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(Duration::from_secs(seconds), work).await;
    done.expect("it ends in time")
}

#[tokio::test(start_paused = true)]
async fn only_reads_of_old_mail_fail_and_they_fail_promptly() {
    for state in [BucketState::Down, BucketState::Stalled] {
        let site = Site::new(3).await.offloaded().await;
        let mut client = site.imap().await;
        site.bucket.set_state(state);
        let reads = site.bucket.reads();
        assert_eq!(
            within(1, deliver_to(&site.world, DEMO, 1, &mail("new", "text"))).await,
            DeliveryOutcome::Done
        );
        for command in [
            "APPEND INBOX {4+}\r\ntext",
            "FETCH 1:* (ENVELOPE BODYSTRUCTURE PREVIEW BODY.PEEK[HEADER.FIELDS (SUBJECT)])",
            "STORE 1:* +FLAGS (\\Seen)",
            "SEARCH SUBJECT old",
            "SORT (SUBJECT) UTF-8 ALL",
            "THREAD REFERENCES UTF-8 ALL",
            "COPY 1:* Sent",
            "FETCH 6:7 BODY[]",
        ] {
            let responses = within(1, client.run(command)).await;
            assert!(responses.contains("tag OK"), "{command}: {responses}");
        }
        assert_eq!(site.bucket.reads(), reads);
        for (command, seconds) in [
            // The leader tries first, then all replicas.
            ("FETCH 1 BODY[]", 11),
            ("SEARCH BODY text", 6),
            ("FETCH 3 BODY[1]<9.9>", 6),
            ("FETCH 2 BODY[]", 7),
            ("FETCH 1:* BODY[]", 2),
        ] {
            let responses = within(seconds, client.run(command)).await;
            let failure = if command.starts_with("FETCH") { "* BYE" } else { "tag NO" };
            let last = responses.lines().last().unwrap_or_default();
            assert!(last.starts_with(&format!("{failure} [UNAVAILABLE]")), "{command}: {responses}");
            assert_eq!(responses.contains("* 7 FETCH"), command.contains("1:*"), "{responses}");
            client = site.imap().await;
        }
        assert!(site.bucket.reads() <= reads + 3 * 3, "each node gives up after three");
        for running in nodes(&site.world) {
            assert_eq!(running.node.reconcile_content().await.missing, 0);
        }
        site.bucket.set_state(BucketState::Healthy);
        tokio::time::sleep(Duration::from_secs(5)).await;
        site.assert_inbox_of(DEMO).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_damaged_object_is_never_served() {
    let site = Site::new(1).await.offloaded().await;
    let name = site.bucket.writes()[0];
    let object = site.bucket.object(name).expect("an object");
    let mut altered = object.to_vec();
    altered[40] ^= 1;
    for damaged in [None, Some(object.slice(..0)), Some(object.slice(..40)), Some(altered.into())] {
        site.bucket.replace(name, damaged);
        // There is no backup.
        assert_eq!(site.range(1, 0, 10).await, Err(mailstore::Rejection::ContentLost.into()));
    }
    assert!(site.range(2, 0, u32::MAX).await == Ok(site.messages[1].clone()));
    site.bucket.replace(name, Some(object));
    site.assert_inbox_of(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_offloaded_to_a_bucket_that_is_down_or_is_another() {
    let site = Site::new(3).await;
    site.bucket.set_state(BucketState::Down);
    assert!(matches!(site.run().await, Err(OffloadError::Bucket(_))));
    site.bucket.set_state(BucketState::Healthy);
    let claim = site.bucket.object(ObjectName::Claim);
    site.bucket.replace(ObjectName::Claim, None);
    site.pass(Duration::from_hours(2)).await;
    assert_eq!(site.run().await, Err(OffloadError::Unclaimed));
    for running in nodes(&site.world) {
        assert_eq!(running.node.reconcile_content().await.removed, 0);
    }
    assert_eq!((site.bucket.objects().len(), site.copies(BlobId::of(&site.messages[0]))), (0, 3));
    site.bucket.replace(ObjectName::Claim, claim);
    assert_eq!(offload_all(&site.world).await, 5);
}

#[tokio::test(start_paused = true)]
async fn lost_summaries_come_from_a_replica_or_else_from_the_bodies() {
    for (machines, requests) in [(3, 0), (1, 5)] {
        let site = Site::new(machines).await;
        let listed = site.list().await;
        let mut site = site.offloaded().await;
        // A restart empties the cache of summaries.
        for name in site.world.names().to_vec() {
            site.world.stop(&name).await.expect("stopped");
            site.world.boot(&name).await.expect("started");
        }
        site.session = site.world.session(DEMO, crate::support::PASSWORD).await.expect("a login");
        let leader = crate::support::leader_of(&site.world, GROUP).expect("a leader");
        let content = &site.world.running(&leader).expect("running").content;
        let everything = content.reconcile(GROUP, &Default::default(), mailstore::time::Timestamp(u64::MAX));
        assert!(everything.expect("swept").removed >= 1);
        let reads = site.bucket.reads();
        assert_eq!(site.list().await, listed);
        assert!(
            site.bucket.reads() - reads <= requests + 1 && (requests == 0) == (site.bucket.reads() == reads)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn only_one_read_waits_for_a_bucket_that_keeps_stalling() {
    let mut site = Site::new(1).await.offloaded().await;
    let second = mail("second", "in another pack");
    let (inbox, flags) = (crate::support::inbox(), crate::support::no_flags());
    site.session.append(&inbox, &second, flags).await.expect("appended");
    assert_eq!(offload_all(&site.world).await, 1);
    site.bucket.set_state(BucketState::Stalled);
    for _ in 0..3 {
        assert_eq!(site.range(1, 0, 10).await, Err(StoreError::OffloadUnavailable));
    }
    tokio::time::sleep(Duration::from_secs(6)).await;
    let timed = async |number| {
        let began = tokio::time::Instant::now();
        assert!(site.range(number, 0, 10).await.is_err());
        began.elapsed().as_secs()
    };
    let (one, other) = tokio::join!(timed(1), timed(6));
    assert_eq!(one + other, 1);
}

#[tokio::test(start_paused = true)]
async fn old_mail_is_read_without_filling_a_nearly_full_disk() {
    let site = Site::new(1).await.offloaded().await;
    let content = &site.world.first_running().content;
    let reserve = content.space().reserve_bytes;
    for free in [reserve + MIB, reserve - 1] {
        leave_free(&site.world, free);
        let stored = content.stored_bytes();
        site.assert_inbox_of(DEMO).await;
        assert_eq!(content.stored_bytes(), stored);
        super::empty_caches(&site.world);
        assert!(!content.is_cached(BlobId::of(&site.messages[4])));
    }
    leave_free(&site.world, reserve + MIB);
    site.assert_inbox_of(DEMO).await;
    let delivered = deliver_to(&site.world, OTHER, 1, &mail("new", "text")).await;
    assert_eq!(delivered, DeliveryOutcome::Done);

    // Storing a body again reads it from the cache.
    let blob = BlobId::of(&site.messages[4]);
    content.adopt(GROUP, blob, GROUP).await.expect("stored");
    assert_eq!(site.copies(blob), 1);
}

#[tokio::test(start_paused = true)]
async fn the_cache_leaves_a_disk_that_mail_has_nearly_filled() {
    let site = Site::new(1).await.offloaded().await;
    let content = &site.world.first_running().content;
    let is_cached = || content.is_cached(BlobId::of(&site.messages[0]));
    site.assert_inbox_of(DEMO).await;
    site.pass(Duration::from_secs(10)).await;
    assert!(is_cached());
    leave_free(&site.world, content.space().reserve_bytes + 60 * MIB);
    site.pass(Duration::from_secs(10)).await;
    assert!(!is_cached());
    site.assert_inbox_of(DEMO).await;
}
