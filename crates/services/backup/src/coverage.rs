//! Checks that the groups in a backup cover every slot.
//!
//! A new cluster assigns its slots round-robin to groups 1 to n. Every later move is recorded in the headers of both
//! groups. So all slots are covered if no group is missing and each slot that one group has released is owned by
//! another, or [handed over](crate::handover).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use mailstore::plural::counted;
use mailstore::slots::{MoveId, SlotState};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Slot};

use crate::error::{Damage, Error, Result};
use crate::handover::{Cut, Handover};
use crate::inference::GroupCount;
use crate::reader::GroupReader;
use crate::repository::{GroupFiles, Repository};
use crate::state::{Accounts, GroupState, StateQuery};

/// Maximum number of groups in a cluster.
pub(crate) const GROUPS_MAX: u32 = 1_024;

pub(crate) const NO_READABLE_RUN: &str = "has a period without a readable run";

/// Which groups a backup has at one point in time, and what it lacks.
#[derive(Debug, Default)]
pub struct Coverage {
    /// The groups that can be read, ascending.
    pub groups: Vec<GroupId>,
    /// Missing groups, uncovered slots, and the runs and log files that could not be read.
    pub damage: BTreeSet<Damage>,
    /// The first group that a backup without manifests could be missing undetectably.
    pub unchecked_groups: Option<Damage>,
    /// The time of each group's state.
    pub as_of: BTreeMap<GroupId, Timestamp>,
    /// The number of accounts in the groups' runs, which lack those that were created later.
    pub accounts: u64,
    /// The slots that their new group had not saved yet.
    pub handovers: Vec<Handover>,
    /// For each slot that has moved, the newest claim to it.
    owners: HashMap<Slot, Claim>,
    /// The slots that the groups have released.
    released: BTreeMap<Release, BTreeSet<Slot>>,
    /// The groups whose backup is known to lack nothing that they had saved by then.
    intact: BTreeSet<GroupId>,
}

/// The end of a move in its source. The greater one is the newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Release {
    epoch: u64,
    from: GroupId,
    to: GroupId,
}

/// Groups are saved at different times, so two may claim a slot. The greater claim is the newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Claim {
    moving: MoveId,
    has_ended: bool,
    group: GroupId,
}

impl Repository {
    /// Sets the cluster's number of groups, which a backup without manifests does not record. Evidence of more groups
    /// overrides it.
    #[must_use]
    pub fn with_groups(mut self, groups: Option<u32>) -> Self {
        self.stated_groups = groups;
        self
    }

    /// Returns the groups that should be in the backup. `last_group` is the highest one that the caller knows of.
    ///
    /// # Errors
    /// When the destination does not respond.
    pub async fn expected_groups(&self, last_group: Option<GroupId>) -> Result<Vec<GroupId>> {
        let mut recorded = 0;
        let mut retired = BTreeSet::new();
        let found = self.groups().await?;
        for group in &found {
            match self.group(*group).manifest().await {
                Ok(manifest) => {
                    recorded = recorded.max(manifest.last_group);
                    retired.extend(manifest.retired_groups);
                }
                Err(error) if error.is_loss() => {}
                Err(error) => return Err(error),
            }
        }
        let known = last_group.map(|group| group.0).max(self.stated_groups);
        let known = known.unwrap_or(1).max(recorded);
        let last = found.iter().map(|group| group.0).fold(known, u32::max);
        // The new group of a split is recorded before it gets a slot. Until then, a later one may be saved first.
        let is_expected = |group: &GroupId| {
            !retired.contains(&group.0) && (group.0 <= known || recorded == 0 || found.contains(group))
        };
        Ok((1..=last.min(GROUPS_MAX))
            .map(GroupId)
            .filter(is_expected)
            .collect())
    }

