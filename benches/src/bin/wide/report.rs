//! The results, with the worst ratios first.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use cluster_tests::log;
use comfy_table::{Table, presets};

use crate::site::Kind;

/// One run of a job.
#[derive(Clone, Copy)]
pub struct Sample {
    pub time: Duration,
    /// The messages that it has found or listed, in which all servers must agree.
    pub hits: usize,
}

/// The runs of a job, by factor and server.
#[derive(Default)]
struct Row(BTreeMap<(usize, Kind), Sample>);

impl Row {
    /// Returns the time of one process, divided by Dovecot's.
    fn ratio(&self, factor: usize) -> Option<f64> {
        let (ours, theirs) = (self.0.get(&(factor, Kind::Facteur))?, self.0.get(&(factor, Kind::Dovecot))?);
        Some(ours.time.div_duration_f64(theirs.time))
    }

    fn worst_ratio(&self) -> f64 {
        self.0.keys().filter_map(|&(factor, _)| self.ratio(factor)).fold(0.0, f64::max)
    }
}

#[derive(Default)]
pub struct Report {
    rows: BTreeMap<String, Row>,
    failures: Vec<String>,
}

impl Report {
    /// Adds a run, unless its answers differ from another server's.
    pub fn add(&mut self, name: String, kind: Kind, factor: usize, sample: Sample) {
        let runs = &mut self.rows.entry(name.clone()).or_default().0;
        let differing = runs.iter().find(|(key, other)| key.0 == factor && other.hits != sample.hits);
        let differing = differing.map(|(key, other)| format!("{:?} found {}", key.1, other.hits));
        match differing {
            Some(other) => {
                self.fail(format!("{name}, {kind:?}, ×{factor}: found {} messages, but {other}", sample.hits))
            }
            None => {
                runs.insert((factor, kind), sample);
            }
        }
    }

    pub fn fail(&mut self, failure: String) {
        log::info(&format!("failed: {failure}"));
        self.failures.push(failure);
    }

    pub fn outcome(&self) -> anyhow::Result<()> {
        ensure!(self.failures.is_empty(), "these jobs failed:\n{}", self.failures.join("\n"));
        Ok(())
    }

    /// Returns a Markdown table of milliseconds, and the geometric means of the ratios.
    pub fn text(&self, kinds: &[Kind], factors: &[usize]) -> String {
        let mut header = vec!["Job, ms of CPU time".to_owned()];
        for factor in factors {
            header.extend(kinds.iter().map(|kind| format!("{kind:?} ×{factor}")));
            header.push(format!("Ratio ×{factor}"));
        }
        let mut table = Table::new();
        table.load_style(presets::ASCII_MARKDOWN);
        table.set_header(header);
        let mut rows: Vec<(&String, &Row)> = self.rows.iter().collect();
        rows.sort_by(|one, other| other.1.worst_ratio().total_cmp(&one.1.worst_ratio()));
        for (name, row) in rows {
            let mut cells = vec![name.clone()];
            for &factor in factors {
                for &kind in kinds {
                    let millis = row.0.get(&(factor, kind)).map(|sample| sample.time.as_secs_f64() * 1e3);
                    cells.push(millis.map(|millis| format!("{millis:.1}")).unwrap_or_default());
                }
                cells.push(row.ratio(factor).map(|ratio| format!("{ratio:.2}")).unwrap_or_default());
            }
            table.add_row(cells);
        }
        let means: Vec<String> = factors.iter().filter_map(|&factor| self.mean(factor)).collect();
        format!("{table}\n\n{}", means.join("\n"))
    }

    fn mean(&self, factor: usize) -> Option<String> {
        let logarithms: Vec<f64> =
            self.rows.values().filter_map(|row| row.ratio(factor)).map(f64::ln).collect();
        if logarithms.is_empty() {
            return None;
        }
        let mean = (logarithms.iter().sum::<f64>() / logarithms.len() as f64).exp();
        Some(format!("Geometric mean of {} ratios, ×{factor}: {mean:.2}", logarithms.len()))
    }
}
