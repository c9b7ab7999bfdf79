//! The queue of webhook events.

use super::ReadError;
use super::changes::scan;
use crate::layout::{key, row};
use crate::rows::ReadRows;
use mailstore::codec::proto;
use mailstore::webhook::{EventNumber, EventQueue, WebhookEvent};

/// Returns the state of an account's queue.
pub fn event_queue(rows: &dyn ReadRows) -> Result<EventQueue, ReadError> {
    match rows.get(key::WEBHOOK_QUEUE)? {
        Some(bytes) => Ok(row::decode::<proto::WebhookQueue, _>(&bytes)?),
        None => Ok(EventQueue::default()),
    }
}

/// Returns whether the receiver has yet to acknowledge events, or their loss.
pub fn has_events(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    event_queue(rows).map(|queue| !queue.is_empty())
}

/// Returns up to `count` events that follow this one, but at least one if there is any.
pub fn events_after(
    rows: &dyn ReadRows,
    after: EventNumber,
    count: usize,
) -> Result<Vec<WebhookEvent>, ReadError> {
    let mut events = Vec::new();
    each_event(rows, after, &mut |event, _| {
        events.push(event);
        events.len() < count
    })?;
    Ok(events)
}

/// Visits the events that follow this one, each with the size of its row, until `visit` returns `false`.
pub(crate) fn each_event(
    rows: &dyn ReadRows,
    after: EventNumber,
    visit: &mut dyn FnMut(WebhookEvent, usize) -> bool,
) -> Result<(), ReadError> {
    scan(rows, &key::webhook_events_after(after), &mut |_, bytes| {
        Ok(visit(row::decode::<proto::WebhookEvent, _>(bytes)?, bytes.len()))
    })
}
