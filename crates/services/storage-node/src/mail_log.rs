//! Mail log events for admin commands.

use account_store::{MailEvent, Proposal};
use mailstore::command::{AccountCommand, Command, MailboxCommand, Subject};
use mailstore::query::MailboxRef;
use mailstore::support::Attribution;
use mailstore::transfer::{TransferCommand, TransferKind};
use mailstore::undelete::UndeleteCommand;
use mailstore::{Reply, RequestId, StoreError};
use mailstore_engine::read;

use crate::node::Node;

impl Node {
    /// Commits an admin command, and logs it if it removes or transfers mail.
    pub(crate) async fn propose_logged(
        &self,
        subject: Subject,
        request: Option<RequestId>,
        command: Command,
        by: Attribution,
    ) -> Result<Reply, StoreError> {
        let proposal = Proposal { request, by, ..Proposal::new(subject, command) };
        let (&Subject::Account(account), Some(mut event)) = (&proposal.subject, describe(&proposal.command))
        else {
            return self.store.propose(proposal).await;
        };
        if let Some(name) = event.mailbox.clone() {
            let found = self.store.read_account(account, move |rows| {
                read::mailbox(rows, &MailboxRef::Name(name)).map_err(StoreError::from)
            });
            event.mailbox_id = found.await.ok().flatten().map(|mailbox| mailbox.id);
        }
        let is_purge = matches!(proposal.command, Command::Undelete(_));
        let reply = self.store.propose(proposal).await?;
        if let Reply::TransferBegun(begun) = &reply {
            event.uids = Some(begun.uids.clone());
            event.transfer = Some(begun.number.0);
        }
        if !is_purge || matches!(reply, Reply::Expunged(_)) {
            event.log(account);
        }
        Ok(reply)
    }
}

fn describe(command: &Command) -> Option<MailEvent> {
    let event = |name: &'static str| MailEvent::new(name, "admin");
    Some(match command.without_context() {
        Command::Mailbox(MailboxCommand::Delete { name }) => {
            MailEvent { mailbox: Some(name.clone()), ..event("mailbox_deleted") }
        }
        Command::Transfer(TransferCommand::Begin(new)) => MailEvent {
            mailbox_id: Some(new.mailbox),
            to_account: Some(new.to),
            to_mailbox: Some(new.target.clone()),
            ..event(match new.kind {
                TransferKind::Copy => "copy_queued",
                TransferKind::Move => "move_queued",
            })
        },
        Command::Undelete(UndeleteCommand::Purge) => event("purged"),
        Command::Account(AccountCommand::Remove { .. }) => event("account_removed"),
        _ => return None,
    })
}
