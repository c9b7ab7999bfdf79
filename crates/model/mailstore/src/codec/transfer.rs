//! Transfers between accounts.

use super::field::thread_id;
use super::field::{account_id, all, bytes_of, each, email_id, fixed, name, required, uid};
use super::proto;
use super::reply::{rejection, rejection_number};
use crate::error::DecodeError;
use crate::flags::{FlagBits, Keyword};
use crate::ids::{AccountId, BlobId, MailboxId};
use crate::transfer::{
    Filing, NewTransfer, TransferCommand, TransferId, TransferKind, TransferMessage, TransferNumber,
    TransferOutcome, TransferPayload, TransferState,
};
use proto::command::Kind;

/// Encodes the transfer kind as the `leaves` flag: true for a move.
pub fn leaves(kind: TransferKind) -> bool {
    match kind {
        TransferKind::Copy => false,
        TransferKind::Move => true,
    }
}

/// Decodes the transfer kind from the `leaves` flag.
pub fn kind(leaves: bool) -> TransferKind {
    if leaves { TransferKind::Move } else { TransferKind::Copy }
}

pub(super) fn transfer_kind(command: &TransferCommand) -> Kind {
    match command {
        TransferCommand::Begin(new) => Kind::BeginTransfer(proto::NewTransfer {
            requires_all: new.requires_all,
            leaves: leaves(new.kind),
            mailbox: new.mailbox.0,
            uids: Some((&new.uids).into()),
            to: bytes_of(&new.to.0),
            target: new.target.as_str().to_owned(),
            sender: new.sender.map(|sender| bytes_of(&sender.0)),
        }),
        TransferCommand::Receive { transfer, payload } => Kind::ReceiveTransfer(proto::ReceiveTransfer {
            from: bytes_of(&transfer.from.0),
            number: transfer.number.0,
            parcel: Some(payload.into()),
        }),
        TransferCommand::Refuse { transfer, reason } => Kind::RefuseTransfer(proto::RefuseTransfer {
            from: bytes_of(&transfer.from.0),
            number: transfer.number.0,
            reason: rejection_number(reason),
        }),
        TransferCommand::Settle { number, outcome, undelete } => {
            Kind::SettleTransfer(proto::SettleTransfer {
                number: number.0,
                outcome: Some(outcome.into()),
                undelete: undelete.as_ref().map(|policy| proto::KeepOriginals {
                    shown_in: policy.mailbox.as_ref().map(|mailbox| mailbox.as_str().to_owned()),
                    purge: policy.purge,
                }),
            })
        }
        TransferCommand::RecordSharing(notice) => Kind::NoteSharing(notice.into()),
        TransferCommand::SharingAcknowledged { account, number } => {
            Kind::SharingNoted(proto::SharingNoted { to: bytes_of(&account.0), number: number.0 })
        }
        TransferCommand::RemoveGrantee(account) => Kind::ForgetGrantee(bytes_of(&account.0)),
    }
}

impl TryFrom<proto::SharingNoted> for TransferCommand {
    type Error = DecodeError;

    fn try_from(acknowledged: proto::SharingNoted) -> Result<Self, DecodeError> {
        Ok(Self::SharingAcknowledged {
            account: account_id(&acknowledged.to)?,
            number: TransferNumber(acknowledged.number),
        })
    }
}

fn sender(bytes: Option<&bytes::Bytes>) -> Result<Option<AccountId>, DecodeError> {
    bytes.map(|bytes| account_id(bytes)).transpose()
}

impl TryFrom<proto::NewTransfer> for TransferCommand {
    type Error = DecodeError;

    fn try_from(new: proto::NewTransfer) -> Result<Self, DecodeError> {
        Ok(Self::Begin(NewTransfer {
            kind: kind(new.leaves),
            mailbox: MailboxId(new.mailbox),
            uids: required(new.uids, "uids")?,
            to: account_id(&new.to)?,
            target: name(&new.target)?,
            sender: sender(new.sender.as_ref())?,
            requires_all: new.requires_all,
        }))
    }
}

impl TryFrom<proto::ReceiveTransfer> for TransferCommand {
    type Error = DecodeError;

    fn try_from(receive: proto::ReceiveTransfer) -> Result<Self, DecodeError> {
        Ok(Self::Receive {
            transfer: transfer_id(&receive.from, receive.number)?,
            payload: required(receive.parcel, "parcel")?,
        })
    }
}

impl TryFrom<proto::RefuseTransfer> for TransferCommand {
    type Error = DecodeError;

    fn try_from(refuse: proto::RefuseTransfer) -> Result<Self, DecodeError> {
        Ok(Self::Refuse {
            transfer: transfer_id(&refuse.from, refuse.number)?,
            reason: rejection(refuse.reason)?,
        })
    }
}

