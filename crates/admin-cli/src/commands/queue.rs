//! `facteur queue`.

mod salvaged;

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::{Args, Subcommand};
use futures::StreamExt;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration, BoxStream};
use mailstore::{Rejection, StoreError};
use serde_json::json;

use super::named;
use crate::arguments::addresses::{AccountArgument, parse_account};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list;
use crate::output::table::{Align, Column, write_fields};
use crate::output::views::QueuedView;
use crate::output::{Format, json};

/// Subcommands of `queue`.
#[derive(Clone, Debug, Subcommand)]
pub enum QueueCommand {
    /// List queued outgoing messages
    List {
        #[command(flatten)]
        queued: QueuedArguments,
        /// Maximum number of messages to list
        #[arg(long, value_name = "COUNT")]
        limit: Option<usize>,
    },
    /// Show a queued message
    Show {
        #[command(flatten)]
        account: AccountArgument,
        /// Message number within the account's queue
        #[arg(value_parser = parse_number)]
        number: OutgoingNumber,
    },
    /// After a takeover, queue the outgoing mail that `salvage` has written and this cluster never had; can be repeated
    Import {
        /// Destinations of `facteur salvage`
        #[arg(value_name = "DIR", required = true)]
        directories: Vec<PathBuf>,
    },
    /// Retry deferred messages now
    Retry(QueuedArguments),
    /// Remove messages from the queue; a message that the account has no copy of is stored in the account instead
    ///
    /// A user whose own message is removed gets a report. Without an account, scheduled mail that is not due stays.
    Remove {
        #[command(flatten)]
        queued: QueuedArguments,
        /// Send a bounce to each sender
        #[arg(long)]
        report: bool,
        /// Drop a message even if the account has no copy of it
        #[arg(long)]
        discard: bool,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// Selects queued messages.
#[derive(Clone, Debug, Args)]
pub struct QueuedArguments {
    /// Address or ID of the sending account (default: all accounts)
    #[arg(value_parser = parse_account)]
    pub(crate) account: Option<AccountSelector>,
    /// Message number within the account's queue (default: all messages)
    #[arg(value_parser = parse_number)]
    pub(crate) number: Option<OutgoingNumber>,
    /// Only messages with a recipient in this domain
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Option<String>,
}

impl QueuedArguments {
    pub(crate) fn filter(&self) -> QueueFilter {
        QueueFilter { number: self.number, domain: self.domain.clone() }
    }
}

const COLUMNS: [Column; 8] = [
    ("ACCOUNT", Align::Left),
    ("NUMBER", Align::Right),
    ("FROM", Align::Left),
    ("TO", Align::Left),
    ("SINCE", Align::Left),
    ("ATTEMPTS", Align::Right),
    ("NEXT", Align::Left),
    ("LAST REPLY", Align::Left),
];

/// Number of messages changed concurrently; storage commits them in one batch.
const CONCURRENT_CHANGES: usize = 16;

/// An operation on queued mail.
#[derive(Clone, Copy)]
enum Change {
    Retry,
    Remove(QueueRemoval),
}

impl Change {
    async fn make(self, queued: QueuedMail, service: &dyn Administration) -> Result<(), StoreError> {
        let account = AccountSelector::Id(queued.account);
        match self {
            Self::Retry => service.queue_retry(&account, queued.number).await,
            Self::Remove(removal) => service.queue_remove(&account, queued.number, removal).await,
        }
    }

    fn done(self, count: usize) -> String {
        let messages = counted(count, "message");
        match self {
            Self::Retry => format!("Retrying {messages} as soon as the smarthost accepts mail."),
            Self::Remove(_) => format!("Removed {messages}."),
        }
    }
}

pub(crate) async fn run(
    command: &QueueCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.administration;
    match command {
        QueueCommand::Import { directories } => {
            salvaged::import(directories, format, services.backups, console).await
        }
        QueueCommand::List { queued, limit } => {
            let found = find(queued, service).await?;
            let found = found.take(limit.unwrap_or(usize::MAX)).boxed();
            let views = |queued: &QueuedMail| vec![QueuedView::from(queued)];
            list(found, views, COLUMNS, row, format, console).await
        }
        QueueCommand::Show { account, number } => {
            let one = QueuedArguments {
                account: Some(account.account.clone()),
                number: Some(*number),
                domain: None,
            };
            let found = find(&one, service).await?.next().await.transpose()?;
            let found = found.ok_or(StoreError::Rejected(Rejection::NoSuchMessage))?;
            show(QueuedView::from(&found), format, console)
        }
        QueueCommand::Retry(queued) => change(queued, Change::Retry, format, service, console).await,
        QueueCommand::Remove { queued, report, discard, consent } => {
            confirm_removal(queued, *consent, console)?;
            let removal = QueueRemoval { report: *report, discard: *discard };
            change(queued, Change::Remove(removal), format, service, console).await
        }
    }
}

async fn find(
    queued: &QueuedArguments,
    service: &dyn Administration,
) -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError> {
    service.queue_list(queued.account.as_ref(), queued.filter()).await
}

fn row(queued: QueuedView) -> [String; 8] {
    [
        queued.address,
        queued.number.to_string(),
        format!("<{}>", queued.sender),
        queued.recipients.join(", "),
        queued.since,
        queued.attempts.to_string(),
        queued.next_attempt,
        queued.last_answer.unwrap_or_else(|| "-".to_owned()),
    ]
}

fn show(queued: QueuedView, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, &queued)?);
    }
    let account = format!("{} ({})", queued.address, queued.account);
    let [_, number, from, to, since, tried, next, answer] = row(queued);
    let fields = [
        ("Account", account),
        ("Number", number),
        ("From", from),
        ("To", to),
        ("Since", since),
        ("Attempts", tried),
        ("Next attempt", next),
        ("Last reply", answer),
    ];
    Ok(write_fields(console.output, &fields)?)
}

