//! Commands on address records. They are idempotent, so they need no request records.

use super::{Applied, ApplyError};
use crate::layout::key;
use crate::layout::row::AddressRow;
use crate::rows::Rows;
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::command::AddressCommand;
use mailstore::error::Rejection;
use mailstore::ids::AccountId;
use mailstore::reply::Reply;
use mailstore::time::Timestamp;

/// Applies a command to the rows of one address record.
pub(super) fn apply(
    rows: &mut dyn Rows,
    index: u64,
    time: Timestamp,
    address: &Address,
    command: &AddressCommand,
) -> Result<Applied, ApplyError> {
    let row = rows.get(key::ADDRESS)?.map(|bytes| AddressRow::decode(&bytes)).transpose()?;
    if row.as_ref().is_some_and(|row| index <= row.index) {
        return Ok(Applied::without_events(Err(Rejection::OutcomeUnknown)));
    }
    let log_time = row.as_ref().map_or(time, |row| row.log_time.max(time));
    let reply = match changed(address, row.map(|row| row.record), command) {
        Ok(Some(record)) => {
            let row = AddressRow { record, index, log_time };
            rows.put(key::ADDRESS.to_vec(), row.encode());
            Ok(Reply::Done)
        }
        Ok(None) => {
            rows.delete(key::ADDRESS.to_vec());
            Ok(Reply::Done)
        }
        Err(rejection) => Err(rejection),
    };
    Ok(Applied::without_events(reply))
}

/// Returns the record after the command; `None` when the address is free.
fn changed(
    address: &Address,
    record: Option<AddressRecord>,
    command: &AddressCommand,
) -> Result<Option<AddressRecord>, Rejection> {
    let owned_by = |account: AccountId| record.as_ref().map(|record| record.account == account);
    match command {
        AddressCommand::Reserve { account } => match owned_by(*account) {
            Some(true) => Ok(record),
            Some(false) => Err(Rejection::AddressTaken),
            None => Ok(Some(AddressRecord {
                address: address.clone(),
                account: *account,
                state: AddressState::Reserved,
            })),
        },
        AddressCommand::TakeOver { from, account } => {
            let is_open =
                |record: &AddressRecord| record.account == *from && record.state == AddressState::Reserved;
            let reserve = AddressCommand::Reserve { account: *account };
            changed(address, record.filter(|record| !is_open(record)), &reserve)
        }
        AddressCommand::Activate { account } => activate(record, *account, AddressState::Active),
        AddressCommand::ActivateAlias { account } => activate(record, *account, AddressState::Alias),
        AddressCommand::Release { account } => match owned_by(*account) {
            Some(true) => Ok(None),
            Some(false) | None => Ok(record),
        },
    }
}

fn activate(
    record: Option<AddressRecord>,
    account: AccountId,
    state: AddressState,
) -> Result<Option<AddressRecord>, Rejection> {
    let record = record.ok_or(Rejection::NoSuchAddress)?;
    if record.account == account {
        Ok(Some(AddressRecord { state, ..record }))
    } else {
        Err(Rejection::AddressTaken)
    }
}