fn transfer_id(from: &[u8], number: u64) -> Result<TransferId, DecodeError> {
    Ok(TransferId { from: account_id(from)?, number: TransferNumber(number) })
}

impl TryFrom<proto::SettleTransfer> for TransferCommand {
    type Error = DecodeError;

    fn try_from(settle: proto::SettleTransfer) -> Result<Self, DecodeError> {
        let undelete = settle.undelete.map(|kept| {
            let mailbox = kept.shown_in.as_deref().map(super::field::name).transpose();
            mailbox.map(|mailbox| crate::undelete::SelfServicePolicy { mailbox, purge: kept.purge })
        });
        Ok(Self::Settle {
            undelete: undelete.transpose()?,
            number: TransferNumber(settle.number),
            outcome: required(settle.outcome, "outcome")?,
        })
    }
}

impl From<&TransferPayload> for proto::Parcel {
    fn from(payload: &TransferPayload) -> Self {
        Self {
            mailbox: payload.mailbox.as_str().to_owned(),
            keywords: payload.keywords.iter().map(|word| word.as_str().to_owned()).collect(),
            messages: all(&payload.messages),
            sender: payload.sender.map(|sender| bytes_of(&sender.0)),
            filing: payload.filing.map(|Filing { create }| proto::Filing { create }),
        }
    }
}

impl TryFrom<proto::Parcel> for TransferPayload {
    type Error = DecodeError;

    fn try_from(payload: proto::Parcel) -> Result<Self, DecodeError> {
        let keyword = |text: &String| Keyword::new(text).ok_or(DecodeError::Invalid("keyword"));
        Ok(Self {
            mailbox: name(&payload.mailbox)?,
            keywords: payload.keywords.iter().map(keyword).collect::<Result<_, _>>()?,
            sender: sender(payload.sender.as_ref())?,
            messages: each(payload.messages)?,
            filing: payload.filing.map(|proto::Filing { create }| Filing { create }),
        })
    }
}

impl From<&TransferMessage> for proto::ParcelMessage {
    fn from(message: &TransferMessage) -> Self {
        let half = |bits: u128| u64::try_from(bits & u128::from(u64::MAX)).unwrap_or_default();
        Self {
            uid: message.uid.get(),
            blob: bytes_of(&message.blob.0),
            size: message.size,
            flags_low: half(message.flags.0),
            flags_high: half(message.flags.0 >> 64),
            internal_date: Some((&message.internal_date).into()),
            email_id: bytes_of(&message.email_id.0),
            joined_thread: message.joined_thread.map(|id| bytes_of(&id.0)),
        }
    }
}

impl TryFrom<proto::ParcelMessage> for TransferMessage {
    type Error = DecodeError;

    fn try_from(message: proto::ParcelMessage) -> Result<Self, DecodeError> {
        Ok(Self {
            uid: uid(message.uid)?,
            blob: BlobId(fixed(&message.blob, "blob")?),
            size: message.size,
            flags: FlagBits(u128::from(message.flags_high) << 64 | u128::from(message.flags_low)),
            internal_date: required(message.internal_date, "internal_date")?,
            email_id: email_id(&message.email_id)?,
            joined_thread: message.joined_thread.as_deref().map(thread_id).transpose()?,
        })
    }
}

impl From<&TransferOutcome> for proto::TransferOutcome {
    fn from(outcome: &TransferOutcome) -> Self {
        use proto::transfer_outcome::Kind;
        Self {
            kind: Some(match outcome {
                Ok(copied) => Kind::Received(copied.into()),
                Err(rejection) => Kind::Refused(rejection_number(rejection)),
            }),
        }
    }
}

impl TryFrom<proto::TransferOutcome> for TransferOutcome {
    type Error = DecodeError;

    fn try_from(outcome: proto::TransferOutcome) -> Result<Self, DecodeError> {
        use proto::transfer_outcome::Kind;
        Ok(match outcome.kind.ok_or(DecodeError::Unknown("transfer outcome"))? {
            Kind::Received(copied) => Ok(copied.try_into()?),
            Kind::Refused(number) => Err(rejection(number)?),
        })
    }
}

impl From<&TransferState> for proto::TransferState {
    fn from(state: &TransferState) -> Self {
        use proto::transfer_state::Kind;
        Self {
            kind: Some(match state {
                TransferState::Waiting => Kind::Waiting(proto::Unit {}),
                TransferState::Settled(outcome) => Kind::Settled(outcome.into()),
            }),
        }
    }
}

impl TryFrom<proto::TransferState> for TransferState {
    type Error = DecodeError;

    fn try_from(state: proto::TransferState) -> Result<Self, DecodeError> {
        use proto::transfer_state::Kind;
        Ok(match state.kind.ok_or(DecodeError::Unknown("transfer state"))? {
            Kind::Waiting(_) => Self::Waiting,
            Kind::Settled(outcome) => Self::Settled(outcome.try_into()?),
        })
    }
}
