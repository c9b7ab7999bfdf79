//! `facteur mailbox transfer`.

use std::time::Duration;

use clap::Args;
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration, TransferRequest};
use mailstore::query::MailboxTree;
use mailstore::transfer::{TransferKind, TransferNumber};
use mailstore::{Rejection, StoreError, Uid};
use serde_json::json;

use super::named;
use crate::arguments::addresses::parse_account;
use crate::console::Console;
use crate::error::CliError;
use crate::output::{Format, json};
use crate::remedy::Subject;

/// Interval between polls for completion of a transfer.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Arguments of `mailbox transfer`.
#[derive(Clone, Debug, Args)]
pub struct TransferArguments {
    /// Address or ID of the source account
    #[arg(value_name = "FROM-ACCOUNT", value_parser = parse_account)]
    pub(crate) from: AccountSelector,
    /// Source mailbox, with / as the hierarchy separator
    #[arg(value_parser = MailboxName::parse)]
    pub(crate) mailbox: MailboxName,
    /// Address or ID of the destination account
    #[arg(value_name = "TO-ACCOUNT", value_parser = parse_account)]
    pub(crate) to: AccountSelector,
    /// Destination mailbox, created if missing (default: the source mailbox's name)
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    pub(crate) to_mailbox: Option<MailboxName>,
    /// Copy the messages instead of moving them
    #[arg(long)]
    pub(crate) copy: bool,
}

pub(super) async fn transfer(
    arguments: &TransferArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let from = &arguments.from;
    let to = &arguments.to;
    let tree = service.mailbox_list(from).await.map_err(|error| account_error(from, error))?;
    let last = last_uid(&tree, arguments).map_err(|error| account_error(from, error))?;
    let destination = Subject::account(to);
    if let Err(error) = service.account_show(to).await {
        return Err(destination.explain(account_error(to, error), service).await);
    }
    let target = arguments.to_mailbox.as_ref().unwrap_or(&arguments.mailbox);
    let mut request = TransferRequest {
        kind: if arguments.copy { TransferKind::Copy } else { TransferKind::Move },
        mailbox: arguments.mailbox.clone(),
        first: Uid::MIN,
        last,
        to: to.clone(),
        target: target.clone(),
    };
    let mut arrived = 0;
    loop {
        let begun = service.transfer_begin(from, request.clone()).await?;
        if let Err(error) = await_transfer(from, begun.number, service).await {
            if arrived > 0 {
                writeln!(console.errors, "transferred {} before the failure", counted(arrived, "message"))?;
            }
            return Err(destination.explain(account_error(to, error), service).await);
        }
        arrived += begun.messages;
        match begun.next {
            Some(next) => request.first = next,
            None => break,
        }
    }
    match format {
        Format::Table => {
            let done = if arguments.copy { "Copied" } else { "Moved" };
            let owner = named(from);
            let other = named(to);
            let mailbox = &arguments.mailbox;
            writeln!(
                console.output,
                "{done} {} from {mailbox} of {owner} to {target} of {other}.",
                counted(arrived, "message")
            )?;
        }
        Format::Json => {
            let value = json!({ "messages": arrived, "to_mailbox": target.as_str() });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}

/// Attributes an error to one of the two accounts.
fn account_error(account: &AccountSelector, source: StoreError) -> CliError {
    let account = named(account);
    CliError::Account { account, source }
}

/// Returns the highest UID assigned so far. Messages that arrive later are not transferred.
fn last_uid(tree: &MailboxTree, arguments: &TransferArguments) -> Result<Uid, StoreError> {
    let mut named = tree.entries.iter().filter(|entry| entry.name == arguments.mailbox);
    let mailbox = named.find_map(|entry| entry.mailbox.as_ref());
    let next = mailbox.ok_or(Rejection::NoSuchMailbox)?.uid_next;
    Ok(next.map_or(Uid::MAX, |next| Uid::new(next.get() - 1).unwrap_or(Uid::MIN)))
}

/// Waits until a transfer has completed.
async fn await_transfer(
    from: &AccountSelector,
    number: TransferNumber,
    service: &dyn Administration,
) -> Result<(), StoreError> {
    while !service.transfer_arrived(from, number).await? {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
