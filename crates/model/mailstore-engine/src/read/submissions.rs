//! The records of the mail that a user has sent by JMAP.

use mailstore::support::{SubmissionList, SubmissionLog, SubmissionRecord, SubmissionSelection};
use mailstore::time::Timestamp;

use super::ReadError;
use super::changes::scan;
use crate::layout::key;
use crate::layout::row::read;
use crate::rows::ReadRows;

/// Returns the selected records that exist, including those that a client has destroyed.
pub fn submissions(
    rows: &dyn ReadRows,
    selection: &SubmissionSelection,
) -> Result<SubmissionList, ReadError> {
    let mut records = Vec::new();
    if selection.is_all {
        scan(rows, &key::all_submissions(), &mut |_, row| {
            records.push(read(row)?);
            Ok(true)
        })?;
    }
    for id in &selection.ids {
        records.extend(submission(rows, id)?);
    }
    Ok(SubmissionList { log: Some(submission_log(rows)?), records })
}

/// Returns one record.
pub fn submission(rows: &dyn ReadRows, id: &[u8]) -> Result<Option<SubmissionRecord>, ReadError> {
    Ok(rows.get(&key::submission(id))?.map(|row| read(&row)).transpose()?)
}

pub(crate) fn submission_log(rows: &dyn ReadRows) -> Result<SubmissionLog, ReadError> {
    Ok(rows.get(key::SUBMISSION_LOG)?.map(|row| read(&row)).transpose()?.unwrap_or_default())
}

/// Returns the oldest records whose mail left the queue before a time.
pub(crate) fn ended_submissions(
    rows: &dyn ReadRows,
    before: Timestamp,
    count_max: usize,
) -> Result<Vec<SubmissionRecord>, ReadError> {
    let mut found = Vec::new();
    scan(rows, &key::all_submissions(), &mut |_, row| {
        let record: SubmissionRecord = read(row)?;
        let is_old = record.label.as_ref().is_some_and(|label| label.submitted < before.0);
        if record.ended.is_some_and(|ended| ended < before.0) {
            found.push(record);
        }
        Ok(is_old && found.len() < count_max)
    })?;
    Ok(found)
}
