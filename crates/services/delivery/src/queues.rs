//! Per-account work queues: transfers, outgoing mail, IMAPSIEVE events and webhook events.
//!
//! The leader of an account's group processes its queues. It learns of non-empty queues from applied entries
//! (`due.rs`), and from one scan when it becomes leader of a group or receives slots. It never polls.

mod due;
mod schedule;

use std::collections::BTreeSet;
use std::time::Duration;

use account_store::AccountStore;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId};
use replicas::AccountPredicate;
use tokio::sync::mpsc;

pub use due::{AllQueuesDue, QueuesDue};
pub(crate) use schedule::{QueueStatus, Schedule, SenderPool};

/// Delay before a failed scan of a group is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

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

/// Sends the possibly non-empty queues of one kind to `found`. Those that entries have filled do not wait for a scan.
pub async fn find_queues(
    store: &AccountStore,
    due: &QueuesDue,
    has_some: AccountPredicate,
    found: mpsc::Sender<AccountQueue>,
) {
    let send = async |group, account| {
        // The receiver lives as long as this sender.
        let _ = found.send(AccountQueue { group, account }).await;
    };
    let named = async {
        loop {
            for account in due.accounts.next().await {
                send(store.group_of(account), account).await;
            }
        }
    };
    let scanned = async {
        loop {
            let scans = due.scans.next().await;
            let some = scans.slots();
            for group in store.replication().groups() {
                let all = scans.groups.contains(&group);
                if !(all || some.is_some()) || !store.replication().leads(group) {
                    continue;
                }
                let slots = some.clone().filter(|_| !all);
                for account in scan(store, due, group, slots, has_some).await {
                    send(group, account).await;
                }
            }
        }
    };
    futures::future::join(named, scanned).await;
}

/// Returns the accounts of a group, or of some of its slots, that have a queue. A scan that fails is scheduled again.
async fn scan(
    store: &AccountStore,
    due: &QueuesDue,
    group: GroupId,
    slots: Option<SlotSet>,
    has_some: AccountPredicate,
) -> Vec<AccountId> {
    match store.replication().accounts_where(group, slots, has_some).await {
        Ok(accounts) => accounts,
        Err(error) => {
            tracing::warn!(group = group.0, %error, "failed to scan a group for account queues; will retry");
            tokio::time::sleep(RETRY_DELAY).await;
            due.group(group);
            Vec::new()
        }
    }
}
