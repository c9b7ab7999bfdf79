//! Keeps a thief out of an account that is created or updated from a state in which they still had access.

use account_store::tables;
use backup::AccountState;
use mailstore::account::Credentials;
use mailstore::command::{AccountCommand, Command};
use mailstore::numbering::LOST_NUMBERS;
use mailstore::support::SupportCommand;
use mailstore::{Refusal, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::parts::apply_locally;
use super::target::Target;
use super::{Restorer, Saved};

pub(super) const SECURED_NOTE: &str =
    "the account was secured later, so it gets no password and nothing of its inventory; set a password";

pub(super) const UNCHECKED_NOTE: &str =
    "its newest state is not in the backup; if the account was secured later, secure it again";

pub(super) const LEFT_OUT: &str = "left out, because the account was secured later";

impl Restorer {
    /// Ends the logins from before the restore of an account that keeps its ID. The backup may lack the change that ended one.
    pub(super) async fn end_earlier_logins(
        &self,
        target: &Target,
        saved: Saved<'_>,
    ) -> Result<(), StoreError> {
        if target.id != saved.id {
            return Ok(());
        }
        let restore = SupportCommand::RestoreAccess {
            credentials_version: saved.account.credentials_version.saturating_add(LOST_NUMBERS.into()),
            access_changed: read::safeguards(&saved.state.rows)?.access_changed,
        };
        self.change(target, Command::Account(AccountCommand::Support(restore))).await
    }
}

/// Returns whether somebody has secured an account since a saved state of it.
pub(super) fn is_secured_since(saved: &MemoryRows, present: &Target) -> Result<bool, StoreError> {
    Ok(!present.is_secured_again
        && read::safeguards(&present.rows)?.secured > read::safeguards(saved)?.secured)
}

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
    let known = read::safeguards(&state.rows)?.secured;
    let Some(secured) = secured.filter(|time| Some(*time) > known) else {
        return Ok(false);
    };
    let saved = tables::account(&state.rows)?;
    // Queued mail would get UIDs under which clients know other messages.
    if is_copy || !read::has_outgoing(&state.rows)? {
        let secure =
            SupportCommand::Secure { credentials: Some(Credentials::default()), is_temporary: false };
        for (command, index) in [(secure, u64::MAX - 1), (SupportCommand::RestoreSecured(secured), u64::MAX)]
        {
            apply_locally(&mut state.rows, index, state.as_of, AccountCommand::Support(command))?;
        }
    }
    if tables::account(&state.rows)?.credentials_version == saved.credentials_version {
        return Err(Refusal::SecuredLater.into());
    }
    Ok(true)
}
