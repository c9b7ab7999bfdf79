//! Mail log events for the changes that sessions make. The proxy logs them, because only it knows the client.
//!
//! Field names match those of `account_store::MailEvent`; `docs/operate/logs.md` documents both.

use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::name::MailboxName;
use mailstore::transfer::{TransferCommand, TransferKind};
use mailstore::{AccountId, MailboxId, Reply, UidSet};

use crate::session::StorageSession;

/// The mailbox ids of a DELETE or RENAME, which neither the command nor its reply contains.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChangeContext {
    /// The mailbox that had the name before the change.
    pub mailbox: Option<MailboxId>,
    /// The mailbox that received the messages of a renamed INBOX.
    pub target: Option<MailboxId>,
}

/// The source or destination of a change.
#[derive(Default)]
struct Location<'a> {
    name: Option<&'a MailboxName>,
    id: Option<MailboxId>,
    uids: Option<UidSet>,
}

impl StorageSession {
    /// Logs a committed command if it removed, moved or copied mail of `owner`.
    pub fn log_change(&self, owner: AccountId, command: &Command, reply: &Reply, context: ChangeContext) {
        let Some((event, from, to)) = describe(command, reply, context) else {
            return;
        };
        if from.uids.as_ref().is_some_and(UidSet::is_empty) {
            return;
        }
        let (to_account, transfer) = match (command, reply) {
            (Command::Transfer(TransferCommand::Begin(new)), Reply::TransferBegun(begun)) => {
                (Some(new.to), Some(begun.number.0))
            }
            _ => (None, None),
        };
        let caller = self.caller();
        tracing::info!(
            target: "facteur::mail_log",
            event,
            account = %owner,
            mailbox = from.name.map(MailboxName::as_str),
            mailbox_id = from.id.map(MailboxId::object_id),
            uids = from.uids.as_ref().map(UidSet::to_string),
            to_account = to_account.map(tracing::field::display),
            to_mailbox = to.name.map(MailboxName::as_str),
            to_mailbox_id = to.id.map(MailboxId::object_id),
            to_uids = to.uids.as_ref().map(UidSet::to_string),
            transfer,
            protocol = self.protocol,
            actor = %caller.actor,
            user = self.address(),
            master_user = self.master.as_ref().map(Address::as_str),
            session = %caller.session,
            client = %self.client,
            program = caller.program.as_deref().map(String::as_str),
            "mail event"
        );
    }
}

/// Returns the event, source and destination of a change, unless it is not logged.
fn describe<'a>(
    command: &'a Command,
    reply: &Reply,
    context: ChangeContext,
) -> Option<(&'static str, Location<'a>, Location<'a>)> {
    let named = |name: &'a MailboxName, id: Option<MailboxId>| Location { name: Some(name), id, uids: None };
    let messages = |name: Option<&'a MailboxName>, id: MailboxId, uids: &UidSet| Location {
        name,
        id: Some(id),
        uids: Some(uids.clone()),
    };
    Some(match (command, reply) {
        (Command::Message(MessageCommand::Expunge { mailbox, .. }), Reply::Expunged(expunged)) => {
            ("expunged", messages(None, *mailbox, &expunged.uids), Location::default())
        }
        (Command::Message(MessageCommand::Move { mailbox, target, .. }), Reply::Copied(moved)) => (
            "moved",
            messages(None, *mailbox, &moved.source),
            messages(Some(target), moved.target, &moved.uids),
        ),
        (Command::Message(MessageCommand::Copy { mailbox, target, .. }), Reply::Copied(copied)) => (
            "copied",
            messages(None, *mailbox, &copied.source),
            messages(Some(target), copied.target, &copied.uids),
        ),
        (Command::Message(MessageCommand::Replace { mailbox, uid, target, .. }), Reply::Appended(new)) => (
            "replaced",
            messages(None, *mailbox, &UidSet::range(*uid, *uid)),
            messages(Some(target), new.mailbox, &new.uids),
        ),
        (Command::Transfer(TransferCommand::Begin(new)), Reply::TransferBegun(begun)) => {
            let event = match new.kind {
                TransferKind::Copy => "copy_queued",
                TransferKind::Move => "move_queued",
            };
            (event, messages(None, new.mailbox, &begun.uids), named(&new.target, None))
        }
        (Command::Mailbox(MailboxCommand::Delete { name }), _) => {
            ("mailbox_deleted", named(name, context.mailbox), Location::default())
        }
        (Command::Mailbox(MailboxCommand::Rename { from, to }), _) => {
            ("mailbox_renamed", named(from, context.mailbox), named(to, context.target))
        }
        _ => return None,
    })
}
