//! `facteur member`, and `facteur account convert`.

use clap::{Args, Subcommand};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::members::MemberEntry;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration};
use serde::Serialize;

use super::{named, support};
use crate::arguments::addresses::{AccountArgument, parse_member};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column};
use crate::output::{Format, confirm};

/// Subcommands of `member`.
#[derive(Clone, Debug, Subcommand)]
pub enum MemberCommand {
    /// Let users read and change all mail of an account, also its past mail, and send as it
    Add(MemberArguments),
    /// Remove members; they lose the account's mail, and can no longer send as it
    Remove(MemberArguments),
    /// List the members of an account
    List(AccountArgument),
}

/// Some members of an account.
#[derive(Clone, Debug, Args)]
pub struct MemberArguments {
    #[command(flatten)]
    account: AccountArgument,
    /// Addresses of other accounts in the same domain
    #[arg(value_name = "MEMBER", value_delimiter = ',', value_parser = parse_member, required = true)]
    members: Vec<Address>,
}

const COLUMNS: [Column; 3] = [("ADDRESS", Align::Left), ("STATE", Align::Left), ("ID", Align::Left)];

/// Field names are the JSON keys.
#[derive(Serialize)]
struct MemberView {
    id: String,
    address: String,
    state: &'static str,
}

impl MemberCommand {
    pub(crate) fn account(&self) -> &AccountArgument {
        match self {
            Self::Add(arguments) | Self::Remove(arguments) => &arguments.account,
            Self::List(account) => account,
        }
    }
}

pub(crate) async fn run(
    command: &MemberCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &command.account().account;
    match command {
        MemberCommand::List(_) => {
            let views = service.member_list(account).await?.into_iter().map(view);
            return list_all(views, COLUMNS, row, format, console);
        }
        MemberCommand::Add(arguments) => {
            service.member_change(account, arguments.members.clone(), Vec::new()).await?;
        }
        MemberCommand::Remove(arguments) => remove(account, &arguments.members, service, console).await?,
    }
    confirm(format, console, &format!("Changed the members of {}.", named(account)))
}

/// Removes members, and names those whom the account's forward still reaches, as it may after the conversion of a team address.
async fn remove(
    account: &AccountSelector,
    members: &[Address],
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let targets = service.account_show(account).await?.forwarding.forward.targets;
    service.member_change(account, Vec::new(), members.to_vec()).await?;
    let name = named(account);
    for target in &targets {
        if members.contains(&target.address) && !target.binding.is_inactive() {
            // A failure to print a warning does not fail the command.
            let _ = writeln!(
                console.errors,
                "facteur: warning: {} still gets new mail through the forward of {name}; see `facteur forward show {name}`",
                target.address
            );
        }
    }
    Ok(())
}

/// Converts a user's account, and says what has ended.
pub(super) async fn convert(
    account: &AccountSelector,
    members: &[Address],
    consent: ConsentArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = named(account);
    let before = service.account_show(account).await?.account;
    consent.obtain(
        console.prompt,
        &format!("{name} will lose its login, its forward, scripts and grants, and its members will get all its mail."),
        Answer::Open(&name),
    )?;
    let account = AccountSelector::Id(before.id);
    let mut ended = service.account_convert(&account, members.to_vec()).await?;
    // It does nothing for a shared account.
    ended.recipients_per_hour = None;
    if format == Format::Table {
        let members = counted(service.member_list(&account).await?.len(), "member");
        let rest = if ended.items.is_empty() { "" } else { " The following is disabled." };
        writeln!(console.output, "Converted {name} into a shared account with {members}.{rest}")?;
    }
    if format == Format::Json || !ended.items.is_empty() {
        support::print(ended.into(), format, console)?;
    }
    if before.state == AccountState::Suspended {
        writeln!(
            console.errors,
            "warning: {name} is suspended, so its members can only read; run `facteur account resume {name}`"
        )?;
    }
    Ok(())
}

fn view(entry: MemberEntry) -> MemberView {
    MemberView {
        id: entry.account.to_string(),
        address: entry.address.to_string(),
        state: entry.state.as_str(),
    }
}

fn row(view: MemberView) -> [String; 3] {
    [view.address, view.state.to_owned(), view.id]
}
