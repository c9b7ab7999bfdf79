//! Turns decisions into the copies that a delivery command stores.

use std::collections::BTreeMap;

use account_store::AccountStore;
use bytes::Bytes;
use mailstore::command::{DeliveredCopy, InlineBlob, NewDelivery, SharedCopy};
use mailstore::fallback::{Fallback, FallbackCopy};
use mailstore::message::{EmailId, NewMessage};
use mailstore::ports::StoredBlob;
use mailstore::time::InternalDate;
use mailstore::{BlobId, Rejection, StoreError};
use replicas::random;

use crate::decision::{Decision, Keep};
use crate::incoming::Incoming;

/// Builds the delivery that carries out a decision. The last message may exceed the quota by `grace_bytes`.
pub(crate) fn delivery_of(
    incoming: &Incoming<'_>,
    decision: Decision,
    grace_bytes: u64,
) -> Result<NewDelivery, StoreError> {
    let store = incoming.store;
    let new_id = || EmailId(random(store.environment()));
    let email_id = new_id();
    let copy_of = |keep: Keep, content: Option<Bytes>| match content {
        None => copy_for(store, keep, incoming.content, email_id),
        Some(bytes) => {
            let size = u32::try_from(bytes.len()).map_err(|_| Rejection::MessageTooLarge)?;
            let blob = BlobId::of(&bytes);
            copy_for(store, keep, StoredBlob { blob, size }, new_id())
        }
    };
    let keeps = decision.keeps.into_iter().map(|keep| copy_of(keep, None));
    let made = decision.modified.into_iter().chain(decision.copies);
    let copies = keeps.chain(made.map(|(keep, bytes)| copy_of(keep, Some(bytes))));
    let shared_copies = decision.shared.into_iter().map(|shared| {
        Ok::<_, StoreError>(SharedCopy {
            owner: shared.owner,
            copy: copy_of(shared.keep, shared.content)?,
            fallback: Fallback { source: shared.source, copy: None },
        })
    });
    Ok(NewDelivery {
        copies: copies.collect::<Result<_, _>>()?,
        shared_copies: shared_copies.collect::<Result<_, _>>()?,
        tracking_records: decision.tracking_records,
        outgoing: decision.outgoing,
        grace_bytes,
        failed_script: decision.failed_script.or(decision.failed_action),
        ..NewDelivery::default()
    })
}

/// Builds one mailbox's copy of a message, with the current time as its internal date.
pub(crate) fn copy_for(
    store: &AccountStore,
    keep: Keep,
    content: StoredBlob,
    email_id: EmailId,
) -> Result<DeliveredCopy, StoreError> {
    let seconds =
        i64::try_from(store.environment().now().seconds()).map_err(|_| Rejection::OutcomeUnknown)?;
    Ok(DeliveredCopy {
        mailbox: keep.mailbox,
        message: NewMessage {
            blob: content.blob,
            size: content.size,
            flags: keep.flags,
            internal_date: InternalDate { seconds, zone_minutes: 0 },
            email_id,
        },
        create: keep.create,
    })
}

/// Stores or inlines the content that the filter generated.
pub(crate) async fn store_generated_content(
    incoming: &Incoming<'_>,
    decision: &Decision,
) -> Result<Vec<InlineBlob>, StoreError> {
    let contents: BTreeMap<BlobId, &Bytes> =
        decision.new_contents().map(|bytes| (BlobId::of(bytes), bytes)).collect();
    if contents.is_empty() {
        return Ok(Vec::new());
    }
    incoming.charge_content(contents.values().map(|bytes| bytes.len() as u64).sum()).await?;
    let store = incoming.store;
    let contents = contents.into_values().cloned().collect();
    store.stage_contents(store.group_of(incoming.account), contents).await
}

/// Gives every queued action of a delivery the copy to store if it fails; `None` if the delivery stores the message itself.
pub(crate) fn attach_fallbacks(delivery: &mut NewDelivery, copy: Option<&FallbackCopy>) {
    for mail in &mut delivery.outgoing {
        mail.fallback.get_or_insert_default().copy = copy.cloned();
    }
    for shared in &mut delivery.shared_copies {
        shared.fallback.copy = copy.cloned();
    }
}
