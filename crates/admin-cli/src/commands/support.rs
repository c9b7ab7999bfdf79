//! `facteur account inventory`, `secure`, `sending-limit` and `history`.

use admin_access::reports::{Inventory, InventoryItem};
use clap::Subcommand;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration};

use super::account::{PasswordWarning, explain_secret_error};
use super::history::{self, HistoryArguments};
use super::named;
use crate::arguments::addresses::AccountArgument;
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::{Format, confirm, json};
use crate::password::{self, SecretArguments};

const COLUMNS: [Column; 5] = [
    ("KIND", Align::Left),
    ("NAME", Align::Left),
    ("MAILBOX", Align::Left),
    ("TARGETS", Align::Left),
    ("DETAIL", Align::Left),
];

/// The subcommands of `account` for a help desk.
#[derive(Clone, Debug, Subcommand)]
pub enum SupportCommand {
    /// Show what happened in an account: arrivals, moves, deletions, changed settings and logins
    History(HistoryArguments),
    /// List everything that outlives a password: app passwords, forwards, scripts, grants and queued mail
    Inventory(AccountArgument),
    /// Secure a stolen account: set the password, terminate sessions and disable the whole inventory, which is printed
    ///
    /// Deletes no mail and no script. Prompts for the password unless --password-stdin or --hash is given. If an identity source
    /// holds the password, change it there first.
    Secure {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        secret: SecretArguments,
    },
    /// Set how many recipients an account may send to in an hour, and refill its budget
    SendingLimit {
        #[command(flatten)]
        account: AccountArgument,
        /// A number, `unlimited`, or `default` for the site's limit
        #[arg(value_parser = parse_limit)]
        limit: SendingLimit,
    },
}

/// An account's own limit, if it has one; zero for none.
#[derive(Clone, Copy, Debug)]
pub struct SendingLimit(Option<u32>);

impl SupportCommand {
    pub(crate) fn account(&self) -> &AccountArgument {
        match self {
            Self::History(arguments) => &arguments.account,
            Self::Inventory(account) | Self::Secure { account, .. } | Self::SendingLimit { account, .. } => {
                account
            }
        }
    }
}

pub(super) async fn run(
    command: &SupportCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &command.account().account;
    match command {
        SupportCommand::History(arguments) => history::run(arguments, format, service, console).await,
        SupportCommand::Inventory(_) => {
            print(service.account_inventory(account).await?.into(), format, console)
        }
        SupportCommand::Secure { secret, .. } => secure(account, secret, format, service, console).await,
        SupportCommand::SendingLimit { limit, .. } => {
            service.account_set_sending_limit(account, limit.0).await?;
            confirm(format, console, &format!("Changed the sending limit of {}.", named(account)))
        }
    }
}

async fn secure(
    account: &AccountSelector,
    secret: &SecretArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let is_given = secret.password_stdin || secret.hash.is_some();
    // A password would give a shared account a login.
    let is_needed = is_given
        || !(service.account_inventory(account).await?.has_external_password
            || service.account_show(account).await?.account.is_shared());
    let secret = is_needed.then(|| password::secret(secret, console)).transpose()?;
    let mut ended = service.account_secure(account, secret.clone()).await.map_err(|error| match &secret {
        Some(secret) => explain_secret_error(error, secret),
        None => error.into(),
    })?;
    let name = named(account);
    let is_external = ended.has_external_password;
    let is_bare = format == Format::Table && ended.items.is_empty();
    if format == Format::Table {
        // It stays in force.
        ended.recipients_per_hour = None;
        let rest = if is_bare { "there was nothing to disable" } else { "the following is disabled" };
        writeln!(console.output, "Secured {name}. Its sessions are terminated, and {rest}.")?;
    }
    if !is_bare {
        print(ended.into(), format, console)?;
    }
    if is_external {
        writeln!(
            console.errors,
            "warning: an identity source or the old server holds the password of {name}; if it was not changed there before, \
             change it and repeat this command"
        )?;
    }
    secret.map_or(Ok(()), |secret| PasswordWarning::of(&secret, account).print(&name, format, console))
}

pub(super) fn print(inventory: Inventory, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, &inventory)?);
    }
    let mut table = TableWriter::begin(console.output, COLUMNS);
    inventory.items.into_iter().try_for_each(|item| table.push(row(item)))?;
    table.finish()?;
    if inventory.omitted > 0 {
        writeln!(console.output, "Not shown: {}.", counted(inventory.omitted, "further item"))?;
    }
    match inventory.recipients_per_hour {
        Some(0) => writeln!(console.output, "The account has no sending limit.")?,
        Some(limit) => writeln!(
            console.output,
            "The account may send to {} an hour.",
            counted(u64::from(limit), "recipient")
        )?,
        None => {}
    }
    Ok(())
}

fn row(mut item: InventoryItem) -> [String; 5] {
    if item.unknown_targets {
        item.targets.push("(computed)".to_owned());
    }
    let targets = (!item.targets.is_empty()).then(|| item.targets.join(", "));
    let cells = [
        Some(item.kind),
        item.name,
        item.mailbox,
        targets,
        item.detail.or(item.count.map(|count| count.to_string())),
    ];
    // Nothing is cut off: this may be the last time that the owner's texts are shown.
    cells.map(|text| text.map_or_else(|| "-".to_owned(), |text| text.replace(char::is_control, " ")))
}

fn parse_limit(text: &str) -> Result<SendingLimit, &'static str> {
    match (text.to_ascii_lowercase().as_str(), text.parse()) {
        ("default", _) => Ok(SendingLimit(None)),
        ("unlimited", _) => Ok(SendingLimit(Some(0))),
        (_, Ok(limit @ 1..)) => Ok(SendingLimit(Some(limit))),
        _ => Err(
            "expected a number above 0, `unlimited` or `default`; `facteur account allow` switches sending off",
        ),
    }
}
