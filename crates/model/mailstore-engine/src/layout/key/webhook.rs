//! Keys of the queue of webhook events.

use super::{KeyRange, kind, numbered, of_kind};
use mailstore::webhook::EventNumber;

pub(crate) const WEBHOOK_QUEUE: &[u8] = &[kind::WEBHOOK_QUEUE];

pub(crate) fn webhook_event(number: EventNumber) -> Vec<u8> {
    numbered(kind::WEBHOOK_EVENT, number.0)
}

pub(crate) fn webhook_events_after(after: EventNumber) -> KeyRange {
    webhook_event(EventNumber(after.0.saturating_add(1)))..of_kind(kind::WEBHOOK_EVENT).end
}
