//! Rows of transfers between accounts.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::codec::{self, proto, required};
use mailstore::error::DecodeError;
use mailstore::ids::MailboxId;
use mailstore::transfer::{Transfer, TransferNumber, TransferOutcome};

pub(crate) fn encode(transfer: &Transfer) -> Bytes {
    write(&proto::TransferRow {
        number: transfer.number.0,
        leaves: codec::transfer::leaves(transfer.kind),
        mailbox: transfer.mailbox.0,
        to: codec::field::bytes_of(&transfer.to.0),
        parcel: Some((&transfer.payload).into()),
        fallback: transfer.fallback.as_ref().map(Into::into),
    })
}

pub(crate) fn decode(bytes: &Bytes) -> Result<Transfer, DecodeError> {
    let row: proto::TransferRow = read(bytes)?;
    Ok(Transfer {
        number: TransferNumber(row.number),
        kind: codec::transfer::kind(row.leaves),
        mailbox: MailboxId(row.mailbox),
        to: codec::field::account_id(&row.to)?,
        payload: required(row.parcel, "parcel")?,
        fallback: codec::field::optional(row.fallback)?,
    })
}

pub(crate) fn encode_outcome(number: TransferNumber, outcome: &TransferOutcome) -> Bytes {
    write(&proto::TransferOutcomeRow { number: number.0, outcome: Some(outcome.into()) })
}

pub(crate) fn decode_outcome(bytes: &Bytes) -> Result<(TransferNumber, TransferOutcome), DecodeError> {
    let row: proto::TransferOutcomeRow = read(bytes)?;
    Ok((TransferNumber(row.number), required(row.outcome, "outcome")?))
}
