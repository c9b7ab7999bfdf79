//! Brings offloaded bodies back to the nodes.

use std::collections::BTreeSet;

use account_store::Owner;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::StoreError;
use mailstore::offload::{PackCommand, PackState};
use mailstore_engine::read;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::plan::{OldPack, live_packs};
use crate::tally::Tally;
use crate::write::Origin;

/// Bodies that are stored at once, so that they share syncs.
const BODIES_AT_ONCE: usize = 8;

impl Offloader {
    /// Leaves an account without a live or pending pack. Later runs delete the objects.
    pub(crate) async fn recall_account(&self, owner: Owner, tally: &Tally) -> Result<(), OffloadError> {
        // Otherwise a former leader could still commit it.
        for pack in self.query(owner, read::packs).await? {
            if pack.state == PackState::Pending {
                self.change(owner.account, PackCommand::Abandon(pack.id)).await?;
            }
        }
        // A pack that cannot be read is repaired, and its successor recalled in the next round.
        let mut tried = BTreeSet::new();
        let mut outcome = Ok(());
        for may_repair in [true, false] {
            let mut packs = self.query(owner, |rows| live_packs(rows, &|_| true)).await?;
            packs.retain(|(pack, _)| tried.insert(pack.id));
            for (pack, _) in packs {
                let id = pack.id;
                match self.recall_in_time(owner, pack, tally).await {
                    Err(OffloadError::Store(StoreError::OffloadUnavailable)) if may_repair => {
                        match self.scrub(owner, move |damaged| damaged == id, tally).await {
                            Err(error @ OffloadError::Damaged(..)) => outcome = Err(error),
                            scrubbed => {
                                scrubbed?;
                                // It may have been intact after all.
                                tried.remove(&id);
                            }
                        }
                    }
                    recalled => recalled?,
                }
            }
        }
        outcome
    }

    async fn recall_in_time(&self, owner: Owner, pack: OldPack, tally: &Tally) -> Result<(), OffloadError> {
        let id = pack.id;
        let bodies = pack.kept.len() as u64;
        let bytes = pack.contents.frame_bytes();
        // At its reserve, a replica would refuse new mail.
        if let Some(node) = self.short_replica(owner.group).await? {
            return Err(OffloadError::NoRoom(node));
        }
        self.rate.consume(bytes).await;
        // Until the commit, only their grace period keeps the bodies from a sweep.
        let recalled = tokio::time::timeout(self.blob_grace / 2, self.recall_pack(owner, pack)).await;
        recalled.unwrap_or(Err(StoreError::OutcomeUnknown.into()))?;
        self.forget_damage(owner.account, |damaged| damaged == id);
        let mut tally = tally.lock();
        tally.recalled += bodies;
        tally.retired += 1;
        tally.bytes_done += bytes;
        Ok(())
    }

    /// Stores the referenced bodies of a pack on the nodes again, and retires it.
    async fn recall_pack(&self, owner: Owner, old: OldPack) -> Result<(), OffloadError> {
        let stored = stream::iter(old.kept.clone()).map(|blob| async move {
            if self.store.store_offloaded_again(owner.group, owner.account, blob).await? {
                Ok(())
            } else {
                Err(StoreError::unavailable("a pack was replaced during the recall; repeat it"))
            }
        });
        stored.buffered(BODIES_AT_ONCE).try_collect::<()>().await?;
        self.commit(owner, self.new_pack(owner).await?, Origin::Recalled(old.id, old.kept)).await
    }
}
