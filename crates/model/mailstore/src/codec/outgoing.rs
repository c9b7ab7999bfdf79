//! The outgoing queue.

use proto_convert::{decode, encode, enums, messages, oneofs, scalars};

use super::{Boxed, Wire, proto};
use crate::error::DecodeError;
use crate::outgoing::{
    DeliverBy, DsnNotify, DsnReturn, Expansion, OutgoingCommand, OutgoingMail, OutgoingNumber,
    OutgoingRecipient, QueuedMail, SalvageOrigin,
};
use crate::ports::DeliveryContent;

messages! {
    OutgoingMail => OutgoingMail {
        reported, sender, recipients, envelope_id, deliver_by, head, content, notify_owner => owner_hears,
        submission as Option<Boxed>, fallback as Option<Boxed>, expansion => team_copy,
    };
    OutgoingRecipient => OutgoingRecipient { address, reports, original, account };
    DeliverBy => DeliverBy { time, returns, traces };
    QueuedMail => QueuedMail {
        account, address, number, sender, recipients, created, attempts, due, last_result => answer, is_scheduled,
        is_own,
    };
}

scalars! {
    DsnNotify => u32, |kinds| kinds.0.into(),
        |wire| u8::try_from(wire).ok().filter(|bits| *bits <= Self::ALL.0).map(Self).ok_or(DecodeError::Unknown("DSN kind"));
    Option<DsnReturn> => i32, |reported| reported.as_ref().map_or(0, Wire::to_wire),
        |wire| if wire == 0 { Ok(None) } else { DsnReturn::from_wire(wire).map(Some) };
}

enums! {
    DsnReturn => ReportedContent, "DSN return type" { Full, Headers };
}

oneofs! {
    DeliveryContent => outgoing_mail::Content, "content" {
        Stored(stored) => Stored(stored),
        Inline(octets) => Octets(octets),
    };
}

impl Wire<proto::TeamCopy> for Expansion {
    fn to_wire(&self) -> proto::TeamCopy {
        match self {
            Self::Forward(key) => proto::TeamCopy { local_key: Some(key.to_wire()), of_forward: true },
            Self::Team(key) => proto::TeamCopy { local_key: Some(key.to_wire()), of_forward: false },
            Self::TeamRelayed => proto::TeamCopy::default(),
        }
    }

    fn from_wire(wire: proto::TeamCopy) -> Result<Self, DecodeError> {
        Ok(match Option::from_wire(wire.local_key)? {
            Some(key) if wire.of_forward => Self::Forward(key),
            Some(key) => Self::Team(key),
            None => Self::TeamRelayed,
        })
    }
}

pub(super) fn encode_requeue(number: OutgoingNumber, mail: &OutgoingMail) -> proto::SettleOutgoing {
    proto::SettleOutgoing {
        number: number.0,
        recipients: mail.recipients.iter().map(|to| to.address.clone()).collect(),
        report: Some(mail.to_wire()),
        is_requeue: true,
        ..Default::default()
    }
}

pub(super) fn encode_salvage(origin: &SalvageOrigin, mail: &OutgoingMail) -> proto::SettleOutgoing {
    let SalvageOrigin { number, created, credentials, has_survived } = origin;
    proto::SettleOutgoing {
        number: number.0,
        report: Some(mail.to_wire()),
        salvaged: Some(encode!(SalvageOrigin { created, credentials, has_survived })),
        ..Default::default()
    }
}

/// Decodes one of the three commands that share the message.
pub(super) fn decode_settlement(wire: proto::SettleOutgoing) -> Result<OutgoingCommand, DecodeError> {
    let number = OutgoingNumber(wire.number);
    Ok(match (Option::from_wire(wire.report)?.map(Box::new), wire.salvaged) {
        (Some(mail), Some(origin)) => {
            decode!(origin => SalvageOrigin { created, credentials, has_survived });
            OutgoingCommand::Salvage {
                origin: SalvageOrigin { number, created, credentials, has_survived },
                mail,
            }
        }
        (Some(mail), None) if wire.is_requeue => OutgoingCommand::Requeue { number, mail },
        (report, _) => {
            OutgoingCommand::Settle { number, recipients: wire.recipients, failures: wire.failures, report }
        }
    })
}
