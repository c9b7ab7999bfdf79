//! EXPUNGE (RFC 3501 §6.4.3) and UID EXPUNGE (RFC 4315 §2.1).

use imap_wire::types::MessageSet;
use mailstore::command::MessageCommand;
use mailstore::flags::SystemFlag;
use mailstore::{Reply, UidSet};

use super::copy;
use super::limit::{self, Cut};
use super::message_set::{self, Numbering};
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::session::selected::Expunges;

/// Removes messages with `\Deleted`: all of them, or those of a set of UIDs.
pub(super) async fn expunge(connection: &mut Connection, set: Option<&MessageSet>) -> CommandResult {
    let mailbox = connection.writable()?.mailbox;
    let mut uids = match set {
        Some(set) => Some(message_set::resolve(connection.login()?, set, Numbering::Uid)?),
        None => None,
    };
    let mut cut = None;
    if let (Some(uids), Some(_)) = (&mut uids, connection.services.options.command.messages_max) {
        *uids = uids.intersection(&deleted(connection).await?);
        cut = limit::cut(connection, uids);
    }
    connection.client.transport.deliver().await?;
    let command = MessageCommand::Expunge { mailbox, uids };
    let store = connection.store()?;
    let expunged = connection.commit_in_progress(store.change_messages(command)).await?;
    let Reply::Expunged(_) = expunged? else {
        return Err(super::unexpected_reply());
    };
    let completion = copy::report_expunged(connection, Completion::ok("Expunged")).await?;
    Ok(Cut::report(cut, connection, completion))
}

/// Returns the messages that EXPUNGE would remove; the message limit applies to these.
async fn deleted(connection: &mut Connection) -> Result<UidSet, Failure> {
    let view = connection.sync_view(Expunges::Held).await?;
    let messages = view.view().messages().iter();
    let deleted = messages.filter(|message| message.flags.has(SystemFlag::Deleted));
    Ok(deleted.map(|message| message.uid).collect())
}
