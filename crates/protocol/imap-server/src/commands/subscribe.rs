//! SUBSCRIBE and UNSUBSCRIBE (RFC 3501 §6.3.6, §6.3.7).

use imap_wire::types::MailboxName;
use mailstore::command::MailboxCommand;

use crate::completion::{CommandResult, Completion};
use crate::connection::Connection;
use crate::session::notify::own::OwnName;

/// A name can be subscribed whether or not the mailbox exists, so a subscription survives deletion and re-creation
/// (RFC 3501 §6.3.6). Subscriptions to other users' mailboxes are also stored in the user's own account.
pub(super) async fn subscribe(
    connection: &mut Connection,
    mailbox: &MailboxName,
    subscribed: bool,
) -> CommandResult {
    let name = connection.stored_name(mailbox).await?;
    let command = MailboxCommand::Subscribe { name: name.clone(), subscribed };
    connection.own_store()?.change_mailboxes(command).await?;
    connection.record_own_names([if subscribed {
        OwnName::Subscribed(name)
    } else {
        OwnName::Unsubscribed(name)
    }]);
    Ok(Completion::ok(if subscribed { "Subscribed" } else { "Unsubscribed" }))
}
