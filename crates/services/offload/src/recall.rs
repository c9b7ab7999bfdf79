//! Brings offloaded bodies back to the nodes.

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::offload::{PackCommand, PackState};
use mailstore::{GroupId, StoreError};
use mailstore_engine::read;

use crate::error::OffloadError;
use crate::offloader::{Offloader, Owner};
use crate::plan::{OldPack, live_packs};
use crate::run::Tally;

/// Bodies that are stored at once, so that they share syncs.
const BODIES_AT_ONCE: usize = 8;

impl Offloader {
    /// Leaves an account without a live or pending pack. Later runs delete the objects.
    pub(crate) async fn recall_account(&self, owner: Owner, tally: &Tally) -> Result<(), OffloadError> {
        // Otherwise a former leader could still commit it.
        for pack in self.query(owner, read::packs).await? {
            if pack.state == PackState::Pending {
                self.change(owner.1, PackCommand::Abandon(pack.id)).await?;
            }
        }
        let mut may_repair = true;
        'packs: loop {
            for (pack, _) in self.query(owner, |rows| live_packs(rows, &|_| true)).await? {
                let (bodies, bytes) = (pack.kept.len() as u64, pack.contents.frame_bytes());
                self.check_room(owner.0).await?;
                self.rate.consume(bytes).await;
                // Until the commit, only their grace period keeps the bodies from a sweep.
                let recalled = tokio::time::timeout(self.blob_grace / 2, self.recall_pack(owner, pack)).await;
                match recalled.unwrap_or(Err(StoreError::OutcomeUnknown.into())) {
                    Err(OffloadError::Store(StoreError::OffloadUnavailable)) if may_repair => {
                        may_repair = false;
                        self.scrub(owner, |_| true, tally).await?;
                        continue 'packs;
                    }
                    recalled => recalled?,
                }
                let mut tally = tally.lock();
                tally.recalled += bodies;
                tally.retired += 1;
                tally.bytes_done += bytes;
            }
            self.forget_damage(owner.1, |_| true);
            return Ok(());
        }
    }

    /// Stores the referenced bodies of a pack on the nodes again, and retires it.
    async fn recall_pack(&self, owner: Owner, old: OldPack) -> Result<(), OffloadError> {
        let stored = stream::iter(old.kept.clone()).map(|blob| async move {
            match self.store.store_offloaded_again(owner, blob).await? {
                true => Ok(()),
                false => Err(StoreError::unavailable(
                    "a pack was replaced during the recall; repeat it",
                )),
            }
        });
        stored.buffered(BODIES_AT_ONCE).try_collect::<()>().await?;
        self.commit(owner, self.new_pack(owner).await?, vec![old.id], old.kept)
            .await
    }

    /// Fails before a replica's disk reaches its reserve, where it would refuse new mail.
    async fn check_room(&self, group: GroupId) -> Result<(), OffloadError> {
        let mut nodes = self
            .store
            .router()?
            .bucket_access(Some(group), false)
            .await
            .into_iter();
        let full = nodes.find(|(_, access)| access.as_ref().is_ok_and(|access| !access.has_room));
        full.map_or(Ok(()), |(node, _)| Err(OffloadError::NoRoom(node)))
    }
}
