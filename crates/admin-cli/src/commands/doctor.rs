//! `facteur doctor`.

mod bundle;
mod upkeep;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use diagnosis::{Check, CheckState, ClusterState, Diagnosis, Fix, Problem};
use mailstore::plural::counted;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::arguments::CommonArguments;
use crate::cluster_service::{ClusterService, TOPOLOGY_TIMEOUT};
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::table::{Align, TableWriter};
use crate::output::{Format, json};
use crate::snapshot::known;

/// Time for the whole command, including the connection. The manual promises 10 seconds.
const DEADLINE: Duration = Duration::from_secs(9);
/// How long a group may be without a leader before that is a problem: two elections with the default timeouts.
const ELECTION_WAIT: Duration = Duration::from_secs(3);
const ELECTION_POLL: Duration = Duration::from_millis(250);

/// The arguments of `doctor`.
#[derive(Clone, Debug, Args)]
pub struct DoctorArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    /// Also write an archive for a bug report, without secrets, addresses or mail; `-` writes only that, to standard output
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "facteur-bundle.tar.gz")]
    bundle: Option<PathBuf>,
}

impl DoctorArguments {
    /// Returns whether standard output gets the archive instead of the verdict.
    pub(crate) fn prints_bundle(&self) -> bool {
        self.bundle.as_deref() == Some(Path::new("-"))
    }
}

/// Collects all reports concurrently, and diagnoses them.
pub(super) async fn diagnose(service: &dyn ClusterService) -> Result<Diagnosis, CliError> {
    diagnose_with(service, false).await
}

async fn diagnose_with(service: &dyn ClusterService, with_metrics: bool) -> Result<Diagnosis, CliError> {
    let (state, processes) = tokio::join!(settled_state(service), service.processes(with_metrics));
    // The diagnosis names the nodes whose checks are missing.
    Ok(Diagnosis::of(state?, processes.unwrap_or_default(), super::token::now()))
}

/// Lets elections end first, because a healthy cluster changes leaders too, as when it balances them.
async fn settled_state(service: &dyn ClusterService) -> Result<ClusterState, CliError> {
    let deadline = Instant::now() + ELECTION_WAIT;
    loop {
        let state = state(service).await?;
        if !state.is_electing() || Instant::now() >= deadline {
            return Ok(state);
        }
        tokio::time::sleep(ELECTION_POLL).await;
    }
}

async fn state(service: &dyn ClusterService) -> Result<ClusterState, CliError> {
    let asked = Instant::now();
    let report = async { (service.report().await, asked.elapsed()) };
    let (topology, (nodes, waited)) = tokio::join!(known(service), report);
    // A hung node sends no topology either, but one without a cluster rejects the other call at once.
    if matches!(topology, Err(CliError::NoCluster)) && nodes.is_err() && waited >= TOPOLOGY_TIMEOUT {
        return Err(CliError::NoResponse(waited));
    }
    Ok(ClusterState::new(topology?, nodes?))
}

pub(crate) async fn run(
    arguments: &DoctorArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let diagnosis = diagnose_with(service, arguments.bundle.is_some()).await?;
    let problems = &diagnosis.problems;
    if let Some(path) = &arguments.bundle
        && !arguments.prints_bundle()
    {
        bundle::save(&diagnosis, path)?;
        writeln!(console.errors, "wrote {}", path.display())?;
    }
    if arguments.prints_bundle() {
        bundle::write(&diagnosis, &mut *console.output)?;
    } else if arguments.common.output == Format::Json {
        write_json(Some(&diagnosis), |check| diagnosis.check_state(check), problems, console)?;
    } else {
        let mut table = TableWriter::begin(console.output, [("CHECK", Align::Left), ("STATE", Align::Left)]);
        for check in Check::ALL {
            table.push([check.label(), diagnosis.check_state(check).as_str().to_owned()])?;
        }
        table.finish()?;
        writeln!(console.output)?;
        upkeep::write(&diagnosis, console)?;
        if let Some(tiers) = diagnosis.tier_summary() {
            writeln!(console.output, "{tiers}")?;
        }
        for advice in diagnosis.advice() {
            write_finding("ADVICE", &advice, console)?;
        }
        if problems.is_empty() {
            writeln!(console.output, "{}", diagnosis.verdict())?;
        }
        for problem in problems {
            write_problem(problem, console)?;
        }
    }
    console.output.flush()?;
    match problems.len() {
        0 => Ok(()),
        count => Err(CliError::Unhealthy(format!("found {}", counted(count, "problem")))),
    }
}

