//! The outgoing queue.

use super::field::{account_id, all, bytes_of, each, fixed, optional};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::outgoing::{
    DeliverBy, DsnNotify, DsnReturn, Expansion, OutgoingCommand, OutgoingMail, OutgoingNumber,
    OutgoingRecipient, QueuedMail, SalvageOrigin,
};
use crate::ports::{DeliveryContent, MessageKey};
use crate::script::TrackingKey;
use crate::time::Timestamp;
use proto::command::Kind;

pub(super) fn outgoing_kind(command: &OutgoingCommand) -> Kind {
    match command {
        OutgoingCommand::RecordAttempt { number, attempts, due, last_result: answer } => {
            Kind::NoteAttempt(proto::NoteAttempt {
                number: number.0,
                attempts: *attempts,
                due: due.0,
                answer: answer.clone(),
            })
        }
        OutgoingCommand::Submission(change) => Kind::ChangeSubmission(change.as_ref().clone()),
        OutgoingCommand::Retry(number) => Kind::RetryOutgoing(number.0),
        OutgoingCommand::Settle { number, recipients, report, failures } => {
            Kind::SettleOutgoing(proto::SettleOutgoing {
                failures: failures.clone(),
                number: number.0,
                recipients: recipients.clone(),
                report: report.as_deref().map(proto::OutgoingMail::from),
                is_requeue: false,
                salvaged: None,
            })
        }
        OutgoingCommand::Requeue { number, mail } => Kind::SettleOutgoing(proto::SettleOutgoing {
            number: number.0,
            recipients: mail.recipients.iter().map(|to| to.address.clone()).collect(),
            report: Some(mail.as_ref().into()),
            is_requeue: true,
            failures: Vec::new(),
            salvaged: None,
        }),
        OutgoingCommand::Salvage { origin, mail } => Kind::SettleOutgoing(proto::SettleOutgoing {
            number: origin.number.0,
            report: Some(mail.as_ref().into()),
            salvaged: Some(proto::SalvageOrigin {
                created: origin.created.0,
                credentials: bytes_of(&origin.credentials.0),
                has_survived: origin.has_survived,
            }),
            ..Default::default()
        }),
    }
}

impl From<proto::NoteAttempt> for OutgoingCommand {
    fn from(note: proto::NoteAttempt) -> Self {
        Self::RecordAttempt {
            number: OutgoingNumber(note.number),
            attempts: note.attempts,
            due: Timestamp(note.due),
            last_result: note.answer,
        }
    }
}

impl TryFrom<proto::SettleOutgoing> for OutgoingCommand {
    type Error = DecodeError;

    fn try_from(settle: proto::SettleOutgoing) -> Result<Self, DecodeError> {
        let number = OutgoingNumber(settle.number);
        Ok(match (optional(settle.report)?.map(Box::new), settle.salvaged) {
            (Some(mail), Some(origin)) => {
                let origin = SalvageOrigin {
                    number,
                    created: Timestamp(origin.created),
                    credentials: TrackingKey(fixed(&origin.credentials, "credentials")?),
                    has_survived: origin.has_survived,
                };
                Self::Salvage { origin, mail }
            }
            (Some(mail), None) if settle.is_requeue => Self::Requeue { number, mail },
            (report, _) => {
                Self::Settle { number, recipients: settle.recipients, failures: settle.failures, report }
            }
        })
    }
}

impl From<&OutgoingMail> for proto::OutgoingMail {
    fn from(mail: &OutgoingMail) -> Self {
        use proto::outgoing_mail::Content;
        let reported = match mail.reported {
            None => proto::ReportedContent::Unspecified,
            Some(DsnReturn::Full) => proto::ReportedContent::Full,
            Some(DsnReturn::Headers) => proto::ReportedContent::Headers,
        };
        Self {
            sender: mail.sender.clone(),
            recipients: all(&mail.recipients),
            reported: reported.into(),
            envelope_id: mail.envelope_id.clone(),
            deliver_by: mail.deliver_by.as_ref().map(proto::DeliverBy::from),
            head: mail.head.clone(),
            content: Some(match &mail.content {
                DeliveryContent::Stored(stored) => Content::Stored(stored.into()),
                DeliveryContent::Inline(octets) => Content::Octets(octets.clone()),
            }),
            owner_hears: mail.notify_owner,
            submission: mail.submission.as_deref().cloned(),
            fallback: mail.fallback.as_deref().map(Into::into),
            team_copy: mail.expansion.map(|expansion| proto::TeamCopy {
                local_key: mail.local_key().map(|key| bytes_of(&key.0)),
                of_forward: matches!(expansion, Expansion::Forward(_)),
            }),
        }
    }
}

