//! `facteur acl`.

use futures::{StreamExt, TryStreamExt};
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, AclChange, AclEntry, Administration};
use mailstore::query::AccountInfo;
use mailstore::rights::Rights;
use mailstore::{Rejection, StoreError};
use serde::Serialize;

use super::list::list;
use super::{confirm, named};
use crate::arguments::Format;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::table::{Align, Column};
use crate::tenant_arguments::{AclCommand, EntryArguments};

const COLUMNS: [Column; 6] = [
    ("OWNER", Align::Left),
    ("MAILBOX", Align::Left),
    ("GRANTEE", Align::Left),
    ("RIGHTS", Align::Left),
    ("DENIED", Align::Left),
    ("STATE", Align::Left),
];
/// Maximum number of accounts whose ACLs are requested concurrently.
const CONCURRENT_ACCOUNTS_MAX: usize = 16;

/// Field names are the JSON keys.
#[derive(Clone, Debug, Serialize)]
struct AclView {
    owner: String,
    mailbox: String,
    grantee: String,
    rights: String,
    denied: String,
    /// Whether a sharing policy keeps the entry from having any effect.
    blocked: bool,
}

pub(crate) async fn run(
    command: &AclCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        AclCommand::List { account } => {
            let accounts = match account {
                Some(account) => futures::stream::iter([Ok(service.account_show(account).await?)]).boxed(),
                None => service.account_list().await?,
            };
            let lists = accounts
                .map_ok(|info| views(info, service))
                .try_buffered(CONCURRENT_ACCOUNTS_MAX);
            list(lists.boxed(), Vec::clone, (COLUMNS, row), (format, console)).await
        }
        AclCommand::Set { entry, rights, deny } => {
            let kind = if *deny { "negative rights" } else { "rights" };
            change(
                entry,
                ((!deny).then_some(*rights), deny.then_some(*rights)),
                service,
            )
            .await?;
            if stored(entry, service)
                .await?
                .is_some_and(|stored| stored.is_blocked)
            {
                // A failure to print a warning does not fail the command.
                let _ = writeln!(
                    console.errors,
                    "facteur: warning: a sharing policy blocks this entry; see `facteur domain set --help`"
                );
            }
            confirm(
                format,
                console,
                &format!("Set the {kind} of {} to \"{rights}\".", describe(entry)),
            )
        }
        AclCommand::Delete(entry) => {
            if stored(entry, service).await?.is_none() {
                let owner = named(&entry.account.account);
                return Err(CliError::Explained {
                    message: format!(
                        "there is no entry for {}; see `facteur acl list {owner}`",
                        describe(entry)
                    ),
                    exit: Exit::Data,
                });
            }
            change(entry, (Some(Rights::NONE), Some(Rights::NONE)), service).await?;
            confirm(
                format,
                console,
                &format!("Removed the rights of {}.", describe(entry)),
            )
        }
    }
}

fn describe(entry: &EntryArguments) -> String {
    format!(
        "{} in {} of {}",
        entry.grantee,
        entry.mailbox,
        named(&entry.account.account)
    )
}

async fn stored(
    entry: &EntryArguments,
    service: &dyn Administration,
) -> Result<Option<AclEntry>, StoreError> {
    let spellings = Address::candidates(entry.grantee.as_str());
    let is_grantee = |stored: &AclEntry| {
        stored
            .to
            .as_ref()
            .map_or(entry.to().is_none(), |to| spellings.contains(to))
    };
    let mut entries = service.acl_list(&entry.account.account).await?.into_iter();
    Ok(entries.find(|stored| stored.mailbox == entry.mailbox && is_grantee(stored)))
}

async fn change(
    entry: &EntryArguments,
    (rights, denied): (Option<Rights>, Option<Rights>),
    service: &dyn Administration,
) -> Result<(), CliError> {
    let (mailbox, to) = (entry.mailbox.clone(), entry.to());
    let (message, exit) = match service
        .acl_set(
            &entry.account.account,
            AclChange {
                mailbox,
                to,
                rights,
                denied,
            },
        )
        .await
    {
        Err(StoreError::Rejected(Rejection::NoSuchAddress)) => {
            ("no account has this login address", Exit::NoUser)
        }
        Err(StoreError::Rejected(Rejection::NotPermitted)) => ("the owner always has all rights", Exit::Data),
        outcome => return Ok(outcome?),
    };
    let message = format!("{}: {message}", entry.grantee);
    Err(CliError::Explained { message, exit })
}

async fn views(info: AccountInfo, service: &dyn Administration) -> Result<Vec<AclView>, StoreError> {
    let entries = match service.acl_list(&AccountSelector::Id(info.account.id)).await {
        // Purged since it was listed.
        Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Vec::new(),
        entries => entries?,
    };
    let view = |entry: AclEntry| AclView {
        owner: info.account.address.to_string(),
        mailbox: entry.mailbox.to_string(),
        grantee: entry.to.map_or_else(|| "anyone".to_owned(), |to| to.to_string()),
        rights: entry.rights.to_string(),
        denied: entry.denied.to_string(),
        blocked: entry.is_blocked,
    };
    Ok(entries.into_iter().map(view).collect())
}

fn row(view: AclView) -> [String; 6] {
    let state = if view.blocked { "blocked" } else { "active" };
    [
        view.owner,
        view.mailbox,
        view.grantee,
        view.rights,
        view.denied,
        state.to_owned(),
    ]
}
