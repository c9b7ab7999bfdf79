//! Transfers between accounts.

use proto_convert::{decode, encode, messages, oneofs, scalars};

use super::field::{join_flags, split_flags};
use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::transfer::{
    Filing, NewTransfer, Transfer, TransferKind, TransferMessage, TransferNumber, TransferOutcome,
    TransferPayload, TransferState,
};
use crate::undelete::SelfServicePolicy;

messages! {
    NewTransfer => NewTransfer { kind => leaves, mailbox, uids as Required, to, target, sender, requires_all };
    Transfer => TransferRow { number, kind => leaves, mailbox, to, payload => parcel as Required, fallback };
    (TransferNumber, TransferOutcome) [(number, outcome)] => TransferOutcomeRow { number, outcome as Required };
    TransferPayload => Parcel { mailbox, keywords, sender, messages, filing };
    Filing => Filing { create };
    SelfServicePolicy => KeepOriginals { mailbox => shown_in, purge };
}

scalars! {
    TransferKind => bool, |kind| *kind == Self::Move, |leaves| Ok(if leaves { Self::Move } else { Self::Copy });
}

oneofs! {
    TransferOutcome => transfer_outcome::Kind in TransferOutcome.kind, "transfer outcome" {
        Ok(copied) => Received(copied),
        Err(rejection) => Refused(rejection),
    };
    TransferState => transfer_state::Kind in TransferState.kind, "transfer state" {
        Waiting => Waiting,
        Settled(outcome) => Settled(outcome),
    };
}

impl Wire<proto::ParcelMessage> for TransferMessage {
    fn to_wire(&self) -> proto::ParcelMessage {
        let Self { uid, blob, size, flags, internal_date, email_id, joined_thread } = self;
        let (flags_low, flags_high) = &split_flags(*flags);
        encode!(ParcelMessage { uid, blob, size, flags_low, flags_high, internal_date as Required, email_id, joined_thread })
    }

    fn from_wire(wire: proto::ParcelMessage) -> Result<Self, DecodeError> {
        decode!(wire => ParcelMessage { uid, blob, size, flags_low, flags_high, internal_date as Required, email_id, joined_thread });
        let flags = join_flags(flags_low, flags_high);
        Ok(Self { uid, blob, size, flags, internal_date, email_id, joined_thread })
    }
}
