//! Auto-expunge of Trash.

use std::time::Duration;

use simulation::{World, WorldOptions};

use crate::support::{DEMO, PASSWORD, mail, name, no_flags, uids_in};

#[tokio::test(start_paused = true)]
async fn trash_is_expunged_after_retention_period() {
    let day = Duration::from_secs(24 * 3600);
    let mut world = World::new(&WorldOptions::single(1));
    let node = &mut world.machine_mut("node-1").options.node;
    node.retention.trash = Some(7 * day);
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let append = async |mailbox: &str| {
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        let (mailbox, message) = (name(mailbox), mail("old", "text"));
        let appended = session.append(&mailbox, &message, no_flags());
        appended.await.expect("appended");
    };
    append("INBOX").await;
    append("Trash").await;
    tokio::time::advance(4 * day).await;
    append("Trash").await;
    let node = &world.first_running().node;
    assert_eq!(node.expire_messages().await, Ok(0));
    tokio::time::advance(4 * day).await;
    assert_eq!(node.expire_messages().await, Ok(1));
    assert_eq!(node.expire_messages().await, Ok(0));
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert_eq!(uids_in(&session, "Trash").await, [2]);
}

#[tokio::test(start_paused = true)]
async fn nothing_expires_for_an_hour_after_a_boot_with_a_large_gap() {
    let day = Duration::from_hours(24);
    for is_corrected in [true, false] {
        let mut world = World::new(&WorldOptions::single(1));
        world.machine_mut("node-1").options.node.retention.trash = Some(day);
        world.boot_all().await.expect("the node boots");
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        session.append(&name("Trash"), &mail("old", "text"), no_flags()).await.expect("appended");
        let clock = world.machine_mut("node-1").environment.clone();
        clock.set_clock_forward(30 * day);
        clock.reboot_clock();
        let node = &world.first_running().node;
        assert_eq!(node.expire_messages().await, Ok(0));
        if is_corrected {
            clock.set_clock_right();
        }
        clock.synchronise_alone();
        tokio::time::advance(day / 24).await;
        assert_eq!(node.expire_messages().await, Ok(u64::from(!is_corrected)));
    }
}
