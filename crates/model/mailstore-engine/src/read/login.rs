//! Login rules and app passwords.

use super::ReadError;
use crate::layout::key;
use crate::layout::login::{AppPasswords, LastUse, decode_rules};
use crate::rows::ReadRows;
use mailstore::login::{AppPassword, LoginRules};
use mailstore::time::Timestamp;

/// Returns the login rules of an account.
pub fn login_rules(rows: &dyn ReadRows) -> Result<LoginRules, ReadError> {
    let row = rows.get(key::LOGIN_RULES)?;
    let rules = row.map(|row| decode_rules(&row)).transpose()?;
    Ok(rules.unwrap_or_default())
}

/// Returns the app passwords of an account, with their credentials.
pub fn app_passwords(rows: &dyn ReadRows) -> Result<Vec<AppPassword>, ReadError> {
    Ok(app_passwords_row(rows)?.passwords)
}

pub(crate) fn app_passwords_row(rows: &dyn ReadRows) -> Result<AppPasswords, ReadError> {
    let row = rows.get(key::APP_PASSWORDS)?;
    let row = row.map(|row| AppPasswords::decode(&row)).transpose()?;
    Ok(row.unwrap_or_default())
}

/// Returns the time of the last recorded login.
pub fn last_login(rows: &dyn ReadRows) -> Result<Option<Timestamp>, ReadError> {
    Ok(last_use_row(rows)?.login)
}

/// Returns the time of the last recorded [use](mailstore::last_use).
pub fn last_use(rows: &dyn ReadRows) -> Result<Option<Timestamp>, ReadError> {
    Ok(last_use_row(rows)?.latest())
}

pub(crate) fn last_use_row(rows: &dyn ReadRows) -> Result<LastUse, ReadError> {
    let row = rows.get(key::LAST_LOGIN)?;
    let row = row.map(|row| LastUse::decode(&row)).transpose()?;
    Ok(row.unwrap_or_default())
}
