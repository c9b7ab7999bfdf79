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
use crate::sources::{Departure, Shortfall, SourceGroups};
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
    /// Accounts that may be missing because a group's log ends before a move. A running cluster writes that log within seconds.
    pub pending_moves: BTreeSet<Damage>,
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
    /// The slots that are restored from a handover whose source is known to have had them, with that source.
    passed_on: BTreeMap<Slot, GroupId>,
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

/// The search for a slot that no group owns, from its newest release to its oldest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SlotSearch {
    /// The target of the newest release.
    target: GroupId,
    /// `None` if no source is asked, because the target's backup is damaged and may have had a newer state.
    outcome: Option<SearchOutcome>,
}

/// What the backup of a source says about a slot that it is not known to have had.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SearchOutcome {
    /// The source has had the slot from the beginning.
    FirstOwner,
    /// The source's log has yet to be saved that far.
    Pending,
    Missing,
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
        Ok((1..=last.min(GROUPS_MAX)).map(GroupId).filter(is_expected).collect())
    }

    /// Reads the state of every group at a point in time, without its accounts, and checks that no slot is left out.
    /// `last_group` is the highest group that the caller knows of.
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
                    coverage.add(*group, &state).await?;
                    if has_manifest && !state.is_truncated {
                        coverage.intact.insert(*group);
                    }
                }
                Ok(Some(state)) => {
                    coverage.add(*group, &state).await?;
                    coverage.damage.insert(unsaved(&reader.files, "has no run of all accounts"));
                }
                Ok(None) if reader.catalog.runs().is_empty() => {
                    coverage.damage.insert(unsaved(&reader.files, "is missing or has not been saved yet"));
                }
                Ok(None) if had_unmoved_accounts(&reader).await? => {
                    too_late.push(unsaved(&reader.files, "has no run from that time or before"));
                }
                Ok(None) => {
                    if has_manifest {
                        coverage.intact.insert(*group);
                    }
                }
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
                    coverage.damage.extend(missing.map(|files| unsaved(&files, "is missing")));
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
        let sources = Arc::new(SourceGroups::default());
        let mut searches = BTreeMap::<Slot, SlotSearch>::new();
        for (release, mut slots) in coverage.released.clone().into_iter().rev() {
            slots
                .retain(|slot| !coverage.owners.contains_key(slot) && !coverage.passed_on.contains_key(slot));
            let is_newest = slots.iter().all(|slot| !searches.contains_key(slot));
            slots.retain(|slot| {
                let search =
                    searches.entry(*slot).or_insert(SlotSearch { target: release.to, outcome: None });
                coverage.intact.contains(&search.target)
            });
            let Some(&slot) = slots.first() else { continue };
            let cut = Cut { slot, epoch: release.epoch };
            let wanted = StateQuery { at, accounts: Accounts::None };
            let Departure { state, shortfall } =
                sources.departure(self.group(release.from), cut, &slots, wanted).await?;
            for slot in slots.clone() {
                let known = state.as_ref().map(|state| state.slot_state(slot)).transpose()?;
                let outcome = match known {
                    Some(Some(known)) if cut.is_ahead_of(Some(known)) => {
                        coverage.passed_on.insert(slot, release.from);
                        continue;
                    }
                    // A header says nothing about a slot that has yet to arrive, as about one that the group began with. So the
                    // search goes on, and of all such sources only the first owner has accounts in it.
                    Some(None) if !coverage.had_arrived_before(release, slot) => SearchOutcome::FirstOwner,
                    _ if shortfall == Some(Shortfall::Pending) => SearchOutcome::Pending,
                    _ => SearchOutcome::Missing,
                };
                if known != Some(None) {
                    slots.remove(&slot);
                }
                // The oldest release decides, unless an even older one may be hidden: a header has only the last one of a slot.
                let search = searches.get_mut(&slot).expect("invariant: each slot has been entered");
                if (search.outcome, outcome) != (Some(SearchOutcome::Pending), SearchOutcome::FirstOwner) {
                    search.outcome = Some(outcome);
                }
            }
            let Some(mut state) = state else {
                continue;
            };
            if slots.is_empty() {
                continue;
            }
            state.load_move_sources(&sources, slots.clone(), wanted).await?;
            coverage.damage.extend(state.damage.iter().cloned());
            coverage.pending_moves.extend(state.pending_moves());
            coverage.handovers.push(Handover {
                from: release.from,
                to: release.to,
                slots,
                as_of: state.as_of(),
                is_exact: is_newest && shortfall.is_none(),
                cut,
                sources: Arc::clone(&sources),
            });
        }
        let passed_on = &coverage.passed_on;
        coverage.handovers.retain_mut(|Handover { from, slots, .. }| {
            slots.retain(|slot| passed_on.get(slot).is_none_or(|source| source == from));
            !slots.is_empty()
        });
        searches.retain(|slot, _| !passed_on.contains_key(slot));
        self.report_uncovered(coverage, searches.into_values());
        Ok(())
    }

    fn report_uncovered(&self, coverage: &mut Coverage, searches: impl Iterator<Item = SlotSearch>) {
        let mut counts = BTreeMap::<SlotSearch, usize>::new();
        for search in searches {
            *counts.entry(search).or_default() += 1;
        }
        for (SlotSearch { target, outcome }, slots) in counts {
            let reported = match outcome {
                Some(SearchOutcome::FirstOwner) => continue,
                Some(SearchOutcome::Pending) => &mut coverage.pending_moves,
                Some(SearchOutcome::Missing) | None => &mut coverage.damage,
            };
            let detail = format!(
                "the backup of this group lacks the accounts of {} that had moved to it",
                counted(slots, "slot")
            );
            reported.insert(self.group(target).damage("lines", detail));
        }
    }
}

