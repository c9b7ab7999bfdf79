//! The benchmarks, one per report row, and the loop that runs them.

mod filing;
mod idle;
mod list;
mod mailbox;
mod memory;
mod notification_latency;
mod polls;
mod rates;
mod runs;
mod table;

use std::io::Write as _;

use anyhow::Context;

use crate::arguments::Arguments;
use crate::report::{Report, load_average};
use crate::statistics::Summary;
use crate::target::{Contents, MESSAGES_PER_APPEND, Target};

pub use runs::Runs;
pub use table::{Kind, Row};

const THREAD: &[&str] = &["THREAD REFERENCES"];

/// Runs all rows named on the command line.
pub async fn run(arguments: Arguments) -> anyhow::Result<Report> {
    let (label, rows) = (arguments.label.clone(), arguments.rows.clone());
    let target = Target::new(arguments)?;
    let load_before = load_average();
    let mut results = Vec::new();
    for row in rows {
        let description = row.description()?;
        let name = format!("{}:{}", description.name, row.number);
        let mut runs = Runs::new(&target);
        measure(row, &mut runs).await.with_context(|| format!("row {name}"))?;
        let result = runs.into_result(name, description.unit)?;
        let Summary { median, min, max } = result.summary;
        // Progress goes to stderr; the report goes to stdout.
        writeln!(
            std::io::stderr(),
            "{}: {median:.3} ({min:.3} to {max:.3}) {}",
            result.row,
            description.unit_name()
        )?;
        results.push(result);
    }
    Ok(Report { label, load_before, load_after: load_average(), results })
}

async fn measure(row: Row, runs: &mut Runs<'_>) -> anyhow::Result<()> {
    let count = row.number;
    match row.kind {
        Kind::Login => rates::login(runs, count).await,
        Kind::Check => polls::poll(runs, count, polls::Protocol::Imap).await,
        Kind::Poll => polls::poll(runs, count, polls::Protocol::Pop3).await,
        Kind::StorePaused => mailbox::store_after_pause(runs, count).await,
        Kind::Append => rates::append(runs, count, rates::Mailboxes::Own).await,
        Kind::AppendShared => rates::append(runs, count, rates::Mailboxes::Shared).await,
        Kind::Deliver => rates::deliver(runs, count, filing::ORDINARY).await,
        Kind::DeliverFiled => rates::deliver(runs, count, filing::BY_SCRIPT).await,
        Kind::Read => rates::read(runs, count).await,
        Kind::Life => rates::life(runs, count).await,
        Kind::Download => rates::download(runs, count).await,
        Kind::Populate => rates::populate(runs, count).await,
        Kind::Fill => mailbox::fill(runs, count, 1).await,
        Kind::MultiAppend => mailbox::fill(runs, count, MESSAGES_PER_APPEND).await,
        Kind::FetchFlags => mailbox::fetch(runs, count, "(FLAGS)").await,
        Kind::FetchListFirst => mailbox::list_first(runs, count).await,
        Kind::FetchList => mailbox::fetch(runs, count, mailbox::LIST_ITEMS).await,
        Kind::FetchBodies => mailbox::fetch(runs, count, "(BODY.PEEK[])").await,
        Kind::Store => mailbox::store(runs, count, mailbox::StoreResponses::Untagged).await,
        Kind::StoreSilent => mailbox::store(runs, count, mailbox::StoreResponses::Silent).await,
        Kind::Copy => mailbox::copy(runs, count).await,
        Kind::Move => mailbox::move_all(runs, count).await,
        Kind::SearchFrom => mailbox::search_from(runs, count).await,
        Kind::SearchText => mailbox::search_text(runs, count).await,
        Kind::Sort => mailbox::listed(runs, (Contents::Copies, count), &mailbox::ORDERS).await,
        Kind::Thread => mailbox::listed(runs, (Contents::Copies, count), THREAD).await,
        Kind::ThreadTangled => mailbox::listed(runs, (Contents::Tangled, count), THREAD).await,
        Kind::SelectFirst => mailbox::select_first(runs, count).await,
        Kind::Select => mailbox::select(runs, count).await,
        Kind::SelectMemory => memory::select(runs, count).await,
        Kind::RoundTripMemory => memory::round_trip(runs, count).await,
        Kind::Idle => idle::memory(runs, count).await,
        Kind::FanOut => idle::fan_out(runs, count, idle::Wait::Idle).await,
        Kind::FanOutNotify => idle::fan_out(runs, count, idle::Wait::Notify).await,
        Kind::NotificationLatency => notification_latency::latency(runs, count, idle::Wait::Idle).await,
        Kind::NotificationLatencyNotify => {
            notification_latency::latency(runs, count, idle::Wait::Notify).await
        }
        Kind::List => list::list(runs, count, list::Listing::All).await,
        Kind::Lsub => list::list(runs, count, list::Listing::Subscribed).await,
        Kind::ListStatus => list::list(runs, count, list::Listing::Counted).await,
    }
}
