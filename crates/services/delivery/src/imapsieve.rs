//! IMAPSIEVE (RFC 6785): runs scripts on changes by clients, in the accounts whose groups this node leads.
//!
//! The entry of a change also queues the event (`mailstore::imapsieve_event`), so the next leader resumes where this node
//! stops. The decision for each message is committed exactly once, in one entry. Start reading in `worker.rs`;
//! `message.rs` handles one message, also for FILTER (`refilter.rs`).

mod message;
mod refilter;
mod worker;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use account_store::{AccountStore, names_script};
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::imapsieve_event::{ImapSieveCommand, ImapSieveContext};
use mailstore::query::MailboxRef;
use mailstore::transfer::TransferCommand;
use mailstore::{AccountId, MailboxId, StoreError};
use mailstore_engine::read;

use crate::filter::DeliveryFilter;
use crate::outgoing::Outbox;

/// Time after which work on stored messages is interrupted: the account's state is checked again, other accounts get their turn,
/// and the proxy reports the progress of FILTER.
const TURN_TIME_MAX: Duration = Duration::from_secs(1);

/// Runs scripts on stored messages: after a change by a client, or for the FILTER command.
pub struct ImapSieve {
    pub(crate) store: AccountStore,
    pub(crate) filter: Arc<dyn DeliveryFilter>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) grace_bytes: u64,
    pub(crate) filter_budget: Duration,
}

impl ImapSieve {
    /// Wraps a user's command with the event context that scripts need and that the command does not carry. Most
    /// commands are returned unchanged, without any lookup.
    pub async fn with_event_context(
        &self,
        owner: AccountId,
        user: AccountId,
        command: Command,
    ) -> Result<Command, StoreError> {
        let sieve = self.filter.sieve();
        let sieve = sieve.filter(|sieve| sieve.has_scripts_for_changes());
        let names_script = matches!(
            &command,
            Command::Mailbox(MailboxCommand::Annotate(annotate)) if annotate.changes.iter().any(names_script)
        );
        let is_plain = owner == user && sieve.is_none() && !names_script;
        if is_plain {
            return Ok(command);
        }
        let mailbox = changed_mailbox(&command);
        if mailbox.is_none() && !names_script {
            return Ok(command);
        }
        let has_site_script = match (sieve, mailbox) {
            (Some(sieve), Some(mailbox)) => {
                let lookup = self.store.read_account(owner, move |rows| Ok(read::mailbox(rows, &mailbox)?));
                lookup.await?.is_some_and(|mailbox| sieve.has_site_script_for(&mailbox))
            }
            _ => false,
        };
        let context = ImapSieveContext { user: Some(user).filter(|user| *user != owner), has_site_script };
        Ok(if context == ImapSieveContext::default() && !names_script {
            command
        } else {
            Command::ImapSieveEvent(ImapSieveCommand::Trigger(context, Box::new(command)))
        })
    }

    /// Returns the mailboxes of an account to which no script of the site applies; `None` if the site has no IMAPSIEVE script.
    pub async fn unscripted(
        &self,
        account: AccountId,
        mailboxes: BTreeSet<MailboxId>,
    ) -> Result<Option<BTreeSet<MailboxId>>, StoreError> {
        let Some(sieve) = self.filter.sieve().filter(|sieve| sieve.has_scripts_for_changes()) else {
            return Ok(None);
        };
        let found = self.store.read_messages(account, mailboxes.len() as u64, move |rows| {
            let found = mailboxes.iter().map(|id| read::mailbox(rows, &MailboxRef::Id(*id)));
            Ok(found.collect::<Result<Vec<_>, _>>()?)
        });
        let found = found.await?.into_iter().flatten();
        let unscripted = found.filter(|mailbox| !sieve.has_site_script_for(mailbox));
        Ok(Some(unscripted.map(|mailbox| mailbox.id).collect()))
    }
}

/// Returns the mailbox that a client's command affects, if such a command triggers scripts.
fn changed_mailbox(command: &Command) -> Option<MailboxRef> {
    let name = match command {
        Command::Message(command) => match command {
            MessageCommand::Append { mailbox, .. } => mailbox,
            MessageCommand::Replace { target, .. }
            | MessageCommand::Copy { target, .. }
            | MessageCommand::Move { target, .. } => target,
            MessageCommand::Store { mailbox, .. } | MessageCommand::StoreBatch { mailbox, .. } => {
                return Some(MailboxRef::Id(*mailbox));
            }
            MessageCommand::Deliver(_)
            | MessageCommand::Expunge { .. }
            | MessageCommand::Expire(_)
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. }
            | MessageCommand::RefreshVirtual(_) => return None,
        },
        Command::Transfer(TransferCommand::Receive { payload, .. })
            if payload.sender.is_some() && payload.filing.is_none() =>
        {
            &payload.mailbox
        }
        _ => return None,
    };
    Some(MailboxRef::Name(name.clone()))
}
