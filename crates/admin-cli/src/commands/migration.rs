//! `facteur account proxy`, `freeze`, `cutover` and `rollback`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use mailstore::account::Account;
use mailstore::backend::{BackendChange, BackendServer, BackendState};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{Rejection, StoreError};
use serde_json::json;

use super::{invalid, named, read};
use crate::arguments::addresses::parse_account;
use crate::console::Console;
use crate::error::CliError;
use crate::output::{Format, json};
use crate::remedy::Subject;

/// Duration of the implicit freeze when an account that is not frozen is cut over.
const CUTOVER_FREEZE: Duration = Duration::from_secs(10);

/// Subcommands of `account` that choose which server serves an account.
#[derive(Clone, Debug, Subcommand)]
pub enum MigrationCommand {
    /// Proxy sessions and deliveries to a backend (the legacy server), creating missing accounts
    Proxy {
        #[command(flatten)]
        accounts: AccountsArguments,
        /// Backend, as listed in `passthrough.servers`
        #[arg(long, value_name = "SERVER", value_parser = parse_server)]
        to: BackendServer,
    },
    /// Pause logins and deliveries on both servers for the final incremental import
    Freeze {
        #[command(flatten)]
        accounts: AccountsArguments,
        /// Duration of the freeze; afterwards the backend serves the account again
        #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = humantime::parse_duration)]
        time: Duration,
    },
    /// Stop proxying accounts and serve them from this cluster
    Cutover {
        #[command(flatten)]
        accounts: AccountsArguments,
        /// Also cut over accounts whose last import failed, or that are empty and were never imported
        #[arg(long)]
        force: bool,
    },
    /// Undo a cutover and proxy accounts to their previous backend again
    Rollback(AccountsArguments),
}

/// The accounts that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct AccountsArguments {
    /// Account addresses or IDs
    #[arg(value_name = "ACCOUNT", value_parser = parse_account, required_unless_present = "file")]
    pub(crate) accounts: Vec<AccountSelector>,
    /// Read more accounts from this file, one per line; - reads standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

pub(crate) async fn run(
    command: &MigrationCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let (accounts, change) = match command {
        MigrationCommand::Proxy { accounts, to } => (accounts, BackendChange::Proxy(to.clone())),
        MigrationCommand::Freeze { accounts, time } => (accounts, BackendChange::Freeze(*time)),
        MigrationCommand::Cutover { accounts, .. } => (accounts, BackendChange::CutOver),
        MigrationCommand::Rollback(accounts) => (accounts, BackendChange::RollBack),
    };
    let mut changed = 0;
    let mut failure = None;
    for account in all(accounts, console)? {
        let name = named(&account);
        let outcome = match command {
            MigrationCommand::Cutover { force, .. } => cut_over(&account, *force, service).await,
            MigrationCommand::Proxy { .. }
            | MigrationCommand::Freeze { .. }
            | MigrationCommand::Rollback(_) => {
                let done = service.account_change_backend(&account, change.clone()).await;
                done.map_err(|source| account_error(&name, source))
            }
        };
        match outcome {
            Ok(()) => {
                changed += 1;
                if format == Format::Table {
                    writeln!(console.output, "{}", describe_change(&name, command))?;
                }
            }
            // Continue with the other accounts. The last error is returned, and printed by the caller.
            Err(error) => {
                let error = Subject::account(&account).explain(error, service).await;
                if let Some(earlier) = failure.replace(error) {
                    let _ = writeln!(console.errors, "facteur: {}", earlier.line());
                }
            }
        }
    }
    if format == Format::Json {
        json::write_value(console.output, &json!({ "changed": changed }))?;
    }
    failure.map_or(Ok(()), Err)
}

/// Returns the accounts named on the command line and in the file.
fn all(arguments: &AccountsArguments, console: &mut Console<'_>) -> Result<Vec<AccountSelector>, CliError> {
    let mut accounts = arguments.accounts.clone();
    let Some(path) = arguments.file.as_deref() else {
        return Ok(accounts);
    };
    let listed = read(path, host::bounded_file::LIST_BYTES_MAX, console)?;
    let text = host::text_file::decode(&listed)
        .map_err(|source| CliError::File { path: path.to_owned(), source })?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    for line in lines {
        // The file may be an import's account list, whose second word is a password.
        let shown =
            line.split_once(char::is_whitespace).map_or(line.to_owned(), |(first, _)| format!("{first} ..."));
        accounts.push(parse_account(line).map_err(|_| CliError::InvalidAccountName(shown))?);
    }
    Ok(accounts)
}

/// Cuts an account over. Fails if an explicit freeze has expired, because the backend may have changed since.
async fn cut_over(
    selector: &AccountSelector,
    force: bool,
    service: &dyn Administration,
) -> Result<(), CliError> {
    let name = named(selector);
    let failed = |source| account_error(&name, source);
    let info = service.account_show(selector).await.map_err(failed)?;
    let state = info.account.backend.as_ref().map(|backend| backend.state);
    if !force && state.is_some_and(|state| state != BackendState::Local) {
        check_imported(&name, &info.account)?;
    }
    match state {
        // Idempotent, so that a bulk cutover can be rerun.
        Some(BackendState::Local) => return Ok(()),
        Some(BackendState::Passthrough) => {
            let frozen =
                service.account_change_backend(selector, BackendChange::Freeze(CUTOVER_FREEZE)).await;
            frozen.map_err(failed)?;
        }
        Some(BackendState::Frozen { .. }) | None => {}
    }
    let taken = service.account_change_backend(selector, BackendChange::CutOver).await;
    match (taken, state) {
        (Err(StoreError::Rejected(Rejection::AccountState)), Some(BackendState::Frozen { .. })) => {
            Err(CliError::FreezeExpired(name))
        }
        (taken, _) => taken.map_err(failed),
    }
}

/// Refuses an account whose user would not find their mail here.
fn check_imported(name: &str, account: &Account) -> Result<(), CliError> {
    let reason = match account.marks.is_import_complete() {
        Some(false) => "its last import has failed or is still running",
        None if account.usage.messages == 0 => "it is empty, and no import is recorded",
        Some(true) | None => return Ok(()),
    };
    Err(invalid(format!("{name} was not cut over: {reason}; complete `facteur import`, or pass --force")))
}

fn account_error(name: &str, source: StoreError) -> CliError {
    CliError::Account { account: name.to_owned(), source }
}

fn describe_change(name: &str, command: &MigrationCommand) -> String {
    match command {
        MigrationCommand::Proxy { to, .. } => format!("{name} is proxied to {to}."),
        MigrationCommand::Freeze { time, .. } => {
            format!("{name} is frozen for {}.", humantime::format_duration(*time))
        }
        MigrationCommand::Cutover { .. } => format!("{name} is cut over and served by this cluster."),
        MigrationCommand::Rollback(_) => format!("{name} is rolled back and proxied to its backend again."),
    }
}

fn parse_server(text: &str) -> Result<BackendServer, &'static str> {
    BackendServer::parse(text)
        .ok_or("expected a server name without a port; ports are configured in the settings")
}
