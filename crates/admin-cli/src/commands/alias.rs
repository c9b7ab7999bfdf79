//! `facteur alias`.

use clap::Subcommand;
use futures::StreamExt;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::ports::{AccountSelector, Administration};

use super::named;
use crate::arguments::addresses::{
    AccountArgument, parse_account, parse_address, parse_domain, parse_new_alias,
};
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list;
use crate::output::table::{Align, Column};
use crate::output::views::AliasView;
use crate::output::{Format, confirm};

/// Subcommands of `alias`.
#[derive(Clone, Debug, Subcommand)]
pub enum AliasCommand {
    /// Deliver mail for another address to an account; an alias cannot be used to log in
    Add {
        #[command(flatten)]
        account: AccountArgument,
        /// Alias address; '*@example.org' is a catch-all for the domain
        #[arg(value_name = "ADDRESS", value_parser = parse_new_alias)]
        alias: Address,
    },
    /// List the aliases of one account, in one domain, or of all accounts
    List {
        /// Account address or ID
        #[arg(value_parser = parse_account)]
        account: Option<AccountSelector>,
        /// Only the aliases in this domain, whichever accounts have them
        #[arg(long, conflicts_with = "account", value_parser = parse_domain)]
        domain: Option<DomainName>,
    },
    /// Remove an alias and release its address
    Remove {
        /// Alias address
        #[arg(value_name = "ADDRESS", value_parser = parse_address)]
        alias: Address,
    },
}

const COLUMNS: [Column; 3] = [("ALIAS", Align::Left), ("ADDRESS", Align::Left), ("ID", Align::Left)];

pub(crate) async fn run(
    command: &AliasCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        AliasCommand::Add { account, alias } => {
            service.alias_add(&account.account, alias.clone()).await?;
            let name = named(&account.account);
            confirm(format, console, &format!("Added the alias {alias} to {name}."))
        }
        AliasCommand::List { domain: Some(name), .. } => {
            let aliases = service.domain_aliases(name, None, None).await;
            let aliases = aliases.map_err(|error| super::domain::explain(error, name))?;
            list(aliases, AliasView::of_held, COLUMNS, row, format, console).await
        }
        AliasCommand::List { account, .. } => {
            let accounts = match account {
                Some(account) => futures::stream::iter([Ok(service.account_show(account).await?)]).boxed(),
                None => service.account_list().await?,
            };
            list(accounts, AliasView::each, COLUMNS, row, format, console).await
        }
        AliasCommand::Remove { alias } => {
            service.alias_remove(alias).await?;
            confirm(format, console, &format!("Removed the alias {alias}."))
        }
    }
}

fn row(view: AliasView) -> [String; 3] {
    [view.alias, view.address, view.account]
}
