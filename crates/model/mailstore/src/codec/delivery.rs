//! Delivery.

use super::field::{all, bytes_of, each, email_id, fixed, name, optional, percent, required};
use super::proto;
use super::reply::{rejection, rejection_number};
use super::table::messages;
use crate::command::{DeliveredCopy, NewDelivery, SharedCopy};
use crate::error::{DecodeError, Rejection};
use crate::fallback::{Fallback, FallbackCopy, ScriptLine};
use crate::message::NewMessage;
use crate::ports::{DeliveryEnvelope, DeliveryOutcome, MessageKey, Overlap, StoredBlob};
use crate::script::{ScriptName, TrackingKey};

impl From<&NewDelivery> for proto::Deliver {
    fn from(delivery: &NewDelivery) -> Self {
        Self {
            copies: all(&delivery.copies),
            memories: all(&delivery.tracking_records),
            outgoing: all(&delivery.outgoing),
            grace_bytes: delivery.grace_bytes,
            quota_warning: delivery.quota_warning.map(u32::from),
            beyond_quota: delivery.beyond_quota,
            failed_script: delivery.failed_script.as_ref().map(Into::into),
            shared_copies: all(&delivery.shared_copies),
        }
    }
}

impl TryFrom<proto::Deliver> for NewDelivery {
    type Error = DecodeError;

    fn try_from(deliver: proto::Deliver) -> Result<Self, DecodeError> {
        Ok(Self {
            copies: each(deliver.copies)?,
            tracking_records: each(deliver.memories)?,
            outgoing: each(deliver.outgoing)?,
            grace_bytes: deliver.grace_bytes,
            quota_warning: deliver.quota_warning.map(percent).transpose()?,
            beyond_quota: deliver.beyond_quota,
            failed_script: optional(deliver.failed_script)?,
            shared_copies: each(deliver.shared_copies)?,
        })
    }
}

messages! {
    SharedCopy => SharedCopy { owner, copy as Required, fallback as Required };
    StoredBlob => StoredBlob { blob, size };
}

