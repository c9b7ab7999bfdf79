//! Finishes the catch-up of a cluster that was lost before it could, after `restore --all` has created its accounts.

use backup::RecordedForks;
use mailstore::{AccountId, StoreError};
use mailstore_engine::rows::MemoryRows;
use topology::{Fork, ForkPoint};

use super::CatchUp;
use super::pass::Pass;
use super::saved_group::SavedGroup;
use crate::error::store_error;
use crate::restore::Restorer;
use crate::restore::target::Target;

const UNRECORDED: &str = "that cluster was recovered or taken over by an earlier version, and the backup does not show that it caught up. \
    If it did not, restore with --at and a time just before its recovery to get the changes that it lacked";
const MERGED: &str = "that cluster had not caught up with its backup after a recovery or takeover, so the restore also merges the later changes";

impl Restorer {
    /// Returns the forks that this restore has to merge.
    pub(in crate::restore) async fn forks_to_adopt(
        &self,
        report: &mut Target,
    ) -> Result<RecordedForks, StoreError> {
        if self.is_own || self.at.is_some() {
            return Ok(RecordedForks::default());
        }
        let forks = self.repository.recorded_forks().await.map_err(store_error)?;
        if !forks.open.is_empty() {
            report.note(MERGED);
        } else if forks.may_lack_some {
            report.note(UNRECORDED);
        }
        Ok(forks)
    }

    /// Merges the open histories of a restored cluster, and returns whether a repeated restore could add nothing.
    pub(in crate::restore) async fn adopt(
        &self,
        recorded: RecordedForks,
        report: &mut Target,
    ) -> Result<bool, StoreError> {
        let restorer =
            Self::for_catch_up(self.service.clone(), self.repository.clone(), false, self.progress.clone());
        let pass = Pass::new(None, true);
        let mut is_complete = true;
        for (takeover, forks) in recorded.open.into_iter().rev() {
            tracing::info!(takeover = takeover.0, "merging a history that the lost cluster had abandoned");
            let forks = forks
                .into_iter()
                .map(|(group, at)| (group, Fork::Behind(ForkPoint { term: at.term, index: at.index })))
                .collect();
            is_complete &= restorer.merge_histories(&pass, takeover, &forks, report).await?.is_some();
        }
        Ok(is_complete)
    }
}

impl CatchUp<'_> {
    /// Returns the state from which the restore has created an account, if the history is adopted.
    pub(super) async fn restored_rows(
        &self,
        group: &SavedGroup,
        id: AccountId,
    ) -> Result<Option<MemoryRows>, StoreError> {
        if !self.pass.is_adopted {
            return Ok(None);
        }
        if let Some(restored) = &group.restored
            && let Some(state) = restored.account(id).await.map_err(store_error)?
        {
            return Ok(Some(state.rows));
        }
        // Its slot has moved in one of the histories.
        match self.restorer.repository.account_at(id, None).await {
            Err(backup::Error::NoSuchAccount) => Ok(None),
            found => Ok(Some(found.map_err(store_error)?.0.rows)),
        }
    }
}
