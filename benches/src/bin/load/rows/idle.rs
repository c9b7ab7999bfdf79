//! Benchmarks of idle sessions: memory use and notification fan-out.

use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::imap::Imap;
use crate::rows::Runs;
use crate::target::Target;

const MAILBOX: usize = 10_000;
/// The mailbox that the sessions watch.
pub const SHARED: &str = "load-fan-out";

/// Measures memory per session. Each session selects a mailbox of 10,000 messages and idles; memory is sampled after a
/// settling delay. Each run adds sessions to the open ones, which keeps the server from reusing freed memory. An
/// unmeasured run comes first, so that shared state and what the server frees after the fill are not counted.
pub async fn memory(runs: &mut Runs<'_>, sessions: usize) -> anyhow::Result<()> {
    let target = runs.target;
    ensure!(!target.processes.is_empty(), "this row requires --pid");
    let mailbox = target.filled(MAILBOX).await?;
    let settle = Duration::from_secs_f64(target.arguments.settle_seconds);
    let (mut open, mut previous) = (Vec::new(), None);
    for _ in 0..=runs.count() {
        for number in 0..sessions {
            let client = idle_on(target, number, &mailbox).await;
            open.push(client.with_context(|| format!("session {number}"))?);
        }
        sleep(settle).await;
        let after = target.processes.pss_bytes();
        let Some(before) = previous.replace(after) else {
            continue;
        };
        #[expect(clippy::cast_precision_loss, reason = "memory sizes fit in an f64")]
        let each = (after as f64 - before as f64) / 1024.0 / sessions as f64;
        runs.value(each);
    }
    Ok(())
}

/// All sessions log in to the account that owns the mailbox.
async fn idle_on(target: &Target, number: usize, mailbox: &str) -> anyhow::Result<Imap> {
    let mut client = target.session_as(number, 0).await?;
    client.select(mailbox).await?;
    client.idle().await?;
    Ok(client)
}

/// How sessions subscribe to changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// IDLE (RFC 2177).
    Idle,
    /// NOTIFY on an unselected mailbox, with no further command (RFC 5465).
    Notify,
}

/// Opens sessions that wait for new messages in [`SHARED`].
pub async fn waiting(target: &Target, sessions: usize, wait: Wait) -> anyhow::Result<Vec<Imap>> {
    let mut open = Vec::new();
    for number in 0..sessions {
        open.push(match wait {
            Wait::Idle => idle_on(target, number, SHARED).await?,
            Wait::Notify => notified(target, number).await?,
        });
    }
    Ok(open)
}

/// Leaves the mailbox unselected: Dovecot reports changes to the selected mailbox only during a command or IDLE.
async fn notified(target: &Target, number: usize) -> anyhow::Result<Imap> {
    let mut client = target.session_as(number, 0).await?;
    client.command(&format!("NOTIFY SET (mailboxes {SHARED} (MessageNew MessageExpunge))")).await?;
    Ok(client)
}

pub async fn fan_out(runs: &mut Runs<'_>, sessions: usize, wait: Wait) -> anyhow::Result<()> {
    let target = runs.target;
    let mut writer = target.session(0).await?;
    writer.recreate(SHARED).await?;
    let mut open = waiting(target, sessions, wait).await?;
    for run in 1..=runs.count() {
        let message = target.message(run);
        let append = writer.append(SHARED, &message);
        open = runs.time(wait_until_notified(open, run, append)).await?;
        // Some servers coalesce notifications; each run must measure a single one.
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Applies the change and waits until every session has been notified of `count` messages.
async fn wait_until_notified(
    open: Vec<Imap>,
    count: usize,
    change: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<Vec<Imap>> {
    let mut tasks = JoinSet::new();
    for mut client in open {
        tasks.spawn(async move { client.wait_for_messages(count).await.map(|_| client) });
    }
    change.await?;
    let mut open = Vec::new();
    while let Some(client) = tasks.join_next().await {
        open.push(client??);
    }
    Ok(open)
}
