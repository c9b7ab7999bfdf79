//! A domain and the index of its accounts.

use super::ReadError;
use super::changes::scan;
use crate::layout::domain::{DomainRow, MemberRow};
use crate::layout::key;
use crate::rows::ReadRows;
use mailstore::domain::{Domain, Member};
use mailstore::ids::AccountId;

/// Returns the domain; `None` when there is none.
///
/// # Errors
/// If the tables cannot be read.
pub fn domain(rows: &dyn ReadRows) -> Result<Option<Domain>, ReadError> {
    let row = rows
        .get(key::DOMAIN)?
        .map(|row| DomainRow::decode(&row))
        .transpose()?;
    Ok(row.map(|row| row.domain))
}

/// Returns up to `limit` accounts of the domain, but at least one if it has any, from `first` on.
///
/// # Errors
/// If the tables cannot be read.
pub fn domain_members(rows: &dyn ReadRows, first: AccountId, limit: usize) -> Result<Vec<Member>, ReadError> {
    let mut members = Vec::new();
    scan(rows, &key::members_from(first), &mut |key, row| {
        members.push(Member {
            account: key::account_in(key)?,
            storage_bytes: MemberRow::decode(row)?.storage_bytes,
        });
        Ok(members.len() < limit)
    })?;
    Ok(members)
}