impl Coverage {
    /// Returns whether another group has a newer state of a slot than this one.
    #[must_use]
    pub fn is_superseded(&self, group: GroupId, slot: Slot) -> bool {
        self.owners.get(&slot).is_some_and(|claim| claim.group != group) || self.passed_on.contains_key(&slot)
    }

    async fn add(&mut self, group: GroupId, state: &GroupState) -> Result<()> {
        self.groups.push(group);
        self.as_of.insert(group, state.as_of());
        self.accounts += state.run.accounts.len() as u64;
        self.damage.extend(state.damage.iter().cloned());
        self.pending_moves.extend(state.pending_moves());
        for (slot, mut slot_state) in state.slot_states()? {
            // A slot can be on its way back before the group that has it has saved its arrival.
            if let SlotState::Arriving { from, .. } = slot_state {
                slot_state = state.last_release(slot, from).await?.unwrap_or(slot_state);
            }
            let (moving, has_ended) = match slot_state {
                SlotState::Owned { ended, .. } => (ended, true),
                SlotState::Frozen { move_id: moving, .. } => (moving, false),
                SlotState::Released { epoch, to: Some(to), .. } => {
                    let release = Release { epoch, from: group, to };
                    self.released.entry(release).or_default().insert(slot);
                    continue;
                }
                SlotState::Released { to: None, .. } | SlotState::Arriving { .. } => continue,
            };
            let claim = Claim { moving, has_ended, group };
            let newest = self.owners.entry(slot).or_insert(claim);
            *newest = claim.max(*newest);
        }
        Ok(())
    }

    /// Returns whether another group is known to have given a slot to the source of a release.
    fn had_arrived_before(&self, release: Release, slot: Slot) -> bool {
        let mut earlier = self.released.range(..release);
        earlier.any(|(earlier, slots)| earlier.to == release.from && slots.contains(&slot))
    }
}

/// Describes a group whose accounts are unknown.
pub(crate) fn unsaved(files: &GroupFiles, reason: &str) -> Damage {
    let group = files.group().0;
    files.damage("", format!("group {group} {reason}, so its accounts cannot be listed or restored"))
}

/// Returns the slots of a run's accounts that have never moved.
fn unmoved_slots(state: &GroupState) -> Result<BTreeSet<Slot>> {
    let mut slots: BTreeSet<Slot> = state.run.accounts.iter().map(|account| account.id.slot()).collect();
    for (slot, _) in state.slot_states()? {
        slots.remove(&slot);
    }
    Ok(slots)
}

/// Returns whether a group's oldest run has accounts that did not come from another group. If not, nothing is lost by the
/// group having no earlier state: it may not even have existed.
async fn had_unmoved_accounts(reader: &Arc<GroupReader>) -> Result<bool> {
    let oldest = reader.catalog.runs().into_iter().rfind(|(_, run)| run.is_complete);
    let at = oldest.map(|(_, run)| run.ended);
    let accounts = Accounts::None;
    match reader.state(StateQuery { at, accounts }).await {
        Ok(Some(state)) => Ok(!unmoved_slots(&state)?.is_empty()),
        Ok(None) | Err(Error::Unrestorable(_)) => Ok(true),
        Err(error) => Err(error),
    }
}
