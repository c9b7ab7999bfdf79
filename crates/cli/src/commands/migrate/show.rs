//! The output of an import or export: progress and findings on standard error, totals on standard output.

use std::io::{self, IsTerminal};
use std::process::ExitCode;

use admin_cli::{Gauge, human};
use host::exit::{Exit, Failure};
use host::output;
use import::{Balance, Counts, Finding, FindingKind, ImportError, Mode, Report};
use mailstore::plural::counted;
use serde_json::{Value, json};

use super::accounts::AccountList;
use crate::arguments::Format;

/// Prints the results of accounts as they finish.
pub struct Reporter {
    gauge: Gauge,
    format: Format,
    mode: Mode,
    accounts: usize,
    /// The JSON objects of the finished accounts.
    results: Vec<Value>,
    done: usize,
    incomplete: usize,
    /// The number of accounts that were not started, and of gaps in their list, because this cluster was unavailable.
    unavailable: usize,
    /// The sum of all accounts, with the findings that belong to none.
    total: Report,
}

impl Reporter {
    /// Starts with the findings about the list of accounts itself.
    pub fn begin(list: &AccountList, format: Format, mode: Mode) -> Self {
        for finding in &list.findings {
            // JSON is printed at the end, when it is too late to add an option.
            if format == Format::Table || finding.is_omission {
                output::print_error(&finding_line(finding));
            }
        }
        Self {
            gauge: Gauge::begin(io::stderr().is_terminal()),
            format,
            mode,
            accounts: list.accounts.len(),
            results: Vec::new(),
            done: 0,
            incomplete: 0,
            unavailable: list.unavailable,
            total: Report { findings: list.findings.clone(), ..Report::default() },
        }
    }

    /// Updates the progress display.
    pub fn progress(&mut self, counts: Counts) {
        let done = self.done;
        let all = self.accounts;
        let bytes = human(counts.bytes);
        let waiting = if counts.is_waiting { "; waiting for offloading to free disk space" } else { "" };
        let line = format!(
            "{} of {} messages, {bytes}, {done} of {all} accounts{waiting}",
            counts.moved, counts.found
        );
        // For a single account, progress is measured in messages.
        let (finished, total) = match all {
            1 => (counts.moved, counts.found),
            _ => (done as u64, all as u64),
        };
        if self.gauge.show(finished, total, &line) {
            output::print_error(&line);
        }
    }

    /// Prints the result of an account.
    pub fn account(&mut self, address: &str, result: Result<Report, ImportError>) -> Result<(), Failure> {
        let has_balance = result.is_ok();
        let mut report = result.unwrap_or_else(|error| {
            let is_local = matches!(error, ImportError::Store(_));
            self.unavailable += usize::from(is_local && error.is_retryable());
            let subject = if is_local { "account" } else { "all mailboxes" };
            Report { findings: vec![Finding::failed(subject, &error)], ..Report::default() }
        });
        self.done += 1;
        self.incomplete += usize::from(!report.is_complete());
        let mut printed = Ok(());
        match self.format {
            Format::Json => {
                let mut result = report_json(&report);
                result["account"] = address.into();
                self.results.push(result);
            }
            Format::Table => self.gauge.suspend(|| {
                for finding in &report.findings {
                    output::print_error(&format!("{address}: {}", finding_line(finding)));
                }
                if has_balance {
                    let omitted = omissions(&report).map(|line| format!("{address}: {line}"));
                    printed = output::print(&(omitted.unwrap_or_default() + &report_line(address, &report)));
                }
            }),
        }
        report.findings.clear();
        self.total += report;
        printed
    }