impl From<&Fallback> for proto::Fallback {
    fn from(fallback: &Fallback) -> Self {
        let source = fallback.source.as_ref();
        Self {
            script: source.map(|source| source.script.to_string()),
            line: source.map_or(0, |source| source.line),
            copy: fallback.copy.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::Fallback> for Fallback {
    type Error = DecodeError;

    fn try_from(fallback: proto::Fallback) -> Result<Self, DecodeError> {
        let script = |name: String| ScriptName::parse(&name).ok_or(DecodeError::Invalid("script name"));
        let script = fallback.script.map(script).transpose()?;
        let line = fallback.line;
        Ok(Self { source: script.map(|script| ScriptLine { script, line }), copy: optional(fallback.copy)? })
    }
}

impl From<&FallbackCopy> for proto::FallbackCopy {
    fn from(copy: &FallbackCopy) -> Self {
        let message = &copy.message;
        Self {
            key: bytes_of(&copy.key.0),
            mailbox: copy.mailbox.as_str().to_owned(),
            content: Some(proto::StoredBlob { blob: bytes_of(&message.blob.0), size: message.size }),
            flags: Some((&message.flags).into()),
            internal_date: Some((&message.internal_date).into()),
            email_id: bytes_of(&message.email_id.0),
        }
    }
}

impl TryFrom<proto::FallbackCopy> for FallbackCopy {
    type Error = DecodeError;

    fn try_from(copy: proto::FallbackCopy) -> Result<Self, DecodeError> {
        let StoredBlob { blob, size } = required(copy.content, "content")?;
        Ok(Self {
            key: TrackingKey(fixed(&copy.key, "key")?),
            mailbox: name(&copy.mailbox)?,
            message: NewMessage {
                blob,
                size,
                flags: required(copy.flags, "flags")?,
                internal_date: required(copy.internal_date, "internal_date")?,
                email_id: email_id(&copy.email_id)?,
            },
        })
    }
}

impl From<&DeliveredCopy> for proto::Append {
    fn from(copy: &DeliveredCopy) -> Self {
        Self {
            mailbox: copy.mailbox.as_str().to_owned(),
            messages: vec![(&copy.message).into()],
            create: copy.create,
        }
    }
}

impl TryFrom<proto::Append> for DeliveredCopy {
    type Error = DecodeError;

    fn try_from(copy: proto::Append) -> Result<Self, DecodeError> {
        let [message] = <[_; 1]>::try_from(copy.messages).map_err(|_| DecodeError::Invalid("copy"))?;
        Ok(Self { mailbox: name(&copy.mailbox)?, message: message.try_into()?, create: copy.create })
    }
}

impl From<&DeliveryEnvelope> for proto::DeliveryEnvelope {
    fn from(envelope: &DeliveryEnvelope) -> Self {
        Self {
            sender: envelope.sender.clone(),
            transaction: bytes_of(&envelope.transaction),
            names_account_once: envelope.is_sole_recipient_of_account,
            recipient: envelope.recipient.clone(),
            message_key: match envelope.overlap {
                Overlap::None => None,
                Overlap::BesideTeam => Some(bytes_of(&[])),
                Overlap::FromTeam(key) => Some(bytes_of(&key.0)),
            },
        }
    }
}

impl TryFrom<proto::DeliveryEnvelope> for DeliveryEnvelope {
    type Error = DecodeError;

    fn try_from(envelope: proto::DeliveryEnvelope) -> Result<Self, DecodeError> {
        Ok(Self {
            sender: envelope.sender,
            transaction: fixed(&envelope.transaction, "transaction")?,
            is_sole_recipient_of_account: envelope.names_account_once,
            recipient: envelope.recipient,
            overlap: match envelope.message_key.as_deref() {
                None => Overlap::None,
                Some([]) => Overlap::BesideTeam,
                Some(key) => Overlap::FromTeam(MessageKey(fixed(key, "message key")?)),
            },
        })
    }
}

impl From<&DeliveryOutcome> for proto::Delivered {
    fn from(delivered: &DeliveryOutcome) -> Self {
        use proto::delivered::Kind;
        let refused = |rejection: &Rejection| Kind::Refused(rejection_number(rejection));
        let (kind, unwanted) = match delivered {
            DeliveryOutcome::Done => (Kind::Done(proto::Unit {}), None),
            DeliveryOutcome::Refused(rejection) => (refused(rejection), None),
            // Older proxies treat `AccountNotActive` as a permanent failure.
            DeliveryOutcome::RejectedByScript(reason) => {
                (refused(&Rejection::AccountNotActive), Some(reason.clone()))
            }
            DeliveryOutcome::Loop => {
                (refused(&Rejection::AccountNotActive), Some(DeliveryOutcome::LOOP_TEXT.to_owned()))
            }
            DeliveryOutcome::Deferred(error) => (Kind::Later(error.into()), None),
        };
        Self {
            kind: Some(kind),
            is_loop: unwanted.is_some().then_some(*delivered == DeliveryOutcome::Loop),
            unwanted,
        }
    }
}

impl TryFrom<proto::Delivered> for DeliveryOutcome {
    type Error = DecodeError;

    fn try_from(delivered: proto::Delivered) -> Result<Self, DecodeError> {
        use proto::delivered::Kind;
        if let Some(reason) = delivered.unwanted {
            return Ok(if delivered.is_loop.unwrap_or(reason == Self::LOOP_TEXT) {
                Self::Loop
            } else {
                Self::RejectedByScript(reason)
            });
        }
        Ok(match delivered.kind.ok_or(DecodeError::Unknown("delivery"))? {
            Kind::Done(_) => Self::Done,
            Kind::Refused(number) => Self::Refused(rejection(number)?),
            Kind::Later(error) => Self::Deferred(error.try_into()?),
        })
    }
}
