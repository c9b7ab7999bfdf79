//! Names the object and the remedy in the errors of `backup` and `restore`.

use mailstore::name::MailboxName;
use mailstore::ports::AccountSelector;
use mailstore::{Rejection, StoreError};

use crate::commands::named;
use crate::error::{CliError, Exit};

/// Explains why an account, or all accounts, could not be read from a backup.
pub(crate) fn backup_error(
    error: StoreError,
    account: Option<&AccountSelector>,
    mailbox: Option<&MailboxName>,
) -> CliError {
    let account = account.map_or_else(|| "any account".to_owned(), named);
    let (message, exit) = match (error, mailbox) {
        (StoreError::Rejected(Rejection::NoSuchAccount), _) => return CliError::NotInBackup(account),
        (StoreError::Rejected(Rejection::NoSuchMailbox), Some(mailbox)) => (
            format!(
                "the backup of {account} has no mailbox {mailbox} at the requested time; `facteur backup show` lists its mailboxes"
            ),
            Exit::Data,
        ),
        (StoreError::Rejected(Rejection::NoSuchMessage), Some(mailbox)) => (
            format!(
                "the backup of {account} has no such UID in {mailbox}; `facteur backup show` with --mailbox lists the UIDs"
            ),
            Exit::Data,
        ),
        (StoreError::Rejected(Rejection::AddressTaken), _) => (
            format!(
                "cannot restore {account}: the target address is in use, as an alias or by a new account; choose another with --to"
            ),
            Exit::CannotCreate,
        ),
        (StoreError::Rejected(Rejection::BeingRestored), _) => (
            format!(
                "cannot restore {account}: a different restore into the target is unfinished; repeat that one first, or use --to"
            ),
            Exit::TemporaryFailure,
        ),
        (error, _) => return error.into(),
    };
    CliError::Explained { message, exit }
}
