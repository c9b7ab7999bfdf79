//! `facteur forward` and `facteur vacation`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::forwarding::{Forward, Forwarding, ForwardingError, Vacation};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::target::TargetList;
use mailstore::time::Timestamp;
use serde_json::json;

use super::running_scripts::RunningScripts;
use super::team::{described, pending_note};
use super::{named, read_text};
use crate::arguments::addresses::{AccountArgument, parse_target};
use crate::arguments::point_in_time::{end_of_period, start_of_period};
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::write_fields;
use crate::output::views::time;
use crate::output::{Format, confirm, json};

/// Subcommands of `forward`.
#[derive(Clone, Debug, Subcommand)]
pub enum ForwardCommand {
    /// Forward all mail of an account, in place of an earlier forward; its Sieve script is not changed
    Set {
        #[command(flatten)]
        account: AccountArgument,
        /// Local or external mail addresses
        #[arg(value_name = "TARGET", value_delimiter = ',', value_parser = parse_target, required = true)]
        targets: Vec<Address>,
        /// Do not also deliver the mail to the account
        #[arg(long)]
        no_copy: bool,
    },
    /// Show the forward of an account
    Show(AccountArgument),
    /// Stop forwarding
    Remove(AccountArgument),
}

/// Subcommands of `vacation`.
#[derive(Clone, Debug, Subcommand)]
pub enum VacationCommand {
    /// Reply to each sender once a week, in place of any `vacation` in the account's Sieve script
    Set(VacationArguments),
    /// Show the vacation reply of an account
    Show(AccountArgument),
    /// Stop replying
    Remove(AccountArgument),
}

/// A vacation reply.
#[derive(Clone, Debug, Args)]
pub struct VacationArguments {
    #[command(flatten)]
    account: AccountArgument,
    /// Text of the reply
    #[arg(long, required_unless_present = "file", conflicts_with = "file")]
    text: Option<String>,
    /// Read the text from this file, or from standard input for -
    #[arg(long)]
    file: Option<PathBuf>,
    /// Subject of the reply (default: Auto: and the subject of the message)
    #[arg(long)]
    subject: Option<String>,
    /// First day or time of the replies, e.g. 2027-08-01 (default: now)
    #[arg(long, value_name = "TIME", value_parser = start_of_period)]
    from: Option<Timestamp>,
    /// Last day or time of the replies (default: until it is removed)
    #[arg(long, value_name = "TIME", value_parser = end_of_period)]
    until: Option<Timestamp>,
}

impl ForwardCommand {
    pub(crate) fn account(&self) -> &AccountArgument {
        let (Self::Set { account, .. } | Self::Show(account) | Self::Remove(account)) = self;
        account
    }
}

impl VacationCommand {
    pub(crate) fn account(&self) -> &AccountArgument {
        let (Self::Set(VacationArguments { account, .. }) | Self::Show(account) | Self::Remove(account)) =
            self;
        account
    }
}

pub(crate) async fn forward(
    command: &ForwardCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &command.account().account;
    let (forward, done) = match command {
        ForwardCommand::Set { targets, no_copy, .. } => {
            (Forward { targets: targets.iter().cloned().collect(), keeps_copy: !no_copy }, "Set")
        }
        ForwardCommand::Remove(_) => (Forward::default(), "Removed"),
        ForwardCommand::Show(_) => {
            let forward = forwarding_of(account, service).await?.forward;
            let list = TargetList::from(&forward.targets);
            return Ok(match format {
                Format::Json => json::write_value(
                    console.output,
                    &json!({ "targets": list.targets, "pending": list.pending, "inactive": list.inactive, "keep_copy": forward.keeps_copy }),
                ),
                Format::Table if forward.targets.is_empty() => {
                    let scripts = RunningScripts::of(account, service).await.note_on_forwarding();
                    writeln!(console.output, "{} has no forward.{scripts}", named(account))
                }
                Format::Table => {
                    let copy = if forward.keeps_copy { "kept" } else { "not kept" };
                    write_fields(
                        console.output,
                        &[
                            ("Targets", described(list).collect::<Vec<_>>().join(", ")),
                            ("Copy", copy.to_owned()),
                        ],
                    )
                }
            }?);
        }
    };
    service.forward_set(account, forward).await?;
    let note = if matches!(command, ForwardCommand::Remove(_)) {
        RunningScripts::of(account, service).await.note_on_forwarding()
    } else {
        pending_note(account, service).await
    };
    confirm(format, console, &format!("{done} the forward of {}.{note}", named(account)))
}

pub(crate) async fn vacation(
    command: &VacationCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = &command.account().account;
    let (vacation, done) = match command {
        VacationCommand::Set(arguments) => {
            let text = match &arguments.file {
                // In UTF-16 and with CRLF, a file can be four times as large as its text.
                Some(file) => read_text(file, 4 * mailstore::forwarding::VACATION_BYTES_MAX as u64, console)?,
                None => arguments.text.clone().unwrap_or_default(),
            };
            let vacation = Vacation {
                subject: arguments.subject.clone(),
                text,
                start: arguments.from,
                end: arguments.until,
            };
            (Some(vacation.checked().map_err(StoreError::Refused)?), "Set")
        }
        VacationCommand::Remove(_) => (None, "Removed"),
        VacationCommand::Show(_) => {
            return show_vacation(account, format, service, console).await;
        }
    };
    service.vacation_set(account, vacation).await?;
    let note = if matches!(command, VacationCommand::Remove(_)) {
        RunningScripts::of(account, service).await.note_on_replies()
    } else {
        String::new()
    };
    confirm(format, console, &format!("{done} the vacation reply of {}.{note}", named(account)))
}

async fn forwarding_of(
    account: &AccountSelector,
    service: &dyn Administration,
) -> Result<Forwarding, StoreError> {
    let info = service.account_show(account).await?;
    if info.account.is_team() { Err(ForwardingError::IsTeam.into()) } else { Ok(info.forwarding) }
}

async fn show_vacation(
    account: &AccountSelector,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let vacation = forwarding_of(account, service).await?.vacation;
    let shown = vacation.map(|vacation| (vacation.start.map(time), vacation.end.map(time), vacation));
    match (format, shown) {
        (Format::Json, shown) => {
            let value = shown.map(|(start, end, Vacation { subject, text, .. })| json!({ "subject": subject, "text": text, "start": start, "end": end }));
            json::write_value(console.output, &value)?;
        }
        (Format::Table, None) => {
            let scripts = RunningScripts::of(account, service).await.note_on_replies();
            writeln!(console.output, "{} has no vacation reply.{scripts}", named(account))?;
        }
        (Format::Table, Some((start, end, vacation))) => {
            let fields = [("From", start), ("Until", end), ("Subject", vacation.subject)];
            let mut fields: Vec<_> =
                fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
            fields.extend(vacation.text.lines().map(|line| ("Text", line.to_owned())));
            write_fields(console.output, &fields)?;
        }
    }
    Ok(())
}