    /// Reads the state of every group at a point in time, without its accounts, and checks that no slot is left out.
    /// `last_group` is the highest group that the caller knows of.
    ///
    /// # Errors
    /// When the destination does not respond.
    pub async fn coverage(&self, at: Option<Timestamp>, last_group: Option<GroupId>) -> Result<Coverage> {
        let mut coverage = Coverage::default();
        let mut too_late = Vec::new();
        let expected = self.expected_groups(last_group).await?;
        let mut is_count_known = last_group.is_some();
        for group in &expected {
            let reader = GroupReader::open(self.group(*group)).await?;
            let has_manifest = reader.catalog.last_group.is_some();
            is_count_known |= has_manifest;
            let accounts = Accounts::None;
            match reader.state(StateQuery { at, accounts }).await {
                Ok(Some(state)) if state.name.is_complete => {
                    coverage.add(*group, &state)?;
                    coverage
                        .intact
                        .extend((has_manifest && !state.is_truncated).then_some(*group));
                }
                Ok(Some(state)) => {
                    coverage.add(*group, &state)?;
                    coverage
                        .damage
                        .insert(unsaved(&reader.files, "has no run of all accounts"));
                }
                Ok(None) if reader.catalog.runs().is_empty() => {
                    coverage
                        .damage
                        .insert(unsaved(&reader.files, "is missing or has not been saved yet"));
                }
                Ok(None) if had_unmoved_accounts(&reader).await? => {
                    too_late.push(unsaved(&reader.files, "has no run from that time or before"));
                }
                Ok(None) => coverage.intact.extend(has_manifest.then_some(*group)),
                Err(Error::Unrestorable(files)) => {
                    coverage.damage.extend(files);
                    coverage.damage.insert(unsaved(&reader.files, NO_READABLE_RUN));
                }
                Err(error) => return Err(error),
            }
        }
        // A time before all runs is the caller's mistake, not damage.
        if !coverage.groups.is_empty() {
            coverage.damage.extend(too_late);
        }
        if !is_count_known {
            let last = expected.last().map_or(0, |group| group.0);
            match self.infer_group_count(last).await? {
                GroupCount::Complete => {}
                GroupCount::AtLeast(count) => {
                    let missing = (last + 1..=count).map(|group| self.group(GroupId(group)));
                    coverage
                        .damage
                        .extend(missing.map(|files| unsaved(&files, "is missing")));
                }
                GroupCount::Ambiguous(_) if self.stated_groups == Some(last) => {}
                GroupCount::Ambiguous(count) => {
                    let detail = format!(
                        "may be missing: the backup has {last} groups and no manifest, and its accounts also fit {count} groups; \
                         give the cluster's number of groups (`storage.groups`, plus any added later) with --groups"
                    );
                    coverage.unchecked_groups = Some(self.group(GroupId(last + 1)).damage("", detail));
                }
            }
        }
        self.cover_released(&mut coverage, at).await?;
        Ok(coverage)
    }

    /// Finds the last state of each slot that was released, and that no group owns.
    async fn cover_released(&self, coverage: &mut Coverage, at: Option<Timestamp>) -> Result<()> {
        let mut handed_over = BTreeSet::new();
        // By slot, the target of its newest release.
        let mut uncovered = BTreeMap::new();
        for (release, slots) in coverage.released.clone().into_iter().rev() {
            let is_open = |slot: &Slot| !coverage.owners.contains_key(slot) && !handed_over.contains(slot);
            let mut slots: BTreeSet<_> = slots.into_iter().filter(is_open).collect();
            let is_newest = slots.iter().all(|slot| !uncovered.contains_key(slot));
            slots.retain(|slot| {
                coverage
                    .intact
                    .contains(uncovered.entry(*slot).or_insert(release.to))
            });
            let Some(&slot) = slots.first() else { continue };
            let cut = Cut {
                slot,
                epoch: release.epoch,
            };
            let reader = GroupReader::open(self.group(release.from)).await?;
            let accounts = Accounts::None;
            let Some(state) = reader.state_before(cut, StateQuery { at, accounts }).await? else {
                continue;
            };
            // A header says nothing about a slot that has yet to arrive, as about one that the group began with.
            slots.retain(|slot| match state.slot_state(*slot) {
                Ok(None) => !coverage.has_moved_to(release.from, *slot),
                known => known.is_ok_and(|known| cut.is_ahead_of(known)),
            });
            if !slots.is_empty() {
                handed_over.extend(slots.iter().copied());
                coverage.damage.extend(state.damage.iter().cloned());
                coverage.handovers.push(Handover {
                    from: release.from,
                    to: release.to,
                    slots,
                    as_of: state.as_of(),
                    is_exact: is_newest && state.is_frozen(slot)?,
                    cut,
                });
            }
        }
        let mut counts = BTreeMap::<GroupId, usize>::new();
        for (_, target) in uncovered
            .into_iter()
            .filter(|(slot, _)| !handed_over.contains(slot))
        {
            *counts.entry(target).or_default() += 1;
        }
        for (target, slots) in counts {
            let detail = format!(
                "the backup of this group lacks the accounts of {} that had moved to it",
                counted(slots, "slot")
            );
            coverage.damage.insert(self.group(target).damage("lines", detail));
        }
        Ok(())
    }
}

