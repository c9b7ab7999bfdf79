//! The accounts of a slot that has left one group, at a time for which the backup of its new group does not have them.
//!
//! The source had frozen the slot, so its state just before the release is the one with which the target began. That state may
//! rest on an earlier move in turn. A [`GroupState`] has the sources of all those moves in one list, each of them once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use mailstore::command::{Command, Entry, Subject};
use mailstore::domain::Domain;
use mailstore::slots::{InstallRows, MoveId, RowsCommand, SlotState, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Slot};
use mailstore_engine::rows::{MemoryRows, into_chunks};
use mailstore_engine::{apply_in_group, read};

use crate::error::{Damage, Error, Result};
use crate::header::{Arrival, LoggedRelease};
use crate::log::SavedEntry;
use crate::repository::{GroupFiles, Repository};
use crate::sources::{Departure, Shortfall, SourceGroups};
use crate::state::{AccountState, Accounts, CLOCK_SKEW_MAX, GroupState, StateQuery};

/// Slots that are restored from the group that has released them.
#[derive(Clone, Debug)]
pub struct Handover {
    /// The group that released the slots.
    pub from: GroupId,
    /// The group that has got them.
    pub to: GroupId,
    /// The slots.
    pub slots: BTreeSet<Slot>,
    /// The time of the slots' state.
    pub as_of: Timestamp,
    /// Whether the slots have their state at the release, and not an earlier one.
    pub is_exact: bool,
    pub(crate) cut: Cut,
    /// Shared by the handovers of one [`Coverage`](crate::Coverage).
    pub(crate) sources: Arc<SourceGroups>,
}

/// Names the release of a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Cut {
    pub(crate) slot: Slot,
    /// The ID of the move or the epoch of its commit, which both lie between those of the slot's other moves.
    pub(crate) epoch: u64,
}

/// Names a move. Those that a takeover undoes share their ID.
pub(crate) type MoveKey = (MoveId, GroupId);

/// The source of a move on which a state rests, just before the release.
pub(crate) struct MoveSource {
    files: GroupFiles,
    needs: Needs,
    /// `None` if no readable run precedes the release.
    pub(crate) state: Option<GroupState>,
    pub(crate) shortfall: Option<Shortfall>,
}

/// What a state needs of a move's source.
#[derive(Default)]
struct Needs {
    /// The slots whose domains and bodies it needs.
    slots: BTreeSet<Slot>,
    /// The slots whose accounts are needed too, because their copy began before a run.
    inherited: BTreeSet<Slot>,
}

impl Cut {
    pub(crate) fn is_release(self, saved: &SavedEntry) -> Result<bool> {
        if saved.subject()? != Subject::Header {
            return Ok(false);
        }
        let Command::Slots(command) = saved.entry()?.command else {
            return Ok(false);
        };
        Ok(command.slots.contains(self.slot)
            && matches!(command.step, SlotStep::Release { epoch, .. } if epoch >= self.epoch))
    }

    /// Returns whether a slot in this state has yet to be released.
    pub(crate) fn is_ahead_of(self, state: Option<SlotState>) -> bool {
        match state {
            None => true,
            Some(SlotState::Owned { ended, .. }) => ended.0 < self.epoch,
            Some(SlotState::Frozen { move_id, .. }) => move_id.0 <= self.epoch,
            Some(SlotState::Arriving { .. } | SlotState::Released { .. }) => false,
        }
    }
}

impl Repository {
    /// Returns the state of a handover's source. Only what it has in the handover's slots counts.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if it has been lost since, or when the destination does not respond.
    pub async fn handed_over(&self, handover: &Handover, at: Option<Timestamp>) -> Result<GroupState> {
        let Handover { sources, slots, .. } = handover;
        let files = self.group(handover.from);
        let wanted = StateQuery { at, accounts: Accounts::All };
        let departure = sources.departure(files.clone(), handover.cut, slots, wanted).await?;
        let lost = || files.damage("lines", "the state before a slot move is missing");
        let mut state = departure.state.ok_or_else(|| Error::Unrestorable(vec![lost()]))?;
        state.load_move_sources(sources, slots.clone(), wanted).await?;
        Ok(state)
    }
}

