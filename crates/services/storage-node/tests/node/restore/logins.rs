//! What a restore into a new cluster does to the logins of the old one.

use std::sync::Arc;

use super::domains::mark_indexed;
use super::{Site, all_accounts};
use crate::standing::{Event, cause_all_events, check, prepare};

#[tokio::test(start_paused = true)]
async fn logins_end_as_the_manual_says() {
    let (source, directory) = (Arc::default(), Arc::new(tempfile::tempdir().expect("a directory")));
    let old = Site::boot_adjusted(1, Arc::clone(&directory), None, |world| prepare(world, &source)).await;
    mark_indexed(&old);
    let mut logins = old.world.with_maintenance(cause_all_events(&old.world, &source)).await;
    old.back_up().await;
    let new = Site::boot_adjusted(2, directory, None, |world| prepare(world, &source)).await;
    mark_indexed(&new);
    new.stored_by(all_accounts()).await;
    new.world.with_maintenance(check(&new.world, &mut logins, Some(Event::Restore))).await;
}
