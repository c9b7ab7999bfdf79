//! What the passes of a catch-up have done, in sealed files below `clusters/ID/reports/`.

use std::fmt;

use mailstore::address::Address;
use mailstore::ports::backup::RestoreProgress;
use mailstore::time::Timestamp;
use packs::file::{self, FileWriter, Kind};
use prost::Message;

use super::Repository;
use crate::error::{Error, Result};

const REPORTS: &str = "reports";
const CONFLICTS: &str = "-conflicts";

/// Identifies a report. They sort in the order of their writing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ReportName {
    /// The pass of the job.
    pub pass: u64,
    /// The number within that pass.
    pub number: u64,
    /// Whether the report lists conflicts.
    pub has_conflicts: bool,
}

impl fmt::Display for ReportName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.has_conflicts { CONFLICTS } else { "" };
        write!(formatter, "{}-{}{suffix}", self.pass, self.number)
    }
}

impl ReportName {
    fn parse(name: &str) -> Option<Self> {
        let stem = name.strip_suffix(CONFLICTS);
        let (pass, number) = stem.unwrap_or(name).split_once('-')?;
        Some(Self { pass: pass.parse().ok()?, number: number.parse().ok()?, has_conflicts: stem.is_some() })
    }
}

#[derive(Clone, PartialEq, Message)]
struct WireReport {
    #[prost(message, repeated, tag = "1")]
    steps: Vec<WireStep>,
}

/// The last [`RestoreProgress`] of an account in a stage.
#[derive(Clone, PartialEq, Message)]
struct WireStep {
    #[prost(string, optional, tag = "1")]
    address: Option<String>,
    #[prost(uint64, tag = "2")]
    as_of: u64,
    #[prost(uint64, tag = "3")]
    messages: u64,
    #[prost(uint64, tag = "4")]
    present: u64,
    #[prost(uint64, tag = "5")]
    skipped: u64,
    #[prost(uint64, tag = "6")]
    lost: u64,
    #[prost(uint64, tag = "7")]
    refused: u64,
    #[prost(string, repeated, tag = "8")]
    failures: Vec<String>,
    #[prost(string, repeated, tag = "9")]
    notes: Vec<String>,
    #[prost(string, repeated, tag = "10")]
    changes: Vec<String>,
    #[prost(string, repeated, tag = "11")]
    conflicts: Vec<String>,
}

impl Repository {
    /// Lists the reports, in order.
    pub async fn reports(&self) -> Result<Vec<ReportName>> {
        let files = self.cluster_files(REPORTS).await?;
        self.check_mounted().await?;
        let mut names: Vec<_> = files.iter().filter_map(|name| ReportName::parse(name)).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Writes a report.
    pub async fn write_report(&self, name: ReportName, steps: Vec<RestoreProgress>) -> Result<()> {
        let steps = steps.into_iter().map(|step| WireStep {
            address: step.address.map(|address| address.as_str().to_owned()),
            as_of: step.as_of.0,
            messages: step.messages,
            present: step.present,
            skipped: step.skipped,
            lost: step.lost,
            refused: step.refused,
            failures: step.failures,
            notes: step.notes,
            changes: step.changes,
            conflicts: step.conflicts,
        });
        let content = WireReport { steps: steps.collect() }.encode_to_vec();
        let sealed = FileWriter::new(self.key(), Kind::Report, file::new_id()).finish(&content);
        self.put(&self.cluster_path(REPORTS, &name.to_string()), sealed).await
    }

    /// Reads a report.
    ///
    /// # Errors
    /// If it is damaged or missing, or the destination does not respond.
    pub async fn read_report(&self, name: ReportName) -> Result<Vec<RestoreProgress>> {
        let path = self.cluster_path(REPORTS, &name.to_string());
        let (_, frames) = file::read(self.key(), Kind::Report, path.as_ref(), self.get(&path).await?)?;
        let report =
            WireReport::decode(&frames.concat()[..]).map_err(|_| Error::damaged(path.as_ref(), "report"))?;
        let steps = report.steps.into_iter().map(|step| RestoreProgress {
            address: step.address.as_deref().and_then(Address::parse),
            as_of: Timestamp(step.as_of),
            is_done: true,
            messages: step.messages,
            present: step.present,
            skipped: step.skipped,
            lost: step.lost,
            refused: step.refused,
            failures: step.failures,
            notes: step.notes,
            changes: step.changes,
            conflicts: step.conflicts,
            ..RestoreProgress::default()
        });
        Ok(steps.collect())
    }
}
