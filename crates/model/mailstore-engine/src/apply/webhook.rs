//! Queues the events of an accepted command for the webhook, and removes them again.

pub(super) mod journal;
pub(super) mod report;

use super::Abort;
use super::workspace::{WorkEvent, Workspace};
use crate::layout::{key, row};
use crate::read;
use mailstore::codec::proto;
use mailstore::error::TableError;
use mailstore::limits::{WEBHOOK_BYTES_MAX, WEBHOOK_EVENTS_MAX};
use mailstore::time::Timestamp;
use mailstore::webhook::{EventKind, EventNumber, EventQueue, LostEvents, WebhookCommand, WebhookEvent};

pub(super) fn run(work: &mut Workspace<'_>, command: WebhookCommand) -> Result<(), Abort> {
    let before = read::event_queue(work.stored())?;
    let mut queue = before;
    match command {
        WebhookCommand::Acknowledge(last) => {
            remove_oldest(work, &mut queue, |event, _| event.number <= last)?;
            queue.is_over_quota = before.is_over_quota;
            queue.lost = before.lost.filter(|lost| lost.through > last);
            queue.unreported = before.unreported.filter(|changes| changes.through > last);
        }
        WebhookCommand::Expire(time) => remove_oldest(work, &mut queue, |event, _| event.time < time)?,
        WebhookCommand::ReportRefusal => work.journal.has_refusal = true,
    }
    if queue != before {
        put_queue(work, &queue);
    }
    Ok(())
}

/// Numbers and queues events. A full queue drops its oldest, so that no command fails because of the receiver.
fn enqueue(
    work: &mut Workspace<'_>,
    mut queue: EventQueue,
    events: Vec<WebhookEvent>,
) -> Result<(), TableError> {
    let adds_quota_exceed = events.iter().any(|event| event.kind == EventKind::QuotaExceed);
    let stays_over_quota = queue.is_over_quota && adds_quota_exceed;
    for event in events {
        let number = next_number(&mut queue, event.time);
        let bytes = row::encode::<proto::WebhookEvent>(&WebhookEvent { number, ..event });
        queue.waiting = queue.waiting.saturating_add(1);
        queue.bytes = queue.bytes.saturating_add(bytes.len() as u64);
        work.put(key::webhook_event(number), bytes);
    }
    if is_overfull(&queue) {
        remove_oldest(work, &mut queue, |_, queue| is_overfull(queue))?;
        queue.is_over_quota |= stays_over_quota;
    }
    put_queue(work, &queue);
    work.notify(WorkEvent::WebhookQueued);
    Ok(())
}

/// Notes a change that has no event. One notice stands for all of them, in the place of the last.
fn mark_unreported(work: &Workspace<'_>, queue: &mut EventQueue) {
    let time = work.counters.log_time;
    queue.unreported = Some(LostEvents {
        count: queue.unreported.map_or(0, |changes| changes.count).saturating_add(1),
        through: next_number(queue, time),
        time,
    });
}

fn next_number(queue: &mut EventQueue, time: Timestamp) -> EventNumber {
    queue.newest.0 = queue.newest.0.saturating_add(1).max(time.0.saturating_mul(1000));
    queue.newest
}

fn is_overfull(queue: &EventQueue) -> bool {
    queue.waiting > WEBHOOK_EVENTS_MAX || queue.bytes > WEBHOOK_BYTES_MAX
}

/// Removes stored events for as long as `is_due` holds, and counts them as lost. If the last `QuotaExceed` is among them, the
/// next refusal is reported again.
fn remove_oldest(
    work: &mut Workspace<'_>,
    queue: &mut EventQueue,
    is_due: impl Fn(&WebhookEvent, &EventQueue) -> bool,
) -> Result<(), TableError> {
    let was_over_quota = queue.is_over_quota;
    let mut is_removing = true;
    read::each_event(work.stored(), EventNumber::default(), &mut |event, bytes| {
        is_removing = is_removing && is_due(&event, queue);
        if event.kind == EventKind::QuotaExceed {
            queue.is_over_quota = was_over_quota && !is_removing;
        }
        if !is_removing {
            // Read on only to find a later `QuotaExceed`.
            return queue.is_over_quota != was_over_quota;
        }
        queue.waiting = queue.waiting.saturating_sub(1);
        queue.bytes = queue.bytes.saturating_sub(bytes as u64);
        queue.lost = Some(LostEvents {
            count: queue.lost.map_or(0, |lost| lost.count).saturating_add(1),
            through: event.number,
            time: event.time,
        });
        work.delete(key::webhook_event(event.number));
        true
    })
}

fn put_queue(work: &mut Workspace<'_>, queue: &EventQueue) {
    work.put(key::WEBHOOK_QUEUE.to_vec(), row::encode::<proto::WebhookQueue>(queue));
}
