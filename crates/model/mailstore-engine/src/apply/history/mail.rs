//! Describes what a command has done to messages and mailboxes.

use crate::apply::Abort;
use crate::apply::workspace::Workspace;
use crate::read;
use mailstore::command::{Command, MailboxCommand, MessageCommand, NewDelivery};
use mailstore::error::TableError;
use mailstore::flags::{FlagOperation, SystemFlag};
use mailstore::ids::{MailboxId, Uid};
use mailstore::imapsieve_event::ImapSieveCommand;
use mailstore::import::ImportCommand;
use mailstore::import::tracked::{ImportStep, TrackedImport};
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::policy::EntryPolicy;
use mailstore::query::MailboxRef;
use mailstore::reply::Reply;
use mailstore::support::{HistoryItem as Item, HistoryKind as Kind, clipped};
use mailstore::transfer::{TransferCommand, TransferKind};
use mailstore::uid_set::UidSet;
use mailstore::undelete::{Deletion, UndeleteCommand};

/// Returns the items of an accepted command, without their time and actor.
pub(super) fn describe(
    work: &mut Workspace<'_>,
    policy: &EntryPolicy,
    command: &Command,
    reply: &Reply,
) -> Result<Vec<Item>, TableError> {
    let mut items = match (command, reply) {
        (Command::Message(MessageCommand::Deliver(delivery)), _) => of_delivery(work, policy, delivery)?,
        (Command::ImapSieveEvent(ImapSieveCommand::ScriptDecision(decision)), _) => {
            of_delivery(work, policy, &decision.delivery)?
        }
        (Command::Message(MessageCommand::Replace { mailbox, uid, .. }), Reply::Appended(new)) => vec![
            about(Kind::Expunged, *mailbox, &UidSet::range(*uid, *uid)).with_detail("replaced"),
            about(Kind::Uploaded, new.mailbox, &new.uids),
        ],
        (Command::Import(command), _) => of_import(command).into_iter().collect::<Vec<_>>(),
        _ => of_tree(work, command)?.or_else(|| of_messages(command, reply)).into_iter().collect::<Vec<_>>(),
    };
    for item in &mut items {
        for (id, name) in [(item.mailbox_id, &mut item.mailbox), (item.to_mailbox_id, &mut item.to_mailbox)] {
            if id != 0
                && name.is_empty()
                && let Some(mailbox) = current(work, MailboxId(id))?
            {
                *name = clipped(mailbox.name.as_str());
            }
        }
    }
    Ok(items)
}

fn current<'w>(work: &'w mut Workspace<'_>, id: MailboxId) -> Result<Option<&'w Mailbox>, TableError> {
    match work.mailbox(id) {
        Ok(row) => Ok(Some(&row.mailbox)),
        Err(Abort::Rejected(_)) => Ok(None),
        Err(Abort::Failed(error)) => Err(error),
    }
}

fn about(kind: Kind, mailbox: MailboxId, uids: &UidSet) -> Item {
    let mut item = Item { mailbox_id: mailbox.0, count: uids.len(), ..kind.into() };
    item.set_uids(uids);
    item
}

fn of_delivery(
    work: &mut Workspace<'_>,
    policy: &EntryPolicy,
    delivery: &NewDelivery,
) -> Result<Vec<Item>, TableError> {
    let mut items = policy.attribution.as_ref().map(|by| by.decisions.clone()).unwrap_or_default();
    if items.is_empty() && delivery.quota_warning.is_none() {
        let stored = delivery.copies.iter().map(|copy| Item {
            mailbox: clipped(copy.mailbox.as_str()),
            size_bytes: copy.message.size,
            ..Kind::Delivered.into()
        });
        let recipients = delivery.outgoing.iter().map(|mail| mail.recipients.len() as u64).sum();
        items.extend(stored);
        if recipients > 0 {
            items.push(Item { count: recipients, ..Kind::Sent.into() });
        }
    }
    // The cause is left out, because it can quote the message.
    items.extend(delivery.failed_script.iter().map(|failed| Item {
        script: clipped(failed.name.as_str()),
        line: failed.failure.line,
        ..Kind::ScriptFailed.into()
    }));
    for item in items.iter_mut().filter(|item| item.kind() == Kind::Delivered) {
        if let Some(copy) = delivery.copies.iter().find(|copy| copy.mailbox.as_str() == item.mailbox)
            && let Some(id) = work.name(&copy.mailbox)?.mailbox
        {
            let next = current(work, id)?.and_then(|mailbox| mailbox.uid_next);
            item.mailbox_id = id.0;
            item.set_uids(&next.and_then(|next| Uid::new(next.get() - 1)).into_iter().collect());
        }
    }
    Ok(items)
}

