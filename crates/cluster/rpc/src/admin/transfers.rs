//! Protobuf conversions for transfers of messages to another account.

use mailstore::ports::{AccountSelector, StartedTransfer, TransferRequest};
use mailstore::transfer::TransferKind;
use proto_convert::{formats, messages};

use crate::generated::admin as proto;
use crate::wire::{Required, Wire};

messages! {
    (AccountSelector, TransferRequest) [(account, TransferRequest { kind, mailbox, first, last, to, target })]
        => TransferBeginRequest {
            account, mailbox, first => first_uid, last => last_uid, to as Required, target => to_mailbox,
            kind => copy as IsCopy,
        };
    StartedTransfer => TransferBeginResponse { number, messages, next => next_uid };
}

formats! {
    /// Whether a transfer keeps the original messages.
    IsCopy: TransferKind => bool,
        |kind| match kind {
            TransferKind::Copy => true,
            TransferKind::Move => false,
        },
        |is_copy| Ok(if is_copy { TransferKind::Copy } else { TransferKind::Move });
}
