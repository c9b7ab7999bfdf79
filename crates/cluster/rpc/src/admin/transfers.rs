//! Protobuf conversions for transfers of messages to another account.

use mailstore::error::DecodeError;
use mailstore::ports::{AccountSelector, StartedTransfer, TransferRequest};
use mailstore::transfer::TransferKind;

use crate::generated::admin as proto;
use crate::wire::{Format, Required, messages};

messages! {
    (AccountSelector, TransferRequest) [(account, TransferRequest { kind, mailbox, first, last, to, target })]
        => TransferBeginRequest {
            account, mailbox, first => first_uid, last => last_uid, to as Required, target => to_mailbox,
            kind => copy as IsCopy,
        };
    StartedTransfer => TransferBeginResponse { number, messages, next => next_uid };
}

/// Whether a transfer keeps the original messages.
struct IsCopy;

impl Format<TransferKind, bool> for IsCopy {
    fn encode(kind: TransferKind) -> bool {
        match kind {
            TransferKind::Copy => true,
            TransferKind::Move => false,
        }
    }

    fn decode(is_copy: bool, _: &'static str) -> Result<TransferKind, DecodeError> {
        Ok(if is_copy { TransferKind::Copy } else { TransferKind::Move })
    }
}
