//! `facteur domain`.

mod hosting;
mod settings;
mod usage;

use clap::{Args, Subcommand};
use futures::TryStreamExt;
use mailstore::domain::{
    Domain, DomainChange, DomainError, DomainField, DomainName, DomainSettings, Hosting,
};
use mailstore::ports::Administration;
use mailstore::{Rejection, StoreError};
use serde::Serialize;

use crate::arguments::addresses::parse_domain;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column, write_fields};
use crate::output::{Format, confirm, json};
pub(crate) use hosting::report_hosted;
use settings::SettingArguments;

/// Subcommands of `domain`.
#[derive(Clone, Debug, Subcommand)]
pub enum DomainCommand {
    /// Create a domain ahead of its accounts, or an alias domain; `account add` also creates it
    Add {
        /// Domain name, e.g. example.org
        #[arg(value_parser = parse_new_domain)]
        domain: DomainName,
        #[command(flatten)]
        settings: SettingArguments,
    },
    /// List all domains
    List,
    /// Show a domain
    Show(DomainArgument),
    /// Add up what the accounts of a domain use, by reading each of them
    Usage(DomainArgument),
    /// Change a domain's settings; omitted ones are unchanged
    Set {
        #[command(flatten)]
        domain: DomainArgument,
        #[command(flatten)]
        settings: SettingArguments,
    },
    /// Suspend all accounts of a domain and refuse new ones; mail is still delivered
    Suspend(DomainArgument),
    /// Lift a domain's suspension; accounts that were suspended individually stay so
    Resume(DomainArgument),
    /// Remove a domain that has no accounts, team addresses or alias domains
    Remove {
        #[command(flatten)]
        domain: DomainArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// The domain that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct DomainArgument {
    /// Domain name
    #[arg(value_parser = parse_domain)]
    pub(crate) domain: DomainName,
}

const COLUMNS: [Column; 8] = [
    ("DOMAIN", Align::Left),
    ("STATE", Align::Left),
    ("ACCOUNTS", Align::Right),
    ("LIMIT", Align::Right),
    ("ASSIGNED", Align::Right),
    ("LIMIT", Align::Right),
    ("SHARING", Align::Left),
    ("ALIAS OF", Align::Left),
];

/// Field names are the JSON keys. A limit is `null` if there is none, and a default or the sharing policy if the site's applies.
#[derive(Debug, Serialize)]
struct DomainView {
    domain: String,
    state: &'static str,
    accounts: u64,
    accounts_limit: Option<u64>,
    unlimited_accounts: u64,
    /// Number of team addresses; omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    teams: Option<u64>,
    assigned_bytes: u64,
    assigned_bytes_limit: Option<u64>,
    default_storage_bytes: Option<u64>,
    default_messages: Option<u64>,
    default_mailboxes: Option<u64>,
    sharing: Option<&'static str>,
    alias_of: Option<String>,
    /// Whether MTAs deliver the domain's mail here.
    hosted: bool,
    /// Whether the state or the sharing policy has yet to reach some accounts.
    pending: bool,
    /// Only in `show`.
    #[serde(skip_serializing_if = "Option::is_none")]
    aliases: Option<Vec<String>>,
}

impl From<&Domain> for DomainView {
    fn from(domain: &Domain) -> Self {
        let settings = &domain.settings;
        Self {
            domain: domain.name.to_string(),
            state: if settings.is_suspended { "suspended" } else { "active" },
            accounts: domain.accounts,
            accounts_limit: settings.accounts_max,
            unlimited_accounts: domain.unlimited_accounts,
            teams: Some(domain.teams).filter(|teams| *teams > 0),
            assigned_bytes: u64::try_from(domain.assigned_bytes).unwrap_or(u64::MAX),
            assigned_bytes_limit: settings.assigned_bytes_max,
            default_storage_bytes: settings.default_limits.storage_bytes,
            default_messages: settings.default_limits.messages,
            default_mailboxes: settings.default_limits.mailboxes,
            sharing: settings.sharing.map(|policy| policy.as_str()),
            alias_of: settings.alias_of.as_ref().map(ToString::to_string),
            hosted: settings.hosting == Hosting::On,
            pending: domain.is_policy_pending,
            aliases: None,
        }
    }
}

pub(crate) async fn run(
    command: &DomainCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let sentence = match command {
        DomainCommand::List => {
            let domains = service.domain_list().await?;
            return list_all(domains.iter().map(DomainView::from), COLUMNS, row, format, console);
        }
        DomainCommand::Show(argument) => return show(&argument.domain, format, service, console).await,
        DomainCommand::Usage(argument) => {
            return usage::show(&argument.domain, format, service, console).await;
        }
        DomainCommand::Add { domain, settings } => {
            let change = settings.change_of(domain);
            check_target(&change, service).await?;
            service.domain_add(domain, change.settings).await.map_err(|error| explain(error, domain))?;
            format!("Added {domain}.")
        }
        DomainCommand::Set { domain, settings } => {
            let change = settings.change_of(&domain.domain);
            if change.fields.is_empty() {
                return Err(CliError::Explained {
                    message: "give at least one setting; see `facteur domain set --help`".to_owned(),
                    exit: crate::Exit::Usage,
                });
            }
            check_target(&change, service).await?;
            set(change, service).await?;
            warn_of_excess(&service.domain_show(&domain.domain).await?, console);
            format!("Changed {}.", domain.domain)
        }
        DomainCommand::Suspend(argument) => {
            set(suspension(&argument.domain, true), service).await?;
            format!("Suspended {} and its accounts.", argument.domain)
        }
        DomainCommand::Resume(argument) => {
            set(suspension(&argument.domain, false), service).await?;
            format!("Resumed {}.", argument.domain)
        }
        DomainCommand::Remove { domain, consent } => {
            let name = &domain.domain;
            let loss = format!(
                "The settings of {name} will be lost. If it is an alias domain, its mail will bounce."
            );
            consent.obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
            service.domain_remove(name).await.map_err(|error| explain(error, name))?;
            format!("Removed {name}.")
        }
    };
    confirm(format, console, &sentence)
}

fn suspension(name: &DomainName, is_suspended: bool) -> DomainChange {
    DomainChange {
        name: name.clone(),
        settings: DomainSettings { is_suspended, ..DomainSettings::default() },
        fields: vec![DomainField::Suspended],
    }
}

/// Checks the target of an alias domain first, so that an error names the right domain.
async fn check_target(change: &DomainChange, service: &dyn Administration) -> Result<(), CliError> {
    let Some(target) = &change.settings.alias_of else {
        return Ok(());
    };
    match service.domain_show(target).await.map_err(|error| explain(error, target))?.settings.alias_of {
        Some(_) => Err(explain(DomainError::IsAlias.into(), target)),
        None if *target == change.name => Err(CliError::Explained {
            message: format!("{target} cannot be an alias of itself"),
            exit: crate::Exit::Usage,
        }),
        None => Ok(()),
    }
}

/// Changes a domain, and waits until the change has reached its accounts.
async fn set(change: DomainChange, service: &dyn Administration) -> Result<(), CliError> {
    let name = change.name.clone();
    let steps = service.domain_set(change).await.map_err(|error| explain(error, &name))?;
    let applied = steps.try_for_each(|_| std::future::ready(Ok(()))).await;
    applied.map_err(CliError::from).map_err(|error| CliError::Explained {
        message: format!(
            "{name} is changed, but some of its accounts are not yet: {}; repeat the command",
            error.line()
        ),
        exit: error.exit(),
    })
}

/// Warns of limits that the existing accounts already exceed. They only refuse growth.
fn warn_of_excess(domain: &Domain, console: &mut Console<'_>) {
    let name = &domain.name;
    let settings = &domain.settings;
    let mut warnings = Vec::new();
    if settings.accounts_max.is_some_and(|max| domain.accounts > max) {
        warnings.push(format!("{name} has more accounts than its limit allows; they are kept"));
    }
    if settings.assigned_bytes_max.is_some_and(|max| domain.assigned_bytes > u128::from(max)) {
        warnings.push(format!("{name} has assigned more storage than its limit allows; the quotas are kept"));
    }
    if settings.assigned_bytes_max.is_some() && domain.unlimited_accounts > 0 {
        warnings.push(format!(
            "the storage limit of {name} does not cover its accounts without a quota; use `facteur quota set`"
        ));
    }
    let limits_accounts = settings.accounts_max.is_some() || settings.assigned_bytes_max.is_some();
    if settings.alias_of.is_some() && limits_accounts {
        warnings.push(format!("{name} is an alias domain, so its limits have no effect"));
    }
    for warning in warnings {
        // A failure to print a warning does not fail the command.
        let _ = writeln!(console.errors, "facteur: warning: {warning}");
    }
}

/// Adds the domain and the remedy to its rejection.
pub(crate) fn explain(error: StoreError, name: &DomainName) -> CliError {
    match error {
        StoreError::Rejected(Rejection::Domain(cause)) => CliError::Explained {
            message: format!("{name}: {cause}; {}", remedy(cause, name)),
            exit: CliError::from(error).exit(),
        },
        error => error.into(),
    }
}

pub(crate) fn remedy(error: DomainError, name: &DomainName) -> String {
    match error {
        DomainError::Missing => "see `facteur domain list`".to_owned(),
        DomainError::Exists => format!("use `facteur domain set {name}`"),
        DomainError::InUse => {
            format!("see `facteur domain show {name}` and `facteur account list --domain {name}`")
        }
        DomainError::Suspended => format!("run `facteur domain resume {name}`"),
        DomainError::IsAlias | DomainError::TooManyAccounts => format!("see `facteur domain show {name}`"),
        DomainError::ForeignAliases => format!(
            "see `facteur alias list --domain {name}`, and remove them, or keep them with `facteur domain set {name} --hosted yes`"
        ),
        DomainError::TooMuchAssigned => {
            format!(
                "each account needs a storage quota that fits, and gets no default if another limit is given; see `facteur domain show {name}`"
            )
        }
    }
}

fn row(view: DomainView) -> [String; 8] {
    let none = || "none".to_owned();
    [
        view.domain,
        format!(
            "{}{}{}",
            view.state,
            if view.pending { " (pending)" } else { "" },
            if view.hosted { "" } else { ", not hosted" }
        ),
        view.accounts.to_string(),
        view.accounts_limit.map_or_else(none, |limit| limit.to_string()),
        if view.unlimited_accounts > 0 { "unlimited".to_owned() } else { human(view.assigned_bytes) },
        view.assigned_bytes_limit.map_or_else(none, human),
        view.sharing.unwrap_or("site").to_owned(),
        view.alias_of.unwrap_or_default(),
    ]
}

async fn show(
    name: &DomainName,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut view = DomainView::from(&service.domain_show(name).await.map_err(|error| explain(error, name))?);
    let aliases = service
        .domain_list()
        .await?
        .into_iter()
        .filter(|other| other.settings.alias_of.as_ref() == Some(name));
    view.aliases = Some(aliases.map(|alias| alias.name.to_string()).collect());
    if format == Format::Json {
        return Ok(json::write_value(console.output, &view)?);
    }
    let none = || "none".to_owned();
    let site = || "site".to_owned();
    let number = |number: u64| number.to_string();
    let mut fields = vec![
        ("Domain", view.domain),
        ("State", format!("{}{}", view.state, if view.hosted { "" } else { ", not hosted" })),
        ("Accounts", format!("{} (limit {})", view.accounts, view.accounts_limit.map_or_else(none, number))),
        (
            "Assigned",
            format!(
                "{} (limit {})",
                human(view.assigned_bytes),
                view.assigned_bytes_limit.map_or_else(none, human)
            ),
        ),
        ("Without quota", view.unlimited_accounts.to_string()),
        ("Default storage", view.default_storage_bytes.map_or_else(site, human)),
        ("Default messages", view.default_messages.map_or_else(site, number)),
        ("Default mailboxes", view.default_mailboxes.map_or_else(site, number)),
        ("Sharing", view.sharing.map_or_else(site, str::to_owned)),
    ];
    fields.extend(view.teams.map(|teams| ("Team addresses", number(teams))));
    fields.extend(view.alias_of.map(|target| ("Alias of", target)));
    fields.extend(
        view.aliases.filter(|aliases| !aliases.is_empty()).map(|aliases| ("Aliases", aliases.join(", "))),
    );
    if view.pending {
        fields.push(("Pending", "state or sharing has yet to reach some accounts".to_owned()));
    }
    Ok(write_fields(console.output, &fields)?)
}

fn parse_new_domain(text: &str) -> Result<DomainName, &'static str> {
    DomainName::for_new_domain(text).ok_or("expected a domain name such as example.org")
}
