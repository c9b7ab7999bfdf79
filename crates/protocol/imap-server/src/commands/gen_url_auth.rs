//! GENURLAUTH (RFC 4467 §7).

use imap_wire::command::UrlToSign;
use imap_wire::response;
use imap_wire::types::{AuthorisedUrl, AuthorisedUrlError};
use mailstore::urlauth::UrlAuth;
use mailstore::{Rejection, StoreError};

use super::urlauth;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;

/// Signs all of the URLs or none.
pub(super) async fn gen_url_auth(connection: &mut Connection, urls: &[UrlToSign]) -> CommandResult {
    let store = connection.own_store()?;
    let mut links = Vec::with_capacity(urls.len());
    for url in urls {
        links.push(link_to_sign(connection, url).await?);
    }
    let mut signed = Vec::with_capacity(links.len());
    for link in &links {
        match store.sign_link(link).await {
            Ok(token) => signed.push(urlauth::signed(link, &token)),
            Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => return Err(no_such_mailbox()),
            Err(error) => return Err(error.into()),
        }
    }
    response::gen_url_auth(connection.out(), &signed);
    Ok(Completion::ok("Signed"))
}

/// Performs the checks of RFC 4467 §7. Users can authorize only their own mail, and the response for another user's
/// mail does not reveal whether that user exists.
async fn link_to_sign(connection: &Connection, to_sign: &UrlToSign) -> Result<UrlAuth, Failure> {
    if !urlauth::is_internal(&to_sign.mechanism) {
        return Err(Completion::bad("INTERNAL is the only mechanism").into());
    }
    let url = AuthorisedUrl::parse(&to_sign.url).map_err(refused)?;
    if url.token.is_some() {
        return Err(Completion::bad("The URL has a token already").into());
    }
    let store = connection.own_store()?;
    let (Some((owner, link)), Some(mailbox)) = (urlauth::link_of(&store, &url).await?, &url.message.mailbox)
    else {
        return Err(no_such_mailbox());
    };
    if owner != store.account() {
        return Err(Completion::bad("The URL must name you as its user").into());
    }
    // Users also see their own mailboxes under "Other Users", but those names would not resolve for the URL's holder.
    if urlauth::own_mailbox(connection, mailbox).await? == link.mailbox {
        Ok(link)
    } else {
        Err(no_such_mailbox())
    }
}

fn refused(fault: AuthorisedUrlError) -> Failure {
    let text = match fault {
        AuthorisedUrlError::Malformed => {
            "Invalid message URL; expected a form such as imap://user@host/INBOX/;uid=1;urlauth=authuser"
        }
        AuthorisedUrlError::NoOwner => "The URL has no user, as in imap://user@host/",
        AuthorisedUrlError::NoAccess => "The URL has no access identifier, as in ;urlauth=authuser",
    };
    Completion::bad(text).into()
}

fn no_such_mailbox() -> Failure {
    Completion::bad("There is no such mailbox").into()
}
