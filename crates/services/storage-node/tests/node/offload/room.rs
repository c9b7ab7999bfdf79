//! Offloading frees a disk at its reserve, and imports wait for it.

use mailstore::ReachedLimit;
use mailstore::ports::{Import, MessageWithContent};
use mailstore::time::InternalDate;

use super::*;
use crate::space::leave_free;

/// With a grace period that the daily sweep would keep for a day.
async fn site(messages: Vec<Vec<u8>>, after: Duration) -> Site {
    let adjust = |options: &mut MachineOptions| {
        options.node.blob_grace = Duration::from_hours(24);
        options.node.offload.as_mut().expect("enabled").after = after;
    };
    Site::with((1, 1), messages, adjust).await
}

/// Imports a message, and returns how often it had to wait.
async fn import(site: &Site, content: &[u8]) -> Result<u32, StoreError> {
    let (account, mailbox) = (by_address(DEMO), mailbox_id(&site.session, "INBOX").await);
    let message = MessageWithContent {
        content: content.to_vec().into(),
        flags: no_flags(),
        internal_date: InternalDate { seconds: 1, zone_minutes: 0 },
        uid: None,
        saved: None,
        uidl: None,
    };
    let (router, mut waits) = (&site.session.router, 0);
    loop {
        match router.import_messages(&account, mailbox, vec![message.clone()]).await {
            Err(StoreError::Limit(ReachedLimit::Offloading)) => waits += 1,
            reply => return reply.map(|_| waits),
        }
        assert!(waits < 100, "the import waits forever");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_at_its_reserve_frees_its_disk() {
    let mut site = site((0..40).map(|number| noise(number, 100_000)).collect(), Duration::ZERO).await;
    leave_free(&site.world, 5 * MIB / 2);
    let new = mail("new", "text");
    assert_eq!(site.session.append(&inbox(), &new, no_flags()).await.err(), Some(StoreError::NoSpace));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(offloader(site.leader()).stalled_by(), None);
    site.session.append(&inbox(), &new, no_flags()).await.expect("there is room");
    assert_eq!(site.bucket.writes().len(), site.objects().len());
    site.assert_inbox_of(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn a_body_stays_for_another_account_that_has_not_offloaded_it() {
    let site = site(vec![noise(1, 100_000)], Duration::ZERO).await;
    let mut other = site.world.session(OTHER, PASSWORD).await.expect("a login");
    let trash = crate::support::name("Trash");
    other.append(&trash, &site.messages[0], no_flags()).await.expect("appended");
    leave_free(&site.world, 4 * MIB);
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert_eq!((site.objects().len(), site.copies(BlobId::of(&site.messages[0]))), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn an_import_of_three_disks_waits_above_the_reserve() {
    let (mut site, mut waits) = (site(Vec::new(), Duration::ZERO).await, 0);
    leave_free(&site.world, 7 * MIB);
    for number in 0..140 {
        site.messages.push(noise(number, 200_000));
        waits += import(&site, &site.messages[site.messages.len() - 1]).await.expect("imported");
        assert!(!site.leader().content.is_full(), "deliveries are refused");
    }
    assert!(waits > 0);
    site.assert_inbox_of(DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn an_import_ends_with_the_cause_if_nothing_can_be_offloaded() {
    let site = site(Vec::new(), Duration::from_hours(100 * 365 * 24)).await;
    leave_free(&site.world, 4 * MIB);
    let error = import(&site, &noise(1, 100)).await.expect_err("no room");
    assert!(error.to_string().contains("no more mail can be offloaded"), "{error}");
    let problem = offloader(site.leader()).stats().problem;
    assert!(matches!(problem, Some(OffloadError::Stalled(_))), "{problem:?}");
    leave_free(&site.world, 9 * MIB);
    assert_eq!(import(&site, &noise(1, 100)).await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_repeated_import_is_not_told_a_cause_that_was_removed() {
    let site = site(Vec::new(), Duration::ZERO).await;
    for number in 0..20 {
        import(&site, &noise(number, 300_000)).await.expect("imported");
    }
    site.bucket.set_state(BucketState::Down);
    leave_free(&site.world, 4 * MIB);
    let error = import(&site, &noise(20, 100)).await.expect_err("no room");
    assert!(error.to_string().contains("offloading fails"), "{error}");
    site.bucket.set_state(BucketState::Instant);
    tokio::time::sleep(Duration::from_secs(10)).await;
    import(&site, &noise(20, 100)).await.expect("resumed");
}
