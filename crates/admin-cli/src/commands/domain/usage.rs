//! `facteur domain usage`.

use futures::{TryStreamExt, future};
use mailstore::domain::{DomainName, DomainUsage};
use mailstore::ports::{AccountPage, Administration};
use serde_json::json;

use crate::arguments::size::human;
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::write_fields;
use crate::output::{Format, json};

pub(super) async fn show(
    name: &DomainName,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let accounts = service.domain_accounts(name, AccountPage::default()).await;
    let accounts = accounts.map_err(|error| super::explain(error, name))?;
    let sum = accounts.try_fold(DomainUsage::default(), |sum, info| future::ok(sum.plus(&info.account)));
    let DomainUsage { accounts, usage } = sum.await?;
    Ok(match format {
        Format::Json => json::write_value(
            console.output,
            &json!({ "accounts": accounts, "storage_bytes": usage.storage_bytes, "messages": usage.messages }),
        ),
        Format::Table => write_fields(
            console.output,
            &[
                ("Accounts", accounts.to_string()),
                ("Storage", human(usage.storage_bytes)),
                ("Messages", usage.messages.to_string()),
            ],
        ),
    }?)
}