/// Limits the time of the command, because the connected node may hang too.
pub(crate) async fn within_deadline(
    command: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    let outcome = tokio::time::timeout(DEADLINE, command).await;
    outcome.unwrap_or(Err(CliError::NoResponse(DEADLINE)))
}

/// Prints the failure to get a diagnosis as a problem like any other, and returns it.
pub(crate) fn explain_failure(
    outcome: Result<(), CliError>,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let error = match &outcome {
        Ok(()) | Err(CliError::Unhealthy(_)) => return outcome,
        Err(error) if matches!(error.exit(), Exit::Unavailable | Exit::TemporaryFailure) => error,
        Err(_) => return outcome,
    };
    let advice = if matches!(error, CliError::NoResponse(_)) {
        "The node may be hung, or too short of CPU to respond. Check its CPU limit, its load and its log, or ask another one with --server."
    } else {
        "Check that the storage node is running, or ask another one with --server."
    };
    let text = format!("nothing could be checked: {}", error.line());
    let command = host::pod().map_or_else(
        || "systemctl status facteur".to_owned(),
        |pod| match host::namespace() {
            Some(namespace) => format!("kubectl -n {namespace} logs {pod}"),
            None => format!("kubectl logs {pod}"),
        },
    );
    let problem = Problem::new(Check::Nodes, &text, Fix::new(advice, command));
    let state = |check| {
        if check == Check::Nodes { CheckState::Problem } else { CheckState::Unknown }
    };
    match format {
        Format::Json => write_json(None, state, &[problem], console)?,
        Format::Table => write_problem(&problem, console)?,
    }
    console.output.flush()?;
    outcome
}

pub(super) fn write_problem(problem: &Problem, console: &mut Console<'_>) -> Result<(), CliError> {
    write_finding("PROBLEM", problem, console)
}

fn write_finding(heading: &str, problem: &Problem, console: &mut Console<'_>) -> Result<(), CliError> {
    let Fix { advice, command, on } = &problem.fix;
    let place = on.as_ref().map_or_else(|| "Run".to_owned(), |on| format!("On {on}, run"));
    Ok(writeln!(console.output, "{heading}: {}\n  {advice}\n  {place}: {command}\n", problem.text)?)
}

fn write_json(
    diagnosis: Option<&Diagnosis>,
    state: impl Fn(Check) -> CheckState,
    problems: &[Problem],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let checks = Check::ALL.map(|check| (check.as_str(), state(check).as_str()));
    let describe = |problem: &Problem| {
        json!({
            "check": problem.check.as_str(),
            "problem": problem.text,
            "advice": problem.fix.advice,
            "command": problem.fix.command,
            "on": problem.fix.on,
        })
    };
    let advice = diagnosis.map(Diagnosis::advice).unwrap_or_default();
    let value = json!({
        "healthy": problems.is_empty(),
        "checks": checks.into_iter().collect::<Value>(),
        "problems": problems.iter().map(describe).collect::<Value>(),
        "advice": advice.iter().map(describe).collect::<Value>(),
        "unchecked": [],
        "first_backups": diagnosis.and_then(upkeep::first_backups_json),
        "nodes": diagnosis.map(upkeep::nodes_json).unwrap_or_default(),
    });
    Ok(json::write_value(console.output, &value)?)
}
