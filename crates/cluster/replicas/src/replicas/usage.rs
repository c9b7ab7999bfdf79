//! Measures what the planners need to know of this node: its disk, and the mail in the slots of the groups that it leads.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use consensus::{Subject, account_of};
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::account::AccountState;
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot, StoreError};
use mailstore_engine::read;
use rpc::{LayoutReport, SlotUsage, StuckAccount, UsageReport};
use tokio::time::Instant;
use topology::Epoch;
use topology::{DiskSpace, DiskUsage, MoveOutcome, Topology};

use super::Replicas;
use crate::controller::Growth;
use crate::rounds::GroupFailures;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A group is measured at least this often.
const MEASURE_INTERVAL: Duration = Duration::from_hours(1);
/// A group is also measured when its bodies have grown by their size divided by this, as in an import.
const GROWTH_DIVISOR: u64 = 16;
/// By default, a sweep removes an unreferenced body within this time. What remains of an estimate then is its error.
const DEPARTURE_TIME_MAX: Duration = Duration::from_hours(48);

/// A split that has moved no slot for this long does not hold up balancing.
const STALL_TIME: Duration = Duration::from_mins(30);

/// What this node knows of its groups' sizes. After a restart, departed bodies count as mail until they are swept.
#[derive(Default)]
pub(super) struct UsageState {
    growth: Growth,
    bodies: BTreeMap<GroupId, Bodies>,
    measurements: BTreeMap<GroupId, Measurement>,
    /// The log index of each group up to which no slot has arrived that its backup lacks.
    saved_upto: BTreeMap<GroupId, u64>,
    /// Since when each split has had this number of slots left. Every node follows it, so that a new controller does not start at zero.
    split_progress: BTreeMap<(GroupId, usize), Instant>,
    paused_since: Option<Instant>,
}

/// Follows the bodies of a replica through slot moves.
struct Bodies {
    slot_count: usize,
    bytes: u64,
    /// The part of the bodies whose slots have left, assuming that mail is spread evenly.
    departed_bytes: u64,
    departed_at: Instant,
    /// The bodies' size before the present move. Every replica follows it, so that a new leader knows how far the copy is.
    bytes_before_move: u64,
}

impl Bodies {
    fn new(slot_count: usize, bytes: u64) -> Self {
        Self { slot_count, bytes, departed_bytes: 0, departed_at: Instant::now(), bytes_before_move: bytes }
    }

    fn update(&mut self, slot_count: usize, bytes: u64, is_moving: bool) {
        // One batch can follow another between two updates.
        if !is_moving || slot_count != self.slot_count {
            self.bytes_before_move = bytes;
        }
        if slot_count < self.slot_count {
            let per_slot = (self.bytes - self.departed_bytes) / self.slot_count as u64;
            self.departed_bytes += per_slot * (self.slot_count - slot_count) as u64;
            self.departed_at = Instant::now();
        } else if self.departed_at.elapsed() >= DEPARTURE_TIME_MAX {
            self.departed_bytes = 0;
        }
        let swept = self.bytes.saturating_sub(bytes);
        self.departed_bytes = self.departed_bytes.saturating_sub(swept);
        self.slot_count = slot_count;
        self.bytes = bytes;
        debug_assert!(self.departed_bytes <= self.bytes);
    }
}

struct Measurement {
    at: Instant,
    /// The end of the group's log when it was first measured with these slots. All of them had arrived by then.
    last_index: u64,
    body_bytes: u64,
    slot_count: usize,
    slot_bytes: BTreeMap<Slot, u64>,
    /// The cluster's stuck slots at the time, and an account of each that this group has.
    stuck: SlotSet,
    stuck_accounts: Vec<StuckAccount>,
}

impl Measurement {
    fn is_recent(&self, body_bytes: u64) -> bool {
        self.at.elapsed() < MEASURE_INTERVAL
            && body_bytes <= self.body_bytes + self.body_bytes / GROWTH_DIVISOR
    }
}

