//! Throughput measurement: concurrent workers repeat one operation for a fixed time.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::task::JoinSet;

use crate::report::Sample;
use crate::statistics::quantile;

/// Repeats one operation over its own connection.
pub trait Worker: Send + 'static {
    fn step(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send;
}

/// Runs all workers concurrently for `duration`. Returns their throughput and the workers.
pub async fn measure<W: Worker>(workers: Vec<W>, duration: Duration) -> anyhow::Result<(Sample, Vec<W>)> {
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    let end = start + duration;
    for mut worker in workers {
        tasks.spawn(async move {
            let mut times = Vec::new();
            loop {
                let begun = Instant::now();
                if begun >= end {
                    return anyhow::Ok((times, worker));
                }
                worker.step().await?;
                times.push(begun.elapsed().as_secs_f64() * 1e3);
            }
        });
    }
    let (mut times, mut workers) = (Vec::new(), Vec::new());
    while let Some(done) = tasks.join_next().await {
        let (mut some, worker) = done??;
        times.append(&mut some);
        workers.push(worker);
    }
    // The last operations finish after the deadline, so divide by the actual elapsed time.
    let elapsed = start.elapsed().as_secs_f64();
    ensure!(!times.is_empty(), "no operation completed in {duration:?}");
    times.sort_by(f64::total_cmp);
    #[expect(clippy::cast_precision_loss, reason = "an operation count fits in an f64")]
    let value = times.len() as f64 / elapsed;
    let sample =
        Sample { value, operations: times.len(), latency: quantile(&times, 0.5).zip(quantile(&times, 0.99)) };
    Ok((sample, workers))
}
