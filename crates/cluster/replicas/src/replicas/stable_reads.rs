//! Reads for long scans of a replica's rows, which must never see a snapshot that is only partly installed.
//!
//! Each read is checked on its own. A check around the whole scan would also fail whenever the replica writes a
//! snapshot, so that a large and busy group could never be scanned.

use std::collections::BTreeSet;
use std::sync::Arc;

use consensus::{Group, MailMachine, StableRows, account_of};
use mailstore::{AccountId, BlobId, Outage, StoreError};

use super::Replicas;

/// Attempts at a read that overlaps a change of snapshot.
const ATTEMPTS_MAX: usize = 3;

pub(super) fn catching_up() -> StoreError {
    StoreError::from(Outage::ReplicaBehind)
}

impl Replicas {
    /// Returns the position of the rows.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] while a snapshot replaces them, and once the replica has been restarted to rebuild
    /// them.
    pub(super) async fn stable_rows(
        &self,
        group: &Arc<Group<MailMachine>>,
    ) -> Result<StableRows, StoreError> {
        let stable = group.stable_rows().await.map_err(|error| self.store_error(&error))?;
        if !Arc::ptr_eq(group, &self.group(group.id())?) {
            return Err(catching_up());
        }
        stable.ok_or_else(catching_up)
    }

    /// Lists the accounts changed after a log index, or all. `stable` is the last known position of the rows, and is
    /// updated.
    pub(super) async fn changed_accounts(
        &self,
        group: &Arc<Group<MailMachine>>,
        after_index: Option<u64>,
        stable: &mut StableRows,
    ) -> Result<BTreeSet<AccountId>, StoreError> {
        let list = || group.subjects_changed(after_index);
        let changed = self.read_stably(group, stable, list).await?;
        let changed = changed.map_err(|error| self.store_error(&error))?;
        Ok(changed.iter().filter_map(account_of).collect())
    }

    /// Returns the blobs that an account references. `stable` is as in [`changed_accounts`](Self::changed_accounts).
    pub(super) async fn stable_blobs(
        &self,
        group: &Arc<Group<MailMachine>>,
        account: AccountId,
        stable: &mut StableRows,
    ) -> Result<Vec<BlobId>, StoreError> {
        let read = || self.blobs_referenced_by(group, account);
        self.read_stably(group, stable, read).await?
    }

    async fn read_stably<F: Future>(
        &self,
        group: &Arc<Group<MailMachine>>,
        stable: &mut StableRows,
        read: impl Fn() -> F,
    ) -> Result<F::Output, StoreError> {
        for _ in 0..ATTEMPTS_MAX {
            let result = read().await;
            let before = std::mem::replace(stable, self.stable_rows(group).await?);
            if before.snapshot == stable.snapshot {
                return Ok(result);
            }
        }
        Err(catching_up())
    }
}
