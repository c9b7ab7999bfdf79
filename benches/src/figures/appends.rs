//! The cost of replication for APPEND throughput.

use std::path::Path;

use super::BenchmarkResult;
use crate::comparison::load::{Load, RunSpec};
use crate::comparison::measurement::Measurement as Measured;
use crate::comparison::rows;
use crate::comparison::variant::ServerVariant;

/// The row of the Dovecot comparison that is measured here.
const ROW: &str = "append:32";
/// Runs per server; the median counts.
const RUNS: usize = 9;
/// Duration of each run.
const SECONDS: f64 = 2.0;

/// Measures one process, and three storage nodes behind two proxies. Runs alternate, since machine performance varies
/// from minute to minute. `load` is the load generator.
///
/// # Panics
/// If a server does not come up, or rejects a message.
#[must_use]
pub fn measure(load: &Path) -> Vec<BenchmarkResult> {
    let load = Load::new(load);
    let mut rows = rows::chosen(&[ROW.to_owned()]).into_iter().flatten();
    let row = rows.find(|row| row.name() == ROW);
    let row = row.expect("invariant: a row of the table");
    let servers = [ServerVariant::Facteur, ServerVariant::Cluster].map(|variant| variant.start(None));
    let mut measured = [Measured::default(), Measured::default()];
    for run in 0..RUNS {
        for (server, measured) in servers.iter().zip(&mut measured) {
            let call = RunSpec { row, seconds: SECONDS, run };
            measured.add(load.measure(&**server, &call));
        }
    }
    let rates = measured.each_ref().map(|turns| turns.median().expect("all messages are accepted"));
    let processor = measured.map(|turns| turns.processor_ms().unwrap_or(f64::NAN));
    let result = |name: &str, value: String, aim| BenchmarkResult {
        name: format!("{}, {name}", row.text),
        value,
        aim,
    };
    vec![
        result("one process", format!("{:.0} /s", rates[0]), ""),
        result("its CPU time", format!("{:.2} ms", processor[0]), ""),
        result("three storage nodes", format!("{:.0} /s", rates[1]), ""),
        result("their CPU time", format!("{:.2} ms", processor[1]), ""),
        result("ratio", format!("{:.2}", rates[1] / rates[0]), "at least 0.3"),
    ]
}
