//! `facteur account add --file`: bulk account creation, in which each line succeeds or fails independently.

mod row;

use std::path::{Path, PathBuf};

use clap::Args;
use encoding_rs::Encoding;
use futures::StreamExt;
use host::bounded_file::LIST_BYTES_MAX;
use mailstore::account::QuotaLimits;
use mailstore::ports::Administration;
use serde_json::json;

use self::row::{Outcome, Row};
use super::account::PasswordWarning;
use super::domain::report_hosted;
use super::read;
use crate::account_file::{self, FileOptions, Line};
use crate::arguments::size::parse_size;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::{Format, json};

/// Number of accounts added concurrently. Each needs a few log entries, and concurrent entries share an fsync.
const IN_FLIGHT: usize = 64;
/// Number of accounts between progress updates.
const PROGRESS_STEP: usize = 50;

/// An account file and the defaults for parsing it.
#[derive(Clone, Debug, Args)]
pub struct FileArguments {
    /// Add the accounts in a CSV file with a header line, or in a Dovecot passwd-file; `-` reads standard input.
    /// Existing accounts are kept
    #[arg(long, value_name = "FILE", conflicts_with_all = ["address", "password_stdin", "hash"])]
    pub(crate) file: Option<PathBuf>,
    /// Scheme for hashes in the file that have no scheme prefix, e.g. BLF-CRYPT
    #[arg(long, value_name = "NAME", requires = "file")]
    scheme: Option<String>,
    /// Domain for names in the file that have none
    #[arg(long, value_name = "DOMAIN", requires = "file")]
    domain: Option<String>,
    /// Unit for quotas in the file that have none: B for PostfixAdmin, M for iRedMail
    #[arg(long, value_name = "UNIT", requires = "file", value_parser = parse_unit)]
    quota_unit: Option<u64>,
    /// Encoding of the file, e.g. windows-1252, if it is not UTF-8 and has no byte-order mark
    #[arg(long, value_name = "NAME", requires = "file", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

impl FileArguments {
    pub(crate) fn options(&self) -> FileOptions {
        FileOptions {
            scheme: self.scheme.clone(),
            domain: self.domain.clone(),
            quota_unit: self.quota_unit,
            encoding: self.encoding,
        }
    }
}

/// Why a line was rejected, or what is notable about it.
struct Remark {
    line: usize,
    name: String,
    cause: String,
}

/// The results so far.
#[derive(Default)]
struct Totals {
    added: usize,
    known: usize,
    skipped: usize,
    /// The lines without a result after a failure of the service. Some of them may have been added.
    unconfirmed: usize,
    refused: Vec<Remark>,
    notices: Vec<Remark>,
    /// Whether any hash was imported, which SCRAM may be unable to use.
    imported: bool,
}

pub(super) async fn add(
    path: &Path,
    arguments: &FileArguments,
    limits: Option<QuotaLimits>,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let file = account_file::read(&read(path, LIST_BYTES_MAX, console)?, &arguments.options())?;
    if !file.ignored_columns.is_empty() {
        writeln!(console.errors, "facteur: ignoring columns: {}", file.ignored_columns.join(", "))?;
    }
    let mut count = Totals::default();
    let accounts = file.lines.iter().filter_map(|line| line.account.as_ref().ok());
    let addresses: Vec<_> = accounts.map(|account| &account.address).collect();
    let unhosted = admin_access::UnhostedDomains::of(&addresses, service).await;
    let added = add_all(file.lines, limits, &mut count, service, console).await;
    if added.is_ok() {
        report_hosted(unhosted, service, console).await;
    }
    // Report partial results even after a failure.
    print(&mut count, format, console)?;
    added?;
    match count.refused.len() {
        0 => Ok(()),
        refused => Err(CliError::LinesRefused(refused)),
    }
}

/// Adds accounts concurrently.
///
/// # Errors
///
/// Fails if the service fails or is unreachable; a rerun adds the remaining accounts.
async fn add_all(
    lines: Vec<Line>,
    limits: Option<QuotaLimits>,
    count: &mut Totals,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut progress = console.bars.then(|| Progress::begin("accounts", console));
    let mut left = vec![Part::default(); lines.len()];
    let work = lines.into_iter().map(move |line| async move {
        let mut row = Row::default();
        let applied = row.apply(line.account, limits, service).await;
        (line.number, line.name, applied.map(|()| row))
    });
    let mut work = futures::stream::iter(work).buffer_unordered(IN_FLIGHT);
    let mut failure = None;
    while let Some((line, name, result)) = work.next().await {
        match result {
            Ok(row) => count.record(line, &name, row, console)?,
            Err(error) => {
                failure = Some(error);
                count.unconfirmed = left.len();
                break;
            }
        }
        left.pop();
        if let Some(progress) = &mut progress
            && left.len().is_multiple_of(PROGRESS_STEP)
        {
            progress.show(&left, console)?;
        }
    }
    if let Some(progress) = progress {
        progress.end();
    }
    failure.map_or(Ok(()), Err)
}

impl Totals {
    fn record(
        &mut self,
        line: usize,
        name: &str,
        row: Row,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        for (remarks, texts) in [(&mut self.refused, row.refusals), (&mut self.notices, row.notices)] {
            if !texts.is_empty() {
                let name = name.to_owned();
                let cause = texts.join("; ");
                remarks.push(Remark { line, name, cause });
            }
        }
        match row.outcome {
            Some(Outcome::Added(address, warning)) => {
                self.added += 1;
                match warning {
                    // Printed once, in the summary.
                    PasswordWarning::Imported => self.imported = true,
                    PasswordWarning::Weak | PasswordWarning::Nothing => {
                        warning.print(address.as_str(), Format::Table, console)?;
                    }
                }
            }
            Some(Outcome::Existing) => self.known += 1,
            Some(Outcome::Skipped) => self.skipped += 1,
            None => {}
        }
        Ok(())
    }
}

fn print(count: &mut Totals, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    count.refused.sort_by_key(|remark| remark.line);
    count.notices.sort_by_key(|remark| remark.line);
    let added = count.added;
    let known = count.known;
    match format {
        Format::Table => {
            for Remark { line, name, cause } in count.notices.iter().chain(&count.refused) {
                let comma = if name.is_empty() { "" } else { ", " };
                writeln!(console.errors, "facteur: line {line}{comma}{name}: {cause}")?;
            }
            let refused = count.refused.len();
            write!(
                console.output,
                "Accounts added: {added}. Already present: {known}. Rejected: {refused}."
            )?;
            for (label, lines) in [("Skipped", count.skipped), ("Not confirmed", count.unconfirmed)] {
                if lines > 0 {
                    write!(console.output, " {label}: {lines}.")?;
                }
            }
            writeln!(console.output)?;
            if count.imported {
                PasswordWarning::Imported.print("", format, console)?;
            }
        }
        Format::Json => {
            let view = |remark: &Remark| json!({ "line": remark.line, "address": remark.name, "cause": remark.cause });
            let value = json!({
                "added": added,
                "known": known,
                "skipped": count.skipped,
                "unconfirmed": count.unconfirmed,
                "refused": count.refused.iter().map(view).collect::<Vec<_>>(),
                "notices": count.notices.iter().map(view).collect::<Vec<_>>(),
            });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}

fn parse_unit(text: &str) -> Result<u64, &'static str> {
    parse_size(&format!("1{text}")).ok_or("expected B, K, M, G or T")
}

fn parse_encoding(text: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label(text.as_bytes()).ok_or("unknown encoding")
}
