//! Runs a share of another node's restore of all accounts.

use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::try_join;
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use mailstore::ports::backup::{RestoreInventory, RestoreProgress, RestoreShare, ShareStep};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::Restorer;
use super::all::SavedGroup;
use super::successor::Successors;
use crate::error::store_error;
use crate::service::{
    BackupService, PROGRESS_INTERVAL, ProgressSender, STEPS_WAITING, progress_stream, send_progress,
};

impl BackupService {
    /// Runs a share and streams its progress. Dropping the stream cancels it.
    pub fn restore_share(self, share: RestoreShare) -> BoxStream<Result<ShareStep, StoreError>> {
        progress_stream(|mut sender| async move {
            let (progress, mut steps) = mpsc::channel(STEPS_WAITING);
            let relay = async {
                loop {
                    let step = match timeout(PROGRESS_INTERVAL, steps.next()).await {
                        Ok(Some(step)) => ShareStep::Progress(step),
                        Ok(None) => return Ok(()),
                        Err(_) => ShareStep::Running,
                    };
                    send_progress(&mut sender, step).await?;
                }
            };
            let (found, ()) = try_join(self.run_share(share, progress), relay).await?;
            send_progress(&mut sender, ShareStep::Done(found)).await
        })
    }

    async fn run_share(
        self,
        share: RestoreShare,
        progress: ProgressSender<RestoreProgress>,
    ) -> Result<RestoreInventory, StoreError> {
        let request = share.request;
        let pass = share.stage.into();
        let repository = self.repository(request.from).await?.with_groups(request.groups);
        let restorer = Restorer { began: share.began, ..Restorer::new(self, repository, request, progress) };
        let states = restorer.saved_group(share.group).await.map_err(store_error)?;
        let Some((then, latest)) = states.filter(|(then, _)| then.as_of() >= share.as_of) else {
            return Err(StoreError::unavailable(
                "its copy of the backup lacks the newest state of the group",
            ));
        };
        // The other node may have the files, and only it can tell what is really lost.
        if !then.has_all_files().await.map_err(store_error)? {
            return Err(StoreError::unavailable("its copy of the backup lacks files of the group"));
        }
        let inventory = Mutex::default();
        let group = SavedGroup {
            then,
            latest,
            unrecorded: &restorer.unrecorded_mail(share.group).await?,
            successors: &Successors::new(),
            inventory: &inventory,
        };
        let is_selected =
            |id: mailstore::AccountId| share.slots.contains(id.slot()) && !share.except.contains(&id);
        restorer.visit_group(&group, pass, is_selected).await?;
        tracing::info!(group = share.group.0, stage = ?share.stage, "finished a share of a restore of all accounts");
        Ok(inventory.into_inner())
    }
}
