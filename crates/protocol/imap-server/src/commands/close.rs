//! CLOSE (RFC 3501 §6.4.2) and UNSELECT (RFC 3691).

use mailstore::command::MessageCommand;
use mailstore::rights::Rights;
use mailstore::{Rejection, Reply, StoreError};

use crate::completion::{CommandResult, Completion};
use crate::connection::Connection;

/// Silently expunges messages with `\Deleted` and deselects the mailbox.
pub(super) async fn close(connection: &mut Connection) -> CommandResult {
    connection.client.transport.deliver().await?;
    let selected = connection.selected()?;
    if selected.may(Rights::EXPUNGE) {
        let command = MessageCommand::Expunge { mailbox: selected.mailbox, uids: None };
        // RFC 7162 §3.2.8: the response has no HIGHESTMODSEQ, which could cover other sessions' expunges that this
        // client has not seen.
        match connection.store()?.change_messages(command).await {
            // RFC 4314 §4: CLOSE succeeds even if the expunge right was revoked. The same goes for deleted mail that
            // must be retained.
            Ok(Reply::Expunged(_))
            | Err(StoreError::Rejected(Rejection::NotPermitted | Rejection::VirtualMailbox)) => {}
            Ok(_) => return Err(super::unexpected_reply()),
            Err(error) => return Err(error.into()),
        }
    }
    connection.login_mut()?.selected = None;
    Ok(Completion::ok("Closed"))
}

pub(super) fn unselect(connection: &mut Connection) -> CommandResult {
    connection.login_mut()?.selected = None;
    Ok(Completion::ok("Unselected"))
}