    /// Prints the total.
    ///
    /// # Errors
    /// Fails if an item failed, or was skipped or changed without the operator asking for it.
    pub fn end(self) -> Result<ExitCode, Failure> {
        self.gauge.end();
        let is_complete = self.incomplete == 0 && self.total.is_complete();
        let is_dry_run = self.mode == Mode::DryRun;
        let is_gap = |finding: &&Finding| finding.kind != FindingKind::Notice;
        let gaps = self.total.findings.iter().filter(is_gap).count();
        match self.format {
            Format::Json => {
                let mut all = report_json(&self.total);
                all["complete"] = is_complete.into();
                all["dry_run"] = is_dry_run.into();
                all["accounts"] = self.results.into();
                output::print(&format!("{all:#}\n"))?;
            }
            Format::Table => {
                if let Some(line) = omissions(&self.total) {
                    output::print(&line)?;
                }
                if self.accounts != 1 {
                    output::print(&report_line(
                        &format!("total of {} accounts", self.accounts),
                        &self.total,
                    ))?;
                }
                if is_dry_run {
                    output::print("dry run: nothing was changed\n")?;
                }
            }
        }
        let line = match (is_complete, self.incomplete) {
            (true, _) => return Ok(ExitCode::SUCCESS),
            (false, 0) => "the list of accounts is incomplete".to_owned(),
            (false, count) => {
                format!("items failed, were skipped or were changed in {}", counted(count, "account"))
            }
        };
        let is_outage = self.unavailable > 0 && self.unavailable == self.incomplete + gaps;
        let failure = Failure::new(if is_outage { Exit::Unavailable } else { Exit::Data }, line);
        Err(if is_dry_run {
            failure
        } else {
            failure.advise("each item is listed above; run the same command again to retry those that failed")
        })
    }
}

/// Returns the line of the summary that names what was not copied.
fn omissions(report: &Report) -> Option<String> {
    let omitted = report.findings.iter().filter(|finding| finding.is_omission);
    let subjects: Vec<&str> = omitted.map(|finding| finding.subject.as_str()).collect();
    (!subjects.is_empty()).then(|| format!("not copied: {}\n", subjects.join(", ")))
}

fn report_line(subject: &str, report: &Report) -> String {
    let Balance { found, stored, .. } = report.balance;
    format!(
        "{subject}: {} in {}, {stored} of them new, {}; {}\n",
        counted(found, "message"),
        counted(report.mailboxes, "mailbox"),
        human(report.bytes),
        report.balance
    )
}

/// Returns a finding as one line. Names come from the source, so control characters are escaped.
pub fn finding_line(finding: &Finding) -> String {
    let count = match finding.messages {
        0 | 1 => String::new(),
        count => format!(" ({count} messages)"),
    };
    let line = format!("{}: {}: {}{count}", finding.kind.as_str(), finding.subject, finding.reason);
    let escaped = |c: char| {
        if c.is_control() { c.escape_default().to_string() } else { c.to_string() }
    };
    admin_cli::escape_controls(&line).chars().map(escaped).collect()
}

/// Returns the JSON object of an account or a total.
pub fn report_json(report: &Report) -> Value {
    let Balance { found, stored, present, skipped, failed, removed } = report.balance;
    let findings = report.findings.iter().map(|finding| {
        json!({
            "kind": finding.kind.as_str(),
            "subject": finding.subject,
            "reason": finding.reason,
            "messages": finding.messages,
        })
    });
    json!({
        "complete": report.is_complete(),
        "mailboxes": report.mailboxes,
        "found": found,
        "stored": stored,
        "already_present": present,
        "skipped": skipped,
        "failed": failed,
        "removed": removed,
        "stored_bytes": report.bytes,
        "findings": findings.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use mailstore::{Rejection, StoreError};

    use super::*;

    fn exit(errors: Vec<StoreError>) -> Option<Exit> {
        exit_after(&AccountList::default(), errors)
    }

    fn exit_after(list: &AccountList, errors: Vec<StoreError>) -> Option<Exit> {
        let mut reporter = Reporter::begin(list, Format::Table, Mode::Write);
        for error in errors {
            let reported = reporter.account("ada@example.org", Err(error.into()));
            reported.expect("standard output");
        }
        reporter.end().err().map(|failure| failure.exit())
    }

    #[test]
    fn outage_while_listing_accounts_is_not_a_data_error() {
        let outage = StoreError::unavailable("group 1 has no leader yet");
        let mut list = AccountList {
            findings: vec![Finding::failed("listing", &outage), Finding::notice("ada", "removed")],
            unavailable: 1,
            ..AccountList::default()
        };
        assert_eq!(exit_after(&list, Vec::new()), Some(Exit::Unavailable));
        list.findings.push(Finding::skipped("accounts.txt:3", "not an account"));
        assert_eq!(exit_after(&list, vec![outage]), Some(Exit::Data));
    }

    #[test]
    fn outage_of_the_cluster_is_not_a_data_error() {
        let outage = || StoreError::unavailable("group 1 has no leader yet");
        assert_eq!(exit(vec![outage(), outage()]), Some(Exit::Unavailable));
        let unknown = StoreError::from(Rejection::NoSuchAccount);
        assert_eq!(exit(vec![outage(), unknown]), Some(Exit::Data));
    }
}