const SCHEDULE: Schedule =
    Schedule::new(JobName::GroupSizes, POLL_INTERVAL, POLL_INTERVAL).starting_after(POLL_INTERVAL);

struct Measuring {
    replicas: Replicas,
    /// The number of each group's slots, and the epoch in which they were counted.
    slot_counts: BTreeMap<GroupId, usize>,
    counted_in: Option<Epoch>,
}

#[async_trait]
impl Job for Measuring {
    async fn round(&mut self) -> Round {
        let replicas = &self.replicas;
        let Some(topology) = replicas.inner.known.get() else {
            return Ok(POLL_INTERVAL);
        };
        if self.counted_in.replace(topology.epoch) != Some(topology.epoch) {
            self.slot_counts = topology.slots.counts();
            replicas.follow_splits(&topology);
        }
        replicas.follow_bodies(&topology, &self.slot_counts);
        let splits = replicas.growth().group_bytes_max(&topology) > 0;
        let mut failures = GroupFailures::default();
        for group in replicas.inner.groups.all() {
            let id = group.id();
            if !group.leads() || (!splits && !topology.is_splitting(id)) {
                replicas.inner.usage.lock().measurements.remove(&id);
            } else {
                let slot_count = self.slot_counts.get(&id).copied().unwrap_or(0);
                failures.note(id, replicas.measure(&topology, id, slot_count).await);
            }
        }
        failures.into_round(POLL_INTERVAL)
    }
}

impl Replicas {
    /// Returns what this node's bodies take of its disk.
    #[must_use]
    pub fn disk_usage(&self) -> DiskUsage {
        self.inner.content.disk_usage(self.spare_bytes())
    }

    /// Returns the disk space that this node's replicas take, without garbage.
    #[must_use]
    pub fn replica_bytes(&self) -> u64 {
        let departed = self.inner.usage.lock().bodies.values().map(|bodies| bodies.departed_bytes).sum();
        self.disk_usage().used_bytes(departed)
    }

    /// Returns the disk space that sweeps and compaction can free, as the planners estimate it from this node's report.
    #[must_use]
    pub fn garbage_bytes(&self) -> u64 {
        let content = &self.inner.content;
        let kept = self.inner.groups.all().into_iter().map(|group| {
            let id = group.id();
            let departed = self.inner.usage.lock().bodies.get(&id).map_or(0, |bodies| bodies.departed_bytes);
            (id, content.size_of_group(id).saturating_sub(departed))
        });
        let spare_bytes = self.spare_bytes();
        let disk =
            DiskSpace { spare_bytes, groups: kept.collect(), usage: Some(content.disk_usage(spare_bytes)) };
        disk.garbage_bytes()
    }

    /// Returns the longest time for which a split has not advanced; zero unless this node leads group 0.
    #[must_use]
    pub fn split_stall(&self) -> Duration {
        let oldest = self.inner.usage.lock().split_progress.values().min().copied();
        match oldest {
            Some(since) if self.leads_topology() => since.elapsed(),
            _ => Duration::ZERO,
        }
    }

    /// Records the log index up to which a group's backup has a run with all slots that have arrived; `None` if it needs a run.
    pub fn publish_saved_index(&self, group: GroupId, index: Option<u64>) {
        let saved_upto = &mut self.inner.usage.lock().saved_upto;
        saved_upto.remove(&group);
        saved_upto.extend(index.map(|index| (group, index)));
    }

    pub(crate) fn set_growth(&self, growth: Growth) {
        self.inner.usage.lock().growth = growth;
    }

    pub(crate) fn growth(&self) -> Growth {
        self.inner.usage.lock().growth
    }

    /// Starts the job that keeps the measurements current. It reads only local rows, so it wakes no quiesced group.
    pub(crate) fn spawn_measuring(&self, runner: &mut Runner) {
        let job = Measuring { replicas: self.clone(), counted_in: None, slot_counts: BTreeMap::new() };
        runner.spawn(SCHEDULE, job);
    }

