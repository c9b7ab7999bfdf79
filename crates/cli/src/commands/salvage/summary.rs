//! The output of a salvage: one line per account, the findings, and the totals.

use std::path::Path;

use host::exit::{Exit, Failure};
use host::output;
use import::{Finding, Report};
use mailstore::GroupId;
use mailstore::address::Address;
use mailstore::plural::counted;
use serde_json::Value;

use crate::arguments::Format;
use crate::commands::migrate::show::{finding_line, report_json};

/// The results so far. Text is printed as they come, JSON at the end.
pub(super) struct Summary {
    format: Format,
    is_dry_run: bool,
    /// The sum of all accounts, with a finding for each group that could not be read completely.
    total: Report,
    accounts: Vec<Value>,
    incomplete_accounts: usize,
    /// The first output error. It does not stop the salvage.
    printed: Result<(), Failure>,
}

impl Summary {
    pub(super) fn new(format: Format, is_dry_run: bool) -> Self {
        Self {
            format,
            is_dry_run,
            total: Report::default(),
            accounts: Vec::new(),
            incomplete_accounts: 0,
            printed: Ok(()),
        }
    }

    pub(super) fn add_account(&mut self, address: &Address, directory: &Path, report: &Report) {
        self.total += Report { findings: Vec::new(), ..*report };
        self.incomplete_accounts += usize::from(!report.is_complete());
        let mut json = report_json(report);
        json["account"] = address.as_str().into();
        json["directory"] = directory.to_string_lossy().into();
        self.accounts.push(json);

        if self.format == Format::Table {
            for finding in &report.findings {
                output::print_error(&format!("{address}: {}", finding_line(finding)));
            }
            let messages = counted(report.balance.stored + report.balance.present, "message");
            let mut line = format!("{address}: {messages} in {}", counted(report.mailboxes, "mailbox"));
            if directory.file_name() != Some(address.as_str().as_ref()) {
                line += &format!(", in {}", directory.display());
            }
            if self.printed.is_ok() {
                self.printed = output::print(&(line + "\n"));
            }
        }
    }

    pub(super) fn add_failed_group(&mut self, group: GroupId, error: &dyn std::error::Error) {
        let finding = Finding::failed(format!("accounts of group {}", group.0), error);

        if self.format == Format::Table {
            output::print_error(&finding_line(&finding));
        }
        self.total.record([finding]);
    }

    /// Prints the totals, and fails unless everything was written.
    pub(super) fn finish(self) -> Result<(), Failure> {
        let incomplete = self.incomplete_accounts;
        let accounts = self.accounts.len();
        let groups = self.total.findings.len();
        let is_complete = incomplete == 0 && groups == 0;
        let text = match self.format {
            Format::Table if self.is_dry_run => {
                format!("{} (dry run: nothing was written)", self.total.balance)
            }
            Format::Table => self.total.balance.to_string(),
            Format::Json => {
                let mut json = report_json(&self.total);
                json["complete"] = is_complete.into();
                json["dry_run"] = self.is_dry_run.into();
                json["accounts"] = self.accounts.into();

                format!("{json:#}")
            }
        };
        self.printed.and_then(|()| output::print(&(text + "\n")))?;
        if is_complete {
            return Ok(());
        }
        let mut line = format!("{incomplete} of {accounts} accounts are incomplete");
        if groups > 0 {
            line = format!("{line}, and {} could not be read completely", counted(groups, "group"));
        }
        Err(Failure::new(Exit::Data, line)
            .advise("a salvage of another node to the same directory adds the messages that it has; queued mail must be sent by hand, or after a takeover by `facteur queue import`; offloaded mail needs `[offload]` in the settings"))
    }
}
