//! A webhook's receiver that is at times down or slow, or loses its response. It checks the order of events, and their repeats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::AccountId;
use mailstore::time::Timestamp;
use mailstore::webhook::{EventKind, WebhookEvent};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use webhook::{Notice, Receiver, WebhookError};

use crate::history::{Check, History};
use crate::mutation::Mutation;
use crate::nemesis::millis;
use crate::random::Random;

pub(super) struct SimReceiver {
    mutation: Option<Mutation>,
    history: Arc<Mutex<History>>,
    /// The source of faults, and the end of the last outage; `None` once it is healed.
    faults: Mutex<Option<(Random, Instant)>>,
    /// The events of each account, in order of first arrival.
    events: Mutex<BTreeMap<AccountId, Vec<WebhookEvent>>>,
}

impl SimReceiver {
    pub(super) fn new(random: Random, mutation: Option<Mutation>, history: &Arc<Mutex<History>>) -> Self {
        Self {
            mutation,
            history: Arc::clone(history),
            faults: Mutex::new(Some((random, Instant::now()))),
            events: Mutex::default(),
        }
    }

    pub(super) fn heal(&self) {
        *self.faults.lock() = None;
    }

    pub(super) fn events(&self, account: AccountId) -> Vec<WebhookEvent> {
        self.events.lock().get(&account).cloned().unwrap_or_default()
    }

    /// Returns how long a request and its response each take, and whether the response arrives. Fails during an outage.
    fn draw_fate(&self) -> Result<(Duration, bool), WebhookError> {
        let Some((random, down_until)) = &mut *self.faults.lock() else {
            return Ok((Duration::from_millis(1), true));
        };
        if *down_until <= Instant::now() && random.chance(1) {
            *down_until = Instant::now() + millis(random, 100, 3000);
        }
        if *down_until > Instant::now() {
            return Err(WebhookError::Timeout);
        }
        let spread = if random.chance(5) { 1500 } else { 10 };
        Ok((millis(random, 1, spread), !random.chance(5)))
    }

    fn accept(&self, account: AccountId, mut event: WebhookEvent) {
        let (mut all, mut history) = (self.events.lock(), self.history.lock());
        let (events, number) = (all.entry(account).or_default(), event.number.0);
        match self.mutation {
            Some(Mutation::LoseEvent) if event.kind == EventKind::MessageRead => return,
            Some(Mutation::ReorderEvents) if event.kind == EventKind::MessageNew => event.number.0 /= 2,
            Some(Mutation::AlterRepeatedEvent) => event.time.0 += events.len() as u64,
            _ => {}
        }
        let mailbox = event.mailbox.as_ref().map(|mailbox| mailbox.id);
        history
            .log(format!("event {number} of {}: {:?} {mailbox:?} {}", event.address, event.kind, event.uids));
        if let Some(first) = events.iter().find(|first| first.number == event.number) {
            history.counts_mut().events_repeated += 1;
            if *first != event {
                history.violation(Check::Events, format!("{first:?} was repeated as {event:?}"));
            }
            return;
        }
        if events.last().is_some_and(|last| last.number > event.number) {
            history.violation(Check::Events, format!("event {number} arrived after a later one"));
        }
        history.counts_mut().events += 1;
        events.push(event);
    }
}

#[async_trait]
impl Receiver for SimReceiver {
    async fn send(&self, notice: &Notice, _now: Timestamp) -> Result<(), WebhookError> {
        let (latency, responds) = self.draw_fate()?;
        sleep(latency).await;
        match notice {
            Notice::Event(account, event, _) => self.accept(*account, (**event).clone()),
            // The account was created before the cluster had reached feature level 12.
            Notice::Unreported(..) => {}
            // No run reaches the limits of a queue.
            other => self.history.lock().violation(Check::Events, format!("unexpected {other:?}")),
        }
        sleep(latency).await;
        let is_confirmed = responds && self.mutation != Some(Mutation::NeverConfirmEvents);
        is_confirmed.then_some(()).ok_or(WebhookError::Timeout)
    }
}
