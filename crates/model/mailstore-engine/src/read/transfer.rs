//! The transfer queue of an account.

use super::ReadError;
use super::account::counters;
use super::changes::scan;
use crate::layout::{key, transfer as rows_of_transfers};
use crate::rows::ReadRows;
use mailstore::transfer::{Transfer, TransferNumber, TransferState};

/// Returns whether the account has pending transfers or sharing notices.
pub fn has_transfers(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(counters(rows)?.is_some_and(|counters| counters.transfers > 0 || counters.sharing_notices > 0))
}

/// Returns the next transfer to send, if any.
pub fn next_transfer(rows: &dyn ReadRows) -> Result<Option<Transfer>, ReadError> {
    let mut next = None;
    scan(rows, &key::all_transfers(), &mut |_, row| {
        next = Some(rows_of_transfers::decode(row)?);
        Ok(false)
    })?;
    Ok(next)
}

/// Returns all queued transfers.
pub fn transfers(rows: &dyn ReadRows) -> Result<Vec<Transfer>, ReadError> {
    let mut all = Vec::new();
    scan(rows, &key::all_transfers(), &mut |_, row| {
        all.push(rows_of_transfers::decode(row)?);
        Ok(true)
    })?;
    Ok(all)
}

/// Returns one queued transfer, without reading the others.
pub fn queued_transfer(rows: &dyn ReadRows, number: TransferNumber) -> Result<Option<Transfer>, ReadError> {
    let row = rows.get(&key::transfer(number))?;
    Ok(row.map(|row| rows_of_transfers::decode(&row)).transpose()?)
}

/// Returns the state of a transfer; `None` if it is unknown or no longer retained.
pub fn transfer_state(
    rows: &dyn ReadRows,
    number: TransferNumber,
) -> Result<Option<TransferState>, ReadError> {
    if rows.get(&key::transfer(number))?.is_some() {
        return Ok(Some(TransferState::Waiting));
    }
    let row = rows.get(&key::outcome(number))?;
    let known = row.map(|row| rows_of_transfers::decode_outcome(&row)).transpose()?;
    Ok(known.map(|(_, outcome)| TransferState::Settled(outcome)))
}

/// Returns the length of the transfer queue.
pub fn transfer_count(rows: &dyn ReadRows) -> Result<u32, ReadError> {
    Ok(counters(rows)?.map_or(0, |counters| counters.transfers))
}