/// Asks for confirmation before discarding mail. A message number on the command line suffices when there is no
/// terminal.
fn confirm_removal(
    queued: &QueuedArguments,
    consent: ConsentArguments,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let owner = queued.account.as_ref().map(|account| format!(" of {}", named(account)));
    let owner = owner.unwrap_or_default();
    if let Some(number) = queued.number {
        let number = number.0.to_string();
        let loss = format!("Message {number}{owner} will be removed and never sent.");
        return consent.obtain(console.prompt, &loss, Answer::Given(&number));
    }
    let domain = queued.domain.as_ref().map(|domain| format!(" to {domain}"));
    let exception = if queued.account.is_none() { ", except scheduled mail that is not due," } else { "" };
    let loss = format!(
        "All queued mail{owner}{}{exception} will be removed and never sent.",
        domain.unwrap_or_default()
    );
    consent.obtain(console.prompt, &loss, Answer::Open("yes"))
}

/// Applies a change to each matching message as it is listed. A failure does not stop the rest.
async fn change(
    queued: &QueuedArguments,
    change: Change,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let found = find(queued, service).await?;
    let scheduled = AtomicUsize::new(0);
    let spares_scheduled = matches!(change, Change::Retry) || queued.account.is_none();
    let found = found.filter(|queued| {
        let stays = spares_scheduled && queued.as_ref().is_ok_and(|queued| queued.is_scheduled);
        scheduled.fetch_add(usize::from(stays), Ordering::Relaxed);
        std::future::ready(!stays)
    });
    let changes = found.map(|queued| async move { change.make(queued?, service).await });
    let mut changes = changes.buffer_unordered(CONCURRENT_CHANGES);
    let mut count = 0;
    let mut outcome = Ok(());
    while let Some(changed) = changes.next().await {
        match changed {
            Ok(()) => count += 1,
            Err(error) => outcome = Err(error),
        }
    }
    let scheduled = scheduled.load(Ordering::Relaxed);
    if scheduled > 0 {
        let reason = match change {
            Change::Retry => "scheduled mail is never sent early",
            Change::Remove(_) => {
                "scheduled mail that is not due stays. To remove it, run `facteur queue remove ACCOUNT` for each account in `facteur queue list`"
            }
        };
        writeln!(console.errors, "Skipped {}: {reason}.", counted(scheduled, "message"))?;
    } else if count == 0 && queued.number.is_some() {
        outcome = outcome.and(Err(Rejection::NoSuchMessage.into()));
    }
    if count > 0 || outcome.is_ok() {
        match format {
            Format::Table => writeln!(console.output, "{}", change.done(count))?,
            Format::Json => json::write_value(console.output, &json!({ "messages": count }))?,
        }
    }
    Ok(outcome?)
}

fn parse_number(text: &str) -> Result<OutgoingNumber, &'static str> {
    text.parse().map(OutgoingNumber).map_err(|_| "invalid message number")
}
