//! `facteur restore`.

use std::collections::BTreeSet;

use clap::Args;
use futures::StreamExt;
use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::{
    Backups, RestoreDestination, RestoreOutlook, RestoreProgress, RestoreRequest, RestoreSelection,
    RestoreStage,
};
use mailstore::{Rejection, StoreError, Uid, UidSet};
use serde_json::{Value, json};

use super::backup::error::backup_error;
use super::backup::restore_point;
use super::backup::source::{ClusterArgument, GroupsArgument, PointInTimeArgument};
use crate::arguments::CommonArguments;
use crate::arguments::addresses::{parse_account, parse_new_address};
use crate::console::Console;
use crate::error::CliError;
use crate::output::Format;
use crate::output::list::write_array;
use crate::output::status_line::StatusLine;
use crate::output::table::{Align, Column, TableWriter};

/// Arguments of `restore`.
#[derive(Clone, Debug, Args)]
pub struct RestoreArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    /// Account ID or address; an address that is in use means the account that has it now
    #[arg(value_parser = parse_account, required_unless_present = "all")]
    pub(crate) account: Option<AccountSelector>,
    /// Restore every account that is in the backup but missing from the cluster
    #[arg(long, conflicts_with_all = ["account", "to", "mailbox", "in_place"])]
    all: bool,
    #[command(flatten)]
    point_in_time: PointInTimeArgument,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgument,
    #[command(flatten)]
    groups: GroupsArgument,
    /// Restore only this mailbox
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
    /// Restore only these UIDs of the mailbox, as listed by `backup show`, e.g. 7 or 4:9; may be repeated
    #[arg(long, value_name = "UID", value_parser = parse_uid_range, requires = "mailbox")]
    uid: Vec<(Uid, Uid)>,
    /// Destination account, created if missing; required to restore into another account (default: the original account)
    #[arg(long, value_name = "ADDRESS", value_parser = parse_new_address)]
    to: Option<Address>,
    /// Restore into the original mailboxes; otherwise an existing account receives the mail under `Restored`
    #[arg(long)]
    in_place: bool,
    /// Read the backup and show the message counts without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
}

impl RestoreArguments {
    /// Converts the arguments to a restore request.
    pub(crate) fn request(&self) -> RestoreRequest {
        let mut uids = UidSet::new();
        for (first, last) in &self.uid {
            uids.insert_range(*first, *last);
        }
        RestoreRequest {
            from: self.cluster.from,
            groups: self.groups.count,
            accounts: match &self.account {
                Some(account) => RestoreSelection::One(account.clone(), self.to.clone()),
                None => RestoreSelection::Missing,
            },
            at: self.point_in_time.at,
            mailbox: self.mailbox.clone(),
            uids,
            destination: if self.in_place {
                RestoreDestination::Original
            } else {
                RestoreDestination::Separate
            },
            is_dry_run: self.dry_run,
        }
    }
}

const COLUMNS: [Column; 7] = [
    ("ACCOUNT", Align::Left),
    ("AS OF", Align::Left),
    ("FOUND", Align::Right),
    ("STORED", Align::Right),
    ("PRESENT", Align::Right),
    ("SKIPPED", Align::Right),
    ("FAILED", Align::Right),
];

const TOKENS_NOT_RESTORED: &str = "backup: note: API tokens are not restored; if that cluster had any, create them again with `facteur token add`";

pub(crate) async fn run(
    arguments: &RestoreArguments,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut restored = Vec::new();
    let outcome = restore(arguments, &mut restored, service, console).await;
    // Report partial results even after a failure.
    if outcome.is_ok() || !restored.is_empty() {
        match arguments.common.output {
            Format::Json => write_array(restored.iter().map(value), console)?,
            Format::Table => write_table(&restored, arguments.dry_run, console)?,
        }
    }
    // The server names the tokens that the backup lists. An old backup lists none, and no backup those since its last run.
    let names_tokens = restored.iter().any(|step| step.address.is_none() && !step.notes.is_empty());
    let replaces_cluster = arguments.account.is_none() && arguments.cluster.from.is_some();
    if replaces_cluster && !names_tokens && restored.iter().any(|step| step.address.is_some()) {
        writeln!(console.errors, "{TOKENS_NOT_RESTORED}")?;
    }
    let outcome = outcome.and_then(|()| verdict(&restored));
    let found_nothing = restored.iter().all(|step| step.address.is_none())
        && matches!(outcome, Err(CliError::NotInBackup(_) | CliError::BackupIncomplete));
    if found_nothing {
        name_other_clusters(arguments, service, console).await?;
    }
    outcome
}

fn verdict(restored: &[RestoreProgress]) -> Result<(), CliError> {
    let is_part = |step: &&RestoreProgress| step.skipped + failed(step) > 0 || !step.failures.is_empty();
    let (accounts, others): (Vec<_>, Vec<_>) =
        restored.iter().filter(is_part).partition(|step| step.address.is_some());
    // A catch-up reports an account once for each stage in which it fails.
    let accounts: BTreeSet<_> = accounts.iter().map(|step| &step.address).collect();
    match (accounts.len(), others.len()) {
        (0, 0) => Ok(()),
        (0, _) => Err(CliError::BackupIncomplete),
        (parts, _) => Err(CliError::PartiallyRestored(parts)),
    }
}

