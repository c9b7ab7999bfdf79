//! Runs the server-agnostic load generator, `load`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::cluster::Cluster;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Program, Scratch, log};
use serde_json::Value;

use super::measurement::{Sample, Unit};
use super::rows::Row;
use super::variant::{ACCOUNTS, Contender};

/// Timeout of a run, in case a server hangs.
const RUN_TIMEOUT: Duration = Duration::from_secs(600);

/// Timeout of a row's preparation. A search may have to wait until 100,000 messages are indexed.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(3 * 3600);

/// Seed of the messages in mailboxes that are filled once and read by many rows.
const SEED: usize = 1;

/// Delay before the memory of idle sessions is measured. jemalloc takes 10 s to return free pages.
const SETTLE_SECONDS: &str = "12";

/// A run to measure.
#[derive(Clone, Copy, Debug)]
pub struct RunSpec<'a> {
    /// The row.
    pub row: &'a Row,
    /// Duration of the run for throughput rows, in seconds.
    pub seconds: f64,
    /// The zero-based run number.
    pub run: usize,
}

impl RunSpec<'_> {
    /// Rows that write use a new seed for each run, since a server may deduplicate messages.
    fn seed(&self) -> usize {
        if self.row.writes { SEED + 1 + self.run + 1000 * self.row.number_in_table() } else { SEED }
    }
}

/// The load generator.
#[derive(Debug)]
pub struct Load {
    program: PathBuf,
    scratch: Scratch,
}

impl Load {
    /// Returns a handle to the load generator at this path.
    #[must_use]
    pub fn new(program: &Path) -> Self {
        Self { program: program.to_owned(), scratch: Scratch::new() }
    }

    /// Measures one run against a server.
    ///
    /// # Errors
    /// Fails if the server rejects a command or responds incorrectly.
    pub fn measure(&self, server: &dyn Contender, call: &RunSpec<'_>) -> Result<Vec<Sample>, String> {
        let mut arguments = arguments(call, call.row.repeats);
        if server.replicates() {
            arguments.push("--until-idle".to_owned());
        }
        let measurement = self.run((server, call.row.tls), arguments, RUN_TIMEOUT)?;
        server.check_copies()?;
        let number = |name: &str| measurement.get(name).and_then(Value::as_f64);
        let unit = measurement.get("unit").and_then(Value::as_str).and_then(Unit::named);
        let unit = unit.ok_or("the report has no unit")?;
        let values = match unit {
            // A memory row has one run, so its spread is that of the repetitions.
            Unit::Kibibytes => {
                serde_json::from_value(measurement["values"].clone()).map_err(|error| error.to_string())?
            }
            Unit::Milliseconds | Unit::PerSecond => vec![number("median").ok_or("the report has no median")?],
        };
        let sample = |value| Sample {
            thread_ms: serde_json::from_value(measurement["processor_ms_by_thread"].clone())
                .unwrap_or_default(),
            value,
            unit,
            processor_ms: serde_json::from_value(measurement["processor_ms_by_pid"].clone())
                .unwrap_or_default(),
        };
        Ok(values.into_iter().map(sample).collect())
    }

    /// Runs a row once without recording it, which creates all the data that it needs.
    ///
    /// # Errors
    /// Fails if the server rejects a command or responds incorrectly.
    pub fn prepare(&self, server: &dyn Contender, call: &RunSpec<'_>) -> Result<(), String> {
        let prepared = self.run((server, call.row.tls), arguments(call, 1), PREPARATION_TIMEOUT);
        prepared.map(drop)
    }

    /// Fills a mailbox of the first account with the same messages on every server, and returns its name.
    ///
    /// # Errors
    /// Fails if the server rejects a command.
    pub fn fill(&self, server: &dyn Contender, messages: usize) -> Result<String, String> {
        let arguments = vec![
            "--runs=1".to_owned(),
            format!("--seed={SEED}"),
            "--tls".to_owned(),
            format!("fetch-flags:{messages}"),
        ];
        self.run((server, true), arguments, RUN_TIMEOUT)?;
        Ok(format!("load-{messages}-8192-{SEED}"))
    }

    /// Runs one row over this many accounts, and returns its part of the report. CPU time is that of the storage nodes.
    ///
    /// # Panics
    /// If the cluster rejects a command or responds incorrectly.
    pub fn run_on_cluster(&self, cluster: &Cluster, accounts: usize, arguments: &[&str]) -> Value {
        let mut all: Vec<_> = arguments.iter().map(ToString::to_string).collect();
        all.push(format!("--accounts={accounts}"));
        all.extend(cluster.nodes.iter().map(|node| format!("--pid={}", node.pid())));
        self.execute((cluster, false), all, PREPARATION_TIMEOUT).unwrap_or_else(|reason| log::fail(&reason))
    }

    fn run(
        &self,
        (server, tls): (&dyn Contender, bool),
        mut arguments: Vec<String>,
        timeout: Duration,
    ) -> Result<Value, String> {
        arguments.push(format!("--accounts={ACCOUNTS}"));
        arguments.extend(server.pids().iter().map(|pid| format!("--pid={pid}")));
        self.execute((server, tls), arguments, timeout)
    }

    fn execute(
        &self,
        (server, tls): (&dyn Contender, bool),
        arguments: Vec<String>,
        timeout: Duration,
    ) -> Result<Value, String> {
        let report = self.scratch.join("report.json");
        let mut all = vec![
            "--host=127.0.0.1".to_owned(),
            "--user=load{}@example.org".to_owned(),
            format!("--password={PASSWORD}"),
            format!("--settle-seconds={SETTLE_SECONDS}"),
            format!("--json={}", report.display()),
        ];
        for access in server.accesses() {
            let imap = if tls { access.imaps } else { access.imap };
            all.push(format!("--port={}", imap.port()));
            all.push(format!("--lmtp-port={}", access.lmtp.port()));
        }
        all.extend(server.pop3_ports().iter().map(|port| format!("--pop3-port={port}")));
        all.extend(arguments);
        let ended = Program::new(&self.program).arguments(all).within(timeout).run();
        if !ended.status.success() {
            // The last line holds the error.
            let reason = ended.errors.lines().last().unwrap_or("no reason was given");
            return Err(reason.to_owned());
        }
        let text = std::fs::read_to_string(report).map_err(|error| error.to_string())?;
        let report: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        Ok(report["figures"][0].clone())
    }
}

fn arguments(call: &RunSpec<'_>, repeats: usize) -> Vec<String> {
    let row = call.row;
    let mut arguments = vec![
        format!("--seconds={}", call.seconds),
        format!("--runs={repeats}"),
        format!("--seed={}", call.seed()),
    ];
    if let Some(bytes) = row.message_bytes {
        arguments.push(format!("--message-bytes={bytes}"));
    }
    if row.size_mix {
        arguments.push("--size-mix".to_owned());
    }
    if row.tls {
        arguments.push("--tls".to_owned());
    }
    if row.prepared {
        arguments.push("--prepared".to_owned());
    }
    arguments.push(row.load_name());
    arguments
}
