//! Passthrough during a migration: finds the backend of a user who has not been cut over yet, and relays their mail to
//! it.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::backend::{BackendServer, DefaultBackends, passthrough_account_id};
use mailstore::ports::{
    BackendDelivery, BackendMail, BoxStream, DeliveryEnvelope, DeliveryOutcome, DeliveryUpload, Recipient,
};
use mailstore::{AccountId, StoreError};

use crate::router::Router;
use crate::spool::Spooled;
use crate::spool_budget::SpoolOwner;

/// The router's passthrough configuration.
#[derive(Clone, Default)]
pub struct Backends {
    /// Default backends for users without an account here. New accounts start there too.
    pub default_backends: DefaultBackends,
    /// Relays mail to backends.
    pub delivery: Option<Arc<dyn BackendDelivery>>,
}

impl Router {
    /// Returns the backend that receives an account's mail, if any.
    pub async fn backend_for_delivery(
        &self,
        account: AccountId,
    ) -> Result<Option<BackendServer>, StoreError> {
        if self.backends().delivery.is_none() {
            return Ok(None);
        }
        self.at_leader(account, |node| async move { node.delivery_backend(account).await }).await
    }

    /// Checks that a recipient is still on the same backend: the account may have been cut over while the message was
    /// being received.
    async fn check_backend_unchanged(
        &self,
        backend: &BackendServer,
        recipient: &Recipient,
    ) -> Result<(), StoreError> {
        // Without an account, the settings determine the backend.
        if recipient.account == passthrough_account_id(recipient.address.as_str()) {
            return Ok(());
        }
        let now = self.backend_for_delivery(recipient.account).await?;
        if now.as_ref() == Some(backend) {
            Ok(())
        } else {
            Err(StoreError::unavailable("the account has moved to another server"))
        }
    }

    /// Starts receiving a message with at least one recipient on a backend.
    pub(crate) async fn split_upload(
        &self,
        recipients: &[Recipient],
        size: u64,
    ) -> Result<Box<dyn DeliveryUpload>, StoreError> {
        let delivery = self.backends().delivery.clone();
        let delivery = delivery.ok_or(StoreError::unavailable("delivery to backends is not configured"))?;
        let mut positions = Vec::new();
        let mut local = Vec::new();
        let mut remote = RemoteRecipients::new();
        for (position, recipient) in recipients.iter().enumerate() {
            match &recipient.backend {
                None => {
                    positions.push(position);
                    local.push(recipient.clone());
                }
                Some(backend) => {
                    let there = remote.entry(backend.clone()).or_default();
                    there.push((position, recipient.clone()));
                }
            }
        }
        let upload = if local.is_empty() {
            Err(StoreError::unavailable("no recipient"))
        } else {
            self.begin_delivery(&local, size).await
        };
        let owner = remote.keys().next().map_or(SpoolOwner::Deliveries, SpoolOwner::backend);
        let upload = SplitUpload {
            local: (positions, upload),
            remote,
            spooled: self.spool().keep(owner),
            router: self.clone(),
            delivery,
        };
        upload.check()?;
        Ok(Box::new(upload))
    }
}

/// Recipients by backend, each with its index in the full recipient list.
type RemoteRecipients = BTreeMap<BackendServer, Vec<(usize, Recipient)>>;

/// A message with at least one recipient on a backend.
struct SplitUpload {
    /// The local recipients' indexes in the full list, and their upload.
    local: (Vec<usize>, Result<Box<dyn DeliveryUpload>, StoreError>),
    remote: RemoteRecipients,
    /// Spooled for the backends, which need the sender before they accept a message. A failure defers only their
    /// recipients.
    spooled: Result<Spooled, StoreError>,
    /// Reaches local accounts.
    router: Router,
    /// Reaches the backends.
    delivery: Arc<dyn BackendDelivery>,
}

impl SplitUpload {
    /// Fails if no recipient can get the message any more.
    fn check(&self) -> Result<(), StoreError> {
        match (&self.local.1, &self.spooled) {
            (Err(_), Err(error)) => Err(error.clone()),
            (Ok(_), _) | (_, Ok(_)) => Ok(()),
        }
    }
}

#[async_trait]
impl DeliveryUpload for SplitUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        if let Ok(spooled) = &mut self.spooled
            && let Err(error) = spooled.push(&bytes).await
        {
            self.spooled = Err(error);
        }
        let (_, upload) = &mut self.local;
        if let Ok(open) = upload {
            let pushed = open.push(bytes).await;
            if let Err(error) = pushed {
                *upload = Err(error);
            }
        }
        self.check()
    }

    async fn deliver(
        self: Box<Self>,
        envelope: DeliveryEnvelope,
    ) -> Result<BoxStream<(usize, DeliveryOutcome)>, StoreError> {
        let Self { local: (positions, upload), remote, spooled, router, delivery } = *self;
        let local = match upload {
            Ok(upload) => upload.deliver(envelope.clone()).await,
            Err(error) => Err(error),
        };
        let local = match local {
            Ok(delivered) => restore_indexes(positions, delivered),
            Err(error) => deferred(positions, error),
        };
        let there = match spooled {
            Ok(spooled) => {
                let relayed = stream::once(hand_on(router, delivery, remote, spooled, envelope));
                relayed.flat_map(stream::iter).boxed()
            }
            Err(error) => {
                let positions = remote.into_values().flatten().map(|(position, _)| position);
                deferred(positions.collect(), error)
            }
        };
        Ok(stream::select(local, there).boxed())
    }
}

/// Defers the recipients with these indexes.
fn deferred(positions: Vec<usize>, error: StoreError) -> BoxStream<(usize, DeliveryOutcome)> {
    let later = move |position| (position, DeliveryOutcome::Deferred(error.clone()));
    stream::iter(positions.into_iter().map(later)).boxed()
}

/// Maps each outcome to its recipient's index in the full list.
fn restore_indexes(
    positions: Vec<usize>,
    delivered: BoxStream<(usize, DeliveryOutcome)>,
) -> BoxStream<(usize, DeliveryOutcome)> {
    let placed = delivered.filter_map(move |(index, delivered)| {
        let position = positions.get(index);
        ready(position.map(|position| (*position, delivered)))
    });
    placed.boxed()
}

/// Relays a message to each backend in turn.
async fn hand_on(
    router: Router,
    delivery: Arc<dyn BackendDelivery>,
    remote: RemoteRecipients,
    mut spooled: Spooled,
    envelope: DeliveryEnvelope,
) -> Vec<(usize, DeliveryOutcome)> {
    let mut outcomes = Vec::new();
    for (backend, recipients) in remote {
        let mut there = Vec::with_capacity(recipients.len());
        for (position, recipient) in recipients {
            match router.check_backend_unchanged(&backend, &recipient).await {
                Ok(()) => there.push((position, recipient.address)),
                Err(error) => outcomes.push((position, DeliveryOutcome::Deferred(error))),
            }
        }
        if there.is_empty() {
            continue;
        }
        let positions = there.iter().map(|(position, _)| *position);
        match spooled.content().await {
            Ok(content) => {
                let mail = BackendMail {
                    envelope: &envelope,
                    recipients: there.iter().map(|(_, address)| address).collect(),
                    size: spooled.bytes(),
                    content,
                };
                outcomes.extend(positions.zip(delivery.relay(&backend, mail).await));
            }
            Err(error) => outcomes
                .extend(positions.map(|position| (position, DeliveryOutcome::Deferred(error.clone())))),
        }
    }
    outcomes
}
