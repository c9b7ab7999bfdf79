//! Lists what all groups hold, each item once, while slots move between them.
//!
//! A listing visits one group after another, so a slot that moves could be missed in both groups or appear in both. Each round
//! therefore takes a slot's items only from the group that owned it when the round began. The next round resumes the slots that
//! have moved meanwhile, in their new groups and after their last item.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::ids::SLOT_COUNT;
use mailstore::ports::{BoxStream, StorageNode};
use mailstore::{GroupId, Slot, StoreError};
use tokio::time::{Instant, sleep};
use topology::{MoveOutcome, SlotMap};

use crate::router::Router;

/// How long a listing waits for a committed slot move to end.
const ARRIVAL_WAIT_MAX: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STILL_MOVING: StoreError = StoreError::unavailable(
    "accounts that are moving between groups have been left out; try again afterwards",
);

type Items<T> = BoxStream<Result<T, StoreError>>;
type ListGroup<T> =
    dyn Fn(Arc<dyn StorageNode>, GroupId) -> BoxFuture<'static, Result<Items<T>, StoreError>> + Send + Sync;

/// What to list.
pub struct Listing<T, K> {
    /// The listing's name in the log.
    pub subject: &'static str,
    /// How many groups are asked at a time.
    pub concurrency: usize,
    /// Returns an item's slot, and the key by which a group orders its items.
    pub position: fn(&T) -> (Slot, K),
    /// Asks a group's leader for its items.
    pub list: Arc<ListGroup<T>>,
}

struct Progress<T, K> {
    router: Router,
    listing: Listing<T, K>,
    /// The slots that a later round has to list.
    left: BTreeSet<Slot>,
    /// The slots of this round, with their groups.
    owners: BTreeMap<Slot, GroupId>,
    items: Items<(GroupId, T)>,
    /// The key of the last item of each slot.
    last: BTreeMap<Slot, K>,
    /// The key of the last item of each slot when this round began.
    resumed_after: BTreeMap<Slot, K>,
}

impl Router {
    /// Lists the items of all groups. An unavailable group yields an error, and the others follow.
    pub fn list_groups<T, K>(&self, listing: Listing<T, K>) -> Items<T>
    where
        T: Send + 'static,
        K: Ord + Clone + Send + 'static,
    {
        self.list_slots(listing, (0..SLOT_COUNT).map(Slot).collect())
    }

    /// Lists the items of some slots, and asks only their groups. Without a topology, it yields the other items of those groups too.
    pub(crate) fn list_slots<T, K>(&self, listing: Listing<T, K>, slots: BTreeSet<Slot>) -> Items<T>
    where
        T: Send + 'static,
        K: Ord + Clone + Send + 'static,
    {
        let progress = Progress {
            router: self.clone(),
            listing,
            left: slots,
            owners: BTreeMap::new(),
            items: stream::empty().boxed(),
            last: BTreeMap::new(),
            resumed_after: BTreeMap::new(),
        };
        stream::unfold(progress, |mut progress| async move { Some((progress.next().await?, progress)) })
            .fuse()
            .boxed()
    }

    /// Returns the owners of the slots, and the slots whose new owner may not serve them yet.
    fn slot_owners(&self) -> BoxFuture<'_, (SlotMap, BTreeSet<Slot>)> {
        Box::pin(async move {
            let mut known = self.topology().and_then(|access| access.known().get());
            // A source can release its slots before this process has heard of the commit.
            if let Some(access) = self.topology()
                && known.as_ref().is_none_or(|known| !known.moves.is_empty())
            {
                known = access.poll_all("").await.newest;
            }
            let Some(known) = known else {
                return (self.slots(), BTreeSet::new());
            };
            let committed =
                known.moves.values().filter(|moved| matches!(moved.outcome, MoveOutcome::Done(_)));
            (known.slots.clone(), committed.flat_map(|moved| moved.slots.iter()).collect())
        })
    }
}

impl<T: Send + 'static, K: Ord + Clone> Progress<T, K> {
    async fn next(&mut self) -> Option<Result<T, StoreError>> {
        loop {
            match self.items.next().await {
                Some(Ok((group, item))) if self.is_new(group, &item) => {
                    self.last.extend([(self.listing.position)(&item)]);
                    return Some(Ok(item));
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Some(Err(error)),
                None => match self.begin_round().await {
                    Ok(()) if self.owners.is_empty() => return None,
                    Ok(()) => {}
                    Err(error) => {
                        self.left.clear();
                        return Some(Err(error));
                    }
                },
            }
        }
    }

    fn is_new(&self, group: GroupId, item: &T) -> bool {
        let (slot, key) = (self.listing.position)(item);
        // Without a topology, no slot moves.
        self.router.topology().is_none()
            || (self.owners.get(&slot) == Some(&group) && self.resumed_after.get(&slot) < Some(&key))
    }

    /// Chooses the slots of the next round. There are none when the listing is complete.
    async fn begin_round(&mut self) -> Result<(), StoreError> {
        let deadline = Instant::now() + ARRIVAL_WAIT_MAX;
        loop {
            let (slots, arriving) = self.router.slot_owners().await;
            let listed = std::mem::take(&mut self.owners).into_iter();
            let moved = listed.filter(|(slot, group)| slots.group_of(*slot) != *group);
            self.left.extend(moved.map(|(slot, _)| slot));
            let settled = self.left.extract_if(.., |slot| !arriving.contains(slot));
            self.owners = settled.map(|slot| (slot, slots.group_of(slot))).collect();
            if !self.owners.is_empty() || self.left.is_empty() {
                break;
            }
            if Instant::now() >= deadline {
                return Err(STILL_MOVING);
            }
            sleep(POLL_INTERVAL).await;
        }
        self.resumed_after.clone_from(&self.last);
        self.items = self.items_of(self.owners.values().copied().collect());
        Ok(())
    }

    fn items_of(&self, groups: BTreeSet<GroupId>) -> Items<(GroupId, T)> {
        let router = self.router.clone();
        let list = Arc::clone(&self.listing.list);
        let subject = self.listing.subject;
        let lists = stream::iter(groups).map(move |group| {
            let router = router.clone();
            let list = Arc::clone(&list);
            async move {
                match router.at_leader(group, |node| list(node, group)).await {
                    Ok(items) => items.map_ok(move |item| (group, item)).boxed(),
                    Err(error) => {
                        tracing::warn!(group = group.0, %error, "failed to list the {subject} of a group");
                        stream::iter([Err(error)]).boxed()
                    }
                }
            }
        });
        lists.buffered(self.listing.concurrency).flatten().boxed()
    }
}