    pub(super) fn layout_report(&self) -> LayoutReport {
        let DiskUsage { body_bytes, live_bytes, capacity_bytes } = self.disk_usage();
        let mut behind = self.inner.groups.all();
        behind.retain(|group| self.missing_blobs(group.id(), group.replica()) != Some(0));
        let backup = self.inner.backup_health.lock().clone().unwrap_or_default();
        let known = self.inner.known.get();
        let state = self.inner.usage.lock();
        let usage = state.measurements.iter().map(|(id, measured)| {
            let slots = measured
                .slot_bytes
                .iter()
                .map(|(slot, bytes)| SlotUsage { slot: slot.0.into(), bytes: *bytes });
            UsageReport {
                group: *id,
                slot_count: u32::try_from(measured.slot_count).unwrap_or(u32::MAX),
                slots: slots.collect(),
                awaits_backup: backup.is_configured && state.saved_upto.get(id) < Some(&measured.last_index),
                grown_bytes: state
                    .bodies
                    .get(id)
                    .map_or(0, |bodies| bodies.bytes.saturating_sub(bodies.bytes_before_move)),
                stuck_accounts: measured.stuck_accounts.clone(),
            }
        });
        let departed = state.bodies.iter().map(|(id, bodies)| (*id, bodies.departed_bytes));
        let stalled = state.split_progress.iter().filter(|(_, since)| since.elapsed() >= STALL_TIME);
        LayoutReport {
            stalled_splits: stalled.map(|((to, _), _)| *to).collect(),
            paused: state.paused_since.map(|since| since.elapsed()).unwrap_or_default(),
            body_bytes,
            live_bytes,
            capacity_bytes,
            departed: departed.filter(|(_, bytes)| *bytes > 0).collect(),
            behind: behind.iter().map(|group| group.id()).collect(),
            usage: usage.collect(),
            has_failing_backups: backup.is_configured && backup.problem.is_some(),
            rebalances: known.as_ref().is_some_and(|known| state.growth.rebalances(known)),
            group_bytes_max: known.as_ref().map_or(0, |known| state.growth.group_bytes_max(known)),
        }
    }

    fn follow_splits(&self, topology: &Topology) {
        let steps =
            topology.layout.splits.iter().map(|(to, split)| (*to, topology.slots_left(split).count()));
        let mut state = self.inner.usage.lock();
        let paused_since = state.paused_since.unwrap_or_else(Instant::now);
        state.paused_since = topology.layout.is_paused.then_some(paused_since);
        let progress = &mut state.split_progress;
        let since = |step| (step, progress.get(&step).copied().unwrap_or_else(Instant::now));
        *progress = if topology.layout.is_paused { BTreeMap::new() } else { steps.map(since).collect() };
    }

    fn follow_bodies(&self, topology: &Topology, slot_counts: &BTreeMap<GroupId, usize>) {
        let groups = self.inner.groups.all().into_iter().map(|group| group.id());
        let sizes: BTreeMap<_, _> = groups.map(|id| (id, self.inner.content.size_of_group(id))).collect();
        let mut state = self.inner.usage.lock();
        state.bodies.retain(|id, _| sizes.contains_key(id));
        state.measurements.retain(|id, _| sizes.contains_key(id));
        for (id, bytes) in sizes {
            let slot_count = slot_counts.get(&id).copied().unwrap_or(0);
            let bodies = state.bodies.entry(id).or_insert_with(|| Bodies::new(slot_count, bytes));
            bodies.update(slot_count, bytes, topology.is_moving_slots(id));
        }
    }

