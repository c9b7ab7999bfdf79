//! RENAME (RFC 3501 §6.3.5).

use imap_wire::response::ResponseCode;
use imap_wire::types::MailboxName;
use mailstore::command::MailboxCommand;

use super::names;
use crate::completion::{CommandResult, Completion};
use crate::connection::Connection;
use crate::convert;
use crate::session::notify::own::OwnName;

pub(super) async fn rename(
    connection: &mut Connection,
    old: &MailboxName,
    new: &MailboxName,
) -> CommandResult {
    let source = connection.location(old).await?;
    let target = connection.new_location(new).await?;
    if source.store.account() != target.store.account() {
        let text = "A mailbox stays with its owner; its messages can be moved";
        return Ok(Completion::no(ResponseCode::Cannot, text));
    }
    let command = MailboxCommand::Rename { from: source.name.clone(), to: target.name.clone() };
    source.store.change_mailboxes(command).await?;
    connection.record_own_names([
        OwnName::Deleted(convert::mailbox_name(old, connection.name_style())?),
        OwnName::Created(convert::mailbox_name(new, connection.name_style())?),
    ]);
    // The selected mailbox keeps its id under its new name (RFC 8474 §4). INBOX does not move.
    let is_there = connection.store()?.account() == source.store.account();
    if is_there
        && let Some(selected) = connection.session.selected_mut()
        && !source.name.is_inbox()
        && let Some(name) = selected.name.rebased(&source.name, &target.name)
    {
        selected.name = name;
    }
    names::report_renamed(connection, old, &source, new, &target);
    Ok(Completion::ok("Renamed"))
}
