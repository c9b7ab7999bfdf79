//! `facteur mail`.

use admin_access::reports::Removal;
use clap::{ArgGroup, Args, Subcommand};
use futures::TryStreamExt;
use mailstore::StoreError;
use mailstore::domain::DomainName;
use mailstore::plural::counted;
use mailstore::ports::{AccountPage, AccountScope, AccountSelector, Administration, BoxStream};
use mailstore::support::{MailSelection, RemovalRequest, RemovalStep};
use serde_json::json;

use super::invalid;
use crate::arguments::addresses::{parse_account, parse_domain};
use crate::arguments::point_in_time::parse_millis;
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::status_line::StatusLine;
use crate::output::{Format, json};

/// Subcommands of `mail`.
#[derive(Clone, Debug, Subcommand)]
pub enum MailCommand {
    /// Count the messages that match all conditions; with --expect, remove them
    ///
    /// They become deleted mail, which `mail undo` restores. Several accounts need --since with a Message-ID, sender or subject,
    /// --before with \Junk, \Trash or --marked-deleted, or --duplicates. After an interruption, repeat the command with the same --id.
    Remove(Box<RemoveArguments>),
    /// Restore the messages of a removal, in all accounts unless one account or domain is given
    Undo {
        /// ID of the removal
        id: String,
        #[command(flatten)]
        scope: ScopeArguments,
    },
}

/// The accounts to walk.
#[derive(Clone, Debug, Args)]
#[group(multiple = false)]
pub struct ScopeArguments {
    /// Only in this account
    #[arg(long, value_parser = parse_account)]
    account: Option<AccountSelector>,
    /// Only in the accounts of this domain
    #[arg(long, value_parser = parse_domain)]
    domain: Option<DomainName>,
    /// In all accounts
    #[arg(long)]
    all: bool,
}

/// Arguments of `mail remove`.
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("accounts").args(["account", "domain", "all"]).required(true))]
pub struct RemoveArguments {
    #[command(flatten)]
    scope: ScopeArguments,
    /// Only mail with this whole Message-ID
    #[arg(long, value_name = "ID")]
    message_id: Option<String>,
    /// Only mail whose sender name or address contains this text
    #[arg(long, value_name = "TEXT")]
    from: Option<String>,
    /// Only mail whose subject contains this text
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,
    /// Only mail that arrived since this time: a timestamp such as 2026-08-01T09:00:00+02:00, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    since: Option<u64>,
    /// Only mail that arrived before this time; same format as --since
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    before: Option<u64>,
    /// Only mail in this mailbox: a name, or a special use such as '\Junk'
    #[arg(long, value_name = "NAME")]
    mailbox: Option<String>,
    /// Only mail with the \Deleted flag
    #[arg(long)]
    marked_deleted: bool,
    /// Only mail whose mailbox has an older message with the same content, which gets its flags
    #[arg(long)]
    duplicates: bool,
    /// Lose the oldest deleted mail of the account if there is no room; a count says how much
    #[arg(long, conflicts_with_all = ["domain", "all"])]
    evict: bool,
    /// Remove the messages, unless there are more than this many
    #[arg(long, value_name = "COUNT")]
    expect: Option<u64>,
    /// Name of the removal, such as a case number (default: a new one, which is printed)
    #[arg(long, requires = "expect")]
    id: Option<String>,
}

impl MailCommand {
    pub(crate) fn account(&self) -> Option<&AccountSelector> {
        match self {
            Self::Remove(arguments) => arguments.scope.account.as_ref(),
            Self::Undo { scope, .. } => scope.account.as_ref(),
        }
    }
}

impl ScopeArguments {
    fn scope(&self) -> AccountScope {
        let domain = self.domain.clone().map(|name| AccountScope::Domain(name, AccountPage::default()));
        self.account.clone().map(AccountScope::Account).or(domain).unwrap_or(AccountScope::Site)
    }
}

pub(crate) async fn run(
    command: &MailCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        MailCommand::Remove(arguments) => {
            remove(RemoveArguments::clone(arguments), format, service, console).await
        }
        MailCommand::Undo { id, scope } => {
            let steps = service.mail_undo(&scope.scope(), id.clone()).await?;
            let totals = follow(steps, false, console).await?;
            report(&totals, Some(id), &format!("Restored {}.", amount(&totals)), format, console)?;
            match (totals.messages, totals.gone) {
                (0, 0) if totals.withheld == 0 => Err(invalid(format!(
                    "the removal {id} has no mail here: it is undone already, has expired, or has another ID"
                ))),
                (_, 0) => Ok(()),
                (_, gone) => Err(invalid(format!(
                    "not restored: {} that had expired, been evicted by newer deleted mail, or been restored otherwise",
                    counted(gone, "message")
                ))),
            }
        }
    }
}

