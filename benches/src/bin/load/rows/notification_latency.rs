//! Benchmarks of notification latency while other connections saturate the server with writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::idle::{SHARED, Wait, waiting};
use super::rates::{Append, Mailboxes, appenders};
use crate::imap::Imap;
use crate::rows::Runs;
use crate::target::Target;
use crate::throughput::Worker;

/// Number of background writers, each with its own mailbox.
const WRITERS: usize = 32;
/// Interval between the messages whose notification is timed.
const INTERVAL: Duration = Duration::from_millis(50);
/// Number of the first timed message. No writer reaches it, which matters because a server may deduplicate messages.
const FIRST: usize = 1 << 30;

/// Records one latency per message and session, measured from when the APPEND is sent.
pub async fn latency(runs: &mut Runs<'_>, sessions: usize, wait: Wait) -> anyhow::Result<()> {
    let target = runs.target;
    let mut appender = target.session(0).await?;
    appender.recreate(SHARED).await?;
    let mut open = waiting(target, sessions, wait).await?;
    let mut writers = appenders(target, WRITERS, Mailboxes::Own).await?;
    let messages = messages_in(Duration::from_secs_f64(target.arguments.seconds));
    for run in 0..runs.count() {
        let numbers = run * messages..(run + 1) * messages;
        let is_over = Arc::new(AtomicBool::new(false));
        let mut writing = JoinSet::new();
        for writer in writers.drain(..) {
            writing.spawn(write_until(writer, Arc::clone(&is_over)));
        }
        let mut listeners = JoinSet::new();
        for client in open.drain(..) {
            listeners.spawn(await_notifications(client, numbers.start, messages));
        }
        let sent = append_timed(target, &mut appender, numbers).await?;
        let mut delays = Vec::new();
        while let Some(notified_at) = listeners.join_next().await {
            let (client, notified_at) = notified_at??;
            let each = notified_at.iter().zip(&sent);
            delays.extend(
                each.map(|(notified_at, sent)| notified_at.duration_since(*sent).as_secs_f64() * 1e3),
            );
            open.push(client);
        }
        is_over.store(true, Ordering::Relaxed);
        while let Some(writer) = writing.join_next().await {
            writers.push(writer??);
        }
        runs.delays(delays)?;
    }
    Ok(())
}

fn messages_in(duration: Duration) -> usize {
    let messages = duration.as_millis() / INTERVAL.as_millis();
    usize::try_from(messages).unwrap_or(usize::MAX).max(1)
}

async fn write_until(mut writer: Append, is_over: Arc<AtomicBool>) -> anyhow::Result<Append> {
    while !is_over.load(Ordering::Relaxed) {
        writer.step().await?;
    }
    Ok(writer)
}

/// Appends one message per [`INTERVAL`], or as fast as the server allows, and returns the send times.
async fn append_timed(
    target: &Target,
    appender: &mut Imap,
    numbers: std::ops::Range<usize>,
) -> anyhow::Result<Vec<Instant>> {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sent = Vec::new();
    for number in numbers {
        let message = target.message(FIRST + number);
        ticks.tick().await;
        sent.push(Instant::now());
        appender.append(SHARED, &message).await?;
    }
    Ok(sent)
}

/// Returns the times at which a session was notified of the next `messages` messages after the `known` ones.
async fn await_notifications(
    mut client: Imap,
    known: usize,
    messages: usize,
) -> anyhow::Result<(Imap, Vec<Instant>)> {
    let mut notified_at = Vec::new();
    while notified_at.len() < messages {
        // A server may report several messages at once.
        let reported = client.wait_for_messages(known + notified_at.len() + 1).await?;
        notified_at.resize((reported - known).min(messages), Instant::now());
    }
    Ok((client, notified_at))
}
