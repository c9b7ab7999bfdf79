//! Fills the pages of summaries of every local replica once a day, so that a folder opens in a few reads under any leader.

use std::collections::BTreeSet;
use std::time::Duration;

use account_store::FillReport;
use async_trait::async_trait;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::{GroupId, StoreError};
use replicas::{BackgroundJob, GroupFailures};

use crate::group_schedule::GroupSchedule;
use crate::node::Node;

/// The time in which every group has one turn.
const PERIOD: Duration = Duration::from_hours(24);
/// The delay from the start to the first round, and the pause between checks of what is due.
const POLL_INTERVAL: Duration = Duration::from_mins(1);
/// A retry reads the rows of the whole group again.
const RETRY_DELAY_MAX: Duration = Duration::from_hours(1);
const SCHEDULE: Schedule =
    Schedule::new(JobName::PageFill, EARLY_RETRY, RETRY_DELAY_MAX).starting_after(POLL_INTERVAL);

struct PageFill {
    node: Node,
    /// Loaded by the first round.
    turns: Option<GroupSchedule>,
    /// The groups whose turn has failed, and is to be repeated.
    failed: BTreeSet<GroupId>,
}

#[async_trait]
impl Job for PageFill {
    async fn round(&mut self) -> Round {
        let store = self.node.store.clone();
        let mut failures = GroupFailures::default();
        if self.turns.is_none() {
            self.turns = Some(GroupSchedule::load(&store, BackgroundJob::PageFill, PERIOD).await);
            for group in store.replication().groups() {
                failures.note(group, store.measure_pages(group).await);
            }
        }
        for group in std::mem::take(&mut self.failed) {
            self.fill(group, &mut failures).await;
        }
        while let Some(group) = self.turns.as_mut().and_then(GroupSchedule::take_due) {
            self.fill(group, &mut failures).await;
            if let Some(turns) = &self.turns {
                turns.save().await;
            }
        }
        failures.into_round(POLL_INTERVAL)
    }
}

impl PageFill {
    async fn fill(&mut self, group: GroupId, failures: &mut GroupFailures) {
        let filled = self.node.fill_pages(group).await.map(drop);
        if filled.is_err() && self.node.store.replication().groups().contains(&group) {
            self.failed.insert(group);
            failures.note(group, filled);
        }
    }
}

impl Node {
    pub(crate) fn spawn_page_fill(&self, runner: &mut Runner) {
        let job = PageFill { node: self.clone(), turns: None, failed: BTreeSet::new() };
        runner.spawn(SCHEDULE, job);
    }

    /// Gives a group its turn now: adds the entries that its pages lack, and drops the pages that no mailbox needs.
    pub async fn fill_pages(&self, group: GroupId) -> Result<FillReport, StoreError> {
        let filled = self.store.fill_pages(group).await;
        // A turn in which one account fails still changes the pages of the others.
        let measured = self.store.measure_pages(group).await;
        let report = filled?;
        measured?;
        tracing::debug!(
            group = group.0,
            added = report.added,
            written = report.written,
            dropped = report.dropped,
            "filled the pages of summaries"
        );
        Ok(report)
    }
}
