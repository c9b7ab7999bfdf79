//! Times the runs of one row and aggregates their samples.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::processes::{ThreadTimes, idle_time};
use crate::report::{RowResult, Sample, Unit};
use crate::statistics::{Summary, quantile};
use crate::target::Target;
use crate::throughput::{self, Worker};

/// The runs of one row.
pub struct Runs<'a> {
    pub target: &'a Target,
    samples: Vec<Sample>,
    /// By process.
    cpu_times: Vec<Duration>,
    serial_times: ThreadTimes,
    /// Cores used by the server, and idle cores, in each throughput run.
    cores: Vec<[f64; 2]>,
}

impl<'a> Runs<'a> {
    pub fn new(target: &'a Target) -> Self {
        Self {
            target,
            samples: Vec::new(),
            cpu_times: Vec::new(),
            serial_times: ThreadTimes::new(),
            cores: Vec::new(),
        }
    }

    pub fn count(&self) -> usize {
        self.target.arguments.runs
    }

    /// Times one operation, in ms.
    pub async fn time<T>(&mut self, operation: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let used = self.target.processes.cpu_times();
        let start = Instant::now();
        let done = operation.await?;
        let value = start.elapsed().as_secs_f64() * 1e3;
        self.push(Sample { value, operations: 1, latency: None }, &used, self.target.processes.cpu_times());
        Ok(done)
    }

    /// Times a batch of `operations` and records the rate per second.
    pub async fn rate(
        &mut self,
        operations: usize,
        all: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let used = self.target.processes.cpu_times();
        let start = Instant::now();
        all.await?;
        #[expect(clippy::cast_precision_loss, reason = "an operation count fits in an f64")]
        let value = operations as f64 / start.elapsed().as_secs_f64();
        self.push(Sample { value, operations, latency: None }, &used, self.target.processes.cpu_times());
        Ok(())
    }

    /// Measures the throughput of `workers` for one run and returns them.
    pub async fn throughput<W: Worker>(&mut self, workers: Vec<W>) -> anyhow::Result<Vec<W>> {
        let used = self.settled_cpu_times().await?;
        let serial = self.target.processes.serial_times();
        let duration = Duration::from_secs_f64(self.target.arguments.seconds);
        let (start, idle) = (Instant::now(), idle_time());
        let (sample, workers) = throughput::measure(workers, duration).await?;
        let (idle, elapsed) = (idle_time().saturating_sub(idle), start.elapsed());
        let times = [self.push(sample, &used, self.settled_cpu_times().await?), idle];
        for (name, time) in self.target.processes.serial_times() {
            *self.serial_times.entry(name).or_default() +=
                time.saturating_sub(serial.get(name).copied().unwrap_or_default());
        }
        self.cores.push(times.map(|time| time.div_duration_f64(elapsed)));
        Ok(workers)
    }

    /// Records a value measured by the caller.
    pub fn value(&mut self, value: f64) {
        self.samples.push(Sample { value, operations: 0, latency: None });
    }

    /// Records per-operation latencies in ms; the sample's value is their p99.
    pub fn delays(&mut self, mut delays: Vec<f64>) -> anyhow::Result<()> {
        delays.sort_by(f64::total_cmp);
        let latency = quantile(&delays, 0.5).zip(quantile(&delays, 0.99));
        let (_, value) = latency.context("no latencies were recorded")?;
        self.samples.push(Sample { value, operations: 0, latency });
        Ok(())
    }

    /// Returns the server's CPU times, with `--until-idle` once it is idle.
    async fn settled_cpu_times(&self) -> anyhow::Result<Vec<Duration>> {
        if self.target.arguments.until_idle {
            self.target.processes.cpu_times_once_idle().await
        } else {
            Ok(self.target.processes.cpu_times())
        }
    }

    /// Records a run, and returns the CPU time that the server has used for it.
    fn push(&mut self, sample: Sample, used_before: &[Duration], used: Vec<Duration>) -> Duration {
        let times = used.into_iter().zip(used_before);
        let times: Vec<_> = times.map(|(now, before)| now.saturating_sub(*before)).collect();
        self.cpu_times.resize(times.len(), Duration::ZERO);
        for (sum, time) in self.cpu_times.iter_mut().zip(&times) {
            *sum += *time;
        }
        self.samples.push(sample);
        times.iter().sum()
    }

    pub fn into_result(self, row: String, unit: Unit) -> anyhow::Result<RowResult> {
        let values: Vec<f64> = self.samples.iter().map(|sample| sample.value).collect();
        let operations: usize = self.samples.iter().map(|sample| sample.operations).sum();
        #[expect(clippy::cast_precision_loss, reason = "an operation count fits in an f64")]
        let each = |time: &Duration| time.as_secs_f64() * 1e3 / operations as f64;
        let by_process: Vec<f64> = self.cpu_times.iter().filter(|_| operations > 0).map(each).collect();
        Ok(RowResult {
            summary: Summary::of(&values).context("no run was measured")?,
            p50_ms: median(self.samples.iter().filter_map(|sample| Some(sample.latency?.0))),
            p99_ms: median(self.samples.iter().filter_map(|sample| Some(sample.latency?.1))),
            processor_ms: by_process.iter().copied().reduce(|sum, time| sum + time),
            processor_ms_by_pid: by_process,
            processor_ms_by_thread: self
                .serial_times
                .iter()
                .map(|(name, time)| (*name, each(time)))
                .collect(),
            server_cores: median(self.cores.iter().map(|[server, _]| *server)),
            idle_cores: median(self.cores.iter().map(|[_, idle]| *idle)),
            row,
            unit,
            values,
        })
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    quantile(&values, 0.5)
}