fn of_messages(command: &Command, reply: &Reply) -> Option<Item> {
    use Command::{Message, Transfer, Undelete};
    Some(match (command, reply) {
        (Message(_), Reply::Appended(new)) => about(Kind::Uploaded, new.mailbox, &new.uids),
        (Message(MessageCommand::Copy { mailbox, .. }), Reply::Copied(copied)) => {
            Item { to_mailbox_id: copied.target.0, ..about(Kind::Copied, *mailbox, &copied.source) }
        }
        (Message(MessageCommand::Move { mailbox, .. }), Reply::Copied(moved)) => {
            Item { to_mailbox_id: moved.target.0, ..about(Kind::Moved, *mailbox, &moved.source) }
        }
        (Message(MessageCommand::Store { mailbox, operation, flags, .. }), Reply::Stored(stored))
            if flags.system.has(SystemFlag::Deleted) && *operation != FlagOperation::Remove =>
        {
            about(Kind::MarkedDeleted, *mailbox, &stored.changed)
        }
        (
            Message(MessageCommand::Expunge { mailbox, .. })
            | Undelete(UndeleteCommand::Keep { deletion: Deletion::Messages { mailbox, .. }, .. }),
            Reply::Expunged(gone),
        ) => about(Kind::Expunged, *mailbox, &gone.uids),
        (Message(MessageCommand::Expire(expire)), Reply::Expunged(gone)) => {
            about(Kind::Expired, expire.mailbox, &gone.uids)
        }
        (Undelete(UndeleteCommand::Remove(remove)), Reply::Expunged(gone)) => {
            about(Kind::Removed, remove.mailbox, &gone.uids).with_detail(&remove.id)
        }
        (Undelete(UndeleteCommand::Undo(id)), Reply::Restored(restored)) => {
            Item { count: restored.messages, ..Item::from(Kind::Restored).with_detail(id) }
        }
        (Undelete(_), Reply::Restored(restored)) => {
            Item { count: restored.messages, ..Kind::Restored.into() }
        }
        (Transfer(TransferCommand::Begin(new)), Reply::TransferBegun(begun)) => {
            let kind = if new.kind == TransferKind::Move { Kind::Moved } else { Kind::Copied };
            about(kind, new.mailbox, &begun.uids).with_detail("queued for another account")
        }
        (Transfer(TransferCommand::Receive { .. }), Reply::Copied(copied)) => {
            about(Kind::Received, copied.target, &copied.uids)
        }
        _ => return None,
    })
}

fn of_import(command: &ImportCommand) -> Option<Item> {
    use ImportCommand::{Changes, Messages, Tracked};
    match command {
        Messages { mailbox, messages }
        | Tracked(TrackedImport { step: ImportStep::Messages { mailbox, messages }, .. }) => {
            Some(Item { mailbox_id: mailbox.0, count: messages.len() as u64, ..Kind::Imported.into() })
        }
        Changes { mailbox, gone, .. }
        | Tracked(TrackedImport { step: ImportStep::Changes { mailbox, gone, .. }, .. }) => Some(Item {
            mailbox_id: mailbox.0,
            count: gone.len(),
            ..Item::from(Kind::Expunged).with_detail("by an import")
        }),
        _ => None,
    }
}

fn of_tree(work: &Workspace<'_>, command: &Command) -> Result<Option<Item>, TableError> {
    let (kind, name, to) = match command {
        Command::Mailbox(MailboxCommand::Create { name, .. }) => (Kind::MailboxCreated, name.clone(), ""),
        Command::Mailbox(MailboxCommand::Delete { name })
        | Command::Undelete(UndeleteCommand::Keep { deletion: Deletion::Mailbox(name), .. }) => {
            (Kind::MailboxDeleted, name.clone(), "")
        }
        Command::Mailbox(MailboxCommand::Rename { from, to }) => {
            (Kind::MailboxRenamed, from.clone(), to.as_str())
        }
        Command::Mailbox(MailboxCommand::MoveInbox { to }) => {
            (Kind::MailboxRenamed, MailboxName::inbox(), to.as_str())
        }
        _ => return Ok(None),
    };
    let before = read::mailbox(work.stored(), &MailboxRef::Name(name.clone()))?;
    Ok(Some(Item {
        mailbox: clipped(name.as_str()),
        mailbox_id: before
            .as_ref()
            .map(|mailbox| mailbox.id)
            .or(work.name(&name)?.mailbox)
            .map_or(0, |id| id.0),
        to_mailbox: clipped(to),
        detail: before
            .map(|mailbox| {
                format!("with {}", mailstore::plural::counted(u64::from(mailbox.messages), "message"))
            })
            .unwrap_or_default(),
        ..kind.into()
    }))
}
