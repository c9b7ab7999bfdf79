//! CATENATE (RFC 4469): messages assembled from literals and parts of other messages.

use std::sync::Arc;

use imap_wire::command::Literal;
use imap_wire::response::{self, Condition};
use imap_wire::types::{AuthorisedUrl, Capability, FetchItem, MessageUrl};
use mailstore::ports::content::UPLOAD_BUFFER_BYTES_MAX;
use mailstore::query::MailboxRef;
use mailstore::search::{Comparator, SearchKey, SearchProgram};
use mailstore::{ModSeq, StoreError, Uid, UidSet};

use super::batch::{AppendBatch, Received};
use super::builder::MessageBuilder;
use super::{Destination, refuse};
use crate::account_handle::AccountHandle;
use crate::commands::fetch::SectionReader;
use crate::commands::urlauth;
use crate::completion::{Code, Completion, Disconnect, Failure};
use crate::connection::Connection;
use crate::connection::client::Input;
use crate::convert;
use crate::status;

/// Receives all parts of a message.
pub(super) async fn receive(
    connection: &mut Connection,
    destination: &Destination,
    batch: &mut AppendBatch,
) -> Result<Received, Failure> {
    let mut message = match begin(connection, destination, batch).await {
        Ok(message) => message,
        Err(failure) => return Err(refuse(connection, failure)),
    };
    loop {
        match super::next(connection).await? {
            Input::Url(url) => {
                if let Err(failure) = add_url(connection, &url, &mut message).await {
                    return Err(refuse(connection, failure));
                }
            }
            Input::Text(literal) => add_text(connection, literal, &mut message).await?,
            Input::PartsEnd => break,
            Input::Rejected(rejection) => {
                return Err(crate::commands::refused(connection, rejection.error, rejection.found).into());
            }
            _ => return Err(Disconnect::Silent.into()),
        }
    }
    if message.is_empty() {
        return Err(refuse(connection, super::empty()));
    }
    Ok(message.finish())
}

/// Runs the storage checks before the first part. A short URL can name a large message, so the remaining quota must be
/// known before anything is stored.
async fn begin(
    connection: &Connection,
    destination: &Destination,
    batch: &mut AppendBatch,
) -> Result<MessageBuilder, Failure> {
    let reserving = batch.reserve(UPLOAD_BUFFER_BYTES_MAX as u64);
    reserving.await.map_err(status::for_upload)?;
    destination.check(1, batch).await?;
    let room = destination.quota_room(batch.bytes).await?;
    let bytes_max = u64::from(connection.services.options.command.append_bytes_max);
    Ok(MessageBuilder::new(&destination.location, bytes_max, room))
}

/// Adds a TEXT part. Once requested, the literal is read to the end even if the storage fails.
async fn add_text(
    connection: &mut Connection,
    literal: Literal,
    message: &mut MessageBuilder,
) -> Result<(), Failure> {
    if let Err(error) = message.check(literal.bytes).await {
        return Err(refuse(connection, status::for_target(error)));
    }
    connection.client.framer.accept_message();
    if literal.synchronising {
        response::continuation(connection.out(), "Ready for the text");
    }
    let mut added = Ok(());
    let nul = loop {
        match super::next(connection).await? {
            Input::Body(data) if added.is_ok() => added = message.push(&data).await,
            Input::Body(_) => {}
            Input::BodyEnd { nul } => break nul,
            Input::Rejected(_) => {
                return Err(Disconnect::Bye(None, "Protocol error, closing the connection").into());
            }
            _ => return Err(Disconnect::Silent.into()),
        }
    };
    let added = match added {
        Ok(()) if nul => Err(super::holds_nul(literal).into()),
        added => added.map_err(status::for_upload),
    };
    if added.is_err() {
        super::discard_rest(connection).await?;
    }
    added
}

/// Adds the bytes that a URL names, unchanged (RFC 4469 §3).
async fn add_url(
    connection: &mut Connection,
    url: &[u8],
    message: &mut MessageBuilder,
) -> Result<(), Failure> {
    let Some(mut source) = find(connection, url).await? else {
        return Err(bad_url(url).into());
    };
    while let Some(data) = source.next().await? {
        message.push(&data).await.map_err(status::for_upload)?;
    }
    Ok(())
}

/// RFC 4469 §4.1
fn bad_url(url: &[u8]) -> Completion {
    Completion {
        condition: Condition::No,
        code: Some(Code::BadUrl(String::from_utf8_lossy(url).into_owned())),
        text: "There is no such message or part".into(),
    }
}

/// Resolves a URL. Returns `None` unless the user may read the target or the URL itself authorizes access (RFC 4467).
async fn find(connection: &mut Connection, url: &[u8]) -> Result<Option<SectionReader>, Failure> {
    if let Ok(url) = AuthorisedUrl::parse(url)
        && connection.offer().has(Capability::UrlAuth)
    {
        let store = connection.own_store()?;
        let Some(authorized) = urlauth::open(&store, &url).await? else {
            return Ok(None);
        };
        return Ok(SectionReader::for_url(&authorized, fetch_item_of(url.message)).await?);
    }
    let Some(url) = MessageUrl::parse(url) else {
        return Ok(None);
    };
    let Some((store, mailbox)) = mailbox_of(connection, &url).await? else {
        return Ok(None);
    };
    // Nothing changes after the maximum MODSEQ, so this fetches only the mailbox.
    let mailbox = match store.changes(&mailbox, ModSeq::MAX).await {
        Ok(changes) => changes.mailbox,
        Err(StoreError::Rejected(_)) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    if url.uid_validity.is_some_and(|validity| validity != convert::wire_uid_validity(mailbox.uid_validity)) {
        return Ok(None);
    }
    let Some(uid) = Uid::new(url.uid.0.get()) else {
        return Ok(None);
    };
    // An expunged message stays readable for a while, so check that it still exists.
    let program = SearchProgram {
        key: SearchKey::All,
        comparator: Comparator::default(),
        within: UidSet::range(uid, uid),
        order: Vec::new(),
        relevancy: false,
    };
    if store.search(mailbox.id, &program).await?.uids.is_empty() {
        return Ok(None);
    }
    let source: Result<_, StoreError> =
        SectionReader::open(&store, mailbox.id, uid, fetch_item_of(url)).await;
    Ok(source?)
}

fn fetch_item_of(url: MessageUrl) -> FetchItem {
    FetchItem::Body { peek: true, section: url.section, partial: url.partial }
}

/// Returns the mailbox that a URL names, or the selected one.
async fn mailbox_of(
    connection: &mut Connection,
    url: &MessageUrl,
) -> Result<Option<(Arc<AccountHandle>, MailboxRef)>, Failure> {
    if let Some(name) = &url.mailbox {
        return match connection.location(name).await {
            Ok(location) => Ok(Some((location.store, MailboxRef::Name(location.name)))),
            Err(Failure::Store(StoreError::Rejected(_))) => Ok(None),
            Err(failure) => Err(failure),
        };
    }
    if connection.session.is_opening() {
        Box::pin(connection.complete_opening()).await?;
    }
    let store = connection.store()?;
    let selected = connection.session.selected();
    Ok(selected.map(|selected| (store, MailboxRef::Id(selected.mailbox))))
}
