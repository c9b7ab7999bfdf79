//! Delivery to recipients in any number of groups.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, stream};
use mailstore::ports::Overlap;
use mailstore::ports::content::{INLINE_MESSAGE_BYTES_MAX, Packing};
use mailstore::ports::{
    BlobUpload, BoxStream, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, DeliveryUpload, Packer, Piece,
    Recipient,
};
use mailstore::{AccountId, GroupId, Rejection, StoreError};

use crate::router::Router;
use crate::upload::{SpooledUpload, Target};

/// Maximum number of groups that receive one message's content concurrently.
const CONCURRENT_GROUPS_MAX: usize = 16;
/// Maximum recipients for which content is sent inline with each delivery. Beyond that, storing it once per group is
/// cheaper.
const INLINE_RECIPIENTS_MAX: usize = 4;

impl Router {
    /// Starts receiving a message for these recipients.
    ///
    /// # Errors
    /// If none of them can get it.
    pub async fn begin_delivery(
        &self,
        recipients: &[Recipient],
        size: u64,
    ) -> Result<Box<dyn DeliveryUpload>, StoreError> {
        if recipients.iter().any(|recipient| recipient.backend.is_some()) {
            return Box::pin(self.split_upload(recipients, size)).await;
        }
        if size <= INLINE_MESSAGE_BYTES_MAX && recipients.len() <= INLINE_RECIPIENTS_MAX {
            return Ok(Box::new(InlineUpload {
                router: self.clone(),
                recipients: recipients.to_vec(),
                body: BytesMut::with_capacity(usize::try_from(size).unwrap_or(0)),
            }));
        }
        let groups = recipients.iter().map(|recipient| self.group_at(recipient.account));
        let groups: Vec<GroupId> = groups.collect();
        let mut distinct: BTreeMap<GroupId, Option<AccountId>> = BTreeMap::new();
        for (recipient, group) in recipients.iter().zip(&groups) {
            let sole = distinct.entry(*group).or_insert(Some(recipient.account));
            *sole = sole.filter(|account| *account == recipient.account);
        }
        let begin = |(group, sole)| {
            let begun = SpooledUpload::begin(self.clone(), Target::Group(group, sole), size);
            async move {
                let upload: GroupUpload = begun.await.map(|upload| Box::new(upload) as _);
                (group, upload)
            }
        };
        let uploads = per_group(distinct.into_iter().map(begin).collect()).await;
        let upload = GroupUploads {
            router: self.clone(),
            recipients: recipients.iter().cloned().zip(groups).collect(),
            packer: Packer::new(Some(Packing::DecodedBase64)),
            uploads,
        };
        upload.check()?;
        Ok(Box::new(upload))
    }
}

/// Logs why mail is deferred. The reply to the MTA has only a support code, by which the operator finds this line.
pub fn log_outage(error: &StoreError) {
    if matches!(
        error,
        StoreError::Unavailable(_) | StoreError::SourceUnavailable(_) | StoreError::OutcomeUnknown
    ) {
        tracing::info!(%error, "deferring mail");
    }
}

/// Runs one future per group concurrently.
async fn per_group<T>(each: Vec<impl Future<Output = (GroupId, T)>>) -> BTreeMap<GroupId, T> {
    stream::iter(each).buffer_unordered(CONCURRENT_GROUPS_MAX).collect().await
}

/// Buffers a small message with few recipients in memory until it is complete.
struct InlineUpload {
    router: Router,
    recipients: Vec<Recipient>,
    body: BytesMut,
}

#[async_trait]
impl DeliveryUpload for InlineUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        if (self.body.len() + bytes.len()) as u64 > INLINE_MESSAGE_BYTES_MAX {
            return Err(Rejection::MessageTooLarge.into());
        }
        self.body.extend_from_slice(&bytes);
        Ok(())
    }

    async fn deliver(
        self: Box<Self>,
        envelope: DeliveryEnvelope,
    ) -> Result<BoxStream<(usize, DeliveryOutcome)>, StoreError> {
        let body = self.body.freeze();
        let contents = self.recipients.into_iter().map(|recipient| {
            let body = DeliveryContent::Inline(body.clone());
            (recipient, Ok(body))
        });
        Ok(deliver_all(&self.router, contents, envelope))
    }
}

/// One upload per group with a recipient. A failed group only fails its own recipients.
struct GroupUploads {
    router: Router,
    /// Each with the account's group at the start of the upload. If the account moves, its new group fetches the
    /// content from that one.
    recipients: Vec<(Recipient, GroupId)>,
    /// Packs the content once for all groups.
    packer: Packer,
    uploads: BTreeMap<GroupId, GroupUpload>,
}

