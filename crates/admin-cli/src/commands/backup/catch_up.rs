//! `facteur backup catch-up`.

use std::collections::HashSet;

use clap::Args;
use futures::StreamExt;
use mailstore::address::Address;
use mailstore::plural::counted;
use mailstore::ports::backup::{Backups, RestoreProgress};
use serde_json::{Value, json};

use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::Services;
use crate::commands::restore::{interrupted, message_counts, value, write_total};
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::list::write_array;
use crate::output::{Format, confirm};
use crate::snapshot::known;

const NOTHING_LEFT: &str = "Nothing is left to catch up.";
const EFFECT: &str = "Nothing has changed yet. The catch-up applies the changes that only the backup has, and deletes no mail.";
const EFFECT_OF_GIVING_UP: &str = "The accounts, mail and changes that are still missing will not return, and will expire from the backup. Mail \
    for those accounts will bounce. If the backup is unreachable now, an automatic catch-up resumes when it returns.";

/// Arguments of `backup catch-up`.
#[derive(Clone, Debug, Args)]
pub struct CatchUpArguments {
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do without what a catch-up or `restore --all` has not brought back, and stop deferring mail for unknown addresses
    #[arg(long, conflicts_with = "dry_run")]
    give_up: bool,
    #[command(flatten)]
    consent: ConsentArguments,
}

/// What one pass has reported.
#[derive(Default)]
struct Summary {
    /// Several stages may report the same.
    lines: HashSet<String>,
    values: Vec<Value>,
    messages: [u64; 5],
    has_conflicts: bool,
    has_failures: bool,
}

pub(super) async fn run(
    arguments: &CatchUpArguments,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.backups;
    if arguments.give_up {
        arguments.consent.obtain(console.prompt, EFFECT_OF_GIVING_UP, Answer::Open("yes"))?;
        service.backup_give_up().await?;
        return confirm(format, console, "Mail for unknown addresses is refused again.");
    }
    // There is nothing to agree to if the cluster catches up anyway.
    let state = known(services.cluster).await?.backup.clone();
    let is_automatic = state.job.is_enabled() && !state.has_yielded;
    if !arguments.dry_run && !arguments.consent.yes && !is_automatic {
        // JSON output is one document, so it has no plan.
        let shows_plan = format == Format::Table;
        if shows_plan && pass(true, format, service, console).await?.lines.is_empty() {
            return Ok(());
        }
        arguments.consent.obtain(console.prompt, EFFECT, Answer::Given("catch-up"))?;
        if shows_plan {
            writeln!(console.output, "That was the plan. Catching up:\n")?;
        }
    }
    complete(arguments.dry_run, format, service, console).await
}

/// Runs or plans the catch-up without asking, and fails if it leaves anything out.
pub(crate) async fn complete(
    is_dry_run: bool,
    format: Format,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let summary = pass(is_dry_run, format, service, console).await?;
    if format == Format::Table && !summary.lines.is_empty() && (is_dry_run || !summary.has_failures) {
        let outcome = if is_dry_run {
            "Dry run: nothing was changed."
        } else {
            "The cluster has caught up with its backup."
        };
        writeln!(console.output, "{outcome}")?;
    }
    let (message, exit) = match summary {
        Summary { has_failures: true, .. } if is_dry_run => ("the plan has failures", Exit::Internal),
        Summary { has_conflicts: true, .. } if is_dry_run => ("the plan has conflicts", Exit::Data),
        Summary { has_failures: true, .. } => (
            "the catch-up is incomplete; remove the cause of each failure, and repeat the command",
            Exit::Internal,
        ),
        Summary { has_conflicts: true, .. } => (
            "some changes are left out; decide each conflict yourself, since repeating the command does not",
            Exit::Data,
        ),
        _ => return Ok(()),
    };
    Err(CliError::Explained { message: message.to_owned(), exit })
}

/// Runs or plans the catch-up. Lines are written as they arrive, so that an interruption loses no conflict.
async fn pass(
    is_dry_run: bool,
    format: Format,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<Summary, CliError> {
    let mut steps = service.backup_catch_up(is_dry_run).await?;
    let mut summary = Summary::default();
    let mut outcome = Ok(());
    while let Some(step) = steps.next().await {
        match step {
            Ok(step) if step.is_done => summary.add(&step, format, console)?,
            Ok(RestoreProgress { address: Some(address), notes, .. }) => {
                for reason in notes {
                    writeln!(console.errors, "{address}: {reason}")?;
                }
            }
            Ok(_) => {}
            Err(error) => {
                outcome = Err(interrupted(error.into()));
                break;
            }
        }
    }
    match format {
        Format::Json => write_array(summary.values.drain(..), console)?,
        Format::Table if outcome.is_err() => {}
        Format::Table if summary.lines.is_empty() => writeln!(console.output, "{NOTHING_LEFT}")?,
        Format::Table => write_total(summary.messages, console)?,
    }
    outcome.map(|()| summary)
}

impl Summary {
    fn add(
        &mut self,
        step: &RestoreProgress,
        format: Format,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        self.has_conflicts |= !step.conflicts.is_empty();
        self.has_failures |= !step.failures.is_empty();
        for (total, count) in self.messages.iter_mut().zip(message_counts(step)) {
            *total += count;
        }
        if format == Format::Json {
            let mut value = value(step);
            value["changes"] = json!(step.changes);
            value["conflicts"] = json!(step.conflicts);
            self.values.push(value);
            return Ok(());
        }
        let subject = step.address.as_ref().map_or("cluster", Address::as_str);
        let stored: Vec<_> =
            (step.messages > 0).then(|| counted(step.messages, "message")).into_iter().collect();
        let lists = [
            ("", &step.changes),
            ("", &stored),
            ("conflict: ", &step.conflicts),
            ("failed: ", &step.failures),
            ("note: ", &step.notes),
        ];
        for (kind, texts) in lists {
            for text in texts {
                let line = format!("{subject}: {kind}{text}").replace(char::is_control, " ");
                if self.lines.insert(line.clone()) {
                    writeln!(console.output, "{line}")?;
                }
            }
        }
        Ok(())
    }
}