/// Lists the other clusters at the destination that may have the account, for an operator who finds no backups in a new
/// cluster, or who has taken its ID for that of the lost one.
async fn name_other_clusters(
    arguments: &RestoreArguments,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = arguments.account.as_ref();
    let own = match (service.backup_list(None, None).await, arguments.cluster.from) {
        (own, None) => own?,
        (Ok(own), Some(from)) if from == own.cluster => {
            writeln!(console.errors, "{from} is the ID of this cluster, not of a lost one")?;
            own
        }
        (_, Some(_)) => return Ok(()),
    };
    for other in own.others {
        if account.is_some()
            && let Err(StoreError::Rejected(Rejection::NoSuchAccount)) =
                service.backup_list(Some(other.cluster), account).await
        {
            continue;
        }
        let cluster = other.cluster;
        let saved = restore_point(other.saved);
        writeln!(
            console.errors,
            "another cluster has backups at this destination, the latest from {saved}: add --from {cluster}"
        )?;
    }
    Ok(())
}

/// Runs the restore and appends each account's result to `restored`.
async fn restore(
    arguments: &RestoreArguments,
    restored: &mut Vec<RestoreProgress>,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let request = arguments.request();
    let explain = |error| backup_error(error, arguments.account.as_ref(), request.mailbox.as_ref());
    let mut steps = service.restore(request.clone()).await.map_err(explain)?;
    let mut line = StatusLine::begin(console);
    while let Some(step) = steps.next().await {
        let step = step.map_err(|error| interrupted(explain(error)))?;
        if let Some(address) = &step.address {
            let messages = counted(step.messages, "message");
            let waiting = step.waiting;
            let note = match step.notes.first() {
                Some(note) if !step.is_done => format!("; {note}"),
                Some(_) | None => String::new(),
            };
            let account = format!("{address}: {messages}, {waiting} pending{note}");
            line.show(with_outlook(account, step.outlook), console)?;
        }
        if step.is_done {
            restored.push(step);
        }
    }
    Ok(())
}

/// Returns the status line, given that of the current account.
fn with_outlook(account: String, outlook: Option<RestoreOutlook>) -> String {
    let Some(RestoreOutlook { stage, done, total, remaining }) = outlook else {
        return account;
    };
    let left = remaining
        .filter(|time| !time.is_zero())
        .map(humantime::format_duration)
        .map(|time| format!(", about {time} left"))
        .unwrap_or_default();
    match stage {
        RestoreStage::Accounts => format!("step 1 of 2, creating accounts: {done} of {total}{left}"),
        RestoreStage::Mail => {
            format!("step 2 of 2, storing mail: {done} of {total} accounts{left}; {account}")
        }
    }
}

fn failed(step: &RestoreProgress) -> u64 {
    step.lost + step.refused + step.waiting
}

/// Returns the messages that were found, stored, already present, skipped and failed.
pub(super) fn message_counts(step: &RestoreProgress) -> [u64; 5] {
    let stored = step.messages;
    let present = step.present;
    let skipped = step.skipped;
    let failed = failed(step);
    [stored + present + skipped + failed, stored, present, skipped, failed]
}

fn write_table(
    restored: &[RestoreProgress],
    is_dry_run: bool,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut table = TableWriter::begin(console.output, COLUMNS);
    let mut total = [0; 5];
    for step in restored {
        let counts = message_counts(step);
        total.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
        if let Some(address) = &step.address {
            let [found, stored, present, skipped, failed] = counts.map(|count| count.to_string());
            table.push([
                address.to_string(),
                restore_point(step.as_of),
                found,
                stored,
                present,
                skipped,
                failed,
            ])?;
        }
    }
    table.finish()?;
    for step in restored {
        let subject = step.address.as_ref().map_or("backup", Address::as_str);
        let notes = step.notes.iter().map(|note| format!("note: {note}"));
        for line in step.failures.iter().cloned().chain(notes) {
            writeln!(console.errors, "{subject}: {}", line.replace(char::is_control, " "))?;
        }
    }
    write_total(total, console)?;
    if is_dry_run {
        writeln!(console.output, "Dry run: nothing was changed.")?;
    }
    Ok(())
}

/// Writes the sum of [`message_counts`].
pub(super) fn write_total(
    [found, stored, present, skipped, failed]: [u64; 5],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    Ok(writeln!(
        console.output,
        "\nfound {found} = stored {stored} + already present {present} + skipped {skipped} + failed {failed}; removed 0"
    )?)
}

/// Says that a restore which the server or the connection has ended can be repeated.
pub(super) fn interrupted(error: CliError) -> CliError {
    match error {
        CliError::Store(error @ (StoreError::OutcomeUnknown | StoreError::Unavailable(_))) => {
            CliError::RestoreInterrupted(error)
        }
        error => error,
    }
}

pub(super) fn value(step: &RestoreProgress) -> Value {
    let [found, stored, present, skipped, failed] = message_counts(step);
    json!({
        "address": step.address.as_ref().map(Address::as_str),
        "as_of": step.address.as_ref().map(|_| restore_point(step.as_of)),
        "found": found,
        "stored": stored,
        "already_present": present,
        "skipped": skipped,
        "failed": failed,
        "lost": step.lost,
        "removed": 0,
        "failures": step.failures,
        "notes": step.notes,
    })
}

fn parse_uid_range(text: &str) -> Result<(Uid, Uid), &'static str> {
    let (first, last) = text.split_once(':').unwrap_or((text, text));
    let uid = |text: &str| text.parse().ok().and_then(Uid::new);
    uid(first).zip(uid(last)).ok_or("expected a UID or a UID range such as 4:9")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn status_line_of_all_accounts_has_the_remaining_time() {
        let line = |stage| {
            let remaining = Some(Duration::from_secs(3720));
            with_outlook("anna: 5".to_owned(), Some(RestoreOutlook { stage, done: 7, total: 90, remaining }))
        };
        assert_eq!(line(RestoreStage::Accounts), "step 1 of 2, creating accounts: 7 of 90, about 1h 2m left");
        assert_eq!(
            line(RestoreStage::Mail),
            "step 2 of 2, storing mail: 7 of 90 accounts, about 1h 2m left; anna: 5"
        );
    }
}
