//! `facteur undelete`.

use clap::{Args, Subcommand};
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::reply::Restored;
use mailstore::undelete::{DeletedMail, DeletedQuery, PointInTime};
use mailstore::{Rejection, StoreError};
use serde_json::json;

use super::named;
use crate::arguments::addresses::AccountArgument;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::point_in_time::parse_point_in_time;
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::table::{Align, Column, TableWriter};
use crate::output::views::{DeletedMailView, DeletedMailboxView, DeletedMessageView};
use crate::output::{Format, cell, json};

/// Subcommands of `undelete`.
#[derive(Clone, Debug, Subcommand)]
pub enum UndeleteCommand {
    /// List deleted mail that can be restored
    List {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        deleted: DeletedArguments,
    },
    /// Restore deleted mail that matches all given filters; at least one is required
    Restore {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        deleted: DeletedArguments,
    },
    /// Permanently remove all deleted mail of an account, and its history
    Purge {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// Filters for deleted mail.
#[derive(Clone, Debug, Args)]
pub struct DeletedArguments {
    /// Only mail deleted from this mailbox, with / as the hierarchy separator; a deleted mailbox is restored with
    /// everything it held when it was deleted, and with its subfolders
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
    /// Only mail deleted since this time: a timestamp such as 2026-08-01T09:00:00+02:00, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_point_in_time)]
    since: Option<PointInTime>,
    /// Only mail deleted before this time; same format as --since
    #[arg(long, value_name = "TIME", value_parser = parse_point_in_time)]
    before: Option<PointInTime>,
    /// Only mail whose sender name or address contains this text
    #[arg(long, value_name = "TEXT")]
    from: Option<String>,
    /// Only mail whose subject contains this text
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,
    /// Include the drafts that a later version or the sent message has replaced
    #[arg(long)]
    old_drafts: bool,
}

impl DeletedArguments {
    /// Converts the filters to a query.
    pub(crate) fn query(&self) -> DeletedQuery {
        DeletedQuery {
            mailbox: self.mailbox.clone(),
            since: self.since,
            before: self.before,
            sender: self.from.clone(),
            subject: self.subject.clone(),
            includes_old_drafts: self.old_drafts,
            uid: None,
            listed_below: None,
        }
    }
}

const MAILBOX_COLUMNS: [Column; 3] =
    [("DELETED", Align::Left), ("MESSAGES", Align::Right), ("NAME", Align::Left)];
const MESSAGE_COLUMNS: [Column; 5] = [
    ("DELETED", Align::Left),
    ("SIZE", Align::Right),
    ("MAILBOX", Align::Left),
    ("FROM", Align::Left),
    ("SUBJECT", Align::Left),
];

pub(crate) async fn run(
    command: &UndeleteCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        UndeleteCommand::List { account, deleted } => {
            let found = service.deleted_list(&account.account, &deleted.query()).await?;
            list(&found, format, console)
        }
        UndeleteCommand::Restore { account, deleted } => {
            let query = deleted.query();
            if query == (DeletedQuery { includes_old_drafts: deleted.old_drafts, ..DeletedQuery::default() })
            {
                return Err(CliError::NoFilter);
            }
            let restored = service.deleted_restore(&account.account, &query).await;
            let restored = restored.map_err(|error| restore_error(error, &account.account))?;
            print_restored(&restored, format, console)?;
            if restored.messages > 0 || !restored.mailboxes.is_empty() {
                return Ok(());
            }
            let owner = named(&account.account);
            Err(CliError::Explained {
                message: format!(
                    "no deleted mail of {owner} matches, or the account has it elsewhere; `facteur undelete list {owner} --old-drafts` shows what can be restored"
                ),
                exit: Exit::Data,
            })
        }
        UndeleteCommand::Purge { account, consent } => {
            let owner = named(&account.account);
            let loss = format!("All deleted mail of {owner} will be permanently removed.");
            consent.obtain(console.prompt, &loss, Answer::Open(&owner))?;
            let messages = service.deleted_purge(&account.account).await?;
            match format {
                Format::Table => writeln!(
                    console.output,
                    "Permanently removed {} of {owner}.",
                    counted(messages, "message")
                )?,
                Format::Json => json::write_value(console.output, &json!({ "messages": messages }))?,
            }
            Ok(())
        }
    }
}

fn restore_error(error: StoreError, account: &AccountSelector) -> CliError {
    match error {
        StoreError::Rejected(Rejection::OverQuota) => CliError::Explained {
            message: format!(
                "nothing was restored: {} would exceed its quota; select less mail, or raise it with `facteur quota set`",
                named(account)
            ),
            exit: Exit::CannotCreate,
        },
        error => error.into(),
    }
}

fn list(found: &DeletedMail, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let view = DeletedMailView::from(found);
    if format == Format::Json {
        return Ok(json::write_value(console.output, &view)?);
    }
    if !view.mailboxes.is_empty() {
        let mut table = TableWriter::begin(console.output, MAILBOX_COLUMNS);
        for mailbox in view.mailboxes {
            table.push(mailbox_row(mailbox))?;
        }
        table.finish()?;
        writeln!(console.output)?;
    }
    let left_out = view.messages.saturating_sub(view.last.len() as u64);
    let mut table = TableWriter::begin(console.output, MESSAGE_COLUMNS);
    for message in view.last {
        table.push(message_row(message))?;
    }
    table.finish()?;
    if left_out > 0 {
        writeln!(
            console.errors,
            "not shown: {} deleted earlier; use --before to list more",
            counted(left_out, "message")
        )?;
    }
    Ok(())
}

fn mailbox_row(mailbox: DeletedMailboxView) -> [String; 3] {
    [mailbox.deleted, mailbox.messages.to_string(), mailbox.name]
}

fn message_row(message: DeletedMessageView) -> [String; 5] {
    [
        message.deleted,
        human(message.size_bytes.into()),
        message.mailbox.unwrap_or_else(|| "-".to_owned()),
        cell(&message.from),
        cell(&message.subject),
    ]
}

fn print_restored(restored: &Restored, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let messages = restored.messages;
    let count = counted(messages, "message");
    let names: Vec<_> = restored.mailboxes.iter().map(ToString::to_string).collect();
    match format {
        Format::Table if names.is_empty() && messages == 0 => {}
        Format::Table if names.is_empty() => writeln!(console.output, "Restored {count}.")?,
        Format::Table => {
            let names = names.join(", ");
            writeln!(console.output, "Restored {count} and these mailboxes: {names}.")?;
        }
        Format::Json => {
            let value = json!({ "messages": messages, "mailboxes": names });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}
