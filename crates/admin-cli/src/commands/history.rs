//! `facteur account history`.

use admin_access::reports::{Actor, History, HistoryItem};
use clap::Args;
use mailstore::ports::Administration;
use mailstore::support::{HistoryKind, HistoryQuery};

use crate::arguments::addresses::AccountArgument;
use crate::arguments::point_in_time::parse_millis;
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::{Format, json};

const COLUMNS: [Column; 6] = [
    ("TIME", Align::Left),
    ("KIND", Align::Left),
    ("COUNT", Align::Right),
    ("MAILBOX", Align::Left),
    ("BY", Align::Left),
    ("DETAIL", Align::Left),
];

/// Arguments of `account history`.
#[derive(Clone, Debug, Args)]
pub struct HistoryArguments {
    #[command(flatten)]
    pub(super) account: AccountArgument,
    /// Only since this time: a timestamp such as 2026-08-01T09:00:00+02:00, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    since: Option<u64>,
    /// Only before this time; same format as --since
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    before: Option<u64>,
    /// Only these kinds, comma-separated, e.g. moved,expunged
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = HistoryKind::parse)]
    kind: Vec<HistoryKind>,
    /// Only this mailbox, by its name now or then
    #[arg(long, value_name = "NAME")]
    mailbox: Option<String>,
    /// Only the delivery with this ID, which is in the MTA's log
    #[arg(long, value_name = "ID")]
    transaction: Option<String>,
    /// Only mail whose envelope sender contains this text
    #[arg(long, value_name = "TEXT")]
    from: Option<String>,
    /// Show at most this many items, newest first; 0 for all
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: u32,
}

pub(super) async fn run(
    arguments: &HistoryArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let HistoryArguments { account, since, before, kind, mailbox, transaction, from, limit } =
        arguments.clone();
    let query = HistoryQuery {
        since,
        before,
        kinds: kind.into_iter().map(i32::from).collect(),
        mailbox,
        transaction,
        sender: from,
        after: None,
        limit,
    };
    let history = History::from(service.account_history(&account.account, &query).await?);
    if format == Format::Json {
        return Ok(json::write_value(console.output, &history)?);
    }
    let mut table = TableWriter::begin(console.output, COLUMNS);
    history.items.into_iter().try_for_each(|item| table.push(row(item)))?;
    table.finish()?;
    if history.next.is_some() {
        writeln!(console.errors, "not shown: earlier items; use --before or --limit to list more")?;
    }
    let since = history.complete_since;
    Ok(writeln!(
        console.output,
        "Complete since: arrivals {}, changes {}, settings {}, logins and refusals {}.",
        since.arrivals, since.changes, since.settings, since.logins
    )?)
}

fn row(item: HistoryItem) -> [String; 6] {
    let Actor { party, name, protocol, address, program, app_password } = item.actor;
    let labelled = |label: &str, value: Option<String>| value.map(|value| format!("{label} {value}"));
    let detail = [
        item.detail,
        labelled("from", item.sender),
        labelled("to", item.recipient),
        labelled("script", item.script),
        item.line.map(|line| format!("line {line}")),
        labelled("UID", item.uids),
        item.size_bytes.map(|size| human(size.into())),
        labelled("transaction", item.transaction),
        labelled("first at", (item.time != item.until).then_some(item.time)),
    ];
    [
        item.until,
        item.kind,
        item.count.to_string(),
        joined([item.mailbox, item.to_mailbox], " -> "),
        joined(
            [
                party,
                name,
                protocol,
                address,
                program.map(|name| format!("{name:?}")),
                labelled("app password", app_password),
            ],
            " ",
        ),
        joined(detail, ", "),
    ]
}

fn joined(parts: impl IntoIterator<Item = Option<String>>, separator: &str) -> String {
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    if parts.is_empty() { "-".to_owned() } else { parts.join(separator) }
}