    /// Sums the quota usage of a group's accounts by slot, unless the last sums are current or its slots are changing hands.
    async fn measure(&self, topology: &Topology, id: GroupId, slot_count: usize) -> Result<(), StoreError> {
        let body_bytes = self.inner.content.size_of_group(id);
        let stuck = &topology.layout.stuck;
        // A copy adds bodies all the time, but changes no sum. It can take hours, so a new leader measures meanwhile.
        let is_current = |measured: &Measurement| {
            measured.slot_count == slot_count
                && measured.stuck == *stuck
                && (topology.is_moving_slots(id) || measured.is_recent(body_bytes))
        };
        let mut moves = topology.moves.values();
        if moves.any(|moved| (moved.from == id || moved.to == id) && moved.outcome != MoveOutcome::Open)
            || self.inner.usage.lock().measurements.get(&id).is_some_and(is_current)
        {
            return Ok(());
        }
        let group = self.group(id)?;
        let last_index = group.status().last_index.unwrap_or_default();
        let quotas = group.subjects_where(|name| account_of(name).is_some(), |rows| read::quota(rows));
        let mut slot_bytes = BTreeMap::new();
        for (name, _, quota) in quotas.await.map_err(|error| self.store_error(&error))? {
            // An account that cannot be read must not keep its group from splitting.
            let bytes = quota.ok().flatten().map_or(0, |quota| quota.usage.storage_bytes);
            let slot = account_of(&name).map(|account| account.slot());
            if let Some(slot) = slot.filter(|slot| bytes > 0 && topology.slots.group_of(*slot) == id) {
                *slot_bytes.entry(slot).or_default() += bytes;
            }
        }
        let stuck_here = stuck.iter().filter(|slot| topology.slots.group_of(*slot) == id);
        let stuck_accounts = self.account_of_each(id, stuck_here.collect()).await?;
        let measurements = &mut self.inner.usage.lock().measurements;
        let earlier = measurements.get(&id).filter(|earlier| earlier.slot_count == slot_count);
        let last_index = earlier.map_or(last_index, |earlier| earlier.last_index);
        measurements.insert(
            id,
            Measurement {
                at: Instant::now(),
                last_index,
                body_bytes,
                slot_count,
                slot_bytes,
                stuck: stuck.clone(),
                stuck_accounts,
            },
        );
        Ok(())
    }

    /// Names an account of each slot that has one, as `group move-slots --account` takes it.
    async fn account_of_each(&self, id: GroupId, slots: SlotSet) -> Result<Vec<StuckAccount>, StoreError> {
        if slots.is_empty() {
            return Ok(Vec::new());
        }
        let group = self.group(id)?;
        let wanted =
            move |name: &Subject| account_of(name).is_some_and(|account| slots.contains(account.slot()));
        let accounts = group.subjects_where(wanted, |rows| read::account(rows));
        let mut names = BTreeMap::new();
        for (subject, _, stored) in accounts.await.map_err(|error| self.store_error(&error))? {
            let Some(account) = account_of(&subject) else {
                continue;
            };
            let name = match stored {
                Ok(None) => continue,
                Ok(Some(stored)) if !matches!(stored.state, AccountState::Removed { .. }) => {
                    stored.address.to_string()
                }
                // The address of a removed account may have a new owner.
                Ok(Some(_)) | Err(_) => account.to_string(),
            };
            names.insert(account.slot(), name);
        }
        let named = names.into_iter().map(|(slot, account)| StuckAccount { slot: slot.0.into(), account });
        Ok(named.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bodies_of_departed_slots_count_until_they_are_swept() {
        let mut bodies = Bodies::new(100, 1000);
        for (slots, bytes, departed) in [(100, 2000, 0), (50, 2100, 1000), (25, 2100, 1550), (25, 600, 50)] {
            bodies.update(slots, bytes, false);
            assert_eq!(bodies.departed_bytes, departed, "{slots} slots, {bytes} bytes");
        }
        tokio::time::advance(DEPARTURE_TIME_MAX).await;
        bodies.update(25, 600, false);
        assert_eq!(bodies.departed_bytes, 0);
    }

    #[test]
    fn growth_counts_from_the_start_of_each_batch() {
        let mut bodies = Bodies::new(0, 0);
        for (slots, bytes, is_moving, before) in
            [(0, 300, true, 0), (10, 500, true, 500), (10, 700, true, 500), (10, 800, false, 800)]
        {
            bodies.update(slots, bytes, is_moving);
            assert_eq!(bodies.bytes_before_move, before, "{slots} slots, {bytes} bytes");
        }
    }
}
