//! A fake storage whose behaviour is selected by the recipients' names, extending [`FakeRecipients`].

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{
    BoxStream, Delivery, DeliveryEnvelope, DeliveryOutcome, DeliveryUpload, Recipient, RecipientRefusal,
};
use mailstore::{Rejection, StoreError};
use testkit::FakeRecipients;
use tokio::sync::Semaphore;

/// How long it takes to look up the user `distant`. A client waits for one such lookup, but not for two in a row.
const DISTANCE: std::time::Duration = std::time::Duration::from_millis(80);

/// A message that was delivered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    pub recipients: Vec<String>,
    pub sender: String,
    pub transaction: [u8; 16],
    pub content: Vec<u8>,
}

#[derive(Default)]
pub struct Log {
    pub delivered: Mutex<Vec<Message>>,
    /// The number of uploads started, and of those not yet dropped or delivered.
    pub begun: AtomicUsize,
    pub open: AtomicUsize,
    pub piece_bytes_max: AtomicUsize,
    pub size_announced: AtomicUsize,
}

/// The fake storage. Deliveries block on `gate`, if it is set.
#[derive(Clone, Default)]
pub struct Fake {
    pub log: Arc<Log>,
    pub gate: Option<Arc<Semaphore>>,
}

struct Upload {
    fake: Fake,
    recipients: Vec<Recipient>,
    size: u64,
    content: Vec<u8>,
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.fake.log.open.fetch_sub(1, Ordering::SeqCst);
    }
}

fn local(recipient: &Recipient) -> &str {
    let address = recipient.address.as_str();
    address.split(['@', '+']).next().unwrap_or(address)
}

impl Fake {
    fn asked(recipients: &[Recipient], name: &str) -> bool {
        recipients.iter().any(|recipient| local(recipient) == name)
    }
}

#[async_trait]
impl Delivery for Fake {
    async fn resolve(&self, address: &EnvelopeAddress, size: u64) -> Result<Recipient, RecipientRefusal> {
        if address.as_str().starts_with("distant@") {
            tokio::time::sleep(DISTANCE).await;
        }
        FakeRecipients.resolve(address, size).await
    }

    async fn record_refusal(&self, _: mailstore::AccountId, _: &str, _: &str) {}

    async fn upload(
        &self,
        recipients: &[Recipient],
        size: u64,
    ) -> Result<Box<dyn DeliveryUpload>, StoreError> {
        if Self::asked(recipients, "no-room") {
            return Err(StoreError::NoSpace);
        }
        self.log.begun.fetch_add(1, Ordering::SeqCst);
        self.log.open.fetch_add(1, Ordering::SeqCst);
        let announced = usize::try_from(size).unwrap_or(usize::MAX);
        self.log.size_announced.store(announced, Ordering::SeqCst);
        Ok(Box::new(Upload {
            fake: self.clone(),
            recipients: recipients.to_vec(),
            size,
            content: Vec::new(),
        }))
    }
}

fn result(recipient: &Recipient) -> Option<DeliveryOutcome> {
    Some(match local(recipient) {
        "grew-full" => DeliveryOutcome::Refused(Rejection::OverQuota),
        "removed" => DeliveryOutcome::Refused(Rejection::NoSuchAccount),
        "disk-full" => DeliveryOutcome::Deferred(StoreError::NoSpace),
        "busy" => DeliveryOutcome::Deferred(StoreError::Overloaded),
        "broken" => DeliveryOutcome::Deferred(StoreError::Internal("row 7 of partition 3".into())),
        "silent" => return None,
        _ => DeliveryOutcome::Done,
    })
}

#[async_trait]
impl DeliveryUpload for Upload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        if Fake::asked(&self.recipients, "stalls") {
            std::future::pending::<()>().await;
        }
        self.fake.log.piece_bytes_max.fetch_max(bytes.len(), Ordering::SeqCst);
        self.content.extend_from_slice(&bytes);
        if Fake::asked(&self.recipients, "fills-up") && self.content.len() > 40_000 {
            return Err(StoreError::NoSpace);
        }
        assert!(self.content.len() as u64 <= self.size, "more than was announced");
        Ok(())
    }

    async fn deliver(
        mut self: Box<Self>,
        envelope: DeliveryEnvelope,
    ) -> Result<BoxStream<(usize, DeliveryOutcome)>, StoreError> {
        if let Some(gate) = &self.fake.gate {
            gate.acquire().await.expect("the gate is never closed").forget();
        }
        if Fake::asked(&self.recipients, "refuses-all") {
            return Err(StoreError::unavailable("no leader"));
        }
        let results = self.recipients.iter().map(result).enumerate();
        let mut results: Vec<(usize, DeliveryOutcome)> =
            results.filter_map(|(index, result)| result.map(|result| (index, result))).collect();
        let done = results.iter().filter(|(_, result)| *result == DeliveryOutcome::Done);
        let recipients = done.filter_map(|(index, _)| self.recipients.get(*index));
        let message = Message {
            recipients: recipients.map(|recipient| recipient.address.as_str().to_owned()).collect(),
            sender: envelope.sender,
            transaction: envelope.transaction,
            content: std::mem::take(&mut self.content),
        };
        self.fake.log.delivered.lock().expect("not poisoned").push(message);
        // Results arrive in the order in which groups commit, not in RCPT order.
        results.reverse();
        Ok(futures::stream::iter(results).boxed())
    }
}