impl TryFrom<proto::OutgoingMail> for OutgoingMail {
    type Error = DecodeError;

    fn try_from(mail: proto::OutgoingMail) -> Result<Self, DecodeError> {
        use proto::outgoing_mail::Content;
        let reported = proto::ReportedContent::try_from(mail.reported);
        Ok(Self {
            reported: match reported.map_err(|_| DecodeError::Unknown("DSN return type"))? {
                proto::ReportedContent::Unspecified => None,
                proto::ReportedContent::Full => Some(DsnReturn::Full),
                proto::ReportedContent::Headers => Some(DsnReturn::Headers),
            },
            sender: mail.sender,
            recipients: each(mail.recipients)?,
            envelope_id: mail.envelope_id,
            deliver_by: mail.deliver_by.map(DeliverBy::from),
            head: mail.head,
            content: match mail.content.ok_or(DecodeError::Unknown("content"))? {
                Content::Stored(stored) => DeliveryContent::Stored(stored.try_into()?),
                Content::Octets(octets) => DeliveryContent::Inline(octets),
            },
            notify_owner: mail.owner_hears,
            submission: mail.submission.map(Box::new),
            fallback: optional(mail.fallback)?.map(Box::new),
            expansion: optional(mail.team_copy)?,
        })
    }
}

messages! {
    QueuedMail => QueuedMail {
        account, address, number, sender, recipients, created, attempts, due, last_result => answer, is_scheduled,
    };
}

impl From<&OutgoingRecipient> for proto::OutgoingRecipient {
    fn from(recipient: &OutgoingRecipient) -> Self {
        Self {
            address: recipient.address.clone(),
            reports: recipient.reports.map(|reports| u32::from(reports.0)),
            original: recipient.original.clone(),
            account: recipient.account.map(|account| bytes_of(&account.0)),
        }
    }
}

impl TryFrom<proto::OutgoingRecipient> for OutgoingRecipient {
    type Error = DecodeError;

    fn try_from(recipient: proto::OutgoingRecipient) -> Result<Self, DecodeError> {
        let reports = |bits: u32| {
            let bits = u8::try_from(bits).ok().filter(|bits| *bits <= DsnNotify::ALL.0);
            bits.map(DsnNotify).ok_or(DecodeError::Unknown("DSN kind"))
        };
        Ok(Self {
            address: recipient.address,
            reports: recipient.reports.map(reports).transpose()?,
            original: recipient.original,
            account: recipient.account.as_deref().map(account_id).transpose()?,
        })
    }
}

impl From<&DeliverBy> for proto::DeliverBy {
    fn from(deliver_by: &DeliverBy) -> Self {
        Self { time: deliver_by.time.0, returns: deliver_by.returns, traces: deliver_by.traces }
    }
}

impl From<proto::DeliverBy> for DeliverBy {
    fn from(deliver_by: proto::DeliverBy) -> Self {
        Self { time: Timestamp(deliver_by.time), returns: deliver_by.returns, traces: deliver_by.traces }
    }
}

impl TryFrom<proto::TeamCopy> for Expansion {
    type Error = DecodeError;

    fn try_from(copy: proto::TeamCopy) -> Result<Self, DecodeError> {
        let key = copy.local_key.map(|key| fixed(&key, "message key").map(MessageKey));
        Ok(match key.transpose()? {
            Some(key) if copy.of_forward => Self::Forward(key),
            Some(key) => Self::Team(key),
            None => Self::TeamRelayed,
        })
    }
}
