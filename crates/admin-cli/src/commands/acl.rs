//! `facteur acl`.

use clap::{Args, Subcommand};
use futures::{StreamExt, TryStreamExt};
use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, AclChange, AclEntry, Administration};
use mailstore::query::AccountInfo;
use mailstore::rights::Rights;
use mailstore::{Rejection, StoreError};
use serde::Serialize;

use super::named;
use crate::arguments::addresses::{AccountArgument, parse_account};
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::list::list;
use crate::output::table::{Align, Column};
use crate::output::{Format, confirm};

/// Subcommands of `acl`.
#[derive(Clone, Debug, Subcommand)]
pub enum AclCommand {
    /// List who has rights in the mailboxes of one account or of all accounts
    List {
        /// Address or ID of the owner
        #[arg(value_parser = parse_account)]
        account: Option<AccountSelector>,
    },
    /// Replace a grantee's rights in a mailbox
    Set {
        #[command(flatten)]
        entry: EntryArguments,
        /// Letters of RFC 4314, e.g. lrs
        #[arg(value_parser = parse_rights)]
        rights: Rights,
        /// Replace the negative rights instead, which override every grant
        #[arg(long)]
        deny: bool,
    },
    /// Remove a grantee's rights and negative rights in a mailbox
    Delete(EntryArguments),
}

/// The ACL entry that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct EntryArguments {
    #[command(flatten)]
    pub(crate) account: AccountArgument,
    /// Mailbox name, with / as the hierarchy separator
    #[arg(value_parser = MailboxName::parse)]
    pub(crate) mailbox: MailboxName,
    /// A user's address, '*@example.org' for the users of a domain, or `anyone`
    #[arg(value_parser = parse_grantee)]
    pub(crate) grantee: Address,
}

impl EntryArguments {
    /// Returns the grantee's address, or `None` for `anyone`.
    pub(crate) fn to(&self) -> Option<Address> {
        Some(self.grantee.clone()).filter(|grantee| grantee.as_str() != "anyone")
    }
}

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
            let lists = accounts.map_ok(|info| views(info, service)).try_buffered(CONCURRENT_ACCOUNTS_MAX);
            list(lists.boxed(), Vec::clone, COLUMNS, row, format, console).await
        }
        AclCommand::Set { entry, rights, deny } => {
            let kind = if *deny { "negative rights" } else { "rights" };
            change(entry, (!deny).then_some(*rights), deny.then_some(*rights), service).await?;
            if stored(entry, service).await?.is_some_and(|stored| stored.is_blocked) {
                // A failure to print a warning does not fail the command.
                let _ = writeln!(
                    console.errors,
                    "facteur: warning: a sharing policy blocks this entry; see `facteur domain set --help`"
                );
            }
            confirm(format, console, &format!("Set the {kind} of {} to \"{rights}\".", describe(entry)))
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
            change(entry, Some(Rights::NONE), Some(Rights::NONE), service).await?;
            confirm(format, console, &format!("Removed the rights of {}.", describe(entry)))
        }
    }
}

fn describe(entry: &EntryArguments) -> String {
    format!("{} in {} of {}", entry.grantee, entry.mailbox, named(&entry.account.account))
}

async fn stored(
    entry: &EntryArguments,
    service: &dyn Administration,
) -> Result<Option<AclEntry>, StoreError> {
    let spellings = Address::candidates(entry.grantee.as_str());
    let is_grantee =
        |stored: &AclEntry| stored.to.as_ref().map_or(entry.to().is_none(), |to| spellings.contains(to));
    Ok(service
        .acl_list(&entry.account.account)
        .await?
        .into_iter()
        .find(|stored| stored.mailbox == entry.mailbox && is_grantee(stored)))
}

async fn change(
    entry: &EntryArguments,
    rights: Option<Rights>,
    denied: Option<Rights>,
    service: &dyn Administration,
) -> Result<(), CliError> {
    let mailbox = entry.mailbox.clone();
    let to = entry.to();
    let (message, exit) = match service
        .acl_set(&entry.account.account, AclChange { mailbox, to, rights, denied })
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
    [view.owner, view.mailbox, view.grantee, view.rights, view.denied, state.to_owned()]
}

fn parse_rights(text: &str) -> Result<Rights, &'static str> {
    // These words consist of letters of rights, and would grant far more than they say.
    let is_word = ["all", "create", "delete", "edit", "list", "read", "readwrite", "write"].contains(&text);
    match Rights::parse(text) {
        Some(rights) if !is_word => Ok(rights),
        Some(_) | None => Err("expected letters from lrswipkxtea, such as lrs for reading"),
    }
}

fn parse_grantee(text: &str) -> Result<Address, &'static str> {
    Address::prepared(text).ok_or("expected an address, '*@DOMAIN' or `anyone`")
}