impl MoveSource {
    /// Returns the accounts that the later runs and logs may lack.
    pub(crate) fn accounts(&self) -> impl Iterator<Item = AccountId> {
        let state = if self.needs.inherited.is_empty() { None } else { self.state.as_ref() };
        state
            .into_iter()
            .flat_map(GroupState::accounts)
            .filter(|id| self.needs.inherited.contains(&id.slot()))
    }

    /// Describes the accounts that are unknown because no run precedes the release.
    pub(crate) fn missing_accounts(&self) -> Damage {
        self.files.damage("lines", "the accounts that have moved to another group are missing")
    }

    /// Describes the changes that an account lacks because the log does not reach the release.
    pub(crate) fn missing_log(&self) -> Damage {
        self.files.damage("lines", "the log before a slot move is missing")
    }
}

impl GroupState {
    /// Returns whether the state has every change of a slot before it left.
    pub(crate) fn is_frozen(&self, slot: Slot) -> Result<bool> {
        let Some(SlotState::Frozen { move_id, .. }) = self.slot_state(slot)? else {
            return Ok(false);
        };
        // A move that is not known to be the right one may have been aborted.
        let has_left = self.released.is_some() || self.cut.is_some_and(|cut| cut.epoch == move_id.0);
        Ok(has_left && !self.is_truncated)
    }

    pub(crate) fn may_overlap_release(&self) -> bool {
        self.released.is_some_and(|released| released.0 <= self.name.ended.0.saturating_add(CLOCK_SKEW_MAX))
    }

    /// Returns whether the state has all that one from a newer run has in these slots, even if earlier moves cannot be read.
    pub(crate) fn can_replace(&self, newer: &Self, slots: &BTreeSet<Slot>) -> bool {
        let arrival_of = |slot: Slot| if slots.contains(&slot) { self.arrival_of(slot) } else { None };
        let mut domains = newer.run.domains.iter();
        slots.iter().filter_map(|slot| arrival_of(*slot)).all(|arrival| !arrival.spans_run)
            && domains.all(|domain| arrival_of(domain.name.id().slot()).is_none())
    }

    /// Returns the state before another release, without reading anything; `None` if that needs more of the log.
    pub(crate) fn before(&self, cut: Cut) -> Option<Self> {
        let mut state = self.share();
        state.cut = Some(cut);
        let is_cut =
            |release: &&LoggedRelease| release.epoch >= cut.epoch && release.slots.contains(cut.slot);
        if let Some(release) = self.header.releases.iter().find(is_cut) {
            state.end = release.index;
            state.released = Some(release.time);
            state.as_of = release.frozen.max(self.name.ended);
            // Any damage lies beyond the release.
            state.damage.clear();
            state.is_truncated = false;
            state.after_gap = Arc::default();
            return Some(state);
        }
        let is_in_gap = self.is_truncated && self.cut.is_some_and(|own| cut.epoch <= own.epoch);
        (self.released.is_none() || self.cut == Some(cut) || is_in_gap).then_some(state)
    }

