//! `facteur backup`.

pub(super) mod catch_up;
mod claim;
pub(super) mod error;
pub(crate) mod health;
pub(super) mod source;

use clap::{Args, Subcommand};
use futures::StreamExt;
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::{
    BackedUpAccount, BackedUpMessage, BackupFault, BackupList, BackupProgress, BackupQuery, Backups,
    ClusterBackups, GroupBackups, VerifyStep,
};
use mailstore::time::Timestamp;
use mailstore::{ClusterId, StoreError};
use serde_json::{Value, json};

use crate::arguments::CommonArguments;
use crate::arguments::addresses::{AccountArgument, parse_account};
use crate::arguments::consent::ConsentArguments;
use crate::arguments::size::human;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::status_line::StatusLine;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::views::time;
use crate::output::{Format, cell, json};
use error::backup_error;
use source::{ClusterArgument, GroupsArgument, PointInTimeArgument};

/// Arguments of `backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    /// Address or ID of the account to back up (default: all accounts)
    #[arg(value_parser = parse_account)]
    pub(crate) account: Option<AccountSelector>,
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
}

/// Subcommands of `backup`.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// List the restore points of all accounts or of one account
    List {
        /// Account address or ID
        #[arg(value_parser = parse_account)]
        account: Option<AccountSelector>,
        #[command(flatten)]
        cluster: ClusterArgument,
    },
    /// Show an account's contents in a backup
    Show(ShowArguments),
    /// Verify that every account can be restored to every point that `backup list` shows
    Verify {
        #[command(flatten)]
        cluster: ClusterArgument,
        #[command(flatten)]
        groups: GroupsArgument,
    },
    /// Follow the merge of the changes that only the backup has, and list its conflicts
    CatchUp(catch_up::CatchUpArguments),
    /// Make this cluster the writer of its backup and bucket, in place of a copy of it
    Claim {
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// Arguments of `backup show`.
#[derive(Clone, Debug, Args)]
pub struct ShowArguments {
    #[command(flatten)]
    account: AccountArgument,
    #[command(flatten)]
    point_in_time: PointInTimeArgument,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgument,
    /// List the messages of this mailbox
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
}

impl ShowArguments {
    /// Converts the arguments to a query.
    pub(crate) fn query(&self) -> BackupQuery {
        BackupQuery {
            from: self.cluster.from,
            account: self.account.account.clone(),
            at: self.point_in_time.at,
            mailbox: self.mailbox.clone(),
        }
    }
}

const GROUP_COLUMNS: [Column; 7] = [
    ("GROUP", Align::Right),
    ("RESTORABLE FROM", Align::Left),
    ("UNTIL", Align::Left),
    ("OTHER POINTS", Align::Right),
    ("ACCOUNTS", Align::Right),
    ("MESSAGES", Align::Right),
    ("SIZE", Align::Right),
];
const CLUSTER_COLUMNS: [Column; 2] = [("OTHER CLUSTER", Align::Left), ("LAST SAVED", Align::Left)];
const TIME_COLUMNS: [Column; 2] = [("SINCE", Align::Left), ("UNTIL", Align::Left)];
const MAILBOX_COLUMNS: [Column; 3] =
    [("MESSAGES", Align::Right), ("SIZE", Align::Right), ("NAME", Align::Left)];
const MESSAGE_COLUMNS: [Column; 5] = [
    ("UID", Align::Right),
    ("DATE", Align::Left),
    ("SIZE", Align::Right),
    ("FROM", Align::Left),
    ("SUBJECT", Align::Left),
];

pub(crate) async fn run(
    arguments: &BackupArguments,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.backups;
    let format = arguments.common.output;
    match &arguments.command {
        None => {
            let saved = save(arguments.account.as_ref(), service, console).await?;
            print_saved(&saved, format, console)
        }
        Some(BackupCommand::List { account, cluster }) => {
            let account = account.as_ref().or(arguments.account.as_ref());
            let list = service
                .backup_list(cluster.from, account)
                .await
                .map_err(|error| backup_error(error, account, None))?;
            match (format, account) {
                (Format::Json, _) => Ok(json::write_value(console.output, &list_value(&list))?),
                (Format::Table, None) => {
                    list_groups(&list.groups, console)?;
                    list_clusters(&list, console)
                }
                (Format::Table, Some(_)) => list_times(&list.groups, console),
            }
        }
        Some(BackupCommand::CatchUp(_) | BackupCommand::Claim { .. }) if arguments.account.is_some() => {
            Err(CliError::Explained {
                message: "this command concerns the whole cluster, and takes no account".to_owned(),
                exit: Exit::Usage,
            })
        }
        Some(BackupCommand::CatchUp(catch_up)) => catch_up::run(catch_up, format, services, console).await,
        Some(BackupCommand::Claim { consent }) => claim::run(*consent, format, services, console).await,
        Some(BackupCommand::Show(show)) => {
            let query = show.query();
            let explain = |error| backup_error(error, Some(&query.account), query.mailbox.as_ref());
            let account = service.backup_show(&query).await.map_err(explain)?;
            match format {
                Format::Table => show_account(&account, console)?,
                Format::Json => json::write_value(console.output, &account_value(&account))?,
            }
            for damage in &account.damage {
                writeln!(console.errors, "{damage}")?;
            }
            account.damage.is_empty().ok_or(CliError::BackupIncomplete)
        }
        Some(BackupCommand::Verify { cluster, groups }) => {
            let (bytes, faults) = verify(cluster.from, groups.count, service, console).await?;
            print_verified(bytes, &faults, format, console)
        }
    }
}

/// Formats a backup's timestamp in RFC 3339, such that restoring to it includes that backup.
pub(super) fn restore_point(saved: Timestamp) -> String {
    // Round up: times are shown in whole seconds, and the backup did not exist yet at the start of its second.
    time(Timestamp(saved.0.saturating_add(999)))
}

async fn save(
    account: Option<&AccountSelector>,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<BackupProgress, CliError> {
    let mut steps = service.back_up(account).await?;
    let mut line = StatusLine::begin(console);
    while let Some(step) = steps.next().await {
        let step = step?;
        if let Some(failure) = step.failure {
            return Err(CliError::BackupFailed(failure));
        }
        if step.is_done {
            return Ok(step);
        }
        let size = human(step.bytes);
        line.show(format!("{}, {size} of new mail", counted(step.accounts, "account")), console)?;
    }
    Err(StoreError::OutcomeUnknown.into())
}

fn print_saved(saved: &BackupProgress, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let accounts = saved.accounts;
    let bytes = saved.bytes;
    match format {
        Format::Table => {
            let size = human(bytes);
            writeln!(console.output, "Backed up {}, with {size} of new mail.", counted(accounts, "account"))?;
        }
        Format::Json => {
            json::write_value(console.output, &json!({ "accounts": accounts, "bytes": bytes }))?;
        }
    }
    Ok(())
}

fn list_value(list: &BackupList) -> Value {
    let other = |other: &ClusterBackups| json!({ "cluster": other.cluster.to_string(), "saved": restore_point(other.saved) });
    json!({
        "cluster": list.cluster.to_string(),
        "groups": list.groups.iter().map(group_value).collect::<Vec<_>>(),
        "other_clusters": list.others.iter().map(other).collect::<Vec<_>>(),
    })
}

/// Prints whose backups were listed, and which other clusters use the same destination.
fn list_clusters(list: &BackupList, console: &mut Console<'_>) -> Result<(), CliError> {
    writeln!(console.output, "These are the backups of cluster {}.", list.cluster)?;
    if list.others.is_empty() {
        return Ok(());
    }
    writeln!(console.output, "Use --from to read the backups of another cluster.\n")?;
    let mut table = TableWriter::begin(console.output, CLUSTER_COLUMNS);
    for other in &list.others {
        table.push([other.cluster.to_string(), restore_point(other.saved)])?;
    }
    Ok(table.finish()?)
}

fn group_value(group: &GroupBackups) -> Value {
    let span = |span: &(Timestamp, Timestamp)| {
        let [since, until] = span_cells(span.0, span.1);
        json!({ "since": since, "until": until })
    };
    json!({
        "group": group.group.0,
        "moments": group.pitr_windows.iter().map(span).collect::<Vec<_>>(),
        "times": group.states.iter().copied().map(restore_point).collect::<Vec<_>>(),
        "accounts": group.accounts,
        "messages": group.messages,
        "bytes": group.bytes,
    })
}

fn list_groups(groups: &[GroupBackups], console: &mut Console<'_>) -> Result<(), CliError> {
    let mut table = TableWriter::begin(console.output, GROUP_COLUMNS);
    for group in groups {
        // There are earlier spans if some changes could not be backed up.
        let mut spans = spans_of(group);
        let newest = spans.pop().map(|(since, until)| span_cells(since, until));
        let [since, until] = newest.unwrap_or_else(|| ["-", "-"].map(str::to_owned));
        table.push([
            group.group.0.to_string(),
            since,
            until,
            spans.len().to_string(),
            group.accounts.to_string(),
            group.messages.to_string(),
            human(group.bytes),
        ])?;
    }
    table.finish()?;
    let newest: Option<Vec<_>> = groups.iter().map(|group| spans_of(group).pop()).collect();
    let newest = newest.unwrap_or_default();
    let since = newest.iter().map(|(since, _)| *since).max();
    // An idle group writes nothing, so its last state also holds at later times.
    let until = newest.iter().map(|(_, until)| *until).max();
    if let Some((since, until)) = since.zip(until) {
        let [since, until] = span_cells(since, until);
        writeln!(
            console.output,
            "\nAll accounts can be restored to any point in time from {since} to {until}."
        )?;
        if newest.iter().any(|(_, end)| restore_point(*end) != until) {
            writeln!(console.output, "A group with an earlier UNTIL has saved no change since then.")?;
        }
        if has_added_group(groups) {
            writeln!(
                console.output,
                "Accounts that moved into a newer group can be restored to earlier times too: `facteur backup list ADDRESS` shows them."
            )?;
        }
    }
    Ok(())
}

/// Returns whether the backups of the last group begin much later than those of the first, as after a split.
fn has_added_group(groups: &[GroupBackups]) -> bool {
    let begin = |group: Option<&GroupBackups>| Some(spans_of(group?).first()?.0);
    let begins = begin(groups.first()).zip(begin(groups.last()));
    begins.is_some_and(|(first, last)| first.after(std::time::Duration::from_hours(2)) < last)
}

/// Returns the spans to which a group can be restored, oldest first. A backup run without later changes is a
/// zero-length span.
fn spans_of(group: &GroupBackups) -> Vec<(Timestamp, Timestamp)> {
    let states = group.states.iter().map(|state| (*state, *state));
    let mut spans: Vec<_> = group.pitr_windows.iter().copied().chain(states).collect();
    spans.sort_unstable();
    spans
}

/// Formats a span. Restoring to its end includes its last change.
fn span_cells(since: Timestamp, until: Timestamp) -> [String; 2] {
    [restore_point(since), restore_point(until)]
}

/// Lists the restore points of one account.
fn list_times(groups: &[GroupBackups], console: &mut Console<'_>) -> Result<(), CliError> {
    let spans = groups.iter().flat_map(|group| &group.pitr_windows);
    let states = groups.iter().flat_map(|group| &group.states);
    let mut rows: Vec<(Timestamp, String)> = spans
        .map(|span| {
            let [_, until] = span_cells(span.0, span.1);
            (span.0, until)
        })
        .collect();
    rows.extend(states.map(|state| (*state, "-".to_owned())));
    rows.sort_unstable();
    let mut table = TableWriter::begin(console.output, TIME_COLUMNS);
    for (since, until) in rows {
        table.push([restore_point(since), until])?;
    }
    Ok(table.finish()?)
}

/// Formats a message's internal date in RFC 3339.
fn date(message: &BackedUpMessage) -> String {
    let seconds = u64::try_from(message.internal_date.seconds).unwrap_or_default();
    time(Timestamp(seconds.saturating_mul(1000)))
}

fn account_value(account: &BackedUpAccount) -> Value {
    let mailboxes = account.mailboxes.iter().map(|mailbox| {
        json!({ "name": mailbox.name.as_str(), "messages": mailbox.messages, "size_bytes": mailbox.bytes })
    });
    let messages = account.messages.iter().map(|message| {
        json!({
            "uid": message.uid.get(),
            "date": date(message),
            "size_bytes": message.size,
            "from": message.sender,
            "subject": message.subject,
        })
    });
    json!({
        "address": account.address.as_str(),
        "as_of": restore_point(account.as_of),
        "mailboxes": mailboxes.collect::<Vec<_>>(),
        "messages": messages.collect::<Vec<_>>(),
    })
}

fn show_account(account: &BackedUpAccount, console: &mut Console<'_>) -> Result<(), CliError> {
    let address = &account.address;
    let as_of = restore_point(account.as_of);
    writeln!(console.output, "{address} as of {as_of}\n")?;
    if account.messages.is_empty() {
        let mut table = TableWriter::begin(console.output, MAILBOX_COLUMNS);
        for mailbox in &account.mailboxes {
            let name = mailbox.name.to_string();
            table.push([mailbox.messages.to_string(), human(mailbox.bytes), name])?;
        }
        return Ok(table.finish()?);
    }
    let mut table = TableWriter::begin(console.output, MESSAGE_COLUMNS);
    for message in &account.messages {
        table.push([
            message.uid.get().to_string(),
            date(message),
            human(message.size.into()),
            cell(&message.sender),
            cell(&message.subject),
        ])?;
    }
    table.finish()?;
    let all: u64 = account.mailboxes.iter().map(|mailbox| mailbox.messages).sum();
    let left_out = all.saturating_sub(account.messages.len() as u64);
    if left_out > 0 {
        writeln!(console.errors, "{left_out} older messages are not shown")?;
    }
    Ok(())
}

async fn verify(
    from: Option<ClusterId>,
    groups: Option<u32>,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(u64, Vec<BackupFault>), CliError> {
    let mut steps = service.backup_verify(from, groups).await?;
    let mut line = StatusLine::begin(console);
    let mut bytes = 0;
    let mut faults = Vec::new();
    while let Some(step) = steps.next().await {
        match step? {
            VerifyStep::Read(read) => bytes = read,
            VerifyStep::Fault(fault) => faults.push(fault),
        }
        let damaged = faults.len();
        line.show(format!("{} read, {damaged} damaged", human(bytes)), console)?;
    }
    Ok((bytes, faults))
}

fn print_verified(
    bytes: u64,
    faults: &[BackupFault],
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let is_harmless = |fault: &&BackupFault| matches!(fault, BackupFault::File { is_harmless: true, .. });
    let (warnings, faults): (Vec<_>, Vec<_>) = faults.iter().partition(is_harmless);
    if format == Format::Json {
        let [faults, warnings] =
            [&faults, &warnings].map(|all| all.iter().copied().map(fault_value).collect::<Vec<_>>());
        let value = json!({ "bytes": bytes, "faults": faults, "warnings": warnings });
        json::write_value(console.output, &value)?;
    } else {
        for warning in warnings {
            writeln!(console.errors, "warning: {}", fault_line(warning))?;
        }
        for fault in &faults {
            writeln!(console.output, "{}", fault_line(fault))?;
        }
        let verdict = if faults.is_empty() { "; no damage found" } else { "" };
        writeln!(console.output, "Read {}{verdict}.", human(bytes))?;
    }
    match faults.len() {
        0 => Ok(()),
        damaged => Err(CliError::BackupDamaged(damaged)),
    }
}

fn fault_line(fault: &BackupFault) -> String {
    match fault {
        BackupFault::File { name, detail, .. } => format!("{name}: {detail}"),
        BackupFault::Account { address, messages, at } => {
            let loss = match messages {
                None => "everything is lost".to_owned(),
                Some(0) => "changes may be lost".to_owned(),
                Some(1) => "1 message is lost".to_owned(),
                Some(messages) => format!("{messages} messages are lost"),
            };
            match at {
                None => format!("{address}: {loss}"),
                Some(at) => format!("{address}: {loss} at times up to {}", time(*at)),
            }
        }
    }
}

fn fault_value(fault: &BackupFault) -> Value {
    match fault {
        BackupFault::File { name, detail, .. } => json!({ "file": name, "detail": detail }),
        BackupFault::Account { address, messages, at } => {
            json!({ "account": address.as_str(), "messages": messages, "until": at.map(time) })
        }
    }
}
