//! Unsolicited updates sent after a command.

use imap_wire::command::{Addressing, CommandBody};

use super::search;
use crate::completion::{Disconnect, Failure};
use crate::connection::Connection;
use crate::session::selected::Expunges;
use crate::status;

/// Returns whether mailbox updates follow a command, and whether they may include expunges. `None` for commands that
/// send updates themselves or have no mailbox.
pub(super) fn sync_after(body: &CommandBody) -> Option<Expunges> {
    match body {
        CommandBody::Noop
        | CommandBody::Check
        // RFC 5465 §3.1: pending events are sent immediately.
        | CommandBody::Notify(_)
        | CommandBody::Create { .. }
        | CommandBody::Delete(_)
        | CommandBody::Rename { .. }
        | CommandBody::Subscribe(_)
        | CommandBody::Unsubscribe(_)
        | CommandBody::List(_)
        | CommandBody::Lsub(_)
        | CommandBody::Xlist(_)
        | CommandBody::Status { .. }
        | CommandBody::GetMetadata(_)
        | CommandBody::SetMetadata(_)
        | CommandBody::SetAcl { .. }
        | CommandBody::DeleteAcl { .. }
        | CommandBody::GetAcl(_)
        | CommandBody::ListRights { .. }
        | CommandBody::MyRights(_)
        | CommandBody::GetQuota(_)
        | CommandBody::GetQuotaRoot(_)
        | CommandBody::SetQuota { .. }
        | CommandBody::GenUrlAuth(_)
        | CommandBody::ResetKey(_)
        | CommandBody::UrlFetch(_) => Some(Expunges::Sent),
        // A client that sent one of these by sequence number may have pipelined another such command.
        CommandBody::Copy(_) | CommandBody::Filter(_) => Some(match body.addressing() {
            Addressing::Sequence => Expunges::Held,
            Addressing::Uid => Expunges::Sent,
        }),
        CommandBody::Capability
        | CommandBody::Logout
        | CommandBody::Unauthenticate
        | CommandBody::Id(_)
        | CommandBody::Language(_)
        | CommandBody::StartTls
        | CommandBody::Authenticate { .. }
        | CommandBody::Login { .. }
        | CommandBody::Enable(_)
        | CommandBody::Select(_)
        | CommandBody::Examine(_)
        | CommandBody::Namespace
        | CommandBody::Idle
        | CommandBody::UidBatches { .. }
        | CommandBody::Close
        | CommandBody::Unselect
        | CommandBody::Expunge
        | CommandBody::UidExpunge(_)
        | CommandBody::Search(_)
        | CommandBody::ESearch(_)
        | CommandBody::Sort(_)
        | CommandBody::Thread(_)
        | CommandBody::Comparator(_)
        | CommandBody::CancelUpdate(_)
        | CommandBody::Fetch(_)
        | CommandBody::Store(_)
        | CommandBody::Move(_)
        | CommandBody::Compress(_) => None,
    }
}

/// Sends the updates that follow a command: those of [`sync_after`], or else the changes that its own commit has overtaken, since
/// some clients ignore a HIGHESTMODSEQ that takes them back.
pub(super) async fn send_updates(connection: &mut Connection, sync: Option<Expunges>) -> Option<Disconnect> {
    let selected = connection.session.selected();
    let is_overtaken = selected.is_some_and(|selected| selected.resume_point.is_overtaken());
    let catches_up = is_overtaken && connection.session.enabled.condstore;
    if let Some(expunges) = sync.or(catches_up.then_some(Expunges::Held)) {
        // Boxed, like the handlers.
        match Box::pin(connection.sync(expunges)).await {
            Ok(()) | Err(Failure::Completion(_)) => {}
            Err(Failure::Disconnect(over)) => return Some(over),
            // The command itself succeeded; updates can wait for the next one.
            Err(Failure::Store(error)) => status::log(&error),
        }
    }
    update_results(connection).await
}

/// Reports how the command changed the results of search contexts (RFC 5267 §4.3).
async fn update_results(connection: &mut Connection) -> Option<Disconnect> {
    let selected = connection.session.selected();
    if !selected.is_some_and(|selected| selected.contexts.are_due()) {
        return None;
    }
    match Box::pin(search::update(connection)).await {
        Ok(()) | Err(Failure::Completion(_)) => None,
        Err(Failure::Disconnect(over)) => Some(over),
        // The next command retries.
        Err(Failure::Store(error)) => {
            status::log(&error);
            None
        }
    }
}
