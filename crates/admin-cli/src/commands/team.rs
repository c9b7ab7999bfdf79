//! `facteur team`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use futures::TryStreamExt;
use mailstore::account::{Account, AccountState};
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingError, TargetChange, Targets};
use mailstore::outgoing::QueueFilter;
use mailstore::plural::counted;
use mailstore::ports::{AccountPage, AccountSelector, Administration};
use mailstore::query::AccountInfo;
use mailstore::target::TargetList;
use mailstore::{Rejection, StoreError};
use serde::Serialize;

use super::{domain, invalid, named, read_text};
use crate::arguments::addresses::{parse_account, parse_domain, parse_new_address, parse_target};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list;
use crate::output::table::{Align, Column, write_fields};
use crate::output::views::AccountView;
use crate::output::{Format, confirm, json};

/// Subcommands of `team`.
#[derive(Clone, Debug, Subcommand)]
pub enum TeamCommand {
    /// Create an address that passes its mail on, and has neither a mailbox nor a login
    Add {
        /// The new address
        #[arg(value_parser = parse_new_address)]
        address: Address,
        #[command(flatten)]
        targets: TargetArguments,
    },
    /// List the team addresses of a domain
    List {
        /// Domain name
        #[arg(long, value_parser = parse_domain)]
        domain: DomainName,
    },
    /// Show a team address and its targets
    Show(TeamArgument),
    /// Replace all targets
    Set(ChangeArguments),
    /// Add targets
    Include(ChangeArguments),
    /// Remove targets
    Exclude(ChangeArguments),
    /// Turn a team address into an account, in whose folders its targets work as members
    ///
    /// It keeps its ID and its aliases. Targets that are not accounts of its domain become its forward. There is no way back.
    Convert {
        #[command(flatten)]
        team: TeamArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Remove a team address; mail that it has accepted is still passed on
    Remove {
        #[command(flatten)]
        team: TeamArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// The team address that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct TeamArgument {
    /// Team address or ID
    #[arg(value_parser = parse_account)]
    team: AccountSelector,
}

/// A list of targets.
#[derive(Clone, Debug, Args)]
pub struct TargetArguments {
    /// Local or external mail addresses
    #[arg(value_name = "TARGET", value_delimiter = ',', value_parser = parse_target, required_unless_present = "file")]
    targets: Vec<Address>,
    /// Read targets from this file, one on each line, or from standard input for -
    #[arg(long)]
    file: Option<PathBuf>,
}

/// A change of the targets of a team address.
#[derive(Clone, Debug, Args)]
pub struct ChangeArguments {
    #[command(flatten)]
    team: TeamArgument,
    #[command(flatten)]
    targets: TargetArguments,
}

const COLUMNS: [Column; 4] =
    [("ADDRESS", Align::Left), ("STATE", Align::Left), ("TARGETS", Align::Right), ("ID", Align::Left)];

/// Field names are the JSON keys.
#[derive(Serialize)]
struct TeamView {
    id: String,
    address: String,
    state: &'static str,
    from_source: bool,
    targets: Vec<String>,
    /// The entries of `targets` that do not exist yet.
    pending: Vec<String>,
    /// Targets that are skipped, and not in `targets`.
    inactive: Vec<String>,
    /// Messages that could neither be passed on nor returned.
    kept_messages: u64,
}

impl From<&AccountInfo> for TeamView {
    fn from(info: &AccountInfo) -> Self {
        let account = AccountView::from(info);
        let TargetList { targets, pending, inactive } = TargetList::from(&info.forwarding.forward.targets);
        Self {
            id: account.id,
            address: account.address,
            state: match info.account.state {
                AccountState::Active => "active",
                AccountState::Suspended => "suspended",
                AccountState::Removed { .. } => "removed",
            },
            from_source: account.from_source,
            targets,
            pending,
            inactive,
            kept_messages: info.account.usage.messages,
        }
    }
}

pub(crate) async fn run(
    command: &TeamCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let sentence = match command {
        TeamCommand::Add { address, targets } => {
            let targets = targets.read(console)?;
            let unhosted = admin_access::UnhostedDomains::of(&[address], service).await;
            let team = AccountSelector::Id(service.team_add(address.clone(), targets).await?);
            domain::report_hosted(unhosted, service, console).await;
            format!("Added the team address {address}.{}", pending_note(&team, service).await)
        }
        TeamCommand::List { domain } => {
            let teams = service.domain_teams(domain, AccountPage::default()).await;
            let teams = teams.map_err(|error| domain::explain(error, domain))?;
            return list(teams, |info| vec![TeamView::from(info)], COLUMNS, row, format, console).await;
        }
        TeamCommand::Show(argument) => {
            return show(TeamView::from(&team(&argument.team, service).await?), format, console);
        }
        TeamCommand::Set(arguments) | TeamCommand::Include(arguments) | TeamCommand::Exclude(arguments) => {
            let selector = &arguments.team.team;
            let given = arguments.targets.read(console)?;
            let info = team(selector, service).await?;
            let change = match command {
                TeamCommand::Exclude(_) => {
                    check_are_targets(&info, &given, service).await?;
                    TargetChange { removed: given, ..TargetChange::default() }
                }
                _ => TargetChange {
                    replaces: matches!(command, TeamCommand::Set(_)),
                    added: given,
                    removed: Targets::new(),
                },
            };
            service.team_change(selector, change).await?;
            format!("Changed the targets of {}.{}", named(selector), pending_note(selector, service).await)
        }
        TeamCommand::Convert { team, consent } => convert(&team.team, *consent, service, console).await?,
        TeamCommand::Remove { team: argument, consent } => {
            let name = named(&argument.team);
            let info = team(&argument.team, service).await?;
            consent.obtain(
                console.prompt,
                &format!("{name} will stop accepting mail, and its targets will be lost."),
                Answer::Given(&name),
            )?;
            remove(&info, service).await?
        }
    };
    confirm(format, console, &sentence)
}

/// Converts a team address, and says who gets its mail from now on.
async fn convert(
    selector: &AccountSelector,
    consent: ConsentArguments,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<String, CliError> {
    let name = named(selector);
    let account = AccountSelector::Id(team(selector, service).await?.account.id);
    consent.obtain(
        console.prompt,
        &format!("{name} will keep its mail, and its members will get no copies of their own. This cannot be undone."),
        Answer::Open(&name),
    )?;
    service.team_convert(&account).await?;
    let members = counted(service.member_list(&account).await?.len(), "member");
    let forward = service.account_show(&account).await?.forwarding.forward;
    let targets = TargetList::from(&forward.targets).targets;
    let note = if targets.is_empty() {
        String::new()
    } else {
        format!(" It forwards its mail to {}.", targets.join(", "))
    };
    Ok(format!("Converted {name} into an account with {members}.{note}"))
}

/// Fails unless each address is a target of the team, or belongs to the account of one.
async fn check_are_targets(
    team: &AccountInfo,
    given: &Targets,
    service: &dyn Administration,
) -> Result<(), CliError> {
    let known: Targets =
        team.forwarding.forward.targets.iter().map(|target| target.address.clone()).collect();
    for other in given.difference(&known) {
        let is_known =
            |owner: AccountInfo| known.contains(&owner.account.address) || !known.is_disjoint(&owner.aliases);
        if !service.address_owner(other).await.is_ok_and(is_known) {
            return Err(invalid(format!("{other} is not a target of {}", team.account.address)));
        }
    }
    Ok(())
}

/// Names the targets of an account that get no mail, since they may be mistakes.
pub(super) async fn pending_note(account: &AccountSelector, service: &dyn Administration) -> String {
    let Ok(info) = service.account_show(account).await else {
        return String::new();
    };
    let list = TargetList::from(&info.forwarding.forward.targets);
    let note = |cause, targets: Vec<String>| {
        if targets.is_empty() { String::new() } else { format!(" {cause}: {}.", targets.join(", ")) }
    };
    note("Pending, because nobody has the address", list.pending)
        + &note("Inactive, and skipped", list.inactive)
}

/// Returns the targets for a table, each with its state.
pub(super) fn described(list: TargetList) -> impl Iterator<Item = String> {
    let listed = list.targets.into_iter().map(move |target| {
        if list.pending.contains(&target) { format!("{target} (pending)") } else { target }
    });
    listed.chain(list.inactive.into_iter().map(|target| format!("{target} (inactive)")))
}

/// Removes a team address, and says what is left of it.
async fn remove(team: &AccountInfo, service: &dyn Administration) -> Result<String, CliError> {
    let Account { id, address, .. } = &team.account;
    let selector = AccountSelector::Id(*id);
    let has_queue =
        service.queue_list(Some(&selector), QueueFilter::default()).await?.try_next().await?.is_some();
    service.team_remove(&selector).await?;
    let notes = [
        (
            team.account.usage.messages > 0 || team.account.state == AccountState::Suspended,
            format!(
                " It keeps its address and its mail for the retention period; `facteur account restore {id}` brings it back."
            ),
        ),
        (has_queue, format!(" It has queued mail; see `facteur queue list {id}`.")),
        (
            team.is_from_source,
            " It returns with the next message if its users still share the alias.".to_owned(),
        ),
    ];
    let notes: String = notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect();
    Ok(format!("Removed the team address {address}.{notes}"))
}

async fn team(selector: &AccountSelector, service: &dyn Administration) -> Result<AccountInfo, CliError> {
    match service.account_show(selector).await {
        Ok(info) if info.account.is_team() => Ok(info),
        Ok(_) => Err(StoreError::from(ForwardingError::NotTeam).into()),
        Err(error @ StoreError::Rejected(Rejection::NoSuchAccount)) => Err(CliError::Explained {
            message: format!("no such team address: {}; see `facteur team list`", named(selector)),
            exit: CliError::from(error).exit(),
        }),
        Err(error) => Err(error.into()),
    }
}

impl TargetArguments {
    fn read(&self, console: &mut Console<'_>) -> Result<Targets, CliError> {
        let mut targets: Targets = self.targets.iter().cloned().collect();
        let Some(file) = &self.file else {
            return Ok(targets);
        };
        for (index, line) in read_text(file, host::bounded_file::LIST_BYTES_MAX, console)?
            .lines()
            .enumerate()
            .filter(|(_, line)| !line.trim_start().starts_with('#'))
        {
            for text in line
                .split([',', ';', '\t'])
                .map(|text| text.trim().trim_matches('"'))
                .filter(|text| !text.is_empty())
            {
                let target = parse_target(text)
                    .map_err(|cause| invalid(format!("{}, line {}: {cause}", file.display(), index + 1)));
                targets.insert(target?);
            }
        }
        if targets.is_empty() {
            Err(invalid(format!("{} has no targets", file.display())))
        } else {
            Ok(targets)
        }
    }
}

fn row(view: TeamView) -> [String; 4] {
    [view.address, view.state.to_owned(), view.targets.len().to_string(), view.id]
}

fn show(view: TeamView, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, &view)?);
    }
    let mut fields = vec![("Address", view.address), ("Id", view.id), ("State", view.state.to_owned())];
    if view.from_source {
        fields.push(("Source", "an identity source determines the targets".to_owned()));
    }
    if view.kept_messages > 0 {
        let kept = format!("{} (undeliverable messages, and the reports about them)", view.kept_messages);
        fields.push(("Kept", kept));
    }
    let TeamView { targets, pending, inactive, .. } = view;
    fields.extend(described(TargetList { targets, pending, inactive }).map(|target| ("Target", target)));
    Ok(write_fields(console.output, &fields)?)
}
