//! SUBSCRIBE and UNSUBSCRIBE (RFC 3501 §6.3.6, §6.3.7).

use imap_wire::types::MailboxName;
use mailstore::command::MailboxCommand;

use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::{MailboxKey, is_below, shared_namespaces};
use crate::session::notify::own::OwnName;

/// A name can be subscribed whether or not the mailbox exists, so a subscription survives deletion and re-creation
/// (RFC 3501 §6.3.6). Subscriptions to other users' mailboxes are also stored in the user's own account.
///
/// A member is subscribed to all mailboxes of the account, except those from which they have unsubscribed.
pub(super) async fn subscribe(
    connection: &mut Connection,
    mailbox: &MailboxName,
    subscribed: bool,
) -> CommandResult {
    let name = connection.stored_name(mailbox).await?;
    let own = connection.own_store()?;
    match as_member(connection, mailbox, &name).await? {
        // This needs no new log entry, so it works before an upgrade is finalized.
        Some((_, is_subscribed)) if is_subscribed == subscribed => {}
        Some(((account, mailbox), _)) => own.subscribe_as_member(account, mailbox, subscribed).await?,
        None => {
            own.change_mailboxes(MailboxCommand::Subscribe { name: name.clone(), subscribed }).await?;
        }
    }
    connection.record_own_names([if subscribed {
        OwnName::Subscribed(name)
    } else {
        OwnName::Unsubscribed(name)
    }]);
    Ok(Completion::ok(if subscribed { "Subscribed" } else { "Unsubscribed" }))
}

/// Returns the mailbox of this name and whether it is subscribed, if it exists in an account that has the user as a member.
async fn as_member(
    connection: &Connection,
    mailbox: &MailboxName,
    name: &mailstore::name::MailboxName,
) -> Result<Option<(MailboxKey, bool)>, Failure> {
    if !is_below(name, shared_namespaces(&connection.services)) {
        return Ok(None);
    }
    let tree = connection.own_store()?.mailbox_tree().await?;
    if tree.memberships.is_empty() {
        return Ok(None);
    }
    let location = connection.location(mailbox).await?;
    let owner = location.store.account();
    if !tree.memberships.contains(&owner) {
        return Ok(None);
    }
    let key = location.load().await?.map(|(_, _, access)| (owner, access.mailbox.id));
    Ok(key.map(|key| (key, !tree.unsubscribed.contains(&key))))
}