    /// Loads the sources of the moves that have brought these slots since the run began, and theirs in turn. The log has no settings
    /// of their domains and none of their bodies, and lacks the accounts that were copied before the run.
    pub(crate) fn load_move_sources<'a>(
        &'a mut self,
        sources: &'a SourceGroups,
        mut slots: BTreeSet<Slot>,
        wanted: StateQuery,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            sources.forget_after(wanted).await;
            slots.retain(|slot| !matches!(wanted.accounts, Accounts::One(id) if id.slot() != *slot));
            let mut open = BTreeMap::new();
            let inherited = slots.clone();
            self.add_needs(&Needs { slots, inherited }, &mut open)?;
            // A source rests only on earlier moves, so all that is needed of the latest one is known.
            while let Some(((move_id, from), needs)) = open.pop_last() {
                let Some(&slot) = needs.slots.first() else {
                    continue;
                };
                let cut = Cut { slot, epoch: move_id.0 };
                let files = self.reader.files.sibling(from);
                let Departure { state, shortfall } =
                    sources.departure(files.clone(), cut, &needs.slots, wanted).await?;
                if let Some(state) = &state {
                    state.add_needs(&needs, &mut open)?;
                }
                let move_source = MoveSource { files, needs, state, shortfall };
                if move_source.state.is_none()
                    && !move_source.needs.inherited.is_empty()
                    && shortfall != Some(Shortfall::Pending)
                {
                    self.damage.insert(move_source.missing_accounts());
                }
                let repeated = self.move_sources.insert((move_id, from), move_source);
                debug_assert!(repeated.is_none(), "move {} is loaded twice", move_id.0);
            }
            Ok(())
        })
    }

    /// Passes on what is needed of this state to the moves that have brought the slots.
    fn add_needs(&self, needs: &Needs, open: &mut BTreeMap<MoveKey, Needs>) -> Result<()> {
        for &slot in &needs.slots {
            if let Some(arrival) = self.arrival_of(slot)
                && self.serves(slot)?
            {
                let earlier = open.entry((arrival.move_id, arrival.from)).or_default();
                earlier.slots.insert(slot);
                if arrival.spans_run && needs.inherited.contains(&slot) {
                    earlier.inherited.insert(slot);
                }
            }
        }
        Ok(())
    }

    /// Returns the last move since the run began that has brought a slot from another group.
    fn arrival_of(&self, slot: Slot) -> Option<Arrival> {
        let arrival = self.header.arrival_before(slot, self.end)?;
        let is_earlier = self.cut.is_none_or(|cut| arrival.move_id.0 < cut.epoch);
        (is_earlier && arrival.from != self.reader.files.group()).then_some(arrival)
    }

    /// Returns the moves by which a slot has come here, the latest first.
    pub(crate) fn lineage(&self, slot: Slot) -> impl Iterator<Item = (Arrival, &MoveSource)> {
        let source_of = move |state: &Self| {
            let arrival = state.arrival_of(slot)?;
            Some((arrival, self.move_sources.get(&(arrival.move_id, arrival.from))?))
        };
        std::iter::successors(source_of(self), move |(_, later)| source_of(later.state.as_ref()?))
    }

    /// Describes the moves whose accounts may be unknown until their source saves its log.
    pub(crate) fn pending_moves(&self) -> impl Iterator<Item = Damage> {
        let pending = self.move_sources.values().filter(|move_source| {
            move_source.shortfall == Some(Shortfall::Pending) && !move_source.needs.inherited.is_empty()
        });
        let detail =
            "the log ends before a slot move, so accounts that have moved to another group may be missing";
        pending.map(move |move_source| move_source.files.damage("lines", detail))
    }

    /// Returns the domains that have come with their slots.
    pub(crate) fn inherited_domains(&self) -> Result<Vec<Domain>> {
        let mut domains = BTreeMap::<Slot, Vec<Domain>>::new();
        for MoveSource { needs, state, .. } in self.move_sources.values() {
            let Some(state) = state else { continue };
            let earlier = needs.slots.iter().filter_map(|slot| domains.remove(slot)).flatten();
            for domain in state.domains_after(earlier.collect())? {
                let slot = domain.name.id().slot();
                if needs.slots.contains(&slot) {
                    domains.entry(slot).or_default().push(domain);
                }
            }
        }
        Ok(domains.into_values().flatten().collect())
    }

    /// Returns the other groups whose packs may alone have the bodies of moved accounts, the likeliest first.
    pub(crate) async fn origins(&self) -> Result<Vec<GroupId>> {
        let mut groups: Vec<_> = self.move_sources.keys().rev().map(|(_, from)| *from).collect();
        for (_, state) in self.slot_states()? {
            if let SlotState::Owned { from: Some(from), .. } = state {
                groups.push(from);
            }
        }
        // Such a source cannot say where it had the slots from.
        if self.move_sources.values().any(|move_source| move_source.shortfall.is_some()) {
            groups.extend(self.reader.files.all_groups().await?);
        }
        let mut seen = BTreeSet::new();
        groups.retain(|group| seen.insert(*group));
        Ok(groups)
    }

    /// Returns an account whose copy began before the run, and that the run lacks. Its rows are empty if it has been purged since.
    pub(crate) async fn inherited_account(&self, id: AccountId) -> Result<Option<AccountState>> {
        let mut moves = Vec::new();
        let mut first = self;
        for (arrival, move_source) in self.lineage(id.slot()) {
            let Some(source) = &move_source.state else { break };
            if !arrival.spans_run || first.saved(id).is_some() || first.has_whole_copy(id)? {
                break;
            }
            moves.push((first, arrival, move_source, source));
            first = source;
        }
        let mut found = None::<AccountState>;
        // The first source that lacks changes. No later entry can be applied: its UIDs may refer to other messages.
        let mut incomplete = None;
        for (target, arrival, move_source, source) in moves.into_iter().rev() {
            if found.is_none() {
                found = source.own_account(id).await?;
            }
            let Some(found) = &mut found else { continue };
            found.group = target.reader.files.group();
            found.damage.extend(target.damage.iter().cloned());
            found.is_truncated |= target.is_truncated;
            incomplete = incomplete.or(move_source.shortfall.map(|_| move_source));
            match incomplete {
                None => target.continue_account(id, arrival, found)?,
                // The account is as old as the end of a log, like any other.
                Some(source)
                    if source.shortfall == Some(Shortfall::Pending) && !target.has_changes(id, arrival) => {}
                Some(source) => {
                    found.damage.insert(source.missing_log());
                    found.is_truncated = true;
                }
            }
        }
        Ok(found)
    }

    /// Installs an account as it has arrived, so that its rows refer to this log, and applies the later entries.
    fn continue_account(&self, id: AccountId, arrival: Arrival, found: &mut AccountState) -> Result<()> {
        let copied = found.rows.iter().map(|(key, value)| (key.to_vec().into(), value.clone()));
        let piece = InstallRows {
            move_id: arrival.move_id,
            copy: 0,
            source_index: 0,
            piece: 0,
            last: true,
            rows: into_chunks(copied).concat(),
            amends: None,
            is_ordered: false,
        };
        let install = Entry {
            subject: Subject::Account(id),
            request: None,
            time: Timestamp(0),
            command: Command::Rows(RowsCommand::Install(piece)),
            inline_blobs: Vec::new(),
            policy: None,
        };
        let mut rows = MemoryRows::new();
        apply_in_group(&self.header.at_start(), &mut rows, arrival.index - 1, &install)?;
        (found.rows, found.added) = self.replay(id, rows, u64::MAX)?;
        found.as_of = self.as_of();
        Ok(())
    }

    fn has_changes(&self, id: AccountId, since: Arrival) -> bool {
        self.entries_of(&Subject::Account(id)).any(|saved| saved.index > since.index)
    }

    fn has_whole_copy(&self, id: AccountId) -> Result<bool> {
        for saved in self.entries_of(&Subject::Account(id)) {
            if let Command::Rows(RowsCommand::Install(piece)) = saved.entry()?.command
                && piece.piece == 0
                && piece.amends.is_none()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the state in which a slot that is arriving from a group had last left this one, if it had ever been here.
    pub(crate) async fn last_release(&self, slot: Slot, holder: GroupId) -> Result<Option<SlotState>> {
        let mut current = Some(self);
        while let Some(state) = current {
            if state.serves(slot)? {
                // The log ends before the release, so only the earliest epoch that it can have had is known.

                let epoch = match state.slot_state(slot)? {
                    Some(SlotState::Owned { ended, .. }) => ended.0 + 1,
                    Some(SlotState::Frozen { move_id, .. }) => move_id.0,
                    None if state.run.has_slot(slot) => 1,
                    None | Some(SlotState::Arriving { .. } | SlotState::Released { .. }) => break,
                };
                return Ok(Some(SlotState::Released { move_id: MoveId(epoch), epoch, to: Some(holder) }));
            }
            match state.header.after_last_release(slot)? {
                Some(SlotState::Arriving { .. }) => current = state.fallback().await?,
                known => return Ok(known.filter(|known| matches!(known, SlotState::Released { .. }))),
            }
        }
        Ok(None)
    }

    pub(crate) fn serves(&self, slot: Slot) -> Result<bool> {
        Ok(read::check_slot(&self.header.before(self.end), slot)?.is_ok())
    }
}
