//! The queue of webhook events.

use proto_convert::{decode, encode, messages, oneofs, scalars};

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::time::Timestamp;
use crate::webhook::{
    EventKind, EventMailbox, EventNumber, EventQueue, LostEvents, WebhookCommand, WebhookEvent,
};

messages! {
    EventMailbox => WebhookMailbox { id, name, uid_validity, messages, unseen };
}

scalars! {
    EventKind => String, |kind| kind.as_str().into(), |wire| Self::parse(&wire).ok_or(DecodeError::Unknown("event kind"));
}

oneofs! {
    WebhookCommand => webhook_command::Kind in WebhookCommand.kind, "webhook command" {
        Acknowledge(number) => Acknowledge(number),
        Expire(time) => Expire(time),
        ReportRefusal => ReportRefusal,
    };
}

impl Wire<proto::WebhookEvent> for WebhookEvent {
    fn to_wire(&self) -> proto::WebhookEvent {
        let Self { number, kind, time, address, mailbox, uids, flags, old_name, quota } = self;
        let (limits, usage) = &quota.unzip();
        encode!(WebhookEvent {
            number, kind, time, address, mailbox, uids as Required, flags as Required, old_name, limits, usage,
        })
    }

    fn from_wire(wire: proto::WebhookEvent) -> Result<Self, DecodeError> {
        decode!(wire => WebhookEvent {
            number, kind, time, address, mailbox, uids as Required, flags as Required, old_name, limits, usage,
        });
        let quota = Option::zip(limits, usage);
        Ok(Self { number, kind, time, address, mailbox, uids, flags, old_name, quota })
    }
}

impl Wire<proto::WebhookQueue> for EventQueue {
    fn to_wire(&self) -> proto::WebhookQueue {
        proto::WebhookQueue {
            newest: self.newest.0,
            waiting: self.waiting,
            bytes: self.bytes,
            lost: self.lost.map_or(0, |lost| lost.count),
            lost_through: self.lost.map_or(0, |lost| lost.through.0),
            lost_time: self.lost.map_or(0, |lost| lost.time.0),
            unreported: self.unreported.map_or(0, |changes| changes.count),
            unreported_through: self.unreported.map_or(0, |changes| changes.through.0),
            unreported_time: self.unreported.map_or(0, |changes| changes.time.0),
            is_over_quota: self.is_over_quota,
        }
    }

    fn from_wire(wire: proto::WebhookQueue) -> Result<Self, DecodeError> {
        let lost = |count, through, time| {
            (count > 0).then_some(LostEvents { count, through: EventNumber(through), time: Timestamp(time) })
        };
        Ok(Self {
            newest: EventNumber(wire.newest),
            waiting: wire.waiting,
            bytes: wire.bytes,
            lost: lost(wire.lost, wire.lost_through, wire.lost_time),
            unreported: lost(wire.unreported, wire.unreported_through, wire.unreported_time),
            is_over_quota: wire.is_over_quota,
        })
    }
}
