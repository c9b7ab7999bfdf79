//! Trains a spam filter from users' actions: messages moved into Junk are spam, and those moved out of it are ham.
//!
//! Training samples are queued in memory and lost with the process. A filter learns from many messages and depends on
//! none of them.

use std::sync::{Arc, OnceLock};

use account_store::{AccountStore, Owner};
use async_trait::async_trait;
use bytes::Bytes;
use consensus::CallCost;
use futures::future::BoxFuture;
use mailstore::command::{Command, MessageCommand, Subject};
use mailstore::mailbox::SpecialUse;
use mailstore::query::MailboxRef;
use mailstore::reply::Copied;
use mailstore::{AccountId, MailboxId, StoreError, UidSet};
use mailstore_engine::read;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};
use tokio_util::sync::CancellationToken;

use crate::work_queue::WorkQueue;

/// Maximum number of queued training samples.
const SAMPLES_MAX: usize = 1_024;
/// Only this many messages of a sample are used. A user who moves more at once has not read them.
const MESSAGES_MAX: usize = 100;
/// Maximum size of a message that is sent to the filter.
const MESSAGE_BYTES_MAX: u32 = 4 * 1024 * 1024;

/// How a user has classified a message by moving it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpamClass {
    /// Spam.
    Spam,
    /// Wanted mail.
    Ham,
}

/// A trainable spam filter.
#[async_trait]
pub trait SpamFilter: Send + Sync + 'static {
    /// Trains the filter with a message. Returns whether it succeeded.
    async fn learn(&self, message: Bytes, class: SpamClass) -> bool;
}

/// Queues training samples and sends them to the spam filter.
pub struct SpamTraining {
    store: AccountStore,
    filter: Option<Arc<dyn SpamFilter>>,
    samples: WorkQueue<TrainingSample>,
    counter: OnceLock<Counter<u64>>,
}

/// Messages that a user has moved, at their new location.
struct TrainingSample {
    account: AccountId,
    mailbox: MailboxId,
    uids: UidSet,
    class: SpamClass,
}

impl SpamTraining {
    pub(crate) fn new(store: AccountStore, filter: Option<Arc<dyn SpamFilter>>) -> Self {
        Self { store, filter, samples: WorkQueue::new(SAMPLES_MAX), counter: OnceLock::new() }
    }

    /// Registers the metric. Only the first call has an effect.
    pub(crate) fn measure(&self, meter: &Meter) {
        self.counter.get_or_init(|| meter.u64_counter("facteur_spam_lessons").build());
        // Exported from the start, so that the first increase is visible.
        for class in [SpamClass::Spam, SpamClass::Ham] {
            for outcome in ["learned", "failed", "skipped"] {
                self.count(class, outcome, 0);
            }
        }
    }

    /// Returns the mailbox that a change copies or moves messages from.
    #[must_use]
    pub fn source(command: &Command) -> Option<MailboxId> {
        match command {
            Command::Message(MessageCommand::Copy { mailbox, .. } | MessageCommand::Move { mailbox, .. }) => {
                Some(*mailbox)
            }
            _ => None,
        }
    }

    /// Queues copied or moved messages for training, if the move classifies them.
    pub async fn queue(&self, account: AccountId, source: MailboxId, copied: &Copied) {
        if self.filter.is_none() {
            return;
        }
        let subject = Subject::Account(account);
        let target = copied.target;
        let class =
            self.store.query_local(CallCost::Short, self.store.group_of(account), subject, move |rows| {
                let use_of = |mailbox: MailboxId| {
                    let mailbox = read::mailbox(rows, &MailboxRef::Id(mailbox)).map_err(StoreError::from)?;
                    Ok::<_, StoreError>(mailbox.map_or(SpecialUse::NONE, |mailbox| mailbox.special_use))
                };
                Ok(classify(use_of(source)?, use_of(target)?))
            });
        // The move has succeeded, so an error here is ignored.
        let Ok(Some(class)) = class.await else {
            return;
        };
        let sample = TrainingSample { account, mailbox: target, uids: copied.uids.clone(), class };
        if !self.samples.try_push(sample) {
            self.count(class, "skipped", copied.uids.len());
        }
    }

    /// Trains the spam filter, if there is one, until the token is cancelled.
    pub fn run<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(filter) = &self.filter else {
                return;
            };
            let Some(mut samples) = self.samples.take_receiver() else {
                return;
            };
            let training_loop = async {
                while let Some(sample) = samples.recv().await {
                    let account = sample.account;
                    if let Err(error) = self.train_with_sample(&**filter, sample).await {
                        tracing::debug!(%account, %error, "failed to read moved messages; skipping spam training");
                    }
                }
            };
            stop.run_until_cancelled(training_loop).await;
        })
    }

    async fn train_with_sample(
        &self,
        filter: &dyn SpamFilter,
        sample: TrainingSample,
    ) -> Result<(), StoreError> {
        let TrainingSample { account, mailbox, uids, class } = sample;
        let mut skipped = uids.len();
        let records = self.store.read_messages(account, skipped, move |rows| {
            read::messages(rows, mailbox, &uids, MESSAGES_MAX).map_err(StoreError::from)
        });
        for record in records.await? {
            if record.size > MESSAGE_BYTES_MAX {
                continue;
            }
            let group = self.store.group_of(account);
            let message =
                self.store.read_bytes(Owner { group, account }, record.blob, 0, record.size).await?;
            let outcome = if filter.learn(message, class).await { "learned" } else { "failed" };
            self.count(class, outcome, 1);
            skipped -= 1;
        }
        self.count(class, "skipped", skipped);
        Ok(())
    }

    /// Counts the outcomes of spam training.
    fn count(&self, class: SpamClass, outcome: &'static str, messages: u64) {
        let class = match class {
            SpamClass::Spam => "spam",
            SpamClass::Ham => "ham",
        };
        if let Some(counter) = self.counter.get() {
            let labels = [KeyValue::new("judgement", class), KeyValue::new("outcome", outcome)];
            counter.add(messages, &labels);
        }
    }
}

/// Classifies a move by the special uses of its source and target. Messages moved from Junk to Trash are not ham.
fn classify(from: SpecialUse, to: SpecialUse) -> Option<SpamClass> {
    let was_junk = from.contains(SpecialUse::JUNK);
    let is_junk = to.contains(SpecialUse::JUNK);
    match (was_junk, is_junk) {
        (false, true) => Some(SpamClass::Spam),
        (true, false) if !to.contains(SpecialUse::TRASH) => Some(SpamClass::Ham),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_classified_by_source_and_target() {
        let (other, junk) = (SpecialUse::NONE, SpecialUse::JUNK);
        for (from, to, class) in [
            (other, junk, Some(SpamClass::Spam)),
            (SpecialUse::TRASH, junk, Some(SpamClass::Spam)),
            (junk, other, Some(SpamClass::Ham)),
            (junk, SpecialUse::ARCHIVE, Some(SpamClass::Ham)),
            (junk, SpecialUse::TRASH, None),
            (junk, junk, None),
            (other, SpecialUse::ARCHIVE, None),
        ] {
            assert_eq!(classify(from, to), class, "{from:?} {to:?}");
        }
    }
}
