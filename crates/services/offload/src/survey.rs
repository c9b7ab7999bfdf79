//! Scans a group for the accounts that need work, and keeps the figures that the scan yields.

use std::collections::BTreeSet;

use account_store::Owner;
use mailstore::offload::{PackId, PackState};
use mailstore::ports::offload::OffloadTask;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use throttle::DiskJob;
use topology::OffloadPhase;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::plan::{Rules, Source};
use crate::scrub;

/// The offloading of the groups that a node leads, as of their last runs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OffloadStats {
    /// Size of the groups' live packs.
    pub bytes: u64,
    /// Size of the bodies that are old enough, but not offloaded yet.
    pub backlog_bytes: u64,
    /// Whether these figures include every group.
    pub is_complete: bool,
    /// Why the last run of one of the groups failed.
    pub problem: Option<OffloadError>,
    /// Number of failures since the node started.
    pub failures: u64,
}

/// The sizes of an account or a group.
#[derive(Clone, Copy, Default)]
pub(crate) struct Figures {
    pub(crate) bytes: u64,
    pub(crate) backlog_bytes: u64,
}

/// What is known of a group that this node leads.
#[derive(Default)]
pub(crate) struct GroupState {
    pub(crate) figures: Figures,
    /// When the daily run last scanned the group, and the accounts that it has yet to finish.
    pub(crate) scanned: Option<Timestamp>,
    pub(crate) due: Vec<AccountId>,
    pub(crate) failure: Option<OffloadError>,
    pub(crate) retry_at: Timestamp,
}

/// The figures of a group, and the accounts in which a task has work.
#[derive(Default)]
pub(crate) struct GroupWork {
    pub(crate) figures: Figures,
    pub(crate) due: Vec<AccountId>,
}

impl Offloader {
    /// Returns the figures.
    #[must_use]
    pub fn stats(&self) -> OffloadStats {
        let led = self.led_groups();
        let state = self.state.lock();
        let known: Vec<_> = led.iter().filter_map(|group| state.groups.get(group)).collect();
        let damaged = state.damaged.iter().find(|(account, _)| led.contains(&self.store.group_of(*account)));
        let failure =
            state.claim_failure.clone().or_else(|| known.iter().find_map(|group| group.failure.clone()));
        OffloadStats {
            bytes: known.iter().map(|group| group.figures.bytes).sum(),
            backlog_bytes: known.iter().map(|group| group.figures.backlog_bytes).sum(),
            is_complete: known.len() == led.len(),
            problem: damaged
                .map(|(account, pack)| OffloadError::Damaged(*account, *pack))
                .or(failure)
                .or_else(|| state.stalled_by.clone().map(OffloadError::Stalled)),
            failures: state.failures,
        }
    }

    pub(crate) fn led_groups(&self) -> Vec<GroupId> {
        let replication = self.store.replication();
        replication.groups().into_iter().filter(|group| replication.leads(*group)).collect()
    }

    /// Scans all accounts of a group, as its leader, and records its figures.
    pub(crate) async fn survey(&self, task: OffloadTask, group: GroupId) -> Result<GroupWork, StoreError> {
        let replication = self.store.replication();
        let mut work = GroupWork::default();
        replication.read_barrier(group).await?;
        let mut walk = self.store.walk(group, DiskJob::Offload);
        let visit =
            |owner: Owner| async move { Ok((owner.account, self.survey_account(task, owner).await?)) };
        while let Some((account, (figures, is_due))) = walk.try_next(visit).await? {
            work.figures.bytes += figures.bytes;
            work.figures.backlog_bytes += figures.backlog_bytes;
            if is_due {
                work.due.push(account);
            }
        }
        replication.read_barrier(group).await?;
        self.state.lock().groups.entry(group).or_default().figures = work.figures;
        Ok(work)
    }

    /// Returns an account's figures, and whether a task has work there.
    pub(crate) async fn survey_account(
        &self,
        task: OffloadTask,
        owner: Owner,
    ) -> Result<(Figures, bool), StoreError> {
        let rules = self.rules();
        let is_suspect = self.scrub_choice(owner.account);
        let survey = move |rows: &dyn ReadRows| -> Result<_, TableError> {
            let packs = read::packs(rows)?;
            let plan = rules.plan(rows)?;
            let mut figures = Figures { bytes: 0, backlog_bytes: plan.iter().map(Source::local_bytes).sum() };
            let mut is_due = task == OffloadTask::Run && !plan.is_empty();
            for pack in packs {
                is_due |= match &pack.state {
                    PackState::Live(contents) => {
                        figures.bytes += contents.frame_bytes();
                        task != OffloadTask::Run || is_suspect(pack.id)
                    }
                    PackState::Pending => matches!(task, OffloadTask::Run | OffloadTask::Recall),
                    PackState::Retired => task == OffloadTask::Run,
                };
            }
            Ok((figures, is_due))
        };
        self.query(owner, survey).await
    }

    /// Applies the change of an account's figures to those of its group.
    pub(crate) fn update_figures(&self, group: GroupId, before: Figures, after: Figures) {
        if let Some(GroupState { figures, .. }) = self.state.lock().groups.get_mut(&group) {
            figures.bytes = (figures.bytes + after.bytes).saturating_sub(before.bytes);
            figures.backlog_bytes =
                (figures.backlog_bytes + after.backlog_bytes).saturating_sub(before.backlog_bytes);
        }
    }

    pub(crate) fn rules(&self) -> Rules {
        let takes_more = self.known_claim().phase == OffloadPhase::Offloading;
        Rules::at(self.store.steady_now(), &self.options, takes_more)
    }

    /// Returns the test for the packs of an account that a daily run verifies.
    pub(crate) fn scrub_choice(&self, account: AccountId) -> impl Fn(PackId) -> bool + Send + use<> {
        let now = self.store.steady_now();
        let times = self.options.times;
        let damaged: BTreeSet<_> = self.damaged_packs(account).collect();
        move |id| damaged.contains(&id) || scrub::is_due(id, now, times)
    }

    pub(crate) fn damaged_packs(&self, account: AccountId) -> impl Iterator<Item = PackId> + use<> {
        let state = self.state.lock();
        let own = state.damaged.range((account, PackId([0; 16]))..=(account, PackId([u8::MAX; 16])));
        own.map(|(_, pack)| *pack).collect::<Vec<_>>().into_iter()
    }
}
