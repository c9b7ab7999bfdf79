//! Benchmarks of the server's memory growth with large mailboxes and messages.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::sleep;

use crate::message::message;
use crate::rows::Runs;
use crate::target::Target;

/// Sampling interval for the server's memory.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
const MAILBOX: &str = "load-large";
const MEBIBYTE: usize = 1 << 20;

/// Measures the server's memory growth while a session has a mailbox of `count` messages selected.
pub async fn select(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let target = runs.target;
    let mailbox = target.filled(count).await?;
    for _ in 0..runs.count() {
        target.make_cold().await?;
        let mut client = target.session(0).await?;
        let before = memory(target)?;
        let selected = async {
            let there = client.select(&mailbox).await?;
            // A server may complete SELECT before it has loaded the messages.
            client.command("NOOP").await?;
            Ok(there)
        };
        let (there, highest) = peak_during(target, selected).await?;
        ensure!(there == count, "found {there} messages, expected {count}");
        runs.value(kibibytes_between(before, highest));
        client.logout().await?;
    }
    Ok(())
}

/// Measures the server's memory growth while a message of the given size in MiB is appended and fetched.
pub async fn round_trip(runs: &mut Runs<'_>, mebibytes: usize) -> anyhow::Result<()> {
    let target = runs.target;
    for run in 0..runs.count() {
        let message = message(target.arguments.seed, run, mebibytes * MEBIBYTE);
        let mut client = target.session(0).await?;
        client.recreate(MAILBOX).await?;
        let before = memory(target)?;
        let ((), while_in) = peak_during(target, client.append(MAILBOX, &message)).await?;
        client.select(MAILBOX).await?;
        let (counts, while_out) = peak_during(target, client.command("FETCH 1 (BODY.PEEK[])")).await?;
        ensure!(
            counts.literal_bytes == message.len(),
            "fetched {} of {} bytes",
            counts.literal_bytes,
            message.len()
        );
        runs.value(kibibytes_between(before, while_in.max(while_out)));
        client.logout().await?;
    }
    Ok(())
}

/// Runs the operation and returns its result with the peak memory use.
async fn peak_during<T>(
    target: &Target,
    operation: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, u64)> {
    let mut highest = 0;
    let watch = async {
        loop {
            highest = highest.max(target.processes.pss_bytes());
            sleep(SAMPLE_INTERVAL).await;
        }
    };
    let done = tokio::select! {
        done = operation => done?,
        () = watch => unreachable!("the sampling loop never ends"),
    };
    Ok((done, highest.max(memory(target)?)))
}

fn memory(target: &Target) -> anyhow::Result<u64> {
    ensure!(!target.processes.is_empty(), "this row requires --pid");
    Ok(target.processes.pss_bytes())
}

#[expect(clippy::cast_precision_loss, reason = "memory sizes fit in an f64")]
fn kibibytes_between(before: u64, after: u64) -> f64 {
    (after as f64 - before as f64) / 1024.0
}
