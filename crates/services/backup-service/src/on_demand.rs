//! `facteur backup`: runs of the groups, until every slot is in one of them.
//!
//! A run has the accounts of the slots that its group served when it began. The groups are saved at different times, so a slot can
//! leave one before its run and reach the next after that one's. The headers of the runs show this, and those groups are saved again.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::plural::counted;
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::slots::{MoveId, SlotState};
use mailstore::{AccountId, GroupId, Slot, StoreError};
use topology::SlotMap;

use crate::error::store_error;
use crate::scheduler::CONCURRENT_GROUPS_MAX;
use crate::service::{BackupService, PROGRESS_INTERVAL, ProgressSender, send_progress, sum};

/// How often groups are saved again before the backup fails. A move that is stuck between its two groups never ends by that.
const REPETITIONS_MAX: usize = 16;

/// What the runs of some groups say about a slot.
type SlotViews = BTreeMap<GroupId, SlotState>;

/// A backup that an operator waits for.
pub(crate) struct OnDemand {
    service: BackupService,
    /// The owners of the slots when it began.
    owners: SlotMap,
    /// The last request to each group.
    requests: BTreeMap<GroupId, BackupRequest>,
    /// The slots that may be in no run yet; `None` for all.
    doubtful: Option<BTreeSet<Slot>>,
}

impl OnDemand {
    /// Begins a backup of one account, or of all.
    pub(crate) fn new(service: BackupService, account: Option<AccountId>) -> Result<Self, StoreError> {
        let groups = match account {
            Some(account) => vec![service.router.group_at(account)],
            None => service.mail_groups(),
        };
        let since = service.backups.store.steady_now();
        let request = BackupRequest { since, account };
        Ok(Self {
            owners: service.slot_owners()?,
            requests: groups.into_iter().map(|group| (group, request)).collect(),
            doubtful: account.map(|account| [account.slot()].into()),
            service,
        })
    }

    pub(crate) async fn run(mut self, mut sender: ProgressSender<BackupProgress>) -> Result<(), StoreError> {
        let mut repetitions = 0;
        let mut earlier_bytes = 0;
        loop {
            let router = &self.service.router;
            let saving = self.requests.iter().map(|(group, request)| router.save_group(*group, *request));
            let saved = try_join_all(saving).await?;
            let bytes: BTreeMap<_, _> =
                self.requests.keys().copied().zip(saved.iter().map(|group| group.bytes)).collect();
            let mut progress = sum(saved);
            progress.bytes += earlier_bytes;
            if progress.is_done {
                // Groups that were saved to different destinations are no backup of the cluster.
                let problem = self.service.backups.agent()?.check_destination().await.outage();
                progress.failure = problem.or(progress.failure);
                progress.is_done = progress.failure.is_none();
            }
            if progress.is_done {
                let groups = self.groups_to_repeat().await?;
                progress.is_done = groups.is_empty();
                if !progress.is_done && repetitions == REPETITIONS_MAX {
                    let slots = counted(self.doubtful.as_ref().map_or(0, BTreeSet::len), "slot");
                    progress.failure = Some(format!(
                        "the accounts of {slots} were moving between groups during every run, and may be missing; repeat the \
                         command when `facteur group list` shows no move"
                    ));
                }
                repetitions += 1;
                let since = self.service.backups.store.steady_now();
                for group in groups {
                    earlier_bytes += bytes.get(&group).copied().unwrap_or_default();
                    self.requests.insert(group, BackupRequest { since, account: None });
                }
            }
            let is_over = progress.is_done || progress.failure.is_some();
            send_progress(&mut sender, progress).await?;
            if is_over {
                return Ok(());
            }
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
    }

    /// Returns the groups that may have a slot which the runs have missed.
    async fn groups_to_repeat(&mut self) -> Result<BTreeSet<GroupId>, StoreError> {
        let mut missed = self.slot_views().await?;
        missed.retain(|slot, views| {
            let owner = Some(self.owners.group_of(*slot)).filter(|owner| self.requests.contains_key(owner));
            self.doubtful.as_ref().is_none_or(|doubtful| doubtful.contains(slot)) && !is_saved(views, owner)
        });
        let owners = self.service.slot_owners()?;
        let mut groups = BTreeSet::new();
        for (slot, views) in &missed {
            groups.insert(owners.group_of(*slot));
            for (group, state) in views {
                groups.insert(*group);
                match *state {
                    SlotState::Arriving { from: other, .. } | SlotState::Released { to: Some(other), .. } => {
                        groups.extend([other])
                    }
                    SlotState::Owned { .. }
                    | SlotState::Frozen { .. }
                    | SlotState::Released { to: None, .. } => {}
                }
            }
        }
        if !missed.is_empty() {
            let groups: Vec<_> = groups.iter().map(|group| group.0).collect();
            tracing::info!(
                slots = missed.len(),
                ?groups,
                "slots have moved between the runs of a backup; saving their groups again"
            );
        }
        self.doubtful = Some(missed.into_keys().collect());
        Ok(groups)
    }

    /// Reads the headers of the requested runs. They have only the slots that a move has touched.
    async fn slot_views(&self) -> Result<BTreeMap<Slot, SlotViews>, StoreError> {
        let repository = &self.service.repository(None).await?;
        let reads = stream::iter(self.requests.clone()).map(|(group, request)| async move {
            let states = repository.group(group).slots_of_last_run(request.account).await;
            states.map(|states| (group, states))
        });
        let mut reads = reads.buffer_unordered(CONCURRENT_GROUPS_MAX).boxed();
        let mut views = BTreeMap::<Slot, SlotViews>::new();
        while let Some((group, states)) = reads.try_next().await.map_err(store_error)? {
            for (slot, state) in states {
                views.entry(slot).or_default().insert(group, state);
            }
        }
        Ok(views)
    }
}

impl BackupService {
    fn slot_owners(&self) -> Result<SlotMap, StoreError> {
        let known = self.backups.agent()?.replicas.topology_cache().get();
        let known = known.ok_or(StoreError::unavailable("the topology is not known yet"))?;
        Ok(known.slots.clone())
    }
}

/// Returns whether a run has the accounts of a slot, and the logs after the runs can follow them from there. `owner` had the slot
/// before the runs began, so it has always had it if its header says nothing.
fn is_saved(views: &SlotViews, owner: Option<GroupId>) -> bool {
    let unmoved = owner.filter(|owner| !views.contains_key(owner)).map(|owner| (MoveId::default(), owner));
    let holders = views.iter().filter_map(|(group, state)| match *state {
        SlotState::Owned { ended: move_id, .. } | SlotState::Frozen { move_id, .. } => {
            Some((move_id, *group))
        }
        SlotState::Arriving { .. } | SlotState::Released { .. } => None,
    });
    let Some((held_after, holder)) = holders.chain(unmoved).max() else {
        return false;
    };
    // A group that has passed the slot on later may have no run from before, to which its log could be applied.
    views.values().all(|state| match *state {
        SlotState::Released { move_id, to: Some(_), .. } => move_id <= held_after,
        SlotState::Arriving { move_id, from } => move_id <= held_after || from == holder,
        SlotState::Owned { .. } | SlotState::Frozen { .. } | SlotState::Released { to: None, .. } => true,
    })
}
