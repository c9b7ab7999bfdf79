//! Receives the events of applied entries.

use std::sync::Arc;

use account_store::{SessionLimits, SessionRegistry, WatchHub};
use consensus::EventSink;
use delivery::AllQueuesDue;
use mailstore::event::Event;

/// Passes the events of applied entries to a node. Created before the replicas, which publish to it.
#[derive(Clone)]
pub struct NodeEvents {
    pub(crate) watchers: Arc<WatchHub>,
    pub(crate) sessions: Arc<SessionRegistry>,
    pub(crate) queues_due: Arc<AllQueuesDue>,
}

impl NodeEvents {
    /// Creates the receiver for a node whose session registry has these limits.
    #[must_use]
    pub fn new(limits: SessionLimits) -> Self {
        Self {
            watchers: Arc::default(),
            sessions: Arc::new(SessionRegistry::new(limits)),
            queues_due: Arc::default(),
        }
    }
}

impl EventSink for NodeEvents {
    fn publish(&self, events: Vec<Event>) {
        self.watchers.publish(&events);
        for event in events {
            self.queues_due.record(&event);
            match event {
                Event::AccountChanged { account, credentials_version } => {
                    self.sessions.end_outdated(account, credentials_version)
                }
                Event::SlotReleased { slot } => self.sessions.retain(|account| account.slot() != slot),
                Event::TransferBegun { .. }
                | Event::OutgoingAdded { .. }
                | Event::WebhookQueued { .. }
                | Event::ImapSieveEventQueued { .. }
                | Event::SlotOwned { .. }
                | Event::MailboxChanged { .. }
                | Event::MailboxDeleted { .. }
                | Event::TreeChanged { .. } => {}
            }
        }
    }
}
