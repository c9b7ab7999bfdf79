//! Spreads a job that reads a whole group over time: the groups take turns, and the cursor survives a restart.

use std::time::Duration;

use account_store::AccountStore;
use mailstore::GroupId;
use mailstore::time::Timestamp;
use replicas::BackgroundJob;

/// A schedule that has fallen behind makes up for at most this fraction of a round at once.
const BACKLOG_DIVISOR: u32 = 12;

/// Gives each group of the node one turn in a period.
pub(crate) struct GroupSchedule {
    store: AccountStore,
    job: BackgroundJob,
    period: Duration,
    /// The next turn is that of the first group from this id on.
    next: GroupId,
    due: Timestamp,
}

impl GroupSchedule {
    /// Continues the saved schedule of a job. Without one, the first turn is due now.
    pub(crate) async fn load(store: &AccountStore, job: BackgroundJob, period: Duration) -> Self {
        let reader = store.clone();
        let saved = store.content_pool().run(move || reader.content_store().progress(job));
        let saved = saved.await.ok().flatten().and_then(|saved| decode(&saved));
        let (next, due) = saved.unwrap_or((GroupId(0), store.steady_now()));
        Self { store: store.clone(), job, period, next, due }
    }

    /// Returns the group whose turn has come, if any, and moves on to the next one.
    pub(crate) fn take_due(&mut self) -> Option<GroupId> {
        let now = self.store.steady_now();
        let groups = self.store.replication().groups();
        let interval = self.period.checked_div(u32::try_from(groups.len()).ok()?)?;
        // The upper bound applies after the period was shortened, or groups were added.
        self.due = self.due.clamp(now.before(self.period / BACKLOG_DIVISOR), now.after(interval));
        if self.due > now {
            return None;
        }
        let group = groups.into_iter().min_by_key(|group| (*group < self.next, *group))?;
        self.next = GroupId(group.0.wrapping_add(1));
        self.due = self.due.after(interval);
        Some(group)
    }

    /// Records that the turns taken so far are complete. If that fails, they are repeated after a restart.
    pub(crate) async fn save(&self) {
        let store = self.store.clone();
        let job = self.job;
        let progress = [&self.next.0.to_le_bytes()[..], &self.due.0.to_le_bytes()].concat();
        let save = move || store.content_store().save_progress(job, &progress);
        if let Err(error) = self.store.content_pool().run(save).await {
            tracing::debug!(?job, %error, "failed to save the progress of a background job");
        }
    }
}

fn decode(saved: &[u8]) -> Option<(GroupId, Timestamp)> {
    let (next, due) = saved.split_first_chunk()?;
    let due = u64::from_le_bytes(due.try_into().ok()?);
    Some((GroupId(u32::from_le_bytes(*next)), Timestamp(due)))
}
