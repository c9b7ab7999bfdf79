//! The queue of webhook events.

use super::field::{address, name, optional, required};
use super::proto;
use super::proto::webhook_command::Kind;
use super::table::messages;
use crate::error::DecodeError;
use crate::time::Timestamp;
use crate::webhook::{
    EventKind, EventMailbox, EventNumber, EventQueue, LostEvents, WebhookCommand, WebhookEvent,
};

impl From<&WebhookCommand> for proto::WebhookCommand {
    fn from(command: &WebhookCommand) -> Self {
        let kind = match command {
            WebhookCommand::Acknowledge(number) => Kind::Acknowledge(number.0),
            WebhookCommand::Expire(time) => Kind::Expire(time.0),
            WebhookCommand::ReportRefusal => Kind::ReportRefusal(proto::Unit {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::WebhookCommand> for WebhookCommand {
    type Error = DecodeError;

    fn try_from(command: proto::WebhookCommand) -> Result<Self, DecodeError> {
        Ok(match command.kind.ok_or(DecodeError::Unknown("webhook command"))? {
            Kind::Acknowledge(number) => Self::Acknowledge(EventNumber(number)),
            Kind::Expire(time) => Self::Expire(Timestamp(time)),
            Kind::ReportRefusal(_) => Self::ReportRefusal,
        })
    }
}

impl From<&WebhookEvent> for proto::WebhookEvent {
    fn from(event: &WebhookEvent) -> Self {
        Self {
            number: event.number.0,
            kind: event.kind.as_str().to_owned(),
            time: event.time.0,
            address: event.address.to_string(),
            mailbox: event.mailbox.as_ref().map(Into::into),
            uids: Some((&event.uids).into()),
            flags: Some((&event.flags).into()),
            old_name: event.old_name.as_ref().map(ToString::to_string),
            limits: event.quota.as_ref().map(|(limits, _)| limits.into()),
            usage: event.quota.as_ref().map(|(_, usage)| usage.into()),
        }
    }
}

impl TryFrom<proto::WebhookEvent> for WebhookEvent {
    type Error = DecodeError;

    fn try_from(event: proto::WebhookEvent) -> Result<Self, DecodeError> {
        Ok(Self {
            number: EventNumber(event.number),
            kind: EventKind::parse(&event.kind).ok_or(DecodeError::Unknown("event kind"))?,
            time: Timestamp(event.time),
            address: address(&event.address)?,
            mailbox: optional(event.mailbox)?,
            uids: required(event.uids, "uids")?,
            flags: required(event.flags, "flags")?,
            old_name: event.old_name.as_deref().map(name).transpose()?,
            quota: event.limits.map(Into::into).zip(event.usage.map(Into::into)),
        })
    }
}

messages! {
    EventMailbox => WebhookMailbox { id, name, uid_validity, messages, unseen };
}

impl From<&EventQueue> for proto::WebhookQueue {
    fn from(queue: &EventQueue) -> Self {
        Self {
            newest: queue.newest.0,
            waiting: queue.waiting,
            bytes: queue.bytes,
            lost: queue.lost.map_or(0, |lost| lost.count),
            lost_through: queue.lost.map_or(0, |lost| lost.through.0),
            lost_time: queue.lost.map_or(0, |lost| lost.time.0),
            unreported: queue.unreported.map_or(0, |changes| changes.count),
            unreported_through: queue.unreported.map_or(0, |changes| changes.through.0),
            unreported_time: queue.unreported.map_or(0, |changes| changes.time.0),
            is_over_quota: queue.is_over_quota,
        }
    }
}

impl From<proto::WebhookQueue> for EventQueue {
    fn from(queue: proto::WebhookQueue) -> Self {
        let lost = |count, through, time| {
            (count > 0).then_some(LostEvents { count, through: EventNumber(through), time: Timestamp(time) })
        };
        Self {
            newest: EventNumber(queue.newest),
            waiting: queue.waiting,
            bytes: queue.bytes,
            lost: lost(queue.lost, queue.lost_through, queue.lost_time),
            unreported: lost(queue.unreported, queue.unreported_through, queue.unreported_time),
            is_over_quota: queue.is_over_quota,
        }
    }
}
