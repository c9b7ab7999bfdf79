//! `facteur address`.

use clap::Subcommand;
use mailstore::address::Address;
use mailstore::links::HeldAddress;
use mailstore::ports::Administration;
use serde::Serialize;

use crate::arguments::addresses::parse_address;
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::write_fields;
use crate::output::{Format, json};

/// Subcommands of `address`.
#[derive(Clone, Debug, Subcommand)]
pub enum AddressCommand {
    /// Show the account or team address that has an address, as its own or as an alias
    Show {
        /// Mail address
        #[arg(value_parser = parse_address)]
        address: Address,
    },
}

/// Field names are the JSON keys.
#[derive(Serialize)]
struct HeldView {
    address: String,
    kind: &'static str,
    holder: Option<String>,
    id: Option<String>,
    removed: bool,
}

pub(crate) async fn run(
    command: &AddressCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let AddressCommand::Show { address } = command;
    let HeldAddress { address, is_alias, holder } = service.address_show(address).await?;
    let holder = holder.as_ref();
    let view = HeldView {
        address: address.to_string(),
        kind: match holder {
            _ if is_alias => "alias",
            Some(holder) if holder.is_team => "team",
            _ => "account",
        },
        holder: holder.map(|holder| holder.address.to_string()),
        id: holder.map(|holder| holder.id.to_string()),
        removed: holder.is_some_and(|holder| holder.is_removed),
    };
    if format == Format::Json {
        return Ok(json::write_value(console.output, &view)?);
    }
    let holder =
        format!("{}{}", view.holder.unwrap_or_default(), if view.removed { " (removed)" } else { "" });
    let fields = [
        ("Address", view.address),
        ("Kind", view.kind.to_owned()),
        ("Holder", holder),
        ("Id", view.id.unwrap_or_default()),
    ];
    Ok(write_fields(console.output, &fields)?)
}
