//! `facteur quota`.

use clap::{Args, Subcommand};
use mailstore::account::{QuotaChange, QuotaLimits};
use mailstore::ports::{AccountSelector, Administration};

use super::named;
use crate::arguments::addresses::AccountArgument;
use crate::arguments::size::{Limit, count_limit, human, storage_limit};
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::views::QuotaView;
use crate::output::{Format, confirm, json};

/// Subcommands of `quota`.
#[derive(Clone, Debug, Subcommand)]
pub enum QuotaCommand {
    /// Show an account's limits and usage
    Show(AccountArgument),
    /// Set an account's limits; omitted limits are unchanged
    Set {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        limits: LimitArguments,
    },
}

/// Quota limits of an account.
#[derive(Clone, Debug, Args)]
pub struct LimitArguments {
    /// Maximum total size of mail, e.g. 2GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = storage_limit)]
    pub(crate) storage: Option<Limit>,
    /// Maximum number of messages, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    pub(crate) messages: Option<Limit>,
    /// Maximum number of mailboxes, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    pub(crate) mailboxes: Option<Limit>,
}

impl LimitArguments {
    /// Returns how many limits were given.
    pub(crate) fn given(&self) -> usize {
        let all = [self.storage, self.messages, self.mailboxes];
        all.iter().flatten().count()
    }
}

const COLUMNS: [Column; 3] = [("RESOURCE", Align::Left), ("USED", Align::Right), ("LIMIT", Align::Right)];

pub(crate) async fn run(
    command: &QuotaCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        QuotaCommand::Show(argument) => {
            let info = service.account_show(&argument.account).await?;
            show(&QuotaView::from(&info), format, console)
        }
        QuotaCommand::Set { account, limits } => {
            set(&account.account, limits, service).await?;
            warn_of_zero(limits, console);
            let name = named(&account.account);
            confirm(format, console, &format!("Changed the limits of {name}."))
        }
    }
}

fn show(quota: &QuotaView, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, quota)?);
    }
    let names = ["storage", "messages", "mailboxes"];
    let mut table = TableWriter::begin(console.output, COLUMNS);
    let mut cells = write_quota_cells(quota);
    let of_storage = QuotaLimits { storage_bytes: quota.storage_bytes_limit, ..QuotaLimits::default() };
    if let (None, Some(implied)) = (quota.messages_limit, of_storage.with_implied_messages().messages) {
        cells[1][1] = format!("{implied} (implied)");
    }
    for (name, [used, limit]) in names.into_iter().zip(cells) {
        table.push([name.to_owned(), used, limit])?;
    }
    Ok(table.finish()?)
}

async fn set(
    account: &AccountSelector,
    limits: &LimitArguments,
    service: &dyn Administration,
) -> Result<(), CliError> {
    if limits.given() == 0 {
        return Err(CliError::NothingToSet);
    }
    let change = QuotaChange {
        limits: given_limits(limits),
        keeps_storage: limits.storage.is_none(),
        keeps_messages: limits.messages.is_none(),
        keeps_mailboxes: limits.mailboxes.is_none(),
    };
    service.account_set_limits(account, change).await?;
    Ok(())
}

/// Warns of a limit of 0, which means unlimited in other servers.
pub(super) fn warn_of_zero(limits: &LimitArguments, console: &mut Console<'_>) {
    for (option, limit, refused) in [
        ("storage", limits.storage, "mail"),
        ("messages", limits.messages, "mail"),
        ("mailboxes", limits.mailboxes, "mailboxes"),
    ] {
        if limit == Some(Limit(Some(0))) {
            // A failure to print a warning does not fail the command.
            let _ = writeln!(
                console.errors,
                "facteur: warning: `--{option} 0` refuses all new {refused}; for no limit, use `--{option} none`"
            );
        }
    }
}

/// Returns the limits that the arguments set. The others are unlimited.
pub(super) fn given_limits(given: &LimitArguments) -> QuotaLimits {
    QuotaLimits {
        storage_bytes: given.storage.and_then(|limit| limit.0),
        messages: given.messages.and_then(|limit| limit.0),
        mailboxes: given.mailboxes.and_then(|limit| limit.0),
    }
}

/// Formats usage and limit for storage, messages and mailboxes.
pub(super) fn write_quota_cells(quota: &QuotaView) -> [[String; 2]; 3] {
    let none = || "none".to_owned();
    let limit = |limit: Option<u64>| limit.map_or_else(none, |limit| limit.to_string());
    [
        [human(quota.storage_bytes), quota.storage_bytes_limit.map_or_else(none, human)],
        [quota.messages.to_string(), limit(quota.messages_limit)],
        [quota.mailboxes.to_string(), limit(quota.mailboxes_limit)],
    ]
}
