//! Recovers content that a command references after a leader change or an account move.

use futures::future::BoxFuture;
use mailstore::command::Subject;
use mailstore::slots::SlotState;
use mailstore::{AccountId, BlobId, GroupId, Rejection, Slot, StoreError};
use mailstore_engine::read;
use replicas::refusal;

use crate::store::AccountStore;

impl AccountStore {
    /// Makes a message that was uploaded for an account readable here, also if the account has moved to another group since.
    ///
    /// # Errors
    /// Those of a proposal, so that the caller is sent to the account's current leader, and [`Rejection::ContentLost`] if no replica
    /// that responds has it. Only the group that the account has left last is asked.
    pub fn fetch_uploaded(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            if self.content_store().has(group, blob) {
                return Ok(());
            }
            match self.adopt(group, &Subject::Account(account), blob).await {
                Err(StoreError::ContentUnavailable) => {
                    tracing::info!(%account, %blob, "failed to find an upload; the client has to repeat it");
                    Err(Rejection::ContentLost.into())
                }
                adopted => adopted,
            }
        })
    }

    /// Ensures that a quorum of the group's replicas has the content of new messages. It may have been stored by an
    /// earlier leader, or by the account's previous group, or be offloaded mail on which a script has run.
    ///
    /// # Errors
    /// Those of a proposal for a slot that the group does not serve, and [`StoreError::Unavailable`] if no reachable
    /// replica has the content.
    pub(crate) async fn ensure_replicated(
        &self,
        group: GroupId,
        subject: &Subject,
        blobs: Vec<BlobId>,
    ) -> Result<(), StoreError> {
        for blob in blobs {
            let adopted = self.adopt(group, subject, blob).await;
            adopted.map_err(|error| match error {
                StoreError::ContentUnavailable => StoreError::unavailable("the message has to be sent again"),
                other => other,
            })?;
        }
        Ok(())
    }

    async fn adopt(&self, group: GroupId, subject: &Subject, blob: BlobId) -> Result<(), StoreError> {
        let content = self.content_store();
        let mut adopted = content.adopt(group, blob, group).await;
        if adopted == Err(StoreError::ContentUnavailable)
            && let Some(slot) = subject.slot()
            && let Some(from) = self.origin_of(group, slot).await?
        {
            adopted = content.adopt(group, blob, from).await;
        }
        if adopted == Err(StoreError::ContentUnavailable)
            && let Subject::Account(account) = subject
            && self.store_offloaded_again(group, *account, blob).await?
        {
            return Ok(());
        }
        adopted
    }

    /// Returns the group that a slot came from. A slot that is arriving or frozen is rejected, since its state may have
    /// changed by the time that the command is applied.
    async fn origin_of(&self, group: GroupId, slot: Slot) -> Result<Option<GroupId>, StoreError> {
        self.query_group(group, Subject::Header, move |header| {
            let refused = |rejection| Err(refusal(header, slot, rejection).map_err(StoreError::from)?);
            match read::slot_state(header, slot).map_err(StoreError::from)? {
                None => Ok(None),
                Some(SlotState::Owned { from, .. }) => Ok(from),
                Some(SlotState::Arriving { .. } | SlotState::Frozen { .. }) => refused(Rejection::SlotMoving),
                Some(SlotState::Released { .. }) => refused(Rejection::WrongGroup),
            }
        })
        .await
    }
}