impl Coverage {
    /// Returns whether another group has a newer state of a slot than this one.
    #[must_use]
    pub fn is_superseded(&self, group: GroupId, slot: Slot) -> bool {
        self.owners.get(&slot).is_some_and(|claim| claim.group != group) || self.handover_of(slot).is_some()
    }

    pub(crate) fn handover_of(&self, slot: Slot) -> Option<&Handover> {
        self.handovers
            .iter()
            .find(|handover| handover.slots.contains(&slot))
    }

    fn add(&mut self, group: GroupId, state: &GroupState) -> Result<()> {
        self.groups.push(group);
        self.as_of.insert(group, state.as_of());
        self.accounts += state.run.accounts.len() as u64;
        self.damage.extend(state.damage.iter().cloned());
        for (slot, slot_state) in state.slot_states()? {
            let (moving, has_ended) = match slot_state {
                SlotState::Owned { ended, .. } => (ended, true),
                SlotState::Frozen { move_id: moving, .. } => (moving, false),
                SlotState::Released {
                    epoch, to: Some(to), ..
                } => {
                    let release = Release {
                        epoch,
                        from: group,
                        to,
                    };
                    self.released.entry(release).or_default().insert(slot);
                    continue;
                }
                SlotState::Released { to: None, .. } | SlotState::Arriving { .. } => continue,
            };
            let claim = Claim {
                moving,
                has_ended,
                group,
            };
            let newest = self.owners.entry(slot).or_insert(claim);
            *newest = claim.max(*newest);
        }
        Ok(())
    }

    fn has_moved_to(&self, group: GroupId, slot: Slot) -> bool {
        let mut releases = self.released.iter();
        releases.any(|(release, slots)| release.to == group && slots.contains(&slot))
    }
}

/// Describes a group whose accounts are unknown.
pub(crate) fn unsaved(files: &GroupFiles, reason: &str) -> Damage {
    let group = files.group().0;
    files.damage(
        "",
        format!("group {group} {reason}, so its accounts cannot be listed or restored"),
    )
}

/// Returns the slots of a run's accounts that have never moved.
fn unmoved_slots(state: &GroupState) -> Result<BTreeSet<Slot>> {
    let mut slots: BTreeSet<Slot> = state
        .run
        .accounts
        .iter()
        .map(|account| account.id.slot())
        .collect();
    for (slot, _) in state.slot_states()? {
        slots.remove(&slot);
    }
    Ok(slots)
}

/// Returns whether a group's oldest run has accounts that did not come from another group. If not, nothing is lost by the
/// group having no earlier state: it may not even have existed.
async fn had_unmoved_accounts(reader: &Arc<GroupReader>) -> Result<bool> {
    let oldest = reader
        .catalog
        .runs()
        .into_iter()
        .rfind(|(_, run)| run.is_complete);
    let at = oldest.map(|(_, run)| run.ended);
    let accounts = Accounts::None;
    match reader.state(StateQuery { at, accounts }).await {
        Ok(Some(state)) => Ok(!unmoved_slots(&state)?.is_empty()),
        Ok(None) | Err(Error::Unrestorable(_)) => Ok(true),
        Err(error) => Err(error),
    }
}
