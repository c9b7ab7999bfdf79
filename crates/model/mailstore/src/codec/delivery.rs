//! Delivery.

use bytes::Bytes;
use proto_convert::{decode, encode, formats, messages};

use super::field::{Fixed, Percent};
use super::{Required, Wire, proto};
use crate::command::{DeliveredCopy, NewDelivery, SharedCopy};
use crate::error::{DecodeError, Rejection};
use crate::fallback::{Fallback, FallbackCopy, ScriptLine};
use crate::message::NewMessage;
use crate::ports::{DeliveryEnvelope, DeliveryOutcome, Overlap, StoredBlob};
use crate::script::ScriptName;

messages! {
    NewDelivery => Deliver {
        copies, tracking_records => memories, outgoing, grace_bytes, quota_warning as Option<Percent>, beyond_quota,
        failed_script, shared_copies,
    };
    DeliveredCopy => Append { message => messages as OneMessage, mailbox, create };
    SharedCopy => SharedCopy { owner, copy as Required, fallback as Required };
    StoredBlob => StoredBlob { blob, size };
    DeliveryEnvelope => DeliveryEnvelope {
        sender, transaction as Fixed, is_sole_recipient_of_account => names_account_once, recipient,
        overlap => message_key,
    };
}

formats! {
    OneMessage: NewMessage => Vec<proto::NewMessage>, |message| vec![message.to_wire()], |wire| {
        let [message] = wire.try_into().map_err(|_| DecodeError::Invalid("copy"))?;
        NewMessage::from_wire(message)
    };
}

impl Wire<Option<Bytes>> for Overlap {
    fn to_wire(&self) -> Option<Bytes> {
        match self {
            Self::None => None,
            Self::BesideTeam => Some(Bytes::new()),
            Self::FromTeam(key) => Some(key.to_wire()),
        }
    }

    fn from_wire(message_key: Option<Bytes>) -> Result<Self, DecodeError> {
        match message_key {
            None => Ok(Self::None),
            Some(key) if key.is_empty() => Ok(Self::BesideTeam),
            Some(key) => Wire::from_wire(key).map(Self::FromTeam),
        }
    }
}

impl Wire<proto::Fallback> for Fallback {
    fn to_wire(&self) -> proto::Fallback {
        let source = self.source.as_ref();
        proto::Fallback {
            script: source.map(|source| source.script.to_wire()),
            line: source.map_or(0, |source| source.line),
            copy: self.copy.to_wire(),
        }
    }

    fn from_wire(wire: proto::Fallback) -> Result<Self, DecodeError> {
        let script =
            wire.script.map(|name| ScriptName::parse(&name).ok_or(DecodeError::Invalid("script name")));
        Ok(Self {
            source: script.transpose()?.map(|script| ScriptLine { script, line: wire.line }),
            copy: Wire::from_wire(wire.copy)?,
        })
    }
}

impl Wire<proto::FallbackCopy> for FallbackCopy {
    fn to_wire(&self) -> proto::FallbackCopy {
        let Self { key, mailbox, message: NewMessage { blob, size, flags, internal_date, email_id } } = self;
        let content = &StoredBlob { blob: *blob, size: *size };
        encode!(FallbackCopy { content as Required, key, mailbox, flags as Required, internal_date as Required, email_id })
    }

    fn from_wire(wire: proto::FallbackCopy) -> Result<Self, DecodeError> {
        decode!(wire => FallbackCopy { content as Required, key, mailbox, flags as Required, internal_date as Required, email_id });
        let StoredBlob { blob, size } = content;
        Ok(Self { key, mailbox, message: NewMessage { blob, size, flags, internal_date, email_id } })
    }
}

impl Wire<proto::Delivered> for DeliveryOutcome {
    fn to_wire(&self) -> proto::Delivered {
        use proto::delivered::Kind;
        // Older proxies treat `AccountNotActive` as a permanent failure.
        let permanent = Kind::Refused(Rejection::AccountNotActive.to_wire());
        let (kind, unwanted, is_loop) = match self {
            Self::Done => (Kind::Done(proto::Unit {}), None, None),
            Self::Refused(rejection) => (Kind::Refused(rejection.to_wire()), None, None),
            Self::RejectedByScript(reason) => (permanent, Some(reason.clone()), Some(false)),
            Self::Loop => (permanent, Some(Self::LOOP_TEXT.to_owned()), Some(true)),
            Self::Deferred(error) => (Kind::Later(error.to_wire()), None, None),
        };
        proto::Delivered { kind: Some(kind), unwanted, is_loop }
    }

    fn from_wire(wire: proto::Delivered) -> Result<Self, DecodeError> {
        use proto::delivered::Kind;
        if let Some(reason) = wire.unwanted {
            let is_loop = wire.is_loop.unwrap_or(reason == Self::LOOP_TEXT);
            return Ok(if is_loop { Self::Loop } else { Self::RejectedByScript(reason) });
        }
        match wire.kind.ok_or(DecodeError::Unknown("delivery"))? {
            Kind::Done(_) => Ok(Self::Done),
            Kind::Refused(number) => Wire::from_wire(number).map(Self::Refused),
            Kind::Later(error) => Wire::from_wire(error).map(Self::Deferred),
        }
    }
}
