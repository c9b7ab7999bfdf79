//! What reading offloaded mail costs, and whom the failure of one object or one node affects.

use replicas::ReadKind;
use simulation::Random;

use super::*;
use crate::filtering::{activate_as, deliver_to, filter};

async fn site(count: u64) -> Site {
    let messages = (0..count).map(|number| noise(number, 10_000)).collect();
    let site = Site::with((1, 1), messages, |_| {}).await;
    site.offloaded().await
}

#[tokio::test(start_paused = true)]
async fn any_order_takes_about_its_bytes_from_the_bucket() {
    let site = site(300).await;
    let stored: usize = site
        .objects()
        .into_iter()
        .filter_map(|name| site.bucket.object(name))
        .map(|object| object.len())
        .sum();
    let (forwards, mut random) = (Vec::from_iter(1..=300), Random::new(1));
    let mut shuffled = forwards.clone();
    shuffled.sort_by_cached_key(|_| random.draw());
    let orders = [
        (forwards.clone(), 60),
        (Vec::from_iter((1..=300).rev()), 60),
        (shuffled.clone(), 400),
        (forwards[..40].to_vec(), 30),
        (shuffled[..40].to_vec(), 60),
    ];
    for (order, requests_max) in orders {
        empty_caches(&site.world);
        tokio::time::sleep(Duration::from_secs(61)).await;
        let (bytes, requests) = (site.bucket.bytes_read(), site.bucket.reads());
        for number in &order {
            let read = site.range(*number, 0, u32::MAX).await;
            assert!(read.as_ref() == Ok(&site.messages[*number as usize - 1]), "{number}");
        }
        let (bytes, requests) = (site.bucket.bytes_read() - bytes, site.bucket.reads() - requests);
        let wanted = (stored * order.len() / 300) as u64;
        assert!(
            bytes * 2 <= wanted * 3 && requests <= requests_max,
            "{bytes} of {wanted} in {requests}: {order:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_that_always_fails_leaves_the_others_readable() {
    let site = site(150).await;
    site.bucket.fail_reads_of(site.objects()[0]);
    for number in 1..10 {
        assert_eq!(site.range(number, 0, 9).await, Err(StoreError::OffloadUnavailable));
    }
    assert!(site.range(150, 0, 9).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn followers_serve_what_the_leader_cannot_reach() {
    let site = Site::new(3).await.offloaded().await;
    site.bucket.deny(leader_of(&site.world, GROUP).as_deref());
    for (message, number) in site.messages.iter().zip(1..) {
        assert!(site.range(number, 0, u32::MAX).await.as_ref() == Ok(message), "{number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_of_unreadable_mail_fails_and_lets_the_next_one_pass() {
    let mut site = Site::new(1).await.offloaded().await;
    site.session.append(&inbox(), &mail("new", "text"), no_flags()).await.expect("appended");
    let mut other = Imap::connect(&site.world, OTHER).await;
    other.run(&format!("SETACL INBOX {DEMO} lri")).await;
    site.bucket.lose_everything();
    let (mut imap, target) = (site.imap().await, format!("\"Other Users/{OTHER}/INBOX\""));
    let refused = imap.run(&format!("UID COPY 1 {target}")).await;
    assert!(refused.contains("tag NO [UNAVAILABLE]"), "{refused}");
    let copied = imap.run(&format!("UID COPY 6 {target}")).await;
    assert!(copied.contains("tag OK [COPYUID"), "{copied}");
}

/// A COPY that waits for the bucket does not hold up what Sieve files into the same shared mailbox.
#[tokio::test(start_paused = true)]
async fn filed_mail_does_not_wait_behind_a_copy_of_unreadable_mail() {
    let mut world = World::new(&WorldOptions { groups: 1, has_topology: true, ..WorldOptions::single(1) });
    world.filter_deliveries(&(filter(&[]) as _));
    let mut site = Site::in_world(world, vec![noise(1, 10_000)], |_| {}).await.offloaded().await;
    let mut other = Imap::connect(&site.world, OTHER).await;
    other.run(&format!("SETACL INBOX {DEMO} lrip")).await;
    let target = format!("\"Other Users/{OTHER}/INBOX\"");
    activate_as(&mut site.session, "rules", &format!("require \"fileinto\"; fileinto {target};")).await;
    site.bucket.set_state(BucketState::Down);
    let mut imap = site.imap().await;
    let copy = format!("UID COPY 1 {target}");
    let deliveries = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        for number in 1..=3 {
            deliver_to(&site.world, DEMO, number, &mail(&format!("new{number}"), "text")).await;
        }
        tokio::time::sleep(Duration::from_secs(10)).await;
        other.run("STATUS INBOX (MESSAGES)").await
    };
    let (refused, status) = tokio::join!(imap.run(&copy), deliveries);
    assert!(refused.contains("tag NO"), "{refused}");
    assert!(status.contains("(MESSAGES 3)"), "{status}");
}

#[tokio::test(start_paused = true)]
async fn sort_of_offloaded_mail_counts_no_read_of_absent_summaries() {
    let site = site(32).await;
    let reads = || site.world.first_running().content.read_counts().reads(ReadKind::Summary);
    let mut client = site.imap().await;
    let before = reads();
    let sorted = client.run("SORT (SUBJECT) UTF-8 ALL").await;
    assert!(sorted.contains("tag OK"), "{sorted}");
    assert_eq!(reads(), before);
}
