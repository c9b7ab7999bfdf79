//! Router calls used by backup and restore.

use bytes::Bytes;
use mailstore::ports::backup::{BackupProgress, BackupRequest, RestoreShare, ShareStep};
use mailstore::ports::{BoxStream, StoredBlob, store_content};
use mailstore::{AccountId, GroupId, StoreError};

use crate::router::Router;
use crate::upload::{SpooledUpload, Target};

impl Router {
    /// Asks the group leader to back up accounts, and returns the progress. The caller repeats it until the backup is
    /// done.
    ///
    /// # Errors
    /// When no leader responds, or the leader has no backup destination.
    pub async fn save_group(
        &self,
        group: GroupId,
        order: BackupRequest,
    ) -> Result<BackupProgress, StoreError> {
        self.at_leader(group, |node| async move { node.back_up_group(group, order).await }).await
    }

    /// Has a node run a share of a restore. The call is not retried.
    pub async fn restore_share(
        &self,
        node: &str,
        share: RestoreShare,
    ) -> Result<BoxStream<Result<ShareStep, StoreError>>, StoreError> {
        let node = self.node(node).ok_or(StoreError::unavailable("the node has left the cluster"))?;
        node.restore_share(share).await
    }

    /// Stores content for an account that is being restored.
    pub async fn restore_content(
        &self,
        account: AccountId,
        content: Bytes,
    ) -> Result<StoredBlob, StoreError> {
        let target = Target::Group(self.group_at(account), Some(account));
        let upload = SpooledUpload::begin(self.clone(), target, content.len() as u64).await?;
        store_content(Box::new(upload), content).await
    }
}
