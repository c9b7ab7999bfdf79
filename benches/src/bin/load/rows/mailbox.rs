//! Benchmarks that time one command over all messages of a mailbox.

use anyhow::ensure;

use crate::message::{CORRESPONDENTS, RARE_EVERY, RARE_WORD, correspondent};
use crate::rows::Runs;
use crate::target::Contents;

/// The items that a client fetches to display a message list.
pub const LIST_ITEMS: &str = "(ENVELOPE BODYSTRUCTURE FLAGS INTERNALDATE RFC822.SIZE)";
const SCRATCH: &str = "load-scratch";
const SCRATCH_SOURCE: &str = "load-scratch-source";

/// Sends `batch_size` messages per APPEND. Leaves the last mailbox in place for [`list_first`].
pub async fn fill(runs: &mut Runs<'_>, count: usize, batch_size: usize) -> anyhow::Result<()> {
    let target = runs.target;
    let mut client = target.session(0).await?;
    ensure!(
        batch_size == 1 || client.supports_multi_append(),
        "the server does not support MULTIAPPEND with LITERAL+"
    );
    for _ in 0..runs.count() {
        client.recreate(SCRATCH).await?;
        runs.rate(count, target.fill(&mut client, SCRATCH, count, batch_size)).await?;
    }
    client.logout().await
}

/// Runs one unmeasured warm-up, then the measured runs in the same session.
pub async fn fetch(runs: &mut Runs<'_>, count: usize, items: &str) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    let command = format!("FETCH 1:* {items}");
    let first = client.command(&command).await?;
    for _ in 0..runs.count() {
        let counts = runs.time(client.command(&command)).await?;
        ensure!(counts.fetched == count, "{} of {count} messages were fetched", counts.fetched);
        ensure!(counts.literal_bytes == first.literal_bytes, "the second response differs from the first");
    }
    let bodies = items.contains("BODY.PEEK[]");
    let expected = if bodies { bytes_of(runs, count) } else { first.literal_bytes };
    ensure!(first.literal_bytes == expected, "received {} of {expected} bytes", first.literal_bytes);
    client.logout().await
}

fn bytes_of(runs: &Runs<'_>, count: usize) -> usize {
    (0..count).map(|number| runs.target.message_in_filled(number).len()).sum()
}

