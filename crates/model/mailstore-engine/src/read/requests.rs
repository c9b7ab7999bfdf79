//! The recorded outcomes of applied requests.

use super::ReadError;
use crate::apply::requests::key_of;
use crate::layout::row::RequestRow;
use crate::rows::ReadRows;
use mailstore::codec::Outcome;
use mailstore::ids::RequestId;

/// Returns the recorded outcome of a request, if it is still retained. [`apply`](crate::apply()) replies with it
/// regardless of the retried command.
pub fn recorded(rows: &dyn ReadRows, request: &RequestId) -> Result<Option<Outcome>, ReadError> {
    let row = rows.get(&key_of(request))?;
    let row = row.map(|row| RequestRow::decode(&row)).transpose()?;
    Ok(row.filter(|row| row.is_of(request)).map(|row| row.outcome))
}
