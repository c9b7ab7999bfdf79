//! Keeps a thief out of an account that is created from a state in which they still had access.

use account_store::tables;
use backup::AccountState;
use mailstore::StoreError;
use mailstore::account::Credentials;
use mailstore::command::AccountCommand;
use mailstore::support::SupportCommand;
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::parts::apply_locally;

pub(super) const SECURED_NOTE: &str =
    "the account was secured later, so it gets no password and nothing of its inventory; set a password";

pub(super) const UNCHECKED_NOTE: &str =
    "its newest state is not in the backup; if the account was secured later, secure it again";

/// Secures a saved state, without a password, if any `later` rows of its account show that it has been secured since.
/// Returns whether it has.
pub(super) fn repeat_securing<'a>(
    state: &mut AccountState,
    later: impl IntoIterator<Item = &'a MemoryRows>,
    is_copy: bool,
) -> Result<bool, StoreError> {
    let mut secured = None;
    for rows in later {
        secured = secured.max(read::safeguards(rows)?.secured);
    }
    if secured <= read::safeguards(&state.rows)?.secured {
        return Ok(false);
    }
    let saved = tables::account(&state.rows)?;
    // Queued mail would get UIDs under which clients know other messages.
    if is_copy || !read::has_outgoing(&state.rows)? {
        let secure = SupportCommand::Secure {
            credentials: Some(Credentials::default()),
            is_temporary: false,
        };
        apply_locally(
            &mut state.rows,
            (u64::MAX, state.as_of),
            AccountCommand::Support(secure),
        )?;
    }
    if tables::account(&state.rows)?.credentials_version == saved.credentials_version {
        return Err(StoreError::limit(
            "the account was secured later, and cannot be recreated as it was; restore it --to an existing account",
        ));
    }
    Ok(true)
}
