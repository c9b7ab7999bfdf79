//! DELETE (RFC 3501 §6.3.4).

use imap_wire::response::ListAttribute;
use imap_wire::types::MailboxName;
use mailstore::command::MailboxCommand;

use super::{names, select};
use crate::completion::{CommandResult, Completion};
use crate::connection::Connection;
use crate::convert;
use crate::session::notify::own::OwnName;

/// Deletes a mailbox, deselecting it if this session has it selected, since its sequence numbers no longer mean
/// anything.
pub(super) async fn delete(connection: &mut Connection, mailbox: &MailboxName) -> CommandResult {
    let location = connection.location(mailbox).await?;
    let selected = connection.has_selected(&location);
    let command = MailboxCommand::Delete { name: location.name.clone() };
    connection.client.transport.deliver().await?;
    location.store.change_mailboxes(command).await?;
    connection.record_own_names([OwnName::Deleted(convert::mailbox_name(mailbox, connection.name_style())?)]);
    if selected && connection.session.enabled.rev2 {
        // RFC 9051 §3: lets the client know that no mailbox is selected. IMAP4rev1 can signal this only during SELECT.
        select::deselect(connection)?;
    } else if selected {
        connection.login_mut()?.selected = None;
    }
    names::report_changed(connection, mailbox, &location, &[ListAttribute::NonExistent]);
    Ok(Completion::ok("Deleted"))
}
