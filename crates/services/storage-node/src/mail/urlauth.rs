//! URLAUTH: tokens that let others read one message (RFC 4467). Access keys never leave the storage nodes.

use account_store::{AccountStore, Owner, SummaryForm};
use bytes::Bytes;
use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::ports::Caller;
use mailstore::urlauth::{AccessKey, AccessKeyChange, UrlAuth, UrlAuthMessage};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use sasl::{urlauth_token, verify_urlauth_token};

use super::messages;

/// Returns the URLAUTH token for a message of this account.
///
/// # Errors
/// [`Rejection::NoSuchMailbox`](mailstore::Rejection::NoSuchMailbox), and those of a proposal if the mailbox has no key yet.
pub(super) async fn sign(
    store: &AccountStore,
    account: AccountId,
    url: &UrlAuth,
) -> Result<Bytes, StoreError> {
    if let Some(key) = access_key(store, account, url).await? {
        return Ok(urlauth_token(&key, url));
    }
    let provide = AccessKeyChange::Ensure { mailbox: url.mailbox.clone(), key: AccessKey::default() };
    let provide = Command::Mailbox(MailboxCommand::ChangeAccessKey(provide));
    store.propose_for(Subject::Account(account), None, provide).await?;
    let key = access_key(store, account, url).await?;
    let key = key.ok_or(StoreError::unavailable("the access key was reset concurrently"))?;
    Ok(urlauth_token(&key, url))
}

async fn access_key(
    store: &AccountStore,
    account: AccountId,
    url: &UrlAuth,
) -> Result<Option<AccessKey>, StoreError> {
    let mailbox = url.mailbox.clone();
    store
        .read_account(account, move |rows| read::access_key_of(rows, &mailbox).map_err(StoreError::from))
        .await
}

/// Returns the message that a URLAUTH URL refers to, with a permit for its content. `is_in_audience` is whether the caller
/// is in the URL's audience.
///
/// All failures give the same response (RFC 4467 §7) after the same work (RFC 4467 §6): rows are read and the token is
/// compared even if the mailbox, the key or the right is missing.
pub(super) async fn open(
    store: &AccountStore,
    caller: &Caller,
    url: &UrlAuth,
    token: &Bytes,
    is_in_audience: bool,
) -> Result<Option<UrlAuthMessage>, StoreError> {
    let wanted = url.clone();
    let (key, target) = store
        .read_account(caller.owner, move |rows| {
            let key = read::access_key_of(rows, &wanted.mailbox)?;
            Ok((key, read::urlauth_target(rows, &wanted)?))
        })
        .await?;
    let is_genuine = verify_urlauth_token(&key.unwrap_or_default(), url, token) && key.is_some();
    let is_expired = url.expires.is_some_and(|expires| expires <= store.steady_now());
    if !is_genuine || !is_in_audience || is_expired {
        return Ok(None);
    }
    let Some((mailbox, record)) = target else {
        return Ok(None);
    };
    let group = store.group_of(caller.owner);
    let (mut fetched, _) = messages::describe(
        store.clone(),
        Owner { group, account: caller.owner },
        mailbox,
        SummaryForm::Whole,
        vec![record],
    )
    .await?;
    store.sign_permit(caller, &mut fetched);
    Ok(fetched.pop().map(|message| UrlAuthMessage { mailbox, message }))
}
