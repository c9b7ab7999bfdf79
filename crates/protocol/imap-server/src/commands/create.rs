//! CREATE (RFC 3501 §6.3.3), with special uses (RFC 6154 §3).

use imap_wire::types::{MailboxName, SpecialUse};
use mailstore::Reply;
use mailstore::command::MailboxCommand;

use super::names;
use crate::completion::{Code, CommandResult, Completion};
use crate::connection::Connection;
use crate::convert;
use crate::session::notify::own::OwnName;

pub(super) async fn create(
    connection: &mut Connection,
    mailbox: &MailboxName,
    special_uses: &[SpecialUse],
) -> CommandResult {
    let location = connection.new_location(mailbox).await?;
    let command = MailboxCommand::Create {
        name: location.name.clone(),
        special_use: convert::special_use(special_uses),
    };
    let completion = Completion::ok("Created");
    let reply = location.store.change_mailboxes(command).await?;
    connection.record_own_names([OwnName::Created(convert::mailbox_name(mailbox, connection.name_style())?)]);
    names::report_changed(connection, mailbox, &location, &[]);
    match reply {
        // RFC 8474 §4.2.
        Reply::Created { mailbox } => {
            let id = convert::mailbox_id(&location.store, mailbox);
            Ok(completion.with(Code::MailboxId(id)))
        }
        _ => Ok(completion),
    }
}
