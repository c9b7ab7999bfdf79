//! Per-account work queues: transfers, outgoing mail, IMAPSIEVE events and webhook events.
//!
//! The leader of an account's group processes its queues. It learns of non-empty queues from applied entries
//! (`due.rs`), and from one scan for all kinds when it becomes leader of a group or receives slots
//! (`storage-node/src/queue_scan.rs`). It never polls.

mod due;
mod schedule;

use std::collections::BTreeSet;

use account_store::AccountStore;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use mailstore::{AccountId, GroupId};
use tokio::sync::mpsc;

pub use due::{AllQueuesDue, QueuesDue, RequestedScans};
pub(crate) use schedule::{QueueStatus, Schedule, SenderPool};

/// An account whose queue may be non-empty, and the group that owns the account.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AccountQueue {
    /// The group.
    pub group: GroupId,
    /// The account.
    pub account: AccountId,
}

/// Drains queues as they are discovered, up to `queues_max` concurrently. A stuck queue does not block the others.
pub(crate) async fn drain_each<'a>(
    mut found: mpsc::Receiver<AccountQueue>,
    queues_max: usize,
    drain: impl Fn(AccountQueue) -> BoxFuture<'a, ()>,
) {
    let mut draining = FuturesUnordered::new();
    let mut known = BTreeSet::new();
    // Queues that were rediscovered while being drained, perhaps just after they were seen empty.
    let mut again = BTreeSet::new();
    loop {
        // Both branches are cancel-safe.
        let begun = tokio::select! {
            Some(drained) = draining.next() => {
                known.remove(&drained);
                again.take(&drained)
            }
            queue = found.recv(), if known.len() < queues_max => queue,
        };
        let Some(queue) = begun else { continue };
        if known.insert(queue) {
            let drained = drain(queue);
            draining.push(async move {
                drained.await;
                queue
            });
        } else {
            again.insert(queue);
        }
    }
}

/// Sends the possibly non-empty queues of one kind to `found`. Those that entries have filled do not wait behind those that a scan has
/// found. Never returns.
pub async fn find_queues(store: &AccountStore, due: &QueuesDue, found: mpsc::Sender<AccountQueue>) {
    let send = async |queue| {
        // The receiver lives as long as this sender.
        let _ = found.send(queue).await;
    };
    let named = async {
        loop {
            for account in due.accounts.next().await {
                let group = store.group_of(account);
                send(AccountQueue { group, account }).await;
            }
        }
    };
    let scanned = async {
        loop {
            for queue in due.scanned.next().await {
                send(queue).await;
            }
        }
    };
    futures::future::join(named, scanned).await;
}
