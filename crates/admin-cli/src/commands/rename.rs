//! `facteur account rename`.

use clap::Args;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::ports::{AccountSelector, AclEntry, Administration};
use mailstore::query::AccountInfo;
use mailstore::rights::Rights;

use super::domain::report_hosted;
use super::named;
use crate::arguments::addresses::{AccountArgument, parse_new_address};
use crate::console::Console;
use crate::error::CliError;
use crate::output::views::AccountView;
use crate::output::{Format, confirm};

#[derive(Clone, Debug, Args)]
pub struct RenameArguments {
    #[command(flatten)]
    pub account: AccountArgument,
    /// New login address
    #[arg(value_parser = parse_new_address)]
    pub address: Address,
    /// In another domain, keep the aliases outside it and the grants to `anyone` and to domains
    #[arg(long)]
    pub keep_aliases: bool,
}

pub(super) async fn run(
    arguments: &RenameArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &arguments.account.account;
    let address = &arguments.address;
    // The rename reports any error itself.
    let before = service.account_show(account).await.ok();
    let unhosted = admin_access::UnhostedDomains::of(&[address], service).await;
    service.account_rename(account, address.clone(), arguments.keep_aliases).await?;
    report_hosted(unhosted, service, console).await;
    let mut warnings = Vec::new();
    if let Some(before) = before.filter(|before| before.account.address != *address) {
        let former = &before.account.address;
        if DomainName::of(former) != DomainName::of(address) {
            warnings = effects_of_new_domain(&before, address, service).await;
        }
        if before.is_from_source {
            warnings.push(format!(
                "if the identity source still has {former} for this user, change it there; until then they cannot log in \
                 to this account"
            ));
        }
    }
    for warning in warnings {
        // A failure to print a warning does not fail the command.
        let _ = writeln!(console.errors, "facteur: warning: {warning}");
    }
    confirm(format, console, &format!("Renamed {} to {address}.", named(account)))
}

/// Describes who gains access because the account has moved to another domain.
async fn effects_of_new_domain(
    before: &AccountInfo,
    address: &Address,
    service: &dyn Administration,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if AccountView::from(before).suspended_by_domain {
        warnings.push(format!("the suspension of its old domain no longer applies to {address}"));
    }
    let old_domain = DomainName::of(&before.account.address);
    let aliases = before.aliases.iter().filter(|alias| DomainName::of(alias) == old_domain);
    warnings.extend(aliases.map(|alias| format!("it still receives the mail for {alias}")));
    // The rename has succeeded, so a failure here must not fail the command.
    let entries = service.acl_list(&AccountSelector::Id(before.account.id)).await;
    let grants = |entry: &AclEntry| !entry.is_blocked && entry.rights != Rights::NONE;
    if entries.is_ok_and(|entries| entries.iter().any(grants)) {
        warnings.push(format!(
            "its grants, including those to `anyone`, now apply within the borders of the new domain; check \
             `facteur acl list {address}`"
        ));
    }
    warnings
}
