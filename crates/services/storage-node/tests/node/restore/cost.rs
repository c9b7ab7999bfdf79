//! The number of log entries that a restore writes.

use mailstore::ports::Administration;
use replicas::Replication;

use super::{Site, all_accounts};
use crate::support::{PASSWORD, by_address};

/// Returns the entries that restoring so many new accounts takes.
async fn entries_for(accounts: u64) -> u64 {
    let lost = Site::new().await;
    for number in 0..accounts {
        let added = lost.world.add_account(&format!("user{number}@example.org"), PASSWORD).await;
        added.expect("an account");
    }
    let new = lost.replace().await;
    let entries = || -> u64 {
        let applied = |group| new.world.first_running().replicas.applied(group);
        new.world.router().groups().into_iter().filter_map(applied).map(|position| position.index).sum()
    };
    assert_eq!(new.holder("user0@example.org").await, None);
    let before = entries();
    new.stored_by(all_accounts()).await;
    let written = entries() - before;
    let names = async |site: &Site| {
        let tree = site.world.router().mailbox_list(&by_address("user0@example.org")).await;
        let entries = tree.expect("an account").entries.into_iter();
        Vec::from_iter(
            entries.map(|entry| (entry.name, entry.subscribed, entry.mailbox.map(|own| own.uid_validity))),
        )
    };
    assert!(names(&lost).await.len() > 2);
    assert_eq!(names(&new).await, names(&lost).await);
    written
}

#[tokio::test(start_paused = true)]
async fn empty_account_takes_nine_entries() {
    let (few, more) = (entries_for(4).await, entries_for(14).await);
    assert!((more - few) / 10 <= 9, "{few} and {more}");
}