type GroupUpload = Result<Box<dyn BlobUpload>, StoreError>;

impl GroupUploads {
    /// Fails when the uploads to all groups have failed.
    fn check(&self) -> Result<(), StoreError> {
        if self.uploads.values().any(Result::is_ok) {
            return Ok(());
        }
        let error = self.uploads.values().find_map(|upload| upload.as_ref().err());
        Err(error.cloned().unwrap_or(StoreError::unavailable("no recipient")))
    }

    async fn send(&mut self, piece: Piece) {
        let push = |(group, upload): (GroupId, GroupUpload)| {
            let piece = piece.clone();
            async move {
                let pushed = match upload {
                    Ok(mut open) => open.push_piece(piece).await.map(|()| open),
                    Err(error) => Err(error),
                };
                (group, pushed)
            }
        };
        let uploads = std::mem::take(&mut self.uploads);
        self.uploads = per_group(uploads.into_iter().map(push).collect()).await;
    }
}

#[async_trait]
impl DeliveryUpload for GroupUploads {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        for piece in self.packer.push(bytes.into()) {
            self.send(piece).await;
        }
        self.check()
    }

    async fn deliver(
        mut self: Box<Self>,
        envelope: DeliveryEnvelope,
    ) -> Result<BoxStream<(usize, DeliveryOutcome)>, StoreError> {
        if let Some(last) = self.packer.finish() {
            self.send(last).await;
        }
        let Self { router, recipients, uploads, .. } = *self;
        let finish = |(group, upload): (GroupId, GroupUpload)| async move {
            let stored = match upload {
                Ok(upload) => upload.finish().await,
                Err(error) => Err(error),
            };
            (group, stored)
        };
        let stored = per_group(uploads.into_iter().map(finish).collect()).await;
        let contents = recipients.into_iter().map(|(recipient, group)| {
            let content = stored.get(&group).cloned();
            let content = content.unwrap_or(Err(StoreError::unavailable("content was not stored")));
            (recipient, content.map(DeliveryContent::Stored))
        });
        Ok(deliver_all(&router, contents, envelope))
    }
}

type Content = Result<DeliveryContent, StoreError>;

/// Delivers to all recipients concurrently. Each outcome comes with its recipient's index.
fn deliver_all(
    router: &Router,
    contents: impl Iterator<Item = (Recipient, Content)>,
    envelope: DeliveryEnvelope,
) -> BoxStream<(usize, DeliveryOutcome)> {
    let contents: Vec<(Recipient, Content)> = contents.collect();
    let mut times_named: BTreeMap<AccountId, usize> = BTreeMap::new();
    for (recipient, _) in &contents {
        *times_named.entry(recipient.account).or_default() += 1;
    }
    let overlap = match envelope.overlap {
        Overlap::None if contents.iter().any(|(recipient, _)| recipient.passes_on) => Overlap::BesideTeam,
        overlap => overlap,
    };
    let deliveries: FuturesUnordered<_> = contents
        .into_iter()
        .enumerate()
        .map(|(index, (recipient, content))| {
            let envelope = DeliveryEnvelope {
                is_sole_recipient_of_account: times_named.get(&recipient.account) == Some(&1),
                recipient: recipient.address.as_str().to_owned(),
                overlap,
                ..envelope.clone()
            };
            let router = router.clone();
            async move { (index, deliver_one(&router, &recipient, content, &envelope).await) }
        })
        .collect();
    deliveries.boxed()
}

async fn deliver_one(
    router: &Router,
    recipient: &Recipient,
    content: Content,
    envelope: &DeliveryEnvelope,
) -> DeliveryOutcome {
    let content = match &content {
        Ok(content) => content,
        Err(error) => return DeliveryOutcome::Deferred(error.clone()),
    };
    let account = recipient.account;
    let detail = recipient.detail.as_deref();
    let mut attempts = router.attempts().of_delivery();
    let delivered = router
        .at_leader_within(&mut attempts, account, |node| async move {
            node.deliver(account, detail, content.clone(), envelope).await
        })
        .await;
    let delivered = delivered.and_then(|delivered| match delivered {
        DeliveryOutcome::Done | DeliveryOutcome::RejectedByScript(_) | DeliveryOutcome::Loop => Ok(delivered),
        DeliveryOutcome::Refused(rejection) => Err(rejection.into()),
        DeliveryOutcome::Deferred(error) => Err(error),
    });
    match router.log_refusal(Some(account), delivered).inspect_err(log_outage) {
        Ok(delivered) => delivered,
        Err(StoreError::Rejected(rejection)) => DeliveryOutcome::Refused(rejection),
        Err(error) => DeliveryOutcome::Deferred(error),
    }
}