/// Each run fills a new mailbox, so that nothing is cached from an earlier FETCH.
pub async fn list_first(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    for _ in 0..runs.count() {
        if !runs.target.arguments.prepared {
            let mut filler = runs.target.session(0).await?;
            filler.recreate(SCRATCH).await?;
            runs.target.fill(&mut filler, SCRATCH, count, 1).await?;
            filler.logout().await?;
        }
        runs.target.make_cold().await?;
        let mut client = runs.target.session(0).await?;
        client.select(SCRATCH).await?;
        let counts = runs.time(client.command(&format!("FETCH 1:* {LIST_ITEMS}"))).await?;
        ensure!(counts.fetched == count, "{} of {count} messages were fetched", counts.fetched);
        client.logout().await?;
    }
    Ok(())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreResponses {
    Untagged,
    Silent,
}

/// Alternately sets and clears \Flagged, so that every STORE changes every message.
pub async fn store(runs: &mut Runs<'_>, count: usize, responses: StoreResponses) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    client.command("STORE 1:* -FLAGS.SILENT (\\Flagged)").await?;
    let (item, expected_responses) = match responses {
        StoreResponses::Untagged => ("FLAGS", count),
        StoreResponses::Silent => ("FLAGS.SILENT", 0),
    };
    for run in 0..runs.count() {
        let adds = run.is_multiple_of(2);
        let sign = if adds { '+' } else { '-' };
        let counts = runs.time(client.command(&format!("STORE 1:* {sign}{item} (\\Flagged)"))).await?;
        ensure!(
            counts.fetched == expected_responses,
            "received {} responses, expected {expected_responses}",
            counts.fetched
        );
        let flagged = client.command("SEARCH FLAGGED").await?.found;
        let expected = if adds { count } else { 0 };
        ensure!(flagged == expected, "{flagged} messages are flagged instead of {expected}");
    }
    client.logout().await
}

pub async fn copy(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    for _ in 0..runs.count() {
        client.recreate(SCRATCH).await?;
        runs.time(client.command(&format!("COPY 1:* {SCRATCH}"))).await?;
        let there = client.messages(SCRATCH).await?;
        ensure!(there == Some(count), "{there:?} of {count} messages were copied");
        client.command(&format!("DELETE {SCRATCH}")).await?;
    }
    client.logout().await
}

pub async fn move_all(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    for _ in 0..runs.count() {
        // A server may close the connection of a session whose selected mailbox is deleted.
        client.select(&mailbox).await?;
        client.recreate(SCRATCH).await?;
        client.recreate(SCRATCH_SOURCE).await?;
        client.command(&format!("COPY 1:* {SCRATCH_SOURCE}")).await?;
        client.select(SCRATCH_SOURCE).await?;
        let counts = runs.time(client.command(&format!("MOVE 1:* {SCRATCH}"))).await?;
        ensure!(counts.expunged == count, "{} of {count} messages were expunged", counts.expunged);
        let there = client.messages(SCRATCH).await?;
        ensure!(there == Some(count), "{there:?} of {count} messages were moved");
    }
    client.select(&mailbox).await?;
    client.command(&format!("DELETE {SCRATCH}")).await?;
    client.command(&format!("DELETE {SCRATCH_SOURCE}")).await?;
    client.logout().await
}

/// Each run searches for a different sender, so that no result can be cached.
pub async fn search_from(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    for run in 0..runs.count() {
        let expected = (0..count).filter(|number| number % CORRESPONDENTS == run % CORRESPONDENTS).count();
        let command = format!("SEARCH FROM {}", correspondent(run));
        let counts = runs.time(client.command(&command)).await?;
        ensure!(counts.found == expected, "{} found instead of {expected}", counts.found);
    }
    client.logout().await
}

/// Uses distinct messages, since a full-text index would store copies only once.
pub async fn search_text(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled_with(Contents::Distinct, count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    for _ in 0..runs.count() {
        let counts = runs.time(client.command(&format!("SEARCH TEXT {RARE_WORD}"))).await?;
        let expected = count.div_ceil(RARE_EVERY);
        ensure!(counts.found == expected, "{} found instead of {expected}", counts.found);
    }
    client.logout().await
}

/// Sort orders that clients use. Each run uses a different one, so that no result can be cached.
pub const ORDERS: [&str; 6] = [
    "SORT (DATE)",
    "SORT (SUBJECT)",
    "SORT (REVERSE FROM DATE)",
    "SORT (REVERSE ARRIVAL)",
    "SORT (TO)",
    "SORT (REVERSE SIZE)",
];

/// Cycles through commands that return all messages.
pub async fn listed(
    runs: &mut Runs<'_>,
    (contents, count): (Contents, usize),
    commands: &[&str],
) -> anyhow::Result<()> {
    let mailbox = runs.target.filled_with(contents, count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    for command in commands.iter().cycle().take(runs.count()) {
        let counts = runs.time(client.command(&format!("{command} UTF-8 ALL"))).await?;
        ensure!(counts.found == count, "{} of {count} messages were listed", counts.found);
    }
    client.logout().await
}

pub async fn select_first(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    for _ in 0..runs.count() {
        runs.target.make_cold().await?;
        let mut client = runs.target.session(0).await?;
        let there = runs.time(client.select(&mailbox)).await?;
        ensure!(there == count, "found {there} messages, expected {count}");
        client.logout().await?;
    }
    Ok(())
}

/// The first SELECT of the session is not measured.
pub async fn select(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    for _ in 0..runs.count() {
        let there = runs.time(client.select(&mailbox)).await?;
        ensure!(there == count, "found {there} messages, expected {count}");
    }
    client.logout().await
}

/// Times a STORE on the newest message in a session that has been idle.
pub async fn store_after_pause(runs: &mut Runs<'_>, count: usize) -> anyhow::Result<()> {
    let mailbox = runs.target.filled(count).await?;
    let mut client = runs.target.session(0).await?;
    client.select(&mailbox).await?;
    client.command(&format!("STORE {count} -FLAGS (\\Flagged)")).await?;
    for sign in ['+', '-'].into_iter().cycle().take(runs.count()) {
        tokio::time::sleep(std::time::Duration::from_secs_f64(runs.target.arguments.settle_seconds)).await;
        let command = format!("STORE {count} {sign}FLAGS (\\Flagged)");
        let counts = runs.time(client.command(&command)).await?;
        ensure!(counts.fetched == 1, "got {} responses", counts.fetched);
    }
    client.logout().await
}
