//! Checks that the groups in a backup cover every slot.
//!
//! A new cluster assigns its slots round-robin to groups 1 to n. Every later move is recorded in the headers of both
//! groups. So all slots are covered if no group is missing and each slot that one group has released is owned by
//! another.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use mailstore::plural::counted;
use mailstore::slots::{MoveId, SlotState};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Slot};

use crate::error::{Damage, Error, Result};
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
    /// For each slot that has moved, the newest claim to it.
    owners: HashMap<Slot, Claim>,
    /// Slots that a group has released, with their target.
    released: Vec<(Slot, GroupId)>,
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
        let mut last = last_group
            .map(|group| group.0)
            .max(self.stated_groups)
            .unwrap_or(1);
        for group in self.groups().await? {
            let recorded = match self.group(group).manifest().await {
                Err(error) if error.is_loss() => 0,
                manifest => manifest?.last_group,
            };
            last = last.max(group.0).max(recorded);
        }
        Ok((1..=last.min(GROUPS_MAX)).map(GroupId).collect())
    }

    /// Reads the state of every group at a point in time, without its accounts, and checks that no slot is left out.
    /// `last_group` is the highest group that the caller knows of.
    ///
    /// # Errors
    /// When the destination does not respond.
    pub async fn coverage(&self, at: Option<Timestamp>, last_group: Option<GroupId>) -> Result<Coverage> {
        let (mut coverage, mut too_late) = (Coverage::default(), Vec::new());
        let expected = self.expected_groups(last_group).await?;
        let mut is_count_known = last_group.is_some();
        for group in &expected {
            let reader = GroupReader::open(self.group(*group)).await?;
            is_count_known |= reader.catalog.last_group.is_some();
            let accounts = Accounts::None;
            match reader.state(StateQuery { at, accounts }).await {
                Ok(Some(state)) if state.name.is_complete => coverage.add(*group, &state)?,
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
                Ok(None) => {}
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
        // The source releases slots a moment before the target owns them.
        let hint = at.map_or(
            "",
            |_| "; if they were moving at that time, choose one a minute earlier or later",
        );
        for (target, slots) in coverage.uncovered() {
            let detail = format!(
                "the backup of this group lacks the accounts of {} that had moved to it{hint}",
                counted(slots, "slot")
            );
            coverage.damage.insert(self.group(target).damage("lines", detail));
        }
        Ok(coverage)
    }
}

impl Coverage {
    /// Returns whether another group has a newer state of a slot than this one.
    #[must_use]
    pub fn is_superseded(&self, group: GroupId, slot: Slot) -> bool {
        self.owners.get(&slot).is_some_and(|claim| claim.group != group)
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
                SlotState::Released { to, .. } => {
                    self.released.extend(to.map(|to| (slot, to)));
                    continue;
                }
                SlotState::Arriving { .. } => continue,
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

    /// Counts, by target, the slots that were released and that no group owns.
    fn uncovered(&self) -> BTreeMap<GroupId, usize> {
        let mut counts = BTreeMap::new();
        for (_, target) in self
            .released
            .iter()
            .filter(|(slot, _)| !self.owners.contains_key(slot))
        {
            *counts.entry(*target).or_default() += 1;
        }
        counts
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
    let (at, accounts) = (oldest.map(|(_, run)| run.ended), Accounts::None);
    match reader.state(StateQuery { at, accounts }).await {
        Ok(Some(state)) => Ok(!unmoved_slots(&state)?.is_empty()),
        Ok(None) | Err(Error::Unrestorable(_)) => Ok(true),
        Err(error) => Err(error),
    }
}
