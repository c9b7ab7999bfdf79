//! Converts URLAUTH URLs between the wire and the storage (RFC 4467, RFC 5092).
//!
//! A URL's host is used only to qualify a user name without a domain. The token covers everything before it, so another
//! server's URL never has a token that is valid here.

use std::sync::Arc;

use bytes::Bytes;
use imap_wire::response::ResponseCode;
use imap_wire::types as wire;
use imap_wire::types::{Atom, AuthorisedUrl, DateTime, UrlAccess};
use mailstore::name::MailboxName;
use mailstore::time::Timestamp;
use mailstore::urlauth::{UrlAuth, UrlAuthAudience, UrlAuthMessage};
use mailstore::{AccountId, StoreError, Uid, UidValidity};

use crate::account_handle::AccountHandle;
use crate::completion::{Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::account_named;
use crate::convert;

/// The only supported mechanism. Mechanism names are case-insensitive (RFC 4467 §9).
const INTERNAL: &str = "internal";

/// A message that a URL authorizes.
pub(super) struct AuthorizedMessage {
    /// A handle to the owner's account, valid only for this message.
    pub(super) store: Arc<AccountHandle>,
    pub(super) linked: UrlAuthMessage,
    pub(super) url: SignedUrl,
}

/// A URL with its token, by which its message can be resolved again.
#[derive(Clone)]
pub(super) struct SignedUrl {
    pub(super) link: UrlAuth,
    pub(super) token: Bytes,
}

/// Resolves a URL with a token to its message; `None` if the URL is invalid for any reason.
pub(super) async fn open(
    store: &Arc<AccountHandle>,
    url: &AuthorisedUrl,
) -> Result<Option<AuthorizedMessage>, StoreError> {
    let Some(token) = &url.token else {
        return Ok(None);
    };
    let Some((owner, link)) = link_of(store, url).await? else {
        return Ok(None);
    };
    let owner_store = store.for_account(owner);
    let token = Bytes::copy_from_slice(token);
    let linked = owner_store.open_link(&link, &token).await?;
    Ok(linked.map(|linked| AuthorizedMessage { store: owner_store, linked, url: SignedUrl { link, token } }))
}

/// Returns a URL's owner and its storage form; `None` if the mailbox name is invalid. Unknown users are
/// indistinguishable from existing ones.
pub(super) async fn link_of(
    store: &AccountHandle,
    url: &AuthorisedUrl,
) -> Result<Option<(AccountId, UrlAuth)>, StoreError> {
    let owner = account_named(store.services(), &url.owner, &url.host).await?;
    let audience = match &url.access {
        UrlAccess::Anonymous | UrlAccess::AuthUser => UrlAuthAudience::AnyAuthenticated,
        UrlAccess::User(name) => {
            UrlAuthAudience::User(account_named(store.services(), name, &url.host).await?)
        }
        UrlAccess::Submit(_) => UrlAuthAudience::Submission,
    };
    let message = &url.message;
    let style = &store.services().options.name_style;
    let mailbox = message.mailbox.as_ref().map(|name| convert::mailbox_name(name, style));
    let (Some(Ok(mailbox)), Some(uid)) = (mailbox, Uid::new(message.uid.0.get())) else {
        return Ok(None);
    };
    let link = UrlAuth {
        text: url.rump.clone(),
        mailbox,
        uid_validity: message.uid_validity.and_then(|validity| UidValidity::new(validity.0.get())),
        uid,
        expires: url.expires.map(timestamp),
        audience,
    };
    Ok(Some((owner, link)))
}

/// Resolves one of the user's own mailboxes. The right to read another user's mailbox does not allow delegating it.
pub(super) async fn own_mailbox(
    connection: &Connection,
    name: &wire::MailboxName,
) -> Result<MailboxName, Failure> {
    let location = connection.location(name).await?;
    if location.store.is_own() {
        Ok(location.name)
    } else {
        let text = "Only the owner of a mailbox can authorize URLs for it";
        Err(Completion::no(ResponseCode::Cannot, text).into())
    }
}

/// Times before 1970 are clamped to the epoch; both have expired.
fn timestamp(time: DateTime) -> Timestamp {
    let seconds = u64::try_from(time.unix_seconds()).unwrap_or(0);
    Timestamp(seconds.saturating_mul(1000))
}

/// Returns a URL with its token: `iurlauth = iurlauth-rump ":" mechanism ":" 32*HEXDIG` (RFC 4467 §9).
pub(super) fn signed(link: &UrlAuth, token: &[u8]) -> String {
    format!("{}:{INTERNAL}:{}", link.text, hex::encode(token))
}

/// Returns whether the mechanism is INTERNAL.
pub(super) fn is_internal(mechanism: &Atom) -> bool {
    mechanism.is(INTERNAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_url_round_trips() {
        let rump = "imap://joe@example.com/INBOX/;uid=20;urlauth=anonymous";
        let link = UrlAuth {
            text: rump.to_owned(),
            mailbox: MailboxName::inbox(),
            uid_validity: None,
            uid: Uid::MIN,
            expires: None,
            audience: UrlAuthAudience::AnyAuthenticated,
        };
        let token: Vec<u8> = (0..33).map(|number| number * 7).collect();
        let url = AuthorisedUrl::parse(signed(&link, &token).as_bytes()).unwrap();
        assert_eq!(url.rump, rump);
        assert_eq!(url.token, Some(token));
    }
}
