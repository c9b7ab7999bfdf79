//! Benchmarks Facteur against Debian's Dovecot on this machine: the same load runs on each in turn, and the results
//! form one table.
//!
//! [`rows`] lists the benchmarks, [`variant`] the servers and their configurations, [`equivalence`]
//! the checks that both respond alike before their speeds are compared, [`load`] runs the server-agnostic load
//! generator, and [`table`] formats the results. Start reading at [`Comparison::run`].

pub mod equivalence;
pub mod load;
pub mod machine;
pub mod measurement;
pub mod replicated;
pub mod rows;
pub mod servers;
pub mod table;
pub mod variant;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::{Program, log, wait};
use tokio::signal::unix::{SignalKind, signal};

use load::{Load, RunSpec};
use measurement::Measurement;
use rows::Row;
use servers::Servers;
use table::RowResult;
use variant::ServerVariant;

/// Pause after a restart, so that the work of starting does not compete with the one command that is timed.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Returns a flag that is set on SIGINT and SIGTERM. Exiting immediately would orphan the servers.
#[must_use]
pub fn interrupt_flag() -> Arc<AtomicBool> {
    let over = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&over);
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime for signals").block_on(async {
            let mut terminate = signal(SignalKind::terminate()).expect("a handler");
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                _ = terminate.recv() => {}
            }
        });
        log::info("stopping after the current run");
        flag.store(true, Ordering::SeqCst);
    });
    over
}

/// Options of a comparison.
#[derive(Clone, Debug)]
pub struct Options {
    /// Path of the load generator.
    pub load: PathBuf,
    /// Names or name prefixes of the rows to measure; if empty, the default rows.
    pub chosen: Vec<String>,
    /// Number of runs per server and row.
    pub runs: usize,
    /// Duration of each run of a throughput row, in seconds.
    pub seconds: f64,
    /// Divisor for the mailbox sizes and idle session counts in the table of rows.
    pub divisor: usize,
    /// Whether to also measure a cluster of three storage nodes and two proxies, and in the rows of the size mix a replicated Dovecot.
    pub cluster: bool,
    /// Another Facteur binary to compare with, instead of Dovecot.
    pub baseline: Option<PathBuf>,
    /// Whether every row is measured on Dovecot and on one process and a cluster of each build.
    pub side_by_side: bool,
    /// When set, the comparison stops after the current run.
    pub over: Arc<AtomicBool>,
}

/// A comparison in progress.
#[derive(Debug)]
pub struct Comparison {
    options: Options,
    servers: Servers,
}

impl Comparison {
    /// Prepares a comparison; servers are started on first use.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self { servers: Servers::new(Load::new(&options.load), options.baseline.clone()), options }
    }

    /// Measures all rows and returns a line for each.
    ///
    /// # Panics
    /// If a server does not come up.
    #[must_use]
    pub fn run(&mut self) -> Vec<RowResult> {
        let mut lines = Vec::new();
        for group in rows::chosen(&self.options.chosen) {
            if self.is_over() {
                break;
            }
            let group: Vec<Row> = group
                .iter()
                .map(|row| match self.options.baseline {
                    Some(_) if !self.options.side_by_side => row.against_baseline(),
                    Some(_) | None => row.clone(),
                })
                .map(|row| row.smaller(self.options.divisor))
                .collect();
            let (measured, time) = timed(|| self.measure(&group));
            for line in measured {
                log::info(&line.to_string());
                lines.push(line);
            }
            log::info(&format!("  took {time:.0?}"));
        }
        lines
    }

    /// Measures a group of rows, each of which may depend on the state left by the previous one.
    fn measure(&mut self, group: &[Row]) -> Vec<RowResult> {
        let mut variants = group.first().map(Row::variants).unwrap_or_default();
        if self.options.cluster && group.iter().all(Row::suits_cluster) {
            variants.push(ServerVariant::Cluster);
            if variants.contains(&ServerVariant::DovecotZstd) {
                variants.push(ServerVariant::DovecotReplicated);
            }
        }
        if self.options.side_by_side {
            let ours = [ServerVariant::Facteur, ServerVariant::Cluster];
            let earlier = self.options.baseline.iter().flat_map(|_| ours.map(ServerVariant::baseline));
            variants =
                [ServerVariant::DovecotAlways, ServerVariant::DovecotZstd, ServerVariant::DovecotReplicated]
                    .into_iter()
                    .chain(ours)
                    .chain(earlier)
                    .collect();
        }
        let differences: Vec<_> = group.iter().map(|row| self.servers.differences(row, &variants)).collect();
        let mut measurements: Vec<BTreeMap<ServerVariant, Measurement>> = vec![BTreeMap::new(); group.len()];
        let runs = group.iter().map(|row| row.runs_max.min(self.options.runs)).max();
        for run in 0..runs.unwrap_or_default() {
            for variant in &variants {
                for (row, measurements) in group.iter().zip(&mut measurements) {
                    let measurement = measurements.entry(*variant).or_default();
                    self.measure_once(row, *variant, run, measurement);
                }
            }
            // Rotate the order, so that no server always runs after the same one.
            variants.rotate_left(1);
        }
        let lines = group.iter().zip(measurements).zip(differences);
        lines
            .map(|((row, measurements), differences)| RowResult {
                row: row.clone(),
                measurements,
                differences,
            })
            .collect()
    }

    fn is_over(&self) -> bool {
        self.options.over.load(Ordering::SeqCst)
    }

    fn measure_once(&mut self, row: &Row, variant: ServerVariant, run: usize, measurement: &mut Measurement) {
        if measurement.failure.is_some() || self.is_over() {
            return;
        }
        // Dovecot hibernates a session only if it gets an inotify instance, so all steps together stay below 1,024.
        let row = match variant {
            ServerVariant::DovecotHibernating => &row.smaller(5),
            _ => row,
        };
        let call = RunSpec { row, seconds: self.options.seconds, run };
        if run == 0
            && let Err(failure) = self.servers.prepare(variant, &call)
        {
            measurement.add(Err(failure));
            return;
        }
        if row.restarts {
            self.servers.get(variant).restart();
            wait::pass(RESTART_PAUSE);
        }
        // Otherwise this run would pay for writing back what earlier ones left in the page cache.
        Program::new("sync").arguments(["--file-system"]).arguments([std::env::temp_dir()]).succeed();
        let measured = self.servers.measure(variant, &call);
        measurement.add(measured);
    }
}
