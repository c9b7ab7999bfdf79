//! Rows of transfers between accounts.

use bytes::Bytes;

use super::row::{self, write};
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;
use mailstore::transfer::{Transfer, TransferNumber, TransferOutcome};

pub(crate) fn encode(transfer: &Transfer) -> Bytes {
    row::encode::<proto::TransferRow>(transfer)
}

pub(crate) fn decode(bytes: &Bytes) -> Result<Transfer, DecodeError> {
    row::decode::<proto::TransferRow, _>(bytes)
}

pub(crate) fn encode_outcome(number: TransferNumber, outcome: &TransferOutcome) -> Bytes {
    write(&proto::TransferOutcomeRow { number: number.0, outcome: Some(outcome.to_wire()) })
}

pub(crate) fn decode_outcome(bytes: &Bytes) -> Result<(TransferNumber, TransferOutcome), DecodeError> {
    row::decode::<proto::TransferOutcomeRow, _>(bytes)
}
