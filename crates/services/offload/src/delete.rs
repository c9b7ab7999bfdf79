//! Deletes the objects of retired packs. Only a committed row permits that, never the absence of one, except when an
//! operator asks to delete orphans.

use std::time::Duration;

use account_store::Owner;
use futures::TryStreamExt;
use mailstore::command::Subject;
use mailstore::offload::{PackCommand, PackId, PackState};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use packs::ObjectName;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::tally::Tally;

/// How often, and at which interval, the members' logs are checked. The account's last entry may be a moment old.
const LOG_CHECKS: u32 = 20;
const LOG_CHECK_PAUSE: Duration = Duration::from_millis(50);
/// How often, and at which interval, the standby is checked. It may still be fetching recalled bodies.
const STANDBY_CHECKS: u32 = 5;
const STANDBY_CHECK_PAUSE: Duration = Duration::from_secs(1);

impl Offloader {
    /// Retires the packs that have stayed pending, and deletes those that have stayed retired. Returns the number deleted.
    pub(crate) async fn clean_up(&self, owner: Owner) -> Result<u64, OffloadError> {
        let Owner { group, account } = owner;
        let before = self.store.environment().expiry_now().before(self.options.times.settle_time);
        let (pending, retired) = self.query(owner, move |rows| settled(rows, before)).await?;
        for id in pending {
            self.change(account, PackCommand::Abandon(id)).await?;
        }
        if retired.is_empty() {
            return Ok(0);
        }
        self.check_claim().await?;
        let mut deleted = 0;
        loop {
            let next =
                move |rows: &dyn ReadRows| Ok(settled(rows, before)?.1.pop().zip(read::applied_index(rows)?));
            let Some((id, index)) = self.store.query_group(group, Subject::Account(account), next).await?
            else {
                return Ok(deleted);
            };
            self.wait_for_members(owner.group, index).await?;
            self.delete_object(account, id, "it is retired").await?;
            self.change(account, PackCommand::Forget(id)).await?;
            deleted += 1;
        }
    }

    /// Counts the objects without a row in these groups, and deletes them if asked. An upload that arrives after its pack was deleted
    /// leaves one. A young object may belong to a copy of the cluster that has not been noticed yet, and is left out.
    pub(crate) async fn find_orphans(
        &self,
        groups: &[GroupId],
        deletes: bool,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        self.check_claim().await?;
        let known = self.store.replication().known_topology();
        if deletes && known.is_some_and(|known| known.sites.salvage_since.is_some()) {
            let cause = "a salvage of the lost site may need these objects, so none is deleted before `facteur site finish`";
            return Err(StoreError::unavailable(cause).into());
        }
        let settled = self.store.steady_now().before(self.options.times.settle_time);
        let mut objects = self.options.tier.bucket.packs();
        // A row is committed before its object is written, so it is read after the object is listed.
        while let Some(((account, id), written)) = self.request(objects.try_next()).await? {
            let group = self.store.group_of(account);
            let has_row = move |rows: &dyn ReadRows| Ok(read::pack(rows, id)?.is_some());
            if written > settled
                || !groups.contains(&group)
                || self.store.query_group(group, Subject::Account(account), has_row).await?
            {
                continue;
            }
            tracing::info!(%account, pack = %id, deletes, "found an object that belongs to no pack");
            if deletes {
                self.check_claim().await?;
                self.delete_object(account, id, "it is an orphan").await?;
            }
            tally.lock().orphans += 1;
        }
        Ok(())
    }

    async fn delete_object(&self, account: AccountId, id: PackId, reason: &str) -> Result<(), OffloadError> {
        self.request(self.options.tier.bucket.delete(ObjectName::Pack(account, id))).await?;
        tracing::info!(%account, pack = %id, reason, "deleted a pack of offloaded mail");
        Ok(())
    }

    /// Waits until every member has logged an entry. A cluster may be recovered from any one of them, to which the pack would be live.
    async fn wait_for_members(&self, group: GroupId, index: u64) -> Result<(), StoreError> {
        for _ in 0..LOG_CHECKS {
            if self.store.replication().is_logged_everywhere(group, index) {
                return self.wait_for_standby(group).await;
            }
            tokio::time::sleep(LOG_CHECK_PAUSE).await;
        }
        Err(StoreError::unavailable("a replica is behind, so no pack is deleted"))
    }

    /// Waits until the second site needs no retired pack: it has the entries, and the bodies that were recalled.
    pub(crate) async fn wait_for_standby(&self, group: GroupId) -> Result<(), StoreError> {
        for _ in 0..STANDBY_CHECKS {
            if self.store.replication().is_on_standby(group).await {
                return Ok(());
            }
            tokio::time::sleep(STANDBY_CHECK_PAUSE).await;
        }
        Err(StoreError::unavailable(
            "the second site is behind and still needs the bucket, so no pack is deleted; see `facteur site status`",
        ))
    }
}

/// Returns the packs that have been pending, and those that have been retired, since before a time.
fn settled(rows: &dyn ReadRows, before: Timestamp) -> Result<(Vec<PackId>, Vec<PackId>), TableError> {
    let packs = read::packs(rows)?;
    let those = |state| {
        packs.iter().filter(|pack| pack.state == state && pack.since <= before).map(|pack| pack.id).collect()
    };
    Ok((those(PackState::Pending), those(PackState::Retired)))
}
