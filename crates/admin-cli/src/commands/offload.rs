//! `facteur offload`.

use clap::Subcommand;
use diagnosis::{Check, Diagnosis};
use futures::StreamExt;
use mailstore::plural::counted;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use serde_json::{Value, json};
use topology::OffloadPhase;

use super::doctor;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::size::human;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::Gauge;
use crate::output::table::{Align, TableWriter};
use crate::output::{Format, confirm, json};
use crate::snapshot::known;

pub(crate) const EXAMPLES: &str = "\
Examples:
  facteur offload status
  facteur offload run
  facteur offload verify --delete-orphans
  facteur offload recall";

const STOPPED: &str = "Nothing is offloaded until `facteur offload resume`.";

/// Subcommands of `offload`.
#[derive(Clone, Debug, Subcommand)]
pub enum OffloadCommand {
    /// Show the mail on each node's disk, in the bucket and waiting for it; exit with 75 if offloading fails
    Status,
    /// Do the daily work now: offload old mail, and remove deleted mail from the bucket
    Run,
    /// Read all offloaded mail, and repair missing or damaged objects from the backup
    Verify {
        /// Also delete the objects, older than a day, that the cluster has no record of
        #[arg(long)]
        delete_orphans: bool,
    },
    /// Stop offloading, and bring all mail back to the storage nodes
    ///
    /// Needs every storage node. After an interruption, repeat it: it continues where it stopped.
    Recall,
    /// Let offloading continue after a recall
    Resume {
        /// Take the bucket over although it is new, empty or marked as used by another cluster, then verify it
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

pub(crate) async fn run(
    command: &OffloadCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut task = match command {
        OffloadCommand::Status => return status(&doctor::diagnose(services.cluster).await?, format, console),
        OffloadCommand::Run => OffloadTask::Run,
        OffloadCommand::Verify { delete_orphans: false } => OffloadTask::Verify,
        OffloadCommand::Verify { delete_orphans: true } => OffloadTask::DeleteOrphans,
        OffloadCommand::Recall => OffloadTask::Recall,
        OffloadCommand::Resume { force: false, .. } => OffloadTask::Resume,
        OffloadCommand::Resume { force: true, consent } => {
            let what = "This cluster will delete objects as if no other used them. A cluster that was started from a copy of \
                        the same data loses its old mail.";
            consent.obtain(console.prompt, what, Answer::Open("force"))?;
            OffloadTask::TakeOver
        }
    };
    let mut progress = follow(task, services, console).await?;
    if task == OffloadTask::TakeOver && progress.failures.is_empty() {
        let note = "Offloading continues. Verifying the bucket; if this is interrupted, run `facteur offload verify`.";
        writeln!(console.errors, "{note}")?;
        task = OffloadTask::Verify;
        progress = follow(task, services, console).await?;
    }
    let is_complete = progress.failures.is_empty();
    for failure in &progress.failures {
        writeln!(console.errors, "failed: {failure}")?;
    }
    match (format, task) {
        (_, OffloadTask::Resume) if is_complete => confirm(format, console, "Offloading continues.")?,
        (_, OffloadTask::Resume | OffloadTask::TakeOver) => {}
        (Format::Json, _) => json::write_value(console.output, &value(&progress))?,
        (Format::Table, _) => {
            writeln!(console.output, "{}", summary(task, &progress))?;
            if is_complete && task == OffloadTask::Recall {
                let done = "All mail is on the storage nodes. They delete the objects within two days if they keep `[offload]`.";
                writeln!(console.output, "{done}")?;
            }
            if known(services.cluster).await?.bucket_claim.phase != OffloadPhase::Offloading {
                writeln!(console.output, "{STOPPED}")?;
            }
        }
    }
    if is_complete {
        Ok(())
    } else {
        Err(CliError::InvalidState("the work is incomplete; repeat the command when the cause is removed"))
    }
}

/// Runs a task, shows its progress, and returns the totals.
pub(super) async fn follow(
    task: OffloadTask,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<OffloadProgress, CliError> {
    let mut steps = services.administration.offload(task).await?;
    let mut gauge = Gauge::begin(console.bars);
    let mut last = Ok(OffloadProgress::default());
    while let Some(step) = steps.next().await {
        last = step;
        let Ok(OffloadProgress { bytes_done, bytes_total, .. }) = last else {
            break;
        };
        let line = format!("{} of {}", human(bytes_done), human(bytes_total.max(bytes_done)));
        if gauge.show(bytes_done, bytes_total, &line) {
            writeln!(console.errors, "{line}")?;
        }
    }
    gauge.end();
    Ok(last?)
}

fn summary(task: OffloadTask, progress: &OffloadProgress) -> String {
    let count = |count: u64, noun| counted(usize::try_from(count).unwrap_or(usize::MAX), noun);
    let size = human(progress.bytes_done);
    let repaired = progress.repaired;
    let verified = format!("Verified {}, and repaired {repaired}.", count(progress.verified, "object"));
    let orphans = count(progress.orphans, "orphan");
    match task {
        OffloadTask::Verify if progress.orphans > 0 => {
            format!("{verified} Found {orphans}, which --delete-orphans deletes.")
        }
        OffloadTask::Verify => verified,
        OffloadTask::DeleteOrphans => format!("{verified} Deleted {orphans}."),
        OffloadTask::Recall => {
            format!("Recalled {} ({size} in the bucket).", count(progress.recalled, "message"))
        }
        OffloadTask::Run | OffloadTask::Resume | OffloadTask::TakeOver => format!(
            "Offloaded {} ({size}). Rewrote {}, repaired {repaired} and deleted {}.",
            count(progress.offloaded, "message"),
            count(progress.retired, "object"),
            progress.deleted
        ),
    }
}

fn value(progress: &OffloadProgress) -> Value {
    json!({
        "bytes": progress.bytes_done,
        "offloaded_messages": progress.offloaded,
        "recalled_messages": progress.recalled,
        "retired_objects": progress.retired,
        "deleted_objects": progress.deleted,
        "verified_objects": progress.verified,
        "repaired_objects": progress.repaired,
        "orphans": progress.orphans,
        "failures": progress.failures,
    })
}

fn status(cluster: &Diagnosis, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let topology = &cluster.state.topology;
    let (state, note) = match topology.bucket_claim.phase {
        OffloadPhase::Recalling(_) => {
            ("recalling", "A recall is running or unfinished; `facteur offload recall` continues it.")
        }
        OffloadPhase::Recalled => ("recalled", STOPPED),
        OffloadPhase::Offloading if cluster.processes.iter().any(|process| process.offload.is_some()) => (
            "on",
            "The bucket's figures are those of the groups that each node leads, as of their last scan.",
        ),
        OffloadPhase::Offloading => ("off", "Offloading is off: `offload.destination` is not set."),
    };
    let nodes = topology.nodes.iter().map(|(id, node)| (&node.name, cluster.tiers(*id)));
    let problems: Vec<_> =
        cluster.problems.iter().filter(|problem| problem.check == Check::Offload).collect();
    if format == Format::Json {
        let nodes = nodes.map(|(name, [disk, bucket, backlog])| {
            json!({ "node": name, "disk_bytes": disk, "bucket_bytes": bucket, "backlog_bytes": backlog })
        });
        let problems: Vec<_> = problems.iter().map(|problem| &problem.text).collect();
        json::write_value(
            console.output,
            &json!({ "state": state, "nodes": nodes.collect::<Vec<_>>(), "problems": problems }),
        )?;
    } else {
        let columns = [
            ("NODE", Align::Left),
            ("ON DISK", Align::Right),
            ("IN BUCKET", Align::Right),
            ("BACKLOG", Align::Right),
        ];
        let mut table = TableWriter::begin(console.output, columns);
        for (name, sizes) in nodes {
            let [disk, bucket, backlog] = sizes.map(|size| size.map_or_else(|| "-".to_owned(), human));
            table.push([name.clone(), disk, bucket, backlog])?;
        }
        table.finish()?;
        writeln!(console.output, "\n{note}")?;
        problems.iter().try_for_each(|problem| doctor::write_problem(problem, console))?;
    }
    match problems.len() {
        0 => crate::output::list::check_complete(cluster.silent_nodes(), console),
        count => Err(CliError::Unhealthy(format!("found {}", counted(count, "problem")))),
    }
}
