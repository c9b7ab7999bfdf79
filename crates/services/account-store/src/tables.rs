//! Queries on the rows of a subject that return the error type of the ports.

use bytes::Bytes;
use mailstore::account::Account;
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::backend::BackendServer;
use mailstore::login::AppPassword;
use mailstore::login_method::LoginMethod;
use mailstore::name::MailboxName;
use mailstore::query::{AccountInfo, MailboxChanges, MailboxRef, Quota};
use mailstore::rights::AccountAccess;
use mailstore::script::ScriptName;
use mailstore::sharing::Visitor;
use mailstore::standing::Standing;
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, ModSeq, Rejection, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

fn present<T>(found: Result<Option<T>, TableError>, missing: Rejection) -> Result<T, StoreError> {
    found.map_err(StoreError::from)?.ok_or_else(|| missing.into())
}

/// Returns the account.
pub fn account(rows: &dyn ReadRows) -> Result<Account, StoreError> {
    present(read::account(rows), Rejection::NoSuchAccount)
}

/// Returns the account with its aliases and login settings, but without credentials.
pub fn account_info(rows: &dyn ReadRows) -> Result<AccountInfo, StoreError> {
    let mut info = present(read::account_info(rows), Rejection::NoSuchAccount)?;
    // Its credentials are left out, but those of a shared account are no secret.
    if !info.is_from_source && account(rows)?.is_shared() {
        info.account.credentials = LoginMethod::MembersOnly.into();
    }
    Ok(info)
}

/// Returns the account's app passwords.
pub fn app_passwords(rows: &dyn ReadRows) -> Result<Vec<AppPassword>, StoreError> {
    read::app_passwords(rows).map_err(StoreError::from)
}

/// Returns the backend that currently serves the account, if any. Fails with a retryable error during cutover or
/// restore.
pub fn backend(rows: &dyn ReadRows, now: Timestamp) -> Result<Option<BackendServer>, StoreError> {
    let account = read::account(rows).map_err(StoreError::from)?;
    match &account {
        Some(account) if account.is_being_restored() => Err(Rejection::BeingRestored.into()),
        Some(account) => Ok(account.active_backend(now)?.cloned()),
        None => Ok(None),
    }
}

/// Returns the source of a script.
pub fn script(rows: &dyn ReadRows, name: &ScriptName) -> Result<Bytes, StoreError> {
    present(read::script(rows, name), Rejection::NoSuchScript)
}

/// Returns the account's limits and usage.
pub fn quota(rows: &dyn ReadRows) -> Result<Quota, StoreError> {
    present(read::quota(rows), Rejection::NoSuchAccount)
}

/// Returns the matching annotations that a user can see.
pub fn annotations(
    rows: &dyn ReadRows,
    user: AccountId,
    query: &AnnotationQuery,
) -> Result<Vec<Annotation>, StoreError> {
    read::annotations(rows, user, query).map_err(StoreError::from)?.map_err(StoreError::from)
}

/// Returns a user's rights in one mailbox, or in all that they can see.
pub fn access(
    rows: &dyn ReadRows,
    user: &Visitor,
    mailbox: Option<&MailboxName>,
) -> Result<AccountAccess, StoreError> {
    read::access(rows, user, mailbox).map_err(StoreError::from)?.map_err(StoreError::from)
}

/// Returns what has changed in a mailbox after a modification sequence.
pub fn changes(
    rows: &dyn ReadRows,
    mailbox: &MailboxRef,
    since: ModSeq,
) -> Result<MailboxChanges, StoreError> {
    present(read::changes(rows, mailbox, since), Rejection::NoSuchMailbox)
}

/// Returns whether a mailbox is virtual.
pub fn is_virtual(rows: &dyn ReadRows, mailbox: Option<MailboxId>) -> Result<bool, StoreError> {
    let Some(mailbox) = mailbox else {
        return Ok(false);
    };
    let known = read::mailbox(rows, &MailboxRef::Id(mailbox)).map_err(StoreError::from)?;
    Ok(known.is_some_and(|known| known.is_virtual))
}

/// Checks that a mailbox accepts a message of this size.
pub fn check_append(rows: &dyn ReadRows, mailbox: &MailboxName, size: u64) -> Result<(), StoreError> {
    read::check_append(rows, mailbox, size).map_err(StoreError::from)?.map_err(StoreError::from)
}

/// Reads what decides which logins of an account may go on.
///
/// # Errors
/// If the account does not exist, or cannot be read.
pub fn standing(rows: &dyn ReadRows) -> Result<Standing, StoreError> {
    Ok(Standing::new(&account(rows)?, &read::login_rules(rows)?, &app_passwords(rows)?))
}
