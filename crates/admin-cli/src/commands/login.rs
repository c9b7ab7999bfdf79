//! `facteur account allow` and `facteur account app-password`.

use clap::{Args, Subcommand};
use ipnet::IpNet;
use mailstore::login::{AppPasswordName, LoginRules, Protocols, RulesChange};
use mailstore::ports::Administration;
use serde_json::json;

use super::named;
use crate::account_file::{networks, split_list};
use crate::arguments::addresses::AccountArgument;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column};
use crate::output::views::{AppPasswordView, protocols_cell};
use crate::output::{Format, confirm, json};

/// Arguments of `account allow`.
#[derive(Clone, Debug, Args)]
pub struct AllowArguments {
    #[command(flatten)]
    pub(crate) account: AccountArgument,
    /// Allowed protocols, comma-separated (imap, pop3, managesieve, submission), `all` or `none`
    #[arg(long, value_name = "NAMES", value_parser = parse_protocols, required_unless_present = "networks")]
    pub(crate) protocols: Option<Protocols>,
    /// Allowed client addresses and networks, comma-separated (e.g. 192.0.2.0/24), or `all`
    #[arg(long, value_name = "NETWORKS", value_parser = parse_network_list)]
    pub(crate) networks: Option<NetworkList>,
}

/// A list of networks; empty allows all.
#[derive(Clone, Debug)]
pub(crate) struct NetworkList(pub(crate) Vec<IpNet>);

/// Subcommands of `account app-password`.
#[derive(Clone, Debug, Subcommand)]
pub enum AppPasswordCommand {
    /// Generate an app password and print it; it cannot be shown again
    Add {
        #[command(flatten)]
        account: AccountArgument,
        /// Name of the app password, e.g. the device that uses it
        #[arg(value_parser = parse_new_app_password_name)]
        name: AppPasswordName,
        /// Allowed protocols, comma-separated: imap, pop3, managesieve, submission (default: all)
        #[arg(long, value_name = "NAMES", value_parser = parse_protocols)]
        protocols: Option<Protocols>,
    },
    /// List an account's app passwords with their protocols and last use
    List(AccountArgument),
    /// Remove an app password and terminate the sessions that used it
    Remove {
        #[command(flatten)]
        account: AccountArgument,
        /// Name of the app password
        #[arg(value_parser = parse_app_password_name)]
        name: AppPasswordName,
    },
}

const COLUMNS: [Column; 4] =
    [("NAME", Align::Left), ("PROTOCOLS", Align::Left), ("CREATED", Align::Left), ("USED", Align::Left)];

pub(super) async fn allow(
    arguments: &AllowArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &arguments.account.account;
    let rules = LoginRules {
        protocols: arguments.protocols.unwrap_or(Protocols::ALL),
        networks: arguments.networks.as_ref().map(|networks| networks.0.clone()).unwrap_or_default(),
    };
    let change = RulesChange {
        rules,
        keeps_protocols: arguments.protocols.is_none(),
        keeps_networks: arguments.networks.is_none(),
    };
    service.account_allow(account, change).await?;
    let name = named(account);
    confirm(format, console, &format!("Changed the login rules of {name}."))
}

pub(super) async fn app_password(
    command: &AppPasswordCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        AppPasswordCommand::Add { account, name, protocols } => {
            let protocols = protocols.unwrap_or(Protocols::ALL);
            let added = service.app_password_add(&account.account, name.clone(), protocols);
            let password = added.await?;
            match format {
                Format::Table => writeln!(console.output, "{}", *password)?,
                Format::Json => json::write_value(console.output, &json!({ "password": password.as_str() }))?,
            }
            Ok(())
        }
        AppPasswordCommand::List(argument) => {
            let info = service.account_show(&argument.account).await?;
            let views = info.app_passwords.iter().map(AppPasswordView::from);
            list_all(views, COLUMNS, row, format, console)
        }
        AppPasswordCommand::Remove { account, name } => {
            service.app_password_remove(&account.account, name).await?;
            let sentence = format!("Removed the app password {}.", name.as_str());
            confirm(format, console, &sentence)
        }
    }
}

fn row(view: AppPasswordView) -> [String; 4] {
    [
        view.name,
        protocols_cell(view.protocols.as_deref()),
        view.created,
        view.used.unwrap_or_else(|| "never".to_owned()),
    ]
}

fn parse_protocols(text: &str) -> Result<Protocols, &'static str> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(Protocols::ALL);
    }
    if text.eq_ignore_ascii_case("none") {
        return Ok(Protocols::NONE);
    }
    match Protocols::named(split_list(text)) {
        Some(named) if split_list(text).next().is_some() => Ok(named),
        Some(_) | None => Err("expected imap, pop3, managesieve or submission"),
    }
}

fn parse_network_list(text: &str) -> Result<NetworkList, String> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(NetworkList(Vec::new()));
    }
    match networks(text) {
        Ok(networks) if networks.is_empty() => {
            Err("no network given; use `all` to allow every network".to_owned())
        }
        Ok(networks) => Ok(NetworkList(networks)),
        Err(wrong) => Err(format!("invalid network: {wrong}")),
    }
}

fn parse_new_app_password_name(text: &str) -> Result<AppPasswordName, &'static str> {
    AppPasswordName::for_new_password(parse_app_password_name(text)?.as_str())
        .ok_or("the name must not have . or .. as a path segment")
}

fn parse_app_password_name(text: &str) -> Result<AppPasswordName, &'static str> {
    AppPasswordName::parse(text).ok_or("expected 1 to 100 bytes without control characters")
}
