//! Forwards, vacation replies and the targets of team addresses.

use super::{ReadError, account};
use crate::layout::{key, raw_value, row};
use crate::rows::ReadRows;
use mailstore::AccountId;
use mailstore::codec::proto;
use mailstore::forwarding::{Forwarding, VacationState};
use mailstore::target::BoundTargets;

/// Returns what an account does with its mail beside its script.
pub fn forwarding(rows: &dyn ReadRows) -> Result<Forwarding, ReadError> {
    match rows.get(key::FORWARDING)? {
        Some(bytes) => Ok(row::decode::<proto::Forwarding, _>(&bytes)?),
        None => Ok(Forwarding::default()),
    }
}

/// Returns the vacation reply together with its annotation.
pub fn vacation_state(rows: &dyn ReadRows, owner: AccountId) -> Result<VacationState, ReadError> {
    let saved = rows.get(&key::annotation(None, owner, &VacationState::entry()))?;
    Ok(VacationState {
        enabled: forwarding(rows)?.vacation,
        saved: saved.map(|row| raw_value::decode(&row)).transpose()?,
    })
}

/// Returns the targets of a team address; `None` for any other account.
pub fn team_targets(rows: &dyn ReadRows) -> Result<Option<BoundTargets>, ReadError> {
    let targets = forwarding(rows)?.forward.targets;
    let is_team = !targets.is_empty() && account(rows)?.is_some_and(|account| account.is_team());
    Ok(is_team.then_some(targets))
}