async fn remove(
    arguments: RemoveArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let selection = MailSelection {
        message_id: arguments.message_id,
        sender: arguments.from,
        subject: arguments.subject,
        since: arguments.since,
        before: arguments.before,
        mailbox: arguments.mailbox,
        is_marked_deleted: arguments.marked_deleted,
        is_duplicate: arguments.duplicates,
        ..MailSelection::default()
    };
    let id = arguments.id.unwrap_or_else(|| format!("r{:08x}", u32::from_be_bytes(host::random())));
    let request = RemovalRequest {
        selection: Some(selection),
        expected: arguments.expect,
        may_evict: arguments.evict,
        id: id.clone(),
    };
    let steps = service.mail_remove(&arguments.scope.scope(), request).await?;
    if arguments.expect.is_none() {
        let totals = follow(steps, true, console).await?;
        if format == Format::Table {
            preview(&totals, console)?;
        }
        let advice = match totals.messages {
            0 if totals.withheld == 0 => String::new(),
            found => format!(" Nothing was removed; to do that, add --expect {found}."),
        };
        return report(&totals, None, &format!("Found {}.{advice}", amount(&totals)), format, console);
    }
    writeln!(console.errors, "This removal has the ID {id}.")?;
    let totals = follow(steps, false, console).await?;
    let sentence = match totals.messages {
        0 if totals.withheld == 0 => "Nothing was removed.".to_owned(),
        _ => format!("Removed {}. `facteur mail undo {id}` reverses that.", amount(&totals)),
    };
    report(&totals, Some(&id), &sentence, format, console)
}

/// Shows the progress of all walks, and returns the totals of the last: that which counts, or that which changes.
async fn follow(
    mut steps: BoxStream<Result<RemovalStep, StoreError>>,
    is_count: bool,
    console: &mut Console<'_>,
) -> Result<Removal, CliError> {
    let mut line = StatusLine::begin(console);
    let mut earlier = Removal::default();
    let mut last = Removal::default();
    while let Some(step) = steps.try_next().await? {
        let is_last = step.is_count == is_count;
        let label = if step.is_count { "counted" } else { "done" };
        if let Some(failure) = &step.failure
            && is_last
        {
            let account = if step.address.is_empty() { "some accounts" } else { &step.address };
            writeln!(console.errors, "{account}: {failure}")?;
        }
        let totals = if is_last { &mut last } else { &mut earlier };
        totals.add(step);
        line.show(format!("{label}: {}", amount(totals)), console)?;
    }
    Ok(last)
}

/// Shows what a removal would take. Scripts read the totals from the standard output, so this goes beside it.
fn preview(totals: &Removal, console: &mut Console<'_>) -> Result<(), CliError> {
    for found in &totals.matches {
        let line = format!("{:>6}  {}  {}  {}", found.messages, found.mailbox, found.sender, found.subject);
        writeln!(console.errors, "{}", line.trim_end().replace(char::is_control, " "))?;
    }
    let evicted = match (totals.evicted_bytes, totals.evicted_messages) {
        (0, 0) => return Ok(()),
        (0, messages) => counted(messages, "message"),
        (bytes, _) => human(bytes),
    };
    Ok(writeln!(
        console.errors,
        "At least {evicted} of the oldest deleted mail could no longer be restored."
    )?)
}

fn amount(totals: &Removal) -> String {
    let withheld = match totals.withheld {
        0 => String::new(),
        count => format!(", and {count} among the deleted mail"),
    };
    format!(
        "{} in {} of {}{withheld}",
        counted(totals.messages, "message"),
        totals.accounts,
        counted(totals.searched, "account")
    )
}

fn report(
    totals: &Removal,
    id: Option<&str>,
    sentence: &str,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut value = json!(totals);
    value["id"] = id.into();
    match format {
        Format::Table => writeln!(console.output, "{sentence}")?,
        Format::Json => json::write_value(console.output, &value)?,
    }
    match totals.failed {
        0 => Ok(()),
        failed => Err(CliError::Explained {
            message: format!(
                "the work is not complete; see the {} above, and repeat the command",
                counted(failed, "failure")
            ),
            exit: Exit::TemporaryFailure,
        }),
    }
}
